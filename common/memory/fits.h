/* Whether data fits a server. The server, the sentinel and torc-ctl all decide it here. The rule:
 *
 *      what must stay in memory + the values for which the disk has no room <= the limit + a margin
 */
#ifndef TORC_MEMORY_FITS_H
#define TORC_MEMORY_FITS_H

#include "common/memory/facts.h"

/* The purpose chooses the margin. Up to FITS_IMPORT, each allows at least as much as the one before it. So a
 * server accepts what was planned for it. */
enum fits_purpose {
    FITS_PLAN,           /* a planner chooses a target by estimated sizes */
    FITS_AUTOMATIC_MOVE, /* the target keeps the room that its clients are about to use */
    FITS_MACHINE,        /* the limit is all memory of the machine or container */
    FITS_MOVE_TO_DISK,   /* the target stops the copy before its policy applies */
    FITS_WRITE,          /* the limit itself */
    FITS_COPY,           /* a backup or a replica: the same keys never take the same memory twice */
    FITS_ARRIVED_COPY,   /* a server keeps such a copy whole, though it may compress a little less */
    FITS_IMPORT,         /* a restore is under way, and has commands in flight */
    FITS_BLESSED,        /* only blessed keys are left to evict; as in Redis */
    FITS_REQUEST,        /* one request needs its values from disk all at once */
    FITS_HALF_REQUEST,   /* half of that margin, for work that has another way to go on */
    FITS_SCRIPT,         /* a script that is known to undo savings of memory begins to write */
    FITS_REPAIR,         /* a server that stays a little above its limit reads values to heal them */
    FITS_UNCOMPRESSED,   /* a changed value may wait for compression in the background */
    FITS_CLEANER,        /* values return from a full file system, and leave the rest to writers */
    FITS_PURPOSES
};

bool fits(const struct memory_facts *f, struct memory_need need, enum fits_purpose purpose);
/* The left side of the rule above: the memory in use once the disk has taken all that it can. */
uint64_t fits_least_memory(const struct memory_facts *f, struct memory_need need, enum fits_purpose purpose);
/* The right side of the rule: the limit with the purpose's margin. Returns UINT64_MAX if the limit is 0. */
uint64_t fits_limit(uint64_t limit, enum fits_purpose purpose);
/* How many bytes fit of data that has the proportions of `sample`; UINT64_MAX without a limit. An empty
 * sample stands for data that can all go to disk. */
uint64_t fits_room(const struct memory_facts *f, struct memory_need sample, enum fits_purpose purpose);

#endif
