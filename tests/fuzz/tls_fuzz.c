/* Fuzzes a TLS stream with records that are corrupted, split, dropped, repeated or forged.
 *
 *      an OpenSSL client ─► its records ─► altered as the input says ─► our TLS stream, an echo server
 *              ▲                                                                   │
 *              └───────────────────────────────────────────────────────────────────┘
 *
 * An input is one byte for the client's protocol versions, followed by steps (enum step) with their operands.
 * The server must receive a prefix of what the client wrote. If no step did any damage, it must receive and
 * echo all of it. */
#include "common/base/buf.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/base/rng.h"
#include "common/io/io_tls.h"
#include "common/io/sim.h"
#include "tests/unit/support/certificate.h"
#define OPENSSL_API_COMPAT 0x10101000L /* for RAND_METHOD, which makes each input deterministic */
#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { PORT = 7000, SIZE_MAX_BYTES = 1024, WRITES_MAX = 64 * 1024 };
#define HANDSHAKE_TIMEOUT_US 5000000 /* a handshake that takes longer may time out */

enum step {
    STEP_PASS,   /* send the client's pending output */
    STEP_CUT,    /* send only n bytes of it */
    STEP_DAMAGE, /* corrupt one byte of it: position and change */
    STEP_LOSE,   /* drop n bytes of it */
    STEP_AGAIN,  /* send it twice */
    STEP_INVENT, /* send n bytes of the fuzzer's input first */
    STEP_WRITE,  /* the client writes n × 100 bytes */
    STEP_WAIT,   /* wait n milliseconds */
    STEPS
};

struct stage {
    struct sim_world *sim;
    struct io *server_io, *client_io;
    struct io_listener listener;
    struct io_stream server, wire;
    bool server_open, wire_open, up, harmed;
    SSL *client;
    BIO *in, *out;              /* the client's */
    struct buf sending;         /* on the wire */
    struct buf wrote, back;     /* what the client wrote, and the echo it received */
    struct buf received;        /* what the server received */
    struct buf answer, echoing; /* the server's echo: queued, and being sent */
    const uint8_t *rest;
    size_t left;
    int64_t waited_us;
};

static struct io_tls_context *context;
static SSL_CTX *clients;
static struct rng chance;

/* --- deterministic OpenSSL --- */

static int draw(unsigned char *out, int len) {
    for (int i = 0; i < len; i++)
        out[i] = (unsigned char)rng_next(&chance);
    return 1;
}

static int always(void) {
    return 1;
}

static void prepare(void) {
    static const RAND_METHOD method = {.bytes = draw, .pseudorand = draw, .status = always};
    char path[64], error[IO_TLS_ERROR_MAX];
    int fd = memfd_create("certificate", MFD_CLOEXEC);
    FILE *file = fdopen(fd, "w");
    RAND_set_rand_method(&method);
    certificate_write(file);
    fflush(file);
    snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    context = io_tls_context_create(
        &(struct io_tls_settings){.cert_file = path, .key_file = path, .session_caching = true}, error);
    if (context == NULL) panic("%s", error);
    fclose(file);
    clients = SSL_CTX_new(TLS_client_method());
    must(clients != NULL);
}

/* --- the echo server --- */

static struct stage *of_server(struct io_stream *s) {
    return LIST_OWNER(s, struct stage, server);
}

static void answer(struct stage *s) {
    if (s->answer.len == 0 || io_stream_sending(&s->server) || io_stream_closing(&s->server)) return;
    buf_clear(&s->echoing);
    buf_append_slice(&s->echoing, buf_slice(&s->answer));
    buf_clear(&s->answer);
    io_stream_send(&s->server, &(struct iovec){s->echoing.ptr, s->echoing.len}, 1);
}

static void server_recv(struct io_stream *stream, struct io_buf bytes) {
    struct stage *s = of_server(stream);
    buf_append(&s->received, bytes.bytes, bytes.len);
    buf_append(&s->answer, bytes.bytes, bytes.len);
    io_buf_return(stream->io, bytes);
    answer(s);
}

static void server_sent(struct io_stream *stream, size_t bytes, int error) {
    if (error == 0) answer(of_server(stream));
}

static void close_it(struct io_stream *stream, int error) {
    io_stream_close(stream);
}

static void server_closed(struct io_stream *stream) {
    of_server(stream)->server_open = false;
}

static const struct io_stream_ops server_ops = {
    .on_recv = server_recv, .on_sent = server_sent, .on_eof = close_it, .on_closed = server_closed};

