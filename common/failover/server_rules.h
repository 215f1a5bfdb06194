/* The rules that servers follow so that the register can be rebuilt from their records. The sentinels' half
 * is in sentinel/rebuild/rules.h. Each rule is a function so that the simulation can replace it at link time.
 */
#ifndef TORC_COMMON_FAILOVER_SERVER_RULES_H
#define TORC_COMMON_FAILOVER_SERVER_RULES_H

#include "common/record/record.h"

/* A server promises only a generation above the highest that it has promised or stored. Otherwise a slow
 * attempt could take back servers from a later one. */
bool rule_may_promise(struct generation promised, struct generation asked);

/* A server rejects the sentinels of a generation below its promise. Otherwise they could make a primary that
 * the rebuilt record knows nothing of. */
bool rule_obeys(struct generation promised, struct generation sender);

/* A replica links only within its own generation. Otherwise a primary that was left out of a rebuild could
 * use the same epoch as the rebuilt group, and get acknowledgements from its replicas. */
bool rule_same_generation(struct generation primary, struct generation replica);

/* A replica links only to a primary whose stored record names it. So a rebuild, which reads that record,
 * learns of every server that has data and may be promoted. */
bool rule_names_replica(const struct record_group *primary_group, const char *replica_id);

/* After a restart, a replica links only once a majority of its sentinels has confirmed its record. Its disk
 * may be an old image, which has forgotten a promise and would follow a primary that was replaced. */
bool rule_record_confirmed(unsigned confirmations, unsigned sentinels);

#endif
