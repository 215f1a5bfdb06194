/* Delivers invalidations in the right order. Without REDIRECT, an invalidation is a RESP3 push queued
 * behind the client's pending replies. With REDIRECT it goes to another connection, possibly on another
 * thread, and is passed on only after those replies have been sent, because nothing else orders the two
 * connections. */
#include "common/base/mem.h"
#include "proxy/clients/clients.h"
#include "proxy/clients/tracking/tracking_int.h"

#define FREED_MAX 1000 /* entries of a cleared table that are freed per turn */

struct slice tracking_id(const uint64_t *id) {
    return (struct slice){(const char *)id, sizeof(*id)};
}

/* --- to the client itself --- */

/* Queues the message in the client's protocol. `keys` is the output of tracking_write_keys, or empty for
 * all keys. */
static void push(struct client *c, struct slice keys, bool behind) {
    struct resp_writer w;
    struct buf text = {0};
    resp_writer_init(&w, &c->thread->pool);
    w.proto = c->out.writer.proto;
    tracking_write_head(&w);
    if (keys.len)
        resp_raw(&w, keys.ptr, keys.len);
    else
        resp_null(&w);
    resp_writer_move(&w, &text);
    resp_writer_deinit(&w);
    if (c->first == NULL || (client_blocks(c) && !behind)) {
        client_push(c, text.ptr, text.len);
        buf_deinit(&text);
        return;
    }
    struct request *r = client_request(c, NULL);
    r->flags |= REQUEST_ANSWERED;
    buf_deinit(&r->reply);
    r->reply = text;
    client_queue(c, r, text.len);
    r->flags &= (uint16_t)~REQUEST_MUTE; /* CLIENT REPLY OFF does not suppress pushes */
}

/* --- to a REDIRECT target --- */

struct delivery {
    struct crew_call call;
    struct link link;      /* in tracking.redirected */
    uint64_t from, target; /* client ids */
    bool missed;           /* the target does not exist */
    struct buf keys;
    void (*found)(struct tracker *t, bool is_there); /* set if this only looks the target up */
};

static void delivery_free(struct delivery *p) {
    buf_deinit(&p->keys);
    mem_free_sized(p, sizeof(*p));
}

void redirected_free(struct tracking *t) {
    LIST_FOR(at, next, &t->redirected) delivery_free(LIST_OWNER(at, struct delivery, link));
}

static struct tracking *tracking_of(void *clients) {
    return ((struct clients *)clients)->tracking;
}

static struct client *find(struct tracking *t, uint64_t id, bool marks) {
    struct client *c = map_get(&t->targets, tracking_id(&id));
    if (c || !marks) return c;
    LIST_FOR(at, next, &t->clients->all) {
        c = LIST_OWNER(at, struct client, all);
        if (c->id != id || c->flags & (CLIENT_CLOSED | CLIENT_CLOSE_WHEN_SENT)) continue;
        c->flags |= CLIENT_TARGET;
        map_put(&t->targets, tracking_id(&id), c);
        return c;
    }
    return NULL;
}

/* A RESP2 client can receive the message only while it is subscribed. */
static bool visit(void *member, struct crew_call *call) {
    struct delivery *p = LIST_OWNER(call, struct delivery, call);
    struct client *to = find(tracking_of(member), p->target, p->found != NULL);
    p->missed = to == NULL;
    if (to && !p->found && (to->out.writer.proto == 3 || to->listens)) push(to, buf_slice(&p->keys), false);
    return true;
}

static void report_broken_redirect(struct tracker *t) {
    struct client *c = t->client;
    struct resp_writer w;
    struct buf text = {0};
    t->mode.broken = true;
    if (c->out.writer.proto == 2) return;
    resp_writer_init(&w, &c->thread->pool);
    w.proto = 3;
    tracking_write_broken(&w, t->mode.redirect);
    resp_writer_move(&w, &text);
    resp_writer_deinit(&w);
    client_push(c, text.ptr, text.len);
    buf_deinit(&text);
}

static void arrived(struct crew_call *call) {
    struct delivery *p = LIST_OWNER(call, struct delivery, call);
    struct tracker *from =
        map_get(&tracking_of(call->origin->members[CREW_CLIENTS])->by_id, tracking_id(&p->from));
    if (from && p->found)
        p->found(from, !p->missed);
    else if (from && p->missed && from->mode.redirect == p->target)
        report_broken_redirect(from);
    delivery_free(p);
}

static void post(struct tracking *t, struct delivery *p) {
    p->call.to = CREW_CLIENTS;
    p->call.visit = visit;
    p->call.done = arrived;
    crew_start(t->thread, &p->call, (unsigned)(p->target % t->thread->crew->count), 1);
}

static struct delivery *delivery_create(const struct tracker *t, uint64_t target) {
    struct delivery *p = mem_zalloc(sizeof(*p));
    p->from = t->client->id;
    p->target = target;
    return p;
}

void tracking_find_target(struct tracker *t, void (*found)(struct tracker *t, bool is_there)) {
    struct delivery *p = delivery_create(t, t->pending.redirect);
    p->found = found;
    post(t->client->clients->tracking, p);
}

static void redirect(struct client *c, struct slice keys) {
    struct delivery *p = delivery_create(c->tracker, c->tracker->mode.redirect);
    buf_append_slice(&p->keys, keys);
    list_append(&c->clients->tracking->redirected, &p->link);
}

void tracking_told(struct client *c, const struct request *r) {
    if (c->tracker && c->tracker->mode.redirect) redirect(c, buf_slice(&r->reply));
}

bool tracking_has_work(const struct tracking *t) {
    return t->readers.garbage != NULL;
}

void tracking_turn_end(struct tracking *t) {
    if (unlikely(tracking_has_work(t))) readers_collect(&t->readers, FREED_MAX);
    if (likely(list_empty(&t->redirected))) return;
    while (!list_empty(&t->redirected)) {
        struct delivery *p = LIST_OWNER(t->redirected.next, struct delivery, link);
        list_remove(&p->link);
        post(t, p);
    }
    clients_flush(t->clients);
}

/* --- choosing the recipient --- */

void tracking_send(struct tracker *to, const struct slice *keys, size_t count, bool behind) {
    struct client *c = to->client;
    struct resp_writer w;
    struct buf text = {0};
    if (!to->is_on || (!to->mode.redirect && c->out.writer.proto == 2)) return;
    resp_writer_init(&w, &c->thread->pool);
    if (keys) tracking_write_keys(&w, keys, count);
    resp_writer_move(&w, &text);
    resp_writer_deinit(&w);
    if (!to->mode.redirect) {
        push(c, buf_slice(&text), behind);
    } else if (c->first == NULL || (client_blocks(c) && !behind)) {
        redirect(c, buf_slice(&text));
    } else {
        struct request *r = client_request(c, NULL);
        r->flags |= REQUEST_ANSWERED | REQUEST_MARKS;
        buf_append_slice(&r->reply, buf_slice(&text));
        client_queue(c, r, text.len);
        r->flags |= REQUEST_MUTE;
    }
    buf_deinit(&text);
}

void tracking_send_all(struct tracker *to) {
    if (to->cache_is_empty) return;
    to->cache_is_empty = true;
    tracking_send(to, NULL, 0, false);
}
