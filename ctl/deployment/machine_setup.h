/* Sets up a struct machine. Only this module chooses among the runners. */
#ifndef TORC_CTL_DEPLOYMENT_MACHINE_SETUP_H
#define TORC_CTL_DEPLOYMENT_MACHINE_SETUP_H

#include "ctl/deployment/machine.h"

/* Finds this machine in c->deployment, by --machine or TORC_MACHINE, or else by its addresses, and picks the
 * runner. A machine that the file lacks is no failure. Nothing is written, and nothing needs to be freed. */
bool machine_init(struct machine *m, struct ctl *c);
/* The same for the only machine of `d`, which is borrowed. */
bool machine_init_alone(struct machine *m, struct ctl *c, const struct deployment *d);
/* Call it before machine_init if processes are to start, because they listen at the machine's name. Waits
 * until that name resolves. With `may_be_unknown`, it also waits while no name that resolves is this
 * machine's. `timeout_ms` 0: a minute. */
bool machine_await_name(struct ctl *c, bool may_be_unknown, int64_t timeout_ms);

#endif
