/* The `sentinels-map` file: the last record, so that the proxy can start while all sentinels are down.
 *
 * A last comment line holds the option `sentinels` under which the record was fetched. A proxy that is
 * configured with entirely different sentinels ignores the file. The file is locked; a proxy that finds it
 * locked by another one uses `<file>.<port>` instead, also at later starts. */
#ifndef TORC_PROXY_MAP_FILE_H
#define TORC_PROXY_MAP_FILE_H

#include "common/io/io_job.h"
#include "common/io/io_lockfile.h"
#include "proxy/core/thread.h"

struct map_file {
    struct thread *thread; /* borrowed; NULL until map_file_open */
    struct buf path;       /* empty: there is no file */
    struct io_lockfile lock;
    struct io_job job;
    struct buf text; /* the job owns it while `writes` */
    struct buf next; /* the text that is still to be written, if `waits` */
    struct conf_error error;
    bool writes, ok, waits, is_lent;
};

/* Chooses and locks the file, and appends the stored record, if there is one, to *text. `f` is
 * zero-initialised. It blocks briefly. */
void map_file_open(struct map_file *f, struct thread *t, struct buf *text);
/* Writes in the background. One write runs at a time, and only the newest text waits behind it. */
void map_file_save(struct map_file *f, struct slice record);
/* Leaves the file to a successor, or takes it back from one that has failed. */
void map_file_lend(struct map_file *f, bool is_lent);
void map_file_deinit(struct map_file *f); /* no write may be running */

#endif
