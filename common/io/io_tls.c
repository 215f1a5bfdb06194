/* See io_tls.h.
 *
 * The user's stream is a front: it has the state bits that its functions look at, and no operation of its
 * own. Behind it is a `struct io_tls` with the stream of the socket (the wire) and OpenSSL's state, which
 * reads and writes memory (io_tls_bio.h):
 *
 *      wire.on_recv ─► bio ─► SSL_read ─► on_recv, or where io_stream_recv_into wants it
 *      io_stream_send ─► SSL_write ─► bio ─► wire, a piece at a time ─► … ─► on_sent
 *
 * Until both sides have agreed, a helper has the SSL object while it works (WORKING); what comes meanwhile
 * waits in `early`. Closing the front closes the wire; the last of wire and helper to end gives all back. */
#include "common/io/io_tls.h"
#include "common/base/buf.h"
#include "common/base/panic.h"
#include "common/io/io_tls_bio.h"
#include "common/io/io_tls_int.h"
#include <errno.h>
#include <openssl/err.h>
#include <string.h>
#include <sys/socket.h>

#define HANDSHAKE_US 10000000    /* a peer may take that long to agree */
#define CREDIT_US    50000000    /* and so much more at most, for the time that it waits for our helpers */
#define PIECE_BYTES  (64 * 1024) /* encrypted ahead of the wire */
#define RECORD_BYTES SSL3_RT_MAX_PLAIN_LENGTH
#define STARVED_US   1000
#define AHEAD_BYTES  (128 * 1024) /* received ahead of the user, several records; then the wire is paused */

enum {
    WORKING = 1 << 0, /* a helper has the ssl */
    AGREED = 1 << 1,
    WIRE_OVER = 1 << 2,  /* the peer's FIN, or an error: nothing more comes */
    FAILED = 1 << 3,     /* the user is told once the peer has heard why */
    GONE = 1 << 4,       /* the wire is closed */
    SHUTS = 1 << 5,      /* FIN once all is sent */
    LEAVES = 1 << 6,     /* for another loop, once all is sent */
    TOLD = 1 << 7,       /* of the failure */
    EVICTED = 1 << 8,    /* the oldest of too many handshakes */
    UNWRITABLE = 1 << 9, /* nothing more can be encrypted: sends fail */
};

struct io_tls {
    struct io_stream wire;
    struct io_stream *front; /* borrowed until on_closed */
    struct io_tls_context *context;
    SSL *ssl; /* NULL until the first step of the handshake: a silent peer costs little */
    struct io_tls_bio bio;
    uint32_t state;                              /* the loop's alone */
    bool connects;                               /* we began the connection */
    int wire_error, result;                      /* of the wire's end; of the handshake's last step */
    int64_t opened_us, step_began_us, waited_us; /* waited: for helpers, in all steps */
    struct io_job job;
    bool abandoned;        /* atomic: closed, so a helper need not begin */
    struct io_timer timer; /* until AGREED: the deadline; then: there is more to deliver */
    struct buf early;
    struct link waits;  /* in the loop's list, while the peer has yet to agree */
    struct buf sending; /* what the wire sends */
    char why[160];
};

static struct io_tls *of_wire(struct io_stream *wire) {
    return LIST_OWNER(wire, struct io_tls, wire);
}

static bool is_over(const struct io_tls *t) {
    return t->front->state & S_CLOSING;
}

static void soon(struct io_tls *t, int64_t in_us) {
    io_timer_set(t->front->io, &t->timer, t->front->io->now_us + in_us);
}

/* Why a call of OpenSSL returned `result`, as an SSL_ERROR_ code. The thread's error queue is emptied after
 * each failure; doing so before each call would cost a good part of what a record costs. */
static int failure_of(struct io_tls *t, int result) {
    if (SSL_want_read(t->ssl) && BIO_should_read(SSL_get_rbio(t->ssl))) return SSL_ERROR_WANT_READ;
    int code = SSL_get_error(t->ssl, result);
    if (code == SSL_ERROR_SSL) ERR_error_string_n(ERR_peek_last_error(), t->why, sizeof(t->why));
    ERR_clear_error();
    return code;
}

