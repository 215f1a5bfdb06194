/* See clients.h. A hook in the primary notes what becomes of each request. After the primary's turn the model
 * runs the same requests in that order, and so each has its expected reply before the real one arrives.
 *
 * A connection's first request is ECHO with its number, by which the hook knows its session. Connections are
 * kept to the end, because the primary may still run the requests of one that has been closed. */
#include "tests/sim/disk/clients.h"
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/io/io_stream.h"
#include "common/resp/resp_reply.h"
#include "tests/sim/disk/workload.h"
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define REQUESTS_MAX  200 /* of a batch */
#define TURN_US       1000
#define PAUSE_MAX_US  20000 /* between two batches */
#define LEAVE_BATCHES 25    /* a client leaves during one in so many */
#define SHOWN_BYTES   60
#define OBSERVER_RANK HOOK_HOTKEYS_SESSION /* every rank is taken, and this one is not needed */

struct request {
    struct slice line;
    struct buf expected; /* the reply, or with `is_prefix` its beginning */
    bool is_prefix;
};

struct connection {
    struct clients *all;
    struct io_stream stream;
    bool is_open, is_connected;
    int64_t next_us, leave_us; /* when it sends again; when it leaves without its replies, or 0 */
    struct buf lines, out, in;
    struct request requests[REQUESTS_MAX];
    unsigned number, count, modelled, answered;
    uint64_t session_id;    /* in the primary; 0: unknown */
    uint32_t errors_before; /* of that session, when its request began */
    bool is_aborted;
    struct session session; /* in the model */
};

struct event {
    enum { RAN, REFUSED, REFUSED_IN_MULTI, BLOCKED, TIMED_OUT } kind;
    struct connection *connection;
    int64_t now_ms;
    char code[16]; /* of a refusal */
};

struct clients {
    struct world *world;
    struct io *io;
    enum clients_mode mode;
    struct connection **connections; /* owned: all that ever were */
    unsigned count, first_of_primary;
    struct connection *seats[CLIENTS + 1]; /* the last one is the operator's */
    struct buf orders, events;
    unsigned filled;
};

/* --- the model --- */

static struct server *enter_model(const struct clients *all) {
    mem_account_enter(&all->world->model.server->account);
    return all->world->model.server;
}

static void leave_model(const struct clients *all) {
    mem_account_enter(all->world->model.test_account);
}

static void run_in_model(struct connection *c, const struct slice *argv, int argc, struct buf *reply) {
    struct resp_writer *writer = &c->session.reply;
    struct server *model = enter_model(c->all);
    exec_one(model->exec, &c->session, argv, argc, 0);
    leave_model(c->all);
    buf_clear(reply);
    buf_reserve(reply, resp_writer_bytes(writer) + 1); /* outside the model's memory */
    enter_model(c->all);
    resp_writer_move(writer, reply);
    leave_model(c->all);
    if (c->session.flags & SESSION_BLOCKED)
        world_fail(c->all->world, "only the model blocks, for %.*s", (int)argv->len, argv->ptr);
}

static struct request *next_request(struct connection *c) {
    must(c->modelled < c->count);
    return &c->requests[c->modelled];
}

static void run_next(struct connection *c) {
    struct request *r = next_request(c);
    struct slice argv[WORDS_MAX];
    run_in_model(c, argv, workload_split(r->line, argv), &r->expected);
    c->modelled++;
}

static void expect_prefix(struct connection *c, const char *start, const char *code) {
    struct request *r = next_request(c);
    buf_clear(&r->expected);
    buf_printf(&r->expected, "%s%s", start, code);
    r->is_prefix = true;
    c->modelled++;
}

static bool is_exec(const struct request *r) {
    return slice_is(r->line, "exec");
}

static void follow_refusal(struct connection *c, const char *code) {
    if (is_exec(next_request(c))) run_in_model(c, &SLICE("DISCARD"), 1, &next_request(c)->expected);
    c->is_aborted = false;
    expect_prefix(c, "-", code);
}

/* The first key of a blocked command must be missing. */
static void follow_blocking(struct connection *c) {
    struct request *r = next_request(c);
    struct slice argv[WORDS_MAX];
    workload_split(r->line, argv);
    argv[0] = SLICE("EXISTS");
    run_in_model(c, argv, 2, &r->expected);
    if (!slice_is(buf_slice(&r->expected), ":0\r\n"))
        world_fail(c->all->world, "'%.*s' blocks, although its key exists", (int)r->line.len, r->line.ptr);
}

