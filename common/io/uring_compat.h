/* liburing.h, with what versions before 2.3 lack: Ubuntu 22.04 has 2.1, but often a newer kernel. Numbers and
 * layouts are the kernel's ABI. The engine finds out at run time what the kernel supports. */
#ifndef TORC_IO_URING_COMPAT_H
#define TORC_IO_URING_COMPAT_H

#include <errno.h>
#include <liburing.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#ifndef IORING_FEAT_EXT_ARG /* before 2.0 */
#define IORING_FEAT_EXT_ARG  0x100U
#define IORING_ENTER_EXT_ARG 0x8U
#define io_uring_free_probe  free
struct io_uring_getevents_arg {
    uint64_t unused[2], ts;
};
#endif

#ifndef IORING_CQE_F_MORE /* before 2.1 */
#define IORING_CQE_F_MORE     0x2U
#define IORING_POLL_ADD_MULTI 0x1U
#endif

#ifndef IORING_ACCEPT_MULTISHOT /* before 2.2 */
#define IORING_ACCEPT_MULTISHOT   0x1U
#define IORING_FEAT_CQE_SKIP      0x800U
#define IORING_REGISTER_PBUF_RING 22
#define IORING_SETUP_COOP_TASKRUN 0x100U
#define IORING_SETUP_SUBMIT_ALL   0x80U
#define IOSQE_CQE_SKIP_SUCCESS    0x40U
struct io_uring_buf {
    uint64_t addr;
    uint32_t len;
    uint16_t bid, unused;
};
struct io_uring_buf_ring {
    union {
        struct io_uring_buf bufs[32768]; /* at most */
        struct {
            uint16_t unused[7], tail;
        };
    };
};
struct io_uring_buf_reg {
    uint64_t ring_addr;
    uint32_t ring_entries;
    uint16_t bgid, flags;
    uint64_t unused[3];
};

static inline int io_uring_register_buf_ring(struct io_uring *ring, struct io_uring_buf_reg *reg,
                                             unsigned flags) {
    return syscall(SYS_io_uring_register, ring->ring_fd, IORING_REGISTER_PBUF_RING, reg, 1) < 0 ? -errno : 0;
}
#endif

#ifndef IORING_FEAT_NO_IOWAIT /* Linux 6.15 */
#define IORING_FEAT_NO_IOWAIT  0x20000U
#define IORING_ENTER_NO_IOWAIT 0x80U
#endif

#ifndef IORING_SETUP_DEFER_TASKRUN /* before 2.3 */
#define IORING_RECV_MULTISHOT      0x2U
#define IORING_SETUP_DEFER_TASKRUN 0x2000U
#define IORING_SETUP_SINGLE_ISSUER 0x1000U

/* Later versions fill the submission array at the set-up. */
static inline void uring_finish_setup(struct io_uring *ring) {
    for (unsigned slot = 0; slot < *ring->sq.kring_entries; slot++)
        ring->sq.array[slot] = slot;
}

static inline int uring_enter(struct io_uring *ring, unsigned submit, unsigned wait_count, unsigned flags,
                              struct io_uring_getevents_arg *arg) {
    long result = syscall(SYS_io_uring_enter, ring->ring_fd, submit, wait_count, flags, arg, sizeof(*arg));
    return result < 0 ? -errno : (int)result;
}
#else
/* Saves looking the descriptor up with every call; where it does not work, nothing is lost. */
static inline void uring_finish_setup(struct io_uring *ring) {
    (void)io_uring_register_ring_fd(ring);
}

static inline int uring_enter(struct io_uring *ring, unsigned submit, unsigned wait_count, unsigned flags,
                              struct io_uring_getevents_arg *arg) {
    if (ring->int_flags & 1) flags |= IORING_ENTER_REGISTERED_RING;
    return io_uring_enter2((unsigned)ring->enter_ring_fd, submit, wait_count, flags, (sigset_t *)arg,
                           sizeof(*arg));
}
#endif

#endif
