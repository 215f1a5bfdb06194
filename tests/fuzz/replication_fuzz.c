/* Fuzzes what a primary may send to a replica, and a replica to its primary. A whole server runs in the
 * simulator, and one peer sends it the input.
 *
 * The first byte selects the peer's role and opening (an entry of `openings`). The second sets how many
 * bytes it sends at a time. The rest is sent after the opening. The peer then falls silent until it times
 * out, and the server must still serve a client. */
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/io/io_stream.h"
#include "common/io/sim.h"
#include "server/server.h"
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { SERVER_PORT = 7000, PEER_PORT = 7001, SIZE_MAX_BYTES = 8192, PIECES_MAX = 200 };

#define ID      "0123456789012345678901234567890123456789"
#define FULL    "+FULLRESYNC " ID " 100\r\n"
#define NO_DATA "REDIS0011\xff\0\0\0\0\0\0\0\0"

#define TEXT(literal) {literal, sizeof(literal) - 1}

struct opening {
    bool is_primary;   /* the peer is a primary: it answers the handshake, and replies `text` to PSYNC */
    struct slice text; /* a peer that is a replica sends this at once */
};

static const struct opening openings[] = {
    {true, TEXT(FULL "$18\r\n" NO_DATA)},
    {true, TEXT(FULL "$FRAMES\r\nS18\r\n" NO_DATA "E\r\n")},
    {true, TEXT(FULL "$FRAMES\r\nS9\r\nREDIS0011")},
    {true, TEXT(FULL "$FRAMES\r\n")},
    {true, TEXT(FULL "$EOF:" ID "\r\nREDIS0011")},
    {true, TEXT(FULL "$100000\r\nREDIS0011")},
    {true, TEXT(FULL)},
    {true, TEXT("+CONTINUE " ID "\r\n")},
    {true, TEXT("")},
    {false, TEXT("REPLCONF capa eof capa psync2 capa frames\r\nPSYNC ? -1\r\n")},
    {false, TEXT("REPLCONF capa eof capa psync2\r\nPSYNC ? -1\r\n")},
    {false, TEXT("SYNC\r\n")},
    {false, TEXT("REPLCONF rdb-only 1\r\nPSYNC ? -1\r\n")},
    {false, TEXT("")},
};
enum { OPENINGS = sizeof(openings) / sizeof(openings[0]) };

struct harness;

/* One connection with the server. */
struct connection {
    struct harness *harness;
    struct io_stream stream;
    struct buf received;
    size_t read; /* bytes of `received` when the handshake was answered */
    bool open, sending_input;
};

struct harness {
    struct mem_account *outside;
    struct sim_world *sim;
    struct io *io; /* the loop of the peer and the client */
    struct server *server;
    struct io_listener listener;
    const struct opening *opening;
    struct connection peer, client;
    const uint8_t *rest; /* the input that is not sent yet */
    size_t left, piece;
    unsigned pieces;
};

/* --- the server --- */

static void server_runs(void *owner) {
    struct harness *s = owner;
    server_turn(s->server);
    mem_account_enter(s->outside);
}

static void drop_log(void *owner, enum log_level level, const char *line, size_t len) {}

static void start(struct harness *s) {
    static const uint64_t seed = 1;
    char *argv[] = {"--port",
                    "7000",
                    "--dir",
                    "/",
                    "--save",
                    "",
                    "--repl-diskless-sync-delay",
                    "0",
                    "--repl-timeout",
                    "2",
                    "--repl-backlog-size",
                    "16384",
                    "--replicaof",
                    "127.0.0.1 7001"};
    int argc = (int)(sizeof(argv) / sizeof(*argv)) - (s->opening->is_primary ? 0 : 2);
    struct logger log = {.level = LOG_LEVEL_NOTICE, .role = 'M', .sink = drop_log};
    struct server_setup setup = {.world = s->sim, .seed = &seed, .log = &log};
    struct buf message = {0};
    s->server = server_configure(&setup, argc, argv, &message);
    if (s->server == NULL) panic("%s", buf_cstr(&message));
    buf_deinit(&message);
    must(server_start(s->server, &setup));
    sim_set_turn(s->server->io, server_runs, s);
    mem_account_enter(s->outside);
}

static void stop(struct harness *s) {
    sim_set_turn(s->server->io, NULL, NULL);
    system_shutdown(&s->server->system, NULL, SHUTDOWN_NOSAVE | SHUTDOWN_NOW | SHUTDOWN_FORCE);
    while (server_turn(s->server))
        sim_step(s->sim);
    server_destroy(&s->server);
}

static void run_for(struct harness *s, int64_t us) {
    int64_t until_us = sim_now_us(s->sim) + us;
    while (sim_now_us(s->sim) < until_us && sim_step(s->sim)) {
    }
}

/* --- the peer --- */

static struct connection *connection_of(struct io_stream *stream) {
    return LIST_OWNER(stream, struct connection, stream);
}

static void send_bytes(struct connection *t, const void *bytes, size_t len) {
    if (len && t->open && !io_stream_closing(&t->stream) && !io_stream_sending(&t->stream))
        io_stream_send(&t->stream, &(struct iovec){(void *)(uintptr_t)bytes, len}, 1);
}

