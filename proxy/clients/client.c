/* Input is parsed where it lies: in the receive buffer if nothing was kept back, else in the tail. A hundred
 * commands of a pipeline are dispatched in one go; their requests are appended to the queue in the order of
 * their replies, whatever servers they went to. */
#include "proxy/clients/client.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/connection/fieldsets.h"
#include "common/connection/login.h"
#include "common/io/io_hangup.h"
#include "common/io/io_send_now.h"
#include "proxy/core/credentials.h"
#include "proxy/core/large_arg.h"
#include "proxy/core/resources.h"
#include <stdio.h>
#include <sys/param.h>

#define MAGIC            0xc11e4701u
#define QUEUED_MAX       1024               /* requests of one client under way */
#define QUEUED_BYTES_MAX (1024 * 1024)      /* and their size */
#define UNSENT_MAX       (1024 * 1024)      /* replies that it did not take yet */
#define LARGE_ARG_MIN    (64 * 1024)        /* an argument that is not copied */
#define LARGE_PIECE_MIN  (16 * 1024)        /* the same for a piece of a reply */
#define TAIL_KEPT        (64 * 1024)        /* an empty tail larger than that is given back */
#define AHEAD_MAX        (64 * 1024)        /* what a client that waits can send ahead */
#define PIPELINE_MAX     (64 * 1024 * 1024) /* the same while its replies pile up, */
#define PIPELINE_SHARE   32                 /* and for all clients, as a share of the memory */
#define STALLED_US       200000             /* see CLIENT_SENDS_AHEAD */

static struct client *client_of(struct io_stream *s) {
    struct client *c = LIST_OWNER(s, struct client, stream);
    must(c->magic == MAGIC);
    return c;
}

void client_touch_output(struct client *c) {
    if (!list_linked(&c->dirty)) list_append(&c->clients->dirty, &c->dirty);
}

/* --- its requests --- */

static void release_pushes(struct client *c) {
    resp_raw(&c->out.writer, c->pushes.ptr, c->pushes.len);
    buf_recycle(&c->pushes);
}

/* Another failover may yet bring back the attempt whose reply was lost. */
static void doubt_error(struct request *r) {
    if (r->may_have_run ||
        (!request_has_error(r, ERROR_CLUSTERDOWN) && !request_has_error(r, ERROR_TRYAGAIN)))
        return;
    buf_clear(&r->reply);
    buf_printf(
        &r->reply,
        "-ERR shard '%s' did not reply, and is unavailable; if it was a write it may have happened\r\n",
        r->name->shard);
}

/* A reply that stops in the middle can be followed by nothing that its client would understand. */
static void answered(struct request *r) {
    struct client *c = r->client;
    if (unlikely(c == NULL)) return; /* a probe, which left the queue with the requests that waited for it */
    if (unlikely(r->flags & REQUEST_PASSING)) {
        client_close(c, false);
        return;
    }
    if (c->first == r) c->flags &= ~(uint32_t)CLIENT_MID_REPLY;
    bool closes = unlikely(r->reply.len && r->reply.ptr[0] == '-') && request_has_error(r, ERROR_REPLYOOM);
    client_advance(c);
    if (likely(!closes)) return;
    /* The server has run nothing behind a refused read, and none of it may be sent again. */
    client_flush(c);
    client_close(c, false);
}

static bool needs_replied_hook(const struct client *c) {
    return unlikely(c->thread->conf->read_policy == READ_FRESH || c->regional);
}

/* Returns how many bytes went from the receive buffer straight to the socket. They cannot be lent instead: a
 * client that does not read would keep the buffer, which other clients' replies need. */
static size_t send_in_place(struct client *c, const char *bytes, size_t len) {
    if (outlet_waiting(&c->out) || needs_replied_hook(c)) return 0;
    size_t sent = io_send_now(&c->stream, bytes, len);
    c->thread->stats.bytes_out += sent;
    outlet_note_bypass(&c->out, sent);
    return sent;
}

static bool holds_reply(struct client *c, const struct request *r) {
    return unlikely(c->tracker != NULL) && c->clients->hooks->holds_reply(c, r);
}

/* Only the next reply may go out; others wait in their requests. */
static void pass_on(struct request *r, const char *bytes, size_t len) {
    struct client *c = r->client;
    if (unlikely(c->first != r) || holds_reply(c, r)) {
        buf_append(&r->reply, bytes, len);
        if (r->reply.len > UNSENT_MAX / QUEUED_MAX) client_touch_output(c); /* for check_unread */
        return;
    }
    if (r->reply.len) {
        resp_raw(&c->out.writer, r->reply.ptr, r->reply.len);
        buf_clear(&r->reply);
    }
    size_t sent = unlikely(len >= LARGE_PIECE_MIN) ? send_in_place(c, bytes, len) : 0;
    resp_raw(&c->out.writer, bytes + sent, len - sent);
    r->flags |= REQUEST_PASSING;
    c->flags |= CLIENT_MID_REPLY;
    client_touch_output(c);
}

