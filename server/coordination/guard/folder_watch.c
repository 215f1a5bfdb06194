/* See folder_watch.h. */
#include "server/coordination/guard/folder_watch.h"
#include "server/coordination/guard/store.h"
#include "server/persist/aof/journal.h"
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#define TICK_US_MAX       1000000 /* the loop has stood still for the rest of a longer tick */
#define SAMPLE_US         1000000 /* while the thread is not blocked */
#define SLOW_BYTES_PER_US 32

/* Returns the wait in milliseconds, beyond the time for `bytes`. */
static int64_t count(struct folder_wait *wait, bool is_pending, uint64_t number, int64_t bytes,
                     int64_t tick_us) {
    bool is_same = is_pending && wait->is_pending && number == wait->number;
    *wait = (struct folder_wait){is_pending, number, is_same ? wait->waited_us + tick_us : 0};
    return MAX(wait->waited_us - bytes / SLOW_BYTES_PER_US, 0) / 1000;
}

void folder_watch_tick(struct folder_watch *w, const struct journal *j, const struct guard_store *store,
                       int64_t now_us) {
    int64_t tick_us = MIN(now_us - w->ticked_us, TICK_US_MAX), unsynced = j->size - j->durable_size;
    bool is_flying = j->state == JOURNAL_FLYING,
         syncs_flight = is_flying && j->write_op.kind != IO_FILE_WRITE;
    bool awaits_file = j->room.making || j->state == JOURNAL_CUTTING || j->rotation == JOURNAL_HOLDS;
    int64_t flight_bytes = (int64_t)j->flight.len + (syncs_flight ? unsynced : 0);
    int64_t write_ms =
        count(&w->write, is_flying || awaits_file, j->groups + j->failures, flight_bytes, tick_us);
    int64_t sync_ms = count(&w->sync, j->syncing, j->syncs, j->sync_size - j->durable_size, tick_us);
    int64_t state_file_ms = count(&w->state_file, store->busy, store->writing, 0, tick_us);
    w->ticked_us = now_us;
    w->wait_ms = MAX(MAX(write_ms, sync_ms), state_file_ms);
}

/* The state D is a wait for a device or a file system. A command that computes or sleeps has another. */
static bool first_thread_is_blocked(void) {
    char line[128];
    int fd = open("/proc/self/stat", O_RDONLY | O_CLOEXEC);
    if (fd < 0) return false;
    ssize_t len = read(fd, line, sizeof(line) - 1);
    close(fd);
    line[MAX(len, 0)] = '\0';
    const char *after_name = strrchr(line, ')');
    return after_name && strncmp(after_name, ") D", 3) == 0;
}

int64_t thread_watch_sample(struct thread_watch *w, int64_t now_us) {
    if (w->blocked_us == 0 && now_us - w->sampled_us < SAMPLE_US) return 0;
    if (!first_thread_is_blocked())
        w->blocked_us = 0;
    else if (w->blocked_us == 0 || now_us - w->sampled_us > TICK_US_MAX)
        w->blocked_us = now_us;
    w->sampled_us = now_us;
    return w->blocked_us ? (now_us - w->blocked_us) / 1000 : 0;
}
