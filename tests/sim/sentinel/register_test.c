/* Checks the register against every order of events in small models (register_world.h). It also disables
 * each safety rule in turn (planted.h) and checks that a model finds the violation. */
#include "tests/sim/sentinel/planted.h"
#include "tests/sim/sentinel/register_world.h"
#include "tests/unit/support/test.h"
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#define STATES 2000000

static struct explore_result explore_world(const struct world_bounds *bounds, enum plant plant,
                                           bool verbose) {
    struct world w;
    world_bounds = *bounds;
    world_begin(&w);
    planted = plant;
    struct explore_result result = explore(&world_model, &w, STATES, verbose);
    planted = PLANT_NONE;
    world_end(&w);
    world_forget_messages();
    return result;
}

static void holds(const struct world_bounds *bounds) {
    struct explore_result result = explore_world(bounds, PLANT_NONE, true);
    print_message("%llu states\n", (unsigned long long)result.states);
    if (result.violation) fail_msg("%s", result.violation);
    assert_true(result.exhaustive);
}

#define THREE    .members = 3, .writers = 2, .seal = -1
#define SEAL     .members = 3, .writers = 2, .seal = 0, .lean = true
#define THIRD    (1u << 2)
#define NEWCOMER (1u << 3)

static void competing_proposers_agree(void **state) {
    holds(&(struct world_bounds){THREE, .ballots = 2, .changes = 2, .lean = true});
#ifndef TORC_SANITIZED /* a sanitized build is ten times slower */
    holds(&(struct world_bounds){THREE, .ballots = 2, .changes = 2});
    holds(&(struct world_bounds){THREE, .ballots = 3, .changes = 3, .lean = true});
#endif
}

static void promises_survive_a_crash(void **state) {
#ifdef TORC_SANITIZED
    skip();
#endif
    holds(&(struct world_bounds){THREE, .ballots = 2, .changes = 2, .crashes = 1, .lean = true});
}

static void a_change_in_doubt_is_resolved(void **state) {
#ifdef TORC_SANITIZED
    skip();
#endif
    holds(&(struct world_bounds){THREE, .plan = "001", .ballots = 3, .changes = 3, .reads = 2, .crashes = 1,
                                 .lean = true});
}

static void a_seal_changes_the_members(void **state) {
    struct world_bounds bounds = {
        .members = 3, .writers = 2, .ballots = 2, .changes = 2, .seal = 0, .absent = NEWCOMER, .lean = true};
    holds(&bounds);
#ifndef TORC_SANITIZED
    bounds.absent = 0;
    holds(&bounds);
#endif
}

static void a_dead_member_does_not_stop_a_replacement(void **state) {
    holds(&(struct world_bounds){SEAL, .ballots = 2, .changes = 2, .absent = THIRD});
    holds(&(struct world_bounds){SEAL, .ballots = 1, .changes = 1, .recovers = true});
}

static void no_seal_weakens_a_set_with_a_dead_member(void **state) {
    holds(&(struct world_bounds){SEAL, .ballots = 2, .changes = 2, .absent = THIRD, .seal_kind = SEAL_ADDS});
    holds(
        &(struct world_bounds){SEAL, .ballots = 2, .changes = 2, .absent = THIRD, .seal_kind = SEAL_REMOVES});
}

/* For each planted bug, a model that exposes it. */
static const struct {
    enum plant plant;
    struct world_bounds bounds;
} needed[] = {
    {PLANT_PROMISES_LOWER, {THREE, .ballots = 2, .changes = 2}},
    {PLANT_ACCEPTS_LOWER, {THREE, .ballots = 2, .changes = 2}},
    {PLANT_FORGETS_PROMISE, {THREE, .ballots = 4, .changes = 4, .reads = 2, .give_ups = 1, .lean = true}},
    {PLANT_EARLY_ANSWER, {THREE, .ballots = 2, .changes = 2, .crashes = 1, .lean = true}},
    {PLANT_SAME_BALLOT,
     {.members = 3, .writers = 1, .ballots = 2, .changes = 2, .crashes = 1, .slow = true, .seal = -1}},
    {PLANT_ANY_VALUE, {THREE, .ballots = 2, .changes = 2}},
    {PLANT_OPEN_CHANGE,
     {THREE, .plan = "001", .ballots = 3, .changes = 3, .reads = 2, .crashes = 1, .lean = true}},
    {PLANT_LONE_ANSWER, {THREE, .ballots = 3, .changes = 3, .reads = 2, .lean = true}},
    {PLANT_SEAL_IS_CHANGED,
     {.members = 3, .writers = 2, .ballots = 2, .changes = 2, .seal = 0, .lean = true}},
    {PLANT_EARLY_SEAL, {SEAL, .ballots = 1, .changes = 1, .absent = THIRD, .seal_kind = SEAL_REMOVES}},
    {PLANT_ABSENT_NEWCOMER, {SEAL, .ballots = 1, .changes = 1, .absent = NEWCOMER}},
    {PLANT_ADDS_BESIDE_DEAD, {SEAL, .ballots = 1, .changes = 1, .absent = THIRD, .seal_kind = SEAL_ADDS}},
    {PLANT_REPLACED_IS_MUTE, {SEAL, .ballots = 1, .changes = 1, .recovers = true}},
    {PLANT_RENEWS_SEALED, {.members = 3, .writers = 2, .ballots = 2, .changes = 2, .seal = 0, .lean = true}},
    {PLANT_LEARNS_OLDER, {THREE, .ballots = 2, .changes = 2}},
};

/* A planted bug may cause a crash, so each is tried in a child process. */
static bool is_found(enum plant plant, const struct world_bounds *bounds) {
    fflush(stdout);
    pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        if (!freopen("/dev/null", "w", stderr) || !freopen("/dev/null", "w", stdout)) _exit(0);
        _exit(explore_world(bounds, plant, false).violation != NULL);
    }
    int status = 0;
    assert_int_equal(waitpid(child, &status, 0), child);
    return status != 0;
}

static void planted_bugs_are_found(void **state) {
#ifdef TORC_SANITIZED
    skip();
#endif
    for (size_t i = 0; i < sizeof(needed) / sizeof(*needed); i++)
        if (!is_found(needed[i].plant, &needed[i].bounds)) fail_msg("plant %d is not found", needed[i].plant);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(competing_proposers_agree),
        cmocka_unit_test(promises_survive_a_crash),
        cmocka_unit_test(a_change_in_doubt_is_resolved),
        cmocka_unit_test(a_seal_changes_the_members),
        cmocka_unit_test(a_dead_member_does_not_stop_a_replacement),
        cmocka_unit_test(no_seal_weakens_a_set_with_a_dead_member),
        cmocka_unit_test(planted_bugs_are_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
