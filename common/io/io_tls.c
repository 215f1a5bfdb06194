/* TLS streams (see io_tls.h).
 *
 * The user's stream, the "front", has only the state bits that the io_stream functions test, and does no I/O
 * itself. Behind it is a `struct io_tls` with the socket's stream, the "wire", and OpenSSL's state, which
 * reads and writes memory (io_tls_bio.h):
 *
 *      wire.on_recv ─► bio ─► SSL_read ─► on_recv, or the buffer given to io_stream_recv_into
 *      io_stream_send ─► SSL_write ─► bio ─► wire, a piece at a time ─► … ─► on_sent
 *
 * Each step of the handshake runs on a helper thread, which owns the SSL object meanwhile (WORKING). Bytes
 * that arrive during a step wait in `early`. Closing the front closes the wire, and everything is freed when
 * both the wire and the helper have finished.
 *
 * Where the context allows plaintext, a client whose first byte does not begin a handshake is ESTABLISHED
 * without an SSL object, and its bytes pass through the bio unchanged. */
#include "common/io/io_tls.h"
#include "common/base/buf.h"
#include "common/base/panic.h"
#include "common/io/io_tls_bio.h"
#include "common/io/io_tls_int.h"
#include <errno.h>
#include <openssl/err.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#define HANDSHAKE_US 10000000    /* time that a peer has for the handshake */
#define CREDIT_US    50000000    /* longest extension for time spent waiting for our helpers */
#define PIECE_BYTES  (64 * 1024) /* encrypted ahead of the wire */
#define RECORD_BYTES SSL3_RT_MAX_PLAIN_LENGTH
#define STARVED_US   1000
#define AHEAD_BYTES  (128 * 1024) /* unread input, several records, at which the wire is paused */

enum {
    WORKING = 1 << 0, /* a helper thread owns the SSL object */
    ESTABLISHED = 1 << 1,
    WIRE_EOF = 1 << 2,         /* FIN or an error: no more input will arrive */
    FAILED = 1 << 3,           /* the handshake failed; reported once the alert is sent */
    WIRE_CLOSED = 1 << 4,      /* the wire is closed */
    SHUTDOWN_PENDING = 1 << 5, /* send FIN once all output is sent */
    RELEASE_PENDING = 1 << 6,  /* hand the stream to another loop once all output is sent */
    REPORTED = 1 << 7,         /* the failure has been reported to the user */
    EVICTED = 1 << 8,          /* the oldest of too many handshakes */
    UNWRITABLE = 1 << 9,       /* nothing more can be encrypted: sends fail */
};

struct io_tls {
    struct io_stream wire;
    struct io_stream *front; /* borrowed until on_closed */
    struct io_tls_context *context;
    SSL *ssl; /* NULL until the first step of the handshake: a silent peer costs little */
    struct io_tls_bio bio;
    uint32_t state;                              /* accessed only by the loop's thread */
    bool connects;                               /* we are the TLS client */
    char *host;                                  /* owned; the peer as it was configured, if `connects` */
    struct io_addr peer;                         /* for the log; a reset socket no longer tells it */
    int wire_error, result;                      /* errno of the wire; result of the last handshake step */
    int64_t opened_us, step_began_us, waited_us; /* waited_us: total time of all handshake steps */
    struct io_job job;
    bool abandoned;        /* atomic: closed, so a queued handshake step can be skipped */
    struct io_timer timer; /* the handshake deadline; afterwards, schedules more delivery */
    struct buf early;
    struct link waits;  /* in the loop's list of pending handshakes */
    struct buf sending; /* the bytes that the wire is sending */
    char why[192];
};

static struct io_tls *of_wire(struct io_stream *wire) {
    return LIST_OWNER(wire, struct io_tls, wire);
}

static bool is_closing(const struct io_tls *t) {
    return t->front->state & S_CLOSING;
}

static bool is_plaintext(const struct io_tls *t) {
    return t->state & ESTABLISHED && t->ssl == NULL;
}

