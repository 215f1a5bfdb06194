/* maxmemory limits used_memory, and the kernel limits resident memory. Compaction keeps the second within
 * 15 % of the first, so maxmemory fits if it leaves that much room, and some for the empty server.
 *
 * The heap holds what is larger than a slab's objects, and returns idle pages after ten seconds. That is too
 * late when a cache's values shift from large to small, so near the limit a helper returns them at once. A
 * helper also reads the container's limit again, which can appear or change while the server runs. */
#include "server/observe/process/memory_watch.h"
#include "common/base/heap.h"
#include "common/base/log.h"
#include "common/memory/fits.h"
#include "common/service/limits.h"
#include "common/service/process.h"
#include "server/keyspace/keyspace.h"
#include "server/memory/budget/rules.h"

#define MIB              ((uint64_t)1 << 20)
#define AHEAD_SHARE      64 /* of maxmemory: what the heap may keep ready for growth */
#define RECEIVE_SHARE    16 /* of the container, for requests that have arrived and wait for their turn */
#define READ_SECONDS     5
#define PURGE_OVER_SHARE 16  /* resident memory exceeds maxmemory by this share, */
#define PURGE_IDLE_SHARE 128 /* and this share is idle in the heap */

uint64_t memory_watch_container_bytes(const struct memory_watch *w) {
    return w->limit_bytes < limits_machine_memory_bytes() ? w->limit_bytes : 0;
}

bool memory_watch_fits(const struct memory_watch *w) {
    if (w->io == NULL) return true;
    uint64_t maxmemory = w->keyspace->conf.maxmemory;
    return maxmemory ? maxmemory <= fits_machine_room(w->limit_bytes) : memory_watch_container_bytes(w) == 0;
}

void memory_watch_advise(const struct memory_watch *w, struct buf *out) {
    unsigned long long maxmemory = w->keyspace->conf.maxmemory, limit_mb = w->limit_bytes / MIB;
    if (maxmemory == 0)
        buf_printf(out, "maxmemory is not set, and the container's memory limit is %llu MB.", limit_mb);
    else
        buf_printf(out, "maxmemory (%llu MB) does not fit into the %s of %llu MB.", maxmemory / MIB,
                   memory_watch_container_bytes(w) ? "container's memory limit" : "machine's memory",
                   limit_mb);
    buf_printf(out,
               " The kernel may kill the server when it fills up. Set maxmemory to at most %llu MB, or give "
               "the server more memory.",
               (unsigned long long)(fits_machine_room(w->limit_bytes) / MIB));
}

static void follow_limits(struct memory_watch *w) {
    struct memory_budget *budget = w->keyspace->budget;
    budget->machine_bytes = w->limit_bytes;
    budget->largest_maxmemory = fits_machine_room(w->limit_bytes);
    io_recv_limit(w->io, budget_machine_part(budget, RECEIVE_SHARE));
    if (w->checked_limit == w->limit_bytes && w->checked_maxmemory == w->keyspace->conf.maxmemory) return;
    w->checked_limit = w->limit_bytes;
    w->checked_maxmemory = w->keyspace->conf.maxmemory;
    if (memory_watch_fits(w)) return;
    struct buf advice = {0};
    memory_watch_advise(w, &advice);
    log_warning(w->log, "%s", buf_cstr(&advice));
    buf_deinit(&advice);
}

static uint64_t measure_resident(void) {
    /* This is read first, because a helper may make these bytes resident meanwhile. */
    uint64_t bytes = heap_unprepared_bytes();
    return bytes + process_anonymous_bytes();
}

void memory_watch_start(struct memory_watch *w, struct io *io, struct logger *log, struct keyspace *ks) {
    *w = (struct memory_watch){.io = io,
                               .log = log,
                               .keyspace = ks,
                               .limit_bytes = limits_memory_bytes(io),
                               .core_percent = limits_core_percent(io),
                               .empty_rss_bytes = process_resident_bytes()};
    ks->budget->measure_resident = measure_resident;
    follow_limits(w);
}

static void job_work(struct io_job *job) {
    struct memory_watch *w = LIST_OWNER(job, struct memory_watch, job);
    if (w->job_purge_bytes == 0) {
        w->job_limit_bytes = limits_memory_bytes(w->io);
        w->job_core_percent = limits_core_percent(w->io);
    } else if (mem_idle_bytes() >= w->job_purge_bytes) {
        mem_purge();
    }
}

static void job_done(struct io_job *job) {
    struct memory_watch *w = LIST_OWNER(job, struct memory_watch, job);
    w->job_out = false;
    if (w->job_purge_bytes) return;
    w->limit_bytes = w->job_limit_bytes;
    w->core_percent = w->job_core_percent;
}

static void submit(struct memory_watch *w, uint64_t purge_bytes) {
    w->job_out = true;
    w->job_purge_bytes = purge_bytes;
    io_job_submit(w->io, &w->job, IO_LANE_CPU, job_work, job_done);
}

/* The resident limit, without the memory that the server could borrow. */
static uint64_t own_limit(const struct memory_watch *w) {
    uint64_t maxmemory = w->keyspace->conf.maxmemory, limit = budget_resident_limit(w->keyspace->budget);
    return maxmemory && maxmemory < limit ? maxmemory : limit;
}

static bool exceeds_limit(const struct memory_watch *w) {
    uint64_t limit = budget_resident_limit(w->keyspace->budget), used = (uint64_t)w->keyspace->account->used;
    if (used > limit) limit = used;
    return process_resident_bytes() > w->empty_rss_bytes + limit + limit / PURGE_OVER_SHARE;
}

void memory_watch_tick(struct memory_watch *w) {
    if (w->io == NULL) return;
    follow_limits(w);
    if (!w->job_out && exceeds_limit(w)) submit(w, own_limit(w) / PURGE_IDLE_SHARE + 1);
}

static void warn_of_outgrown_replica(struct memory_watch *w) {
    if (!w->keyspace->budget->unlimited || w->keyspace->shadow) return;
    bool had_outgrown = w->has_outgrown;
    w->has_outgrown = !budget_fits(w->keyspace->budget, had_outgrown ? FITS_WRITE : FITS_IMPORT);
    if (w->has_outgrown && !had_outgrown)
        log_warning(w->log,
                    "This replica's data exceeds its maxmemory, so after a failover it would evict keys "
                    "or refuse writes. Give it the same limits as its primary");
}

void memory_watch_second(struct memory_watch *w) {
    if (w->io == NULL) return;
    warn_of_outgrown_replica(w);
    heap_age(own_limit(w) / AHEAD_SHARE);
    if (++w->seconds % READ_SECONDS == 0 && !w->job_out) submit(w, 0);
}
