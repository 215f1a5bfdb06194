/* The listeners, and operations on all clients: flushing, idle timeouts, and publishing events.
 *
 * Subscriptions are short lists inside each client, and publishing scans all clients. That is enough for a
 * sentinel's few clients and rare events. */
#include "common/base/panic.h"
#include "common/kernels/glob.h"
#include "sentinel/clients/client.h"

#define PROTECTED_TEXT                                                                                       \
    "-DENIED This sentinel is in protected mode: without a password it serves this machine only. Set "       \
    "'requirepass', or 'protected-mode no' if only trusted hosts can reach its port.\r\n"
#define FULL_TEXT "-ERR max number of clients reached\r\n"

static void on_accept(void *owner, const struct listener *l, int socket);

void clients_init(struct clients *cs, struct io *io, struct logger *log, const struct clients_conf *conf,
                  struct tls_options *tls, struct acl_registry *users, void (*run)(struct call *call),
                  void *owner) {
    *cs = (struct clients){
        .io = io, .log = log, .conf = conf, .tls = tls, .users = users, .run = run, .owner = owner};
    resp_pool_init(&cs->pool);
    resp_arena_init(&cs->arena);
    listeners_init(&cs->listeners, io, log, on_accept, cs);
    list_init(&cs->all);
    list_init(&cs->dirty);
}

void clients_deinit(struct clients *cs) {
    must(cs->count == 0); /* clients borrow the pool */
    buf_deinit(&cs->acl_error);
    resp_arena_deinit(&cs->arena);
    resp_pool_deinit(&cs->pool);
}

/* --- listeners --- */

static const char *why_refused(const struct clients *cs, int socket) {
    struct io_addr peer;
    if (cs->count >= cs->conf->maxclients) return FULL_TEXT;
    if (!cs->conf->protected_mode || !acl_registry_is_open(cs->users)) return NULL;
    return io_socket_peer(cs->io, socket, &peer) && io_addr_is_loopback(&peer) ? NULL : PROTECTED_TEXT;
}

static void on_accept(void *owner, const struct listener *l, int socket) {
    struct clients *cs = owner;
    const char *why = why_refused(cs, socket);
    struct conf_error err;
    struct io_tls_context *tls = l->is_tls ? tls_to_accept(cs->tls, &err) : NULL;
    if (why == NULL && (tls || !l->is_tls)) {
        client_reset_user(client_open(cs, socket, tls));
        return;
    }
    cs->refused++;
    io_socket_refuse(cs->io, socket, why, l->is_tls ? 0 : strlen(why));
}

/* A client certificate counts as a password. */
static void warn_if_open(const struct clients *cs) {
    const struct tls_conf *tls = &cs->tls->conf;
    bool asks_certificate = tls->clients == IO_TLS_CLIENT_CERT_REQUIRED && !tls->allows_plaintext;
    if (cs->conf->protected_mode || !acl_registry_is_open(cs->users)) return;
    LISTENERS_FOR(l, &cs->listeners) {
        if (l->is_loopback || (l->is_tls && asks_certificate)) continue;
        log_warning(cs->log, "Other hosts can reach this sentinel without a password, and so can fail over, "
                             "reconfigure or remove its groups. Set 'requirepass', or restrict 'bind'");
        return;
    }
}

bool clients_listen(struct clients *cs) {
    struct conf_error err;
    if (cs->conf->port == 0 && cs->conf->tls_port == 0) return true;
    if (cs->conf->tls_port && tls_to_accept(cs->tls, &err) == NULL) {
        log_warning(cs->log, "Cannot listen on tls-port: %s", err.text);
        return false;
    }
    struct io_listen_options options = {.backlog = cs->conf->tcp_backlog,
                                        .keepalive_s = (unsigned)cs->conf->tcp_keepalive_s};
    if (!listeners_open(&cs->listeners, &cs->conf->bind, cs->conf->port, false, &options) ||
        !listeners_open(&cs->listeners, &cs->conf->bind, cs->conf->tls_port, true, &options))
        return false;
    warn_if_open(cs);
    if (!listeners_any(&cs->listeners))
        log_warning(cs->log, "Cannot listen: none of the 'bind' addresses is available");
    return listeners_any(&cs->listeners);
}