static void log_failure(struct io_tls *t, const char *why) {
    char peer[IO_ADDR_TEXT_MAX] = "an unknown address";
    if (t->peer.len) io_addr_text(&t->peer, peer);
    io_tls_log_failure(t->context, t->connects, peer, why, t->front->io->now_us);
}

static void schedule(struct io_tls *t, int64_t in_us) {
    io_timer_set(t->front->io, &t->timer, t->front->io->now_us + in_us);
}

/* Returns the SSL_ERROR_ code for an OpenSSL call that returned `result`. The thread's error queue is cleared
 * after each failure instead of before each call, which would add noticeably to the cost of a record. */
static int failure_of(struct io_tls *t, int result) {
    if (unlikely(t->ssl == NULL)) return SSL_ERROR_WANT_READ;
    if (SSL_want_read(t->ssl) && BIO_should_read(SSL_get_rbio(t->ssl))) return SSL_ERROR_WANT_READ;
    int code = SSL_get_error(t->ssl, result);
    if (code == SSL_ERROR_SSL) io_tls_explain_connection(t->ssl, t->why, sizeof(t->why));
    ERR_clear_error();
    return code;
}

/* --- pending handshakes --- */

static void end_wait(struct io_tls *t) {
    if (list_empty(&t->waits)) return;
    list_remove(&t->waits);
    t->front->io->tls_waiting_count--;
}

/* Evicts the oldest pending handshake if there are too many. Idle connections are cheap to open and must not
 * lock out real clients. */
static void begin_wait(struct io_tls *t) {
    struct io *io = t->front->io;
    list_append(&io->tls_waiting, &t->waits);
    if (++io->tls_waiting_count <= IO_TLS_HANDSHAKES_MAX) return;
    struct io_tls *oldest = LIST_OWNER(io->tls_waiting.next, struct io_tls, waits);
    end_wait(oldest);
    oldest->state |= EVICTED;
    schedule(oldest, 0);
}

/* --- closing --- */

static void finish(struct io_tls *t) {
    struct io_stream *front = t->front;
    struct io *io = front->io;
    if (!(t->state & WIRE_CLOSED) || t->state & WORKING) return;
    if (front->iov && front->iov != &front->one) mem_free(front->one.iov_base);
    io_timer_cancel(io, &t->timer);
    SSL_free(t->ssl);
    io_tls_bio_deinit(&t->bio);
    io_tls_context_release(t->context);
    buf_deinit(&t->early);
    buf_deinit(&t->sending);
    mem_free(t->host);
    mem_free_sized(t, sizeof(*t));
    front->magic = IO_DEAD_MAGIC;
    front->fd = -1;
    io->callbacks++;
    front->ops->on_closed(front);
}

static void on_wire_closed(struct io_stream *wire) {
    struct io_tls *t = of_wire(wire);
    t->state |= WIRE_CLOSED;
    finish(t);
}

/* --- the wire's sending side --- */

/* Sends OpenSSL's pending output, unless a send is in progress. */
static void flush(struct io_tls *t) {
    if (t->state & WORKING || t->bio.out.len == 0 || t->sending.len) return;
    if (t->wire.state & (S_CLOSING | S_BROKEN | S_LIMBO)) return;
    t->sending = t->bio.out;
    t->bio.out = (struct buf){0};
    struct iovec part = {t->sending.ptr, t->sending.len};
    if (t->front->state & S_LAZY && t->front->iov_count == 0 && !(t->state & RELEASE_PENDING))
        io_stream_send_lazily(&t->wire, &part, 1); /* the last piece of a lazy send */
    else
        io_stream_send(&t->wire, &part, 1);
}

static void send_failed(struct io_tls *t, int error) {
    if (t->front->state & S_SENDING) io_stream_send_over(t->front, error);
}

/* Takes the plaintext for one record from the user's send. A record costs more than copying its bytes, so
 * short parts are gathered in `scratch` (RECORD_BYTES). */
static struct slice next_record(struct io_stream *front, char *scratch) {
    size_t len = 0;
    while (front->iov_count && len < RECORD_BYTES) {
        struct slice part = {front->iov->iov_base, front->iov->iov_len};
        if (part.len > RECORD_BYTES - len) part.len = RECORD_BYTES - len;
        bool last = io_stream_sent_some(front, part.len);
        if (len == 0 && (last || part.len == RECORD_BYTES)) return part;
        if (part.len) memcpy(scratch + len, part.ptr, part.len);
        len += part.len;
    }
    return (struct slice){scratch, len};
}

