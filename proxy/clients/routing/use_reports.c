/* TOUCH works with any Redis, but takes no count. So under LFU a key is named once for each read, up to a
 * limit. The counter is logarithmic, and eviction looks for the lowest ones, so more would hardly matter. */
#include "proxy/clients/routing/use_reports.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/commands/keys.h"
#include "common/metrics/info_text.h"
#include "common/metrics/use_log.h"
#include "proxy/servers/backend.h"
#include "proxy/servers/cursors.h"
#include <stdlib.h>

#define CACHE_PERIOD_US 1000000 /* hot keys are few, and read often */
#define POLL_US         5000000 /* between two questions for a server's policy */
#define REPEATS_MAX     16      /* of a key in one report */
#define WORDS_MAX       512     /* of one TOUCH */

struct use_reports {
    struct servers *servers;
    struct use_log log;
    struct key_refs keys; /* scratch */
    int64_t due_us;       /* when the log is sent; set by its first record */
    uint64_t seed;
    bool has_reads;   /* since the last tick */
    bool is_unwanted; /* no server evicts by use */
};

/* --- which servers want reports --- */

/* A server that does not tell its policy may well evict. */
static enum upstream_eviction eviction_of(struct slice info) {
    struct slice policy = info_text_field(info, "maxmemory_policy");
    if (info_text_is(info, "maxmemory", "0")) return EVICTION_IGNORES_USES;
    if (policy.len < 4) return EVICTION_BY_RECENCY;
    struct slice kind = {policy.ptr + policy.len - 4, 4};
    if (slice_is(kind, "-lfu")) return EVICTION_BY_FREQUENCY;
    return slice_is(kind, "-lru") || slice_is(kind, "-mru") ? EVICTION_BY_RECENCY : EVICTION_IGNORES_USES;
}

static void on_policy(struct request *r) {
    struct upstream *u = r->owner;
    if (!(r->flags & REQUEST_FAILED)) u->uses.eviction = eviction_of(buf_slice(&r->reply));
}

static void poll_policies(struct use_reports *reports, int64_t now_us) {
    reports->is_unwanted = true;
    TOPOLOGY_FOR(shard, reports->servers->map) {
        struct upstream *u = servers_upstream(reports->servers, shard);
        reports->is_unwanted &= u->uses.eviction == EVICTION_IGNORES_USES;
        struct backend *b = now_us >= u->uses.poll_us ? backend_shared(u, 0, 2) : NULL;
        if (b == NULL) continue;
        u->uses.poll_us = now_us + POLL_US;
        backend_ask(b, on_policy, u, 0, (struct slice[]){SLICE("INFO"), SLICE("memory")}, 2);
    }
}

/* --- logging --- */

bool use_reports_add_key(struct client *c, struct slice key) {
    struct use_reports *reports = c->clients->use_reports;
    reports->has_reads = true;
    if (reports->is_unwanted) return false;
    if (reports->log.count == 0)
        reports->due_us =
            io_now_us(c->thread->io) + (c->servers->router.copies > 1 ? USE_LOG_PERIOD_US : CACHE_PERIOD_US);
    return use_log_add(&reports->log, (struct use){key, (uint32_t)c->db, 1},
                       XXH3_64bits_withSeed(key.ptr, key.len, reports->seed));
}

static bool is_use(const struct client *c, const struct command_spec *spec) {
    switch (spec->id) {
    case CMD_TOUCH: return true;
    case CMD_EXISTS:
    case CMD_TYPE:
    case CMD_TTL:
    case CMD_PTTL:
    case CMD_EXPIRETIME:
    case CMD_PEXPIRETIME:
    case CMD_MEMORY_USAGE: return false;
    default: return spec->parent != CMD_OBJECT && !(c->flags & CLIENT_NO_TOUCH);
    }
}

void use_reports_add_command(struct client *c, const struct command_spec *spec, const struct slice *argv,
                             int argc) {
    struct use_reports *reports = c->clients->use_reports;
    bool asks_all_copies = c->thread->conf->pool_read_quorum > 1 && !cursors_apply(spec);
    if (!(spec->flags & COMMAND_READONLY) || asks_all_copies) return;
    reports->has_reads = true;
    if (reports->is_unwanted || !is_use(c, spec) || command_keys(spec, argv, argc, &reports->keys) != KEYS_OK)
        return;
    for (int i = 0; i < reports->keys.count; i++)
        use_reports_add_key(c, argv[reports->keys.refs[i].pos]);
}

/* --- sending --- */

