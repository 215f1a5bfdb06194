/* The rule of machine_limits.c, for lines of included files. Those files are edited in place, so no former
 * configuration has the old values. `down` notes them instead. */
#ifndef TORC_CTL_DEPLOYMENT_INCLUDED_LIMITS_H
#define TORC_CTL_DEPLOYMENT_INCLUDED_LIMITS_H

#include "ctl/deployment/machine.h"

/* Notes the limits and the persistence of this machine's running servers, if the file has an `include`. */
void included_limits_note(struct machine *m);
/* Appends the noted values that included lines would lower. Deletes the note once it is not needed. */
void included_limits_keep(const struct machine *m, const struct local_process *server,
                          struct deployment_options *options);

#endif
