/* Runs long commands in slices, while their requests and all that conflict with them are held
 * (docs/internals/slices.md). */
#ifndef TORC_EXEC_SLICES_H
#define TORC_EXEC_SLICES_H

#include "server/exec/exec.h"

enum slices_mode {
    SLICES_LONG,
    /* For tests: */
    SLICES_NONE,
    SLICES_ALL,   /* also tiny inputs, in tiny slices */
    SLICES_PAUSE, /* the same, and each command stops after its first slice */
};

/* Call it once the handlers are bound. Without `measured`, a slice ends after some work instead of some time.
 */
void slices_start(struct exec *x, bool measured);
/* Gives up all commands that are under way. Does nothing if it was not started. */
void slices_stop(struct exec *x);
void slices_set_mode(struct exec *x, enum slices_mode mode);

/* For the loop, as in struct module. */
int64_t slices_next_due_us(const struct exec *x);
void slices_step(struct exec *x, int64_t slice_us);

#endif
