/* A Paxos ballot number. Ballots are ordered by counter, then by proposer id, then by a random nonce.
 *
 * A ballot must never carry two different values. The nonce, drawn anew for each attempt, guarantees this
 * without a disk write: a proposer that crashed and forgot its last ballot cannot produce that ballot
 * again. */
#ifndef TORC_REGISTER_BALLOT_H
#define TORC_REGISTER_BALLOT_H

#include "sentinel/register/members.h"
#include <stdint.h>
#include <string.h>

#define BALLOT_MAX ((uint64_t)1 << 62) /* counting never gets this far, so a larger counter is corrupt */

struct ballot {
    uint64_t counter; /* 0 stands for the initial value of a configuration */
    uint64_t nonce;
    char id[REGISTER_ID_LEN + 1];
};

static inline int ballot_cmp(const struct ballot *a, const struct ballot *b) {
    if (a->counter != b->counter) return a->counter < b->counter ? -1 : 1;
    int order = strcmp(a->id, b->id);
    return order ? order : (a->nonce > b->nonce) - (a->nonce < b->nonce);
}

#endif
