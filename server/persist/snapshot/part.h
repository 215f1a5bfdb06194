/* How a part (common/protocol/snapshot_part.h) differs from a whole snapshot. */
#ifndef TORC_PERSIST_SNAPSHOT_PART_H
#define TORC_PERSIST_SNAPSHOT_PART_H

#include "common/protocol/snapshot_part.h"
#include "common/slots/slot_set.h"
#include "server/keyspace/state/registry.h"
#include "server/keyspace/walk.h"

struct snapshot_part {
    bool is_first;
    struct slot_set slots; /* keys of other slots are left out */
    struct pins pins;
    struct walk_sink left_out;
};

/* Reads the argument of PART_OPTION. *site is borrowed from it, and may be empty. */
bool part_parse(struct snapshot_part *p, struct slice text, struct slice *site);
bool part_has_state(const struct snapshot_part *p, const struct state_kind *kind);
/* Call right after walk_begin. `p` is borrowed until the walk ends. */
void part_limit_walk(struct snapshot_part *p, struct keyspace *ks);
/* Appends the bytes as pushes, of which the last is of this kind. It may run on any thread. */
void part_put_frames(struct buf *out, struct slice bytes, enum part_frame last);

#endif
