/* The allocator and the interrupt mechanism of a Lua state (see vm.h).
 *
 *      alarm (a signal) ─► vm_interrupt ─┬─► the hook, at the next instruction ─────┬─► on_interrupt
 *                                        └─► `interrupted`, which C functions poll ─┘
 *
 * A hook costs nothing until it is set, and LuaJIT allows a signal handler to set it. */
#include "server/script/lua/vm.h"
#include "common/base/mem.h"
#include <luajit-2.1/luajit.h>

/* --- memory --- */

/* Each script leaves a few small objects, and the collector frees hundreds at once: more than the allocator
 * caches. So up to SPARE_BYTES_MAX of them are kept on a list per size class. */
#ifdef TORC_SANITIZED
#define SPARE_BYTES_MAX 1 /* a block on a list would hide its use after free */
#else
#define SPARE_BYTES_MAX (64 * 1024)
#endif

#define IDLE_STEP_KB 256 /* a step does the collector's work for so much allocation */

static inline bool is_small(size_t size) {
    return size > 8 && size <= VM_SPARE_CLASSES * VM_SPARE_STEP;
}

static inline size_t class_of(size_t size) {
    return (size - 1) / VM_SPARE_STEP;
}

static inline size_t bytes_of(size_t size_class) {
    return (size_class + 1) * VM_SPARE_STEP;
}

static inline void *take_spare(struct vm *vm, size_t size_class) {
    void *block = vm->spare[size_class];
    vm->spare[size_class] = *(void **)block;
    vm->spare_bytes -= bytes_of(size_class);
    return block;
}

static inline void give_back(struct vm *vm, void *block, size_t size) {
    if (!is_small(size) || vm->spare_bytes >= SPARE_BYTES_MAX) {
        vm->charged -= mem_good_size(size);
        mem_free_sized(block, size);
        return;
    }
    *(void **)block = vm->spare[class_of(size)];
    vm->spare[class_of(size)] = block;
    vm->spare_bytes += bytes_of(class_of(size));
}

static __attribute__((noinline)) void *resize(struct vm *vm, void *ptr, size_t old, size_t size) {
    size_t room = is_small(size) ? bytes_of(class_of(size)) : size;
    void *moved = ptr ? mem_try_realloc(ptr, room) : mem_try_alloc(room);
    if (unlikely(moved == NULL)) return NULL;
    vm->bytes += size - old;
    vm->charged += mem_good_size(room) - (ptr ? mem_good_size(old) : 0);
    return moved;
}

static void *allocate(void *owner, void *ptr, size_t old, size_t size) {
    struct vm *vm = owner;
    if (size == 0) {
        if (ptr == NULL) return NULL;
        vm->bytes -= old;
        give_back(vm, ptr, old);
        return NULL;
    }
    if (ptr == NULL) old = 0;
    if (unlikely(size > old && vm->bytes + (size - old) > vm->bytes_max)) return NULL;
    if (ptr || !is_small(size) || vm->spare[class_of(size)] == NULL) return resize(vm, ptr, old, size);
    vm->bytes += size;
    return take_spare(vm, class_of(size));
}

/* --- LuaJIT's own allocator --- */

/* A LuaJIT without GC64, such as Ubuntu 22.04's, needs addresses below 2 GB. So its own allocator provides
 * the memory, which is only counted and limited here. */

static void *note_call(void *was_called, void *ptr, size_t old, size_t size) {
    *(bool *)was_called = true;
    return NULL;
}

static bool accepts_allocator(void) {
    static thread_local bool is_known, accepts;
    if (!is_known) lua_newstate(note_call, &accepts);
    is_known = true;
    return accepts;
}

static void set_builtin_bytes(struct vm *vm, size_t bytes) {
    mem_charge((int64_t)bytes - (int64_t)vm->bytes);
    vm->bytes = vm->charged = bytes;
}

static void *allocate_builtin(void *owner, void *ptr, size_t old, size_t size) {
    struct vm *vm = owner;
    size_t bytes = vm->bytes + size - (ptr ? old : 0);
    if (bytes > vm->bytes && bytes > vm->bytes_max) return NULL;
    void *block = vm->builtin_allocate(vm->builtin_heap, ptr, old, size);
    if (block || size == 0) set_builtin_bytes(vm, bytes);
    return block;
}

static lua_State *open_state(struct vm *vm) {
    if (accepts_allocator()) return lua_newstate(allocate, vm);
    lua_State *L = luaL_newstate();
    if (L == NULL) return NULL;
    vm->builtin_allocate = lua_getallocf(L, &vm->builtin_heap);
    lua_setallocf(L, allocate_builtin, vm);
    set_builtin_bytes(vm, (size_t)lua_gc(L, LUA_GCCOUNT, 0) * 1024 + (size_t)lua_gc(L, LUA_GCCOUNTB, 0));
    return L;
}

/* LuaJIT releases its heap only if it finds its own allocator. So a finalizer must not call vm_of. */
static void close_state(struct vm *vm) {
    if (vm->builtin_allocate) {
        lua_setallocf(vm->L, vm->builtin_allocate, vm->builtin_heap);
        set_builtin_bytes(vm, 0);
    }
    lua_close(vm->L);
}

/* --- create and destroy --- */