/* Sends the next piece of the input. */
static void send_next(struct connection *t) {
    struct harness *s = t->harness;
    size_t len = s->left < s->piece ? s->left : s->piece;
    if (!t->sending_input || len == 0) return;
    if (++s->pieces == PIECES_MAX) len = s->left;
    s->rest += len;
    s->left -= len;
    send_bytes(t, s->rest - len, len);
}

static void send_opening(struct connection *t) {
    t->sending_input = true;
    if (t->harness->opening->text.len)
        send_bytes(t, t->harness->opening->text.ptr, t->harness->opening->text.len);
    else
        send_next(t);
}

/* Answers the replica's handshake as a primary would, and replies to PSYNC with the opening. */
static void answer_handshake(struct connection *t) {
    static const char answers[] = "+PONG\r\n+OK\r\n+OK\r\n+OK\r\n";
    if (memmem(t->received.ptr, t->received.len, "PSYNC", 5)) {
        send_opening(t);
    } else if (t->read == 0) {
        t->read = t->received.len;
        send_bytes(t, answers, strlen(answers));
    }
}

static void on_recv(struct io_stream *stream, struct io_buf bytes) {
    struct connection *t = connection_of(stream);
    if (t->received.len < 4096) buf_append(&t->received, bytes.bytes, bytes.len);
    io_buf_return(stream->io, bytes);
    if (t == &t->harness->peer && t->harness->opening->is_primary && !t->sending_input) answer_handshake(t);
}

static void on_sent(struct io_stream *stream, size_t bytes, int error) {
    if (error == 0) send_next(connection_of(stream));
}

static void on_eof(struct io_stream *stream, int error) {
    io_stream_close(stream);
}

static void on_closed(struct io_stream *stream) {
    connection_of(stream)->open = false;
}

static void on_connected(struct io_stream *stream, int error) {
    struct connection *t = connection_of(stream);
    if (error)
        io_stream_close(stream);
    else if (t == &t->harness->peer)
        send_opening(t);
    else
        send_bytes(t, "SET a 1\r\nPING\r\n", 15);
}

static const struct io_stream_ops ops = {.on_connected = on_connected,
                                         .on_recv = on_recv,
                                         .on_sent = on_sent,
                                         .on_eof = on_eof,
                                         .on_closed = on_closed};

/* The server reconnects after each failure. Only its first connection is accepted, and gets the whole
 * input. */
static void on_accept(struct io_listener *listener, int socket) {
    struct harness *s = LIST_OWNER(listener, struct harness, listener);
    if (s->peer.open || s->peer.sending_input) {
        io_socket_refuse(s->io, socket, "", 0);
        return;
    }
    s->peer.open = true;
    io_stream_open(s->io, &s->peer.stream, &ops, socket, false);
}

static void connect_to_server(struct connection *t) {
    struct io_addr addr;
    must(io_addr_parse(&addr, "127.0.0.1", SERVER_PORT));
    t->open = true;
    io_stream_connect(t->harness->io, &t->stream, &ops, &addr, NULL);
}

static void disconnect(struct connection *t) {
    if (t->open && !io_stream_closing(&t->stream)) io_stream_close(&t->stream);
    while (t->open)
        run_for(t->harness, 1000);
    buf_deinit(&t->received);
}

static void peers_run(void *owner) {
    io_turn(((struct harness *)owner)->io, 2000);
}

/* --- an input --- */

static void must_serve(struct harness *s) {
    connect_to_server(&s->client);
    run_for(s, 3000000);
    if (s->client.received.len == 0) panic("a client is not served any more");
    disconnect(&s->client);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size < 2 || size > SIZE_MAX_BYTES) return 0;
    char error[160];
    struct harness *s = mem_zalloc(sizeof(*s));
    s->outside = mem_account_current();
    s->opening = &openings[data[0] % OPENINGS];
    s->piece = data[1] < 200 ? 1u + data[1] * 4u : SIZE_MAX_BYTES;
    s->rest = data + 2;
    s->left = size - 2;
    s->peer.harness = s->client.harness = s;
    s->sim = sim_create(&(struct sim_config){.seed = 1, .job_max_us = 500});
    s->io = io_create(&(struct io_config){.engine = IO_ENGINE_SIM, .world = s->sim}, error);
    sim_set_turn(s->io, peers_run, s);
    if (s->opening->is_primary) {
        struct io_listen_options options = {0};
        must(io_addr_parse(&options.addr, "127.0.0.1", PEER_PORT));
        must(io_listen(s->io, &s->listener, &options, on_accept) == 0);
    }
    start(s);
    if (!s->opening->is_primary) connect_to_server(&s->peer);
    run_for(s, 500000);
    must_serve(s);
    disconnect(&s->peer);
    if (s->opening->is_primary) io_listener_close(&s->listener, NULL);
    stop(s);
    run_for(s, 10000);
    sim_set_turn(s->io, NULL, NULL);
    io_destroy(&s->io);
    sim_destroy(&s->sim);
    mem_free(s);
    return 0;
}