/* Encrypts and sends the next piece of the user's data. */
static void encrypt(struct io_tls *t) {
    struct io_stream *front = t->front;
    char scratch[RECORD_BYTES];
    while (front->iov_count && t->bio.out.len < PIECE_BYTES) {
        struct slice record = next_record(front, scratch);
        if (unlikely(t->ssl == NULL)) {
            buf_append_slice(&t->bio.out, record);
        } else if (record.len && SSL_write(t->ssl, record.ptr, (int)record.len) <= 0) {
            ERR_clear_error();
            t->state |= UNWRITABLE;
            schedule(t, 0); /* on_sent must not be called from within io_stream_send */
            return;
        }
    }
    flush(t);
    if (t->sending.len == 0) schedule(t, 0); /* an empty send also needs its on_sent */
}

static void report_failure(struct io_tls *t);

/* All output has been sent: completes the user's send, then any pending shutdown or release. */
static void sent_all(struct io_tls *t) {
    struct io_stream *front = t->front;
    if (front->state & S_SENDING && t->state & ESTABLISHED) io_stream_send_over(front, 0);
    if (is_closing(t) || front->state & S_SENDING) return;
    /* If on_sent has asked for the shutdown, its close_notify is still being sent. */
    if (t->state & SHUTDOWN_PENDING && t->sending.len == 0) io_stream_shutdown(&t->wire);
    if (t->state & RELEASE_PENDING) io_stream_release(&t->wire);
}

static void on_wire_sent(struct io_stream *wire, size_t bytes, int error) {
    struct io_tls *t = of_wire(wire);
    struct io_stream *front = t->front;
    buf_deinit(&t->sending);
    if (is_closing(t) || t->state & WORKING) return;
    if (error) {
        if (t->state & ESTABLISHED)
            send_failed(t, error);
        else
            report_failure(t);
        return;
    }
    if (unlikely(t->state & UNWRITABLE)) return; /* on_timer reports the failure */
    if (t->state & ESTABLISHED && front->iov_count) {
        encrypt(t);
        return;
    }
    flush(t);
    if (t->sending.len) return;
    if (t->state & FAILED) {
        report_failure(t);
        return;
    }
    sent_all(t);
}

void io_tls_send(struct io_stream *s) {
    struct io_tls *t = s->tls;
    if (unlikely(t->state & UNWRITABLE))
        schedule(t, 0);
    else if (t->state & ESTABLISHED && t->sending.len == 0)
        encrypt(t); /* otherwise after the handshake or the current send */
}

/* --- the receiving side --- */

/* Like SSL_read. */
static int read_some(struct io_tls *t, char *to, int capacity) {
    if (unlikely(t->ssl == NULL)) return (int)io_tls_bio_read(&t->bio, to, (size_t)capacity);
    return SSL_read(t->ssl, to, capacity);
}

static void advance_destination(struct io_tls *t, int n) {
    struct io_stream *front = t->front;
    front->into += n;
    front->into_left -= (size_t)n;
    if (front->into_left) return;
    front->into = NULL;
    front->io->callbacks++;
    front->ops->on_filled(front);
}

/* Decrypts as many records as fit into one receive buffer. Returns why SSL_read stopped. */
static int fill_buffer(struct io_tls *t, uint32_t id, uint32_t *len) {
    const struct io_bufs *bufs = &t->front->io->bufs;
    char *to = bufs->slots[id].base + bufs->slots[id].used;
    uint32_t capacity = bufs->bytes - bufs->slots[id].used;
    while (*len < capacity) {
        int n = read_some(t, to + *len, (int)(capacity - *len));
        if (n <= 0) return failure_of(t, n);
        *len += (uint32_t)n;
        if (io_tls_bio_unread(&t->bio) == 0 && !(t->ssl && SSL_has_pending(t->ssl)))
            return SSL_ERROR_WANT_READ;
    }
    return SSL_ERROR_NONE;
}

