/* Keeps a restore or an import from storing keys of an `only` home in another site. */
#ifndef TORC_CTL_HOMES_H
#define TORC_CTL_HOMES_H

#include "ctl/transfer/shards.h"

struct home_rules {
    const struct shards *target;            /* borrowed */
    bool ignores_saved;                     /* --ignore-saved-homes */
    struct record_pin_home saved[PINS_MAX]; /* those that the snapshots name */
    unsigned saved_count;
};

/* All call ctl_error before they return false. */
/* Takes the value of a snapshot's BACKUP_HOME_AUX. */
bool home_rules_add_saved(struct home_rules *h, struct slice text);
/* Takes the homes of a running deployment, for which SCAN has no snapshot. */
bool home_rules_ask_source(struct home_rules *h, struct shard *source);
/* Checks that the key `name` may be written as `new_name`. */
bool home_rules_check(const struct home_rules *h, int db, struct slice name, struct slice new_name);

/* The pin that keeps this key in one site of the target, or NULL. */
const struct record_pin_home *homes_only_of(const struct shards *target, int db, struct slice name);

#endif