static void follow(struct clients *all, const struct event *o) {
    struct connection *c = o->connection;
    keyspace_set_now(&all->world->model.server->keyspace, o->now_ms);
    if (o->kind == REFUSED_IN_MULTI)
        c->is_aborted = true;
    else if (o->kind == TIMED_OUT)
        expect_prefix(c, "*-1", "");
    else if (o->kind == BLOCKED)
        follow_blocking(c);
    else if (o->kind == REFUSED || c->is_aborted)
        follow_refusal(c, o->kind == REFUSED ? o->code : "EXECABORT");
    else
        run_next(c);
    /* No hook hears of the commands that a transaction queues. */
    while (c->session.flags & SESSION_MULTI && !is_exec(next_request(c)))
        run_next(c);
}

/* --- the hook --- */

static void note(struct clients *all, const struct event *o) {
    struct mem_account *outside = mem_account_enter(all->world->primary.test_account);
    buf_append(&all->events, o, sizeof(*o));
    mem_account_enter(outside);
}

void clients_update_model(struct clients *all) {
    for (size_t at = 0; at < all->events.len && !all->world->failure[0]; at += sizeof(struct event))
        follow(all, (const struct event *)(all->events.ptr + at));
    buf_clear(&all->events);
}

static struct connection *connection_of(struct clients *all, const struct call *call) {
    if (call->flags & (CALL_IN_EXEC | CALL_IN_SCRIPT | CALL_REPLAYED)) return NULL;
    if (call->spec && call->spec->id == CMD_ECHO) {
        int64_t number;
        must(num_parse_int64(call->argv[1].ptr, call->argv[1].len, &number));
        all->connections[number]->session_id = call->session->id;
    }
    for (unsigned i = all->count; i-- > all->first_of_primary && call->session->id;)
        if (all->connections[i]->session_id == call->session->id) return all->connections[i];
    return NULL;
}

/* The primary refuses it if it was delayed, because it could take an element that came after its client left.
 */
static bool is_abandoned_pop(struct connection *c, const struct call *call) {
    return call->spec && call->spec->flags & COMMAND_BLOCKING && call->spec->flags & COMMAND_WRITE &&
           strcmp(call->reply->error_code, "ERR") == 0 && (!c->is_open || io_stream_closing(&c->stream));
}

static void note_call(struct connection *c, const struct call *call, int kind) {
    struct event o = {kind, c, .now_ms = call->now_ms};
    memcpy(o.code, call->reply->error_code, sizeof(o.code));
    if ((kind == REFUSED || kind == REFUSED_IN_MULTI) && !is_abandoned_pop(c, call) &&
        !world_excuses(c->all->world, o.code))
        world_fail(c->all->world, "%.*s gets %s without a reason", (int)call->argv[0].len, call->argv[0].ptr,
                   o.code);
    note(c->all, &o);
}

static void on_start(void *clients, const struct call *call) {
    struct connection *c = connection_of(clients, call);
    if (c) c->errors_before = call->reply->error_count;
}

static void on_finished(void *clients, const struct call *call) {
    struct connection *c = connection_of(clients, call);
    const char *code = call->reply->error_code;
    if (c == NULL || session_is_held(call->session)) return;          /* it was undone, and will run again */
    if (call->spec->id == CMD_EXEC && call->reply_bytes == 0) return; /* on_refused follows */
    bool is_of_disk = call->spec->id == CMD_EXEC
                          ? strcmp(code, "EXECABORT") == 0 && world_excuses(c->all->world, "IOERR")
                          : strcmp(code, "IOERR") == 0 || strcmp(code, "OOM") == 0;
    bool has_failed = call->reply->error_count != c->errors_before && is_of_disk;
    bool has_timed_out = call->flags & CALL_AGAIN && call->reply_bytes == strlen("*-1\r\n");
    note_call(c, call, has_failed ? REFUSED : has_timed_out ? TIMED_OUT : RAN);
}

static void on_refused(void *clients, const struct call *call) {
    struct connection *c = connection_of(clients, call);
    if (c) note_call(c, call, call->session->flags & SESSION_MULTI ? REFUSED_IN_MULTI : REFUSED);
}

static void on_blocked(void *clients, const struct call *call) {
    struct connection *c = connection_of(clients, call);
    if (c) note_call(c, call, BLOCKED);
}

