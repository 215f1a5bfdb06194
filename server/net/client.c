/* A client's life: accepted, served, let go of, freed.
 *
 *      client_open ─► on net.clients ── close (anyone, any time) ─► on net.dying
 *                                                                    │ clients_bury, between batches
 *           freed ◄── on_closed ◄── io_stream_close ◄── lets go of input, subscriptions, transaction
 *
 * Burying waits for the end of a batch, because requests of the batch still name the session. The memory
 * waits for on_closed, because the stream, and a send under way with its chunks, still need it. */
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/protocol/verbs.h"
#include "server/keyspace/request/replies.h"
#include "server/net/net_int.h"
#include <stdio.h>
#include <string.h>

/* --- what the stream tells --- */

static struct client *of_stream(struct io_stream *stream) {
    struct client *c = LIST_OWNER(stream, struct client, stream);
    must(c->magic == CLIENT_MAGIC);
    return c;
}

/* At the first input: the handshake is over, and no command has been parsed. */
static void log_in_by_certificate(struct client *c) {
    struct buf names = {0};
    c->state &= ~(uint32_t)CLIENT_NAMED_BY_CERTIFICATE;
    io_stream_tls_names(&c->stream, (enum io_tls_name)c->net->conf.certificate_user, &names);
    if (names.len)
        acl_login_by_certificate(c->net->parts.acl, &c->session, buf_slice(&names), c->net->keyspace->now_ms);
    buf_deinit(&names);
}

static void on_recv(struct io_stream *stream, struct io_buf buf) {
    struct client *c = of_stream(stream);
    if (unlikely(c->state & (CLIENT_NAMED_BY_CERTIFICATE | CLIENT_IS_OVERDUE))) {
        if (c->state & CLIENT_NAMED_BY_CERTIFICATE) log_in_by_certificate(c);
        if (c->state & CLIENT_IS_OVERDUE) proxies_note_input(c);
    }
    client_received(c, buf);
}

static void on_filled(struct io_stream *stream) {
    client_filled(of_stream(stream));
}

/* The peer may have closed only its sending side: what it asked is still answered. Nobody waits for messages
 * or for a blocked command any more. */
static void on_eof(struct io_stream *stream, int error) {
    struct client *c = of_stream(stream);
    client_input_ended(c);
    if (error) {
        char why[320];
        const char *more = io_stream_tls_error(stream);
        snprintf(why, sizeof(why), "Reading from client: %s%s%s", strerror(error), *more ? ": " : "", more);
        client_failed(c, why);
        return;
    }
    c->state |= CLIENT_EOF;
    const struct exec *x = c->net->exec;
    bool debugs = unlikely(exec_is_listening(x)) && exec_session_has_yielded(x, &c->session);
    /* The proxy has given up the transaction, which must not run after its client's next request. */
    bool is_abandoned = c->session.flags & SESSION_COORDINATES;
    if (is_abandoned || ((client_waits(c) || debugs) && !client_is_served(c)))
        client_close_soon(c, "Client closed connection");
    else
        client_output_ready(c);
}

static void on_sent(struct io_stream *stream, size_t bytes, int error) {
    client_sent(of_stream(stream), bytes, error);
}

static void free_client(struct client *c) {
    client_input_free(c);
    client_output_free(c);
    session_deinit(&c->session);
    client_memory_left(c);
    c->net->client_count--;
    c->magic = 0;
    mem_free_sized(c, sizeof(*c));
}

/* Takes over a client's socket, once the client has been told everything. */
struct client_heir {
    void (*taken)(void *owner, struct io_socket socket);
    void *owner;
    const struct client *client;
    struct client_heir *next;
};

static struct client_heir take_heir(const struct client *c) {
    struct client_heir **at = &c->net->heirs;
    while ((*at)->client != c)
        at = &(*at)->next;
    struct client_heir heir = **at;
    mem_free(*at);
    *at = heir.next;
    return heir;
}

static void on_closed(struct io_stream *stream) {
    struct client *c = of_stream(stream);
    if (unlikely(c->state & CLIENT_HAS_HEIR)) {
        struct client_heir heir = take_heir(c);
        heir.taken(heir.owner, (struct io_socket){-1, NULL});
    }
    free_client(c);
}

