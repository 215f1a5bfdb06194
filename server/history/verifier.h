/* Looks for damage in the kept files, so that an operator learns of it before a rebuild needs them. */
#ifndef TORC_HISTORY_VERIFIER_H
#define TORC_HISTORY_VERIFIER_H

#include "server/persist/aof/aof.h"

struct verifier_job;

struct history_verifier {
    struct aof *aof;          /* borrowed */
    struct verifier_job *job; /* owned; NULL unless a step is running */
    int64_t due_us;
    /* Where the next step begins: */
    struct buf name; /* empty: at the oldest file */
    int64_t offset;
    uint64_t crc; /* of a snapshot's bytes before that offset */

    struct buf damaged;    /* the name of the newest file that was found damaged or lost */
    int64_t damaged_end_s; /* its last moment; 0: there is none */
};

/* Call it often, while the manifest describes the files. */
void history_verifier_turn(struct history_verifier *v);
void history_verifier_deinit(struct history_verifier *v); /* waits for the job */

#endif
