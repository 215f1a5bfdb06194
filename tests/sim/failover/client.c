/* See client.h. */
#include "tests/sim/failover/client.h"
#include "common/base/panic.h"
#include "tests/sim/failover/neighbor.h"
#include <stdio.h>

#define CONNECT_TIMEOUT_US 300000

void client_start(struct client *c, struct world *w, const struct client_ops *ops, int64_t pause_max_us) {
    *c = (struct client){.world = w, .ops = ops, .pause_max_us = pause_max_us};
    list_append(&w->clients, &c->link);
}

void client_disconnect(struct client *c) {
    if (c->open && !io_stream_closing(&c->stream)) io_stream_close(&c->stream);
}

void client_target_server(struct client *c, int server) {
    c->host = c->world->servers[server].host;
    c->port = c->world->servers[server].port;
    c->peer = PEER_SERVER;
    c->server = server;
}

void client_target_proxy(struct client *c) {
    c->host = HOST_PROXY;
    c->port = PROXY_PORT;
    c->peer = PEER_PROXY;
}

void client_target_sentinel(struct client *c, int sentinel) {
    c->host = c->world->sentinels[sentinel].host;
    c->port = c->world->sentinels[sentinel].port;
    c->peer = PEER_SENTINEL;
}

bool client_outcome_is_unknown(struct slice error) {
    static const char *const phrases[] = {"UNCONFIRMED", "may have happened"};
    for (int i = 0; i < 2; i++)
        if (memmem(error.ptr, error.len, phrases[i], strlen(phrases[i]))) return true;
    return false;
}

/* --- the stream --- */

static struct client *client_of(struct io_stream *s) {
    return LIST_OWNER(s, struct client, stream);
}

static void on_connected(struct io_stream *s, int error) {
    client_of(s)->connected = error == 0;
    if (error) io_stream_close(s);
}

static void on_recv(struct io_stream *s, struct io_buf bytes) {
    struct client *c = client_of(s);
    buf_append(&c->in, bytes.bytes, bytes.len);
    io_buf_return(s->io, bytes);
    while (c->in.len && c->pending && !io_stream_closing(s)) {
        struct resp_scan scan = {0};
        struct resp_token reply;
        size_t len = 0;
        const char *at = c->in.ptr;
        if (resp_scan(&scan, c->in.ptr, c->in.len, &len) != RESP_OK) break;
        must(resp_token_next(&at, c->in.ptr + len, &reply));
        c->pending--;
        c->ops->on_reply(c, &reply);
        memmove(c->in.ptr, c->in.ptr + len, c->in.len - len);
        c->in.len -= len;
    }
    if (c->in.len && c->pending == 0 && !io_stream_closing(s))
        world_fail(c->world, "port %d sends a reply without a request", c->port);
}

static void on_eof(struct io_stream *s, int error) {
    io_stream_close(s);
}

static void on_closed(struct io_stream *s) {
    struct client *c = client_of(s);
    if (c->ops->on_closed) c->ops->on_closed(c);
    c->pending = 0;
    c->open = c->connected = false;
    buf_clear(&c->in);
}

static const struct io_stream_ops stream_ops = {
    .on_connected = on_connected, .on_recv = on_recv, .on_eof = on_eof, .on_closed = on_closed};

/* --- turns --- */

static void start_pause(struct client *c, int64_t now_us) {
    c->next_us = now_us + (int64_t)rng_below(&c->world->rng, (uint64_t)c->pause_max_us);
}

static void connect_to_target(struct client *c, int64_t now_us) {
    struct io_addr addr;
    char host[32];
    c->ops->choose_target(c);
    snprintf(host, sizeof(host), "127.0.0.%u", c->host);
    must(io_addr_parse(&addr, host, (uint16_t)c->port));
    c->open = true;
    c->sent_us = now_us;
    start_pause(c, now_us);
    io_stream_connect(c->world->client_io, &c->stream, &stream_ops, &addr, NULL);
}

static void send_batch(struct client *c, int64_t now_us) {
    buf_clear(&c->out);
    c->pending = c->ops->write_batch(c);
    if (c->pending == 0) return;
    c->sent_us = now_us;
    start_pause(c, now_us);
    io_stream_send(&c->stream, &(struct iovec){c->out.ptr, c->out.len}, 1);
}

static bool has_timed_out(const struct client *c, int64_t now_us) {
    if (!c->connected) return now_us > c->sent_us + CONNECT_TIMEOUT_US;
    /* An abandoned command could still reach its sentinel, and take effect after a later one. */
    if (c->pending == 0 || c->peer == PEER_SENTINEL || c->has_no_timeout) return false;
    return now_us > c->sent_us + (c->peer == PEER_PROXY ? PROXY_TIMEOUT_US : c->world->client_timeout_us);
}

/* A client that connects directly cannot tell which process it has reached, so the world spares it the wrong
 * ones. Servers may have swapped addresses while it connected. */
static bool has_wrong_peer(const struct client *c) {
    const struct world *w = c->world;
    if (neighbor_has_port(w, c->port)) return true;
    return c->peer == PEER_SERVER &&
           (c->port != w->servers[c->server].port || world_server_is_unprotected(w, c->server));
}

void clients_turn(struct world *w) {
    int64_t now_us = sim_now_us(w->sim);
    LIST_FOR(at, next, &w->clients) {
        struct client *c = LIST_OWNER(at, struct client, link);
        if (c->open && has_timed_out(c, now_us)) client_disconnect(c);
        if (now_us < c->next_us || c->pending) continue;
        if (!c->open)
            connect_to_target(c, now_us);
        else if (has_wrong_peer(c))
            client_disconnect(c);
        else if (c->connected && !io_stream_closing(&c->stream) && !io_stream_sending(&c->stream))
            send_batch(c, now_us);
    }
}

void clients_close(struct world *w) {
    LIST_FOR(at, next, &w->clients) {
        client_disconnect(LIST_OWNER(at, struct client, link));
    }
    LIST_FOR(at, next, &w->clients) {
        struct client *c = LIST_OWNER(at, struct client, link);
        while (c->open)
            sim_step(w->sim);
        buf_deinit(&c->in);
        buf_deinit(&c->out);
    }
}
