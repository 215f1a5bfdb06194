/* Many worlds, one for each seed, each in a process of its own: so one that crashes or never ends has a seed,
 * too.
 *
 *      TORC_SIM_SEED=7      that one alone, in this process
 *      TORC_SIM_SEEDS=1000  so many, from TORC_SIM_FIRST (1) on
 *      TORC_SIM_JOBS=2      so many at a time
 *      TORC_SIM_ALL=1       goes on behind one that failed, and names all that did */
#ifndef TORC_TESTS_SIM_SEEDS_H
#define TORC_TESTS_SIM_SEEDS_H

#include <stdbool.h>
#include <stdint.h>

#define FAILURE_MAX 300

struct world_result {
    char failure[FAILURE_MAX]; /* what was wrong; "": nothing */
    uint32_t noted;            /* what else the test wants to know, added up over all worlds */
};

/* `how`: of the test that runs it. */
typedef void (*seeds_world)(uint64_t seed, int how, struct world_result *result);

/* Fails the test if one ends in trouble. Returns what was noted; *count, unless NULL, gets the number of
 * worlds. */
uint64_t seeds_run(seeds_world world, int how, unsigned usual, uint64_t *count);
/* The same with a twentieth of them, for worlds that follow a script and leave little to chance. */
void seeds_run_scenario(seeds_world world, int how);
/* For planted bugs: the first seed, of so many, whose world ends in trouble; 0: none does. */
uint64_t seeds_find_failure(seeds_world world, int how, unsigned within);

#endif
