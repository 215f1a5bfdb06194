/* Chooses the trial, which is the smallest Torc setup that can replace the source, and writes the commands
 * that start it. */
#ifndef TORC_CTL_ASSESS_TRIAL_H
#define TORC_CTL_ASSESS_TRIAL_H

#include "ctl/assess/report.h"

/* Sets a->shards, a->replicas and a->advice, and adds the memory overhead of that setup to the prediction. */
void trial_choose(struct assessment *a);
/* Adds to a->next the commands that start the trial and import the data. `import_arguments` must be quoted
 * for the shell already. */
void trial_advise(struct assessment *a, const char *import_arguments);

#endif
