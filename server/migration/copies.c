/* Reads the acknowledgements of replicas and the positions of the journal (see copies.h). */
#include "server/migration/copies.h"

#define SILENT_US 2000000 /* replicas acknowledge every second */

static unsigned acks_of(const struct migration_parts *parts) {
    return record_acks(parts->guard->group);
}

static struct journal *journal_of(const struct migration_parts *parts) {
    return parts->aof->state == AOF_ON ? &parts->aof->journal : NULL;
}

struct write_point copies_present_point(const struct migration_parts *parts) {
    const struct journal *journal = journal_of(parts);
    return (struct write_point){parts->repl->stream.applied, journal ? journal->appended : 0};
}

/* The offset that all linked replicas that still answer have acknowledged. */
static uint64_t linked_offset(const struct migration_parts *parts) {
    uint64_t least = parts->repl->stream.applied;
    LIST_FOR(at, next, &parts->repl->replicas.all) {
        const struct replica *replica = LIST_OWNER(at, struct replica, link);
        bool answers =
            replica->state == REPLICA_ONLINE && io_now_us(parts->io) - replica->acked_us < SILENT_US;
        if (answers && replica->acked < least) least = replica->acked;
    }
    return least;
}

static uint64_t required_offset(const struct migration_parts *parts) {
    unsigned acks = acks_of(parts);
    return acks ? replicas_quorum_offset(&parts->repl->replicas, acks) : linked_offset(parts);
}

bool copies_hold(const struct migration_parts *parts, struct write_point point, bool synced) {
    struct journal *journal = journal_of(parts);
    bool replicated = required_offset(parts) >= point.stream_offset;
    bool written =
        journal == NULL || (synced ? journal->synced : journal_safe(journal)) >= point.journal_position;
    if (!replicated) replicas_request_acks(&parts->repl->replicas);
    if (!written && synced) journal_ask_sync(journal, point.journal_position);
    return replicated && written;
}

static bool has_replica_in(const struct migration_parts *parts, enum replica_state state) {
    LIST_FOR(at, next, &parts->repl->replicas.all) {
        if (LIST_OWNER(at, struct replica, link)->state == state) return true;
    }
    return false;
}

bool copies_in_full_sync(const struct migration_parts *parts) {
    return has_replica_in(parts, REPLICA_SYNCING) || has_replica_in(parts, REPLICA_LOADING);
}

bool copies_await_full_sync(const struct migration_parts *parts) {
    return has_replica_in(parts, REPLICA_WAITING);
}

uint64_t copies_backlog(const struct migration_parts *parts) {
    const struct journal *journal = journal_of(parts);
    uint64_t end = parts->repl->stream.applied, linked = linked_offset(parts),
             required = required_offset(parts);
    uint64_t behind = end - (linked < required ? linked : required),
             unwritten = journal ? journal_unwritten(journal) : 0;
    if (copies_in_full_sync(parts) || (acks_of(parts) && required == 0)) return COPIES_FAR_BEHIND;
    return behind > unwritten ? behind : unwritten;
}

static unsigned count_with_version(const struct replicas *r, uint64_t version) {
    unsigned count = 0;
    LIST_FOR(at, next, &r->all) {
        const struct replica *replica = LIST_OWNER(at, struct replica, link);
        count += replica->state == REPLICA_ONLINE && replica->record_version >= version &&
                 r->counts(r->counts_owner, replica);
    }
    return count;
}

uint64_t copies_record_version(const struct migration_parts *parts) {
    const struct replicas *r = &parts->repl->replicas;
    uint64_t own = parts->guard->record.version, best = 0;
    unsigned acks = acks_of(parts);
    if (acks == 0) return own;
    LIST_FOR(at, next, &r->all) {
        uint64_t version = LIST_OWNER(at, struct replica, link)->record_version;
        if (version > best && count_with_version(r, version) >= acks) best = version;
    }
    return best < own ? best : own;
}
