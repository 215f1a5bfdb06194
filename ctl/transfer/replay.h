/* Applies the replication stream of one source to the target, whose slots may be laid out differently. */
#ifndef TORC_CTL_REPLAY_H
#define TORC_CTL_REPLAY_H

#include "ctl/transfer/homes.h"
#include "ctl/transfer/writer.h"

struct replay_counts {
    uint64_t
        writes; /* commands that changed data, other than the deletions that expiry and eviction cause too */
    char last_write[96]; /* the latest of them, for the operator */
    uint64_t cross_slot; /* commands with keys in several slots, which the target would not accept from a
                            client as they are */
    uint64_t messages;   /* published messages, which are not data and are not forwarded */
};

struct replay {
    struct writer *writer; /* borrowed, as are the next four */
    const struct shard_place *source;
    const struct pins *source_pins;
    struct replay_counts *counts;
    const struct home_rules *homes;
    bool is_only_source;
    int db;
    uint64_t deletions; /* keys and hash fields that DEL, UNLINK and HDEL have named */
    uint64_t hdel_key;  /* a hash of the key if the latest write was HDEL; otherwise 0 */
};

/* `replay` is a struct replay. Calls ctl_error with the command's name if it cannot be applied. */
bool replay_command(void *replay, const struct slice *argv, unsigned argc);

#endif
