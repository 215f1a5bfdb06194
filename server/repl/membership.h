/* What sentinels have agreed about this server, as far as its links are concerned. Zero: it has none, and
 * follows whom it is told to, as Redis does. */
#ifndef TORC_REPL_MEMBERSHIP_H
#define TORC_REPL_MEMBERSHIP_H

#include "common/record/record.h"

struct repl_membership {
    char member[RECORD_ID_LEN + 1]; /* who it is among the members of its group; "": nobody manages it */
    char group[RECORD_NAME_MAX + 1];
    uint64_t epoch; /* of the only primary that it links to */
    unsigned acks;  /* replicas that must have a write before it is acknowledged */
    /* Asks them for another primary, at that address if one is named, or no longer: NULL, or why that cannot
     * be. Set at boot. */
    const char *(*leave)(void *owner, const char *host, int port);
    const char *(*stay)(void *owner);
    void *owner;
};

static inline bool repl_is_managed(const struct repl_membership *membership) {
    return membership->member[0] != 0;
}

#endif
