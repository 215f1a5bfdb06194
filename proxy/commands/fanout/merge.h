/* Merges the replies of several shards into one. */
#ifndef TORC_PROXY_MERGE_H
#define TORC_PROXY_MERGE_H

#include "common/base/buf.h"
#include "common/commands/command.h"

struct merge_part {
    struct buf reply;      /* complete RESP in the client's protocol */
    unsigned first, count; /* its range in merge.positions; for SCAN, `first` is the shard */
};

struct merge {
    const struct command_spec *spec; /* its routing kind selects the merge */
    const struct merge_part *parts;
    unsigned part_count;
    const uint32_t *positions; /* index in the merged reply of each element of the parts, or NULL */
    unsigned begin;            /* if one reply is enough: the part to try first */
};

/* Appends the merged reply to `out`. */
void merge_replies(const struct merge *m, struct buf *out);
/* Combines the shards' replies to DEBUG DIGEST into one digest. */
void merge_digests(const struct merge *m, struct buf *out);
bool merge_is_error(const struct buf *reply);
/* Whether an error says that the server is down, loading or no longer the primary, or that its reply was
 * lost. */
bool merge_is_outage(const struct buf *reply);
bool merge_may_have_run(const struct buf *error); /* or may still run */

#endif