#define NO_BUFFER (-1)

/* Delivers decrypted data to the user. Returns SSL_ERROR_NONE if there may be more, else the reason why
 * not. */
static int deliver_some(struct io_tls *t, size_t *delivered) {
    struct io_stream *front = t->front;
    struct io *io = front->io;
    if (front->into) {
        int n = read_some(t, front->into, front->into_left < INT32_MAX ? (int)front->into_left : INT32_MAX);
        if (n <= 0) return failure_of(t, n);
        *delivered += (size_t)n;
        advance_destination(t, n);
        return SSL_ERROR_NONE;
    }
    int id = io_bufs_borrow(&io->bufs);
    if (id < 0) {
        io->stats.bufs_empty++;
        return NO_BUFFER;
    }
    uint32_t len = 0;
    int why = fill_buffer(t, (uint32_t)id, &len);
    struct io_buf buf = len ? io_bufs_give(&io->bufs, (uint32_t)id, len) : (struct io_buf){0};
    io_bufs_release(&io->bufs, (uint32_t)id);
    if (len == 0) return why;
    *delivered += len;
    io->callbacks++;
    front->ops->on_recv(front, buf);
    return why;
}

/* Input has run out: more is awaited, or the peer sent close_notify, or its data is not valid TLS. */
static void received_all(struct io_tls *t, int why) {
    if (why == SSL_ERROR_ZERO_RETURN) {
        io_stream_ended(t->front, 0);
    } else if (why != SSL_ERROR_WANT_READ) {
        if (*t->why) log_failure(t, t->why); /* TLS 1.3 refuses a client's certificate after the handshake */
        io_stream_ended(t->front, EPROTO);
    } else if (t->state & WIRE_EOF) {
        io_stream_ended(t->front, t->wire_error);
    }
}

/* Flow control: stops reading from the socket while the user is not consuming. */
static void update_flow_control(struct io_tls *t) {
    size_t ahead = t->state & WORKING ? t->early.len : io_tls_bio_unread(&t->bio);
    if (ahead > AHEAD_BYTES || (t->state & ESTABLISHED && t->front->state & S_PAUSED))
        io_stream_recv_pause(&t->wire);
    else
        io_stream_recv_resume(&t->wire);
}

static void deliver(struct io_tls *t) {
    const struct io_stream *front = t->front;
    size_t delivered = 0;
    int why = SSL_ERROR_NONE;
    while (why == SSL_ERROR_NONE && !(front->state & (S_PAUSED | S_CLOSING | S_EOF))) {
        if (delivered > front->io->config.recv_turn_bytes_max) {
            schedule(t, 0);
            return;
        }
        why = deliver_some(t, &delivered);
    }
    if (is_closing(t)) return;
    if (why == NO_BUFFER)
        schedule(t, STARVED_US);
    else if (why != SSL_ERROR_NONE && !(front->state & S_EOF))
        received_all(t, why);
    if (!is_closing(t)) flush(t); /* OpenSSL's own protocol replies */
}

/* --- the handshake --- */

static void report_failure(struct io_tls *t) {
    struct io_stream *front = t->front;
    int error = t->wire_error ? t->wire_error : EPROTO;
    if (t->state & REPORTED) return;
    t->state |= FAILED | REPORTED | UNWRITABLE;
    io_timer_cancel(front->io, &t->timer);
    end_wait(t);
    /* A client that only connects, such as a health check, leaves no reason and is not logged. */
    if (!(t->state & WORKING) && *t->why) log_failure(t, t->why);
    if (t->connects) {
        front->state = (front->state & ~(uint32_t)S_CONNECTING) | S_BROKEN;
        front->io->callbacks++;
        front->ops->on_connected(front, error);
    } else {
        send_failed(t, error);
        if (!is_closing(t)) io_stream_ended(front, error);
    }
}

/* Fails the handshake. The alert is sent before the connection ends, if the peer reads it before the
 * deadline. */
static void fail(struct io_tls *t) {
    t->state |= FAILED;
    flush(t);
    if (t->sending.len == 0) report_failure(t);
}

