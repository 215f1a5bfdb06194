/* Deletes the keys, search definitions and functions of a target. Both functions need the shards' current
 * INFO and database 0, and return false after ctl_error. */
#ifndef TORC_CTL_EMPTYING_H
#define TORC_CTL_EMPTYING_H

#include "ctl/transfer/writer.h"

/* Checks that each primary takes the commands for that. Changes nothing. */
bool emptying_check(struct shards *s);
/* Returns when the memory is free. */
bool emptying_run(struct writer *w);

#endif
