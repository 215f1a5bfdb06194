/* makecontext gives the stack its first frame, once; after that _setjmp and _longjmp change over, which
 * unlike swapcontext ask the kernel for nothing.
 *
 * The stack stays below the size from which memory is asked for in huge pages, so that it costs the pages
 * that were touched. Its lowest page cannot be touched: who goes too deep crashes there, and not in
 * somebody's data. */
#include "common/base/fiber.h"
#include "common/base/mem.h"
#include <setjmp.h>
#include <sys/mman.h>
#include <ucontext.h>

#define GUARD_BYTES 4096
#ifdef TORC_SANITIZED
#include <sanitizer/common_interface_defs.h>
#define STACK_BYTES ((size_t)16 << 20) /* frames are several times as large */
#else
#define STACK_BYTES (((size_t)2 << 20) - 65536)
#endif

struct fiber {
    jmp_buf inside, outside; /* where each side goes on */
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

/* Both return when the other side comes back. */
static __attribute__((noinline)) void go_in(struct fiber *f) {
    f->runs = true;
    leaving_outside(f);
    if (_setjmp(f->outside) == 0) _longjmp(f->inside, 1);
    arrived_outside(f);
}

static __attribute__((noinline)) void go_out(struct fiber *f) {
    f->runs = false;
    leaving_inside(f);
    if (_setjmp(f->inside) == 0) _longjmp(f->outside, 1);
    arrived_inside(f);
}

/* makecontext hands over ints only. */
static void first_frame(unsigned high, unsigned low) {
    struct fiber *f = (struct fiber *)((uintptr_t)high << 32 | low);
    arrived_inside(f);
    for (;;) {
        go_out(f);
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
    go_in(f);
    return f->done;
}

bool fiber_resume(struct fiber *f) {
    must(!f->runs && !f->done);
    go_in(f);
    return f->done;
}

void fiber_yield(struct fiber *f) {
    must(f->runs);
    go_out(f);
}

bool fiber_inside(const struct fiber *f) {
    return f->runs;
}
