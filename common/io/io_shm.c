/* Streams in shared memory (io_shm.h): one ring for each direction, and one doorbell for each loop.
 *
 *      io_stream_send ─► unsent ─► copied into the ring before the wait ─► sent ─► on_sent
 *                                    │ sets the link's bit in the peer's doorbell,
 *                                    ▼ and writes the peer's eventfd only if that loop sleeps
 *                                  on_recv, with the bytes in place ─► io_buf_return releases them
 *
 * A turn reads only its own doorbell, so idle links cost nothing. An empty ring starts again at its front, so
 * small messages stay in the same cache lines, and the rest of the ring is never touched.
 *
 * No wake-up is lost because each side stores its own word before it loads the other's, in sequential order:
 * `pending` against `sleep`, and `released` against `wants_space`. */
#include "common/base/panic.h"
#include "common/io/io_shm_int.h"
#include <errno.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define LOAD(word)         __atomic_load_n(&(word), __ATOMIC_SEQ_CST)
#define STORE(word, value) __atomic_store_n(&(word), value, __ATOMIC_SEQ_CST)

static uint32_t at_most(size_t len, uint32_t max) {
    return len < max ? (uint32_t)len : max;
}

/* --- doorbells --- */

static void set_pending(struct shm_doorbell *doorbell, uint32_t slot) {
    __atomic_fetch_or(&doorbell->pending[slot / 64], (uint64_t)1 << slot % 64, __ATOMIC_SEQ_CST);
}

/* `sleep` is cleared after the write, so a process that stops in between cannot silence the other peers. */
void io_shm_notify(const struct shm_link *link) {
    set_pending(link->peer, link->peer_slot);
    uint64_t sleep = LOAD(link->peer->sleep), one = 1;
    if (sleep && syscall(SYS_write, link->peer_event_fd, &one, sizeof one) == sizeof one)
        __atomic_compare_exchange_n(&link->peer->sleep, &sleep, 0, false, __ATOMIC_SEQ_CST, __ATOMIC_RELAXED);
}

void io_shm_resume(struct io_stream *s) {
    set_pending(s->io->shm->doorbell, io_shm_link_of(s)->slot);
}

/* --- sending --- */

/* Copies as much of the send as fits. Returns true if that was all of it. */
static bool write_ring(struct shm_link *link) {
    struct io_stream *s = link->stream;
    struct shm_ring *ring = link->out;
    uint32_t position = LOAD(ring->written), used = position - LOAD(ring->released);
    if (unlikely(used >= SHM_RING_BYTES)) return false;
    if (used == 0) __atomic_store_n(&ring->origin, position, __ATOMIC_RELAXED);
    uint32_t origin = LOAD(ring->origin), end = position + SHM_RING_BYTES - used;
    while (s->iov_count && position != end) {
        uint32_t offset = (position - origin) % SHM_RING_BYTES;
        uint32_t len = at_most(s->iov->iov_len, at_most(end - position, SHM_RING_BYTES - offset));
        if (len) memcpy(ring->bytes + offset, s->iov->iov_base, len);
        io_stream_sent_some(s, len);
        position += len;
    }
    __atomic_store_n(&ring->written, position, __ATOMIC_RELEASE);
    io_shm_notify(link);
    return s->iov_count == 0;
}

/* Returns true if the send is over. It has then failed if parts are left. */
static bool try_send(struct shm_link *link) {
    if (likely(!link->peer_is_gone && write_ring(link))) return true;
    link->stream->state &= ~(uint32_t)S_LAZY; /* more may wait behind it by the time that it ends */
    if (link->peer_is_gone) return true;
    if (!__atomic_exchange_n(&link->out->wants_space, 1, __ATOMIC_SEQ_CST))
        link->stream->io->stats.send_blocked++;
    if (LOAD(link->out->written) - LOAD(link->out->released) < SHM_RING_BYTES) io_shm_resume(link->stream);
    return false;
}

int64_t io_shm_before_wait(struct io *io, int64_t timeout_us) {
    struct io_shm *shm = io->shm;
    if (unlikely(io->sockets_go_first) && !list_empty(&shm->unsent)) io->ops->submit(io);
    io->sockets_go_first = false;
    LIST_FOR(it, next, &shm->unsent) {
        struct io_stream *s = LIST_OWNER(it, struct io_stream, sends);
        if (!try_send(io_shm_link_of(s))) continue;
        list_remove(it);
        list_append(&shm->sent, it);
        if (!(s->state & S_LAZY)) timeout_us = 0;
    }
    if (timeout_us == 0) return 0;
    STORE(shm->doorbell->sleep, io->stats.turns);
    for (unsigned word = 0; word < SHM_WORDS; word++) {
        if (LOAD(shm->doorbell->pending[word]) == 0) continue;
        io_shm_after_wait(io);
        return 0;
    }
    return timeout_us;
}

void io_shm_after_wait(struct io *io) {
    __atomic_store_n(&io->shm->doorbell->sleep, 0, __ATOMIC_RELAXED);
}

/* --- receiving --- */