static void on_released(struct io_stream *stream, struct io_socket socket) {
    struct client *c = of_stream(stream);
    struct client_heir heir = take_heir(c);
    free_client(c);
    heir.taken(heir.owner, socket);
}

static const struct io_stream_ops stream_ops = {
    .on_recv = on_recv,
    .on_filled = on_filled,
    .on_eof = on_eof,
    .on_sent = on_sent,
    .on_closed = on_closed,
    .on_released = on_released,
};

/* --- what others do with the session --- */

/* See callers.h. */
static void push_caller_token(struct session *s) {
    struct client *c = client_of(s);
    if (c->identity == NULL || c->identity->caller_token == 0) return;
    resp_raw(&s->reply, PUSH_LOGGED, strlen(PUSH_LOGGED));
    resp_int(&s->reply, c->identity->caller_token);
    c->identity->caller_token = 0;
}

static void output_pending(struct session *s) {
    struct client *c = client_of(s);
    if (c->state & CLIENT_CLOSED) return;
    if (unlikely(s->flags & SESSION_PUSHES_WAIT)) {
        push_caller_token(s);
        pubsub_session_deliver(s);
    }
    c->state |= CLIENT_PUSHED;
    client_push_ready(c);
    client_check_output_limit(c);
    client_memory_changed(c);
}

static void close_session(struct session *s, bool after_reply) {
    struct client *c = client_of(s);
    if (after_reply) {
        s->flags |= SESSION_CLOSE_AFTER_REPLY;
        client_output_ready(c);
    } else {
        client_close_soon(c, NULL);
    }
}

/* SESSION_HELD stays until the input is parsed again: requests of the running batch must not overtake those
 * that were refused. */
static void resume(struct session *s) {
    struct client *c = client_of(s);
    session_note_replies(c->net->keyspace, s);
    client_output_ready(c);
    client_input_ready(c);
}

/* Between two requests, a clogged connection gives the rest of its batch back. */
static void check_output_limit(struct session *s) {
    struct client *c = client_of(s);
    client_check_output_limit(c);
    if (exec_running_session(c->net->exec) != s && client_is_clogged(c)) s->flags |= SESSION_HELD;
}

static const struct resp_chunk *unsent_output(struct session *s) {
    return client_of(s)->out_first;
}

const struct session_ops client_session_ops = {.unsent_output = unsent_output,
                                               .visit_postponed_reads = postponed_visit_reads,
                                               .output_pending = output_pending,
                                               .close = close_session,
                                               .resume = resume,
                                               .input_behind = client_input_behind,
                                               .check_output_limit = check_output_limit};

/* --- life --- */

static void note_addresses(struct client *c) {
    struct io_addr addr;
    if (c->session.flags & SESSION_UNIX) return;
    if (io_stream_peer(&c->stream, &addr)) c->peer = io_addr_shorten(&addr);
    if (io_stream_local(&c->stream, &addr)) c->local = io_addr_shorten(&addr);
}

struct session *client_open(struct net *net, int socket, uint64_t session_flags, struct io_tls_context *tls) {
    struct client *c = mem_zalloc(sizeof(*c));
    c->magic = CLIENT_MAGIC;
    c->net = net;
    list_init(&c->input);
    list_init(&c->output);
    list_init(&c->dying);
    list_append(&net->clients, &c->all);
    session_init(&c->session, net->next_id++, keyspace_database(net->keyspace, 0), net->parts.resp_pool,
                 &client_session_ops, session_flags);
    acl_reset_session(net->parts.acl, &c->session);
    clients_by_id_add(&net->by_id, c);
    list_init(&c->by_memory);
    c->created_ms = c->active_ms = net_now_ms(net);
    net->client_count++;
    net->live_count++;
    client_memory_note(c);
    if (tls && net->conf.certificate_user != IO_TLS_NAME_NONE) c->state |= CLIENT_NAMED_BY_CERTIFICATE;
    io_stream_open_tls(net->io, &c->stream, &stream_ops, socket, tls);
    note_addresses(c);
    if (net->conf.tcp_keepalive_s != net->listen_keepalive_s && !(session_flags & SESSION_UNIX))
        io_stream_keepalive(&c->stream, (unsigned)net->conf.tcp_keepalive_s);
    return &c->session;
}

