/* Random faults and operator actions. To add one, write a function in faults.c and list it in the table
 * there. world_recover must be able to undo it. */
#ifndef TORC_TESTS_SIM_FAILOVER_FAULTS_H
#define TORC_TESTS_SIM_FAILOVER_FAULTS_H

#include "tests/sim/failover/world.h"

/* Injects `count` faults at random intervals, or fewer if the world fails first. */
void faults_inject(struct world *w, int count);

#endif
