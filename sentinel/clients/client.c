/* One client connection. Input is buffered, and each complete command runs at once unless the client is
 * blocked or clogged. Replies collect in the outlet and are sent at the end of the turn.
 *
 * Closing only starts the release of the stream. The client is freed in on_closed, in a later callback, so
 * a command may close any client, including its own. */
#include "sentinel/clients/client.h"
#include "common/acl/user.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/connection/login.h"
#include <stdio.h>

#define MAGIC      0x5e11c11eu
#define IN_MAX     (16u * 1024 * 1024) /* limit of buffered input; no valid request is larger */
#define UNSENT_MAX (32u * 1024 * 1024) /* a client with more unsent output is closed */

static struct client *client_of(struct io_stream *s) {
    struct client *c = LIST_OWNER(s, struct client, stream);
    must(c->magic == MAGIC);
    return c;
}

void client_mark_dirty(struct client *c) {
    if (!list_linked(&c->dirty)) list_append(&c->clients->dirty, &c->dirty);
}

void client_close(struct client *c, bool when_sent) {
    if (c->flags & CLIENT_CLOSED) return;
    if (when_sent && (outlet_waiting(&c->out) || io_stream_sending(&c->stream))) {
        c->flags |= CLIENT_CLOSE_AFTER_REPLY;
        client_mark_dirty(c);
        return;
    }
    c->flags |= CLIENT_CLOSED;
    list_remove(&c->dirty);
    io_stream_close(&c->stream);
}

void client_kill(struct client *c, const struct client *running) {
    if (c == running)
        c->flags |= CLIENT_CLOSE_AFTER_REPLY;
    else
        client_close(c, false);
}

static void on_closed(struct io_stream *s) {
    struct client *c = client_of(s);
    must(c->flags & CLIENT_CLOSED);
    must(c->clients->count > 0);
    c->magic = 0;
    list_remove(&c->all);
    list_remove(&c->dirty);
    c->clients->count--;
    outlet_deinit(&c->out);
    resp_parser_deinit(&c->parser);
    buf_deinit(&c->in);
    buf_deinit(&c->channels);
    buf_deinit(&c->patterns);
    client_names_deinit(&c->names);
    mem_free_sized(c, sizeof(*c));
}

/* --- input --- */

static void run(struct client *c, const struct resp_command *command) {
    must(!(c->flags & (CLIENT_BLOCKED | CLIENT_CLOSED))); /* replies keep the order of the commands */
    struct clients *cs = c->clients;
    struct call call = {.client = c,
                        .argv = command->argv,
                        .argc = (int)command->argc,
                        .reply = &c->out.writer,
                        .owner = cs->owner};
    struct resp_mark begin = resp_mark(call.reply);
    bool skips = c->flags & CLIENT_REPLY_SKIP;
    c->flags &= ~(uint32_t)CLIENT_REPLY_SKIP;
    c->active_us = io_now_us(cs->io);
    snprintf(c->last, sizeof(c->last), "%.*s", slice_shown(command->argv[0]), command->argv[0].ptr);
    cs->commands++;
    c->flags |= CLIENT_RUNNING;
    cs->run(&call);
    c->flags &= ~(uint32_t)CLIENT_RUNNING;
    if (skips || c->flags & CLIENT_REPLY_OFF) resp_truncate(call.reply, begin);
    client_mark_dirty(c);
}

/* A clogged client's input waits until it has read its replies. */
static bool is_clogged(const struct client *c) {
    return !(c->flags & CLIENT_AUTHENTICATED) && outlet_waiting(&c->out) > LOGIN_UNSENT_MAX;
}

static void run_all(struct client *c) {
    size_t at = 0, used = 0;
    enum resp_result result = RESP_MORE;
    while (!(c->flags & (CLIENT_CLOSE_AFTER_REPLY | CLIENT_CLOSED | CLIENT_BLOCKED)) && !is_clogged(c)) {
        struct resp_command command;
        result = resp_parse(&c->parser, &c->clients->arena, c->in.ptr + at, c->in.len - at, &used, &command);
        if (result == RESP_ERR) break;
        at += used;
        if (result == RESP_MORE) break;
        run(c, &command);
    }
    if (result == RESP_ERR) {
        resp_errorf(&c->out.writer, "ERR %s", c->parser.error);
        client_close(c, true);
    }
    must(at <= c->in.len);
    c->in.len -= at;
    if (at && c->in.len) memmove(c->in.ptr, c->in.ptr + at, c->in.len);
    if (c->in.len == 0) buf_recycle(&c->in);
    resp_arena_reset(&c->clients->arena);
    if (c->flags & CLIENT_CLOSED) return;
    if (is_clogged(c)) {
        c->flags |= CLIENT_CLOGGED;
        io_stream_recv_pause(&c->stream);
    } else if (c->flags & CLIENT_CLOGGED) {
        c->flags &= ~(uint32_t)CLIENT_CLOGGED;
        io_stream_recv_resume(&c->stream);
        if (c->flags & CLIENT_EOF) client_close(c, true);
    }
}

void client_block(struct client *c) {
    must(!(c->flags & CLIENT_BLOCKED));
    c->flags |= CLIENT_BLOCKED;
}

void client_unblock(struct client *c) {
    must(c->magic == MAGIC);
    must(c->flags & CLIENT_BLOCKED); /* each deferred command gets exactly one reply */
    c->flags &= ~(uint32_t)CLIENT_BLOCKED;
    client_mark_dirty(c);
    /* A command that blocks may complete before it returns. Its caller then continues with the input. */
    if (!(c->flags & CLIENT_RUNNING)) run_all(c);
}