void client_close_soon(struct client *c, const char *why) {
    if ((c->state & CLIENT_CLOSED) || list_linked(&c->dying)) return;
    list_append(&c->net->dying, &c->dying);
    client_memory_leaves(c);
    if (why && c->net->log->level <= LOG_LEVEL_VERBOSE) {
        struct buf line = {0};
        client_describe(c, &line);
        log_verbose(c->net->log, "%s %s", why, buf_cstr(&line));
        buf_deinit(&line);
    }
    c->session.flags |= SESSION_CLOSE_NOW;
}

bool client_is_held_briefly(const struct client *c) {
    const struct session *s = &c->session;
    return !s->marks_errors && (hold_is_brief(c->net->exec, s) || hold_is_backpressure(c->net->exec, s) ||
                                (s->flags & SESSION_HELD && list_linked(&c->input)));
}

/* A proxy closes a connection to give up its requests. */
static bool has_requests_left(const struct client *c) {
    const struct session *s = &c->session;
    return session_uses_headroom(s) && !s->marks_errors &&
           !(s->flags & (SESSION_PROXY | SESSION_COORDINATES | SESSION_PEER)) && client_has_input(c) &&
           client_is_served(c);
}

void client_failed(struct client *c, const char *why) {
    if (!has_requests_left(c) && !(c->state & CLIENT_LOST) && !(c->session.flags & SESSION_LEFT_IN_HOLD) &&
        !client_is_held_briefly(c)) {
        client_close_soon(c, why);
        return;
    }
    c->state |= CLIENT_LOST | CLIENT_EOF;
    client_output_ready(c);
}

static void bury(struct client *c) {
    struct net *net = c->net;
    must(!net->in_batch);
    c->state |= CLIENT_CLOSED;
    net->live_count--;
    list_remove(&c->all);
    clients_by_id_remove(&net->by_id, c);
    list_remove(&c->input);
    list_remove(&c->output);
    proxies_leave(c);
    pubsub_session_gone(net->parts.pubsub, &c->session);
    exec_session_gone(net->exec, &c->session);
    client_free_names(c);
    if (unlikely(c->state & CLIENT_LEAVES))
        io_stream_release(&c->stream);
    else
        io_stream_close(&c->stream);
    /* An argument that the stream was receiving into is no longer written to once it closes, except by an
     * operation already under way: on_closed frees it. */
    if (!(c->state & CLIENT_FILLING)) client_input_free(c);
}

/* One whose script runs on stays until that is over. */
void clients_bury_dying(struct net *net) {
    LIST_FOR(it, tmp, &net->dying) {
        struct client *c = LIST_OWNER(it, struct client, dying);
        if (unlikely(exec_session_has_yielded(net->exec, &c->session))) continue;
        list_remove(&c->dying);
        bury(c);
    }
}

void net_give_away(struct session *s, void (*taken)(void *owner, struct io_socket socket), void *owner) {
    struct client *c = client_of(s);
    if (c->state & CLIENT_HAS_HEIR) return;
    struct client_heir *heir = mem_alloc(sizeof(*heir));
    *heir = (struct client_heir){taken, owner, c, c->net->heirs};
    c->net->heirs = heir;
    c->state |= CLIENT_HAS_HEIR;
    session_close(s, true);
}

uint64_t net_next_session_id(const struct net *net) {
    return net->next_id;
}

void net_session_dismiss(struct session *s) {
    session_close(s, !client_waits(client_of(s)));
}

struct session *net_session_by_id(const struct net *net, uint64_t id) {
    struct client *c = client_by_id(net, (int64_t)id);
    return c ? &c->session : NULL;
}

void net_each_session(struct net *net, void (*visit)(void *arg, struct session *s), void *arg) {
    LIST_FOR(it, tmp, &net->clients) {
        visit(arg, &LIST_OWNER(it, struct client, all)->session);
    }
}

/* --- names --- */

struct client_identity *client_identity_of(struct client *c) {
    if (c->identity == NULL) c->identity = mem_zalloc(sizeof(*c->identity));
    return c->identity;
}

struct client_names *client_names_of(struct client *c) {
    return &client_identity_of(c)->names;
}

const struct client_names *client_names_shown(const struct client *c) {
    static const struct client_names none;
    return c->identity ? &c->identity->names : &none;
}

void client_free_names(struct client *c) {
    if (c->identity == NULL) return;
    client_names_deinit(&c->identity->names);
    mem_free_sized(c->identity, sizeof(*c->identity));
    c->identity = NULL;
}
