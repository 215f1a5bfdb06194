/* What `apply` demands of the members that stay, before a primary leaves. */
#ifndef TORC_CTL_APPLY_SUCCESSORS_H
#define TORC_CTL_APPLY_SUCCESSORS_H

#include "ctl/apply/plan.h"

/* The sentinels refuse a successor whose limit is too low for the data. With --shrink, the leaving primary
 * gets that limit first, so that the handover itself makes nothing worse. Returns false after ctl_error. */
bool successors_fit(struct apply *a, const struct layout_process *primary);

#endif
