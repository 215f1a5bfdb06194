/* Reads the acknowledgements of replicas and the positions of the journal (see safety.h). */
#include "server/guard/safety.h"

#define SILENCE_US 1000000 /* without `acks`, a silent replica is awaited for this long */

static struct journal *journal_of(const struct guard *g) {
    return g->parts.aof->state == AOF_ON ? &g->parts.aof->journal : NULL;
}

struct write_point safety_present_point(const struct guard *g) {
    const struct journal *journal = journal_of(g);
    return (struct write_point){g->parts.repl->stream.applied, journal ? journal->appended : 0,
                                g->parts.persist->begun};
}

/* A failed disk suspends the commit gate, which lets clients' replies pass. Its position stays behind. */
static bool is_safe_in_file(const struct guard *g, struct write_point point) {
    const struct commit_gate *gate = exec_commit_gate(g->parts.exec);
    return !gate->promised || gate->safe >= point.journal_position;
}

static bool lacks_promised_sync(const struct guard *g, struct write_point point, uint32_t promised) {
    const struct journal *journal = journal_of(g);
    return (promised >> PROMISE_SYNCED & 1) && journal && journal->synced < point.journal_position;
}

static unsigned promised_replicas(const struct guard *g, uint32_t promised) {
    unsigned count = record_acks(g->group);
    promised |= exec_durability(g->parts.exec)->all;
    for (unsigned n = count + 1; n <= PROMISE_REPLICAS_MAX; n++)
        if (promised >> promise_replicas((int)n) & 1) count = n;
    return count;
}

static bool has_promotable_member(const struct record_group *group) {
    for (const struct record_member *m = group->members; m < group->members + group->member_count; m++)
        if (record_ack_counts(group, m)) return true;
    return false;
}

/* An idle replica acknowledges only once a second, so a linked one must have left a request unanswered. */
static bool replicas_are_silent(const struct guard *g) {
    const struct replicas *r = &g->parts.repl->replicas;
    if (io_now_us(g->parts.io) - r->counted_ack_us < SILENCE_US) return false;
    LIST_FOR(at, next, &r->all) {
        const struct replica *replica = LIST_OWNER(at, struct replica, link);
        bool overdue = replica->asked && io_elapsed_us(g->parts.io) - replica->asked_us >= SILENCE_US;
        if (replica_counts_in_quorum(r, replica) && !overdue) return false;
    }
    return true;
}

static bool is_safe_on_replicas(const struct guard *g, struct write_point point, uint32_t promised) {
    const struct replicas *r = &g->parts.repl->replicas;
    unsigned required = promised_replicas(g, promised), count = 0;
    LIST_FOR(at, next, &r->all) {
        const struct replica *replica = LIST_OWNER(at, struct replica, link);
        count += replica->acked >= point.stream_offset && replica_counts_in_quorum(r, replica);
    }
    if (required) return count >= required;
    return count > 0 || !has_promotable_member(g->group) || replicas_are_silent(g);
}

bool safety_is_reached(const struct guard *g, struct write_point point, uint32_t promised) {
    return is_safe_in_file(g, point) && !lacks_promised_sync(g, point, promised) &&
           is_safe_on_replicas(g, point, promised);
}

void safety_ask(const struct guard *g, struct write_point point, uint32_t promised) {
    struct replicas *r = &g->parts.repl->replicas;
    if (lacks_promised_sync(g, point, promised)) journal_ask_sync(journal_of(g), point.journal_position);
    bool asked = r->getack_offset >= point.stream_offset && r->getack_offset <= g->parts.repl->stream.applied;
    if (!asked && !is_safe_on_replicas(g, point, promised)) replicas_request_acks(r);
}