/* A use on its way to one server. Those with the same `batch` may share a TOUCH. */
struct delivery {
    uint64_t batch; /* database, shard and slot */
    struct upstream *server;
    struct use use;
};

static int by_batch(const void *a, const void *b) {
    uint64_t left = ((const struct delivery *)a)->batch, right = ((const struct delivery *)b)->batch;
    return (left > right) - (left < right);
}

/* A server that has not answered the last report gets no further one. Returns how many were added. */
static size_t add_deliveries(struct servers *s, struct use use, struct delivery *out) {
    uint16_t shards[ROUTER_COPIES_MAX];
    uint32_t place = router_key_place(&s->router, (int)use.db, use.key);
    unsigned owners = router_owners(&s->router, place, shards);
    size_t count = 0;
    for (unsigned i = s->router.copies > 1; i < owners; i++) {
        struct upstream *u = servers_upstream(s, shards[i]);
        if (u->uses.eviction == EVICTION_IGNORES_USES) continue;
        uint64_t batch = (uint64_t)use.db << 32 | (uint64_t)shards[i] << 16 | (s->router.is_pool ? 0 : place);
        if (u->uses.unanswered == 0)
            out[count++] = (struct delivery){batch, u, use};
        else
            s->thread->stats.uses_dropped += use.reads;
    }
    return count;
}

static void on_touched(struct request *r) {
    struct upstream *u = r->owner;
    char title[UPSTREAM_TITLE_MAX];
    u->uses.unanswered--;
    if (u->uses.has_refused || !request_has_error(r, ERROR_NOPERM)) return;
    u->uses.has_refused = true;
    log_warning(u->thread->log,
                "%s refuses TOUCH, so it may evict keys that are read elsewhere. Give 'server-user' the "
                "permission +touch",
                upstream_title(u, title));
}

/* Sends one TOUCH for the first deliveries. Returns how many it has taken. */
static size_t send_touch(const struct delivery *first, size_t count) {
    struct upstream *u = first->server;
    struct slice words[WORDS_MAX] = {SLICE("TOUCH")};
    uint32_t repeats_max = u->uses.eviction == EVICTION_BY_FREQUENCY ? REPEATS_MAX : 1;
    uint64_t reads = 0;
    size_t taken = 0;
    int argc = 1;
    for (; taken < count && first[taken].batch == first->batch && argc + REPEATS_MAX <= WORDS_MAX; taken++) {
        reads += first[taken].use.reads;
        for (uint32_t i = 0; i < first[taken].use.reads && i < repeats_max; i++)
            words[argc++] = first[taken].use.key;
    }
    struct backend *b = backend_shared(u, (int)first->use.db, 2);
    if (b == NULL) {
        u->thread->stats.uses_dropped += reads;
        return taken;
    }
    u->thread->stats.uses_sent += taken;
    u->uses.unanswered++;
    backend_ask(b, on_touched, u, 0, words, argc);
    return taken;
}

static void send_log(struct use_reports *reports) {
    struct servers *s = reports->servers;
    struct delivery *deliveries =
        mem_alloc((size_t)reports->log.count * ROUTER_COPIES_MAX * sizeof(*deliveries));
    struct slice records = buf_slice(&reports->log.records);
    size_t count = 0;
    for (struct use use; use_log_next(&records, &use);)
        count += add_deliveries(s, use, deliveries + count);
    qsort(deliveries, count, sizeof(*deliveries), by_batch);
    for (size_t sent = 0; sent < count;)
        sent += send_touch(deliveries + sent, count - sent);
    mem_free(deliveries);
    s->thread->stats.uses_dropped += reports->log.dropped;
    reports->log.dropped = 0;
    use_log_clear(&reports->log);
}

void use_reports_tend(struct clients *clients, int64_t now_us) {
    struct use_reports *reports = clients->use_reports;
    if (reports->has_reads) poll_policies(reports, now_us);
    reports->has_reads = false;
    if (reports->log.count && now_us >= reports->due_us) send_log(reports);
}

/* --- lifecycle --- */

void use_reports_create(struct clients *clients) {
    struct use_reports *reports = clients->use_reports = mem_zalloc(sizeof(*reports));
    reports->servers = clients->servers;
    reports->seed = (uint64_t)(uintptr_t)reports ^ (uint64_t)io_wall_us(clients->thread->io);
    key_refs_init(&reports->keys);
}

void use_reports_destroy(struct clients *clients) {
    struct use_reports *reports = clients->use_reports;
    clients->use_reports = NULL;
    use_log_clear(&reports->log);
    key_refs_deinit(&reports->keys);
    mem_free_sized(reports, sizeof(*reports));
}