struct request *client_request(struct client *c, const struct command_spec *spec) {
    struct request *r = request_new(c->thread, spec, answered, NULL);
    r->client = c;
    r->piece = pass_on;
    r->ops = c->clients->ops;
    if (unlikely(c->names.misread_fields != 0) && spec) {
        r->misread_fields = c->names.misread_fields & added_fields_of(spec->id);
        if (r->misread_fields) r->piece = NULL;
    }
    return r;
}

void client_queue(struct client *c, struct request *r, size_t cost) {
    r->cost = cost;
    c->queued_bytes += cost;
    r->flags |= REQUEST_QUEUED;
    if (unlikely(c->flags & (CLIENT_MUTE | CLIENT_SKIPPING))) r->flags |= REQUEST_MUTE;
    r->sent_us = io_now_us(c->thread->io);
    r->next = NULL;
    if (c->last) {
        c->last->next = r;
    } else {
        c->first = r;
        c->epoch = c->servers->epoch; /* of a reply of ours that is queued behind it, it says nothing */
    }
    c->last = r;
    c->queued++;
}

static bool never_logged_in(const struct client *c) {
    return client_needs_auth(c) && !c->has_logged_in;
}

static bool over_limits(const struct client *c) {
    uint64_t unsent = outlet_waiting(&c->out);
    return c->queued >= QUEUED_MAX || c->queued_bytes >= QUEUED_BYTES_MAX ||
           (unlikely(unsent > LOGIN_UNSENT_MAX) && (unsent >= UNSENT_MAX || never_logged_in(c)));
}

void client_wake(struct client *c) {
    if (!list_linked(&c->ready)) list_append(&c->clients->ready, &c->ready);
}

/* What held it is over: parses on at the end of the turn. */
static void let_go_on(struct client *c) {
    if (c->flags & CLIENT_CLOSED || client_is_paused(c)) return;
    if (c->wait == WAIT_ORDER ? c->first == NULL : !over_limits(c)) client_wake(c);
}

/* Counts a request that is answered. */
static void note(struct clients *clients, const struct request *r) {
    if (unlikely(r->spec == NULL)) return;
    struct command_stat *stat = &clients->commands[r->spec->id];
    uint64_t took_us = (uint64_t)(io_now_us(clients->thread->io) - r->sent_us);
    stat->calls++;
    stat->usec += took_us;
    histogram_record(&stat->took, took_us);
    if (likely(r->reply.len == 0 || r->reply.ptr[0] != '-')) return;
    stat->failed++;
    call_stats_count_error(clients->calls, r->spec, r->may_have_run ? CALL_EXECUTED : CALL_ADMITTED,
                           (struct slice){r->reply.ptr + 1, r->reply.len - 1});
}

static void remove_misread_fields(struct request *r) {
    struct buf shorter = {0};
    added_fields_remove(&shorter, buf_slice(&r->reply), r->misread_fields);
    buf_deinit(&r->reply);
    r->reply = shorter;
}

void client_advance(struct client *c) {
    struct request *r;
    while ((r = c->first) && (r->flags & REQUEST_ANSWERED) && !holds_reply(c, r)) {
        c->first = r->next;
        if (c->first == NULL) c->last = NULL;
        c->queued--;
        c->queued_bytes -= r->cost;
        if (unlikely(r->flags & REQUEST_NAMED)) doubt_error(r);
        note(c->clients, r);
        if (needs_replied_hook(c)) c->clients->hooks->replied(c, r);
        if (unlikely(r->misread_fields != 0) && r->reply.len) remove_misread_fields(r);
        if (r->reply.len && likely(!(r->flags & REQUEST_MUTE))) {
            if (unlikely(r->may_take) && strchr("*%~", r->reply.ptr[0])) c->outage.queue_uses |= QUEUE_TAKES;
            resp_raw(&c->out.writer, r->reply.ptr, r->reply.len);
        }
        if (unlikely(c->pushes.len != 0)) release_pushes(c);
        if (unlikely(r->flags & (REQUEST_TELLS | REQUEST_MARKS))) c->clients->hooks->told(c, r);
        r->flags &= (uint16_t)~REQUEST_QUEUED;
        r->client = NULL;
        request_release(c->thread, r);
    }
    client_touch_output(c);
    if (unlikely(c->flags & CLIENT_DETOURS)) {
        if (c->first)
            client_wake(c);
        else
            c->flags &= ~(uint32_t)CLIENT_DETOURS;
    }
    if (unlikely(c->signal_queue != NULL)) client_wake(c);
    if (unlikely(c->own != NULL) && c->first == NULL) c->clients->hooks->idle(c);
    if (unlikely(c->wait))
        let_go_on(c);
    else if (unlikely(c->flags & CLIENT_EOF) && c->first == NULL)
        client_close(c, true); /* it has what it was owed */
}

