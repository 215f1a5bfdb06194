/* Whether data fits a server. The server, the sentinel and torc-ctl all decide it here. The rule:
 *
 *      what must stay in memory + the values for which the disk has no room <= the limit + a margin
 */
#ifndef TORC_MEMORY_FITS_H
#define TORC_MEMORY_FITS_H

#include "common/memory/facts.h"

/* The purpose of a check selects its margin. Up to FITS_IMPORT, each purpose allows at least as much memory
 * as the one before it, so that a server accepts the data that a planner has assigned to it. */
enum fits_purpose {
    FITS_PLAN,           /* a planner chooses a target by estimated sizes */
    FITS_AUTOMATIC_MOVE, /* an automatic slot move leaves room for the target's clients */
    FITS_MOVE_TO_DISK,   /* a move's target with a disk stops before it would evict or refuse */
    FITS_WRITE,          /* the limit itself */
    FITS_COPY,           /* a backup or a replica, which may need a little more than the original */
    FITS_ARRIVED_COPY,   /* a server evicts nothing from a received copy that compresses less well */
    FITS_IMPORT,         /* a restore is under way, and has commands in flight */
    FITS_BLESSED,        /* only blessed keys are left to evict; as in Redis */
    FITS_REQUEST,        /* one request needs its values from disk all at once */
    FITS_HALF_REQUEST,   /* half the margin of FITS_REQUEST, for work that has a fallback */
    FITS_SCRIPT,         /* a script that is known to expand values makes its first write */
    FITS_REPAIR,         /* the search for damaged values goes on a little above the limit */
    FITS_UNCOMPRESSED,   /* a changed value may wait for compression in the background */
    FITS_CLEANER,        /* the cleaner moves values from a full file system into memory */
    FITS_PURPOSES
};

bool fits(const struct memory_facts *f, struct memory_need need, enum fits_purpose purpose);
/* The left side of the rule above: the memory in use once the disk has taken all that it can. */
uint64_t fits_least_memory(const struct memory_facts *f, struct memory_need need, enum fits_purpose purpose);
/* The right side of the rule: the limit with the purpose's margin. Returns UINT64_MAX if the limit is 0. */
uint64_t fits_limit(uint64_t limit, enum fits_purpose purpose);
/* The most memory that a server may fill in a machine or container of this size, and thus the largest safe
 * maxmemory. The rest is for the process itself. */
uint64_t fits_machine_room(uint64_t machine_bytes);
/* The most resident memory that a server may reach in a machine of this size. fits_machine_room assumes the
 * largest overhead of the process. A server that measures its resident memory while data arrives can use this
 * limit instead. */
uint64_t fits_machine_resident(uint64_t machine_bytes);
/* How many more bytes of data fit, if that data divides into unmovable and movable bytes as `sample` does.
 * Returns UINT64_MAX if there is no limit. An empty sample stands for data that can all go to disk. */
uint64_t fits_room(const struct memory_facts *f, struct memory_need sample, enum fits_purpose purpose);

#endif
