/* See outage.h. upstream.slow_us is the latest time at which a failover or restart was under way. */
#include "proxy/ordering/outage.h"
#include "common/base/split.h"
#include "common/kernels/glob.h"
#include "proxy/clients/walk.h"
#include "proxy/core/retry.h"
#include "proxy/ordering/detour.h"
#include <sys/param.h>

bool outage_affects(const struct upstream *u) {
    return u && (u->failures || upstream_is_down(u));
}

void outage_note(struct client *c) {
    if (c == NULL) return;
    c->outage_noted_us = io_now_us(c->thread->io);
    if (c->outage_since_us == 0) c->outage_since_us = c->outage_noted_us;
}

void outage_note_if_down(struct client *c, const struct upstream *u) {
    if (outage_affects(u) && (u->role_awaited_us == 0 || u->identity.is_loading)) outage_note(c);
}

bool outage_drops(const struct request *whole) {
    struct client *c = whole->client;
    if (c == NULL || c->outage_since_us == 0 || !client_has_left(c)) return false;
    client_close(c, true);
    return true;
}

bool outage_has_extended(const struct request *r) {
    const struct request *whole = request_whole(r);
    return whole->client && whole->client->extended_serial == whole->serial;
}

/* --- wait-for-keys --- */

bool outage_is_awaited(const struct thread *t, struct slice name) {
    for (struct slice rest = slice_of(t->conf->wait_for_keys ? t->conf->wait_for_keys : ""); rest.len;) {
        struct slice pattern = slice_take_until(&rest, ' ');
        if (pattern.len && glob_match(pattern.ptr, pattern.len, name.ptr, name.len, false)) return true;
    }
    return false;
}

struct search {
    const struct thread *thread;
    bool has_found;
};

static void visit_key(void *search, const struct command_spec *spec, struct slice key) {
    struct search *s = search;
    s->has_found = s->has_found || outage_is_awaited(s->thread, key);
}

/* A command is also matched under the empty name, so that the pattern `*` covers commands without keys. */
static void visit_command(void *search, const struct command_words *command, size_t len) {
    bool has_channel = command->spec->route_kind == ROUTE_KIND_CHANNEL && command->argc > 1;
    visit_key(search, command->spec, has_channel ? command->argv[1] : SLICE(""));
    walk_keys(command, visit_key, search);
}

bool outage_awaits_any(const struct client *c, struct slice text) {
    struct search s = {.thread = c->thread};
    if (c->thread->conf->set_timeout_ms || c->thread->conf->sentinels == NULL) return false;
    walk_commands(c, text, visit_command, &s);
    return s.has_found;
}

/* --- the rule --- */

/* A client's unread commands have waited behind its earlier requests, so their wait counts from when the
 * client first met the outage. */
static int64_t start_of_wait_us(const struct client *c, const struct upstream *u, int64_t since_us) {
    if (c && c->outage_since_us && u && u->down_since_us)
        since_us = MIN(since_us, MAX(c->outage_since_us, u->down_since_us));
    return upstream_wait_start_us(u, since_us);
}

/* A pop on several shards (client.waiter) is never extended: it has its own timeout, and is repeated anyway.
 */
enum outage_verdict outage_judge(struct thread *t, struct request *whole, struct slice text,
                                 const struct upstream *u, int64_t *since_us) {
    struct client *c = whole->client;
    bool is_down = outage_affects(u);
    outage_note_if_down(c, u);
    if (t->closing || outage_drops(whole)) return OUTAGE_FAILS;
    if (outage_has_extended(whole) && is_down) {
        *since_us = io_now_us(t->io);
        return OUTAGE_EXTENDS;
    }
    if (!retry_is_over(t, is_down ? start_of_wait_us(c, u, *since_us) : upstream_wait_start_us(u, *since_us)))
        return outage_has_extended(whole) ? OUTAGE_EXTENDS : OUTAGE_WAITS;
    if (c == NULL || c->waiter || outage_has_extended(whole) || !outage_awaits_any(c, text))
        return OUTAGE_FAILS;
    *since_us = io_now_us(t->io);
    if (!(whole->flags & REQUEST_RUNS_ALONE)) detour_begin(whole);
    if (c->first != whole) return OUTAGE_DEFERS;
    c->extended_serial = whole->serial;
    return OUTAGE_EXTENDS;
}

/* --- locks of transactions across shards --- */

int64_t outage_any_start_us(struct servers *s, int64_t since_us) {
    TOPOLOGY_FOR(shard, s->map) since_us = upstream_wait_start_us(servers_upstream(s, shard), since_us);
    return since_us;
}

bool outage_may_hold_locks(struct servers *s) {
    bool may = s->thread->conf->set_timeout_ms == 0;
    TOPOLOGY_FOR(shard, s->map) {
        int64_t down_us = servers_upstream(s, shard)->last_down_us;
        may |= down_us && !retry_is_over(s->thread, down_us);
    }
    return may;
}

bool outage_waits_for_lock(const struct request *whole, struct slice text) {
    struct client *c = whole->client;
    if (c == NULL || c->thread->closing || !outage_may_hold_locks(c->servers)) return false;
    outage_note(c);
    bool is_over = retry_is_over(c->thread, outage_any_start_us(c->servers, c->outage_since_us));
    if (is_over && !outage_awaits_any(c, text)) return false;
    detour_begin(whole);
    return true;
}
