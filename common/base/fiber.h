/* A fiber is a second stack for a thread. A function that runs on it can yield in the middle and be resumed
 * later.
 *
 *      fiber_run(f, fn, arg) ──► fn(arg) … fiber_yield(f) ──► fiber_run returns false
 *      fiber_resume(f)       ──────────────► … fn returns ──► fiber_resume returns true
 *
 * No thread is created and no system call is made: a switch costs about as much as a function call or two. */
#ifndef TORC_BASE_FIBER_H
#define TORC_BASE_FIBER_H

struct fiber;

struct fiber *fiber_create(void);
void fiber_destroy(struct fiber **f); /* no function may be running or suspended on it */

/* Runs `fn` on the fiber's stack. Returns true if it returned, or false if it yielded; fiber_resume then
 * continues it. */
bool fiber_run(struct fiber *f, void (*fn)(void *arg), void *arg);
bool fiber_resume(struct fiber *f);
/* Called at any depth inside `fn`: switches back to the caller of fiber_run or fiber_resume. Returns when the
 * fiber is resumed. */
void fiber_yield(struct fiber *f);
/* Whether the caller is running on the fiber. */
bool fiber_inside(const struct fiber *f);

#endif
