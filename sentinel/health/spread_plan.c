/* A flow of minimum cost, found by successive shortest paths. A group need not have a member on the emptiest
 * machine, so one improvement may be a chain of handovers:
 *
 *      machine with 3 ── group a ─► machine with 2 ── group b ─► machine with 1
 *
 * A handover costs 1, and taking a planned one back gains 1. A machine's n-th primary costs n times a weight
 * that exceeds any chain's cost, so evenness comes first. */
#include "sentinel/health/spread_plan.h"
#include "common/base/mem.h"
#include "common/base/panic.h"

/* The cheapest known chain that brings a primary to a machine. */
struct chain {
    int64_t cost, load_cost;    /* `load_cost` is that of the machine's last primary */
    struct spread_group *group; /* of the last handover; NULL: the chain begins here */
    unsigned member;
};

static bool extend_chains(struct spread_group *g, struct chain *chains) {
    int64_t base = chains[g->machines[g->chosen]].cost - (g->chosen != g->primary);
    bool has_changed = false;
    for (uint64_t rest = g->candidates; rest; rest &= rest - 1) {
        unsigned member = (unsigned)__builtin_ctzll(rest);
        struct chain *to = &chains[g->machines[member]];
        int64_t cost = base + (member != g->primary);
        if (cost >= to->cost) continue;
        *to = (struct chain){cost, to->load_cost, g, member};
        has_changed = true;
    }
    return has_changed;
}

bool spread_plan_improve(struct spread_plan *p) {
    if (p->machine_count < 2) return false;
    struct chain *chains = mem_zalloc(p->machine_count * sizeof(*chains)), *best = chains;
    int64_t weight = 2 * (int64_t)p->group_count + 1;
    for (const struct spread_group *g = p->groups; g < p->groups + p->group_count; g++) {
        chains[g->machines[g->chosen]].load_cost += weight;
        chains[g->machines[g->chosen]].cost -= weight;
    }
    bool has_changed = true;
    for (unsigned round = 0; has_changed; round++) {
        must(round <= p->machine_count); /* shortest paths leave no cycle of negative cost */
        has_changed = false;
        for (unsigned i = 0; i < p->group_count; i++)
            has_changed |= extend_chains(&p->groups[i], chains);
    }
    for (struct chain *c = chains; c < chains + p->machine_count; c++)
        if (c->cost + c->load_cost < best->cost + best->load_cost) best = c;
    bool improves = best->cost + best->load_cost + weight < 0;
    while (improves && best->group) {
        struct spread_group *g = best->group;
        unsigned from = g->machines[g->chosen];
        g->chosen = best->member;
        best = &chains[from];
    }
    mem_free(chains);
    return improves;
}

void spread_plan_deinit(struct spread_plan *p) {
    for (unsigned i = 0; i < p->group_count; i++)
        mem_free(p->groups[i].machines);
    mem_free(p->groups);
    *p = (struct spread_plan){0};
}
