/* Simulates many servers for sentinels to monitor, in one process. Each group is a primary and a replica. All
 * share one port, and each has its own loopback address (127.1.0.1, 127.1.0.2, …).
 *
 *      connection ─► its local address selects the server ─► PING, INFO, GUARD … answered like torc-server
 *      every 10 ms, a tenth of all watching connections get their BEAT
 *
 * The benchmark thus measures the sentinel's cost alone, without that of real servers. */
#include "common/base/mem.h"
#include "common/failover/member_state.h"
#include "common/io/io_stream.h"
#include "common/net/outlet.h"
#include "common/record/record.h"
#include "common/resp/resp_parser.h"

#include <arpa/inet.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PHASES  10
#define STEP_US 10000

struct host { /* one server */
    char address[16], run[41], member[RECORD_ID_LEN + 1], group[RECORD_NAME_MAX + 1];
    uint64_t epoch, version;
    bool is_primary, managed;
    struct buf bootstrap;
};

struct crowd {
    struct io *io;
    struct resp_pool pool;
    struct resp_arena arena;
    struct io_listener door;
    struct io_timer step;
    struct link all;
    struct host *hosts;
    unsigned count, phase, port;
    bool stop;
};

struct connection {
    struct io_stream stream;
    struct crowd *crowd;
    struct link all;
    struct host *host;
    struct resp_parser parser;
    struct outlet out;
    struct buf in;
    uint64_t beats;
    bool watches, listens;
};

static void flush(struct connection *c) {
    outlet_flush(&c->out, &c->stream, false);
}

/* --- replies --- */

static void put_info(const struct connection *c, struct resp_writer *w) {
    const struct host *h = c->host;
    unsigned index = (unsigned)(h - c->crowd->hosts), other = index ^ 1u;
    struct buf text = {0};
    buf_printf(&text, "# Server\r\nrun_id:%s\r\n# Replication\r\nrole:%s\r\n", h->run,
               h->is_primary ? "master" : "slave");
    if (h->is_primary)
        buf_printf(&text, "connected_slaves:1\r\nslave0:ip=%s,port=%u,state=online,offset=1,lag=0\r\n",
                   c->crowd->hosts[other].address, c->crowd->port);
    else
        buf_printf(&text,
                   "master_host:%s\r\nmaster_port:%u\r\nmaster_link_status:up\r\nslave_priority:100\r\n",
                   c->crowd->hosts[other].address, c->crowd->port);
    resp_bulk_slice(w, buf_slice(&text));
    buf_deinit(&text);
}

static void adopt(struct host *h, struct slice id, struct slice text) {
    struct record r = {0};
    struct buf error = {0};
    if (record_parse(&r, text, &error) && r.version > h->version) {
        const struct record_group *g = record_group_of(&r, id);
        memcpy(h->member, id.ptr, RECORD_ID_LEN);
        h->version = r.version;
        h->managed = true;
        if (g) {
            h->epoch = g->epoch;
            h->is_primary = strcmp(g->primary, h->member) == 0;
            memcpy(h->group, g->name, sizeof(h->group));
        }
    }
    record_deinit(&r);
    buf_deinit(&error);
}

static void guard(struct connection *c, const struct resp_command *command) {
    struct host *h = c->host;
    struct resp_writer *w = &c->out.writer;
    struct slice word = command->argv[1];
    if (slice_is(word, "status")) {
        resp_array(w, 4);
        resp_bulk_cstr(w, "member-id");
        resp_bulk_cstr(w, h->member);
        resp_bulk_cstr(w, "run-id");
        resp_bulk_cstr(w, h->run);
    } else if (slice_is(word, "adopt") && command->argc == 4) {
        adopt(h, command->argv[2], command->argv[3]);
        resp_ok(w);
    } else if (slice_is(word, "found") && command->argc == 3) {
        if (h->bootstrap.len == 0) buf_append_slice(&h->bootstrap, command->argv[2]);
        resp_bulk_slice(w, buf_slice(&h->bootstrap));
    } else {
        c->watches = slice_is(word, "watch");
        resp_ok(w);
    }
}

static void tell_listeners(struct connection *from, struct slice channel, struct slice message) {
    LIST_FOR(at, next, &from->crowd->all) {
        struct connection *c = LIST_OWNER(at, struct connection, all);
        if (!c->listens || c->host != from->host) continue;
        resp_array(&c->out.writer, 3);
        resp_bulk_cstr(&c->out.writer, "message");
        resp_bulk_slice(&c->out.writer, channel);
        resp_bulk_slice(&c->out.writer, message);
        flush(c);
    }
}

static void run(struct connection *c, const struct resp_command *command) {
    struct resp_writer *w = &c->out.writer;
    struct slice word = command->argv[0];
    if (c->watches) return; /* RENEWED, SEEN, REFUSED */
    if (slice_is(word, "ping")) {
        resp_simple(w, "PONG");
    } else if (slice_is(word, "info")) {
        put_info(c, w);
    } else if (slice_is(word, "guard") && command->argc > 1) {
        guard(c, command);
    } else if (slice_is(word, "subscribe")) {
        c->listens = true;
        resp_array(w, 3);
        resp_bulk_cstr(w, "subscribe");
        resp_bulk_slice(w, command->argv[1]);
        resp_int(w, 1);
    } else if (slice_is(word, "publish")) {
        tell_listeners(c, command->argv[1], command->argv[2]);
        resp_int(w, 1);
    } else {
        resp_ok(w);
    }
}

