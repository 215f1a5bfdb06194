/* Operations on all clients of a thread. Clients with work to do link themselves into `ready` or `dirty`,
 * so the end of a turn visits only those. Pauses, timeouts and option changes walk the whole list. */
#include "proxy/clients/clients.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "proxy/clients/callers.h"

#define TEND_US        1000000
#define GATHER_US      2000
#define HELD_BYTES_MAX 4096

/* --- pause --- */

static void unpause(struct clients *c) {
    c->paused_until_us = 0;
    io_timer_cancel(c->thread->io, &c->pause_end);
    LIST_EACH(struct client, one, &c->all, all) client_resume(one, WAIT_CLIENT_PAUSE);
}

static void on_pause_end(struct io_timer *timer) {
    unpause(LIST_OWNER(timer, struct clients, pause_end));
}

/* Overlapping pauses combine to the stricter mode and the later end. */
void clients_pause(struct clients *c, int64_t until_us, bool all) {
    if (until_us == 0) {
        unpause(c);
        return;
    }
    c->pauses_all = all || (c->paused_until_us && c->pauses_all);
    if (until_us > c->paused_until_us) c->paused_until_us = until_us;
    io_timer_set(c->thread->io, &c->pause_end, c->paused_until_us);
}

/* --- turns --- */

void clients_tend(struct clients *c, int64_t now_us) {
    if (now_us - c->tended_us < TEND_US) return;
    c->tended_us = now_us;
    LIST_EACH(struct client, one, &c->all, all) client_tend(one, now_us);
}

void clients_go_on(struct clients *c) {
    while (!list_empty(&c->ready)) {
        struct client *one = LIST_OWNER(c->ready.next, struct client, ready);
        list_remove(&one->ready);
        client_go_on(one);
    }
}

static bool awaits_more_replies(const struct client *c) {
    uint32_t urgent = CLIENT_CLOSE_WHEN_SENT | CLIENT_EOF | CLIENT_WAITS | CLIENT_MONITORS | CLIENT_TARGET;
    if (c->flags & urgent || c->own || c->listens || c->tracker) return false;
    return c->first && outlet_waiting(&c->out) < HELD_BYTES_MAX;
}

/* A send costs about as much as a round trip to a server. The timer keeps a slow shard from delaying the
 * replies of the others for long. */
static void flush_or_gather(struct client *c) {
    if (likely(!(c->flags & CLIENT_GATHERS)) || c->wait == WAIT_CAPACITY || !awaits_more_replies(c))
        client_flush(c);
    else if (!io_timer_is_set(&c->late_flush))
        io_timer_set(c->thread->io, &c->late_flush, io_now_us(c->thread->io) + GATHER_US);
}

void clients_flush(struct clients *c) {
    while (!list_empty(&c->dirty)) {
        struct client *one = LIST_OWNER(c->dirty.next, struct client, dirty);
        list_remove(&one->dirty);
        flush_or_gather(one);
    }
}

void clients_flush_answered(struct clients *c) {
    struct link held;
    list_init(&held);
    while (!list_empty(&c->dirty)) {
        struct client *one = LIST_OWNER(c->dirty.next, struct client, dirty);
        list_remove(&one->dirty);
        if (!one->wait && awaits_more_replies(one))
            list_append(&held, &one->dirty);
        else
            flush_or_gather(one);
    }
    list_insert_after(&held, &c->dirty);
    list_remove(&held);
}

/* --- lifecycle --- */

/* Each proxy counts its clients from a random number, so that an id means one client in the whole deployment.
 * With 44 bits, ids stay exact in JavaScript and Lua. */
static uint64_t first_id(const struct crew *crew) {
    return strtoull(crew->run_id + sizeof(crew->run_id) - 1 - 44 / 4, NULL, 16);
}

/* A write that still awaits its reply is recovered or repeated, so only an answered one can be lost. */
static void on_map_changed(struct map_listener *l, const struct topology *old, const struct topology *now) {
    struct clients *all = LIST_OWNER(l, struct clients, listener);
    if (all->servers->lossy_shards == 0) return;
    LIST_EACH(struct client, c, &all->all, all) {
        bool is_answered = c->first == NULL || c->first->serial > c->unwaited_serial;
        if (c->unwaited_serial && is_answered && c->wrote & all->servers->lossy_shards)
            c->may_have_lost_write = true;
    }
}

void clients_init(struct clients *c, struct thread *t, struct servers *servers,
                  const struct client_hooks *hooks, const struct request_ops *ops) {
    *c = (struct clients){.thread = t, .servers = servers, .hooks = hooks, .ops = ops};
    c->next_id = first_id(t->crew) / (unsigned)t->conf->threads;
    list_init(&c->all);
    list_init(&c->ready);
    list_init(&c->dirty);
    list_init(&c->orphans);
    map_init(&c->script_proofs, 0);
    io_timer_init(&c->pause_end, on_pause_end);
    c->commands = mem_zalloc(CMD_COUNT * sizeof(*c->commands));
    c->calls = call_stats_create();
    servers->traffic.logged = callers_name;
    c->listener.changed = on_map_changed;
    servers_listen(servers, &c->listener);
    t->members[CREW_CLIENTS] = c;
}

void clients_deinit(struct clients *c) {
    for (unsigned id = 0; c->commands && id < CMD_COUNT; id++)
        histogram_deinit(&c->commands[id].took);
    mem_free(c->commands);
    map_deinit(&c->script_proofs);
    mem_free(c->calls);
    hot_keys_deinit(&c->across_prefixes);
}

void clients_set(struct clients *c) {
    LIST_EACH(struct client, one, &c->all, all) {
        one->parser.bulk_len_max = (int64_t)c->thread->conf->bulk_len_max;
        one->parser.trusted = !client_needs_auth(one);
    }
}

void clients_close(struct clients *c) {
    io_timer_cancel(c->thread->io, &c->pause_end);
    LIST_EACH(struct client, one, &c->all, all) client_close(one, false);
}
