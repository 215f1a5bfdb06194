/* Reads the files from which one shard's moment is rebuilt. */
#ifndef TORC_CTL_BACKUP_PAST_SOURCE_H
#define TORC_CTL_BACKUP_PAST_SOURCE_H

#include "ctl/backup/past.h"
#include "ctl/transfer/rdb_input.h"

/* The files of one member that make up p->moment: a base, and the records behind it. */
struct past_source {
    struct past_member *member; /* NULL: no member has the moment */
    unsigned base;
    /* The format of the base. A PAST_FOREIGN base is only copied, not parsed. */
    enum { PAST_SNAPSHOT, PAST_COMMANDS, PAST_FOREIGN } format;
    int64_t sound_s; /* the last moment for which the latest read has proved the files */
};
struct past_source past_find_source(const struct past *p, const struct past_shard *shard);
uint64_t past_source_bytes(const struct past_source *source); /* at most */
/* Connects, and sets the format. */
bool past_open_source(struct past *p, struct past_source *source);

/* Gets the content of a source, in this order. Any function stops the read by calling ctl_error. */
struct past_sink {
    /* Gets a foreign base as `bytes`. Its `owner` is also passed to end_base and record. */
    struct key_sink snapshot;
    void (*end_base)(void *owner);
    /* Also gets the commands of a base in command format. */
    void (*record)(void *owner, int db, const struct slice *argv, int argc);
    struct key_counts counts; /* of the snapshot, from end_base on */
};
/* A failure without ctl_error means that the files are damaged or unreachable. */
bool past_read_source(struct past *p, struct past_source *source, struct past_sink *sink);
/* Call it after such a failure. Removes the moments that depend on these files from the member's set. */
void past_give_up_source(const struct past *p, const struct past_source *source);

#endif
