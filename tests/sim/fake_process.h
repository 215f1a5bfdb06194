/* What servers tell of the machine and the process that they are in, which would make two runs of one seed
 * differ: a simulated world has its own (the linker puts these in place of the real ones). */
#ifndef TORC_TESTS_SIM_FAKE_PROCESS_H
#define TORC_TESTS_SIM_FAKE_PROCESS_H

#include "common/io/sim.h"

/* Clocks are this world's from now on; NULL: they stand still. */
void fake_process_use_clock(const struct sim_world *world);

#endif
