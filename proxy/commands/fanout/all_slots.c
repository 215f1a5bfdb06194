/* Each owner of slots gets the command between two CLUSTER INFO, which tell the slots that it shows
 * (common/slots/slot_digest.h) and its pins. The replies count if no server's slots changed meanwhile, if
 * together they are all slots, and if all servers had the same pins. Otherwise the command is repeated. The
 * proxy's map cannot decide this, because it may be older or newer than the servers'.
 *
 * For a flush only the state afterwards matters: it waits while a server's slots change hands, and it makes
 * an unfinished copy fail. While keys move, a flush that halts is repeated on connections of the client's
 * own. Those are closed at the timeout, so the servers drop it. On a side connection it would run when the
 * pause ends, and delete later writes.
 *
 * A read is also repeated:
 *
 *      after a shard's outage                  until the sentinels have named another primary
 *      after a halt, because it takes long     on connections of the client's own, without a timeout
 *      after its results were dropped          once their size has been reserved in the working memory */
#include "proxy/commands/fanout/all_slots.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/metrics/info_text.h"
#include "common/resp/resp_reply.h"
#include "common/slots/slot_digest.h"
#include "common/timeseries/latest.h"
#include "proxy/commands/fanout/pool_series.h"
#include "proxy/ordering/outage.h"
#include "proxy/ordering/skipped_requests.h"

#define SLOTS_DIFFER                                                                                         \
    SLICE("-TRYAGAIN the servers and the proxy disagree about the owners of some slots, so the command did " \
          "not reach all keys\r\n")
#define COPIES_STALE                                                                                         \
    SLICE("-TRYAGAIN too many servers of the pool are being repaired, so the query could miss series\r\n")
#define TOO_LARGE SLICE("-" PROXY_MEMORY_ERROR "\r\n")

#define EXEC_REPLY_TIMES                                                                                     \
    4 /* a transaction's reply is held whole, and is about so much larger than the results */

struct attempt {
    struct outage_wait wait; /* its `tries` have failed in a row */
    struct thread *thread;
    struct amendments *exec;
    const struct all_slots_merger *merger;
    struct buf text;
    struct ts_latest latest;
    struct buf query; /* the first text, if a query by label takes further rounds */
    bool writes, has_budget, may_be_long, is_long;
    struct gather_round round;
    struct gather_budget budget;
    struct pool_series *pool; /* owned; NULL unless series of a pool are merged */
    uint64_t epoch;           /* of the servers, when the latest round was sent */
    int64_t sent_us;
};

bool all_slots_applies(const struct client *c, const struct command_spec *spec) {
    const struct topology *map = c->servers->map;
    unsigned id = spec->id;
    if (id == CMD_DBSIZE || id == CMD_RANDOMKEY) return map->can_migrate || topology_has_groups(map);
    return id == CMD_KEYS || (map->can_migrate && (id == CMD_FLUSHALL || id == CMD_FLUSHDB));
}

static bool read_digest(const struct buf *info, uint64_t *digest) {
    struct slice value = info_text_field(buf_slice(info), "cluster_shown_slots_digest");
    return num_parse_uint64(value.ptr, value.len, digest);
}

/* Errors are passed on. A server that reports no digest is of an older release or not in cluster mode, so its
 * slots do not move. */
static bool misses_slots(const struct attempt *a, const struct gather *g) {
    uint64_t sum = 0, before, after;
    bool changed = false;
    for (unsigned i = 0; i < g->part_count; i++) {
        if (merge_is_error(&g->parts[i].reply) || !read_digest(&g->parts[g->part_count + i].reply, &before) ||
            !read_digest(&g->parts[2 * g->part_count + i].reply, &after))
            return false;
        changed |= before != after;
        sum += after;
    }
    return sum != slot_digest_below(SLOTS_COUNT) || (changed && !a->writes);
}

/* The slots' digests reveal mixed pins only while the servers switch to new pins. But a request may reach one
 * server before the switch, and another server after it. A server of 0.6.0 does not report its pins. */