static void time_out(struct io_tls *t) {
    t->wire_error = ETIMEDOUT;
    if (t->connects && !(t->state & WORKING) && t->ssl && *t->why == '\0')
        snprintf(t->why, sizeof(t->why),
                 "no answer to the handshake (the peer may not use TLS on this port)");
    report_failure(t);
}

static void on_established(struct io_tls *t) {
    struct io_stream *front = t->front;
    t->state |= ESTABLISHED;
    io_timer_cancel(front->io, &t->timer);
    end_wait(t);
    flush(t);
    if (t->connects) {
        front->state &= ~(uint32_t)S_CONNECTING;
        front->io->callbacks++;
        front->ops->on_connected(front, 0);
    }
    if (is_closing(t)) return;
    if (front->iov_count && t->sending.len == 0) encrypt(t);
    deliver(t);
}

static void on_helper(struct io_job *job) {
    struct io_tls *t = LIST_OWNER(job, struct io_tls, job);
    if (__atomic_load_n(&t->abandoned, __ATOMIC_RELAXED)) return;
    if (t->ssl == NULL) {
        t->ssl = io_tls_context_create_ssl(t->context, t->host);
        io_tls_bio_attach(&t->bio, t->ssl);
    }
    int done = SSL_do_handshake(t->ssl);
    t->result = done == 1 ? SSL_ERROR_NONE : failure_of(t, done);
}

/* Extends the deadline by the duration of the last step, which is not the peer's fault. Otherwise a
 * connection storm that keeps the helpers busy beyond the deadline would time out every handshake. Returns
 * false if the deadline has passed even so. */
static bool extend_deadline(struct io_tls *t) {
    struct io *io = t->front->io;
    if (t->state & EVICTED) return false;
    t->waited_us += io->now_us - t->step_began_us;
    int64_t due_us = t->opened_us + HANDSHAKE_US + (t->waited_us < CREDIT_US ? t->waited_us : CREDIT_US);
    io_timer_set(io, &t->timer, due_us);
    return due_us > io->now_us;
}

static void step(struct io_tls *t);

static void on_stepped(struct io_job *job) {
    struct io_tls *t = LIST_OWNER(job, struct io_tls, job);
    t->state &= ~(uint32_t)WORKING;
    if (is_closing(t)) {
        finish(t);
        return;
    }
    if (t->state & REPORTED) return;
    t->bio.lent = buf_slice(&t->early);
    io_tls_bio_keep(&t->bio);
    buf_deinit(&t->early);
    bool in_time = extend_deadline(t);
    if (t->result == SSL_ERROR_NONE) {
        on_established(t);
    } else if (t->result == SSL_ERROR_WANT_READ && !in_time) {
        time_out(t);
    } else if (t->result == SSL_ERROR_WANT_READ) {
        flush(t);
        if (io_tls_bio_unread(&t->bio))
            step(t);
        else if (t->state & WIRE_EOF)
            fail(t);
    } else {
        fail(t);
    }
    if (!is_closing(t)) update_flow_control(t);
}

static void step(struct io_tls *t) {
    t->state |= WORKING;
    t->step_began_us = t->front->io->now_us;
    io_job_submit(t->front->io, &t->job, IO_LANE_KEYS, on_helper, on_stepped);
}

/* --- the wire's receiving side --- */

/* Whether no handshake has begun, and none is required. */
static bool may_stay_plaintext(const struct io_tls *t) {
    return t->context->allows_plaintext && !t->connects && !(t->state & (WORKING | FAILED)) && t->ssl == NULL;
}

static void begin_or_continue_handshake(struct io_tls *t) {
    must(t->bio.lent.len == 0);
    if (may_stay_plaintext(t) && t->bio.kept.ptr[t->bio.kept_at] != SSL3_RT_HANDSHAKE)
        on_established(t);
    else
        step(t);
}

static void process_input(struct io_tls *t) {
    if (is_closing(t) || t->state & (WORKING | FAILED)) return;
    if (t->state & ESTABLISHED)
        deliver(t);
    else if (io_tls_bio_unread(&t->bio))
        begin_or_continue_handshake(t);
    else if (t->state & WIRE_EOF)
        fail(t);
}

