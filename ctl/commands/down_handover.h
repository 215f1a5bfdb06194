/* The first step of `torc-ctl down`: this machine's primaries hand their roles over. */
#ifndef TORC_CTL_DOWN_HANDOVER_H
#define TORC_CTL_DOWN_HANDOVER_H

#include "ctl/deployment/running.h"

/* Stops nothing. Returns false after ctl_error if the machine of a replica runs, but none can take over.
 * With `is_forced`, it neither waits for a replica nor fails, but warns. */
bool down_hand_over(struct running *r, bool is_forced);

#endif