static bool has_mixed_pins(const struct gather *g) {
    struct slice first = {0};
    for (unsigned i = g->part_count; i < g->part_count + g->check_count; i++) {
        struct slice pins = info_text_field(buf_slice(&g->parts[i].reply), "cluster_pins_digest");
        if (first.len == 0) first = pins;
        if (pins.len && !slice_eq(pins, first)) return true;
    }
    return false;
}

static void end_attempt(struct attempt *a) {
    working_release(&a->thread->working, &a->budget.share);
    mem_free(a->pool);
    buf_deinit(&a->text);
    buf_deinit(&a->query);
    ts_latest_deinit(&a->latest);
    mem_free_sized(a, sizeof(*a));
}

static void finish(struct attempt *a, struct slice reply) {
    struct thread *t = a->thread;
    struct request *whole = a->wait.whole;
    struct amendments *exec = a->exec;
    buf_append_slice(&whole->reply, reply);
    end_attempt(a);
    amendments_finish(exec, t, whole);
}

/* --- asking --- */

static bool answered(struct gather *g);

/* A new map closes connections before servers.epoch grows. */
static uint64_t routing_epoch(const struct servers *s) {
    return s->epoch + s->map->epoch;
}

static void send_round(struct attempt *a) {
    const struct servers *s = a->wait.whole->client->servers;
    a->round = (struct gather_round){.text = buf_slice(&a->text),
                                     .checks_apart =
                                         s->map->can_migrate && client_credentials(a->wait.whole->client),
                                     .skips_ejected = a->pool == NULL,
                                     .is_private = a->is_long,
                                     .is_long = a->is_long && !a->writes,
                                     .fails_at_halt = a->may_be_long || (a->writes && s->map->moves_keys),
                                     .budget = a->has_budget ? &a->budget : NULL};
    if (s->map->can_migrate) a->round.check = SLICE("*2\r\n$7\r\nCLUSTER\r\n$4\r\nINFO\r\n");
    if (a->pool) pool_series_begin(a->pool, s);
    a->epoch = routing_epoch(s);
    a->sent_us = io_now_us(a->thread->io);
    gather_round(a->wait.whole, &a->round, answered, a);
}

static void resume(struct thread *t, struct outage_wait *wait) {
    struct attempt *a = LIST_OWNER(wait, struct attempt, wait);
    if (a->wait.whole->client == NULL || t->closing) {
        finish(a, SLICE("-ERR the connection is closing\r\n"));
        return;
    }
    switch (gather_budget_renew(t, &a->budget)) {
    case WORKING_GO: send_round(a); break;
    case WORKING_WAIT: outage_pause(t, wait); break;
    case WORKING_REFUSE: finish(a, TOO_LARGE); break;
    }
}

static void repeat_or_fail(struct attempt *a, struct slice error, int64_t since_us) {
    if (a->wait.tries == 0) a->wait.since_us = since_us;
    if (!outage_repeats_for_all(a->thread, &a->wait)) finish(a, error);
}

/* --- judging the replies --- */

/* Returns true if a query by label has a new text. */
static bool asks_for_open_buckets(struct attempt *a, const struct gather *g) {
    struct slice more[2];
    struct resp_token head;
    for (unsigned i = 0; i < g->part_count; i++)
        ts_latest_add(&a->latest, buf_slice(&g->parts[i].reply));
    if (!ts_latest_next(&a->latest, more)) return false;
    if (a->query.len == 0) buf_append_slice(&a->query, buf_slice(&a->text));
    const char *at = a->query.ptr, *end = at + a->query.len;
    if (!resp_token_next(&at, end, &head)) return false;
    buf_clear(&a->text);
    buf_printf(&a->text, "*%d\r\n", (int)head.count + 2);
    buf_append(&a->text, at, (size_t)(end - at));
    for (size_t i = 0; i < 2; i++) {
        buf_printf(&a->text, "$%zu\r\n", more[i].len);
        buf_append_slice(&a->text, more[i]);
        buf_append_str(&a->text, "\r\n");
    }
    return true;
}

static struct slice find_reply(const struct gather *g, bool (*is_wanted)(const struct buf *reply)) {
    for (unsigned i = 0; i < g->part_count + g->check_count; i++)
        if (is_wanted(&g->parts[i].reply)) return buf_slice(&g->parts[i].reply);
    return (struct slice){0};
}