void client_push_after_reply(struct client *c, const char *bytes, size_t len) {
    buf_append(&c->pushes, bytes, len);
    client_touch_output(c); /* for check_unread */
}

void client_push(struct client *c, const char *bytes, size_t len) {
    if (unlikely(c->flags & CLIENT_MID_REPLY || c->pushes.len)) {
        client_push_after_reply(c, bytes, len);
        return;
    }
    resp_raw(&c->out.writer, bytes, len);
    client_touch_output(c);
}

/* --- replies of our own --- */

struct resp_writer *client_reply_begin(struct client *c) {
    struct thread *t = c->thread;
    c->out.writer.error_count = t->own_reply.error_count = 0;
    if (likely(c->first == NULL) && likely(!(c->flags & (CLIENT_MUTE | CLIENT_SKIPPING))))
        return &c->out.writer;
    t->own_reply.proto = c->out.writer.proto;
    return &t->own_reply;
}

void client_reply_end(struct client *c) {
    struct thread *t = c->thread;
    const struct resp_writer *used = t->own_reply.error_count ? &t->own_reply : &c->out.writer;
    if (unlikely(used->error_count != 0)) {
        call_stats_count_error(c->clients->calls, c->last_command,
                               c->is_admitted ? CALL_ADMITTED : CALL_NOT_ADMITTED,
                               slice_of(used->error_code));
    }
    client_touch_output(c);
    if (unlikely(c->flags & (CLIENT_MUTE | CLIENT_SKIPPING)))
        resp_chunks_return(&t->pool, resp_writer_take(&t->own_reply));
    if (c->first == NULL) {
        if (unlikely(resp_writer_bytes(&t->own_reply))) /* RESET: the client was muted when it began */
            resp_writer_splice(&c->out.writer, &t->own_reply);
        return;
    }
    struct request *r = client_request(c, NULL);
    resp_writer_move(&t->own_reply, &r->reply);
    r->flags |= REQUEST_ANSWERED;
    client_queue(c, r, r->reply.len);
}

void client_reply_ok(struct client *c) {
    resp_ok(client_reply_begin(c));
    client_reply_end(c);
}

void client_reply_error(struct client *c, const char *text) {
    resp_error(client_reply_begin(c), text);
    client_reply_end(c);
}

/* --- input --- */

static void tail_free(struct client *c) {
    mem_free(c->tail);
    c->tail = NULL;
    c->tail_pos = c->tail_len = c->tail_cap = 0;
}

static void tail_append(struct client *c, const char *bytes, size_t len) {
    if (c->tail_cap - c->tail_len < len && c->tail_pos > c->tail_len / 8) { /* less is not worth the copy */
        c->tail_len -= c->tail_pos;
        memmove(c->tail, c->tail + c->tail_pos, c->tail_len);
        c->tail_pos = 0;
    }
    if (c->tail_cap - c->tail_len < len) {
        size_t want = c->tail_len + len, missing = resp_parser_missing(&c->parser, c->tail_len - c->tail_pos);
        if (missing > len && missing < LARGE_ARG_MIN) want = c->tail_len + missing;
        c->tail_cap = mem_good_size(want + want / 4);
        c->tail = mem_realloc(c->tail, c->tail_cap);
    }
    memcpy(c->tail + c->tail_len, bytes, len);
    c->tail_len += len;
}

/* What the parser waits for is a large argument: it arrives where it will stay. */
static void await_large_arg(struct client *c) {
    size_t have, len = resp_parser_awaits(&c->parser, c->tail_len - c->tail_pos, &have);
    if (len < LARGE_ARG_MIN || have == len || c->flags & (CLIENT_READS_LARGE_ARG | CLIENT_CLOSE_WHEN_SENT))
        return;
    struct large_arg *large_arg = len <= c->thread->conf->query_limit ? large_arg_create(len) : NULL;
    if (large_arg == NULL) {
        c->thread->stats.oversized += len > c->thread->conf->query_limit;
        log_warning(c->thread->log, "Closing client %llu: there is no room for an argument of %zu bytes",
                    (unsigned long long)c->id, len);
        client_close(c, false);
        return;
    }
    large_arg->next = c->large_arg;
    c->large_arg = large_arg;
    c->tail_len -= have;
    memcpy(large_arg->bytes, c->tail + c->tail_len, have);
    resp_parser_detach(&c->parser, large_arg->bytes);
    c->flags |= CLIENT_READS_LARGE_ARG;
    c->traffic.received_bytes += len - have;
    io_stream_recv_into(&c->stream, large_arg->bytes + have, len - have);
    io_stream_recv_short(&c->stream);
}

