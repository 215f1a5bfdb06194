/* Each owner of slots gets the command between two CLUSTER INFO, which tell the slots that it shows
 * (common/slots/slot_digest.h). The replies count if no server's slots changed meanwhile, and if together
 * they are all slots. Otherwise the command is repeated. The proxy's map cannot decide this, because it may
 * be older or newer than the servers'.
 *
 * For a flush only the state afterwards matters: it waits while a server's slots change hands, and it makes
 * an unfinished copy fail. */
#include "proxy/commands/fanout/all_slots.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/metrics/info_text.h"
#include "common/resp/resp_reply.h"
#include "common/slots/slot_digest.h"
#include "common/timeseries/latest.h"
#include "proxy/commands/fanout/gather.h"
#include "proxy/core/retry.h"

struct attempt {
    struct retry retry;
    struct request *whole;
    struct amendments *exec;
    struct buf text;
    struct ts_latest latest;
    struct buf query; /* the first text, if a query by label takes further rounds */
    int64_t begun_us;
    unsigned tries;
    bool (*merge)(struct gather *g);
};

bool all_slots_applies(const struct client *c, const struct command_spec *spec) {
    unsigned id = spec->id;
    return c->servers->map->can_migrate && (id == CMD_KEYS || id == CMD_DBSIZE || id == CMD_RANDOMKEY ||
                                            id == CMD_FLUSHALL || id == CMD_FLUSHDB);
}

static bool read_digest(const struct buf *info, uint64_t *digest) {
    struct slice value = info_text_field(buf_slice(info), "cluster_shown_slots_digest");
    return num_parse_uint64(value.ptr, value.len, digest);
}

/* Errors are passed on. A server that reports no digest is of an older release or not in cluster mode, so its
 * slots do not move. */
static bool must_repeat(const struct gather *g) {
    uint64_t sum = 0, before, after;
    bool changed = false;
    for (unsigned i = 0; i < g->part_count; i++) {
        if (merge_is_error(&g->parts[i].reply) || !read_digest(&g->parts[g->part_count + i].reply, &before) ||
            !read_digest(&g->parts[2 * g->part_count + i].reply, &after))
            return false;
        changed |= before != after;
        sum += after;
    }
    return sum != slot_digest_below(SLOTS_COUNT) || (changed && !(g->whole->spec->flags & COMMAND_WRITE));
}

static void end_attempt(struct attempt *a) {
    if (a->whole->client) a->whole->client->flags &= ~(uint32_t)CLIENT_RUNS_ALONE;
    buf_deinit(&a->text);
    buf_deinit(&a->query);
    ts_latest_deinit(&a->latest);
    mem_free_sized(a, sizeof(*a));
}

static bool answered(struct gather *g);

static void send_attempt(struct attempt *a) {
    struct gather_round round = {.text = buf_slice(&a->text),
                                 .check = SLICE("*2\r\n$7\r\nCLUSTER\r\n$4\r\nINFO\r\n")};
    if (!a->whole->client->servers->map->can_migrate) round.check.len = 0;
    gather_round(a->whole, &round, answered, a);
}

static void repeat(struct thread *t, struct retry *retry) {
    struct attempt *a = LIST_OWNER(retry, struct attempt, retry);
    struct request *whole = a->whole;
    if (whole->client && !retry_is_over(t, a->begun_us) && whole->client->servers->map->can_migrate) {
        send_attempt(a);
        return;
    }
    buf_append_str(&whole->reply,
                   "-TRYAGAIN the servers and the proxy disagree about the owners of some slots, "
                   "so the command did not reach all keys\r\n");
    struct amendments *exec = a->exec;
    end_attempt(a);
    amendments_finish(exec, t, whole);
}

/* Returns true if a query by label has a new text. */
static bool asks_for_open_buckets(struct attempt *a, const struct gather *g) {
    struct slice more[2];
    struct resp_token head;
    if ((a->exec ? amendments_spec(a->exec) : a->whole->spec)->route_kind != ROUTE_KIND_SERIES) return false;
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

static bool answered(struct gather *g) {
    struct attempt *a = g->owner;
    struct thread *t = g->clients->thread;
    if (a->whole->client && !t->closing && g->check_count && must_repeat(g)) {
        if (a->tries == 0) a->begun_us = io_now_us(t->io);
        retry_after(t, &a->retry, a->tries++, repeat);
        return false;
    }
    if (a->whole->client && g->check_count && asks_for_open_buckets(a, g)) {
        a->begun_us = io_now_us(t->io);
        retry_after(t, &a->retry, 0, repeat);
        return false;
    }
    bool (*merge)(struct gather * g) = a->merge;
    g->owner = a->exec;
    end_attempt(a);
    if (merge) return merge(g);
    if (g->whole->client) gather_merge(g, &g->whole->reply);
    return true;
}

void all_slots_run(struct request *whole, struct amendments *exec, struct slice text,
                   bool (*merge)(struct gather *g)) {
    struct client *c = whole->client;
    struct attempt *a = mem_zalloc(sizeof(*a));
    a->merge = merge;
    a->whole = whole;
    a->exec = exec;
    buf_append_slice(&a->text, text);
    c->flags |= CLIENT_RUNS_ALONE;
    c->thread->stats.everywhere++;
    send_attempt(a);
}