static void on_recv(struct io_stream *s, struct io_buf buf) {
    struct client *c = client_of(s);
    c->clients->bytes_in += buf.len;
    if (!(c->flags & CLIENT_CLOSE_AFTER_REPLY)) buf_append(&c->in, buf.bytes, buf.len);
    io_buf_return(s->io, buf);
    run_all(c);
    if (c->in.len <= IN_MAX) return;
    log_warning(c->clients->log, "Closing client %llu: its unprocessed input exceeds 16 MiB",
                (unsigned long long)c->id);
    client_close(c, false);
}

static void on_eof(struct io_stream *s, int error) {
    struct client *c = client_of(s);
    c->flags |= CLIENT_EOF;
    if (error || !(c->flags & CLIENT_CLOGGED)) client_close(c, error == 0);
}

/* --- output --- */

void client_flush(struct client *c) {
    if (c->flags & CLIENT_CLOSED) return;
    if (outlet_waiting(&c->out) > UNSENT_MAX) {
        log_warning(c->clients->log,
                    "Closing client %llu: it does not read, and its pending output exceeds 32 MiB",
                    (unsigned long long)c->id);
        client_close(c, false);
        return;
    }
    outlet_flush(&c->out, &c->stream, false);
    if (c->flags & CLIENT_CLOSE_AFTER_REPLY && outlet_waiting(&c->out) == 0) client_close(c, true);
}

void client_check_login_stall(struct client *c, int64_t now_us) {
    if (!is_clogged(c) || c->flags & CLIENT_CLOSED || now_us - c->active_us <= LOGIN_STALL_US) return;
    log_warning(c->clients->log, "Closing client %llu, which has not logged in and does not read",
                (unsigned long long)c->id);
    client_close(c, false);
}

static void on_sent(struct io_stream *s, size_t bytes, int error) {
    struct client *c = client_of(s);
    c->clients->bytes_out += bytes;
    if (error)
        client_close(c, false);
    else if (outlet_on_sent(&c->out, bytes) || c->flags & CLIENT_CLOSE_AFTER_REPLY)
        client_mark_dirty(c);
    if (c->flags & CLIENT_CLOGGED) run_all(c);
}

static const struct io_stream_ops stream_ops = {
    .on_recv = on_recv, .on_eof = on_eof, .on_sent = on_sent, .on_closed = on_closed};

struct client *client_open(struct clients *cs, int socket, struct io_tls_context *tls) {
    struct client *c = mem_zalloc(sizeof(*c));
    c->magic = MAGIC;
    c->clients = cs;
    c->id = ++cs->next_id;
    c->since_us = c->active_us = io_now_us(cs->io);
    outlet_init(&c->out, &cs->pool, false);
    resp_parser_init(&c->parser);
    list_init(&c->dirty);
    list_init(&c->all);
    list_append(&cs->all, &c->all);
    cs->count++;
    cs->connections++;
    io_stream_open_tls(cs->io, &c->stream, &stream_ops, socket, tls);
    return c;
}

static const char *addr_text(const struct client *c, bool peer, char *out) {
    struct io_addr addr;
    bool known = peer ? io_stream_peer(&c->stream, &addr) : io_stream_local(&c->stream, &addr);
    return known ? io_addr_text(&addr, out) : "?:0";
}

static const char *flags_text(const struct client *c) {
    return client_is_subscribed(c) ? "P" : "N";
}

bool client_matches(const struct client *c, const struct client_filter *f) {
    char peer[IO_ADDR_TEXT_MAX], local[IO_ADDR_TEXT_MAX];
    int64_t now_us = io_now_us(c->clients->io);
    struct client_facts facts = {.id = c->id,
                                 .kind = client_is_subscribed(c) ? KIND_PUBSUB : KIND_NORMAL,
                                 .age_s = (now_us - c->since_us) / 1000000,
                                 .idle_s = (now_us - c->active_us) / 1000000,
                                 .user = c->user->name,
                                 .names = &c->names,
                                 .redirects = c->flags & CLIENT_REDIRECTS,
                                 .addr = f->needs_text ? addr_text(c, true, peer) : NULL,
                                 .laddr = f->needs_text ? addr_text(c, false, local) : NULL,
                                 .flags = flags_text(c)};
    return client_filter_matches(f, &facts);
}

void client_describe(const struct client *c, struct buf *out) {
    char peer[IO_ADDR_TEXT_MAX], local[IO_ADDR_TEXT_MAX];
    int64_t now_us = io_now_us(c->clients->io);
    buf_printf(
        out,
        "id=%llu addr=%s laddr=%s fd=%d name=%s age=%lld idle=%lld flags=%s db=0 sub=%u psub=%u ssub=0 "
        "multi=-1 qbuf=%zu qbuf-free=%zu argv-mem=0 multi-mem=0 obl=0 oll=0 omem=%llu events=r cmd=%s "
        "user=%s redir=-1 resp=%d lib-name=%s lib-ver=%s",
        (unsigned long long)c->id, addr_text(c, true, peer), addr_text(c, false, local),
        io_stream_fd(&c->stream), client_name_text(c->names.name),
        (long long)(now_us - c->since_us) / 1000000, (long long)(now_us - c->active_us) / 1000000,
        flags_text(c), c->channel_count, c->pattern_count, c->in.len, c->in.cap - c->in.len,
        (unsigned long long)outlet_waiting(&c->out), c->last[0] ? c->last : "NULL", c->user->name,
        c->out.writer.proto, client_name_text(c->names.lib_name), client_name_text(c->names.lib_ver));
}
