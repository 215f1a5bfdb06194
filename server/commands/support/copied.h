/* Whether a command repeats what another server has accepted. */
#ifndef TORC_COMMANDS_COPIED_H
#define TORC_COMMANDS_COPIED_H

#include "server/keyspace/request/call.h"

/* It comes from a primary, an append-only file, a restore or an import. */
static inline bool call_is_copied(const struct call *call) {
    return (call->flags & CALL_REPLAYED) || (call->session->flags & SESSION_IMPORTS);
}

/* Whether this server decides if a change of all shards fits into memory. Otherwise another server has done
 * that, or a proxy has asked each shard before. */
static inline bool call_decides_alone(const struct call *call) {
    return !call_is_copied(call) &&
           (call->session->key_share == KEY_SHARE_UNKNOWN || call->session->key_share == KEY_SHARE_ALL);
}

#endif