/* Its bytes are not in one piece: `text` has their number alone. One that must wait is cut once more, as it
 * is. */
static bool run_with_large_args(struct client *c, const struct resp_command *command, struct slice text) {
    struct thread *t = c->thread;
    struct slice apart = {"", text.len};
    for (const struct large_arg *large_arg = c->large_arg; large_arg; large_arg = large_arg->next)
        apart.len += large_arg->len;
    t->large_arg = c->large_arg;
    bool begun = c->clients->hooks->run(c, command, apart);
    t->large_arg = NULL;
    if (begun)
        large_arg_return_all(&c->large_arg);
    else
        resp_parser_uncut(&c->parser, command->argv, command->argc, text.ptr, text.len);
    return begun;
}

/* CLIENT REPLY SKIP means the command behind it, also when that has to wait. */
static bool run_command(struct client *c, const struct resp_command *command, struct slice text) {
    __auto_type begin = unlikely(c->large_arg != NULL) ? run_with_large_args : c->clients->hooks->run;
    if (likely(!(c->flags & CLIENT_SKIPS))) return begin(c, command, text);
    c->flags = (c->flags & ~(uint32_t)CLIENT_SKIPS) | CLIENT_SKIPPING;
    bool begun = begin(c, command, text);
    c->flags &= ~(uint32_t)CLIENT_SKIPPING;
    if (!begun) c->flags |= CLIENT_SKIPS;
    return begun;
}

/* Dispatches the complete commands in `bytes`; returns how many bytes are done with. */
static size_t run(struct client *c, const char *bytes, size_t len) {
    struct thread *t = c->thread;
    struct resp_command command;
    size_t at = 0, consumed = 0;
    enum resp_result result = RESP_MORE;
    while (!(c->flags & (CLIENT_CLOSE_WHEN_SENT | CLIENT_CLOSED))) {
        if (unlikely(over_limits(c))) {
            c->wait = WAIT_CAPACITY;
            return at;
        }
        if (unlikely(client_needs_auth(c)) && c->first && at < len) {
            c->wait = WAIT_ORDER; /* its login is under way, and decides how long a request may be */
            return at;
        }
        result = resp_parse(&c->parser, &t->arena, bytes + at, len - at, &consumed, &command);
        if (result != RESP_OK) break;
        if (!run_command(c, &command, (struct slice){bytes + at, consumed})) {
            if (c->large_arg) c->outage.surveyed_bytes = consumed; /* only its own parser can read it again */
            return at;
        }
        c->traffic.runs += at == 0;
        c->traffic.run_commands++;
        at += consumed;
        /* Another large value is likely to follow, and can then be received in place. */
        if (unlikely(command.argv[command.argc - 1].len >= LARGE_ARG_MIN || consumed >= LARGE_ARG_MIN) &&
            at == len)
            io_stream_recv_short(&c->stream);
    }
    if (result != RESP_ERR) return at + (result == RESP_MORE ? consumed : 0);
    t->stats.protocol_errors++;
    c->last_command = NULL;
    resp_errorf(client_reply_begin(c), "ERR %s", c->parser.error);
    client_reply_end(c);
    client_close(c, true);
    return len;
}

static void run_tail(struct client *c) {
    c->outage.surveyed_bytes = 0;
    c->tail_pos += run(c, c->tail + c->tail_pos, c->tail_len - c->tail_pos);
    if (c->tail_pos < c->tail_len) return;
    c->tail_pos = c->tail_len = 0;
    if (c->tail_cap > TAIL_KEPT || (c->tail && resp_parser_idle(&c->parser))) tail_free(c);
}

/* The client has ended its input, and its current command may block. As in Redis, the commands behind that
 * one run unless it does block. */
static void end_blocking(struct client *c) {
    if (c->flags & CLIENT_CLOSED) return;
    if (c->wait >= WAIT_ORDER)
        c->clients->hooks->may_depart(c);
    else
        client_close(c, false);
}

static bool has_room_for_pipeline(const struct client *c) {
    uint64_t clients = __atomic_load_n(&c->thread->crew->clients, __ATOMIC_RELAXED);
    uint64_t limit =
        MIN(c->thread->conf->query_limit / 8, resources_memory_bytes() / PIPELINE_SHARE / MAX(clients, 1));
    return c->tail_len - c->tail_pos < MIN(limit, PIPELINE_MAX);
}

