/* Measures for how long the server has been waiting for the disk of its folder.
 *
 *      the journal's write, its sync, the state file ─► data thread, at each tick ─┐
 *      the data thread itself, in a system call ──────► heartbeat thread ──────────┴─► the longest wait
 *
 * A wait counts only while the device makes no progress. A long sync that it is working on, or one that is
 * queued behind another program's, shows a slow disk and not a hung one.
 *
 * The sentinels have the state file written every few seconds, so an idle server has a wait to measure too.
 * Waits are counted tick by tick, because a write that ends during a long command only seems to last. */
#ifndef TORC_GUARD_FOLDER_WATCH_H
#define TORC_GUARD_FOLDER_WATCH_H

#include "common/failover/disk_wait.h"
#include <stdint.h>

struct aof;
struct guard_store;
struct io;

/* One operation at a time, as the ticks have seen it. */
struct folder_wait {
    bool is_pending;
    uint64_t number; /* distinguishes this operation from the next */
    int64_t waited_us;
    int64_t progress_us;    /* the part of that time in which the device has made progress */
    uint64_t written_bytes; /* the device's count at its latest progress; 0: not read */
};

struct folder_watch {
    struct folder_wait write, sync, state_file;
    uint64_t folder_device; /* the device that has the state file */
    int64_t ticked_us;
    int64_t wait_ms; /* the longest */
};

/* Call at the start, and when `dir` has changed. Blocks. */
void folder_watch_set_folder(struct folder_watch *w, struct io *io, const char *folder);
void folder_watch_tick(struct folder_watch *w, const struct aof *aof, const struct guard_store *store);
static inline bool folder_watch_needs_ticks(const struct folder_watch *w) {
    return w->write.is_pending || w->sync.is_pending || w->state_file.is_pending;
}
static inline bool folder_watch_hangs(const struct folder_watch *w) {
    return w->wait_ms >= DISK_HANGS_MS;
}

/* The process's first thread, as another thread sees it. */
struct thread_watch {
    int64_t sampled_us;
    int64_t blocked_us; /* since when every sample has found the thread blocked; 0: the last did not */
};

/* Call every 100 ms. Returns for how many milliseconds the thread has been blocked. */
int64_t thread_watch_sample(struct thread_watch *w, int64_t now_us);

#endif
