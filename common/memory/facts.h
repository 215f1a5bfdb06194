/* What a server knows of its memory and disk. The server fills this in from its accounts, and every other
 * program reads it from the server's INFO. All numbers are bytes. */
#ifndef TORC_MEMORY_FACTS_H
#define TORC_MEMORY_FACTS_H

#include "common/base/slice.h"

enum memory_policy { MEMORY_EVICTS_NOTHING, MEMORY_EVICTS_EXPIRING, MEMORY_EVICTS_ANY };
enum memory_disk { MEMORY_DISK_OFF, MEMORY_DISK_OK, MEMORY_DISK_FULL, MEMORY_DISK_FAILS };

struct memory_facts {
    uint64_t maxmemory; /* the option */
    uint64_t limit;     /* maxmemory, plus what the server can borrow, less what it has lent; 0: none */
    uint64_t used;      /* what counts towards the limit */
    uint64_t unmovable; /* the part of `used` that no disk can free */
    uint64_t empty;     /* the memory that the server would use with no keys and a full backlog */
    enum memory_policy policy;

    uint64_t machine_limit, machine_used; /* of the servers that share memory; 0 if this one cannot borrow */

    enum memory_disk disk;
    uint64_t maxdisk;       /* the option */
    uint64_t disk_capacity; /* the space for values, plus what the server can borrow, less its loans */
    uint64_t disk_used;
    uint64_t disk_room; /* the disk space that is available for more values now */
    uint64_t cold;      /* the memory that the values on disk would take */

    uint64_t machine_disk_capacity; /* of the servers that share a disk; 0 if this one cannot borrow */
};

/* Parses INFO from Redis, Valkey or any release of Torc. The section `memory` is enough, but `unmovable` is
 * more exact with the section `keyspace`, and `empty` with `replication`. */
struct memory_facts memory_facts_read(struct slice info);
/* The same server after all its keys are deleted. */
struct memory_facts memory_facts_emptied(struct memory_facts f);
/* The same server with another maxdisk. Values that then have no room on disk count as used. */
struct memory_facts memory_facts_with_maxdisk(struct memory_facts f, uint64_t maxdisk);
struct memory_facts memory_facts_with_capacity(struct memory_facts f, uint64_t disk_capacity);
/* Adds a server's data and limits, so that several servers can be judged as one. */
void memory_facts_add(struct memory_facts *sum, const struct memory_facts *f);
/* Returns the primary's facts with the replica's limits, if the replica can hold less data. The smaller
 * limits count because any member of a shard may become its primary. */
struct memory_facts memory_facts_of_smaller(struct memory_facts primary, const struct memory_facts *replica);

/* The memory and disk space that additional data would need on a server. */
struct memory_need {
    uint64_t unmovable; /* must stay in memory */
    uint64_t movable;   /* the rest of the memory, which moving values to disk can free */
    uint64_t on_disk;   /* what `movable` takes on a disk */
};

/* The need of data that takes `bytes` with all its values in memory, of which `unmovable` must stay there. */
struct memory_need memory_need_split(uint64_t bytes, uint64_t unmovable);
/* Estimates the need of `keys` keys that take `bytes` in total with all their values in memory. */
struct memory_need memory_need_estimate(uint64_t keys, uint64_t bytes);
/* The need of all the data that a server holds. */
struct memory_need memory_need_of(const struct memory_facts *f);

static inline uint64_t bytes_above(uint64_t bytes, uint64_t bound) {
    return bytes > bound ? bytes - bound : 0;
}

/* bytes_sum and bytes_scaled stop at UINT64_MAX, because the numbers may come from the network. */
static inline uint64_t bytes_sum(uint64_t a, uint64_t b) {
    return a + b < a ? UINT64_MAX : a + b;
}

static inline uint64_t bytes_scaled(uint64_t bytes, uint64_t numerator, uint64_t denominator) {
    __uint128_t scaled = denominator ? (__uint128_t)bytes * numerator / denominator : 0;
    return scaled > UINT64_MAX ? UINT64_MAX : (uint64_t)scaled;
}

#endif
