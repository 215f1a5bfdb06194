/* Replies are scanned as they arrive and passed on in pieces, so a 100 MB bulk string is never buffered
 * whole if its client is ready for it. Two kinds of reply are buffered: errors, because MOVED must be
 * parsed first, and replies that arrive before their turn in the client's queue.
 *
 *      on_recv ─► resp_scan: a piece of the first request's reply ─► r->piece, or r->reply
 *                     └ end of the reply ─► complete ─► ops->refused, or request_answer
 */
#include "proxy/servers/backend.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "proxy/core/large_arg.h"
#include "proxy/servers/hints.h"
#include "proxy/servers/identity.h"
#include "proxy/servers/positions.h"
#include <stdio.h>

#define MAGIC        0xbac4e4d1u
#define IDLE_MAX     16   /* idle private connections kept per server */
#define SPARE_MAX    256  /* the same for coordinating connections, which each transaction takes anew */
#define GATHERED_MAX 1024 /* fewer request bytes than this may wait for the next turn */
/* A silent connection is closed after this many request timeouts. Closing it sooner is unsafe: a stalled
 * server still has its requests, and would run them in any order with those of the next connection. */
#define SILENT_TIMES  10
#define LOOKUP_US     1000000 /* after this long, a slow DNS lookup falls back to the last address */
#define DEMOTED_US    300000  /* how long a replaced primary may take to reply */
#define OTHER_ROLE_US 5000    /* pause before the next connection to a server whose role is about to change */
#define UNUSED_US     60000000 /* a connection logged in as a user is closed when idle this long */
#define SPARE_US      10000000 /* and so is a coordinating connection */
#define STALLED_US    500000   /* fresh reads leave a replica that is silent for this long */
#define ASK_AGAIN_US  1000000  /* pause before a server that cannot coordinate is asked again */

#define UNCHECKED_ERROR                                                                                      \
    "ERR Nothing was run, because the proxy has require-script-checks yes and this shard's server cannot "   \
    "check "                                                                                                 \
    "that a script stays within its shard. Upgrade the server to the proxy's release of Torc, or set the "   \
    "option to no"

/* --- sending --- */

static void touch(struct backend *b) {
    if (!list_linked(&b->dirty)) list_append(&b->upstream->traffic->dirty, &b->dirty);
}

void backend_flush(struct backend *b) {
    must(b->magic == MAGIC);
    if (unlikely(b->owes_question)) {
        positions_ask(b, false);
        list_remove(&b->dirty);
    }
    if (b->state == BACKEND_UP) outlet_flush(&b->out, &b->stream, true);
}

bool backend_gathers(const struct backend *b) {
    return b->state == BACKEND_UP && !b->is_private && outlet_position(&b->out) - b->out.given < GATHERED_MAX;
}

void backend_write_words(struct backend *b, const struct slice *words, int count) {
    struct resp_writer *w = &b->out.writer;
    struct large_arg *large_arg = b->upstream->thread->large_arg;
    char header[NUM_INT64_CHARS_MAX + 3] = "*";
    size_t len = 1 + num_format_int64(header + 1, count);
    memcpy(header + len, "\r\n", 2);
    resp_raw(w, header, len + 2);
    for (int i = 0; i < count; i++)
        if (likely(large_arg == NULL))
            resp_bulk_slice(w, words[i]);
        else
            large_arg_write(large_arg, w, words[i]);
}

void backend_append_words(struct buf *out, const struct slice *words, int count) {
    buf_printf(out, "*%d\r\n", count);
    for (int i = 0; i < count; i++) {
        buf_printf(out, "$%zu\r\n", words[i].len);
        buf_append_slice(out, words[i]);
        buf_append_str(out, "\r\n");
    }
}

static void append(struct backend *b, struct request *r, uint64_t text_at) {
    if (r->ops && r->spec && r->spec->flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE))
        r->ops->writes(r, b->upstream->bit);
    /* Replies are matched by position, so the queue must be in the order of the bytes. */
    must_slow(b->last != r && (b->last == NULL || b->last->text_at + b->last->text_len <= text_at));
    r->text_at = text_at;
    r->text_len = (size_t)(outlet_position(&b->out) - text_at);
    r->sent_us = io_now_us(b->upstream->thread->io);
    r->flags |= REQUEST_SENT;
    r->behind = NULL;
    if (b->last)
        b->last->behind = r;
    else
        b->first = r;
    b->last = r;
    b->upstream->requests++;
    b->upstream->outstanding++;
    b->upstream->requests_bytes += r->text_len;
    if (unlikely(b->credentials != NULL)) b->used_us = r->sent_us;
    if (unlikely(r->position_wait != NULL)) positions_on_send(b, r);
    touch(b);
}

static bool refuses_scripts(const struct backend *b) {
    return b->ignores_share && b->upstream->thread->conf->require_script_checks &&
           topology_shards(*b->upstream->traffic->map) > 1;
}

static void end(struct backend *b, const char *why, const char *refusal);

/* Scripts that were queued during the handshake cannot be taken out of the outlet. Nothing has been sent yet,
 * so all its requests fail. */
static void refuse_queued_scripts(struct backend *b) {
    const struct request *r = b->first;
    while (r && !(r->flags & REQUEST_RUNS_SCRIPT))
        r = r->behind;
    if (r) end(b, "it does not check scripts", UNCHECKED_ERROR);
}

