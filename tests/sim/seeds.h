/* Runs one world per seed, each in a child process, so that even a crash or a hang is reported with its seed.
 *
 *      TORC_SIM_SEED=7      runs only this seed, without a child process
 *      TORC_SIM_SEEDS=1000  runs this many seeds, starting at TORC_SIM_FIRST (1)
 *      TORC_SIM_JOBS=2      runs this many at a time
 *      TORC_SIM_ALL=1       continues after a failure, and reports all of them
 *
 * A failing world prints the command that replays it. That command selects the test by the name of the
 * calling function, so call seeds_run and seeds_run_scenario directly from the cmocka test. */
#ifndef TORC_TESTS_SIM_SEEDS_H
#define TORC_TESTS_SIM_SEEDS_H

#include <stdint.h>

#define FAILURE_MAX 300

struct world_result {
    char failure[FAILURE_MAX]; /* "" if the world passed */
    uint32_t noted;            /* a count of the test's choice, summed over all worlds */
};

/* Runs one world. The meaning of `variant` is up to the test. */
typedef void (*seeds_world)(uint64_t seed, int variant, struct world_result *result);

/* Fails the test if any world fails. Returns the sum of `noted`, and stores the number of worlds in *count
 * unless that is NULL. */
#define seeds_run(...) seeds_run_in(__func__, __VA_ARGS__)
uint64_t seeds_run_in(const char *test, seeds_world world, int variant, unsigned default_seeds,
                      uint64_t *count);
/* The same with a third of the seeds, for worlds that cost that much more. */
#define seeds_run_costly(...) seeds_run_costly_in(__func__, __VA_ARGS__)
void seeds_run_costly_in(const char *test, seeds_world world, int variant, unsigned default_seeds);
/* The same with about a twentieth of the seeds, for scripted worlds that leave little to chance. */
#define seeds_run_scenario(...) seeds_run_scenario_in(__func__, __VA_ARGS__)
void seeds_run_scenario_in(const char *test, seeds_world world, int variant);
/* For planted bugs: returns a seed up to `last_seed` whose world fails, or 0 if all pass. */
uint64_t seeds_find_failure(seeds_world world, int variant, unsigned last_seed);

#endif
