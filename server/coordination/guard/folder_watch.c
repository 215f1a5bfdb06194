/* See folder_watch.h. */
#include "server/coordination/guard/folder_watch.h"
#include "server/coordination/guard/store.h"
#include "server/persist/aof/aof.h"
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#define TICK_US_MAX       1000000 /* the most that one tick counts; beyond it, the loop itself has stalled */
#define SAMPLE_US         1000000 /* while the thread is not blocked */
#define SLOW_BYTES_PER_US 32 /* for an operation's own bytes, because not every device counts its writes */
#define PROGRESS_BYTES    (256 << 10) /* the smallest step of a snapshot; a device that only trickles hangs */
#define PROGRESS_US_MAX   60000000    /* a device may have lost one request, and go on with the others */

struct operation {
    bool is_pending;
    uint64_t number, device;
    int64_t bytes;
};

/* Returns the wait in milliseconds. Progress of the device lowers the wait only to DISK_SUSPECT_MS, so the
 * sentinels still know that the disk is slow, and allow for that in a handover. */
static int64_t count(struct folder_wait *wait, struct io *io, struct operation op, int64_t tick_us) {
    if (op.is_pending && wait->is_pending && op.number == wait->number)
        wait->waited_us += tick_us;
    else
        *wait = (struct folder_wait){.is_pending = op.is_pending, .number = op.number};
    int64_t late_us = wait->waited_us - op.bytes / SLOW_BYTES_PER_US;
    if (late_us < DISK_SUSPECT_MS * 1000) return MAX(late_us, 0) / 1000;
    uint64_t written_bytes = io_disk_written_bytes(io, op.device);
    if (wait->written_bytes == 0) wait->written_bytes = written_bytes;
    if (written_bytes >= wait->written_bytes + PROGRESS_BYTES) {
        wait->written_bytes = written_bytes;
        wait->progress_us = MIN(late_us - DISK_SUSPECT_MS * 1000, PROGRESS_US_MAX);
    }
    return MAX(late_us - wait->progress_us, 0) / 1000;
}

void folder_watch_set_folder(struct folder_watch *w, struct io *io, const char *folder) {
    struct io_file_id id;
    w->folder_device = io_disk_identify(io, folder, &id) == 0 ? id.device : 0;
}

void folder_watch_tick(struct folder_watch *w, const struct aof *aof, const struct guard_store *store) {
    const struct journal *j = &aof->journal;
    struct io *io = store->io;
    int64_t tick_us = MIN(io_now_us(io) - w->ticked_us, TICK_US_MAX), unsynced = j->size - j->durable_size;
    bool is_flying = j->state == JOURNAL_FLYING,
         syncs_flight = is_flying && j->write_op.kind != IO_FILE_WRITE;
    bool awaits_file = j->room.making || j->state == JOURNAL_CUTTING || j->rotation == JOURNAL_HOLDS;
    uint64_t device = aof->watch.file.device;
    const struct operation write = {is_flying || awaits_file, j->groups + j->failures, device,
                                    (int64_t)j->flight.len + (syncs_flight ? unsynced : 0)};
    const struct operation sync = {j->syncing, j->syncs, device, j->sync_size - j->durable_size};
    const struct operation state_file = {store->busy, store->writing, w->folder_device, 0};
    int64_t write_ms = count(&w->write, io, write, tick_us), sync_ms = count(&w->sync, io, sync, tick_us),
            state_file_ms = count(&w->state_file, io, state_file, tick_us);
    w->ticked_us = io_now_us(io);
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