static void on_share_told(struct request *r) {
    struct backend *b = r->owner;
    struct upstream *u = b->upstream;
    char title[UPSTREAM_TITLE_MAX];
    struct slice reply = buf_slice(&r->reply);
    if (r->flags & REQUEST_FAILED) return;
    b->ignores_share = !slice_eq(reply, SLICE("+UNDERSTOOD\r\n"));
    if (b->greetings && refuses_scripts(b)) refuse_queued_scripts(b);
    if (u->share_warned || !b->ignores_share) return;
    bool denied = resp_is_error(reply, "NOPERM");
    if (!denied && topology_shards(*u->traffic->map) == 1) return;
    u->share_warned = true;
    log_warning(
        u->thread->log,
        "%s does not check scripts: their undeclared keys, PUBLISH, KEYS and the like may reach only this "
        "shard, without an error. %s",
        upstream_title(u, title),
        denied ? "If it is a Torc server, give 'server-user' the permission +client|capa"
               : "A Torc server of the proxy's release checks them, and 'require-script-checks yes' refuses "
                 "them");
}

/* Tells the server that this is a proxy, its pins, and whether there are other shards (enum key_share in
 * server/keyspace/session.h). Only requests that depend on it cause this. Other servers ignore or reject it.
 */
static void tell_share(struct backend *b) {
    struct upstream *u = b->upstream;
    const struct topology *map = *u->traffic->map;
    if (b->share_hash && b->share_epoch == map->epoch) return;
    const char *tag = u->thread->conf->pool_hash_tag;
    struct slice share = topology_shards(map) == 1                          ? SLICE("torc-only-shard")
                         : !map->is_pool || (tag && strcmp(tag, "{}") == 0) ? SLICE("torc-shard-by-tag")
                                                                            : SLICE("torc-shard-by-name");
    struct buf pins = {0};
    pins_print(&map->pins, &pins);
    const struct slice words[] = {SLICE("CLIENT"), SLICE("CAPA"), share, slice_of(buf_cstr(&pins))};
    uint64_t hash = (upstream_hash(share) + 31 * upstream_hash(words[3])) | 1;
    if (hash != b->share_hash)
        backend_send_words(b, request_new(u->thread, NULL, on_share_told, b), words, 4);
    b->share_epoch = map->epoch;
    b->share_hash = hash;
    buf_deinit(&pins);
}

/* Returns false if `r` is a script that must not run there. It is then replaced with one that only fails, so
 * that the error keeps its position among the replies, also within a transaction. */
static bool prepare_share(struct backend *b, struct request *r) {
    tell_share(b);
    if (!(r->flags & REQUEST_RUNS_SCRIPT) || likely(!refuses_scripts(b))) return true;
    r->flags &= (uint16_t)~REQUEST_RUNS_SCRIPT;
    backend_send_words(
        b, r,
        (struct slice[]){SLICE("EVAL"), SLICE("return {err=ARGV[1]}"), SLICE("0"), SLICE(UNCHECKED_ERROR)},
        4);
    return false;
}

void backend_send(struct backend *b, struct request *r, const char *text, size_t len) {
    if (unlikely(r->flags & REQUEST_NEEDS_SHARE) && !prepare_share(b, r)) return;
    uint64_t at = outlet_position(&b->out);
    resp_raw(&b->out.writer, text, len);
    append(b, r, at);
}

void backend_send_words(struct backend *b, struct request *r, const struct slice *words, int count) {
    if (unlikely(r->flags & REQUEST_NEEDS_SHARE) && !prepare_share(b, r)) return;
    uint64_t at = outlet_position(&b->out);
    backend_write_words(b, words, count);
    append(b, r, at);
}

void backend_read_back(struct backend *from, const struct request *r, struct buf *text) {
    outlet_collect(&from->out); /* the server may have replied before the whole request was sent */
    outlet_read(&from->out, r->text_at, r->text_len, text);
}

void backend_send_on(struct backend *to, struct backend *from, struct request *r) {
    struct buf text = {0};
    backend_read_back(from, r, &text);
    buf_clear(&r->reply);
    backend_send(to, r, text.ptr, text.len);
    buf_deinit(&text);
}

/* --- replies --- */

static struct request *pop(struct backend *b) {
    struct request *r = b->first;
    must(r->flags & REQUEST_SENT && b->upstream->outstanding > 0);
    b->first = r->behind;
    if (b->first == NULL) b->last = NULL;
    b->upstream->outstanding--;
    return r;
}

static bool is_wanted(const struct request *r) {
    return r->done && !(r->flags & REQUEST_ANSWERED);
}

static bool is_fresh_read(const struct request *r) {
    return unlikely(r->position_wait != NULL) && r->position_wait->at_replica;
}

static void complete(struct backend *b) {
    struct thread *t = b->upstream->thread;
    struct slot_heat *heat = &b->upstream->traffic->heat;
    struct request *r = pop(b);
    slot_heat_count(heat, r->place, r->text_len, b->reply_bytes);
    if (b->first) slot_heat_prefetch(heat, b->first->place);
    b->reply_bytes = 0;
    uint64_t text_end = r->text_at + r->text_len;
    bool is_error = r->reply.len && r->reply.ptr[0] == '-';
    bool again = false;
    if (unlikely(is_error)) {
        b->upstream->errors++;
        /* The reply of a request that is not wanted is incomplete. */
        again = is_wanted(r) && !is_fresh_read(r) && r->ops && r->ops->refused(b, r);
    }
    if (unlikely(is_error) && b->pushed == NULL) buf_clear(&b->message);
    if (unlikely(r->position_wait != NULL) && !again && is_wanted(r) && !b->is_private) {
        positions_on_reply(b, r);
        again = true;
    }
    if (likely(b->first_held == NULL)) outlet_done(&b->out, text_end); /* held requests may be resent */
    if (unlikely(again)) return;
    r->flags &= (uint16_t)~REQUEST_PASSING;
    request_answer(t, r);
    request_let_go(t, r);
}