/* --- who has yet to agree --- */

static void end_wait(struct io_tls *t) {
    if (list_empty(&t->waits)) return;
    list_remove(&t->waits);
    t->front->io->tls_waiting_count--;
}

/* Silent connections are cheap to make, and must not keep others out. */
static void begin_wait(struct io_tls *t) {
    struct io *io = t->front->io;
    list_append(&io->tls_waiting, &t->waits);
    if (++io->tls_waiting_count <= IO_TLS_HANDSHAKES_MAX) return;
    struct io_tls *oldest = LIST_OWNER(io->tls_waiting.next, struct io_tls, waits);
    end_wait(oldest);
    oldest->state |= EVICTED;
    soon(oldest, 0);
}

/* --- the end --- */

static void finish(struct io_tls *t) {
    struct io_stream *front = t->front;
    struct io *io = front->io;
    if (!(t->state & GONE) || t->state & WORKING) return;
    if (front->iov && front->iov != &front->one) mem_free(front->one.iov_base);
    io_timer_cancel(io, &t->timer);
    SSL_free(t->ssl);
    io_tls_bio_deinit(&t->bio);
    io_tls_context_release(t->context);
    buf_deinit(&t->early);
    buf_deinit(&t->sending);
    mem_free_sized(t, sizeof(*t));
    front->magic = IO_DEAD_MAGIC;
    front->fd = -1;
    io->callbacks++;
    front->ops->on_closed(front);
}

static void on_wire_closed(struct io_stream *wire) {
    struct io_tls *t = of_wire(wire);
    t->state |= GONE;
    finish(t);
}

/* --- the wire's sending side --- */

/* Sends what OpenSSL has to say, if nothing is being sent. */
static void flush(struct io_tls *t) {
    if (t->state & WORKING || t->bio.out.len == 0 || t->sending.len) return;
    if (t->wire.state & (S_CLOSING | S_BROKEN | S_LIMBO)) return;
    t->sending = t->bio.out;
    t->bio.out = (struct buf){0};
    struct iovec part = {t->sending.ptr, t->sending.len};
    if (t->front->state & S_LAZY && t->front->iov_count == 0 && !(t->state & LEAVES))
        io_stream_send_lazily(&t->wire, &part, 1); /* the last piece of a lazy send */
    else
        io_stream_send(&t->wire, &part, 1);
}

static void send_failed(struct io_tls *t, int error) {
    if (t->front->state & S_SENDING) io_stream_send_over(t->front, error);
}

/* Takes the plaintext of one record off the user's send. A record costs more than copying its bytes, so short
 * parts are gathered in `room` (RECORD_BYTES). */
static struct slice next_record(struct io_stream *front, char *room) {
    size_t len = 0;
    while (front->iov_count && len < RECORD_BYTES) {
        struct slice part = {front->iov->iov_base, front->iov->iov_len};
        if (part.len > RECORD_BYTES - len) part.len = RECORD_BYTES - len;
        bool last = io_stream_sent_some(front, part.len);
        if (len == 0 && (last || part.len == RECORD_BYTES)) return part;
        if (part.len) memcpy(room + len, part.ptr, part.len);
        len += part.len;
    }
    return (struct slice){room, len};
}

/* The next piece of what the user sends. */
static void encrypt(struct io_tls *t) {
    struct io_stream *front = t->front;
    char room[RECORD_BYTES];
    while (front->iov_count && t->bio.out.len < PIECE_BYTES) {
        struct slice record = next_record(front, room);
        if (record.len && SSL_write(t->ssl, record.ptr, (int)record.len) <= 0) {
            ERR_clear_error();
            t->state |= UNWRITABLE;
            soon(t, 0); /* on_sent never comes from within io_stream_send */
            return;
        }
    }
    flush(t);
    if (t->sending.len == 0) soon(t, 0); /* there was nothing in it, and that is to be told, too */
}

static void tell_end(struct io_tls *t);