static void on_wire_recv(struct io_stream *wire, struct io_buf buf) {
    struct io_tls *t = of_wire(wire);
    if (unlikely(t->state & WORKING)) {
        buf_append(&t->early, buf.bytes, buf.len);
    } else {
        t->bio.lent = (struct slice){buf.bytes, buf.len};
        if (likely(t->state & ESTABLISHED)) deliver(t);
        io_tls_bio_keep(&t->bio);
    }
    io_buf_return(wire->io, buf);
    if (unlikely(!(t->state & ESTABLISHED))) process_input(t);
    if (!is_closing(t)) update_flow_control(t);
}

static void on_wire_eof(struct io_stream *wire, int error) {
    struct io_tls *t = of_wire(wire);
    t->state |= WIRE_EOF;
    t->wire_error = error;
    process_input(t);
}

static void on_wire_connected(struct io_stream *wire, int error) {
    struct io_tls *t = of_wire(wire);
    t->front->fd = wire->fd;
    if (error == 0) {
        step(t);
        return;
    }
    t->wire_error = error;
    report_failure(t);
}

static void on_timer(struct io_timer *timer) {
    struct io_tls *t = LIST_OWNER(timer, struct io_tls, timer);
    if (t->state & UNWRITABLE) send_failed(t, EPROTO);
    if (is_closing(t)) return;
    if (t->state & ESTABLISHED) {
        struct io_stream *front = t->front;
        if (front->state & S_SENDING && front->iov_count == 0 && t->sending.len == 0)
            io_stream_send_over(front, 0);
        process_input(t);
        if (!is_closing(t)) update_flow_control(t);
        return;
    }
    if (may_stay_plaintext(t)) /* an idle connection of a pool; a TLS client would have spoken */
        on_established(t);
    else if (!(t->state & WORKING) || t->state & EVICTED)
        time_out(t); /* else on_stepped decides */
}

static void on_wire_released(struct io_stream *wire, struct io_socket socket) {
    struct io_tls *t = of_wire(wire);
    struct io_stream *front = t->front;
    io_timer_cancel(front->io, &t->timer);
    t->front = NULL;
    front->magic = IO_DEAD_MAGIC;
    front->fd = -1;
    front->io->callbacks++;
    front->ops->on_released(front, (struct io_socket){socket.fd, t});
}

static const struct io_stream_ops wire_ops = {.on_connected = on_wire_connected,
                                              .on_recv = on_wire_recv,
                                              .on_eof = on_wire_eof,
                                              .on_sent = on_wire_sent,
                                              .on_closed = on_wire_closed,
                                              .on_released = on_wire_released};

/* --- public functions --- */

static void attach_front(struct io_tls *t, struct io *io, struct io_stream *s,
                         const struct io_stream_ops *ops) {
    *s = (struct io_stream){
        .magic = IO_STREAM_MAGIC, .fd = -1, .io = io, .ops = ops, .state = S_TLS, .tls = t};
    list_init(&s->work);
    io_timer_init(&t->timer, on_timer);
    t->front = s;
}

static struct io_tls *create(struct io *io, struct io_stream *s, const struct io_stream_ops *ops,
                             struct io_tls_context *context, bool connects) {
    struct io_tls *t = mem_zalloc(sizeof(*t));
    attach_front(t, io, s, ops);
    t->connects = connects;
    t->context = io_tls_context_hold(context);
    t->opened_us = io->now_us;
    schedule(t, HANDSHAKE_US);
    list_init(&t->waits);
    if (!connects) begin_wait(t); /* incoming connections must not evict our outgoing ones */
    return t;
}

void io_stream_open_tls(struct io *io, struct io_stream *s, const struct io_stream_ops *ops, int socket,
                        struct io_tls_context *context) {
    if (context == NULL) {
        io_stream_open(io, s, ops, socket, false);
        return;
    }
    struct io_tls *t = create(io, s, ops, context, false);
    io_stream_open(io, &t->wire, &wire_ops, socket, false);
    s->fd = socket;
    if (context->log && !io_stream_peer(&t->wire, &t->peer)) t->peer.len = 0;
}

