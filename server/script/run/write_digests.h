/* A digest of what a connection's last script has written. A proxy that runs one script on several copies of
 * its keys compares these, and so finds out whether the script has used the time or chance. Nothing is
 * computed until a proxy first asks. */
#ifndef TORC_SCRIPT_WRITE_DIGESTS_H
#define TORC_SCRIPT_WRITE_DIGESTS_H

#include "server/keyspace/request/call.h"

struct write_digest;

struct write_digests {
    struct write_digest *by_session; /* owned; NULL until the first question */
    struct write_digest *running;    /* of the running script; NULL: none is computed */
};

void write_digests_deinit(struct write_digests *d);
/* A script of this session begins. */
void write_digests_begin(struct write_digests *d, const struct session *session);
/* The running script's write command has replied. Requires `running`. */
void write_digests_add(struct write_digests *d, const struct call *call);
/* Answers VERB_WRITES. */
void write_digests_tell(struct write_digests *d, struct call *call);

#endif
