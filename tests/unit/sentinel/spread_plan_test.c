/* The plan of `torc-ctl spread`, compared with a search of all choices in random small deployments. */
#include "common/base/mem.h"
#include "common/base/rng.h"
#include "sentinel/health/spread_plan.h"
#include "tests/unit/support/test.h"

enum { GROUPS = 6, MEMBERS = 3, MACHINES = 4, CHOICES = 729 /* MEMBERS to the power of GROUPS */ };

/* Unevenness counts first, and then the number of handovers. */
static unsigned cost_of(const struct spread_plan *p) {
    unsigned primaries[MACHINES] = {0}, cost = 0;
    for (const struct spread_group *g = p->groups; g < p->groups + GROUPS; g++) {
        if (!(g->candidates >> g->chosen & 1)) return UINT32_MAX;
        cost += 100 * ++primaries[g->machines[g->chosen]] + (g->chosen != g->primary);
    }
    return cost;
}

static void no_choice_is_more_even_or_needs_fewer_handovers(void **state) {
    struct rng rng;
    rng_seed(&rng, 1);
    for (unsigned round = 0; round < 1000; round++) {
        struct spread_plan p = {mem_zalloc(GROUPS * sizeof(*p.groups)), GROUPS, MACHINES};
        for (struct spread_group *g = p.groups; g < p.groups + GROUPS; g++) {
            g->machines = mem_alloc(MEMBERS * sizeof(*g->machines));
            g->candidates = rng_next(&rng) % (1 << MEMBERS) | 1;
            for (unsigned i = 0; i < MEMBERS; i++)
                g->machines[i] = (unsigned)(rng_next(&rng) % (i ? MACHINES : 1 + round % MACHINES));
        }
        while (spread_plan_improve(&p))
            continue;
        unsigned planned = cost_of(&p);
        for (unsigned choice = 0; choice < CHOICES; choice++) {
            for (unsigned i = 0, rest = choice; i < GROUPS; i++, rest /= MEMBERS)
                p.groups[i].chosen = rest % MEMBERS;
            assert_true(planned <= cost_of(&p));
        }
        spread_plan_deinit(&p);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(no_choice_is_more_even_or_needs_fewer_handovers)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
