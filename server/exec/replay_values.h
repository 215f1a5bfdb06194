/* Brings back the cold values for commands that are replayed one by one, from a file or from another shard.
 * No hook holds those. When one has to wait, the values of the commands behind it are read too. */
#ifndef TORC_EXEC_REPLAY_VALUES_H
#define TORC_EXEC_REPLAY_VALUES_H

#include "server/keyspace/disk/fetch.h"
#include "server/keyspace/request/session.h"

/* Call it just before the session runs a command. `following` is the input behind that, and may end anywhere.
 * Returns the error of a value that cannot be read, or NULL. The command can run then, unless claim->reads
 * says otherwise: ask again when those have ended. The caller releases the claim in the end. */
const char *replay_values_poll(struct fetch_claim *claim, const struct session *s, const struct slice *argv,
                               int argc, struct slice following);

#endif