void backend_confirm(struct backend *b) {
    struct request *r = pop(b);
    outlet_done(&b->out, r->text_at + r->text_len);
    request_answer(b->upstream->thread, r);
    request_let_go(b->upstream->thread, r);
}

/* Hands a piece of its reply to the first request. */
static void deliver(struct backend *b, struct request *r, const char *bytes, size_t len) {
    if (r->flags & REQUEST_ANSWERED || r->done == NULL) return;
    if (unlikely(r->flags & REQUEST_MUTE) && b->scan.type != '-') return;
    if (likely(r->piece != NULL) && b->scan.type != '-')
        r->piece(r, bytes, len);
    else
        buf_append(&r->reply, bytes, len);
}

/* True if part of a reply has been scanned. */
static bool is_mid_reply(const struct backend *b) {
    return b->scan.values_left || b->scan.payload_left || b->scan.line_len || b->scan.is_text;
}

/* Consumes bytes up to the end of one reply, or all of them. Returns how many. */
static size_t take_piece(struct backend *b, const char *bytes, size_t len) {
    size_t used = 0;
    if (!is_mid_reply(b)) b->unasked = bytes[0] == '>';
    enum resp_result result = resp_scan(&b->scan, bytes, len, &used);
    if (result == RESP_ERR) {
        b->upstream->thread->stats.protocol_errors++;
        backend_close(b, "it broke the protocol");
        return len;
    }
    if (b->unasked) { /* a push, which answers no request */
        if (b->pushed || b->holder) buf_append(&b->message, bytes, used);
        if (result == RESP_OK && b->pushed) {
            b->pushed(b, buf_slice(&b->message));
            buf_recycle(&b->message);
        }
        return used;
    }
    if (unlikely(b->first == NULL || b->first->text_at >= b->out.given)) {
        backend_close(b, "it sent a reply without a request");
        return used;
    }
    b->reply_bytes += used;
    deliver(b, b->first, bytes, used);
    if (result == RESP_OK) complete(b);
    return used;
}

static struct backend *backend_of(struct io_stream *s) {
    struct backend *b = LIST_OWNER(s, struct backend, stream);
    must(b->magic == MAGIC);
    return b;
}

static void on_recv(struct io_stream *s, struct io_buf buf) {
    struct backend *b = backend_of(s);
    b->received = true;
    b->upstream->replies_bytes += buf.len;
    b->upstream->requests_failed = 0;
    for (size_t at = 0; at < buf.len && b->state == BACKEND_UP;)
        at += take_piece(b, buf.bytes + at, buf.len - at);
    io_buf_return(s->io, buf);
    if (unlikely(b->retired) && b->first == NULL) backend_close(b, "it is a replica now");
}

/* --- closing --- */

static void free_backend(struct backend *b) {
    must(b->state == BACKEND_CLOSING);
    list_remove(&b->all);
    outlet_deinit(&b->out);
    buf_deinit(&b->message);
    buf_deinit(&b->watch_token);
    credentials_return(&b->credentials);
    b->magic = 0;
    mem_free_sized(b, sizeof(*b));
}

/* Closes the connection and fails or reroutes its requests. `refusal` is the error for them if the server
 * rejected the handshake, and NULL if the connection was lost. */
static void end(struct backend *b, const char *why, const char *refusal) {
    struct upstream *u = b->upstream;
    must(b->magic == MAGIC);
    if (b->state == BACKEND_CLOSING) return;
    if (b->state == BACKEND_UP && b->first && !b->is_private && !refusal) u->requests_failed++;
    must(u->idle_count >= b->idle);
    u->idle_count -= b->idle;
    b->idle = false;
    u->spare_count -= list_linked(&b->spare);
    list_remove(&b->spare);
    if (b->broken) b->broken(b);
    if (unlikely(b->left != NULL)) b->left(b);
    b->state = BACKEND_CLOSING;
    list_remove(&b->dirty);
    if (u->usual == b) u->usual = NULL;
    if (!b->is_private) u->progress.complete_us = 0; /* it may come back with older data */
    positions_on_close(b);
    while (b->first) {
        struct request *r = pop(b);
        bool was_sent = r->text_at < b->out.given;
        if (is_wanted(r) && is_fresh_read(r)) {
            positions_on_lost(b, r);
            continue;
        }
        if (is_wanted(r) && r->ops && !refusal && r->ops->lost(b, r)) continue;
        if (refusal)
            request_fail(u->thread, r, "%s", refusal);
        else if (was_sent)
            request_fail(u->thread, r,
                         "ERR shard '%s' at %s did not reply: %s; if it was a write it may have happened",
                         u->shard, u->at, why);
        else
            request_fail(u->thread, r, "CLUSTERDOWN shard '%s' at %s is down: %s", u->shard, u->at, why);
        request_let_go(u->thread, r);
    }
    if (b->opened) io_stream_close(&b->stream); /* otherwise found() frees it after the DNS lookup */
}