/* All of it has left: what is to follow? */
static void sent_all(struct io_tls *t) {
    struct io_stream *front = t->front;
    if (front->state & S_SENDING && t->state & AGREED) io_stream_send_over(front, 0);
    if (is_over(t) || front->state & S_SENDING) return;
    if (t->state & SHUTS) io_stream_shutdown(&t->wire);
    if (t->state & LEAVES) io_stream_release(&t->wire);
}

static void on_wire_sent(struct io_stream *wire, size_t bytes, int error) {
    struct io_tls *t = of_wire(wire);
    struct io_stream *front = t->front;
    buf_deinit(&t->sending);
    if (is_over(t) || t->state & WORKING) return;
    if (error) {
        if (t->state & AGREED)
            send_failed(t, error);
        else
            tell_end(t);
        return;
    }
    if (unlikely(t->state & UNWRITABLE)) return; /* on_timer tells */
    if (t->state & AGREED && front->iov_count) {
        encrypt(t);
        return;
    }
    flush(t);
    if (t->sending.len) return;
    if (t->state & FAILED) {
        tell_end(t);
        return;
    }
    sent_all(t);
}

void io_tls_send(struct io_stream *s) {
    struct io_tls *t = s->tls;
    if (unlikely(t->state & UNWRITABLE))
        soon(t, 0);
    else if (t->state & AGREED && t->sending.len == 0)
        encrypt(t); /* else when that is over */
}

/* --- the receiving side --- */

static void fill_place(struct io_tls *t, int n) {
    struct io_stream *front = t->front;
    front->into += n;
    front->into_left -= (size_t)n;
    if (front->into_left) return;
    front->into = NULL;
    front->io->callbacks++;
    front->ops->on_filled(front);
}

/* Records are small: as many as there are go into one buffer. Returns why SSL_read gave no more. */
static int fill_buffer(struct io_tls *t, uint32_t id, uint32_t *len) {
    const struct io_bufs *bufs = &t->front->io->bufs;
    char *to = bufs->slots[id].base + bufs->slots[id].used;
    uint32_t room = bufs->bytes - bufs->slots[id].used;
    while (*len < room) {
        int n = SSL_read(t->ssl, to + *len, (int)(room - *len));
        if (n <= 0) return failure_of(t, n);
        *len += (uint32_t)n;
        if (!SSL_has_pending(t->ssl) && io_tls_bio_unread(&t->bio) == 0) return SSL_ERROR_WANT_READ;
    }
    return SSL_ERROR_NONE;
}

#define NO_BUFFER (-1)

/* Hands out what is there. SSL_ERROR_NONE: perhaps there is more; else why there is not. */
static int deliver_some(struct io_tls *t, size_t *delivered) {
    struct io_stream *front = t->front;
    struct io *io = front->io;
    if (front->into) {
        int n =
            SSL_read(t->ssl, front->into, front->into_left < INT32_MAX ? (int)front->into_left : INT32_MAX);
        if (n <= 0) return failure_of(t, n);
        *delivered += (size_t)n;
        fill_place(t, n);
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

/* Nothing more is there: because nothing came, or the peer has said goodbye, or what it sent is no TLS. */
static void received_all(struct io_tls *t, int why) {
    if (why == SSL_ERROR_ZERO_RETURN) {
        io_stream_ended(t->front, 0);
    } else if (why != SSL_ERROR_WANT_READ) {
        io_stream_ended(t->front, EPROTO);
    } else if (t->state & WIRE_OVER) {
        io_stream_ended(t->front, t->wire_error);
    }
}

/* What the user does not take stays with the peer. */
static void pace(struct io_tls *t) {
    size_t ahead = t->state & WORKING ? t->early.len : io_tls_bio_unread(&t->bio);
    if (ahead > AHEAD_BYTES || (t->state & AGREED && t->front->state & S_PAUSED))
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
            soon(t, 0);
            return;
        }
        why = deliver_some(t, &delivered);
    }
    if (is_over(t)) return;
    if (why == NO_BUFFER)
        soon(t, STARVED_US);
    else if (why != SSL_ERROR_NONE && !(front->state & S_EOF))
        received_all(t, why);
    if (!is_over(t)) flush(t); /* answers to what only OpenSSL saw */
}

/* --- agreeing --- */

