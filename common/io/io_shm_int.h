/* The layout of shared memory, and what io_shm.c and io_shm_setup.c offer to the rest of this folder. */
#ifndef TORC_IO_SHM_INT_H
#define TORC_IO_SHM_INT_H

#include "common/io/io_int.h"
#include "common/io/io_shm.h"

/* Part of an offer's name. Raise it with any change of the shared structs: two releases then stay on TCP. */
#define SHM_LAYOUT     1
#define SHM_RING_BYTES (512u * 1024)
#define SHM_SLOTS      256 /* links of one loop */
#define SHM_WORDS      (SHM_SLOTS / 64)
#define SHM_SLOT_SHIFT 24         /* a link's slot is in the top of its stream's state */
#define SHM_BUF_ID     (1u << 31) /* with a slot: the id of an io_buf that lies in a ring */

/* One direction. Positions count bytes, and wrap. All four numbers are atomic. */
struct shm_ring {
    alignas(64) uint32_t written;
    uint32_t origin; /* a position that lies at bytes[0]; changes only while the ring is empty */
    alignas(64) uint32_t released;
    uint32_t wants_space; /* the writer is to be notified of the next release */
    alignas(64) char bytes[SHM_RING_BYTES];
};

struct shm_rings {
    uint32_t server_is_ready; /* atomic */
    struct shm_ring to_server, to_client;
};

/* One for each loop, mapped by all its peers. Both fields are atomic. */
struct shm_doorbell {
    uint64_t sleep;              /* identifies the loop's current wait; 0: it needs no wake-up */
    uint64_t pending[SHM_WORDS]; /* the slots that have news */
};

enum shm_phase {
    SHM_OFFERED,   /* client: `socket` listens */
    SHM_CONFIRMED, /* client: has everything, and waits for io_shm_switch */
    SHM_ACCEPTED,  /* server: waits for the client's doorbell */
    SHM_READY,     /* server: waits for the first bytes */
    SHM_SWITCHED,
};

struct shm_link {
    struct io_stream *stream; /* borrowed; NULL once it has closed, while its buffers are still held */
    struct shm_ring *in, *out;
    struct shm_doorbell *peer;
    enum shm_phase phase;
    uint32_t slot, peer_slot;
    uint32_t delivered; /* position in `in` */
    uint32_t bufs_held;
    bool peer_is_gone;
    int peer_event_fd; /* -1: none yet */
    int socket;        /* a Unix socket; -1 once `lifeline` has it */
    struct shm_rings *rings;
    struct io_stream lifeline; /* carries no bytes, and ends when the peer closes or dies */
};

struct io_shm {
    struct shm_doorbell *doorbell;
    struct link unsent, sent; /* streams, by `sends` */
    int doorbell_fd;
    struct io_source events;
    unsigned link_count, switched_count;
    struct shm_link *links[SHM_SLOTS];
};

/* For a stream with S_SHM_LINKED. */
static inline struct shm_link *io_shm_link_of(const struct io_stream *s) {
    return s->io->shm->links[s->state >> SHM_SLOT_SHIFT];
}

/* --- io_shm.c --- */

/* Copies the sends into their rings. Returns how long the loop may now wait. */
int64_t io_shm_before_wait(struct io *io, int64_t timeout_us);
void io_shm_after_wait(struct io *io);
void io_shm_deliver(struct io *io);
void io_shm_notify(const struct shm_link *link);
void io_shm_resume(struct io_stream *s);
void io_shm_return(struct io *io, uint32_t slot);
void io_shm_close(struct io_stream *s);

/* --- io_shm_setup.c --- */

/* Takes the client's doorbell if it has come. May free the link. */
void io_shm_finish_accept(struct shm_link *link);
/* Separates the link from its stream, and frees it unless buffers are held. */
void io_shm_drop(struct io *io, struct shm_link *link);
void io_shm_deinit(struct io *io);

#endif
