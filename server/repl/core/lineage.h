/* The replication ids that a server's stream has had, oldest first, and the offset at which each one ended.
 *
 *      id of epoch 1 ──── 400 ─► id of epoch 2 ──── 900 ─► id of epoch 3
 *
 * It tells whether a replica that returns after several promotions has writes that this server lacks. Each
 * step stays true for ever, so a stored lineage is safe to use with older or newer data files. */
#ifndef TORC_REPL_LINEAGE_H
#define TORC_REPL_LINEAGE_H

#include "server/persist/files/stream_point.h"

#define LINEAGE_IDS_MAX 16

struct lineage { /* a zero-initialised one is empty */
    struct lineage_entry {
        char id[STREAM_ID_LEN + 1];
        uint64_t end; /* the next entry's stream equals this one up to here; 0 in the last entry */
    } entries[LINEAGE_IDS_MAX];
    unsigned count;
};

/* Notes that the stream `to` continues the stream `from` at the offset `end`. */
void lineage_add(struct lineage *l, const char *from, uint64_t end, const char *to);
/* The offset up to which the stream `later` is known to equal the stream `earlier`, or 0. */
uint64_t lineage_shared_end(const struct lineage *l, struct slice earlier, const char *later);

#endif