/* A client whose replies pile up may read only after its whole pipeline. It may also just be slow, so this is
 * limited until client_tend finds that it has stalled. */
static bool may_finish_pipeline(const struct client *c) {
    return c->wait == WAIT_CAPACITY && outlet_waiting(&c->out) >= UNSENT_MAX && has_room_for_pipeline(c);
}

void client_read_ahead(struct client *c) {
    if (!(c->flags & CLIENT_CLOSED) && has_room_for_pipeline(c)) io_stream_recv_resume(&c->stream);
}

/* While it is full, nothing is received; what was on its way is kept. One that waits or may block can send
 * ahead a little, since its end is only noticed while receiving. Once it is known to block, only check_query
 * limits it. The same holds for one that reads only after its whole pipeline, or each side would wait for the
 * other. */
static bool may_send_ahead(const struct client *c) {
    size_t ahead = c->tail_len - c->tail_pos;
    if (client_has_blocked(c) || c->flags & CLIENT_SENDS_AHEAD || may_finish_pipeline(c)) return true;
    return (c->own || c->wait >= WAIT_ORDER || c->flags & CLIENT_WAITS) && ahead <= AHEAD_MAX;
}

static bool has_input_behind_blocking(const struct client *c) {
    return c->first && client_has_input(c) && client_blocks(c) && !client_has_blocked(c);
}

static void settle(struct client *c) {
    if (unlikely(c->own || c->waiter) && has_input_behind_blocking(c)) c->clients->hooks->may_depart(c);
    if (c->wait) {
        if (may_send_ahead(c))
            io_stream_recv_resume(&c->stream);
        else
            io_stream_recv_pause(&c->stream);
        let_go_on(c);
    } else {
        io_stream_recv_resume(&c->stream);
        if ((c->flags & CLIENT_EOF) && c->first == NULL) client_close(c, true);
    }
    if (unlikely(c->flags & CLIENT_EOF) && client_blocks(c)) end_blocking(c); /* it went before that */
}

static void check_query(struct client *c) {
    size_t bytes = c->tail_len - c->tail_pos;
    for (const struct large_arg *large_arg = c->large_arg; large_arg; large_arg = large_arg->next)
        bytes += large_arg->len;
    if (bytes <= c->thread->conf->query_limit) return;
    c->thread->stats.oversized++;
    log_warning(c->thread->log, "Closing client %llu that sent a request of more than %llu bytes",
                (unsigned long long)c->id, (unsigned long long)c->thread->conf->query_limit);
    client_close(c, false);
}

static void on_filled(struct io_stream *s) {
    struct client *c = client_of(s);
    c->active_us = io_now_us(s->io);
    c->thread->stats.bytes_in += c->large_arg->len;
    c->flags &= ~(uint32_t)CLIENT_READS_LARGE_ARG;
}

/* A client that sends without awaiting its replies may share its connection, and gets each reply at once. */
static void choose_gathering(struct client *c, bool was_idle) {
    if (unlikely(c->flags & CLIENT_GATHERS)) {
        c->flags &= ~(uint32_t)CLIENT_GATHERS;
        if (io_timer_is_set(&c->late_flush)) client_touch_output(c);
    }
    if (unlikely(c->signal_queue || c->batch || c->wait == WAIT_ORDER) && was_idle)
        c->flags |= CLIENT_GATHERS;
}

void client_hold_up(struct client *c) {
    c->flags |= CLIENT_HELD_UP;
    c->outage.noted_us = io_now_us(c->thread->io);
}

void client_check_flow(struct client *c, int64_t quiet_us) {
    const struct request *r = c->first;
    if (io_now_us(c->thread->io) - c->outage.noted_us < quiet_us) return;
    if (r && (r->sent_us <= c->outage.noted_us || r->moved_us || r->name)) return;
    c->flags &= ~(uint32_t)CLIENT_HELD_UP;
    if (servers_unavailable(c->servers) == NULL) c->flags &= ~(uint32_t)CLIENT_IS_SHARED;
    c->outage.since_us = 0;
    c->outage.bystander_shards = 0;
}

/* Each attempt renews request.sent_us, so the start of an outage takes precedence. */
static int64_t waits_since_us(const struct client *c) {
    return c->outage.since_us ? c->outage.since_us : c->first->sent_us;
}

