/* See stand_in.h. */
#include "tests/sim/failover/stand_in.h"
#include "common/base/map.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/base/rng.h"
#include "common/failover/member_state.h"
#include "common/net/outlet.h"
#include "common/protocol/own_requests.h"
#include "common/record/delta.h"
#include "common/resp/resp_parser.h"
#include <stdio.h>

#define BEAT_US 100000

struct excerpt {
    struct buf text;
    struct record record;
};

struct stand_ins {
    struct sim_world *sim;
    struct io *ios[STAND_IN_ZONES];
    unsigned first_host;
    enum stand_in_kind kind;
    struct rng rng;
    struct resp_pool pool;
    struct resp_arena arena;
    struct link servers;
    struct map excerpts; /* by version: those that are the same for all groups with slots */
    unsigned open;       /* listeners and connections */
};

struct stand_in {
    struct stand_in_state state;
    struct stand_ins *all;
    struct link link, connections;
    struct io_listener listener;
    struct io_timer beat;
    const char *group;
    struct stand_in_address members[STAND_IN_ZONES];
    unsigned index, primary;
    char id[RECORD_ID_LEN + 1], run[RECORD_ID_LEN + 1];
    uint64_t deployment, fence;
    struct excerpt own;            /* while its group has no slots */
    const struct excerpt *excerpt; /* `own`, or a shared one */
};

struct connection {
    struct stand_in *server;
    struct link link;
    struct io_stream stream;
    struct outlet out;
    struct buf in;
    struct resp_parser parser;
    bool watches, subscribes;
    uint64_t beats;
};

static uint64_t number_of(struct slice word) {
    uint64_t number = 0;
    must(num_parse_uint64(word.ptr, word.len, &number));
    return number;
}

static void flush(struct connection *c) {
    if (!io_stream_closing(&c->stream)) outlet_flush(&c->out, &c->stream, false);
}

/* --- heartbeats --- */

static void beat(struct connection *c) {
    const struct stand_in_state *s = &c->server->state;
    struct resp_writer *w = &c->out.writer;
    if (!c->watches || io_stream_sending(&c->stream)) return;
    resp_array(w, 14);
    resp_bulk_cstr(w, "BEAT");
    resp_bulk_int(w, (int64_t)++c->beats);
    resp_bulk_cstr(w, s->is_primary ? "primary" : "replica");
    resp_bulk_int(w, (int64_t)s->epoch);
    resp_bulk_int(w, (int64_t)s->version);
    resp_bulk_int(w, 0); /* offset */
    resp_bulk_int(w, 0); /* turn-ms */
    resp_bulk_cstr(w, s->version == 0 ? member_state_name(MEMBER_FREE)
                                      : member_state_name(s->is_primary ? MEMBER_LEADING : MEMBER_FOLLOWING));
    resp_bulk_cstr(w, c->server->run);
    resp_bulk_int(w, 0); /* promised */
    resp_bulk_int(w, !s->is_primary);
    resp_bulk_int(w, MOVE_SUPPORTED);
    resp_bulk_int(w, 1); /* pins */
    resp_bulk_int(w, 1); /* zones */
    flush(c);
}

static void beat_all(struct stand_in *s) {
    LIST_FOR(at, next, &s->connections) {
        beat(LIST_OWNER(at, struct connection, link));
    }
}

static void on_beat(struct io_timer *timer) {
    struct stand_in *s = LIST_OWNER(timer, struct stand_in, beat);
    beat_all(s);
    io_timer_set(s->listener.io, timer, io_now_us(s->listener.io) + BEAT_US);
}

/* --- the record --- */

static void excerpt_deinit(struct excerpt *e) {
    buf_deinit(&e->text);
    record_deinit(&e->record);
}

static struct slice key_of(const uint64_t *version) {
    return (struct slice){(const char *)version, sizeof(*version)};
}

static const struct record_group *group_in(const struct stand_in *s, const struct excerpt *e) {
    return record_group(&e->record, slice_of(s->group));
}

