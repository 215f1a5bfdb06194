/* makecontext sets up the stack's first frame once. All later switches use _setjmp and _longjmp, which unlike
 * swapcontext make no system call.
 *
 * The stack is smaller than the size at which allocations use huge pages, so only the pages that are touched
 * cost memory. Its lowest page is a guard page: a stack overflow crashes there instead of corrupting other
 * data. */
#undef _FORTIFY_SOURCE /* the checked longjmp aborts on a jump to another stack; Debian's flags set it */
#include "common/base/fiber.h"
#include "common/base/mem.h"
#include <setjmp.h>
#include <sys/mman.h>
#include <ucontext.h>

#define GUARD_BYTES 4096
#ifdef TORC_SANITIZED
#include <sanitizer/common_interface_defs.h>
#define STACK_BYTES ((size_t)16 << 20) /* sanitized frames are several times larger */
#else
#define STACK_BYTES (((size_t)2 << 20) - 65536)
#endif

struct fiber {
    jmp_buf inside, outside; /* where each side resumes */
    char *stack;             /* owned */
    void (*fn)(void *arg);
    void *arg;
    bool runs; /* the thread is on this stack */
    bool done;
#ifdef TORC_SANITIZED
    void *fake_inside, *fake_outside;
    const void *outer_stack;
    size_t outer_bytes;
#endif
};

#ifdef TORC_SANITIZED
static void leaving_outside(struct fiber *f) {
    __sanitizer_start_switch_fiber(&f->fake_outside, f->stack, STACK_BYTES);
}
static void arrived_outside(struct fiber *f) {
    __sanitizer_finish_switch_fiber(f->fake_outside, NULL, NULL);
}
static void leaving_inside(struct fiber *f) {
    __sanitizer_start_switch_fiber(&f->fake_inside, f->outer_stack, f->outer_bytes);
}
static void arrived_inside(struct fiber *f) {
    __sanitizer_finish_switch_fiber(f->fake_inside, &f->outer_stack, &f->outer_bytes);
}
#else
static void leaving_outside(struct fiber *f) {}
static void arrived_outside(struct fiber *f) {}
static void leaving_inside(struct fiber *f) {}
static void arrived_inside(struct fiber *f) {}
#endif

/* Each returns when the other side switches back. */
static __attribute__((noinline)) void switch_in(struct fiber *f) {
    f->runs = true;
    leaving_outside(f);
    if (_setjmp(f->outside) == 0) _longjmp(f->inside, 1);
    arrived_outside(f);
}

static __attribute__((noinline)) void switch_out(struct fiber *f) {
    f->runs = false;
    leaving_inside(f);
    if (_setjmp(f->inside) == 0) _longjmp(f->outside, 1);
    arrived_inside(f);
}

/* makecontext passes only int arguments, so the pointer comes in two halves. */
static void first_frame(unsigned high, unsigned low) {
    struct fiber *f = (struct fiber *)((uintptr_t)high << 32 | low);
    arrived_inside(f);
    for (;;) {
        switch_out(f);
        f->fn(f->arg);
        f->done = true;
    }
}

struct fiber *fiber_create(void) {
    struct fiber *f = mem_zalloc(sizeof(*f));
    ucontext_t here, there;
    f->stack = mem_reserve(STACK_BYTES);
    mprotect(f->stack, GUARD_BYTES, PROT_NONE);
    getcontext(&there);
    there.uc_stack.ss_sp = f->stack;
    there.uc_stack.ss_size = STACK_BYTES;
    there.uc_link = NULL;
    uintptr_t self = (uintptr_t)f;
    makecontext(&there, (void (*)(void))first_frame, 2, (unsigned)(self >> 32), (unsigned)self);
    f->runs = true;
    leaving_outside(f);
    if (_setjmp(f->outside) == 0) swapcontext(&here, &there);
    arrived_outside(f);
    return f;
}

void fiber_destroy(struct fiber **f) {
    if (*f == NULL) return;
    must(!(*f)->runs);
    mem_release((*f)->stack, STACK_BYTES);
    mem_free_sized(*f, sizeof(**f));
    *f = NULL;
}

bool fiber_run(struct fiber *f, void (*fn)(void *arg), void *arg) {
    must(!f->runs);
    f->fn = fn;
    f->arg = arg;
    f->done = false;
    switch_in(f);
    return f->done;
}

bool fiber_resume(struct fiber *f) {
    must(!f->runs && !f->done);
    switch_in(f);
    return f->done;
}

void fiber_yield(struct fiber *f) {
    must(f->runs);
    switch_out(f);
}

bool fiber_inside(const struct fiber *f) {
    return f->runs;
}
