/* An answer is given when its last byte has come: whoever answers is small, the largest reply is INFO. One
 * that sends more than that is no server. */
#include "common/net/caller.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>

#define MAGIC  0xca11e501u
#define IN_MAX (64u * 1024 * 1024)

struct question {
    caller_answer answer;
    void *owner;
};

static struct caller *caller_of(struct io_stream *s) {
    struct caller *c = LIST_OWNER(s, struct caller, stream);
    must(c->magic == MAGIC);
    return c;
}

void caller_init(struct caller *c, struct io *io, struct resp_pool *pool, const struct caller_ops *ops,
                 void *owner) {
    *c = (struct caller){.magic = MAGIC, .io = io, .pool = pool, .ops = ops, .owner = owner};
}

static void forget(struct caller *c) {
    outlet_deinit(&c->out);
    buf_deinit(&c->in);
    c->scanned = 0;
    c->scan = (struct resp_scan){0};
    c->listens = false;
}

void caller_deinit(struct caller *c) {
    must(caller_is_quiet(c));
    mem_free(c->questions);
    c->magic = 0;
}

/* --- the end --- */

/* The answers may ask again, of somebody else: the ring is left alone by then. */
static void answer_by_nothing(struct caller *c) {
    struct question *questions = c->questions;
    unsigned first = c->first, count = c->count, cap = c->cap;
    c->questions = NULL;
    c->first = c->count = c->cap = 0;
    for (unsigned i = 0; i < count; i++) {
        const struct question *q = &questions[(first + i) % cap];
        if (q->answer) q->answer(q->owner, (struct slice){0});
    }
    mem_free(questions);
}

static void end(struct caller *c) {
    if (c->state == CALLER_CONNECTS || c->state == CALLER_UP) {
        c->state = CALLER_CLOSES;
        io_stream_close(&c->stream);
    } else if (c->state == CALLER_LOOKS_UP) {
        c->state = CALLER_IDLE; /* the job is still busy, and finds nobody */
    }
    answer_by_nothing(c);
}

void caller_close(struct caller *c) {
    if (c->state != CALLER_IDLE && c->state != CALLER_CLOSES) end(c);
}

static void fail(struct caller *c, const char *why, int error) {
    if (c->state == CALLER_IDLE || c->state == CALLER_CLOSES) return;
    end(c);
    c->ops->down(c->owner, why, error);
}

static void on_closed(struct io_stream *s) {
    struct caller *c = caller_of(s);
    forget(c);
    c->state = CALLER_IDLE;
}

static void on_eof(struct io_stream *s, int error) {
    fail(caller_of(s), error ? strerror(error) : "the connection was closed", error);
}

/* --- input --- */

static void take_reply(struct caller *c, struct slice reply) {
    if (c->count == 0 && c->listens) {
        c->ops->push(c->owner, reply);
        return;
    }
    if (c->count == 0) {
        fail(c, "it sent what nobody asked for", 0);
        return;
    }
    struct question q = c->questions[c->first];
    c->first = (c->first + 1) % c->cap;
    c->count--;
    if (q.answer) q.answer(q.owner, reply);
}

/* Replies are read out of a buffer of their own: an answer may close this connection. */
static void take_replies(struct caller *c) {
    struct buf in = c->in;
    size_t begin = 0, used;
    c->in = (struct buf){0};
    while (c->state == CALLER_UP) {
        enum resp_result result = resp_scan(&c->scan, in.ptr + c->scanned, in.len - c->scanned, &used);
        c->scanned += used;
        if (result == RESP_ERR) fail(c, c->scan.error, 0);
        if (result != RESP_OK) break;
        struct slice reply = {in.ptr + begin, c->scanned - begin};
        begin = c->scanned;
        take_reply(c, reply);
    }
    if (c->state == CALLER_UP && begin < in.len) {
        buf_append(&c->in, in.ptr + begin, in.len - begin);
        c->scanned -= begin;
        if (c->in.len > IN_MAX) fail(c, "its reply has no end", 0);
    } else {
        c->scanned = 0;
    }
    buf_deinit(&in);
}

static void on_recv(struct io_stream *s, struct io_buf buf) {
    struct caller *c = caller_of(s);
    c->heard_us = io_now_us(c->io);
    buf_append(&c->in, buf.bytes, buf.len);
    io_buf_return(c->io, buf);
    take_replies(c);
}

/* --- output --- */

static void on_sent(struct io_stream *s, size_t bytes, int error) {
    struct caller *c = caller_of(s);
    if (error)
        fail(c, strerror(error), error);
    else if (outlet_on_sent(&c->out, bytes))
        outlet_flush(&c->out, s, false);
}