/* Returns NULL if `sent` is a delta that does not fit. */
static const struct excerpt *read_excerpt(struct stand_in *s, struct slice sent, uint64_t version) {
    struct excerpt *shared = map_get(&s->all->excerpts, key_of(&version)), read = {0};
    struct buf error = {0};
    bool is_delta = record_delta_version(sent) != 0, had_slots = s->excerpt != &s->own;
    must(!is_delta || s->all->kind != STAND_IN_OLDER);
    if (is_delta && s->all->kind == STAND_IN_MISFIT) return NULL;
    if (shared && (is_delta ? had_slots : sent.len == shared->text.len && group_in(s, shared))) return shared;
    if (!is_delta) {
        buf_append_slice(&read.text, sent);
    } else if (!record_delta_apply(buf_slice(&s->excerpt->text), sent, &read.text)) {
        buf_deinit(&read.text);
        return NULL;
    }
    must(record_parse(&read.record, buf_slice(&read.text), &error));
    excerpt_deinit(&s->own);
    s->own = read;
    if (shared || group_in(s, &read)->slots == 0) return &s->own;
    shared = mem_alloc(sizeof(*shared));
    *shared = read;
    s->own = (struct excerpt){0};
    map_put(&s->all->excerpts, key_of(&version), shared);
    return shared;
}

static void adopt(struct stand_in *s, struct resp_writer *w, struct slice id, struct slice sent) {
    uint64_t version = record_delta_version(sent) ? record_delta_version(sent) : record_version(sent);
    s->state.records++;
    s->state.record_bytes += sent.len;
    if (version > s->state.version) {
        const struct excerpt *e = read_excerpt(s, sent, version);
        if (e == NULL) {
            resp_error(w, RECORD_DELTA_MISFIT);
            return;
        }
        const struct record_group *g = group_in(s, e);
        s->excerpt = e;
        s->deployment = e->record.deployment;
        memcpy(s->id, id.ptr, RECORD_ID_LEN);
        for (unsigned i = 0; i < STAND_IN_ZONES; i++)
            if (s->members[i].port == record_primary(g)->port) s->primary = i;
        s->state.version = version;
        s->state.epoch = g->epoch;
        s->state.is_primary = s->primary == s->index;
        beat_all(s);
    }
    resp_ok(w);
}

/* --- commands --- */

static void put_field(struct resp_writer *w, const char *name, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));
static void put_field(struct resp_writer *w, const char *name, const char *fmt, ...) {
    char text[64];
    va_list args;
    va_start(args, fmt);
    vsnprintf(text, sizeof(text), fmt, args);
    va_end(args);
    resp_bulk_cstr(w, name);
    resp_bulk_cstr(w, text);
}

static void reply_status(const struct stand_in *s, struct resp_writer *w) {
    bool is_older = s->all->kind == STAND_IN_OLDER;
    resp_array(w, is_older ? 2 * 9 : 2 * 11);
    put_field(w, "member-id", "%s", s->id);
    put_field(w, "version", "%llu", (unsigned long long)s->state.version);
    put_field(w, "epoch", "%llu", (unsigned long long)s->state.epoch);
    put_field(w, "role", "%s", s->state.is_primary ? "primary" : "replica");
    put_field(w, "run-id", "%s", s->run);
    put_field(w, "deployment", "%016llx", (unsigned long long)s->deployment);
    put_field(w, "cluster", "1");
    put_field(w, "generation", "0-0");
    put_field(w, "backup", "0");
    if (is_older) return;
    put_field(w, "deltas", "1");
    put_field(w, "failure-reports", "1");
}

static void reply_info(const struct stand_in *s, struct resp_writer *w) {
    const struct stand_in_address *primary = &s->members[s->primary];
    struct buf text = {0};
    buf_printf(&text, "run_id:%s\r\navailability_zone:zone-%u\r\nrole:%s\r\n", s->run,
               s->members[s->index].host - s->all->first_host, s->state.is_primary ? "master" : "slave");
    if (!s->state.is_primary)
        buf_printf(&text, "master_host:127.0.0.%u\r\nmaster_port:%d\r\nmaster_link_status:up\r\n",
                   primary->host, primary->port);
    for (unsigned i = 0, n = 0; s->state.is_primary && i < STAND_IN_ZONES; i++)
        if (i != s->index)
            buf_printf(&text, "slave%u:ip=127.0.0.%u,port=%d\r\n", n++, s->members[i].host,
                       s->members[i].port);
    resp_bulk_slice(w, buf_slice(&text));
    buf_deinit(&text);
}

