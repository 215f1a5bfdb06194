/* Chooses the smallest form of Torc that serves the source, and writes the commands that start it. */
#ifndef TORC_CTL_ASSESS_TRIAL_H
#define TORC_CTL_ASSESS_TRIAL_H

#include "ctl/assess/report.h"

/* Sets a->shards, a->replicas and a->advice, and adds that form's own memory to the prediction. */
void trial_choose(struct assessment *a);
/* Adds to a->next the commands that start the trial, and an import with these quoted arguments. */
void trial_advise(struct assessment *a, const char *import_arguments);

#endif
