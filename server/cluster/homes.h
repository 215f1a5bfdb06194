/* Which confined keys this server may hold, by the latest record of its sentinels. */
#ifndef TORC_CLUSTER_HOMES_H
#define TORC_CLUSTER_HOMES_H

#include "common/sites/confinement.h"

struct cluster_homes {
    char site[RECORD_SITE_MAX + 1]; /* its group is only there, and some keys are confined; otherwise "" */
    struct confinement confinement;
};

#endif