void clients_close(struct clients *cs) {
    if (cs->closing) return;
    cs->closing = true;
    listeners_close(&cs->listeners, LISTENERS_CLOSE);
    LIST_FOR(at, next, &cs->all)
    client_close(LIST_OWNER(at, struct client, all), true);
}

bool clients_drained(const struct clients *cs) {
    return listeners_drained(&cs->listeners) && cs->count == 0;
}

struct client *clients_find(const struct clients *cs, uint64_t id) {
    LIST_EACH(struct client, c, &cs->all, all) {
        if (c->id == id && !(c->flags & CLIENT_CLOSED)) return c;
    }
    return NULL;
}

/* --- periodic work --- */

void clients_flush(struct clients *cs) {
    while (!list_empty(&cs->dirty)) {
        struct client *c = LIST_OWNER(cs->dirty.next, struct client, dirty);
        list_remove(&c->dirty);
        client_flush(c);
    }
    cs->pool.fresh_bytes = 0;
    resp_pool_step(&cs->pool, 1000);
}

void clients_tick(struct clients *cs) {
    int64_t now_us = io_now_us(cs->io), timeout_us = (int64_t)cs->conf->timeout_s * 1000000;
    LIST_EACH(struct client, c, &cs->all, all) {
        client_check_login_stall(c, now_us);
        if (timeout_us && !client_is_subscribed(c) && !(c->flags & CLIENT_IS_PEER) &&
            now_us - c->active_us > timeout_us)
            client_close(c, false);
    }
}

/* --- subscriptions: a buffer of names, each ended by a zero byte --- */

static char *find(const struct buf *names, struct slice name) {
    for (char *at = names->ptr; at && at < names->ptr + names->len; at += strlen(at) + 1)
        if (slice_eq(slice_of(at), name)) return at;
    return NULL;
}

void client_subscribe(struct client *c, struct slice name, bool pattern) {
    struct buf *names = pattern ? &c->patterns : &c->channels;
    /* No event name contains a zero byte. */
    if (memchr(name.ptr, '\0', name.len) || find(names, name)) return;
    buf_append_slice(names, name);
    buf_append_char(names, '\0');
    ++*(pattern ? &c->pattern_count : &c->channel_count);
}

void client_unsubscribe(struct client *c, struct slice name, bool pattern) {
    struct buf *names = pattern ? &c->patterns : &c->channels;
    char *at = find(names, name);
    if (at == NULL) return;
    size_t len = name.len + 1, tail = (size_t)(names->ptr + names->len - at) - len;
    memmove(at, at + len, tail);
    names->len -= len;
    --*(pattern ? &c->pattern_count : &c->channel_count);
}

void client_unsubscribe_all(struct client *c, bool pattern) {
    buf_clear(pattern ? &c->patterns : &c->channels);
    *(pattern ? &c->pattern_count : &c->channel_count) = 0;
}

static unsigned deliver(struct client *c, struct slice channel, struct slice message) {
    struct resp_writer *w = &c->out.writer;
    unsigned count = 0;
    if (find(&c->channels, channel)) {
        resp_push(w, 3);
        resp_bulk_cstr(w, "message");
        resp_bulk_slice(w, channel);
        resp_bulk_slice(w, message);
        count++;
    }
    for (const char *at = c->patterns.ptr; at && at < c->patterns.ptr + c->patterns.len;
         at += strlen(at) + 1) {
        if (!glob_match(at, strlen(at), channel.ptr, channel.len, false)) continue;
        resp_push(w, 4);
        resp_bulk_cstr(w, "pmessage");
        resp_bulk_cstr(w, at);
        resp_bulk_slice(w, channel);
        resp_bulk_slice(w, message);
        count++;
    }
    if (count) client_mark_dirty(c);
    return count;
}

unsigned clients_publish(struct clients *cs, struct slice channel, struct slice message) {
    unsigned count = 0;
    LIST_EACH(struct client, c, &cs->all, all) {
        if (client_is_subscribed(c) && !(c->flags & CLIENT_CLOSED)) count += deliver(c, channel, message);
    }
    return count;
}
