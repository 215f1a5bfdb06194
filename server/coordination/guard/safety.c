/* Reads the acknowledgements of replicas and the positions of the journal (see safety.h). */
#include "server/coordination/guard/safety.h"
#include "server/keyspace/disk/disk.h"

#define UNLINKED_US    2000000 /* since the last acknowledgement; replicas send one every second */
#define QUORUM_LAG_MAX ((uint64_t)256 << 10) /* what a replica applies in a few milliseconds */

static struct journal *journal_of(const struct guard *g) {
    return g->parts.aof->state == AOF_ON ? &g->parts.aof->journal : NULL;
}

struct write_point safety_present_point(const struct guard *g) {
    const struct journal *journal = journal_of(g);
    return (struct write_point){g->parts.repl->stream.applied, journal ? journal->appended : 0,
                                g->parts.persist->begun, 0};
}

/* --- what clients were promised --- */

/* A failed disk suspends the commit gate, which lets clients' replies pass. Its position stays behind. */
static bool is_safe_in_file(const struct guard *g, struct write_point point) {
    const struct commit_gate *gate = exec_commit_gate(g->parts.exec);
    return !gate->promised || gate->safe >= point.journal_position;
}

static bool lacks_promised_sync(const struct guard *g, struct write_point point) {
    const struct journal *journal = journal_of(g);
    return (point.promised >> PROMISE_SYNCED & 1) && journal && journal->synced < point.journal_position;
}

unsigned safety_promised_replicas(unsigned acks, uint32_t promised) {
    for (unsigned n = PROMISE_REPLICAS_MAX; n > acks; n--)
        if (promised >> promise_replicas((int)n) & 1) return n;
    return acks;
}

static bool has_promotable_member(const struct record_group *group) {
    for (const struct record_member *m = group->members; m < group->members + group->member_count; m++)
        if (record_ack_counts(group, m)) return true;
    return false;
}

/* An idle replica acknowledges only once a second, so a linked one must have left a request unanswered. */
static bool replicas_are_silent(const struct guard *g) {
    const struct replicas *r = &g->parts.repl->replicas;
    if (io_now_us(g->parts.io) - r->counted_ack_us < REPLICA_SILENCE_US) return false;
    LIST_EACH(const struct replica, replica, &r->all, link) {
        bool overdue = replica->asked && io_elapsed_us(g->parts.io) - replica->asked_us >= REPLICA_SILENCE_US;
        if (replica_counts_in_quorum(r, replica) && !overdue) return false;
    }
    return true;
}

static bool is_safe_on_replicas(const struct guard *g, struct write_point point) {
    uint32_t promised = point.promised | exec_durability(g->parts.exec)->all;
    unsigned required = safety_promised_replicas(record_acks(g->group), promised);
    uint64_t offset = replicas_quorum_offset(&g->parts.repl->replicas, required ? required : 1);
    if (offset && offset >= point.stream_offset) return true;
    return required == 0 && (!has_promotable_member(g->group) || replicas_are_silent(g));
}

/* --- replies that wait for a promise --- */

static void release_replicated(void *self, struct loop *loop) {
    struct repl *r = ((struct guard *)self)->parts.repl;
    struct durability *d = exec_durability(r->parts.exec);
    if (likely(!(d->active >> PROMISE_REPLICAS)) || !r->stream.active || r->stream.follows) return;
    for (unsigned line = PROMISE_REPLICAS; line < PROMISE_LINES; line++) {
        if (!durability_awaited(d, line)) continue;
        unsigned count = safety_promised_replicas(r->membership.acks, 1u << line);
        durability_advance(d, line, replicas_quorum_offset(&r->replicas, count));
        if (durability_awaited(d, line)) replicas_request_acks(&r->replicas);
    }
}

