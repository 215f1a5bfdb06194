/* Delivers invalidations in the right order. Without REDIRECT, an invalidation is a RESP3 push queued
 * behind the client's pending replies. With REDIRECT it goes to another connection, possibly on another
 * thread, and is passed on only after those replies have been sent, because nothing else orders the two
 * connections. */
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "proxy/clients/clients.h"
#include "proxy/features/tracking/tracking_int.h"
#include "proxy/ordering/redirect.h"

#define MAILBOX_PREFIX "__torc__:invalidate:"

/* Whether the queue has only a reply that waits for pushes, as after tracking_catch_up. */
static bool catches_up(const struct client *c) {
    return c->first->spec == NULL && !(c->first->flags & REQUEST_ANSWERED);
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
    if (c->first == NULL || catches_up(c) || (client_blocks(c) && !behind)) {
        client_push(c, text.ptr, text.len);
        buf_deinit(&text);
        return;
    }
    struct request *r = client_request(c, NULL);
    r->flags |= REQUEST_ANSWERED;
    buf_deinit(&r->reply);
    r->reply = text;
    r->owner = c->tracker; /* for tracking_send_queued */
    client_queue(c, r, text.len);
    r->flags &= (uint16_t)~REQUEST_MUTE; /* CLIENT REPLY OFF does not suppress pushes */
}

/* The original stays, because it may also concern a read that is before it. */
void tracking_send_queued(struct tracker *t) {
    for (struct request *r = t->client->first; r; r = r->next) {
        if (r->owner != t) continue;
        r->owner = NULL;
        client_push(t->client, r->reply.ptr, r->reply.len);
    }
}

/* --- to a REDIRECT target --- */

struct delivery {
    struct crew_call call;
    struct link link;          /* in tracking.redirected */
    struct tracking *tracking; /* of the sender's thread */
    bool is_remote;            /* the target is at another proxy */
    uint64_t from, target;     /* client ids */
    bool missed;               /* the target does not exist */
    struct buf keys;
    struct write_barrier *barrier;                   /* that waits for it, or NULL */
    void (*found)(struct tracker *t, bool is_there); /* set if this only looks the target up */
};

static void delivery_free(struct delivery *p) {
    if (p->barrier) writes_step_done(p->barrier);
    buf_deinit(&p->keys);
    mem_free_sized(p, sizeof(*p));
}

void redirected_free(struct tracking *t) {
    LIST_FOR(at, next, &t->redirected) delivery_free(LIST_OWNER(at, struct delivery, link));
}

static void mark_target(struct client *c) {
    c->flags |= CLIENT_TARGET;
    map_put(&c->clients->tracking->targets, number_key(&c->id), c);
}

static bool find(struct tracking *t, uint64_t id) {
    if (map_get(&t->targets, number_key(&id))) return true;
    LIST_EACH(struct client, c, &t->clients->all, all) {
        if (c->id != id || c->flags & (CLIENT_CLOSED | CLIENT_CLOSE_WHEN_SENT)) continue;
        mark_target(c);
        return true;
    }
    return false;
}

/* A RESP2 client can receive the message only while it is subscribed. */
bool tracking_tell_target(struct tracking *t, uint64_t target, struct slice keys) {
    struct client *to = map_get(&t->targets, number_key(&target));
    if (to && (to->out.writer.proto == 3 || to->listens)) push(to, keys, false);
    return to != NULL;
}