void io_stream_connect_tls(struct io *io, struct io_stream *s, const struct io_stream_ops *ops,
                           const char *host, const struct io_addr *addr, const struct io_addr *from,
                           struct io_tls_context *context) {
    if (context == NULL) {
        io_stream_connect(io, s, ops, addr, from);
        return;
    }
    struct io_tls *t = create(io, s, ops, context, true);
    t->host = mem_strdup(host);
    t->peer = *addr;
    s->state |= S_CONNECTING;
    io_stream_connect(io, &t->wire, &wire_ops, addr, from);
}

const char *io_stream_tls_error(const struct io_stream *s) {
    return s->state & S_TLS && !(s->state & S_CLOSING) && !(s->tls->state & WORKING) ? s->tls->why : "";
}

bool io_stream_is_tls(const struct io_stream *s) {
    return s->state & S_TLS && !is_plaintext(s->tls);
}

void io_stream_tls_names(const struct io_stream *s, enum io_tls_name kind, struct buf *names) {
    if (!io_stream_is_tls(s) || !(s->tls->state & ESTABLISHED)) return;
    const X509 *certificate = SSL_get0_peer_certificate(s->tls->ssl);
    if (certificate && SSL_get_verify_result(s->tls->ssl) == X509_V_OK)
        io_tls_append_names(certificate, kind, names);
}

void io_tls_pause(struct io_stream *s) {
    update_flow_control(s->tls);
}

void io_tls_resume(struct io_stream *s) {
    update_flow_control(s->tls);
    io_tls_more(s);
}

void io_tls_more(struct io_stream *s) {
    if (s->tls->state & ESTABLISHED) schedule(s->tls, 0);
}

/* Queues close_notify, also after the peer's FIN: OpenSSL drops a session from its cache if it ends without
 * one. */
static void queue_close_notify(struct io_tls *t) {
    if (!(t->state & ESTABLISHED) || is_plaintext(t) || SSL_get_shutdown(t->ssl) & SSL_SENT_SHUTDOWN) return;
    if (SSL_shutdown(t->ssl) < 0) ERR_clear_error();
}

void io_tls_shutdown(struct io_stream *s) {
    struct io_tls *t = s->tls;
    t->state |= SHUTDOWN_PENDING;
    queue_close_notify(t);
    flush(t);
    if (t->sending.len == 0) io_stream_shutdown(&t->wire);
}

/* A send in progress is cut off. Otherwise the peer gets close_notify, so that it can tell the close from a
 * truncation attack. */
void io_tls_close(struct io_stream *s) {
    struct io_tls *t = s->tls;
    if (t->sending.len == 0 && !(t->state & WORKING)) {
        queue_close_notify(t);
        /* Simulated sockets have no kernel descriptor. */
        int fd = io_stream_fd(&t->wire);
        if (t->bio.out.len && fd >= 0)
            (void)send(fd, t->bio.out.ptr, t->bio.out.len, MSG_DONTWAIT | MSG_NOSIGNAL);
    }
    io_timer_cancel(s->io, &t->timer);
    end_wait(t);
    __atomic_store_n(&t->abandoned, true, __ATOMIC_RELAXED);
    io_stream_close(&t->wire);
}

void io_tls_release(struct io_stream *s) {
    struct io_tls *t = s->tls;
    if (!(t->state & ESTABLISHED)) { /* an unfinished handshake cannot be handed over */
        io_stream_close(s);
        return;
    }
    t->state |= RELEASE_PENDING;
    if (t->sending.len == 0) sent_all(t);
}

void io_tls_take(struct io *io, struct io_stream *s, const struct io_stream_ops *ops,
                 struct io_socket socket) {
    struct io_tls *t = socket.tls;
    attach_front(t, io, s, ops);
    t->state = ESTABLISHED;
    io_stream_open(io, &t->wire, &wire_ops, socket.fd, false);
    s->fd = socket.fd;
    schedule(t, 0); /* input may already be buffered */
}
