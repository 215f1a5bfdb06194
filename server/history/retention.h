/* Decides when kept files are deleted: once they have left the window, or if the disk runs short. */
#ifndef TORC_HISTORY_RETENTION_H
#define TORC_HISTORY_RETENTION_H

#include "server/persist/aof/aof.h"

struct history_retention {
    struct aof *aof; /* borrowed */
    /* While the oldest file is overdue: the time from which the wall clock is trusted. 0: no file is
     * overdue. */
    int64_t trusts_clock_us;
    /* The base that torc-ctl has read last, and when it last read any file. */
    int64_t read_since_s, read_us;
};

/* Both release files in the manifest, which the caller then stores. */
void history_release_old(struct history_retention *r, int64_t window_s);
void history_release_bytes(struct history_retention *r, uint64_t bytes);

void history_note_shorter_window(struct history_retention *r);
void history_note_read(struct history_retention *r, const struct aof_file *file);

#endif
