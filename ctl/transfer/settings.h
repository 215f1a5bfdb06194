/* The users and options in a backup. Users are lines of ACL LIST, and options are lines of redis.conf.
 * Addresses, paths and clear-text passwords belong to one process, and are not among the options. */
#ifndef TORC_CTL_SETTINGS_H
#define TORC_CTL_SETTINGS_H

#include "ctl/transfer/shards.h"

/* Append the lines of the first shard. On failure they call ctl_error. It is no failure if the server has
 * disabled or forbidden the command, or lacks it: they append nothing, and s->all->link.why says why. */
bool settings_fetch_users(struct shards *s, struct buf *out);
bool settings_fetch_options(struct shards *s, struct buf *out);

/* The lines of a backup that a restore applies. A zero-initialised plan is empty. */
struct settings_plan {
    struct texts users, options;
};

/* How the backup's data lies on the target. */
struct settings_fit {
    bool has_fewer_shards;
    uint64_t memory; /* of the fullest shard */
};

/* Compares the backup's lines with the target's, and tells the operator what will change and what will not.
 */
bool settings_plan(struct settings_plan *plan, struct shards *s, struct slice users, struct slice options,
                   struct settings_fit fit);
/* Applies all that it can, prints each failure, and returns their number. */
unsigned settings_apply(const struct settings_plan *plan, struct shards *s);
void settings_plan_deinit(struct settings_plan *plan);

#endif