void backend_close(struct backend *b, const char *why) {
    end(b, why, NULL);
}

void backends_end_private(struct upstream *u, const char *why) {
    LIST_FOR(at, next, &u->backends) {
        struct backend *b = LIST_OWNER(at, struct backend, all);
        if (b->is_private) backend_close(b, why);
    }
}

static void on_connected(struct io_stream *s, int error) {
    struct backend *b = backend_of(s);
    struct upstream *u = b->upstream;
    if (error) {
        upstream_note_down(u, strerror(error));
        backend_close(b, strerror(error));
        return;
    }
    io_stream_keepalive(s,
                        (unsigned)u->thread->conf->tcp_keepalive_s); /* clients may block on it for hours */
    if (!b->identifies) upstream_note_up(u);
    b->state = BACKEND_UP;
    touch(b);
}

static bool is_encrypted(const struct upstream *u) {
    return u->is_sentinel ? u->thread->conf->sentinel_tls : u->thread->conf->server_tls;
}

/* A TLS port closes a plaintext connection without a reply. */
static const char *tls_hint(const struct backend *b) {
    if (b->received || is_encrypted(b->upstream)) return "";
    return b->upstream->is_sentinel ? " (if that port uses TLS, set sentinel-tls yes)"
                                    : " (if that port uses TLS, set server-tls yes)";
}

static void on_eof(struct io_stream *s, int error) {
    struct backend *b = backend_of(s);
    const char *why = error ? strerror(error) : "it closed the connection";
    char title[UPSTREAM_TITLE_MAX];
    if (b->state == BACKEND_UP && b->upstream->failures == 0 && !b->is_private && !b->credentials)
        log_warning(b->upstream->thread->log, "%s: %s%s", upstream_title(b->upstream, title), why,
                    tls_hint(b));
    backend_close(b, why);
}

static void on_sent(struct io_stream *s, size_t bytes, int error) {
    struct backend *b = backend_of(s);
    if (error)
        backend_close(b, strerror(error));
    else if (outlet_on_sent(&b->out, bytes))
        touch(b);
}

static void on_closed(struct io_stream *s) {
    free_backend(backend_of(s));
}

static const struct io_stream_ops backend_ops = {.on_connected = on_connected,
                                                 .on_recv = on_recv,
                                                 .on_eof = on_eof,
                                                 .on_sent = on_sent,
                                                 .on_closed = on_closed};

/* --- the handshake ("greeting"): sent as one batch; requests wait until all of it is accepted --- */

enum greeting {
    GREETING_AUTH,
    GREETING_PROTO,
    GREETING_DB,
    GREETING_USER,
    GREETING_IDENTITY,
    GREETING_RUN_ID,
    GREETING_COORDINATE,
    GREETING_PAUSE, /* only makes requests wait for the replies before it */
};

/* A rejected proxy password marks the server as down, because all connections use it. Other rejections
 * concern only this connection. */
static void refused(struct backend *b, enum greeting what, const struct buf *reply) {
    struct upstream *u = b->upstream;
    char why[96], text[1024];
    snprintf(why, sizeof(why), "%.*s", (int)(reply->len - 3), reply->ptr + 1);
    if (what == GREETING_AUTH) {
        upstream_note_down(u, why);
        snprintf(text, sizeof(text), "CLUSTERDOWN shard '%s' at %s does not take the proxy's password: %s",
                 u->shard, u->at, why);
    } else if (what == GREETING_PROTO) {
        u->resp3 = RESP3_REFUSED;
        snprintf(text, sizeof(text), "NOPROTO shard '%s' at %s does not speak RESP3; say HELLO 2: %s",
                 u->shard, u->at, why);
    } else if (what == GREETING_USER) {
        snprintf(
            text, sizeof(text),
            "NOPERM shard '%s' at %s does not take the name and password of this client any more; log in "
            "again: %s",
            u->shard, u->at, why);
    } else {
        snprintf(text, sizeof(text), "ERR shard '%s' at %s does not serve database %d: %s", u->shard, u->at,
                 b->db, why);
    }
    end(b, why, text);
}

/* An AUTH error is harmless if the server has no password. The two texts are those of Redis 6.0 and later,
 * and of earlier versions. */
static bool needs_no_password(const struct buf *reply) {
    static const char *const words[] = {"without any password configured", "no password is set"};
    for (size_t i = 0; i < 2; i++)
        if (memmem(reply->ptr, reply->len, words[i], strlen(words[i]))) return true;
    return false;
}

/* Nothing but the handshake has been sent, so after a failure the requests can wait for another server. */
static bool passes_identity_check(struct backend *b, struct slice reply) {
    struct upstream *u = b->upstream;
    const char *why = NULL;
    enum identity_result result = identity_check(*u->traffic->map, u, reply, &why);
    if (result == IDENTITY_PASSED) {
        upstream_note_up(u);
        return true;
    }
    upstream_note_down(u, why);
    if (result == IDENTITY_OTHER_ROLE) u->down_until_us = io_now_us(u->thread->io) + OTHER_ROLE_US;
    backend_close(b, why);
    return false;
}