static void on_recv(struct io_stream *s, struct io_buf buf) {
    struct client *c = client_of(s);
    if (c->flags & (CLIENT_CLOSE_WHEN_SENT | CLIENT_DRAINS)) {
        c->flags |= CLIENT_INPUT_DROPPED;
        io_buf_return(s->io, buf);
        return;
    }
    c->active_us = io_now_us(s->io);
    c->thread->stats.bytes_in += buf.len;
    c->traffic.receives++;
    c->traffic.received_bytes += buf.len;
    c->order.last_reservation = 0;
    bool was_idle = c->first == NULL;
    if (unlikely(c->flags & CLIENT_HELD_UP) && !c->wait) client_check_flow(c, 0);
    if (!was_idle && unlikely(c->active_us - waits_since_us(c) > CLIENT_HELD_UP_US)) {
        if (!(c->flags & CLIENT_HELD_UP)) client_hold_up(c);
        c->flags |= CLIENT_IS_SHARED;
    }
    if (c->wait) {
        tail_append(c, buf.bytes, buf.len);
        settle(c);
    } else if (c->tail_len) {
        tail_append(c, buf.bytes, buf.len);
        run_tail(c);
        settle(c);
    } else {
        size_t used = run(c, buf.bytes, buf.len);
        if (used < buf.len) tail_append(c, buf.bytes + used, buf.len - used);
        settle(c);
    }
    io_buf_return(s->io, buf);
    if (c->flags & CLIENT_CLOSED) return;
    choose_gathering(c, was_idle);
    check_query(c);
    if (!c->wait) await_large_arg(c);
}

void client_go_on(struct client *c) {
    if (c->signal_queue) c->clients->hooks->releases(c);
    if (unlikely(c->flags & CLIENT_DETOURS)) {
        c->clients->hooks->detours(c);
        return;
    }
    if (c->flags & (CLIENT_CLOSE_WHEN_SENT | CLIENT_CLOSED)) return;
    if (client_is_paused(c) || (c->wait == WAIT_ORDER && c->first)) return;
    c->wait = WAIT_NONE;
    if (c->tail_len || c->large_arg) run_tail(c);
    settle(c);
    if (!c->wait && !(c->flags & CLIENT_CLOSED)) await_large_arg(c);
}

void client_resume(struct client *c, enum client_wait reason) {
    if (c->wait != reason) return;
    c->wait = WAIT_ORDER;
    let_go_on(c);
}

/* --- output --- */

/* Replies that have come before their turn. */
static uint64_t waiting_in_line(const struct client *c) {
    uint64_t bytes = 0;
    for (const struct request *r = c->first; r; r = r->next)
        bytes += r->reply.len;
    return bytes;
}

/* client-output-buffer-limit. It is checked in each turn in which replies or messages arrive. */
static void check_unread(struct client *c, int64_t now_us) {
    struct thread *t = c->thread;
    bool hears = c->listens || c->flags & CLIENT_MONITORS;
    const struct conf_output_limit *limit =
        &t->conf->output_limits.class[hears ? CONF_CLIENT_PUBSUB : CONF_CLIENT_NORMAL];
    if (!limit->soft_bytes && !limit->hard_bytes) return;
    uint64_t bytes =
        outlet_waiting(&c->out) + waiting_in_line(c) + c->pushes.len + c->early_bytes + c->stalled_bytes;
    bool soft = limit->soft_bytes && bytes >= limit->soft_bytes;
    if (!soft)
        c->unread_us = 0;
    else if (c->unread_us == 0)
        c->unread_us = now_us;
    if (!(limit->hard_bytes && bytes >= limit->hard_bytes) &&
        !(soft && now_us - c->unread_us > limit->soft_seconds * 1000000))
        return;
    log_warning(t->log, "Closing client %llu, which does not read: %llu bytes wait for it",
                (unsigned long long)c->id, (unsigned long long)bytes);
    t->stats.unread++;
    client_close(c, false);
}

/* For a client whose commands wait while a send to it makes no progress. */
static void check_stall(struct client *c, int64_t stalled_us) {
    if (!never_logged_in(c)) {
        if (stalled_us <= STALLED_US) return;
        c->flags |= CLIENT_SENDS_AHEAD;
        settle(c);
    } else if (stalled_us > LOGIN_STALL_US) {
        log_warning(c->thread->log, "Closing client %llu, which has not logged in and does not read",
                    (unsigned long long)c->id);
        c->thread->stats.unread++;
        client_close(c, false);
    }
}

void client_tend(struct client *c, int64_t now_us) {
    int64_t timeout_us = (int64_t)c->thread->conf->timeout_s * 1000000;
    bool waits = c->first || c->listens || c->flags & CLIENT_MONITORS || client_is_paused(c);
    if (timeout_us && !waits && now_us - c->active_us > timeout_us)
        client_close(c, false);
    else if (!(c->flags & CLIENT_CLOSED))
        check_unread(c, now_us);
    if (c->transaction && c->first == NULL && !(c->flags & CLIENT_CLOSE_WHEN_SENT))
        c->clients->hooks->rests(c);
    /* WAIT takes no job and is mostly brief, so settle does not ask about it. */
    if (has_input_behind_blocking(c)) c->clients->hooks->may_depart(c);
    if (c->wait && !(c->flags & (CLIENT_CLOSE_WHEN_SENT | CLIENT_EOF)) && io_stream_sending(&c->stream))
        check_stall(c, now_us - c->active_us);
}

