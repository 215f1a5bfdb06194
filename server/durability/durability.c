/* Per-key durability waits (see durability.h).
 *
 * Invariants: `all` is a subset of `active`, and only active lines track positions. A line has writes
 * outstanding exactly when its `last` is greater than its `safe`. The positions in a session's wait only
 * grow. */
#include "server/durability/durability.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/keyspace/keyspace.h"
#include "server/keyspace/request/session.h"

#define REPLICA_LINES (((1u << PROMISE_LINES) - 1) & ~(1u << PROMISE_SYNCED))

/* Iterates over the lines whose bits are in `set`. */
#define EACH_LINE(line, set)                                                                                 \
    for (uint32_t rest = (set), line = 0; rest && (line = (uint32_t)__builtin_ctz(rest), true);              \
         rest &= rest - 1)

void durability_init(struct durability *d, struct keyspace *ks) {
    *d = (struct durability){.keyspace = ks};
    for (unsigned i = 0; i < PROMISE_LINES; i++)
        commit_gate_init(&d->lines[i]);
}

void durability_deinit(struct durability *d) {
    for (unsigned i = 0; i < PROMISE_LINES; i++)
        commit_gate_deinit(&d->lines[i]);
    promise_index_deinit(&d->index);
}

static uint64_t position_of(const struct durability *d, unsigned line) {
    const struct unit *unit = &d->keyspace->unit;
    return line == PROMISE_SYNCED ? unit->journal_position : unit->stream_position;
}

void durability_configure(struct durability *d, const struct promises *promises, int replicas) {
    promise_index_build(&d->index, promises, rng_next(&d->keyspace->rng));
    must(replicas >= 0 && replicas <= PROMISE_REPLICAS_MAX);
    d->all = replicas ? 1u << promise_replicas(replicas) : 0;
    d->active = d->all | d->index.lines;
    for (unsigned i = 0; i < PROMISE_LINES; i++)
        commit_gate_promise(&d->lines[i], d->active >> i & 1);
    if (d->opened) d->opened(d->owner); /* releases replies whose promise was withdrawn */
}

/* --- recording a command's reads and writes --- */

static void wait_for(struct session *s, unsigned line, uint64_t position) {
    must_slow(line < PROMISE_LINES && position > 0); /* 0 would mean that nothing is awaited */
    if (s->durability_wait == NULL) s->durability_wait = mem_zalloc(sizeof(*s->durability_wait));
    if (position > s->durability_wait->positions[line]) s->durability_wait->positions[line] = position;
}

static bool has_outstanding_writes(const struct commit_gate *gate) {
    return gate->last > gate->safe;
}

void durability_note_write(struct durability *d, struct slice key, uint64_t hash) {
    uint32_t lines = d->all | promises_of(&d->index, key);
    EACH_LINE(line, lines) {
        commit_gate_wrote(&d->lines[line], hash, position_of(d, line));
    }
}

void durability_note_key(struct durability *d, struct session *s, struct slice key, uint64_t hash,
                         bool wrote) {
    if (wrote) durability_note_write(d, key, hash);
    EACH_LINE(line, d->active) {
        const struct commit_gate *gate = &d->lines[line];
        uint64_t position = has_outstanding_writes(gate) ? commit_gate_position_of(gate, hash) : 0;
        if (position > gate->safe) wait_for(s, line, position);
    }
}

/* For commands on the whole keyspace: a write such as FLUSHALL touches every key, and a read such as KEYS may
 * see the most recent write to any key. */
void durability_note_all(struct durability *d, struct session *s, bool wrote) {
    EACH_LINE(line, d->active) {
        struct commit_gate *gate = &d->lines[line];
        if (wrote) commit_gate_wrote_all(gate, position_of(d, line));
        if (has_outstanding_writes(gate)) wait_for(s, line, gate->last);
    }
}

/* --- advancing and failing --- */

void durability_advance(struct durability *d, unsigned line, uint64_t position) {
    must(line < PROMISE_LINES);
    struct commit_gate *gate = &d->lines[line];
    if (position <= gate->safe) return;
    bool waited = has_outstanding_writes(gate);
    gate->safe = position;
    if (waited && d->opened) d->opened(d->owner);
}

void durability_advance_relay(struct durability *d, unsigned relay_line, uint64_t number) {
    must(relay_line < RELAY_LINES);
    if (number <= d->relayed[relay_line]) return;
    d->relayed[relay_line] = number;
    if (d->opened) d->opened(d->owner);
}

uint64_t durability_awaited(const struct durability *d, unsigned line) {
    const struct commit_gate *gate = &d->lines[line];
    return has_outstanding_writes(gate) ? gate->last : 0;
}

void durability_fail_replica_waits(struct durability *d, const char *error) {
    bool waited = false;
    EACH_LINE(line, d->active & REPLICA_LINES) {
        waited |= has_outstanding_writes(&d->lines[line]);
    }
    if (waited && d->failed) d->failed(d->owner, error);
    EACH_LINE(line, d->active & REPLICA_LINES) {
        d->lines[line].safe = d->lines[line].last;
    }
}

bool durability_reached(const struct durability *d, const struct durability_wait *wait) {
    if (wait == NULL) return true;
    for (unsigned i = 0; i < PROMISE_LINES; i++)
        if (wait->positions[i] > d->lines[i].safe) return false;
    for (unsigned i = 0; i < RELAY_LINES; i++)
        if (wait->positions[PROMISE_LINES + i] > d->relayed[i]) return false;
    return true;
}

bool durability_awaits_replicas(const struct durability *d, const struct durability_wait *wait) {
    if (wait == NULL) return false;
    for (unsigned i = PROMISE_REPLICAS; i < PROMISE_LINES; i++)
        if (wait->positions[i] > d->lines[i].safe) return true;
    return false;
}