static void on_accept(struct io_listener *listener, int socket) {
    struct stage *s = LIST_OWNER(listener, struct stage, listener);
    s->server_open = true;
    io_stream_open_tls(s->server_io, &s->server, &server_ops, socket, context);
}

/* --- the client: OpenSSL on memory, and a plain stream --- */

static struct stage *of_wire(struct io_stream *s) {
    return LIST_OWNER(s, struct stage, wire);
}

static void client_read(struct stage *s) {
    char bytes[4096];
    if (!SSL_is_init_finished(s->client)) (void)SSL_do_handshake(s->client);
    for (int n; SSL_is_init_finished(s->client) && (n = SSL_read(s->client, bytes, sizeof(bytes))) > 0;)
        buf_append(&s->back, bytes, (size_t)n);
}

static void wire_recv(struct io_stream *stream, struct io_buf bytes) {
    struct stage *s = of_wire(stream);
    must(BIO_write(s->in, bytes.bytes, (int)bytes.len) == (int)bytes.len);
    io_buf_return(stream->io, bytes);
    client_read(s);
}

static void wire_connected(struct io_stream *stream, int error) {
    must(error == 0);
    of_wire(stream)->up = true;
}

static void wire_closed(struct io_stream *stream) {
    of_wire(stream)->wire_open = false;
}

static const struct io_stream_ops wire_ops = {
    .on_connected = wire_connected, .on_recv = wire_recv, .on_eof = close_it, .on_closed = wire_closed};

/* --- steps --- */

static void run_for(struct stage *s, int64_t us) {
    sim_run_until(s->sim, sim_now_us(s->sim) + us);
}

static void send_raw(struct stage *s, const void *bytes, size_t len) {
    for (int i = 0; i < 1000 && s->wire_open && io_stream_sending(&s->wire); i++)
        run_for(s, 1000);
    if (len == 0 || !s->wire_open || io_stream_closing(&s->wire) || io_stream_sending(&s->wire)) return;
    buf_clear(&s->sending);
    buf_append(&s->sending, bytes, len);
    io_stream_send(&s->wire, &(struct iovec){s->sending.ptr, s->sending.len}, 1);
}

/* Takes up to `most` bytes of the client's pending output. */
static struct buf take(struct stage *s, size_t most) {
    struct buf text = {0};
    size_t len = BIO_ctrl_pending(s->out);
    if (len > most) len = most;
    buf_reserve(&text, len + 1);
    if (len) must(BIO_read(s->out, text.ptr, (int)len) == (int)len);
    text.len = len;
    return text;
}

static void pass(struct stage *s, size_t most, int times) {
    struct buf text = take(s, most);
    for (; times > 0; times--)
        send_raw(s, text.ptr, text.len);
    buf_deinit(&text);
}

static uint8_t next(struct stage *s) {
    if (s->left == 0) return 0;
    s->left--;
    return *s->rest++;
}

static void damage(struct stage *s) {
    struct buf text = take(s, SIZE_MAX);
    size_t at = next(s);
    char by = (char)next(s);
    if (text.len) text.ptr[at % text.len] ^= by;
    s->harmed |= text.len && by;
    send_raw(s, text.ptr, text.len);
    buf_deinit(&text);
}

static void invent(struct stage *s) {
    size_t len = next(s);
    if (len > s->left) len = s->left;
    send_raw(s, s->rest, len);
    s->harmed |= len > 0;
    s->rest += len;
    s->left -= len;
}

static void write_some(struct stage *s) {
    size_t len = 100u * next(s), from = s->wrote.len;
    if (!SSL_is_init_finished(s->client) || len == 0 || from + len > WRITES_MAX) return;
    for (size_t i = from; i < from + len; i++)
        buf_append_char(&s->wrote, (char)(i * 7 >> 3));
    if (SSL_write(s->client, s->wrote.ptr + from, (int)len) <= 0) s->wrote.len = from;
}