static void release_synced(void *self, struct loop *loop) {
    struct aof *a = ((struct guard *)self)->parts.aof;
    struct durability *d = exec_durability(a->parts.exec);
    if (likely(!(d->active >> PROMISE_SYNCED & 1)) || !a->published) return;
    durability_advance(d, PROMISE_SYNCED, a->journal.synced);
    uint64_t wanted = durability_awaited(d, PROMISE_SYNCED);
    if (wanted) journal_ask_sync(&a->journal, wanted);
}

const struct module safety_module = {.step = {[STAGE_PROPAGATE] = release_replicated,
                                              [STAGE_BESIDE_SCRIPT] = release_replicated,
                                              [STAGE_BACKGROUND] = release_synced}};

/* --- linked replicas --- */

static bool answers(const struct guard *g, const struct replica *replica) {
    return replica_is_online_server(replica) && io_now_us(g->parts.io) - replica->acked_us < UNLINKED_US;
}

static bool is_standby(const struct guard *g, const struct replica *replica) {
    if (g->record.standby[0] == 0 || replica->member == NULL) return false;
    const struct record_member *member = record_member(g->group, slice_of(replica->member));
    return member && member->standby;
}

/* The offset that all linked replicas that still answer have acknowledged, at the standby site or outside. */
static uint64_t linked_offset(const struct guard *g, bool at_standby) {
    uint64_t least = g->parts.repl->stream.applied;
    LIST_EACH(const struct replica, replica, &g->parts.repl->replicas.all, link) {
        if (answers(g, replica) && replica->acked < least && is_standby(g, replica) == at_standby)
            least = replica->acked;
    }
    return least;
}

static uint64_t required_offset(const struct guard *g) {
    unsigned acks = record_acks(g->group);
    return acks ? replicas_quorum_offset(&g->parts.repl->replicas, acks) : linked_offset(g, false);
}

static bool is_linked(const struct guard *g, const struct record_member *member) {
    LIST_EACH(const struct replica, replica, &g->parts.repl->replicas.all, link) {
        if (replica->member && strcmp(replica->member, member->id) == 0 && answers(g, replica)) return true;
    }
    return false;
}

const struct record_member *safety_absent_replica(const struct guard *g) {
    const struct record_group *group = g->group;
    const struct record_member *absent = NULL;
    unsigned present = 0;
    for (const struct record_member *m = group->members; m < group->members + group->member_count; m++) {
        if (m->leaving || m->standby || strcmp(m->id, group->primary) == 0) continue;
        if (is_linked(g, m))
            present++;
        else
            absent = m;
    }
    return record_acks(g->group) && present >= record_acks(g->group) ? NULL : absent;
}

uint64_t safety_ask_answering_replicas(const struct guard *g, uint64_t offset) {
    uint64_t reached = record_acks(g->group) && !safety_absent_replica(g) ? required_offset(g) : 0;
    if (reached && reached < offset) replicas_request_acks(&g->parts.repl->replicas);
    return reached ? reached : UINT64_MAX;
}

/* --- the levels --- */

bool safety_is_reached(const struct guard *g, struct write_point point, enum safety_level level) {
    const struct journal *journal = journal_of(g);
    switch (level) {
    case SAFE_AS_PROMISED:
        return is_safe_in_file(g, point) && !lacks_promised_sync(g, point) && is_safe_on_replicas(g, point);
    case SAFE_IN_JOURNAL: return journal == NULL || journal_safe(journal) >= point.journal_position;
    case SAFE_FROM_RESTART:
        if (journal) return journal->synced >= point.journal_position && g->parts.aof->published;
        return g->parts.persist->conf.save.count == 0 || g->parts.persist->saved > point.snapshots;
    case SAFE_ON_REPLICAS: return required_offset(g) >= point.stream_offset;
    case SAFE_FROM_FAILOVER:
        return required_offset(g) >= point.stream_offset &&
               (record_acks(g->group) || !safety_absent_replica(g));
    case SAFE_ON_STANDBY: return linked_offset(g, true) >= point.stream_offset;
    }
    return false;
}