void clients_observe_primary(struct clients *all) {
    all->first_of_primary = all->count;
    exec_remove_hook(all->world->primary.server->exec, OBSERVER_RANK);
    exec_add_hook(all->world->primary.server->exec, &(struct exec_hook){OBSERVER_RANK, all,
                                                                        .on = {[EXEC_STARTS] = on_start,
                                                                               [EXEC_FINISHED] = on_finished,
                                                                               [EXEC_REFUSED] = on_refused,
                                                                               [EXEC_BLOCKS] = on_blocked}});
}

/* --- connections --- */

static bool begins_with(struct slice text, struct slice start) {
    return text.len >= start.len && memcmp(text.ptr, start.ptr, start.len) == 0;
}

static void check_reply(struct connection *c, struct slice reply) {
    must(c->answered < c->count);
    const struct request *r = &c->requests[c->answered++];
    struct slice expected = c->answered <= c->modelled ? buf_slice(&r->expected) : SLICE("");
    if (r->is_prefix ? begins_with(reply, expected) : slice_eq(reply, expected)) return;
    if (slice_is(expected, "+queued\r\n") && begins_with(reply, SLICE("-OOM"))) return; /* EXEC must fail */
    size_t same = 0;
    while (same < MIN(reply.len, expected.len) && reply.ptr[same] == expected.ptr[same])
        same++;
    same -= MIN(same, SHOWN_BYTES / 2);
    struct buf text = {0};
    buf_append_quoted(&text, reply.ptr + same, MIN(reply.len - same, SHOWN_BYTES));
    buf_append_str(&text, " instead of ");
    buf_append_quoted(&text, expected.ptr + same, MIN(expected.len - same, SHOWN_BYTES));
    world_fail(c->all->world, "'%.*s' gets, from byte %zu, %s", (int)MIN(r->line.len, SHOWN_BYTES),
               r->line.ptr, same, buf_cstr(&text));
    if (getenv("TORC_TEST_LOG")) fprintf(stderr, "Its batch:\n%s", buf_cstr(&c->lines));
    buf_deinit(&text);
}

static struct connection *connection_at(struct io_stream *s) {
    return LIST_OWNER(s, struct connection, stream);
}

static void on_connected(struct io_stream *s, int error) {
    connection_at(s)->is_connected = error == 0;
    if (error) io_stream_close(s);
}

static void on_recv(struct io_stream *s, struct io_buf bytes) {
    struct connection *c = connection_at(s);
    buf_append(&c->in, bytes.bytes, bytes.len);
    io_buf_return(s->io, bytes);
    size_t at = 0;
    for (size_t len; resp_scan(&(struct resp_scan){0}, c->in.ptr + at, c->in.len - at, &len) == RESP_OK;
         at += len)
        check_reply(c, (struct slice){c->in.ptr + at, len});
    memmove(c->in.ptr, c->in.ptr + at, c->in.len -= at);
}

static void on_eof(struct io_stream *s, int error) {
    world_fail(connection_at(s)->all->world, "the primary closes a connection");
    io_stream_close(s);
}

static void on_closed(struct io_stream *s) {
    connection_at(s)->is_open = false;
}

static struct connection *open_connection(struct clients *all) {
    static const struct io_stream_ops ops = {
        .on_connected = on_connected, .on_recv = on_recv, .on_eof = on_eof, .on_closed = on_closed};
    struct connection *c = mem_zalloc(sizeof(*c));
    c->all = all;
    c->is_open = true;
    c->number = all->count++;
    all->connections = mem_realloc(all->connections, all->count * sizeof(struct connection *));
    all->connections[c->number] = c;
    struct server *model = enter_model(all);
    session_init(&c->session, all->count, keyspace_database(&model->keyspace, 0), &model->pool, NULL,
                 SESSION_INTERNAL);
    leave_model(all);
    struct io_addr addr;
    char host[32];
    snprintf(host, sizeof(host), "127.0.0.%u", all->world->primary.host);
    must(io_addr_parse(&addr, host, (uint16_t)all->world->primary.port));
    io_stream_connect(all->io, &c->stream, &ops, &addr, NULL);
    return c;
}

