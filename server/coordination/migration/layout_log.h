/* Journals which slots a shard owns, and under which pins, while `history` is on. The shards of a move or of
 * a change of pins all use the stamp that the record has for it, so each key has one owner at every moment.
 * common/backup/history_messages.h has the text. */
#ifndef TORC_MIGRATION_LAYOUT_LOG_H
#define TORC_MIGRATION_LAYOUT_LOG_H

#include "server/coordination/migration/parts.h"
#include "server/keyspace/state/registry.h"

struct layout_log {
    const struct migration_parts *parts; /* borrowed */
    struct buf text;
    uint64_t noted_version; /* of the record; 0: it must be compared again */
};

extern const struct state_kind layout_log_state; /* its owner is the struct layout_log */

/* Between units, before the server acts on the record's move or pins. */
void layout_log_update(struct layout_log *log);

#endif