static void tell_end(struct io_tls *t) {
    struct io_stream *front = t->front;
    int error = t->wire_error ? t->wire_error : EPROTO;
    if (t->state & TOLD) return;
    t->state |= FAILED | TOLD | UNWRITABLE;
    io_timer_cancel(front->io, &t->timer);
    end_wait(t);
    if (t->connects) {
        front->state = (front->state & ~(uint32_t)S_CONNECTING) | S_BROKEN;
        front->io->callbacks++;
        front->ops->on_connected(front, error);
    } else {
        send_failed(t, error);
        if (!is_over(t)) io_stream_ended(front, error);
    }
}

/* The peer hears why before the connection ends, if it listens before the deadline. */
static void fail(struct io_tls *t) {
    t->state |= FAILED;
    flush(t);
    if (t->sending.len == 0) tell_end(t);
}

static void time_out(struct io_tls *t) {
    t->wire_error = ETIMEDOUT;
    tell_end(t);
}

static void agreed(struct io_tls *t) {
    struct io_stream *front = t->front;
    t->state |= AGREED;
    io_timer_cancel(front->io, &t->timer);
    end_wait(t);
    flush(t);
    if (t->connects) {
        front->state &= ~(uint32_t)S_CONNECTING;
        front->io->callbacks++;
        front->ops->on_connected(front, 0);
    }
    if (is_over(t)) return;
    if (front->iov_count && t->sending.len == 0) encrypt(t);
    deliver(t);
}

static void on_helper(struct io_job *job) {
    struct io_tls *t = LIST_OWNER(job, struct io_tls, job);
    if (__atomic_load_n(&t->abandoned, __ATOMIC_RELAXED)) return;
    if (t->ssl == NULL) {
        t->ssl = io_tls_context_create_ssl(t->context, t->connects);
        io_tls_bio_attach(&t->bio, t->ssl);
    }
    int done = SSL_do_handshake(t->ssl);
    t->result = done == 1 ? SSL_ERROR_NONE : failure_of(t, done);
}

/* The time of a step is not the peer's: a storm that takes the helpers longer than the deadline would
 * otherwise end in nothing but timeouts. False: its time is over all the same. */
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
    if (is_over(t)) {
        finish(t);
        return;
    }
    if (t->state & TOLD) return;
    t->bio.lent = buf_slice(&t->early);
    io_tls_bio_keep(&t->bio);
    buf_deinit(&t->early);
    bool in_time = extend_deadline(t);
    if (t->result == SSL_ERROR_NONE) {
        agreed(t);
    } else if (t->result == SSL_ERROR_WANT_READ && !in_time) {
        time_out(t);
    } else if (t->result == SSL_ERROR_WANT_READ) {
        flush(t);
        if (io_tls_bio_unread(&t->bio))
            step(t);
        else if (t->state & WIRE_OVER)
            fail(t);
    } else {
        fail(t);
    }
    if (!is_over(t)) pace(t);
}

static void step(struct io_tls *t) {
    t->state |= WORKING;
    t->step_began_us = t->front->io->now_us;
    io_job_submit(t->front->io, &t->job, IO_LANE_KEYS, on_helper, on_stepped);
}

/* --- the wire's receiving side --- */

static void go_on(struct io_tls *t) {
    if (is_over(t) || t->state & (WORKING | FAILED)) return;
    if (t->state & AGREED)
        deliver(t);
    else if (io_tls_bio_unread(&t->bio))
        step(t);
    else if (t->state & WIRE_OVER)
        fail(t);
}

static void on_wire_recv(struct io_stream *wire, struct io_buf buf) {
    struct io_tls *t = of_wire(wire);
    if (unlikely(t->state & WORKING)) {
        buf_append(&t->early, buf.bytes, buf.len);
    } else {
        t->bio.lent = (struct slice){buf.bytes, buf.len};
        if (likely(t->state & AGREED)) deliver(t);
        io_tls_bio_keep(&t->bio);
    }
    io_buf_return(wire->io, buf);
    if (unlikely(!(t->state & AGREED))) go_on(t);
    if (!is_over(t)) pace(t);
}