static void run_guard(struct connection *c, const struct slice *argv, unsigned argc) {
    struct stand_in *s = c->server;
    struct resp_writer *w = &c->out.writer;
    if (slice_is(argv[1], "status")) {
        reply_status(s, w);
    } else if (slice_is(argv[1], "adopt")) {
        adopt(s, w, argv[2], argv[3]);
    } else if (slice_is(argv[1], "watch")) {
        c->watches = true;
        beat(c);
    } else if (slice_is(argv[1], "refuse")) {
        if (number_of(argv[3]) > s->fence) s->fence = number_of(argv[3]);
        resp_array(w, 2);
        resp_int(w, (int64_t)s->fence);
        resp_int(w, 400); /* milliseconds since it last heard the primary */
    } else if (slice_is(argv[1], "detach")) {
        resp_array(w, 4);
        resp_int(w, (int64_t)s->state.epoch);
        resp_int(w, 0); /* offset */
        resp_int(w, 1); /* its data is complete */
        resp_bulk_cstr(w, s->run);
    } else if (slice_is(argv[1], "sync")) { /* it always has the sentinel's users */
        const struct slice fields[] = {argv[3],       argv[4],    SLICE(""), SLICE("stored"),
                                       SLICE("idle"), SLICE("0"), SLICE("")};
        resp_bulk_array(w, fields, 7);
    } else {
        must(slice_is(argv[1], "probe") ? argc == 2 || s->all->kind != STAND_IN_OLDER
                                        : slice_is(argv[1], "backup"));
        resp_ok(w);
    }
}

static void publish(struct stand_in *s, const struct slice *argv) {
    LIST_FOR(at, next, &s->connections) {
        struct connection *to = LIST_OWNER(at, struct connection, link);
        if (!to->subscribes) continue;
        resp_bulk_array(&to->out.writer, (struct slice[]){SLICE("message"), argv[1], argv[2]}, 3);
        flush(to);
    }
}

static void run(struct connection *c, const struct resp_command *command) {
    const struct slice *argv = command->argv;
    struct resp_writer *w = &c->out.writer;
    if (c->watches) return; /* the answer to a heartbeat */
    if (slice_is(argv[0], "guard")) {
        run_guard(c, argv, (unsigned)command->argc);
    } else if (slice_is(argv[0], "ping")) {
        resp_simple(w, "PONG");
    } else if (slice_is(argv[0], "info")) {
        reply_info(c->server, w);
    } else if (slice_is(argv[0], "publish")) {
        publish(c->server, argv);
        resp_int(w, 3);
    } else if (slice_is(argv[0], "cluster")) { /* DELIVER */
        c->server->state.messages += command->argc > 2 && !slice_eq(argv[2], SLICE(HELLO_CHANNEL));
        resp_int(w, 0);
    } else {
        c->subscribes |= slice_is(argv[0], "subscribe");
        resp_ok(w);
    }
}

/* --- connections --- */

static void on_recv(struct io_stream *stream, struct io_buf buf) {
    struct connection *c = LIST_OWNER(stream, struct connection, stream);
    struct resp_arena *arena = &c->server->all->arena;
    struct resp_command command;
    size_t at = 0;
    buf_append(&c->in, buf.bytes, buf.len);
    io_buf_return(stream->io, buf);
    for (enum resp_result result = RESP_OK; result != RESP_MORE;) {
        size_t consumed = 0;
        result = resp_parse(&c->parser, arena, c->in.ptr + at, c->in.len - at, &consumed, &command);
        must(result == RESP_OK || result == RESP_MORE);
        at += consumed;
        if (result == RESP_OK) run(c, &command);
    }
    resp_arena_reset(arena);
    if (at) memmove(c->in.ptr, c->in.ptr + at, c->in.len -= at);
    if (c->in.len == 0 && at > 4096) buf_deinit(&c->in);
    flush(c);
}

static void on_eof(struct io_stream *stream, int error) {
    if (!io_stream_closing(stream)) io_stream_close(stream);
}

static void on_sent(struct io_stream *stream, size_t bytes, int error) {
    struct connection *c = LIST_OWNER(stream, struct connection, stream);
    if (error)
        on_eof(stream, error);
    else if (outlet_on_sent(&c->out, bytes) || outlet_waiting(&c->out))
        flush(c);
}

