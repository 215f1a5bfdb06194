/* A Lua state of ours: its memory, its libraries, and how what runs in it is interrupted.
 *
 * LuaJIT's interpreter runs the scripts, never its compiler: compiled code cannot be interrupted. */
#ifndef TORC_SCRIPT_VM_H
#define TORC_SCRIPT_VM_H

#include "common/base/panic.h"
#include <luajit-2.1/lauxlib.h>
#include <luajit-2.1/lua.h>
#include <stdbool.h>
#include <stdint.h>

#ifdef TORC_SANITIZED
#define VM_STACK_BYTES ((size_t)6 << 20)
#else
#define VM_STACK_BYTES ((size_t)1 << 20)
#endif

/* What always lies on its stack. */
enum { VM_SLOT_ON_ERROR = 1, VM_SLOT_RUN, VM_SLOTS = VM_SLOT_RUN };

struct vm {
    lua_State *L; /* the main thread's */
    size_t bytes; /* of memory */
    size_t bytes_max;
    size_t bytes_tidy; /* when it was last tidied */
    volatile int interrupted;
    lua_Hook on_line; /* NULL: nobody debugs */
    /* Called soon after vm_interrupt, where Lua can be left: returns when the script may go on, or raises an
     * error. Set by the owner. */
    void (*on_interrupt)(void *owner, lua_State *L);
    void *owner;
    void *extra;           /* borrowed: of whoever made it */
    const char *stack_end; /* how far C functions may go down the stack; vm_enter sets it */
    uint16_t random[3];    /* of math.random */
};

/* `open` makes the globals, and leaves VM_SLOTS values on the stack, which stay there; libraries.h has what
 * it needs. NULL: there is no memory for it. */
struct vm *vm_create(void (*on_interrupt)(void *owner, lua_State *L), void *owner, uint64_t seed,
                     lua_CFunction open);
void vm_destroy(struct vm **vm);

/* Whose state it is. */
static inline struct vm *vm_of(lua_State *L) {
    void *vm;
    lua_getallocf(L, &vm);
    return vm;
}

/* Nothing runs in it: what a large script left is freed now, and not when others make more. */
void vm_tidy(struct vm *vm);

/* From now on `hook` is called before each line; NULL: none. */
void vm_watch_lines(struct vm *vm, lua_Hook hook);

/* From a signal handler of the same thread, or from anywhere in it. */
void vm_interrupt(struct vm *vm);
/* The interruption is dealt with. `again`: on_interrupt is called again with the next instruction, for ever.
 */
void vm_clear_interrupt(struct vm *vm, lua_State *L, int again);

/* For functions written in C: every now and then, in all that may take long. May raise an error. */
static inline void vm_tick(lua_State *L) {
    struct vm *vm = vm_of(L);
    if (unlikely(vm->interrupted)) vm->on_interrupt(vm->owner, L);
}

/* Something is about to run in it: on the stack from here on. */
static inline void vm_enter(struct vm *vm) {
    vm->stack_end = (const char *)__builtin_frame_address(0) - VM_STACK_BYTES;
}
/* For C functions that call themselves or Lua functions: raises an error where the stack nears its end. */
static inline void vm_check_stack(lua_State *L) {
    if (unlikely((const char *)__builtin_frame_address(0) < vm_of(L)->stack_end))
        luaL_error(L, "C stack overflow");
}

/* Raises {err = "ERR <text>"}, or {err = "CODE …"} for a text that begins with '-'. */
int vm_error(lua_State *L, const char *text);

#endif