/* Every operation that can fail runs in a protected call, so a Lua panic is a bug of ours. */
static int on_panic(lua_State *L) {
    const char *text = lua_tostring(L, -1);
    panic("Lua: %s", text ? text : "an error without a message");
}

/* The offset depends on the size of LuaJIT's references, and counts only if sample tables confirm it. */
static size_t find_hash_mask(const struct vm *vm) {
    size_t offset = vm->builtin_allocate || sizeof(void *) == 4 ? 28 : 52;
    for (int slots = 0; slots <= 8; slots += 4) {
        uint32_t mask;
        lua_createtable(vm->L, 2, slots);
        memcpy(&mask, (const char *)lua_topointer(vm->L, -1) + offset, sizeof(mask));
        lua_pop(vm->L, 1);
        if (mask != (uint32_t)(slots ? slots - 1 : 0)) return 0;
    }
    return offset;
}

struct vm *vm_create(void (*on_interrupt)(void *owner, lua_State *L), void *owner, uint64_t seed,
                     lua_CFunction open) {
    struct vm *vm = mem_zalloc(sizeof(*vm));
    vm->on_interrupt = on_interrupt;
    vm->owner = owner;
    vm->bytes_max = VM_UNLIMITED;
    memcpy(vm->random, &seed, sizeof(vm->random));
    vm->L = open_state(vm);
    if (vm->L) {
        vm_enter(vm);
        lua_atpanic(vm->L, on_panic);
        luaJIT_setmode(vm->L, 0, LUAJIT_MODE_ENGINE | LUAJIT_MODE_OFF);
        vm->hash_mask_offset = find_hash_mask(vm);
        lua_pushcfunction(vm->L, open); /* out of memory here ends the process, as it does elsewhere */
        if (lua_pcall(vm->L, 0, VM_SLOTS, 0) == 0) return vm;
    }
    vm_destroy(&vm);
    return NULL;
}

void vm_destroy(struct vm **vm) {
    if (*vm == NULL) return;
    if ((*vm)->L) close_state(*vm);
    must((*vm)->charged == (*vm)->spare_bytes);
    for (size_t size_class = 0; size_class < VM_SPARE_CLASSES; size_class++)
        while ((*vm)->spare[size_class])
            mem_free_sized(take_spare(*vm, size_class), bytes_of(size_class));
    must((*vm)->bytes == 0 && (*vm)->spare_bytes == 0);
    mem_free_sized(*vm, sizeof(**vm));
    *vm = NULL;
}

/* One cycle only halves LuaJIT's string table and its buffer for concatenation. */
static void collect(struct vm *vm) {
    do {
        vm->bytes_tidy = vm->bytes;
        lua_gc(vm->L, LUA_GCCOLLECT, 0);
    } while (vm->bytes < vm->bytes_tidy - vm->bytes_tidy / 64);
    vm->bytes_tidy = vm->bytes;
}

void vm_tidy(struct vm *vm) {
    if (unlikely(vm->traversed != 0)) {
        luaL_unref(vm->L, LUA_REGISTRYINDEX, vm->traversed);
        vm->traversed = 0;
    }
    size_t lasting = vm->charged_tidy - vm->garbage_bytes;
    if (unlikely(vm_needs_collection(vm))) {
        collect(vm);
        lasting = vm->charged - vm->spare_bytes;
    }
    if (vm->bytes < vm->bytes_tidy) vm->bytes_tidy = vm->bytes;
    vm->charged_tidy = vm->charged;
    vm->garbage_bytes = vm->charged > lasting ? vm->charged - lasting : 0;
    vm->rest = VM_USED;
}

/* The first cycle may have marked objects that the last script has dropped since, so two are needed. */
bool vm_collect_idle(struct vm *vm) {
    if (vm->rest == VM_USED) {
        vm->rest = VM_IDLE;
        return false;
    }
    if (!lua_gc(vm->L, LUA_GCSTEP, IDLE_STEP_KB)) return false;
    bool is_complete = vm->rest == VM_COLLECTED_ONCE;
    vm->rest = VM_COLLECTED_ONCE;
    if (is_complete) vm->bytes_tidy = vm->bytes;
    return is_complete;
}

/* --- interrupting --- */

static void on_hook(lua_State *L, lua_Debug *where) {
    vm_tick(L);
}

void vm_interrupt(struct vm *vm) {
    vm->interrupted = 1;
    lua_sethook(vm->L, on_hook, LUA_MASKCOUNT, 1);
}

void vm_clear_interrupt(struct vm *vm, lua_State *L, int again) {
    vm->interrupted = again;
    if (again)
        lua_sethook(L, on_hook, LUA_MASKCOUNT, 1);
    else
        lua_sethook(L, vm->on_line, vm->on_line ? LUA_MASKLINE : 0, 0);
}

void vm_watch_lines(struct vm *vm, lua_Hook hook) {
    vm->on_line = hook;
    vm_clear_interrupt(vm, vm->L, 0);
}

/* --- for the libraries --- */

int vm_error(lua_State *L, const char *text) {
    lua_createtable(L, 0, 1);
    if (*text == '-')
        lua_pushstring(L, text + 1);
    else
        lua_pushfstring(L, "ERR %s", text);
    lua_setfield(L, -2, "err");
    return lua_error(L);
}
