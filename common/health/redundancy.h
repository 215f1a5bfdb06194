/* A deployment file may ask for no replicas, or for fewer than three sentinels. That is then a notice, so
 * that `check` and the alerts tell an outage from health.
 *
 * SENTINEL HEALTH still calls it a problem, and its readers lower it. A rollback runs the older torc-ctl,
 * which stops at any problem that it has not seen at its start. */
#ifndef TORC_COMMON_HEALTH_REDUNDANCY_H
#define TORC_COMMON_HEALTH_REDUNDANCY_H

#include "common/health/findings.h"
#include "common/record/record.h"

struct redundancy {
    unsigned replicas;  /* of each group */
    unsigned sentinels; /* 0: neither number is known */
};

/* Of the file that was applied last. Releases up to 0.4.0 do not note it. */
struct redundancy redundancy_applied(const struct record *r);
/* Turns those findings into notices where the deployment has what is wanted. */
void redundancy_accept(struct redundancy wanted, const struct record *r, struct findings *found);

#endif