static void beat(struct connection *c) {
    const struct host *h = c->host;
    struct resp_writer *w = &c->out.writer;
    resp_array(w, 9);
    resp_bulk_cstr(w, "BEAT");
    resp_bulk_int(w, (int64_t)++c->beats);
    resp_bulk_cstr(w, h->is_primary ? "primary" : "replica");
    resp_bulk_int(w, (int64_t)h->epoch);
    resp_bulk_int(w, (int64_t)h->version);
    resp_bulk_int(w, 1);
    resp_bulk_int(w, 0);
    resp_bulk_cstr(w, member_state_name(!h->managed     ? MEMBER_FREE
                                        : h->is_primary ? MEMBER_LEADING
                                                        : MEMBER_FOLLOWING));
    resp_bulk_cstr(w, h->run);
    flush(c);
}

static void on_step(struct io_timer *timer) {
    struct crowd *crowd = LIST_OWNER(timer, struct crowd, step);
    crowd->phase = (crowd->phase + 1) % PHASES;
    LIST_FOR(at, next, &crowd->all) {
        struct connection *c = LIST_OWNER(at, struct connection, all);
        if (c->watches && (unsigned)(c->host - crowd->hosts) % PHASES == crowd->phase) beat(c);
    }
    io_timer_set(crowd->io, timer, timer->due_us + STEP_US);
}

/* --- connections --- */

static void on_recv(struct io_stream *s, struct io_buf buf) {
    struct connection *c = LIST_OWNER(s, struct connection, stream);
    struct resp_command command;
    size_t at = 0, used = 0;
    enum resp_result result;
    buf_append(&c->in, buf.bytes, buf.len);
    io_buf_return(s->io, buf);
    while ((result = resp_parse(&c->parser, &c->crowd->arena, c->in.ptr + at, c->in.len - at, &used,
                                &command)) == RESP_OK) {
        at += used;
        run(c, &command);
    }
    at += result == RESP_MORE ? used : 0;
    c->in.len -= at;
    if (at && c->in.len) memmove(c->in.ptr, c->in.ptr + at, c->in.len);
    resp_arena_reset(&c->crowd->arena);
    flush(c);
}

static void on_sent(struct io_stream *s, size_t bytes, int error) {
    struct connection *c = LIST_OWNER(s, struct connection, stream);
    if (error)
        io_stream_close(s);
    else if (outlet_on_sent(&c->out, bytes))
        flush(c);
}

static void on_eof(struct io_stream *s, int error) {
    io_stream_close(s);
}

static void on_closed(struct io_stream *s) {
    struct connection *c = LIST_OWNER(s, struct connection, stream);
    list_remove(&c->all);
    outlet_deinit(&c->out);
    resp_parser_deinit(&c->parser);
    buf_deinit(&c->in);
    mem_free_sized(c, sizeof *c);
}

static const struct io_stream_ops ops = {
    .on_recv = on_recv, .on_sent = on_sent, .on_eof = on_eof, .on_closed = on_closed};

static void on_accept(struct io_listener *l, int socket) {
    struct crowd *crowd = LIST_OWNER(l, struct crowd, door);
    struct connection *c = mem_zalloc(sizeof *c);
    struct io_addr local;
    c->crowd = crowd;
    outlet_init(&c->out, &crowd->pool, false);
    resp_parser_init(&c->parser);
    list_init(&c->all);
    list_append(&crowd->all, &c->all);
    io_stream_open(crowd->io, &c->stream, &ops, socket, false);
    unsigned index = 0;
    if (io_stream_local(&c->stream, &local))
        index = ntohl(((const struct sockaddr_in *)&local.sa)->sin_addr.s_addr) - 0x7f010001u;
    c->host = &crowd->hosts[index < crowd->count ? index : 0];
}

static void on_signal(void *owner, int signo) {
    ((struct crowd *)owner)->stop = true;
}

static void make_hosts(struct crowd *crowd) {
    crowd->hosts = mem_zalloc(crowd->count * sizeof(*crowd->hosts));
    for (unsigned i = 0; i < crowd->count; i++) {
        struct host *h = &crowd->hosts[i];
        unsigned ip = 0x7f010001u + i;
        snprintf(h->address, sizeof(h->address), "%u.%u.%u.%u", ip >> 24, ip >> 16 & 255, ip >> 8 & 255,
                 ip & 255);
        snprintf(h->run, sizeof(h->run), "%040x", i + 1);
        h->is_primary = i % 2 == 0;
    }
}

int main(int argc, char **argv) {
    if (argc != 3) {
        fputs("Usage: crowd PORT GROUPS\n", stderr);
        return 2;
    }
    char error[160];
    struct io_listen_options options = {.backlog = 4096};
    struct crowd crowd = {.io = io_create(NULL, error),
                          .port = (unsigned)strtoul(argv[1], NULL, 10),
                          .count = 2 * (unsigned)strtoul(argv[2], NULL, 10)};
    if (crowd.io == NULL || crowd.count == 0) return 1;
    signal(SIGPIPE, SIG_IGN);
    resp_pool_init(&crowd.pool);
    resp_arena_init(&crowd.arena);
    list_init(&crowd.all);
    make_hosts(&crowd);
    io_addr_parse(&options.addr, "*", (uint16_t)crowd.port);
    int failed = io_listen(crowd.io, &crowd.door, &options, on_accept);
    if (failed) {
        fprintf(stderr, "cannot listen: %s\n", strerror(failed));
        return 1;
    }
    io_signal_watch(crowd.io, SIGTERM, on_signal, &crowd);
    io_timer_init(&crowd.step, on_step);
    io_timer_set(crowd.io, &crowd.step, io_now_us(crowd.io) + STEP_US);
    while (!crowd.stop)
        io_turn(crowd.io, -1);
    return 0;
}
