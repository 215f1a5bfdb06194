/* What a script may do when its client came through the proxy, and so takes all shards for one server. */
#ifndef TORC_SCRIPT_SHARD_RULES_H
#define TORC_SCRIPT_SHARD_RULES_H

#include "common/base/map.h"
#include "server/exec/exec.h"

/* For one run of a script. The caller sets the first four fields, which are borrowed, and zeroes the rest. */
struct shard_rules {
    struct exec *exec;
    const struct call *script; /* the EVAL or FCALL */
    const struct slice *keys;  /* the declared ones */
    int key_count;
    struct map *declared; /* owned; NULL: not built */
    struct buf refusal;   /* the last error */
};

/* Whether this shard has all keys that a KEYS, SCAN or DBSIZE can find. */
bool shard_rules_search_is_local(const struct call *call);
/* Whether a transaction across shards could run a command that shard_rules_check has refused. */
bool shard_rules_needs_coordinator(const struct call *call);
/* Returns why this command of the running script would give a wrong result on one shard, or NULL. The text is
 * valid until the next call. */
const char *shard_rules_check(struct shard_rules *r, const struct call *call);
/* The error for a command that the cluster's gate has refused because a key is on another shard. */
const char *shard_rules_foreign_key(struct shard_rules *r, const struct call *call);
/* Call when the script has ended. */
void shard_rules_end(struct shard_rules *r);

#endif
