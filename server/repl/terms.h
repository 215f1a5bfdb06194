/* What sentinels have agreed about this server, as far as its links are concerned. Zero: it has none, and
 * follows whom it is told to, as Redis does. */
#ifndef TORC_REPL_TERMS_H
#define TORC_REPL_TERMS_H

#include "common/record/record.h"

struct repl_terms {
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

static inline bool repl_terms_exist(const struct repl_terms *terms) {
    return terms->member[0] != 0;
}

#endif
