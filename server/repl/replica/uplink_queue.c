/* A full sync of values on disk is long, and the writes during it can exceed the memory. So a replica with a
 * disk keeps them in a file, until it has caught up.
 *
 *      stream ─► queue ── once the link is UP, as fast as it is applied ──► the backlog
 *
 * What the file cannot take waits in the queue's memory, which counts as that of the backlog.
 * Queued bytes are not acknowledged, and end with the link like all that was not applied. */
#include "server/memory/budget/rules.h"
#include "server/repl/replica/uplink_int.h"
#include <sys/param.h>

#define AHEAD_BYTES      ((size_t)8 << 20)
#define AHEAD_SHARE      32                /* of a small container */
#define MEMORY_BYTES_MAX ((size_t)1 << 20) /* on each side of the file */
#define STALL_US         250000

static void take(void *uplink, struct slice bytes) {
    struct uplink *u = uplink;
    backlog_append(u->state == UPLINK_UP ? &u->parts.stream->backlog : &u->sync_buffer, bytes.ptr, bytes.len);
}

/* The values that are still to come need room too. If their size is not known yet, the sizing rule gives half
 * of maxdisk. */
static void create_queue(struct uplink *u) {
    int64_t maxdisk = (int64_t)MIN(budget_facts(u->parts.keyspace->budget).maxdisk, INT64_MAX);
    int64_t incoming = (int64_t)MIN(rdb_receiver_used_mem(u->transfer.receiver), (uint64_t)maxdisk);
    struct file_queue_conf conf = {.io = u->parts.io,
                                   .log = u->parts.log,
                                   .pool = u->parts.apply->parts.pool,
                                   .name = "stream",
                                   .without_file = "Further writes during the full sync wait in memory",
                                   .id = u->stats.attempts_total,
                                   .file_max = maxdisk,
                                   .leave_free = MAX(incoming, maxdisk / 2),
                                   .take = take,
                                   .owner = u};
    u->queue = file_queue_create(&conf, *u->parts.persist->folder);
}

static void count_memory(struct uplink *u) {
    struct backlog_memory *memory = &u->parts.stream->memory;
    memory->bytes -= u->queue_memory;
    u->queue_memory = u->queue ? file_queue_memory_bytes(u->queue) : 0;
    memory->bytes += u->queue_memory;
    memory->changed(memory);
}

void uplink_queue_destroy(struct uplink *u) {
    file_queue_destroy(&u->queue);
    count_memory(u);
}

void uplink_add_stream(void *uplink, struct slice bytes) {
    struct uplink *u = uplink;
    if (u->parts.keyspace->disk && !u->queue && !u->queue_failed &&
        uplink_sync_buffer_bytes(u) > MEMORY_BYTES_MAX)
        create_queue(u);
    if (u->queue) {
        resp_raw(file_queue_input(u->queue), bytes.ptr, bytes.len);
        count_memory(u);
    } else {
        take(u, bytes);
    }
}

static uint64_t unparsed_bytes(const struct uplink *u) {
    return u->parts.stream->backlog.end - u->parts.apply->taken;
}

uint64_t uplink_ahead_max(const struct uplink *u) {
    return MIN(AHEAD_BYTES, budget_machine_part(u->parts.keyspace->budget, AHEAD_SHARE));
}

bool uplink_queue_takes_more(const struct uplink *u) {
    return !file_queue_is_full(u->queue) && file_queue_busy_us(u->queue) < STALL_US;
}

/* A full or stalled file does not stop a sync, because the rest of the snapshot comes after the stream's
 * bytes, and the primary's writers may wait for that snapshot. */
bool uplink_is_full(const struct uplink *u) {
    bool is_congested = u->queue_memory > MEMORY_BYTES_MAX;
    if (u->state == UPLINK_UP) return u->queue ? is_congested : unparsed_bytes(u) > uplink_ahead_max(u);
    if (is_congested && (uplink_queue_takes_more(u) || uplink_sync_buffer_is_full(u))) return true;
    if (u->state != UPLINK_LOADING) return false;
    return transfer_is_full(&u->transfer) || (u->transfer.ended && uplink_sync_buffer_is_full(u));
}

static bool wants_more(const struct uplink *u) {
    return u->state == UPLINK_UP && unparsed_bytes(u) < MEMORY_BYTES_MAX;
}

static bool is_drained(const struct uplink *u) {
    return u->state == UPLINK_UP && file_queue_bytes(u->queue) == 0;
}

bool uplink_queue_has_work(const struct uplink *u) {
    return file_queue_has_work(u->queue, wants_more(u)) || is_drained(u) ||
           u->queue_memory != file_queue_memory_bytes(u->queue) ||
           (io_stream_recv_paused(&u->connection->stream) && !uplink_is_full(u));
}

static void give_up(struct uplink *u, const char *trouble) {
    log_warning(u->parts.log,
                "The file with the writes that arrived during the full sync %s. Check the disk of '%s'. "
                "The next full sync keeps those writes in memory.",
                trouble, *u->parts.persist->folder);
    uplink_go_down(u);
    u->queue_failed = true;
}

void uplink_queue_turn(struct uplink *u) {
    if (!file_queue_turn(u->queue, wants_more(u))) {
        give_up(u, "cannot be read");
        return;
    }
    count_memory(u);
    if (is_drained(u)) uplink_queue_destroy(u);
    if (!uplink_is_full(u)) io_stream_recv_resume(&u->connection->stream);
}

/* This check fires before the link's timeout, which would blame the primary. */
void uplink_queue_cron(struct uplink *u) {
    if (file_queue_busy_us(u->queue) > (int64_t)u->parts.conf->timeout_s * SECOND_US / 2 &&
        !uplink_is_merging(u))
        give_up(u, "hangs");
}