/* If it returns false, the attempt has ended or will be repeated. */
static bool covers_all_keys(struct attempt *a, struct gather *g) {
    const struct servers *s = g->clients->servers;
    struct slice outage = a->writes ? SLICE("") : find_reply(g, merge_is_outage);
    int64_t now_us = io_now_us(a->thread->io);
    bool has_new_map = a->epoch != routing_epoch(s);
    if (has_new_map && a->round.is_long) a->wait.tries = 0; /* it may meet several moves in a row */
    if (a->pool && !has_new_map && pool_series_select(a->pool, g)) return true;
    if (outage.len && !has_new_map && !topology_has_groups(s->map))
        finish(a, outage);
    else if (outage.len)
        repeat_or_fail(a, outage, a->is_long ? now_us : a->sent_us);
    else if (a->pool)
        repeat_or_fail(a, COPIES_STALE, now_us);
    else if (g->check_count && (misses_slots(a, g) || (!a->writes && has_mixed_pins(g))))
        repeat_or_fail(a, SLOTS_DIFFER, now_us);
    else
        return true;
    return false;
}

static bool has_memory_to_merge(struct attempt *a, const struct gather *g) {
    size_t more = a->merger->bytes(g) + (a->exec ? EXEC_REPLY_TIMES * a->budget.wanted_bytes : 0);
    return gather_budget_take(a->thread, &a->budget, more);
}

static void merge(struct attempt *a, struct gather *g) {
    struct long_reply *reply = NULL;
    struct amendments *exec = a->exec;
    a->wait.tries = 0;
    if (a->merger && ((g->check_count && asks_for_open_buckets(a, g)) || !has_memory_to_merge(a, g))) {
        outage_pause(a->thread, &a->wait);
        return;
    }
    if (a->may_be_long)
        reply = a->merger ? a->merger->create(g) : long_reply_concat(g);
    else
        gather_merge(g, &a->wait.whole->reply);
    if (reply == NULL) {
        finish(a, SLICE(""));
        return;
    }
    size_t bytes = a->budget.share.bytes;
    end_attempt(a);
    long_reply_start(reply, g, exec, bytes);
}

/* While a client is being closed, its requests still point to it. The attempt ends only after that. */
static bool answered(struct gather *g) {
    struct attempt *a = g->owner;
    struct client *c = a->wait.whole->client;
    bool has_client = c && !(c->flags & CLIENT_CLOSED),
         has_halted = !a->is_long && find_reply(g, skipped_request_is_error).len;
    if (a->writes && find_reply(g, merge_may_have_run).len) has_halted = false;
    if (has_client && a->is_long) gather_end_wait(c);
    a->is_long |= has_halted;
    if (c == NULL)
        finish(a, SLICE(""));
    else if (!has_client || has_halted || a->budget.verdict != WORKING_GO)
        outage_pause(a->thread, &a->wait);
    else if (covers_all_keys(a, g))
        merge(a, g);
    return false;
}

void all_slots_run(struct request *whole, struct amendments *exec, struct slice text,
                   const struct all_slots_merger *merger) {
    struct client *c = whole->client;
    const struct command_spec *spec = exec ? amendments_spec(exec) : whole->spec;
    struct attempt *a = mem_alloc(sizeof(*a));
    *a = (struct attempt){outage_wait_of(whole, resume), c->thread, .exec = exec, .merger = merger};
    a->writes = spec->flags & COMMAND_WRITE;
    a->has_budget = spec->route_kind == ROUTE_KIND_SERIES;
    a->may_be_long = spec->id == CMD_KEYS || a->has_budget;
    a->is_long = a->may_be_long && c->servers->router.copies > 1; /* such servers do not halt */
    if (merger && c->servers->map->is_pool) a->pool = mem_zalloc(sizeof(*a->pool));
    buf_append_slice(&a->text, text);
    order_run_alone(c);
    if (a->writes) whole->flags |= REQUEST_RUNS_ALONE; /* so that it is repeated for a client that has left */
    c->thread->stats.everywhere++;
    send_round(a);
}