static void do_step(struct stage *s) {
    switch ((enum step)(next(s) % STEPS)) {
    case STEP_PASS: pass(s, SIZE_MAX, 1); break;
    case STEP_CUT: pass(s, next(s), 1); break;
    case STEP_DAMAGE: damage(s); break;
    case STEP_LOSE: {
        struct buf lost = take(s, next(s));
        s->harmed |= lost.len > 0;
        buf_deinit(&lost);
        break;
    }
    case STEP_AGAIN:
        s->harmed |= BIO_ctrl_pending(s->out) > 0;
        pass(s, SIZE_MAX, 2);
        break;
    case STEP_INVENT: invent(s); break;
    case STEP_WRITE: write_some(s); break;
    case STEP_WAIT: {
        int64_t us = 1000 * (int64_t)next(s);
        run_for(s, us);
        s->harmed |= (s->waited_us += us) > HANDSHAKE_TIMEOUT_US;
        break;
    }
    case STEPS: break;
    }
    run_for(s, 3000);
}

/* --- setup and teardown --- */

static void server_runs(void *owner) {
    io_turn(((struct stage *)owner)->server_io, -1);
}

static void client_runs(void *owner) {
    io_turn(((struct stage *)owner)->client_io, -1);
}

static struct io *loop(struct stage *s, void (*turn)(void *owner)) {
    char error[160];
    struct io_config config = {.engine = IO_ENGINE_SIM,
                               .world = s->sim,
                               .recv_buf_bytes = 4096,
                               .recv_bufs_min = 2,
                               .recv_bufs_max = 4};
    struct io *io = io_create(&config, error);
    must(io != NULL);
    sim_set_turn(io, turn, s);
    return io;
}

static void begin(struct stage *s, uint8_t versions) {
    static const int newest[] = {0, TLS1_3_VERSION, TLS1_2_VERSION, TLS1_1_VERSION};
    struct io_listen_options options = {0};
    s->sim = sim_create(&(struct sim_config){.seed = 1, .job_max_us = 500});
    s->server_io = loop(s, server_runs);
    s->client_io = loop(s, client_runs);
    must(io_addr_parse(&options.addr, "127.0.0.1", PORT));
    must(io_listen(s->server_io, &s->listener, &options, on_accept) == 0);
    s->wire_open = true;
    io_stream_connect(s->client_io, &s->wire, &wire_ops, &options.addr, NULL);
    s->client = SSL_new(clients);
    s->in = BIO_new(BIO_s_mem());
    s->out = BIO_new(BIO_s_mem());
    must(s->client && s->in && s->out);
    SSL_set_bio(s->client, s->in, s->out);
    SSL_set_max_proto_version(s->client, newest[versions % 4]);
    SSL_set_connect_state(s->client);
    run_for(s, 3000);
    must(s->up);
    (void)SSL_do_handshake(s->client);
}

static void check(const struct stage *s, bool agreed) {
    if (s->received.len > s->wrote.len || memcmp(s->received.ptr ? s->received.ptr : "",
                                                 s->wrote.ptr ? s->wrote.ptr : "", s->received.len) != 0)
        panic("the server received bytes that the client did not write");
    if (s->harmed || !agreed) return;
    if (s->received.len != s->wrote.len) panic("%zu of %zu bytes came", s->received.len, s->wrote.len);
    if (s->back.len != s->wrote.len || (s->back.len && memcmp(s->back.ptr, s->wrote.ptr, s->back.len) != 0))
        panic("what came back is something else");
}

static void end(struct stage *s) {
    if (s->wire_open && !io_stream_closing(&s->wire)) io_stream_close(&s->wire);
    run_for(s, 20000000); /* longer than a handshake may take */
    must(!s->wire_open && !s->server_open);
    io_listener_close(&s->listener, NULL);
    run_for(s, 10000);
    SSL_free(s->client);
    sim_set_turn(s->server_io, NULL, NULL);
    sim_set_turn(s->client_io, NULL, NULL);
    io_destroy(&s->server_io);
    io_destroy(&s->client_io);
    sim_destroy(&s->sim);
    struct buf *all[] = {&s->sending, &s->wrote, &s->received, &s->answer, &s->echoing, &s->back};
    for (size_t i = 0; i < sizeof(all) / sizeof(*all); i++)
        buf_deinit(all[i]);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size < 2 || size > SIZE_MAX_BYTES) return 0;
    rng_seed(&chance, 1);
    if (context == NULL) prepare();
    rng_seed(&chance, 2);
    struct stage s = {.rest = data + 1, .left = size - 1};
    begin(&s, data[0]);
    while (s.left)
        do_step(&s);
    for (int i = 0; i < 20; i++) { /* flush the remaining output */
        pass(&s, SIZE_MAX, 1);
        run_for(&s, 10000);
    }
    check(&s, SSL_is_init_finished(s.client));
    end(&s);
    return 0;
}
