/* See durability.h. */
#include "server/exec/durability.h"
#include "common/base/mem.h"
#include "server/keyspace/keyspace.h"
#include "server/keyspace/session.h"

#define REPLICA_LINES (((1u << PROMISE_LINES) - 1) & ~(1u << PROMISE_SYNCED))

/* The lines of a set of bits, one after the other. */
#define EACH_LINE(line, set)                                                                                 \
    for (uint32_t rest = (set), line = 0; rest && (line = (uint32_t)__builtin_ctz(rest), true);              \
         rest &= rest - 1)

void durability_init(struct durability *p, struct keyspace *ks) {
    *p = (struct durability){.keyspace = ks};
    for (unsigned i = 0; i < PROMISE_LINES; i++)
        commit_gate_init(&p->lines[i]);
}

void durability_deinit(struct durability *p) {
    for (unsigned i = 0; i < PROMISE_LINES; i++)
        commit_gate_deinit(&p->lines[i]);
    promise_index_deinit(&p->index);
}

static uint64_t position_of(const struct durability *p, unsigned line) {
    const struct unit *unit = &p->keyspace->unit;
    return line == PROMISE_SYNCED ? unit->journal_position : unit->stream_position;
}

void durability_configure(struct durability *p, const struct promises *promises, int replicas) {
    promise_index_build(&p->index, promises, rng_next(&p->keyspace->rng));
    p->all = replicas ? 1u << promise_replicas(replicas) : 0;
    p->active = p->all | p->index.lines;
    for (unsigned i = 0; i < PROMISE_LINES; i++)
        commit_gate_promise(&p->lines[i], p->active >> i & 1);
    if (p->opened) p->opened(p->owner); /* what is not promised any more leaves */
}

/* --- what a command did and saw --- */

static void wait_for(struct session *s, unsigned line, uint64_t position) {
    if (s->durability_wait == NULL) s->durability_wait = mem_zalloc(sizeof(*s->durability_wait));
    if (position > s->durability_wait->positions[line]) s->durability_wait->positions[line] = position;
}

static bool has_news(const struct commit_gate *gate) {
    return gate->last > gate->safe;
}

void durability_note_key(struct durability *p, struct session *s, struct slice key, uint64_t hash,
                         bool wrote) {
    if (wrote) {
        uint32_t lines = p->all | promises_of(&p->index, key);
        EACH_LINE(line, lines) {
            commit_gate_wrote(&p->lines[line], hash, position_of(p, line));
        }
    }
    EACH_LINE(line, p->active) {
        const struct commit_gate *gate = &p->lines[line];
        uint64_t position = has_news(gate) ? commit_gate_position_of(gate, hash) : 0;
        if (position > gate->safe) wait_for(s, line, position);
    }
}

/* FLUSHALL and its like touch every key; who looks at all keys may see the last write of all. */
void durability_note_all(struct durability *p, struct session *s, bool wrote) {
    EACH_LINE(line, p->active) {
        struct commit_gate *gate = &p->lines[line];
        if (wrote) commit_gate_wrote_all(gate, position_of(p, line));
        if (has_news(gate)) wait_for(s, line, gate->last);
    }
}

/* --- what becomes safe --- */

void durability_advance(struct durability *p, unsigned line, uint64_t position) {
    struct commit_gate *gate = &p->lines[line];
    if (position <= gate->safe) return;
    bool waited = has_news(gate);
    gate->safe = position;
    if (waited && p->opened) p->opened(p->owner);
}

uint64_t durability_awaited(const struct durability *p, unsigned line) {
    const struct commit_gate *gate = &p->lines[line];
    return has_news(gate) ? gate->last : 0;
}

void durability_fail_replica_waits(struct durability *p, const char *error) {
    bool waited = false;
    EACH_LINE(line, p->active & REPLICA_LINES) {
        waited |= has_news(&p->lines[line]);
    }
    if (waited && p->failed) p->failed(p->owner, error);
    EACH_LINE(line, p->active & REPLICA_LINES) {
        p->lines[line].safe = p->lines[line].last;
    }
}

bool durability_reached(const struct durability *p, const struct durability_wait *wait) {
    if (wait == NULL) return true;
    for (unsigned i = 0; i < PROMISE_LINES; i++)
        if (wait->positions[i] > p->lines[i].safe) return false;
    return true;
}

bool durability_awaits_replicas(const struct durability *p, const struct durability_wait *wait) {
    if (wait == NULL) return false;
    for (unsigned i = PROMISE_REPLICAS; i < PROMISE_LINES; i++)
        if (wait->positions[i] > p->lines[i].safe) return true;
    return false;
}