/* The waiting requests may have been routed before the restart was known, so they must not be sent. */
static bool passes_restart_check(struct backend *b, struct slice reply) {
    struct upstream *u = b->upstream;
    hints_note_run_id(u, reply);
    struct hints_status status = hints_status(u->thread, hints_server_id(u->shard));
    u->restarts = status.restarts;
    if (u->restarts == b->restarts) return true;
    backend_close(b, status.same_as ? "it is listed twice in the pool" : "it has restarted");
    return false;
}

static void refuse_coordination(struct backend *b) {
    struct upstream *u = b->upstream;
    struct buf text = {0};
    u->uncoordinated_until_us = io_now_us(u->thread->io) + ASK_AGAIN_US;
    upstream_explain_crossslot(u, &text);
    end(b, "it runs no transactions across shards", buf_cstr(&text));
    buf_deinit(&text);
}

static void greeted(struct request *r) {
    struct backend *b = r->owner;
    if (b->state == BACKEND_CLOSING) return;
    bool error = r->reply.len > 3 && r->reply.ptr[0] == '-';
    if (r->part == GREETING_IDENTITY) {
        if (!passes_identity_check(b, buf_slice(&r->reply))) return;
    } else if (r->part == GREETING_RUN_ID) {
        if (r->flags & REQUEST_FAILED || !passes_restart_check(b, buf_slice(&r->reply))) return;
    } else if (r->part == GREETING_COORDINATE) {
        if (!slice_eq(buf_slice(&r->reply), SLICE("+UNDERSTOOD\r\n"))) {
            refuse_coordination(b);
            return;
        }
    } else if (error && r->part != GREETING_PAUSE &&
               !(r->part == GREETING_AUTH && needs_no_password(&r->reply))) {
        refused(b, r->part, &r->reply);
        return;
    }
    must(b->greetings > 0);
    if (--b->greetings == 0) {
        outlet_open(&b->out);
        touch(b);
    }
}

static void greet(struct backend *b, enum greeting what, const struct slice *words, int count) {
    struct request *r = request_new(b->upstream->thread, NULL, greeted, b);
    r->part = what;
    b->greetings++;
    backend_send_words(b, r, words, count);
}

static void greet_proto(struct backend *b) {
    greet(b, GREETING_PROTO, (struct slice[]){SLICE("HELLO"), b->proto == 3 ? SLICE("3") : SLICE("2")}, 2);
}

static void greet_db(struct backend *b) {
    char text[NUM_INT64_CHARS_MAX];
    struct slice db = {text, num_format_int64(text, b->db)};
    greet(b, GREETING_DB, (struct slice[]){SLICE("SELECT"), db}, 2);
}

void backend_turn_to(struct backend *b, int db, uint8_t proto) {
    bool other_db = b->db != db, other_proto = b->proto != proto;
    b->db = db;
    b->proto = proto;
    if (other_proto) greet_proto(b);
    if (other_db) greet_db(b);
    if (other_proto || other_db) outlet_hold(&b->out);
}

static void send_own(struct backend *b, const struct slice *words, int count,
                     void (*done)(struct request *r)) {
    backend_send_words(b, request_new(b->upstream->thread, NULL, done, b), words, count);
}

static void on_client_id(struct request *r) {
    struct backend *b = r->owner;
    if (r->reply.len > 3 && r->reply.ptr[0] == ':')
        num_parse_int64(r->reply.ptr + 1, r->reply.len - 3, &b->server_id);
}

static void on_watch_token(struct request *r) {
    struct backend *b = r->owner;
    if (r->reply.len > 11 && memcmp(r->reply.ptr, "+watcher:", 9) == 0)
        buf_append(&b->watch_token, r->reply.ptr + 1, r->reply.len - 3);
}

static void greet_coordinator(struct backend *b, struct slice tokens) {
    greet(b, GREETING_COORDINATE,
          (struct slice[]){SLICE("CLIENT"), SLICE("CAPA"), SLICE("torc-coordinate"), tokens}, 4);
}

static void greet_user(struct backend *b) {
    greet(b, GREETING_USER, (struct slice[]){SLICE("AUTH"), b->credentials->user, b->credentials->password},
          3);
}

/* A client's user may lack the right to CLIENT CAPA, so the proxy logs in as itself for that command. */
void backend_name_watches(struct backend *b, struct slice tokens) {
    const struct proxy_options *conf = b->upstream->thread->conf;
    must(b->coordinates);
    if (b->credentials) {
        struct slice user =
            slice_of(conf->server_password && conf->server_user ? conf->server_user : "default");
        greet(b, GREETING_AUTH,
              (struct slice[]){SLICE("AUTH"), user,
                               slice_of(conf->server_password ? conf->server_password : "")},
              3);
    }
    greet_coordinator(b, tokens);
    if (b->credentials) greet_user(b);
    outlet_hold(&b->out);
}

