/* Decides which slots each group of a new deployment gets. */
#ifndef TORC_CTL_CREATE_LAYOUT_H
#define TORC_CTL_CREATE_LAYOUT_H

#include "common/acl/texts.h"
#include "common/slots/slot_set.h"
#include "ctl/core/ctl.h"

/* Fills one set in `slots` for each address in `primaries`, so that every key that they hold stays reachable.
 * Calls ctl_error if there is no such layout, or if a primary cannot be asked. */
bool create_layout(struct ctl *c, const struct texts *primaries, struct slot_set *slots);

#endif