static bool takes_input(const struct io_stream *s) {
    return !(s->state & (S_PAUSED | S_EOF | S_CLOSING));
}

/* The end of the stream comes after all that the peer has written, as on a socket. */
static void read_ring(struct shm_link *link) {
    struct io_stream *s = link->stream;
    struct shm_ring *ring = link->in;
    uint32_t written = LOAD(ring->written);
    if (unlikely(written - link->delivered > SHM_RING_BYTES)) io_stream_report_eof(s, EPROTO);
    while (link->delivered != written && takes_input(s)) {
        uint32_t offset = (link->delivered - LOAD(ring->origin)) % SHM_RING_BYTES;
        uint32_t len = at_most(written - link->delivered, SHM_RING_BYTES - offset);
        link->delivered += len;
        link->bufs_held++;
        io_stream_got(s, (struct io_buf){ring->bytes + offset, len, SHM_BUF_ID | link->slot});
    }
    if (unlikely(link->peer_is_gone) && takes_input(s)) io_stream_report_eof(s, 0);
}

void io_shm_return(struct io *io, uint32_t slot) {
    struct shm_link *link = io->shm->links[slot];
    must(link->bufs_held > 0);
    if (--link->bufs_held) return;
    if (unlikely(link->stream == NULL)) {
        io_shm_drop(io, link);
        return;
    }
    STORE(link->in->released, link->delivered);
    if (likely(!LOAD(link->in->wants_space))) return;
    STORE(link->in->wants_space, 0);
    io_shm_notify(link);
}

/* There may be no news: the peer of the slot's former link can have set the bit. */
static void serve(struct shm_link *link) {
    if (unlikely(link->phase == SHM_READY) && LOAD(link->in->written)) io_shm_switch(link->stream);
    if (likely(link->phase == SHM_SWITCHED))
        read_ring(link);
    else if (link->phase == SHM_ACCEPTED)
        io_shm_finish_accept(link);
}

void io_shm_deliver(struct io *io) {
    struct io_shm *shm = io->shm;
    while (!list_empty(&shm->sent)) {
        struct io_stream *s = LIST_OWNER(shm->sent.next, struct io_stream, sends);
        io_stream_send_over(s, s->iov_count ? EPIPE : 0);
    }
    for (unsigned word = 0; word < SHM_WORDS; word++) {
        if (LOAD(shm->doorbell->pending[word]) == 0) continue;
        uint64_t bits = __atomic_exchange_n(&shm->doorbell->pending[word], 0, __ATOMIC_SEQ_CST);
        for (; bits; bits &= bits - 1) {
            struct shm_link *link = shm->links[word * 64 + (unsigned)__builtin_ctzll(bits)];
            if (link && link->stream) serve(link);
        }
    }
}

/* --- switching and closing --- */

static void on_lifeline_recv(struct io_stream *lifeline, struct io_buf buf) {
    io_buf_return(lifeline->io, buf);
}

/* The end is reported before this turn's input of other rings, which could serve a pop that blocks here. */
static void on_lifeline_eof(struct io_stream *lifeline, int error) {
    struct shm_link *link = LIST_OWNER(lifeline, struct shm_link, lifeline);
    link->peer_is_gone = true;
    read_ring(link);
}

static void on_lifeline_closed(struct io_stream *lifeline) {
    struct shm_link *link = LIST_OWNER(lifeline, struct shm_link, lifeline);
    struct io_stream *s = link->stream;
    s->io->shm->switched_count--;
    io_shm_drop(s->io, link);
    io_stream_check_quiet(s);
}

static const struct io_stream_ops lifeline_ops = {
    .on_recv = on_lifeline_recv, .on_eof = on_lifeline_eof, .on_closed = on_lifeline_closed};

bool io_shm_is_ready(const struct io_stream *s) {
    if (likely((s->state & (S_SHM_LINKED | S_SHM)) != S_SHM_LINKED)) return false;
    const struct shm_link *link = io_shm_link_of(s);
    return link->phase == SHM_CONFIRMED && LOAD(link->rings->server_is_ready);
}

void io_shm_switch(struct io_stream *s) {
    struct shm_link *link = io_shm_link_of(s);
    must(link->phase == SHM_CONFIRMED || link->phase == SHM_READY);
    link->phase = SHM_SWITCHED;
    s->state |= S_SHM;
    s->io->shm->switched_count++;
    if ((s->state & (E_RECV | E_RECV_CANCEL)) == E_RECV) s->io->ops->recv_stop(s);
    io_stream_open(s->io, &link->lifeline, &lifeline_ops, link->socket, false);
    link->socket = -1;
}

/* A send that began before the switch is the engine's to end. */
void io_shm_close(struct io_stream *s) {
    struct shm_link *link = io_shm_link_of(s);
    if (link->phase != SHM_SWITCHED) {
        io_shm_drop(s->io, link);
        return;
    }
    if (s->state & S_SHM_SEND) io_stream_send_over(s, ECANCELED);
    io_stream_close(&link->lifeline);
}

unsigned io_shm_streams(const struct io *io) {
    return io->shm ? io->shm->switched_count : 0;
}
