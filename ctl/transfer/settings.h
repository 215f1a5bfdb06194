/* The users and options in a backup. Users are lines of ACL LIST, and options are lines of redis.conf.
 * Addresses, paths and clear-text passwords belong to one process, and are not among the options. */
#ifndef TORC_CTL_SETTINGS_H
#define TORC_CTL_SETTINGS_H

#include "ctl/transfer/target.h"

/* Append the lines of the first shard. On failure they call ctl_error. It is no failure if the server has
 * disabled or forbidden the command, or lacks it: they append nothing, and s->all->link.why says why. */
bool settings_fetch_users(struct shards *s, struct buf *out);
bool settings_fetch_options(struct shards *s, struct buf *out);

/* The lines of a backup that a restore applies. A zero-initialised plan is empty. */
struct settings_plan {
    struct texts first_options;  /* are set before the keys arrive, because they decide their size */
    struct texts options, users; /* are set afterwards, because they could refuse or delay the writes */
    bool has_append_only_file;   /* afterwards */
    bool unshared;               /* some change lives only in the servers' memory */
};

/* Takes over those of the backup's options that decide how much memory its keys take, if the target can be
 * configured. Call it before the survey. */
void settings_foresee(struct target *t, struct slice options, bool has_fewer_shards);

/* How the backup's data lies on the target. */
struct settings_fit {
    bool has_fewer_shards;
    bool has_reserve; /* as in struct server_limits */
    uint64_t memory;  /* of the fullest shard */
};

/* Compares the backup's lines with the target's, and tells the operator what will change and what will not.
 */
bool settings_plan(struct settings_plan *plan, struct shards *s, struct slice users, struct slice options,
                   struct settings_fit fit);
/* Both apply all that they can, print each failure, and return their number. */
unsigned settings_apply_first(struct settings_plan *plan, struct shards *s);
unsigned settings_apply(struct settings_plan *plan, struct shards *s);
void settings_plan_deinit(struct settings_plan *plan);

#endif