static void on_wire_eof(struct io_stream *wire, int error) {
    struct io_tls *t = of_wire(wire);
    t->state |= WIRE_OVER;
    t->wire_error = error;
    go_on(t);
}

static void on_wire_connected(struct io_stream *wire, int error) {
    struct io_tls *t = of_wire(wire);
    t->front->fd = wire->fd;
    if (error == 0) {
        step(t);
        return;
    }
    t->wire_error = error;
    tell_end(t);
}

static void on_timer(struct io_timer *timer) {
    struct io_tls *t = LIST_OWNER(timer, struct io_tls, timer);
    if (t->state & UNWRITABLE) send_failed(t, EPROTO);
    if (is_over(t)) return;
    if (t->state & AGREED) {
        struct io_stream *front = t->front;
        if (front->state & S_SENDING && front->iov_count == 0 && t->sending.len == 0)
            io_stream_send_over(front, 0);
        go_on(t);
        if (!is_over(t)) pace(t);
        return;
    }
    if (!(t->state & WORKING) || t->state & EVICTED) time_out(t); /* else on_stepped decides */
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

/* --- what the user calls --- */

static void put_before(struct io_tls *t, struct io *io, struct io_stream *s,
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
    put_before(t, io, s, ops);
    t->connects = connects;
    t->context = io_tls_context_hold(context);
    t->opened_us = io->now_us;
    soon(t, HANDSHAKE_US);
    list_init(&t->waits);
    if (!connects) begin_wait(t); /* strangers do not push out the connections that we make */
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
}

void io_stream_connect_tls(struct io *io, struct io_stream *s, const struct io_stream_ops *ops,
                           const struct io_addr *addr, const struct io_addr *from,
                           struct io_tls_context *context) {
    if (context == NULL) {
        io_stream_connect(io, s, ops, addr, from);
        return;
    }
    struct io_tls *t = create(io, s, ops, context, true);
    s->state |= S_CONNECTING;
    io_stream_connect(io, &t->wire, &wire_ops, addr, from);
}

const char *io_stream_tls_error(const struct io_stream *s) {
    return s->state & S_TLS && !(s->state & S_CLOSING) && !(s->tls->state & WORKING) ? s->tls->why : "";
}

bool io_stream_is_tls(const struct io_stream *s) {
    return s->state & S_TLS;
}

void io_tls_pause(struct io_stream *s) {
    pace(s->tls);
}

void io_tls_resume(struct io_stream *s) {
    pace(s->tls);
    io_tls_more(s);
}

void io_tls_more(struct io_stream *s) {
    if (s->tls->state & AGREED) soon(s->tls, 0);
}

/* Also behind the peer's FIN: OpenSSL drops a session from its cache that ends without this. */
static void say_goodbye(struct io_tls *t) {
    if (!(t->state & AGREED) || SSL_get_shutdown(t->ssl) & SSL_SENT_SHUTDOWN) return;
    if (SSL_shutdown(t->ssl) < 0) ERR_clear_error();
}

void io_tls_shutdown(struct io_stream *s) {
    struct io_tls *t = s->tls;
    t->state |= SHUTS;
    say_goodbye(t);
    flush(t);
    if (t->sending.len == 0) io_stream_shutdown(&t->wire);
}

/* Who is being sent something has it cut off; anybody else is told that this is the end, not an attack. */
void io_tls_close(struct io_stream *s) {
    struct io_tls *t = s->tls;
    if (t->sending.len == 0 && !(t->state & WORKING)) {
        say_goodbye(t);
        /* Simulated sockets are not the kernel's. */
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
    if (!(t->state & AGREED)) { /* there is nothing to go on with */
        io_stream_close(s);
        return;
    }
    t->state |= LEAVES;
    if (t->sending.len == 0) sent_all(t);
}

void io_tls_take(struct io *io, struct io_stream *s, const struct io_stream_ops *ops,
                 struct io_socket socket) {
    struct io_tls *t = socket.tls;
    put_before(t, io, s, ops);
    t->state = AGREED;
    io_stream_open(io, &t->wire, &wire_ops, socket.fd, false);
    s->fd = socket.fd;
    soon(t, 0); /* some of it may have come before */
}