/* AUTH with a password alone logs in as the default user, and is the only form before Redis 6.0. */
static void greet_server(struct backend *b) {
    const struct proxy_options *conf = b->upstream->thread->conf;
    bool sentinel = b->upstream->is_sentinel;
    const char *user = sentinel ? conf->sentinel_user : conf->server_user;
    const char *password = sentinel ? conf->sentinel_password : conf->server_password;
    if (password && user)
        greet(b, GREETING_AUTH, (struct slice[]){SLICE("AUTH"), slice_of(user), slice_of(password)}, 3);
    else if (password)
        greet(b, GREETING_AUTH, (struct slice[]){SLICE("AUTH"), slice_of(password)}, 2);
    b->identifies = identity_is_checked(*b->upstream->traffic->map, b->upstream);
    if (b->identifies) greet(b, GREETING_IDENTITY, (struct slice[]){SLICE("GUARD"), SLICE("STATUS")}, 2);
    if (b->upstream->in_pool && conf->pool_copies > 1) {
        b->restarts = b->upstream->restarts;
        greet(b, GREETING_RUN_ID, (struct slice[]){SLICE("INFO"), SLICE("server")}, 2);
    }
    if (b->proto == 3) greet_proto(b);
    if (b->db) greet_db(b);
    if (conf->sentinels && !sentinel) /* Torc does not disconnect a proxy when it is demoted */
        send_own(b,
                 (struct slice[]){SLICE("CLIENT"), SLICE("SETINFO"), SLICE("lib-name"), SLICE("torc-proxy")},
                 4, request_ignore);
    if (b->upstream->primary) send_own(b, &SLICE("READONLY"), 1, request_ignore);
    if (b->is_private) send_own(b, (struct slice[]){SLICE("CLIENT"), SLICE("ID")}, 2, on_client_id);
    bool asks_for_checks = conf->require_script_checks && !sentinel;
    if (b->credentials || b->coordinates || asks_for_checks) tell_share(b);
    if (asks_for_checks) greet(b, GREETING_PAUSE, &SLICE("PING"), 1);
    if (b->coordinates)
        greet_coordinator(b, SLICE(""));
    else if (b->holder && topology_is_deployment(*b->upstream->traffic->map))
        send_own(b, (struct slice[]){SLICE("CLIENT"), SLICE("CAPA"), SLICE("torc-watcher"), SLICE("")}, 4,
                 on_watch_token);
    if (b->credentials) greet_user(b); /* comes last: this user may not be allowed the commands above */
    if (b->greetings) outlet_hold(&b->out);
}

/* --- opening --- */

static void connect_to(struct backend *b) {
    struct upstream *u = b->upstream;
    b->state = BACKEND_CONNECTING;
    b->opened = true;
    const struct proxy_options *conf = u->thread->conf;
    io_stream_connect_tls(u->thread->io, &b->stream, &backend_ops, u->lookup.host, &u->addr, NULL,
                          is_encrypted(u) ? conf->tls.context : NULL);
}

static void connect_all(struct upstream *u) {
    LIST_FOR(at, next, &u->backends) {
        struct backend *b = LIST_OWNER(at, struct backend, all);
        if (b->state == BACKEND_RESOLVING) connect_to(b);
    }
}

/* The DNS lookup has ended. If it failed, the last known address is used. */
static void found(struct lookup *l) {
    struct upstream *u = LIST_OWNER(l, struct upstream, lookup);
    if (l->error == 0) u->addr = l->found;
    if (u->addr.len) {
        connect_all(u);
    } else {
        upstream_note_down(u, io_addr_resolve_error(l->error));
        LIST_FOR(at, next, &u->backends) {
            struct backend *b = LIST_OWNER(at, struct backend, all);
            if (b->state == BACKEND_RESOLVING) backend_close(b, u->down_why);
        }
    }
    LIST_FOR(at, next, &u->backends) {
        struct backend *b = LIST_OWNER(at, struct backend, all);
        if (b->state == BACKEND_CLOSING && !b->opened) free_backend(b);
    }
}

static struct backend *allocate(struct upstream *u, int db, uint8_t proto, struct credentials *as,
                                void (*broken)(struct backend *b)) {
    struct thread *t = u->thread;
    struct backend *b = mem_zalloc(sizeof(*b));
    b->magic = MAGIC;
    b->upstream = u;
    b->db = db;
    b->proto = proto;
    b->credentials = credentials_hold(as);
    b->is_private = broken != NULL;
    b->broken = broken;
    outlet_init(&b->out, &t->pool, true);
    list_init(&b->dirty);
    list_init(&b->spare);
    if (b->is_private)
        list_append(&u->backends, &b->all);
    else
        list_prepend(&u->backends, &b->all); /* backend_find need not pass the many private ones */
    return b;
}

static struct backend *start(struct backend *b) {
    struct upstream *u = b->upstream;
    greet_server(b);
    if (!u->is_name)
        connect_to(b);
    else if (!u->lookup.busy)
        lookup_start(u->thread->io, &u->lookup, found);
    return b;
}

static struct backend *create(struct upstream *u, int db, uint8_t proto, struct credentials *as,
                              struct client *holder, void (*broken)(struct backend *b)) {
    struct backend *b = allocate(u, db, proto, as, broken);
    b->holder = holder;
    return start(b);
}

struct backend *backend_shared(struct upstream *u, int db, uint8_t proto) {
    return likely(!u->ejected) ? backend_shared_anyway(u, db, proto) : NULL;
}

struct backend *backend_find(struct upstream *u, int db, uint8_t proto, uint64_t conns_id,
                             const struct credentials *as) {
    LIST_FOR(at, next, &u->backends) {
        struct backend *b = LIST_OWNER(at, struct backend, all);
        if (b->db == db && b->proto == proto && b->conns_id == conns_id && !b->is_private &&
            b->state != BACKEND_CLOSING && credentials_same(b->credentials, as))
            return b;
    }
    return NULL;
}

