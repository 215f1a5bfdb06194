/* The durable state of a Paxos acceptor. Every field is written to disk before a reply that depends on it
 * is sent. */
#ifndef TORC_REGISTER_ACCEPTOR_H
#define TORC_REGISTER_ACCEPTOR_H

#include "sentinel/register/ballot.h"
#include "sentinel/register/value.h"

struct acceptor {
    char id[REGISTER_ID_LEN + 1];
    uint64_t deployment;             /* random id of the deployment; 0 until this node joins one */
    uint64_t configuration;          /* number of the member set; starts at 1 and only grows */
    struct register_members members; /* members of that configuration, which need not include this node */
    /* Invariants: promised >= accepted, and within one configuration neither ever decreases. */
    struct ballot promised, accepted;
    struct register_value *value; /* the value accepted under ballot `accepted` */
};

static inline bool acceptor_is_member(const struct acceptor *a) {
    return a->deployment && members_find(&a->members, a->id) >= 0;
}

#endif
