/* The history that the servers of a data set hold, and how its files are read (docs/internals/history.md). */
#ifndef TORC_CTL_BACKUP_PAST_H
#define TORC_CTL_BACKUP_PAST_H

#include "common/backup/history_messages.h"
#include "common/backup/moments.h"
#include "ctl/core/progress.h"
#include "ctl/transfer/shards.h"
#include "server/persist/aof/aof_manifest.h"

struct past_member {
    char address[ADDRESS_MAX];
    struct buf info;
    struct aof_file *files; /* owned; oldest first, and the first is a base */
    unsigned file_count;
    struct moments moments; /* the moments that the files can rebuild; a failed read removes some */
};

struct past_shard {
    char name[SLOT_MAP_NAME_MAX + 1];
    struct past_member *members; /* owned; the primary is the last */
    unsigned member_count;
};

struct past {
    struct shards *shards;  /* borrowed */
    struct past_shard *all; /* owned; also groups that have given their slots away */
    unsigned count;
    int64_t moment;
    struct ctl_link link; /* to one member at a time */
    struct progress progress;
};

/* Asks every member for its files. It waits a while for each primary to have all records before `moment`.
 * Returns false after ctl_error; call past_close in either case. */
bool past_open(struct past *p, struct shards *shards, int64_t moment);
void past_close(struct past *p);
/* The moments that all shards have. */
void past_moments(const struct past *p, struct moments *out);

/* The index of the next base, or file_count. */
unsigned past_next_base(const struct past_member *m, unsigned file);

/* The functions below set p->link.why when they return false, and count the bytes in p->progress. */
bool past_connect(struct past *p, const struct past_member *m);
/* `take` returns false to stop; so does a failure. */
bool past_read(struct past *p, const struct aof_file *file, bool (*take)(void *arg, struct slice bytes),
               void *arg);

/* Reads the increments of one member in their order, and verifies them. */
struct past_scan {
    struct history_stamp stamp; /* of the current record; 0 before the first stamp */
    int64_t until_s;            /* the scan stops once the stamps' floor has reached this moment */
    int db;
    bool is_base; /* a base of commands has stamps, but no checksums */
    /* Gets each record but stamps, SELECT, MULTI and EXEC. */
    void (*record)(struct past_scan *scan, const struct slice *argv, int argc);
};
bool past_scan_file(struct past *p, const struct aof_file *file, struct past_scan *scan);

#endif