bool safety_ask(const struct guard *g, struct write_point point, enum safety_level level) {
    struct replicas *r = &g->parts.repl->replicas;
    struct journal *journal = journal_of(g);
    if (safety_is_reached(g, point, level)) return true;
    bool asked = r->getack_offset >= point.stream_offset && r->getack_offset <= g->parts.repl->stream.applied;
    switch (level) {
    case SAFE_AS_PROMISED:
        if (lacks_promised_sync(g, point)) journal_ask_sync(journal, point.journal_position);
        if (!asked && !is_safe_on_replicas(g, point)) replicas_request_acks(r);
        break;
    case SAFE_IN_JOURNAL: break;
    case SAFE_FROM_RESTART:
        if (journal == NULL) persist_save_after(g->parts.persist, point.snapshots);
        if (journal && journal->synced < point.journal_position)
            journal_ask_sync(journal, point.journal_position);
        break;
    case SAFE_ON_REPLICAS:
    case SAFE_FROM_FAILOVER:
        if (required_offset(g) < point.stream_offset) replicas_request_acks(r);
        break;
    case SAFE_ON_STANDBY: replicas_request_acks(r);
    }
    return false;
}

/* --- what is behind --- */

static bool relies_on_snapshots(const struct guard *g) {
    return journal_of(g) == NULL && g->parts.persist->conf.save.count;
}

bool safety_damage_prevents_snapshot(const struct guard *g) {
    const struct disk *d = g->parts.persist->keyspace->disk;
    return relies_on_snapshots(g) && d && d->damaged.count &&
           (!g->parts.persist->stats.last_ok || (g->group && g->group->member_count == 1));
}

bool safety_snapshot_fails(const struct guard *g) {
    return safety_damage_prevents_snapshot(g) || (relies_on_snapshots(g) && !g->parts.persist->stats.last_ok);
}

static bool has_replica_in(const struct guard *g, enum replica_state state, bool counts_standby) {
    LIST_EACH(const struct replica, replica, &g->parts.repl->replicas.all, link) {
        if (replica->state == state && (counts_standby || !is_standby(g, replica))) return true;
    }
    return false;
}

bool safety_in_full_sync(const struct guard *g) {
    return has_replica_in(g, REPLICA_SYNCING, false) || has_replica_in(g, REPLICA_LOADING, false);
}

bool safety_awaits_full_sync(const struct guard *g) {
    return has_replica_in(g, REPLICA_WAITING, true);
}

uint64_t safety_backlog(const struct guard *g) {
    const struct journal *journal = journal_of(g);
    uint64_t end = g->parts.repl->stream.applied, linked = linked_offset(g, false),
             required = required_offset(g);
    uint64_t behind = end - (linked < required ? linked : required),
             unwritten = journal ? journal_unwritten(journal) : 0;
    if (safety_in_full_sync(g) || (record_acks(g->group) && required == 0)) return SAFETY_FAR_BEHIND;
    return behind > unwritten ? behind : unwritten;
}

bool safety_delays_writes(const struct guard *g, uint64_t offset) {
    uint64_t required = record_acks(g->group) ? required_offset(g) : 0;
    return required && required + QUORUM_LAG_MAX < offset;
}

static unsigned count_with_version(const struct replicas *r, uint64_t version) {
    unsigned count = 0;
    LIST_EACH(const struct replica, replica, &r->all, link) {
        count += replica->state == REPLICA_ONLINE && replica->record_version >= version &&
                 r->counts(r->counts_owner, replica);
    }
    return count;
}

uint64_t safety_record_version(const struct guard *g) {
    const struct replicas *r = &g->parts.repl->replicas;
    uint64_t own = g->record.version, best = 0;
    unsigned acks = record_acks(g->group);
    if (acks == 0) return own;
    LIST_FOR(at, next, &r->all) {
        uint64_t version = LIST_OWNER(at, struct replica, link)->record_version;
        if (version > best && count_with_version(r, version) >= acks) best = version;
    }
    return best < own ? best : own;
}