void client_flush(struct client *c) {
    if (c->flags & CLIENT_CLOSED) return;
    if (unlikely(io_timer_is_set(&c->late_flush))) io_timer_cancel(c->thread->io, &c->late_flush);
    bool closing = c->flags & CLIENT_CLOSE_WHEN_SENT;
    if (unlikely(c->flags & CLIENT_GONE) && !io_stream_sending(&c->stream)) {
        outlet_reset(&c->out);
        if (c->wait == WAIT_CAPACITY) let_go_on(c);
    }
    if (unlikely(closing && c->first == NULL && outlet_waiting(&c->out) == 0 &&
                 !io_stream_sending(&c->stream))) {
        client_close(c, false);
        return;
    }
    outlet_flush(&c->out, &c->stream, !closing && c->wait != WAIT_CAPACITY);
    if (unlikely(may_finish_pipeline(c))) io_stream_recv_resume(&c->stream);
    c->active_us = io_now_us(c->thread->io);
    check_unread(c, c->active_us);
}

static void on_late_flush(struct io_timer *timer) {
    client_flush(LIST_OWNER(timer, struct client, late_flush));
}

static bool drops_input_at_close(const struct client *c) {
    return c->wait >= WAIT_CLIENT_PAUSE;
}

static bool may_need_attempts(const struct client *c) {
    for (const struct request *r = c->first; r; r = r->next)
        if (r->spans || r->flags & REQUEST_RUNS_ALONE) return true;
    return c->flags & CLIENT_DETOURS ||
           (c->first && c->order.flight.effects & (EFFECTS_WRITES | EFFECT(MESSAGE)));
}

/* A client that closes after a pipeline resets the connection at the first reply. Its commands run all the
 * same, also those in the signal queue, or that may need another attempt. A server would drop a held EXEC if
 * its private connection closed. */
static void lose_connection(struct client *c) {
    bool holds_input = c->wait && !drops_input_at_close(c);
    if (!holds_input && !may_need_attempts(c) && !(c->own && c->first)) {
        client_close(c, false);
        return;
    }
    c->flags |= CLIENT_GONE | CLIENT_EOF;
    if (client_blocks(c)) end_blocking(c);
    if (!(c->flags & CLIENT_CLOSED)) client_touch_output(c);
    c->clients->hooks->abandons(c);
}

static void on_sent(struct io_stream *s, size_t bytes, int error) {
    struct client *c = client_of(s);
    if (error) {
        if (!(c->flags & CLIENT_CLOSED)) lose_connection(c);
        return;
    }
    c->thread->stats.bytes_out += bytes;
    c->flags &= ~(uint32_t)CLIENT_SENDS_AHEAD;
    if (outlet_on_sent(&c->out, bytes) || (c->flags & (CLIENT_CLOSE_WHEN_SENT | CLIENT_EOF)))
        client_touch_output(c);
    if (unlikely(c->wait == WAIT_CAPACITY)) let_go_on(c);
}

/* --- who it is --- */

char *client_addr(const struct client *c, bool peer, char *out) {
    struct io_addr addr;
    if (peer ? io_stream_peer(&c->stream, &addr) : io_stream_local(&c->stream, &addr))
        io_addr_text(&addr, out);
    else
        snprintf(out, IO_ADDR_TEXT_MAX, "?:0");
    return out;
}

bool client_needs_auth(const struct client *c) {
    return c->flags & CLIENT_NEEDS_AUTH && !c->clients->is_open;
}

size_t client_bytes(const struct client *c) {
    return sizeof(*c) + c->tail_cap + outlet_waiting(&c->out) + c->queued_bytes +
           fieldsets_bytes(c->fieldsets);
}

bool client_blocks(const struct client *c) {
    if (c->flags & CLIENT_WAITS) return true;
    return c->own && c->first && c->first->spec && c->first->spec->route_kind != ROUTE_KIND_TRANSACTION &&
           c->first->spec->route == ROUTE_PRIVATE;
}

bool client_has_left(const struct client *c) {
    return c->flags & CLIENT_EOF || io_peer_has_hung_up(&c->stream);
}

/* --- opening and closing --- */

