/* How much of a file that is written in the background may be unsynced.
 *
 * A disk serves its queue in order, so a sync of the append-only file waits for all that other syncs have
 * queued. Each background writer therefore syncs in steps. It sizes them so that a sync takes a tenth of a
 * second longer than its shortest one, which stands for the latency that smaller steps would not remove.
 * Writers that share a disk also share that time, because each one measures the whole queue. */
#ifndef TORC_PERSIST_SYNC_PACE_H
#define TORC_PERSIST_SYNC_PACE_H

#include <stdint.h>

/* Zeroed at the start of a file. */
struct sync_pace {
    int64_t synced;     /* the file's size at its last sync */
    int64_t step_bytes; /* 0: no sync has been measured */
    int64_t shortest_us;
};

/* The size of the file at which its next sync is due. */
int64_t sync_pace_due_at(const struct sync_pace *pace);
/* A sync of the file, which has `size` bytes, has ended. */
void sync_pace_note(struct sync_pace *pace, int64_t size, int64_t took_us);

#endif
