/* Reads the acknowledgements of replicas and the positions of the journal (see copies.h). */
#include "server/migration/copies.h"
#include <stdio.h>

#define SILENT_US      2000000               /* replicas acknowledge every second */
#define QUORUM_LAG_MAX ((uint64_t)256 << 10) /* what a replica applies in a few milliseconds */

static unsigned acks_of(const struct migration_parts *parts) {
    return record_acks(parts->guard->group);
}

static struct journal *journal_of(const struct migration_parts *parts) {
    return parts->aof->state == AOF_ON ? &parts->aof->journal : NULL;
}

static bool answers(const struct migration_parts *parts, const struct replica *replica) {
    return replica_is_online_server(replica) && io_now_us(parts->io) - replica->acked_us < SILENT_US;
}

static bool is_standby(const struct migration_parts *parts, const struct replica *replica) {
    if (parts->guard->record.standby[0] == 0 || replica->member == NULL) return false;
    const struct record_member *member = record_member(parts->guard->group, slice_of(replica->member));
    return member && member->standby;
}

/* The offset that all linked replicas that still answer have acknowledged, at the standby site or outside. */
static uint64_t linked_offset(const struct migration_parts *parts, bool at_standby) {
    uint64_t least = parts->repl->stream.applied;
    LIST_FOR(at, next, &parts->repl->replicas.all) {
        const struct replica *replica = LIST_OWNER(at, struct replica, link);
        if (answers(parts, replica) && replica->acked < least && is_standby(parts, replica) == at_standby)
            least = replica->acked;
    }
    return least;
}

static uint64_t required_offset(const struct migration_parts *parts) {
    unsigned acks = acks_of(parts);
    return acks ? replicas_quorum_offset(&parts->repl->replicas, acks) : linked_offset(parts, false);
}

bool copies_on_linked_replicas(const struct migration_parts *parts, struct write_point point) {
    if (required_offset(parts) >= point.stream_offset) return true;
    replicas_request_acks(&parts->repl->replicas);
    return false;
}

bool copies_on_standby(const struct migration_parts *parts, struct write_point point) {
    if (linked_offset(parts, true) >= point.stream_offset) return true;
    replicas_request_acks(&parts->repl->replicas);
    return false;
}

static bool is_linked(const struct migration_parts *parts, const struct record_member *member) {
    LIST_FOR(at, next, &parts->repl->replicas.all) {
        const struct replica *replica = LIST_OWNER(at, struct replica, link);
        if (replica->member && strcmp(replica->member, member->id) == 0 && answers(parts, replica))
            return true;
    }
    return false;
}

const struct record_member *copies_absent_replica(const struct migration_parts *parts) {
    const struct record_group *g = parts->guard->group;
    const struct record_member *absent = NULL;
    unsigned present = 0;
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
        if (m->leaving || m->standby || strcmp(m->id, g->primary) == 0) continue;
        if (is_linked(parts, m))
            present++;
        else
            absent = m;
    }
    return acks_of(parts) && present >= acks_of(parts) ? NULL : absent;
}

bool copies_survive_failover(const struct migration_parts *parts, struct write_point point) {
    return copies_on_linked_replicas(parts, point) &&
           (acks_of(parts) || copies_absent_replica(parts) == NULL);
}

bool copies_in_journal(const struct migration_parts *parts, struct write_point point) {
    const struct journal *journal = journal_of(parts);
    return journal == NULL || journal_safe(journal) >= point.journal_position;
}

bool copies_survive_restart(const struct migration_parts *parts, struct write_point point) {
    struct journal *journal = journal_of(parts);
    struct persist *persist = parts->persist;
    if (journal) {
        if (journal->synced >= point.journal_position) return parts->aof->published;
        journal_ask_sync(journal, point.journal_position);
        return false;
    }
    if (persist->conf.save.count == 0 || persist->saved > point.snapshots) return true;
    persist_save_after(persist, point.snapshots);
    return false;
}

/* --- reports --- */

static bool has_replica_in(const struct migration_parts *parts, enum replica_state state,
                           bool counts_standby) {
    LIST_FOR(at, next, &parts->repl->replicas.all) {
        const struct replica *replica = LIST_OWNER(at, struct replica, link);
        if (replica->state == state && (counts_standby || !is_standby(parts, replica))) return true;
    }
    return false;
}

static bool in_full_sync(const struct migration_parts *parts) {
    return has_replica_in(parts, REPLICA_SYNCING, false) || has_replica_in(parts, REPLICA_LOADING, false);
}

bool copies_await_full_sync(const struct migration_parts *parts) {
    return has_replica_in(parts, REPLICA_WAITING, true);
}

void copies_report_replicas(const struct migration_parts *parts, struct move_report *report) {
    const struct record_member *absent = copies_absent_replica(parts);
    if (in_full_sync(parts) || (absent && copies_await_full_sync(parts)))
        snprintf(report->reason, sizeof(report->reason), "the target waits for the full sync of a replica");
    else if (absent)
        snprintf(report->reason, sizeof(report->reason),
                 "the target's replica %.64s:%u is down or does not follow, and a failover to it would lose "
                 "the keys. "
                 "Start it, or run 'torc-ctl remove'",
                 absent->host, absent->port);
    else
        return;
    report->phase = PHASE_WAITING;
}

void copies_report_files(const struct migration_parts *parts, const char *side, struct move_report *report) {
    if (journal_of(parts) && parts->aof->published) return;
    report->phase = PHASE_WAITING;
    snprintf(report->reason, sizeof(report->reason), "the %s %s", side,
             journal_of(parts)               ? "writes the base of its append-only file"
             : parts->persist->stats.last_ok ? "saves a snapshot"
                                             : "cannot save its snapshot; its log has the cause");
}

uint64_t copies_backlog(const struct migration_parts *parts) {
    const struct journal *journal = journal_of(parts);
    uint64_t end = parts->repl->stream.applied, linked = linked_offset(parts, false),
             required = required_offset(parts);
    uint64_t behind = end - (linked < required ? linked : required),
             unwritten = journal ? journal_unwritten(journal) : 0;
    if (in_full_sync(parts) || (acks_of(parts) && required == 0)) return COPIES_FAR_BEHIND;
    return behind > unwritten ? behind : unwritten;
}

bool copies_delay_writes(const struct migration_parts *parts, uint64_t offset) {
    uint64_t required = acks_of(parts) ? required_offset(parts) : 0;
    return required && required + QUORUM_LAG_MAX < offset;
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