static void expect(struct caller *c, caller_answer answer, void *owner) {
    if (c->count == c->cap) {
        unsigned cap = c->cap ? c->cap * 2 : 8;
        struct question *grown = mem_alloc(cap * sizeof(*grown));
        for (unsigned i = 0; i < c->count; i++)
            grown[i] = c->questions[(c->first + i) % c->cap];
        mem_free(c->questions);
        c->questions = grown;
        c->cap = cap;
        c->first = 0;
    }
    c->questions[(c->first + c->count++) % c->cap] = (struct question){answer, owner};
}

void caller_ask(struct caller *c, const struct slice *words, unsigned count, caller_answer answer,
                void *owner) {
    must(c->state == CALLER_UP);
    resp_array(&c->out.writer, count);
    for (unsigned i = 0; i < count; i++)
        resp_bulk_slice(&c->out.writer, words[i]);
    if (!c->listens) expect(c, answer, owner);
    outlet_flush(&c->out, &c->stream, false);
}

void caller_say(struct caller *c, caller_answer answer, void *owner, ...) {
    struct slice words[16];
    unsigned count = 0;
    va_list args;
    va_start(args, owner);
    for (const char *word; (word = va_arg(args, const char *)) && count < 16;)
        words[count++] = slice_of(word);
    va_end(args);
    caller_ask(c, words, count, answer, owner);
}

void caller_listen(struct caller *c) {
    c->listens = true;
}

/* --- the begin --- */

static void greet(struct caller *c) {
    const struct caller_login *login = c->login;
    if (login == NULL || login->password == NULL) return;
    if (login->user)
        caller_say(c, NULL, NULL, "AUTH", login->user, login->password, NULL);
    else
        caller_say(c, NULL, NULL, "AUTH", login->password, NULL);
}

static void on_connected(struct io_stream *s, int error) {
    struct caller *c = caller_of(s);
    if (error) {
        const char *more = io_stream_tls_error(s);
        fail(c, *more ? more : strerror(error), error);
        return;
    }
    c->state = CALLER_UP;
    c->heard_us = io_now_us(c->io);
    greet(c);
    c->ops->up(c->owner);
}

static const struct io_stream_ops stream_ops = {.on_connected = on_connected,
                                                .on_recv = on_recv,
                                                .on_eof = on_eof,
                                                .on_sent = on_sent,
                                                .on_closed = on_closed};

static void connect_to(struct caller *c) {
    struct io_tls_context *context = NULL;
    struct conf_error err;
    if (c->tls && (context = tls_to_connect(c->tls, &err)) == NULL) {
        c->state = CALLER_LOOKS_UP;
        fail(c, err.text, EPROTO);
        return;
    }
    c->state = CALLER_CONNECTS;
    outlet_init(&c->out, c->pool, false);
    io_stream_connect_tls(c->io, &c->stream, &stream_ops, &c->addr, NULL, context);
}

/* A name that is not found today may still have the address of yesterday. */
static void found(struct lookup *l) {
    struct caller *c = LIST_OWNER(l, struct caller, lookup);
    must(c->magic == MAGIC);
    if (l->error == 0) c->named = l->found;
    if (c->state != CALLER_LOOKS_UP) return; /* it was closed meanwhile, or did not wait */
    c->addr = c->named;
    if (c->addr.len)
        connect_to(c);
    else
        fail(c, io_addr_resolve_error(l->error), EHOSTUNREACH);
}

/* A lookup that outlasted the attempt before is not waited for again: the DNS may be dead. */
static void connect_by_name(struct caller *c, const char *host, uint16_t port) {
    struct lookup *l = &c->lookup;
    bool same = l->port == port && strcmp(l->host, host) == 0;
    c->state = CALLER_LOOKS_UP;
    if (!same && l->busy) {
        fail(c, "another name is still being looked up", EAGAIN);
        return;
    }
    if (!same) {
        c->named.len = 0;
        snprintf(l->host, sizeof(l->host), "%s", host);
        l->port = port;
    }
    c->addr = c->named;
    if (!l->busy)
        lookup_start(c->io, l, found);
    else if (c->addr.len)
        connect_to(c);
}

void caller_open(struct caller *c, const char *host, uint16_t port, bool names,
                 const struct caller_login *login, struct tls_options *tls) {
    must(caller_is_idle(c));
    c->login = login;
    c->tls = tls;
    c->began_us = io_now_us(c->io);
    if (io_addr_parse(&c->addr, host, port)) {
        connect_to(c);
    } else if (names) {
        connect_by_name(c, host, port);
    } else {
        c->state = CALLER_LOOKS_UP;
        fail(c, "it is a name, and resolve-hostnames is off", EHOSTUNREACH);
    }
}

bool caller_peer(const struct caller *c, struct io_addr *out) {
    return c->state == CALLER_UP && io_stream_peer(&c->stream, out);
}

bool caller_local(const struct caller *c, struct io_addr *out) {
    return c->state == CALLER_UP && io_stream_local(&c->stream, out);
}
