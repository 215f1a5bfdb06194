/* The file of the shared value, torc-<port>.shared. Only the server's own user may read it.
 *
 *      torc-shared <deployment id> <crc64 of the rest>
 *      the lines of the value (common/shared/shared_value.h) */
#ifndef TORC_SHARED_STORE_H
#define TORC_SHARED_STORE_H

#include "common/io/io_job.h"
#include "common/shared/shared_value.h"

struct shared_store {
    struct io_job job;
    struct io *io; /* borrowed */
    char name[32];
    /* While `busy`, a helper thread reads these buffers and sets `write_error`. */
    struct buf start_folder, folder, text;
    bool busy;
    int write_error;
    int error; /* errno of the latest finished write, or 0 */
    void (*done)(struct shared_store *store);
};

/* Reads the file, if there is one. On failure, appends the reason to *error and returns false. */
bool shared_store_open(struct shared_store *store, const char *folder, const char *port, uint64_t *deployment,
                       struct shared_value *value, struct buf *error);
/* Starts writing the value to `folder`. If CONFIG SET dir has changed that, the folder of the start gets a
 * copy, because the next start may look there. The store must not be busy. */
void shared_store_write(struct shared_store *store, const char *folder, uint64_t deployment,
                        const struct shared_value *value);
void shared_store_deinit(struct shared_store *store);

#endif
