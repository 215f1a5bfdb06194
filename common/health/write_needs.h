/* Whether a member would have enough replicas for its writes as the primary. The health check, the plan of a
 * takeover, a switch of sites and a return home all ask here. Replicas are counted by record_ack_counts, as
 * the server counts them. */
#ifndef TORC_COMMON_HEALTH_WRITE_NEEDS_H
#define TORC_COMMON_HEALTH_WRITE_NEEDS_H

#include "common/health/findings.h"
#include "common/record/record.h"

enum write_need { NEED_ACKS, NEED_REPLICAS_ACK, NEED_PROMISE, NEED_REPLICAS_TO_WRITE, WRITE_NEEDS };

/* The replicas that a server's own options demand. NEED_ACKS is not used: that number is in the record. */
struct write_needs {
    unsigned replicas[WRITE_NEEDS];
};

/* A member as the primary. If it is marked as a standby, its site serves with it. All borrowed. */
struct write_prospect {
    const struct record_group *group;
    const struct record_member *primary;
    uint64_t working; /* bitmap of the members that would follow it, in the record's order */
    struct write_needs needs;
};

struct write_needs write_needs_read(struct slice info);
/* Add a finding for that need, or for each one, that is not met. They return whether they have added any. */
bool write_needs_find(const struct write_prospect *p, enum write_need need, struct findings *out);
bool write_needs_find_all(const struct write_prospect *p, struct findings *out);

#endif
