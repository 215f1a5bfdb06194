/* A second stack for a thread: what runs on it can leave in the middle, and go on later from there.
 *
 *      fiber_run(f, fn, arg) ──► fn(arg) … fiber_yield(f) ──► fiber_run returns false
 *      fiber_resume(f)        ──────────────► … returns    ──► fiber_resume returns true
 *
 * No thread is made and the kernel is not asked: changing over costs about as much as a call or two. */
#ifndef TORC_BASE_FIBER_H
#define TORC_BASE_FIBER_H

#include <stdbool.h>

struct fiber;

struct fiber *fiber_create(void);
void fiber_destroy(struct fiber **f); /* nothing may be under way on it */

/* Runs `fn` on the fiber's stack. True: it has returned; false: it has left, and goes on with fiber_resume.
 */
bool fiber_run(struct fiber *f, void (*fn)(void *arg), void *arg);
bool fiber_resume(struct fiber *f);
/* From within `fn`, however deep: back to who runs or continues the fiber. Returns when it goes on. */
void fiber_yield(struct fiber *f);
/* Whether the caller is on its stack. */
bool fiber_inside(const struct fiber *f);

#endif
