/* One connection: opening it, sending requests, matching replies, and closing it. backend_handshake.c has its
 * handshake, backend_timeouts.c its timeouts, and backends.c the choice among a server's connections.
 *
 * Replies are scanned as they arrive and passed on in pieces, so a 100 MB bulk string is never buffered
 * whole if its client is ready for it. Two kinds of reply are buffered: errors, because MOVED must be
 * parsed first, and replies that arrive before their turn in the client's queue.
 *
 *      on_recv ─► resp_scan: a piece of the first request's reply ─► r->piece, or r->reply
 *                     └ end of the reply ─► complete ─► ops->refused, or request_answer
 */
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/io/io_shm.h"
#include "proxy/core/large_arg.h"
#include "proxy/core/resources.h"
#include "proxy/servers/backend_int.h"
#include "proxy/servers/cursors.h"
#include "proxy/servers/positions.h"
#include "proxy/servers/script_errors.h"
#include <errno.h>

#define MAGIC 0xbac4e4d1u
/* After so many requests, or bytes of replies, the server is told that it may drop their receipts. */
#define UNCONFIRMED_MAX       256
#define UNCONFIRMED_BYTES_MAX 16384

struct postponement {
    int64_t number;
    char text[]; /* the request, because the outlet could keep it only together with all later ones */
};

/* --- sending --- */

void backend_touch(struct backend *b) {
    if (!list_linked(&b->dirty)) list_append(&b->upstream->traffic->dirty, &b->dirty);
}

/* No bytes are on their way, and the server owes no reply. */
static bool is_at_rest(const struct backend *b) {
    return b->out.done == b->out.given && b->first_postponed == NULL && !backend_is_mid_reply(b);
}

void backend_flush(struct backend *b) {
    must(b->magic == MAGIC);
    if (unlikely(b->owes_question)) {
        positions_ask(b, false);
        list_remove(&b->dirty);
    }
    if (b->state != BACKEND_UP || unlikely(b->has_refused_repeat)) return;
    if (unlikely(io_shm_is_ready(&b->stream)) && is_at_rest(b)) io_shm_switch(&b->stream);
    outlet_flush(&b->out, &b->stream, true);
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

static bool has_cursor(const struct request *r) {
    return r->spec && cursors_apply(r->spec);
}

static void note_write(struct backend *b, struct request *r) {
    if (r->spec && r->spec->flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE))
        r->ops->writes(r, b->upstream->bit);
    if (unlikely(b->unconfirmed_us == 0)) b->unconfirmed_us = io_now_us(b->upstream->thread->io);
    if (unlikely(b->requests - b->confirmed_requests > UNCONFIRMED_MAX ||
                 b->received_bytes > UNCONFIRMED_BYTES_MAX))
        b->owes_confirmation = b->understands[VERB_SENDER];
}

static inline bool needs_preparing(const struct backend *b, const struct request *r) {
    return unlikely((r->flags & (REQUEST_NEEDS_SHARE | REQUEST_NAMED)) | b->owes_confirmation |
                    b->names_requests);
}

static void append(struct backend *b, struct request *r, uint64_t text_at) {
    r->number = ++b->requests;
    if (!(r->spec && r->spec->flags & COMMAND_READONLY) && r->ops) note_write(b, r);
    if (unlikely(has_cursor(r))) r->piece = NULL;
    /* Replies are matched by position, so the queue must be in the order of the bytes. */
    must_slow(b->last != r && (b->last == NULL || b->last->text_at + b->last->text_len <= text_at));
    if (unlikely(r->postponement != NULL)) {
        mem_free(r->postponement);
        r->postponement = NULL;
    }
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
    b->used_us = r->sent_us;
    if (unlikely(r->position_wait != NULL)) positions_on_send(b, r);
    backend_touch(b);
}

void backend_send(struct backend *b, struct request *r, const char *text, size_t len) {
    if (needs_preparing(b, r) && !backend_prepare(b, r)) return;
    uint64_t at = outlet_position(&b->out);
    resp_raw(&b->out.writer, text, len);
    append(b, r, at);
}

void backend_send_words(struct backend *b, struct request *r, const struct slice *words, int count) {
    if (needs_preparing(b, r) && !backend_prepare(b, r)) return;
    uint64_t at = outlet_position(&b->out);
    backend_write_words(b, words, count);
    append(b, r, at);
}

void backend_ask(struct backend *b, void (*done)(struct request *r), void *owner, uint32_t part,
                 const struct slice *words, int count) {
    struct request *r = request_new(b->upstream->thread, NULL, done, owner);
    r->part = part;
    b->upstream->own_requests++;
    backend_send_words(b, r, words, count);
}

