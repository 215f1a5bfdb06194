/* Zones and machines: which replicas are in another zone than their primary, what a failover may conclude
 * from that, and whether a deployment survives the loss of a zone or a machine. A machine is a host of the
 * record. */
#ifndef TORC_COMMON_SITES_ZONES_H
#define TORC_COMMON_SITES_ZONES_H

#include "common/record/record.h"

/* Whether the record can hold this value of availability-zone. */
bool zones_is_name(struct slice text);

/* "site" or "zone", for messages. */
static inline const char *zones_noun(enum acks_from from) {
    return from == ACKS_OTHER_SITE ? "site" : "zone";
}

/* The value of `acks-zone` in a deployment file, and the flag of `torc-ctl acks` or NULL. */
static inline const char *zones_demand_name(enum acks_from from) {
    return from == ACKS_OTHER_SITE ? "other-site" : from == ACKS_OTHER_ZONE ? "other" : "any";
}
static inline const char *zones_demand_flag(enum acks_from from) {
    return from == ACKS_OTHER_SITE ? "--other-site" : from == ACKS_OTHER_ZONE ? "--other-zone" : NULL;
}

/* The number of replicas, without those that are leaving, that are apart from `primary` (record_are_apart).
 */
unsigned zones_replicas_elsewhere(const struct record_group *g, const struct record_member *primary);
/* Whether the primary has confirmed, since the group's last change, that every acknowledged write is on
 * `acks` of the replicas that count (record_ack_counts). */
bool zones_are_proven(const struct record_group *g);
/* With that proof, this many of the replicas that count include one with every acknowledged write. Returns 0
 * if the group demands no other zone. */
unsigned zones_fence_quorum(const struct record_group *g);

/* Processes that can be lost together. */
struct failure_domain {
    enum { DOMAIN_ZONE, DOMAIN_MACHINE, DOMAIN_SITE } kind;
    const char *name; /* borrowed */
};

bool domain_has(struct failure_domain domain, const char *host, const char *zone, const char *site);
/* The number of sentinels outside the domain. */
unsigned domain_remaining_sentinels(const struct record *r, struct failure_domain lost);

enum survival {
    SURVIVES,
    SURVIVAL_NO_MEMBER,   /* no member remains that may be promoted */
    SURVIVAL_NO_ELECTION, /* those that remain may lack an acknowledged write */
    SURVIVAL_NO_ACKS,     /* too few replicas remain to acknowledge writes */
};

/* What the loss of the domain does to a group whose members all work, and whose pending changes have ended.
 * `unwilling` has a bit for each member with replica-priority 0. */
enum survival domain_group_survival(const struct record_group *g, struct failure_domain lost,
                                    uint64_t unwilling);

#endif
