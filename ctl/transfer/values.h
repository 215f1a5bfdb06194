/* Writes what an RDB file holds to the target. */
#ifndef TORC_CTL_VALUES_H
#define TORC_CTL_VALUES_H

#include "ctl/transfer/rdb_input.h"
#include "ctl/transfer/writer.h"

/* A sink that sends each key to its owner, and functions and scripts to all shards. `w` is borrowed. */
struct key_sink values_sink(struct writer *w);

/* Calls ctl_error, with the pin that helps, if the target would part the key from one that it writes to. */
bool values_check_links(const struct shards *to, const struct rdb_key *key);
/* Whether the value travels as one RESTORE. */
bool values_is_small(const struct entry *e);
/* Sends that RESTORE. `listener` may be NULL. */
bool values_send_small(struct writer *w, const struct rdb_key *key, bool replaces,
                       const struct writer_listener *listener);

#endif
