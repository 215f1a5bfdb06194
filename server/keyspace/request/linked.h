/* Linked keys: those that a value names, as the two series of a compaction rule do. In a cluster they may be
 * on another shard. So a command asks for each one before it changes anything, and the request goes on as a
 * transaction if one is out of reach (server/exec/linked_keys.h). */
#ifndef TORC_KEYSPACE_LINKED_H
#define TORC_KEYSPACE_LINKED_H

#include "server/keyspace/request/call.h"

/* What the command needs of the two values. Answers between shards hold these numbers. */
enum link_need {
    LINK_NONE,
    LINK_EXCERPTS, /* their excerpts */
    LINK_EXCERPT,  /* the whole value of its own key, and an excerpt of the linked one */
    LINK_VALUES,   /* both values */
    LINK_NEW,      /* the same, to make a link between them */
};

struct key_link {
    struct slice from, to;
    enum link_need need;
};

/* If it returns false, the command must end without a change or a reply. References to keys die. */
static inline bool key_reach(struct call *call, struct slice from, struct slice to, enum link_need need) {
    const struct unit *u = &call->keyspace->unit;
    return u->reach == NULL || u->reach(u->report_owner, call, &(struct key_link){from, to, need});
}

#endif
