/* A catch-up on the replica's side (catch_up.c has the protocol). merge.c describes its steps. */
#ifndef TORC_REPL_MERGE_H
#define TORC_REPL_MERGE_H

#include "server/keyspace/background/shadow.h"
#include "server/persist/persist.h"

struct merge;

enum merge_progress {
    MERGE_MORE,  /* call again at once */
    MERGE_WAITS, /* for a walk, its own or another */
    MERGE_DONE,
    MERGE_FAILED, /* the data is unchanged; see merge_error */
};

/* For +COMPARE. `persist` is borrowed. */
struct merge *merge_create(struct persist *persist, uint64_t seed, uint32_t leaf_count);
/* Not while merge_is_changing. */
void merge_destroy(struct merge **m);
/* Makes the catch-up fail if it is hashing keys, so that a snapshot can begin. */
void merge_abort_walk(struct merge *m, const char *reason);
/* Hashes the data. Afterwards each call with MERGE_MORE gives the next value of REPLCONF LEAVES (borrowed).
 */
enum merge_progress merge_next_leaves(struct merge *m, struct slice *leaves);
/* Whether merge_next_leaves would get further now. */
bool merge_has_leaves(const struct merge *m);
size_t merge_selection_bytes(const struct merge *m); /* the size of the frame D */
/* Call when all has arrived. Takes the shadow, and copies the frame D. */
void merge_receive(struct merge *m, struct shadow *shadow, struct slice selection);
bool merge_has_received(const struct merge *m);
/* A few microseconds of checking or merging. */
enum merge_progress merge_step(struct merge *m);
/* Whether merge_step has work now. */
bool merge_can_step(const struct merge *m);
/* Whether keys have been changed. From then on the merge cannot fail. */
bool merge_is_changing(const struct merge *m);
/* Does all the rest of a merge that is changing keys. */
void merge_finish(struct merge *m);
const char *merge_error(const struct merge *m);
/* For INFO: grows while keys are hashed, checked or merged. */
uint64_t merge_work_done(const struct merge *m);

#endif