static void send_lines(struct connection *c) {
    c->count = c->modelled = c->answered = 0;
    buf_clear(&c->out);
    for (const char *at = buf_cstr(&c->lines); *at; at = strchr(at, '\n') + 1) {
        must(c->count < REQUESTS_MAX);
        struct request *r = &c->requests[c->count++];
        struct slice argv[WORDS_MAX];
        r->line = (struct slice){at, (size_t)(strchr(at, '\n') - at)};
        r->is_prefix = false;
        int argc = workload_split(r->line, argv);
        buf_printf(&c->out, "*%d\r\n", argc);
        for (int i = 0; i < argc; i++)
            buf_printf(&c->out, "$%zu\r\n%.*s\r\n", argv[i].len, (int)argv[i].len, argv[i].ptr);
    }
    io_stream_send(&c->stream, &(struct iovec){c->out.ptr, c->out.len}, 1);
}

static void choose_lines(struct clients *all, struct connection *c, bool is_operator) {
    struct world *w = all->world;
    int64_t now_us = sim_now_us(w->sim);
    c->leave_us = 0;
    if (c->count == 0) {
        buf_printf(&c->lines, "ECHO %u\n", c->number);
    } else if (is_operator) {
        buf_append_slice(&c->lines, buf_slice(&all->orders));
        buf_clear(&all->orders);
    } else if (all->mode == CLIENTS_FILL) {
        unsigned next = all->filled++;
        if (!workload_write_keys(&c->lines, &w->rng, next / WORKLOAD_DATABASES, next % WORKLOAD_DATABASES))
            all->mode = CLIENTS_QUIET;
    } else if (all->mode == CLIENTS_WORK && now_us >= c->next_us) {
        workload_write_batch(&c->lines, &w->rng, w->workload);
        c->next_us = now_us + (int64_t)rng_below(&w->rng, PAUSE_MAX_US);
        if (rng_below(&w->rng, LEAVE_BATCHES) == 0) c->leave_us = c->next_us - PAUSE_MAX_US / 2;
    }
}

static void take_turn(void *clients) {
    struct clients *all = clients;
    io_turn(all->io, TURN_US);
    for (int i = 0; i <= CLIENTS; i++) {
        struct connection *c = all->seats[i];
        if (c == NULL || !c->is_open) {
            all->seats[i] = all->mode == CLIENTS_CLOSED ? NULL : open_connection(all);
        } else if (io_stream_closing(&c->stream)) {
            continue;
        } else if (all->mode == CLIENTS_CLOSED ||
                   (c->leave_us && c->answered < c->count && sim_now_us(all->world->sim) > c->leave_us)) {
            io_stream_close(&c->stream);
        } else if (c->is_connected && c->answered == c->count && !io_stream_sending(&c->stream)) {
            buf_clear(&c->lines);
            choose_lines(all, c, i == CLIENTS);
            if (c->lines.len) send_lines(c);
        }
    }
}

/* --- for the world --- */

struct clients *clients_create(struct world *w, unsigned host) {
    struct clients *all = mem_zalloc(sizeof(*all));
    char error[160];
    all->world = w;
    sim_place(w->sim, host);
    all->io = io_create(&(struct io_config){.engine = IO_ENGINE_SIM, .world = w->sim}, error);
    sim_set_turn(all->io, take_turn, all);
    return all;
}

void clients_destroy(struct clients **clients) {
    struct clients *all = *clients;
    for (unsigned i = 0; i < all->count; i++) {
        struct connection *c = all->connections[i];
        exec_session_gone(enter_model(all)->exec, &c->session);
        session_deinit(&c->session);
        leave_model(all);
        for (unsigned k = 0; k < REQUESTS_MAX; k++)
            buf_deinit(&c->requests[k].expected);
        buf_deinit(&c->lines);
        buf_deinit(&c->out);
        buf_deinit(&c->in);
        mem_free(c);
    }
    io_destroy(&all->io);
    buf_deinit(&all->orders);
    buf_deinit(&all->events);
    mem_free(all->connections);
    mem_free(all);
    *clients = NULL;
}

void clients_set_mode(struct clients *all, enum clients_mode mode) {
    all->mode = mode;
    all->filled = 0;
    if (mode == CLIENTS_CLOSED) buf_clear(&all->orders);
}

bool clients_are_idle(const struct clients *all) {
    for (int i = 0; i <= CLIENTS; i++) {
        const struct connection *c = all->seats[i];
        if (all->mode == CLIENTS_CLOSED ? c != NULL : c == NULL || c->count == 0 || c->answered < c->count)
            return false;
    }
    return all->mode != CLIENTS_FILL && all->orders.len == 0;
}

void clients_order(struct clients *all, const char *lines) {
    buf_append_str(&all->orders, lines);
}
