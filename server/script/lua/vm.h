/* A Lua state with memory accounting, our libraries, and a way to interrupt running code.
 *
 * Scripts only run in LuaJIT's interpreter, because JIT-compiled code cannot be interrupted. */
#ifndef TORC_SCRIPT_VM_H
#define TORC_SCRIPT_VM_H

#include "common/base/panic.h"
#include <luajit-2.1/lauxlib.h>
#include <luajit-2.1/lua.h>
#include <stdint.h>
#include <string.h>

#ifdef TORC_SANITIZED
#define VM_STACK_BYTES ((size_t)6 << 20)
#else
#define VM_STACK_BYTES ((size_t)1 << 20)
#endif

/* The memory limit while no script runs, so that our own unprotected operations cannot fail. */
#define VM_UNLIMITED (SIZE_MAX / 2)

/* The values that are always at the bottom of the Lua stack. */
enum { VM_SLOT_ON_ERROR = 1, VM_SLOT_RUN, VM_SLOTS = VM_SLOT_RUN };

#define VM_SPARE_STEP    ((size_t)16) /* as the size classes of mem.h */
#define VM_SPARE_CLASSES 8

struct vm {
    lua_State *L; /* the main thread's */
    size_t bytes; /* of memory */
    size_t bytes_max;
    size_t bytes_tidy;             /* the least `bytes` since the last collection by vm_tidy */
    void *spare[VM_SPARE_CLASSES]; /* owned: lists of freed blocks, which `bytes` does not count */
    size_t spare_bytes;
    size_t charged;       /* its part of used_memory: whole size classes, with the spare blocks */
    size_t charged_tidy;  /* `charged` at the end of the last vm_tidy */
    size_t garbage_bytes; /* of `charged`: what scripts have added since the last collection by vm_tidy */
    enum { VM_USED, VM_IDLE, VM_COLLECTED_ONCE } rest; /* how far vm_collect_idle is since the last script */
    volatile int interrupted;
    lua_Hook on_line; /* the debugger's hook, or NULL */
    /* Set by the owner. Called soon after vm_interrupt, at a point where it is safe to yield or raise an
     * error. The script continues when it returns. */
    void (*on_interrupt)(void *owner, lua_State *L);
    void *owner;
    void *extra;                /* borrowed: for the creator's use */
    const char *stack_end;      /* the lowest C stack address allowed; set by vm_enter */
    uint16_t random[3];         /* of math.random */
    lua_Alloc builtin_allocate; /* LuaJIT's allocator, if it accepts no other; else NULL */
    void *builtin_heap;
    int crowded_calls;       /* the calls that are active on the stacks that fresh_stack.c has left */
    size_t hash_mask_offset; /* the offset of the hash mask in LuaJIT's tables; 0: their layout is unknown */
    bool has_small_tables;   /* see small_table.h */
    int traversed;           /* the registry's reference to a table of traversal.c, or 0; vm_tidy drops it */
};

/* `open` creates the globals (see libraries.h) and returns the VM_SLOTS values that stay on the stack.
 * Returns NULL if memory runs out. */
struct vm *vm_create(void (*on_interrupt)(void *owner, lua_State *L), void *owner, uint64_t seed,
                     lua_CFunction open);
void vm_destroy(struct vm **vm);

/* The VM that a Lua state belongs to. */
static inline struct vm *vm_of(lua_State *L) {
    void *vm;
    lua_getallocf(L, &vm);
    return vm;
}

/* Whether the table has only an array part, which lua_next visits in ascending order. LuaJIT's API cannot
 * tell that without visiting every key, so this reads the table's header. False is always a safe answer. */
static inline bool vm_is_array(lua_State *L, int table) {
    size_t offset = vm_of(L)->hash_mask_offset;
    uint32_t hash_mask;
    memcpy(&hash_mask, (const char *)lua_topointer(L, table) + offset, sizeof(hash_mask));
    return offset != 0 && hash_mask == 0;
}

/* How many values the table has room for, or 0 if that is unknown. The array's size stands before the mask.
 */
static inline size_t vm_slot_count(lua_State *L, int table) {
    size_t offset = vm_of(L)->hash_mask_offset;
    uint32_t sizes[2];
    if (offset == 0) return 0;
    memcpy(sizes, (const char *)lua_topointer(L, table) + offset - sizeof(*sizes), sizeof(sizes));
    return (size_t)sizes[0] + sizes[1] + 1;
}

/* Call between scripts: frees the garbage of a large script now, instead of at the expense of later ones.
 * Updates `garbage_bytes`. */
void vm_tidy(struct vm *vm);

/* Memory must have doubled and grown by a megabyte, so collection costs less than the allocation did. */
static inline bool vm_needs_collection(const struct vm *vm) {
    return vm->bytes >= 2 * vm->bytes_tidy + ((size_t)1 << 20);
}

/* Only a collection tells garbage from the data that a function has kept in its library's variables. */
static inline bool vm_has_much_garbage(const struct vm *vm) {
    return vm && vm->garbage_bytes > (size_t)1 << 20;
}

/* Call regularly between scripts. If none has run since the last call, it collects for about a millisecond.
 * Returns true once all that is left is known to be in use. */
bool vm_collect_idle(struct vm *vm);

/* From now on `hook` is called before each line; NULL: none. */
void vm_watch_lines(struct vm *vm, lua_Hook hook);

/* Requests an interrupt. Call on the VM's thread; safe in a signal handler. */
void vm_interrupt(struct vm *vm);
/* Acknowledges the interrupt. With `again`, on_interrupt is called again at every following instruction. */
void vm_clear_interrupt(struct vm *vm, lua_State *L, int again);

/* C functions that may run long must call this regularly. May raise an error. */
static inline void vm_tick(lua_State *L) {
    struct vm *vm = vm_of(L);
    if (unlikely(vm->interrupted)) vm->on_interrupt(vm->owner, L);
}

/* Call before running code in the VM: sets the C stack limit relative to the current frame. */
static inline void vm_enter(struct vm *vm) {
    vm->stack_end = (const char *)__builtin_frame_address(0) - VM_STACK_BYTES;
}
/* For C functions that recurse or call Lua functions: raises an error near the C stack limit. */
static inline void vm_check_stack(lua_State *L) {
    if (unlikely((const char *)__builtin_frame_address(0) < vm_of(L)->stack_end))
        luaL_error(L, "C stack overflow");
}

/* Raises {err = "ERR <text>"}, or {err = "CODE …"} for a text that begins with '-'. */
int vm_error(lua_State *L, const char *text);

#endif
