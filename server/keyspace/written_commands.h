/* Tells replication what a replica needs for a command of the stream (server/repl/primary/replica_levels.h).
 */
#ifndef TORC_KEYSPACE_WRITTEN_COMMANDS_H
#define TORC_KEYSPACE_WRITTEN_COMMANDS_H

#include "common/commands/command.h"
#include "server/keyspace/keyspace.h"

/* Above the base level, an internal command with a key rebuilds a large value, and only Torc has it. */
static inline void keyspace_note_command(struct keyspace *ks, const struct command_spec *spec) {
    if (spec->feature_level == FEATURE_LEVEL_BASE) return;
    keyspace_note_level(ks, spec->feature_level);
    ks->wrote_beyond_redis |= spec->first_key && (spec->docs->flags & COMMAND_DOC_SYSCMD);
}

#endif