static struct backend *shared(struct upstream *u, int db, uint8_t proto, uint64_t conns_id,
                              struct credentials *as) {
    struct backend *b = backend_find(u, db, proto, conns_id, as);
    if (b || u->down_until_us > io_now_us(u->thread->io) || u->at[0] == '@') return b;
    b = create(u, db, proto, as, NULL, NULL);
    b->conns_id = conns_id;
    return b;
}

struct backend *backend_shared_anyway(struct upstream *u, int db, uint8_t proto) {
    struct backend *b = u->usual;
    if (likely(b != NULL && b->db == db && b->proto == proto)) return b;
    b = shared(u, db, proto, 0, NULL);
    if (db == 0 && proto == 2) u->usual = b;
    return b;
}

struct backend *backend_find_or_open(struct upstream *u, int db, uint8_t proto, uint64_t conns_id,
                                     struct credentials *as) {
    return u->ejected ? NULL : shared(u, db, proto, conns_id, as);
}

struct backend *backend_private(struct upstream *u, int db, uint8_t proto, struct credentials *as,
                                struct client *holder, void (*broken)(struct backend *b)) {
    LIST_FOR(at, next, &u->backends) {
        struct backend *b = LIST_OWNER(at, struct backend, all);
        if (!b->idle || b->db != db || b->proto != proto || !credentials_same(b->credentials, as)) continue;
        must(b->first == NULL && b->holder == NULL); /* or the client would get another's reply */
        b->holder = holder;
        b->broken = broken;
        b->idle = false;
        u->idle_count--;
        return b;
    }
    return upstream_is_down(u) ? NULL : create(u, db, proto, as, holder, broken);
}

struct backend *backend_coordinating(struct upstream *u, int db, uint8_t proto, struct credentials *as,
                                     void (*broken)(struct backend *b)) {
    LIST_FOR(at, next, &u->spare_coordinating) {
        struct backend *b = LIST_OWNER(at, struct backend, spare);
        if (b->db != db || b->proto != proto || !credentials_same(b->credentials, as)) continue;
        list_remove(&b->spare);
        u->spare_count--;
        b->broken = broken;
        return b;
    }
    if (upstream_is_down(u)) return NULL;
    struct backend *b = allocate(u, db, proto, as, broken);
    b->coordinates = true;
    return start(b);
}

struct backend *backend_for_pushes(struct upstream *u,
                                   void (*pushed)(struct backend *b, struct slice message),
                                   void (*broken)(struct backend *b)) {
    struct backend *b = upstream_is_down(u) ? NULL : create(u, 0, 3, NULL, NULL, broken);
    if (b) b->pushed = pushed;
    return b;
}

/* Closes an idle connection of another user, so that one user cannot fill the idle pool. */
static void evict_idle(const struct backend *b) {
    LIST_FOR(at, next, &b->upstream->backends) {
        struct backend *other = LIST_OWNER(at, struct backend, all);
        if (!other->idle || credentials_same(other->credentials, b->credentials)) continue;
        backend_close(other, "it is not needed any more");
        return;
    }
}

static void keep_spare(struct backend *b) {
    struct upstream *u = b->upstream;
    b->used_us = io_now_us(u->thread->io);
    list_prepend(&u->spare_coordinating, &b->spare);
    if (++u->spare_count > SPARE_MAX)
        backend_close(LIST_OWNER(u->spare_coordinating.prev, struct backend, spare),
                      "it is not needed any more");
}

void backend_give_back(struct backend *b) {
    must(b->is_private && !b->idle && !list_linked(&b->spare));
    b->holder = NULL;
    b->broken = NULL;
    bool is_usable = b->state == BACKEND_UP && b->first == NULL && !b->upstream->closing;
    if (is_usable && b->coordinates) {
        keep_spare(b);
        return;
    }
    if (is_usable && b->upstream->idle_count == IDLE_MAX) evict_idle(b);
    if (!is_usable || b->upstream->idle_count == IDLE_MAX) {
        backend_close(b, "it is not needed any more");
        return;
    }
    b->idle = true;
    b->upstream->idle_count++;
}

/* --- all connections of a server --- */

bool backends_answered(const struct upstream *u) {
    for (unsigned i = 0; i < u->replica_count; i++)
        if (!backends_answered(u->replicas[i])) return false;
    return u->outstanding == 0;
}

bool backends_drained(const struct upstream *u) {
    for (unsigned i = 0; i < u->replica_count; i++)
        if (!backends_drained(u->replicas[i])) return false;
    return list_empty(&u->backends) && !u->lookup.busy;
}

void backends_close(struct upstream *u) {
    u->closing = true;
    for (unsigned i = 0; i < u->replica_count; i++)
        backends_close(u->replicas[i]);
    LIST_FOR(at, next, &u->backends)
    backend_close(LIST_OWNER(at, struct backend, all), "the proxy closed the connection");
}

static void send_to_shared(struct upstream *u, struct slice command) {
    LIST_FOR(at, next, &u->backends) {
        struct backend *b = LIST_OWNER(at, struct backend, all);
        if (b->state != BACKEND_CLOSING && !b->is_private) send_own(b, &command, 1, request_ignore);
    }
}

void backends_demote(struct upstream *u) {
    LIST_FOR(at, next, &u->backends) {
        struct backend *b = LIST_OWNER(at, struct backend, all);
        b->retired = b->is_private && b->first && (b->holder || b->coordinates) && b->state == BACKEND_UP &&
                     b->greetings == 0;
        if (b->is_private && !b->retired) backend_close(b, "it is a replica now");
    }
    send_to_shared(u, SLICE("READONLY"));
}

