/* Checks SENTINEL HEALTH, which a monitor keeps sending to each sentinel.
 *
 * A reply without problems is wrong if a shard could not serve clients at any time between the request and
 * the reply. The world judges that from the processes and links themselves. After all faults have ended,
 * every sentinel must report no problem. */
#ifndef TORC_TESTS_SIM_FAILOVER_HEALTH_H
#define TORC_TESTS_SIM_FAILOVER_HEALTH_H

#include "tests/sim/failover/checker.h"

extern const struct checker health_checker;

/* Whether the last reply of each sentinel said that the standby has newer data than the main site. */
bool health_reports_newer_standby(const struct world *w);

#endif
