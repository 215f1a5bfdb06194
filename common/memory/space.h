/* Whether the files of servers fit a file system. The server, the sentinel and torc-ctl all decide it here:
 *
 *      the peaks of all servers' files <= what those files take now + the free space - a margin
 *
 * All numbers are bytes. */
#ifndef TORC_MEMORY_SPACE_H
#define TORC_MEMORY_SPACE_H

#include "common/base/buf.h"

/* The present and expected use of one file system, by one server or by several together. */
struct space {
    uint64_t id; /* equal for all servers that use this file system */
    uint64_t free;
    uint64_t files;     /* snapshots and append-only files now */
    uint64_t peak;      /* the most that these files will take, if the data keeps its size */
    uint64_t next_file; /* what the next snapshot or rewrite has yet to write; in a sum, the largest */
    uint64_t values;    /* the part of maxdisk that is not allocated yet */
    uint64_t set_aside; /* files that only an operator deletes */
};

/* The options that decide which files a server keeps. */
struct space_options {
    bool saves, appends;
    unsigned rewrite_percentage; /* 0: no automatic rewrite */
    uint64_t rewrite_min_size;
};

/* The most space that a server's files will take, if a snapshot of its data has `snapshot` bytes and the
 * latest AOF rewrite has left `base` bytes. */
uint64_t space_peak(const struct space_options *o, uint64_t snapshot, uint64_t base);
/* The free space that is missing for the peak. */
uint64_t space_missing_for_files(const struct space *s);
/* The part of maxdisk that has no room beside the peak. */
uint64_t space_missing_for_values(const struct space *s);
/* Whether no snapshot or rewrite can succeed, so that the files cannot shrink any more. */
static inline bool space_is_exhausted(const struct space *s) {
    return s->next_file > s->free;
}

/* Adds another server's use of the same file system. */
void space_add(struct space *sum, const struct space *s);

/* The field file_system<index> of INFO. */
void space_write(const struct space *s, unsigned index, struct buf *out);
/* Takes the next such field off *rest. Returns false at the end. */
bool space_read_next(struct slice *rest, struct space *out);

#endif