void backends_promote(struct upstream *u) {
    if (u->identity.has_guard) send_to_shared(u, SLICE("READWRITE"));
}

/* --- timeouts --- */

/* Blocking commands have their own timeout, so request-timeout does not apply. */
static bool is_blocking(const struct request *r) {
    return r->spec && r->spec->route == ROUTE_PRIVATE && r->spec->route_kind != ROUTE_KIND_TRANSACTION;
}

bool backend_blocks(const struct backend *b, const struct request *r) {
    return b->is_private && is_blocking(r) && r->spec->route_kind != ROUTE_KIND_WAIT;
}

/* A replaced primary either replies promptly or is stalled or cut off, so its requests time out early. */
static bool is_given_up(const struct upstream *u, const struct request *r, int64_t now_us) {
    return u->demoted_us && r->sent_us <= u->demoted_us && now_us - u->demoted_us > DEMOTED_US;
}

/* The primary can answer a fresh read in time. */
static bool stalls_fresh_reads(const struct backend *b, int64_t now_us, int64_t timeout_us) {
    int64_t since_us = now_us - (timeout_us / 2 < STALLED_US ? timeout_us / 2 : STALLED_US);
    if (b->upstream->thread->conf->read_policy != READ_FRESH || is_mid_reply(b)) return false;
    if (b->first_held && is_fresh_read(b->first_held) && b->first->sent_us < since_us) return true;
    for (const struct request *r = b->first; r && r->sent_us < since_us; r = r->behind)
        if (is_fresh_read(r)) return true;
    return false;
}

static void expire(struct backend *b, int64_t now_us, int64_t timeout_us) {
    struct upstream *u = b->upstream;
    struct thread *t = u->thread;
    if (b->first == NULL) {
        bool is_held = b->is_private && !b->idle;
        if (unlikely(b->credentials != NULL) && !is_held && now_us - b->used_us > UNUSED_US)
            backend_close(b, "its user's connection was idle for too long");
        else if (list_linked(&b->spare) && now_us - b->used_us > SPARE_US)
            backend_close(b, "it is not needed any more");
        return;
    }
    if (stalls_fresh_reads(b, now_us, timeout_us)) {
        backend_close(b, "it does not answer");
        u->progress.is_stalled = true;
        return;
    }
    if ((b->state < BACKEND_UP || b->greetings) && is_given_up(u, b->first, now_us)) {
        backend_close(b, "it was replaced"); /* its requests are unsent, and go to the new primary */
        return;
    }
    if (b->state < BACKEND_UP && now_us - b->first->sent_us > timeout_us) {
        /* The connection was not established in time, so nothing has been sent. */
        upstream_note_down(u, b->state == BACKEND_RESOLVING ? "its name is not found"
                                                            : "it does not accept connections");
        backend_close(b, u->down_why);
        return;
    }
    /* A blocked read may stay on a replica that answers its health checks: it receives the same writes. */
    bool may_stay = b->retired && backend_blocks(b, b->first) && (b->first->spec->flags & COMMAND_READONLY) &&
                    u->latency_us;
    if (b->retired && !may_stay && is_given_up(u, b->first, now_us)) {
        backend_close(b, "it was replaced");
        return;
    }
    if (b->is_private) { /* its requests belong together and fail together */
        if (is_blocking(b->first) || now_us - b->first->sent_us <= timeout_us) return;
        t->stats.timeouts++;
        u->timeouts++;
        backend_close(b, "it did not reply in time");
        return;
    }
    if (b->greetings && now_us - b->first->sent_us > timeout_us) { /* only the handshake has been sent */
        upstream_note_down(u, "it does not answer");
        backend_close(b, u->down_why);
        return;
    }
    if (now_us - b->first->sent_us > timeout_us * SILENT_TIMES) {
        backend_close(b, "it has been silent for too long");
        return;
    }
    bool first = true;
    for (struct request *r = b->first, *next; r; r = next) {
        bool given_up = is_given_up(u, r, now_us);
        if (!given_up && now_us - r->sent_us <= timeout_us) break;
        next = r->behind;
        /* Already failed, or its reply is arriving. */
        if (r->flags & (REQUEST_ANSWERED | REQUEST_PASSING)) continue;
        if (given_up) {
            request_fail(t, r, "ERR shard '%s': %s was replaced; if it was a write it may have happened",
                         u->shard, u->at);
            continue;
        }
        t->stats.timeouts++;
        u->timeouts++;
        u->requests_failed += first; /* requests that time out together count as one failure */
        first = false;
        request_fail(
            t, r, "ERR shard '%s' at %s did not reply within %lld ms; if it was a write it may have happened",
            u->shard, u->at, (long long)(timeout_us / 1000));
    }
}

void backends_expire(struct upstream *u, int64_t now_us) {
    for (unsigned i = 0; i < u->replica_count; i++)
        backends_expire(u->replicas[i], now_us);
    if (u->lookup.busy && u->addr.len && now_us - u->lookup.since_us > LOOKUP_US) connect_all(u);
    LIST_FOR(at, next, &u->backends)
    expire(LIST_OWNER(at, struct backend, all), now_us, (int64_t)u->thread->conf->request_timeout_ms * 1000);
}