void backend_send_own(struct backend *b, const struct slice *words, int count,
                      void (*done)(struct request *r)) {
    backend_send_words(b, request_new(b->upstream->thread, NULL, done, b), words, count);
}

void backend_read_back(struct backend *from, const struct request *r, struct buf *text) {
    if (r->postponement) {
        buf_append(text, r->postponement->text, r->text_len);
        return;
    }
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

/* The bytes are read in one piece, because each read walks the outlet from its start. */
void backend_repeat(struct backend *b, struct request *skipped) {
    if (skipped == NULL) return;
    struct buf text = {0};
    uint64_t start = skipped->text_at;
    outlet_collect(&b->out);
    outlet_read(&b->out, start, (size_t)(outlet_position(&b->out) - start), &text);
    for (struct request *r = skipped, *next; r; r = next) {
        uint64_t at = outlet_position(&b->out);
        next = r->behind;
        resp_raw(&b->out.writer, text.ptr + (r->text_at - start), r->text_len);
        append(b, r, at);
    }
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

bool backend_is_fresh_read(const struct request *r) {
    return unlikely(r->position_wait != NULL) && r->position_wait->at_replica;
}

bool backend_refused_as_replica(const struct backend *b, const struct request *r) {
    struct slice cause = error_cause((struct slice){r->reply.ptr + 1, r->reply.len - 1});
    return error_is(cause, ERROR_READONLY) || error_is(cause, ERROR_DEMOTED) ||
           (b->upstream->demoted_us && error_is(cause, ERROR_LOADING));
}

static void mark_cursor(struct backend *b, struct request *r) {
    struct buf text = {0};
    backend_read_back(b, r, &text);
    cursors_mark_reply(b->upstream, buf_slice(&text), &r->reply);
    buf_deinit(&text);
}

static void note_caller(struct backend *b, const struct request *r) {
    b->caller = backend_is_private(b) ? b->holder : is_wanted(r) ? request_whole(r)->client : NULL;
    b->is_caller_current = true;
}

/* After REPLYOOM the server runs nothing more, and closes the connection. So the requests of the other
 * clients are queued anew, and are then rerouted as unsent. */
static void end_at_refused_reply(struct backend *b, struct request *refused) {
    const struct client *cause = request_whole(refused)->client;
    struct request *others = NULL, **end = &others;
    b->last = NULL;
    for (struct request **at = &b->first, *r; (r = *at) != NULL;) {
        const struct client *c = is_wanted(r) ? request_whole(r)->client : NULL;
        if (c == NULL || c == cause) {
            b->last = r;
            at = &r->behind;
            continue;
        }
        *at = r->behind;
        *end = r;
        end = &r->behind;
        b->upstream->outstanding--;
    }
    *end = NULL;
    backend_repeat(b, others);
    request_answer(b->upstream->thread, refused);
    request_let_go(b->upstream->thread, refused);
    backend_close(b, "it has refused a long reply");
}

static void complete(struct backend *b) {
    struct thread *t = b->upstream->thread;
    struct slot_heat *heat = &b->upstream->traffic->heat;
    struct request *r = pop(b);
    note_caller(b, r);
    if (!r->skips_heat) slot_heat_count(heat, r->place, r->text_len, b->reply_bytes);
    if (b->first && b->first->behind) {
        slot_heat_prefetch(heat, b->first->behind->place);
        request_prefetch(b->first->behind->behind);
    }
    b->reply_bytes = 0;
    uint64_t text_end = unlikely(r->postponement != NULL) ? b->out.done : r->text_at + r->text_len;
    bool is_error = r->reply.len && r->reply.ptr[0] == '-';
    bool again = false;
    if (unlikely(has_cursor(r)) && !is_error && is_wanted(r)) mark_cursor(b, r);
    if (unlikely(is_error)) {
        b->upstream->errors++;
        if (b->kind == BACKEND_SIDE && is_wanted(r) && !(r->flags & REQUEST_RUNS_SCRIPT) &&
            request_has_error(r, ERROR_REPLYOOM)) {
            end_at_refused_reply(b, r);
            return;
        }
        /* The reply of a request that is not wanted is incomplete. */
        if (r->flags & REQUEST_RUNS_SCRIPT && is_wanted(r))
            r->may_have_run = script_errors_take_mark(&r->reply, b->understands[VERB_SCRIPT_ERRORS]);
        again =
            is_wanted(r) && !r->may_have_run && !backend_is_fresh_read(r) && r->ops && r->ops->refused(b, r);
    }
    if (unlikely(b->message.len != 0) && b->pushed == NULL) buf_clear(&b->message);
    if (!again && unlikely(r->position_wait != NULL) && is_wanted(r) && !backend_is_private(b)) {
        positions_on_reply(b, r);
        again = true;
    }
    /* An unsettled request may be resent, so its text stays. */
    if (likely(b->first_unsettled == NULL)) outlet_done(&b->out, text_end);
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
static void deliver(struct backend *b, struct request *r, const char *bytes, size_t len, bool is_last) {
    if (r->flags & REQUEST_ANSWERED || r->done == NULL) return;
    if (unlikely(r->flags & REQUEST_MUTE) && b->scan.type != '-') return;
    if (likely(r->piece != NULL) && b->scan.type != '-' &&
        (likely(is_last) || !b->upstream->traffic->collects(b, r)))
        r->piece(r, bytes, len);
    else
        buf_append(&r->reply, bytes, len);
}

bool backend_is_mid_reply(const struct backend *b) {
    return b->scan.values_left || b->scan.payload_left || b->scan.line_len || b->scan.is_text;
}

static void postpone_first(struct backend *b) {
    struct request *r = pop(b);
    struct buf text = {0};
    backend_read_back(b, r, &text);
    note_caller(b, r);
    r->postponement = mem_alloc(sizeof(*r->postponement) + text.len);
    r->postponement->number = b->postponements++;
    memcpy(r->postponement->text, text.ptr, text.len);
    buf_deinit(&text);
    if (b->first_unsettled == NULL) outlet_done(&b->out, r->text_at + r->text_len);
    r->behind = NULL;
    *(b->last_postponed ? &b->last_postponed->behind : &b->first_postponed) = r;
    b->last_postponed = r;
    b->upstream->outstanding++;
}

static void prepend(struct backend *b, struct request *first, struct request *last) {
    last->behind = b->first;
    b->first = first;
    if (b->last == NULL) b->last = last;
}

/* The next reply is that of a postponed request. Returns false if none has this number. */
static bool take_due(struct backend *b, const char *at, const char *end) {
    struct request *r = b->first_postponed, *before = NULL;
    struct resp_token number;
    if (!resp_token_next(&at, end, &number) || number.type != ':') return false;
    for (; r && r->postponement->number != number.count; r = r->behind)
        before = r;
    if (r == NULL) return false;
    *(before ? &before->behind : &b->first_postponed) = r->behind;
    if (b->last_postponed == r) b->last_postponed = before;
    prepend(b, r, r);
    return true;
}

/* A halt or a postponement stands for the reply to the first request. After a halt, the server skips the
 * others until it is resumed. */
static void take_shared_push(struct backend *b) {
    struct request *skipped = b->first;
    struct slice push = buf_slice(&b->message), due = SLICE(PUSH_DUE);
    bool is_halt = slice_eq(push, SLICE(PUSH_HALT)), postpones = slice_eq(push, SLICE(PUSH_POSTPONED));
    bool is_valid = true;
    if (is_halt || postpones)
        is_valid = skipped && skipped->text_at < b->out.given && skipped->postponement == NULL;
    else if (push.len > due.len && memcmp(push.ptr, due.ptr, due.len) == 0)
        is_valid = take_due(b, push.ptr + due.len, push.ptr + push.len);
    buf_recycle(&b->message);
    if (!is_valid) {
        backend_close(b, "it sent a reply without a request");
        return;
    }
    if (postpones) postpone_first(b);
    if (!is_halt) return;
    b->caller = NULL;
    while (b->first)
        pop(b);
    b->owes_confirmation = false; /* the server would skip it, and not reply */
    backend_send_own(b, VERB_ARGV(VERB_RESUME, SLICE("")), VERB_ARGC, request_ignore);
    b->upstream->traffic->halted(b, skipped);
}

/* Takes the push in b->message if it is PUSH_LOGGED. */
static bool take_logged(struct backend *b) {
    size_t len = strlen(PUSH_LOGGED);
    if (b->message.len <= len || memcmp(b->message.ptr, PUSH_LOGGED, len) != 0) return false;
    struct resp_token token = resp_first_token((struct slice){b->message.ptr + len, b->message.len - len});
    if (b->caller && token.type == ':') b->upstream->traffic->logged(b, token.count);
    buf_clear(&b->message);
    return true;
}

/* Takes the push in b->message if it is PUSH_PING. A client's user may lack the right to answer on `b`. */
static bool take_ping(struct backend *b) {
    if (!slice_eq(buf_slice(&b->message), SLICE(PUSH_PING))) return false;
    struct backend *usual = b->credentials ? backend_shared_anyway(b->upstream, 0, 2) : b;
    buf_clear(&b->message);
    b->upstream->own_requests += usual != NULL;
    if (usual) backend_send_own(usual, &SLICE("PING"), 1, request_ignore);
    return true;
}

/* Consumes bytes up to the end of one reply, or all of them. Returns how many. */
static size_t take_piece(struct backend *b, const char *bytes, size_t len) {
    size_t used = 0;
    if (!backend_is_mid_reply(b)) b->unasked = bytes[0] == '>';
    enum resp_result result = resp_scan(&b->scan, bytes, len, &used);
    if (result == RESP_ERR) {
        b->upstream->thread->stats.protocol_errors++;
        backend_close(b, "it broke the protocol");
        return len;
    }
    if (b->unasked) { /* a push, which answers no request */
        buf_append(&b->message, bytes, used);
        if (result != RESP_OK || take_logged(b) || take_ping(b)) return used;
        if (b->pushed) {
            b->pushed(b, buf_slice(&b->message));
            buf_recycle(&b->message);
        } else if (!backend_is_private(b)) {
            take_shared_push(b);
        } else if (b->holder == NULL) {
            buf_recycle(&b->message);
        }
        return used;
    }
    if (unlikely(b->first == NULL || b->first->text_at >= b->out.given)) {
        backend_close(b, "it sent a reply without a request");
        return used;
    }
    b->reply_bytes += used;
    deliver(b, b->first, bytes, used, result == RESP_OK);
    if (result != RESP_OK) return used;
    if (unlikely(backend_is_private(b)) && backend_blocks(b, b->first)) {
        b->upstream->traffic->unblocks(b->first);
        if (b->state != BACKEND_UP) return used;
    }
    complete(b);
    return used;
}

static struct backend *backend_of(struct io_stream *s) {
    struct backend *b = LIST_OWNER(s, struct backend, stream);
    must(b->magic == MAGIC);
    return b;
}

static void on_recv(struct io_stream *s, struct io_buf buf) {
    struct backend *b = backend_of(s);
    struct wave *wave = &b->upstream->traffic->wave;
    if (b->wave && b->wave == wave->number) {
        wave->awaited--;
        wave->active_us = io_now_us(s->io);
    }
    b->wave = 0;
    b->received = true;
    b->received_bytes += buf.len;
    b->heard_us = io_now_us(s->io);
    if (unlikely(b->upstream->busy_conn == b)) b->upstream->busy_conn = NULL;
    b->upstream->replies_bytes += buf.len;
    b->upstream->requests_failed = 0;
    for (size_t at = 0; at < buf.len && b->state == BACKEND_UP;)
        at += take_piece(b, buf.bytes + at, buf.len - at);
    b->is_caller_current = false;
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

void backend_end(struct backend *b, const char *why, const char *refusal) {
    struct upstream *u = b->upstream;
    must(b->magic == MAGIC);
    if (b->state == BACKEND_CLOSING) return;
    if (b->first_postponed) prepend(b, b->first_postponed, b->last_postponed);
    b->first_postponed = b->last_postponed = NULL;
    if (b->state == BACKEND_UP && b->first && !backend_is_private(b) && !refusal) u->requests_failed++;
    u->spare_count -= list_linked(&b->spare);
    list_remove(&b->spare);
    if (b->broken) b->broken(b);
    if (unlikely(b->left != NULL)) b->left(b);
    b->state = BACKEND_CLOSING;
    b->why_closed = why;
    while (!list_empty(&b->doubts))
        list_remove(b->doubts.next);
    list_remove(&b->dirty);
    if (u->usual == b) u->usual = NULL;
    if (u->busy_conn == b) u->busy_conn = NULL;
    if (!backend_is_private(b)) u->progress.complete_us = 0; /* it may come back with older data */
    positions_on_close(b);
    while (b->first) {
        struct request *r = pop(b);
        bool was_sent = backend_has_sent(b, r);
        if (is_wanted(r) && backend_is_fresh_read(r)) {
            positions_on_lost(b, r);
            continue;
        }
        if (is_wanted(r) && r->ops && !refusal && r->ops->lost(b, r)) continue;
        if (refusal)
            request_fail(u->thread, r, "%s", refusal);
        else if (was_sent)
            request_fail(u->thread, r, BACKEND_LOST_ERROR, u->shard, u->at, why);
        else
            request_fail(u->thread, r, "CLUSTERDOWN shard '%s' at %s is down: %s", u->shard, u->at, why);
        request_let_go(u->thread, r);
    }
    if (b->opened) io_stream_close(&b->stream); /* otherwise found() frees it after the DNS lookup */
}

void backend_close(struct backend *b, const char *why) {
    backend_end(b, why, NULL);
}

static void on_connected(struct io_stream *s, int error) {
    struct backend *b = backend_of(s);
    struct upstream *u = b->upstream;
    if (error == EMFILE || error == ENFILE) {
        resources_note_no_files(u->thread);
        b->state = BACKEND_RESOLVING; /* see backend_awaits_file */
        return;
    }
    if (error) {
        upstream_note_down(u, strerror(error));
        backend_close(b, strerror(error));
        return;
    }
    io_stream_keepalive(s,
                        (unsigned)u->thread->conf->tcp_keepalive_s); /* clients may block on it for hours */
    backend_offer_memory(b);
    if (!b->identifies) upstream_note_up(u);
    b->state = BACKEND_UP;
    b->is_local = io_addr_is_loopback(&u->addr);
    backend_touch(b);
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
    if (b->state == BACKEND_UP && b->upstream->failures == 0 && !backend_is_private(b) && !b->credentials)
        log_warning(b->upstream->thread->log, "%s: %s%s", upstream_title(b->upstream, title), why,
                    tls_hint(b));
    backend_close(b, why);
}

static void on_sent(struct io_stream *s, size_t bytes, int error) {
    struct backend *b = backend_of(s);
    if (error)
        backend_close(b, strerror(error));
    else if (outlet_on_sent(&b->out, bytes))
        backend_touch(b);
}

static void connect_to(struct backend *b);

static void on_closed(struct io_stream *s) {
    struct backend *b = backend_of(s);
    if (backend_awaits_file(b))
        connect_to(b);
    else
        free_backend(b);
}

static const struct io_stream_ops backend_ops = {.on_connected = on_connected,
                                                 .on_recv = on_recv,
                                                 .on_eof = on_eof,
                                                 .on_sent = on_sent,
                                                 .on_closed = on_closed};

/* --- opening --- */

static void connect_to(struct backend *b) {
    struct upstream *u = b->upstream;
    b->state = BACKEND_CONNECTING;
    b->opened = true;
    const struct proxy_options *conf = u->thread->conf;
    io_stream_connect_tls(u->thread->io, &b->stream, &backend_ops, u->lookup.host, &u->addr, NULL,
                          is_encrypted(u) ? conf->tls.context : NULL);
}

void backends_connect_waiting(struct upstream *u) {
    LIST_EACH(struct backend, b, &u->backends, all) {
        if (b->state == BACKEND_RESOLVING && !b->opened) connect_to(b);
    }
}

/* The DNS lookup has ended. If it failed, the last known address is used. */
static void found(struct lookup *l) {
    struct upstream *u = LIST_OWNER(l, struct upstream, lookup);
    if (l->error == 0) u->addr = l->found;
    if (u->addr.len) {
        backends_connect_waiting(u);
    } else {
        upstream_note_down(u, io_addr_resolve_error(l->error));
        LIST_EACH(struct backend, b, &u->backends, all) {
            if (b->state == BACKEND_RESOLVING) backend_close(b, u->down_why);
        }
    }
    LIST_EACH(struct backend, b, &u->backends, all) {
        if (b->state == BACKEND_CLOSING && !b->opened) free_backend(b);
    }
}

struct backend *backend_open(struct upstream *u, enum backend_kind kind, int db, uint8_t proto,
                             struct credentials *as) {
    struct thread *t = u->thread;
    struct backend *b = mem_zalloc(sizeof(*b));
    b->magic = MAGIC;
    b->upstream = u;
    b->db = db;
    b->proto = proto;
    b->credentials = credentials_hold(as);
    b->kind = kind;
    outlet_init(&b->out, &t->pool, true);
    list_init(&b->dirty);
    list_init(&b->spare);
    list_init(&b->doubts);
    if (backend_is_private(b))
        list_append(&u->backends, &b->all);
    else
        list_prepend(&u->backends, &b->all); /* backend_find need not pass the many private ones */
    backend_greet(b);
    if (!u->is_name)
        connect_to(b);
    else if (!u->lookup.busy)
        lookup_start(u->thread->io, &u->lookup, found);
    return b;
}