static void on_closed(struct io_stream *stream) {
    struct connection *c = LIST_OWNER(stream, struct connection, stream);
    c->server->all->open--;
    list_remove(&c->link);
    outlet_deinit(&c->out);
    buf_deinit(&c->in);
    resp_parser_deinit(&c->parser);
    mem_free(c);
}

static void on_accept(struct io_listener *l, int socket) {
    static const struct io_stream_ops ops = {
        .on_recv = on_recv, .on_eof = on_eof, .on_sent = on_sent, .on_closed = on_closed};
    struct connection *c = mem_zalloc(sizeof(*c));
    c->server = LIST_OWNER(l, struct stand_in, listener);
    c->server->all->open++;
    list_append(&c->server->connections, &c->link);
    outlet_init(&c->out, &c->server->all->pool, false);
    resp_parser_init(&c->parser);
    io_stream_open(l->io, &c->stream, &ops, socket, false);
}

/* --- start and end --- */

static void turn(void *io) {
    io_turn(io, -1);
}

struct stand_ins *stand_ins_create(struct sim_world *sim, unsigned first_host, enum stand_in_kind kind) {
    struct stand_ins *all = mem_zalloc(sizeof(*all));
    char error[160];
    all->sim = sim;
    all->first_host = first_host;
    all->kind = kind;
    rng_seed(&all->rng, 1);
    resp_pool_init(&all->pool);
    resp_arena_init(&all->arena);
    list_init(&all->servers);
    map_init(&all->excerpts, 1);
    for (unsigned i = 0; i < STAND_IN_ZONES; i++) {
        sim_place(sim, first_host + i);
        all->ios[i] = io_create(&(struct io_config){.engine = IO_ENGINE_SIM, .world = sim}, error);
        sim_set_turn(all->ios[i], turn, all->ios[i]);
    }
    return all;
}

const struct stand_in_state *stand_ins_add(struct stand_ins *all, const char *group,
                                           const struct stand_in_address *members, unsigned index) {
    struct stand_in *s = mem_zalloc(sizeof(*s));
    struct io *io = all->ios[members[index].host - all->first_host];
    struct io_listen_options options = {0};
    *s = (struct stand_in){
        .state.is_primary = index == 0, .all = all, .group = group, .index = index, .excerpt = &s->own};
    memcpy(s->members, members, sizeof(s->members));
    rng_hex(&all->rng, s->run, RECORD_ID_LEN);
    list_init(&s->connections);
    list_append(&all->servers, &s->link);
    must(io_addr_parse(&options.addr, "0.0.0.0", (uint16_t)members[index].port));
    must(io_listen(io, &s->listener, &options, on_accept) == 0);
    all->open++;
    io_timer_init(&s->beat, on_beat);
    io_timer_set(io, &s->beat, sim_now_us(all->sim) + (int64_t)rng_below(&all->rng, BEAT_US));
    return &s->state;
}

static void on_listener_closed(struct io_listener *l) {
    LIST_OWNER(l, struct stand_in, listener)->all->open--;
}

void stand_ins_destroy(struct stand_ins **stand_ins) {
    struct stand_ins *all = *stand_ins;
    *stand_ins = NULL;
    LIST_FOR(at, next, &all->servers) {
        struct stand_in *s = LIST_OWNER(at, struct stand_in, link);
        io_timer_cancel(s->listener.io, &s->beat);
        io_listener_close(&s->listener, on_listener_closed);
        LIST_FOR(it, after, &s->connections) {
            on_eof(&LIST_OWNER(it, struct connection, link)->stream, 0);
        }
    }
    while (all->open)
        must(sim_step(all->sim));
    LIST_FOR(at, next, &all->servers) {
        struct stand_in *s = LIST_OWNER(at, struct stand_in, link);
        excerpt_deinit(&s->own);
        mem_free(s);
    }
    struct slice version;
    void *excerpt;
    for (size_t cursor = 0; map_next(&all->excerpts, &cursor, &version, &excerpt);) {
        excerpt_deinit(excerpt);
        mem_free(excerpt);
    }
    map_deinit(&all->excerpts);
    for (unsigned i = 0; i < STAND_IN_ZONES; i++)
        io_destroy(&all->ios[i]);
    resp_arena_deinit(&all->arena);
    resp_pool_deinit(&all->pool);
    mem_free(all);
}
