/* Divides the keys of a shard's past into portions, of which each can be rebuilt without the others.
 *
 *      a key ─► the keys that a command or a value links to it ─► one bucket
 *      a portion is a range of buckets
 *
 * A survey of the files finds the links, and what each bucket needs. */
#ifndef TORC_CTL_BACKUP_PORTIONS_H
#define TORC_CTL_BACKUP_PORTIONS_H

#include "common/base/map.h"
#include "common/commands/keys.h"
#include "ctl/backup/past_source.h"

#define PORTION_BUCKETS 65536

struct portion_size {
    uint64_t memory;      /* an estimate that counts every write, and no deletion */
    uint64_t base_memory; /* the part of it that the base surely needs */
    uint64_t file_bytes;
};

struct portion {
    unsigned first, end; /* buckets */
    unsigned used;       /* the number of these buckets that have keys */
    struct portion_size size;
};

struct portions {
    struct past_source source;
    struct map links;                   /* from the hash of a key to that of a key in the same bucket */
    struct portion_size *buckets;       /* owned */
    struct portion_size total, largest; /* each field of `largest` is the maximum over all buckets */
    uint64_t common_bytes;              /* of records that each portion gets */
    uint64_t base_bytes;
    int databases;
    /* SORT reads keys by patterns. All keys that begin with the common prefix of those patterns are
     * linked. */
    bool has_patterns;
    struct buf pattern_start;
    struct key_refs keys;
};

/* `p` must not move. The survey fails as past_read_source does; call portions_deinit then too. If the survey
 * itself needs more than `memory_max`, it sets *lacks_memory and calls ctl_error. */
bool portions_survey(struct portions *p, struct past *past, struct past_source source, uint64_t memory_max,
                     bool *lacks_memory);
/* A survey may count a key before it finds the key's link. This repeats the survey, unless that error cannot
 * matter. */
bool portions_recount(struct portions *p, struct past *past, uint64_t portion_memory);
void portions_deinit(struct portions *p);

/* The portion that begins at this bucket. Only a single bucket can make it exceed the limits. */
struct portion portions_cut(const struct portions *p, unsigned first, uint64_t memory_max,
                            uint64_t bytes_max);
unsigned portions_bucket(const struct portions *p, struct slice key);

enum record_share {
    RECORD_FOR_NONE,
    RECORD_FOR_ALL,
    RECORD_FOR_ONE, /* the portion of its keys */
    RECORD_PER_KEY, /* the same number of arguments belongs to each key, and to that key's portion */
};
/* Also finds the record's keys, in p->keys. */
enum record_share portions_share_of(struct portions *p, const struct slice *argv, int argc);

#endif
