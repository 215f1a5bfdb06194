/* What new limits of memory and disk mean for a server that has values on disk, or is to have them. */
#ifndef TORC_CTL_APPLY_DISK_H
#define TORC_CTL_APPLY_DISK_H

#include "ctl/apply/plan.h"
#include "ctl/apply/wanted.h"

enum disk_verdict {
    DISK_IRRELEVANT, /* the server is to have no disk, or its data would not fit in spite of it */
    DISK_ABSORBS,    /* the disk has room for what must leave memory, and the server never evicts */
    DISK_MAY_EVICT,  /* it has room, but keys are evicted if too little can leave memory */
};

/* a->link is connected to the server `p`. Notes an obstacle if it would refuse its lower maxdisk. */
enum disk_verdict disk_judge(struct apply *a, const struct layout_process *p, const struct wanted *w);

#endif