static void on_eof(struct io_stream *s, int error) {
    struct client *c = client_of(s);
    c->flags |= CLIENT_EOF;
    if (drops_input_at_close(c))
        client_close(c, false);
    else if (error)
        lose_connection(c);
    else if (client_blocks(c))
        end_blocking(c);
    else if (c->first == NULL && !c->wait)
        client_close(c, true);
    if (c->outage.since_us) client_close(c, true); /* its input is dropped (ordering/outage.h) */
    c->clients->hooks->abandons(c);
}

void client_close(struct client *c, bool after_replies) {
    if (c->flags & CLIENT_CLOSED) return;
    c->flags |= CLIENT_CLOSE_WHEN_SENT;
    if (after_replies) {
        client_touch_output(c);
        return;
    }
    c->flags |= CLIENT_CLOSED;
    c->clients->hooks->leaves(c);
    while (c->first) {
        struct request *r = c->first;
        c->first = r->next;
        r->flags &= (uint16_t)~REQUEST_QUEUED;
        r->client = NULL;
        r->piece = NULL;
        r->done = NULL;
        request_release(c->thread, r);
    }
    c->last = NULL;
    c->flags &= ~(uint32_t)CLIENT_DETOURS;
    list_remove(&c->ready);
    list_remove(&c->dirty);
    io_timer_cancel(c->thread->io, &c->late_flush);
    io_stream_close(&c->stream);
}

static void on_closed(struct io_stream *s) {
    struct client *c = client_of(s);
    list_remove(&c->all);
    c->clients->count--;
    __atomic_sub_fetch(&c->thread->crew->clients, 1, __ATOMIC_RELAXED);
    outlet_deinit(&c->out);
    resp_parser_deinit(&c->parser);
    large_arg_return_all(&c->large_arg); /* the stream wrote into it until now */
    tail_free(c);
    client_names_deinit(&c->names);
    credentials_return(&c->credentials);
    buf_deinit(&c->pushes);
    buf_deinit(&c->order.written);
    fieldsets_destroy(&c->fieldsets);
    mem_free(c->cut_cursors);
    c->magic = 0;
    mem_free_sized(c, sizeof(*c));
}

static const struct io_stream_ops client_ops = {
    .on_recv = on_recv, .on_filled = on_filled, .on_eof = on_eof, .on_sent = on_sent, .on_closed = on_closed};

/* Why a client is not let in; NULL: it is. Servers that listen on loopback alone trust who is there, and so
 * does a proxy without a password. */
static const char *reason_to_refuse(const struct clients *clients, int socket) {
    struct thread *t = clients->thread;
    struct io_addr peer;
    if (__atomic_load_n(&t->crew->clients, __ATOMIC_RELAXED) >=
        resources_clients_max(t, clients->servers->map))
        return "-ERR max number of clients reached\r\n";
    if (!t->conf->protected_mode || !clients->is_open) return NULL;
    if (io_socket_peer(t->io, socket, &peer) && io_addr_is_loopback(&peer)) return NULL;
    return "-DENIED The proxy is running in protected mode because no password is set: only clients of "
           "its own machine are served. Either set one (requirepass), or say 'protected-mode no' if "
           "everybody who can reach this port may read and write everything.\r\n";
}

void client_open(struct clients *clients, int socket, bool encrypted) {
    struct thread *t = clients->thread;
    const char *refusal = reason_to_refuse(clients, socket);
    if (refusal) {
        t->stats.rejected++;
        io_socket_refuse(t->io, socket, refusal, encrypted ? 0 : strlen(refusal));
        return;
    }
    struct client *c = mem_zalloc(sizeof(*c));
    c->magic = MAGIC;
    c->thread = t;
    c->servers = clients->servers;
    c->clients = clients;
    c->id = ++clients->next_id * (unsigned)t->conf->threads + t->index;
    c->created_us = c->active_us = io_now_us(t->io);
    list_init(&c->ready);
    list_init(&c->dirty);
    io_timer_init(&c->late_flush, on_late_flush);
    list_append(&clients->all, &c->all);
    clients->count++;
    __atomic_add_fetch(&t->crew->clients, 1, __ATOMIC_RELAXED);
    t->stats.connections++;
    outlet_init(&c->out, &t->pool, false);
    resp_parser_init(&c->parser);
    clients->hooks->comes(c);
    c->parser.bulk_len_max = (int64_t)t->conf->bulk_len_max;
    io_stream_open_tls(t->io, &c->stream, &client_ops, socket, encrypted ? t->conf->tls.context : NULL);
    struct io_addr addr;
    char host[IO_ADDR_TEXT_MAX];
    if (t->conf->read_policy == READ_CLIENT_ADDRESS && io_stream_peer(&c->stream, &addr))
        c->address_hash = upstream_hash(slice_of(io_addr_host(&addr, host)));
}