static bool visit(void *member, struct crew_call *call) {
    struct delivery *p = LIST_OWNER(call, struct delivery, call);
    struct tracking *t = ((struct clients *)member)->tracking;
    p->missed = p->found ? !find(t, p->target) : !tracking_tell_target(t, p->target, buf_slice(&p->keys));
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

static struct tracker *sender_of(const struct delivery *p) {
    return map_get(&p->tracking->by_id, number_key(&p->from));
}

static void finish(struct delivery *p) {
    struct tracker *from = sender_of(p);
    if (from && p->found)
        p->found(from, !p->missed);
    else if (from && p->missed && from->mode.redirect == p->target)
        report_broken_redirect(from);
    delivery_free(p);
}

void tracking_name_mailbox(uint64_t id, struct buf *name) {
    buf_printf(name, MAILBOX_PREFIX "%llu", (unsigned long long)id);
}

bool tracking_is_mailbox(struct slice channel) {
    struct slice prefix = SLICE(MAILBOX_PREFIX);
    return channel.len > prefix.len && memcmp(channel.ptr, prefix.ptr, prefix.len) == 0;
}

/* Any client can publish to a mailbox, so the keys are encoded anew. */
void tracking_take_mail(struct client *c, struct slice smessage) {
    const char *at = smessage.ptr, *end = at + smessage.len;
    struct resp_token token;
    struct buf keys = {0};
    for (int i = 0; i < 4; i++)
        if (!resp_token_next(&at, end, &token)) return;
    mark_target(c);
    if (token.text.len && token.text.ptr[0] == HEARTBEAT_MARK) {
        heartbeats_take(c, token.text);
        return;
    }
    at = token.text.ptr;
    end = at + token.text.len;
    int64_t left = resp_token_next(&at, end, &token) && token.type == '*' ? token.count : -1;
    buf_printf(&keys, "*%lld\r\n", (long long)left);
    for (; left > 0 && resp_token_next(&at, end, &token) && token.type == '$' && !token.null; left--) {
        buf_printf(&keys, "$%zu\r\n", token.text.len);
        buf_append_slice(&keys, token.text);
        buf_append_str(&keys, "\r\n");
    }
    tracking_tell_target(c->clients->tracking, c->id, left == 0 ? buf_slice(&keys) : SLICE(""));
    buf_deinit(&keys);
}

/* If an invalidation may be lost, only a closed connection tells the client to drop its cache. */
static void on_mailed(struct request *r) {
    struct delivery *p = r->owner;
    struct tracker *from = sender_of(p);
    bool has_failed = r->reply.len == 0 || r->reply.ptr[0] != ':';
    p->missed = has_failed || slice_eq(buf_slice(&r->reply), SLICE(":0\r\n"));
    if (from && p->found && !p->missed) from->remote_target = p->target;
    if (from && !p->found && has_failed && !(from->client->flags & CLIENT_CLOSE_WHEN_SENT)) {
        const char *why = buf_cstr(&r->reply);
        log_warning(p->tracking->thread->log,
                    "Closing client %llu, because its REDIRECT target may have missed an invalidation: %.*s",
                    (unsigned long long)p->from, (int)strcspn(why, "\r"), why);
        client_close(from->client, true);
    }
    finish(p);
}

void tracking_mail(struct tracking *t, struct request *r, uint64_t target, struct slice text) {
    struct buf name = {0};
    tracking_name_mailbox(target, &name);
    r->place = router_place(&t->servers->router, buf_slice(&name));
    redirect_send(t->clients, r, 0, 0, (struct slice[]){SLICE("SPUBLISH"), buf_slice(&name), text}, 3);
    buf_deinit(&name);
    t->has_sent = true;
}

/* The first heartbeat looks the target up. */
static void mail(struct delivery *p) {
    struct tracking *t = p->tracking;
    if (p->found) heartbeats_write(t, &p->keys);
    tracking_mail(t, request_new(t->thread, NULL, on_mailed, p), p->target,
                  p->keys.len ? buf_slice(&p->keys) : SLICE(""));
}

static void arrived(struct crew_call *call) {
    struct delivery *p = LIST_OWNER(call, struct delivery, call);
    if (p->found && p->missed && sender_of(p) && topology_is_deployment(p->tracking->servers->map))
        mail(p);
    else
        finish(p);
}

static void post(struct tracking *t, struct delivery *p) {
    crew_visit(t->thread, (unsigned)(p->target % t->thread->crew->count), &p->call, CREW_CLIENTS, visit,
               arrived);
}

static struct delivery *delivery_create(const struct tracker *t, uint64_t target) {
    struct delivery *p = mem_zalloc(sizeof(*p));
    p->from = t->client->id;
    p->target = target;
    p->tracking = t->client->clients->tracking;
    p->is_remote = target == t->remote_target;
    return p;
}

void tracking_find_target(struct tracker *t, void (*found)(struct tracker *t, bool is_there)) {
    struct delivery *p = delivery_create(t, t->pending.redirect);
    p->found = found;
    post(t->client->clients->tracking, p);
}

static struct delivery *redirect(struct client *c, struct slice keys) {
    struct delivery *p = delivery_create(c->tracker, c->tracker->mode.redirect);
    buf_append_slice(&p->keys, keys);
    list_append(&c->clients->tracking->redirected, &p->link);
    return p;
}

unsigned tracking_redirect_queued(struct tracker *t) {
    unsigned count = 0;
    for (struct request *r = t->client->first; r; r = r->next) {
        if (r->spec && (tracking_is_read(r->spec) || r->spec->id == CMD_EXEC)) break;
        if (!(r->flags & REQUEST_MARKS)) continue;
        r->flags &= (uint16_t)~REQUEST_MARKS;
        redirect(t->client, buf_slice(&r->reply))->barrier = t->barrier;
        count++;
    }
    return count;
}

void tracking_told(struct client *c, const struct request *r) {
    if (c->tracker && c->tracker->mode.redirect) redirect(c, buf_slice(&r->reply));
}

void redirected_send(struct tracking *t) {
    if (likely(list_empty(&t->redirected))) return;
    LIST_DRAIN(struct delivery, p, &t->redirected, link) {
        t->has_sent |= p->barrier != NULL; /* its client may go on */
        if (p->is_remote && !t->thread->closing)
            mail(p);
        else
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
