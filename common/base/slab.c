/* Objects in slabs. slab_int.h has the layout.
 *
 *      new ──► current ──► full ──► partial ──► evacuating ──► empty: its units are free again
 *                 ▲                    │ ▲           │
 *                 └────────────────────┘ └───────────┘
 *
 * A class allocates from its current slab until that is full, then from the slab that became partial last.
 * That one is nearly full and still in the cache, and sparse slabs get time to drain. The object freed last
 * is kept aside for the next allocation, so replacing one key with another changes no slab.
 *
 * Each class has a slab that is partly unused. For values of many sizes that would be 15 MB, however few they
 * are. So the classes above SLAB_FINE_MAX form groups, and the largest of each group is the *host*. The
 * others put their objects into the host's slabs, until that padding costs about as much as slabs of their
 * own.
 *
 * Only the pool's thread changes slabs. Another thread that frees an object (the reaper's helper, above all)
 * chains it to the slab's `remote` word with one compare-and-swap. The pool's thread later takes the whole
 * chain at once, so its work grows with the number of slabs, not of objects. Until then the objects count as
 * used, which keeps the slab alive.
 *
 * With ASan every byte that was not asked for is poisoned, each object is followed by a redzone, and freed
 * objects wait in a quarantine. */
#include "common/base/slab_int.h"
#include <sched.h>
#include <string.h>

#define CLASSES_PER_DOUBLING 64
#define TIGHT_CLASSES        (SLAB_TIGHT_MAX / 8) /* those that only tight objects use */
#define COLLECT_SLABS        16                   /* before a new slab is made */
#define GROUP_CLASSES        8
#define PADDING_SLABS        2 /* the most slabs that a class wastes on padding in its host's slabs */
#define SHARED_POOL_ID       1

/* --- size classes --- */

/* `size` is that of the class. */
static inline unsigned class_of(size_t size) {
    if (likely(size <= SLAB_TIGHT_MAX)) return (unsigned)size / SLAB_GRAIN - 1;
    if (size <= SLAB_FINE_MAX) return TIGHT_CLASSES + (unsigned)size / 8 - 1;
    unsigned high = 63 - (unsigned)__builtin_clzl(size - 1);
    return TIGHT_CLASSES + (high - 9) * CLASSES_PER_DOUBLING + (unsigned)((size - 1) >> (high - 6));
}

static inline unsigned host_of(unsigned size_class) {
    return size_class > class_of(SLAB_FINE_MAX) ? size_class | (GROUP_CLASSES - 1) : size_class;
}
static_assert(SLAB_CLASSES % GROUP_CLASSES == 0, "the last class is a host");

/* The shortest slab whose tail is at most that share of it, or else the best. */
static uint8_t units_for(size_t stride, size_t tail_share) {
    size_t best = SLAB_UNITS_MAX;
    for (size_t units = 1; units <= SLAB_UNITS_MAX; units++) {
        size_t tail = units * SLAB_UNIT % stride;
        if (tail * tail_share <= units * SLAB_UNIT) return (uint8_t)units;
        if (tail * best < best * SLAB_UNIT % stride * units) best = units;
    }
    return (uint8_t)best;
}

void slab_classes_init(struct slab_pool *pool) {
    static uint32_t last_id = SHARED_POOL_ID;
    pool->id = __atomic_add_fetch(&last_id, 1, __ATOMIC_RELAXED);
    size_t size = 0;
    for (unsigned i = 0; i < SLAB_CLASSES; i++) {
        struct slab_class *c = &pool->classes[i];
        size = slab_tight_size(size + 1);
        must(class_of(size) == i);
        *c = (struct slab_class){.current = &pool->no_slab, .size = (uint32_t)size};
        c->units_short = units_for(slab_stride(c), SLAB_SHORT_TAIL_SHARE);
        c->units_long = units_for(slab_stride(c), SLAB_LONG_TAIL_SHARE);
        list_init(&c->partial);
    }
    must(size == SLAB_MAX);
    for (unsigned i = 0; i < SLAB_CLASSES; i++) {
        struct slab_class *c = &pool->classes[i];
        size_t padding = pool->classes[host_of(i)].size - c->size;
        if (padding) c->host_used_max = (uint16_t)(PADDING_SLABS * SLAB_UNIT * c->units_short / padding);
    }
}

/* --- chains of free objects --- */

static_assert((SLAB_UNITS_MAX * SLAB_UNIT - 8) / SLAB_GRAIN + 1 <= UINT16_MAX, "a position has 16 bits");

static inline uint16_t position_of(const struct slab *slab, const void *object) {
    return (uint16_t)(((const char *)object - slab_start(slab)) / SLAB_GRAIN + 1);
}

static inline void *object_at(char *start, uint16_t position) {
    return start + (size_t)(position - 1) * SLAB_GRAIN;
}

typedef uint16_t __attribute__((may_alias)) chain_link;

__attribute__((no_sanitize("address"))) static inline uint16_t next_of(const void *object) {
    return *(const chain_link *)object;
}

__attribute__((no_sanitize("address"))) static inline void set_next(void *object, uint16_t position) {
    *(chain_link *)object = position;
}

/* --- the pool's own thread --- */

static void destroy_slab(struct slab_pool *pool, struct slab *slab) {
    pool->classes[slab->size_class].capacity -= slab->capacity;
    pool->evacuation.emptied += slab->state == SLAB_EVACUATING;
    slab->state = SLAB_NONE;
    slab_space_return(pool, slab);
}

/* After objects of the slab were freed. */
static inline void reclassify(struct slab_pool *pool, struct slab *slab) {
    if (slab->state == SLAB_CURRENT) return;
    if (unlikely(slab->used == 0)) {
        if (slab->state != SLAB_FULL) list_remove(&slab->link);
        destroy_slab(pool, slab);
    } else if (slab->state == SLAB_FULL) {
        slab->state = SLAB_PARTIAL;
        list_prepend(&pool->classes[slab->size_class].partial, &slab->link);
    }
}

static inline void put_back(struct slab_pool *pool, struct slab *slab, void *object) {
    must(slab->used > 0);
    set_next(object, slab->first_free);
    slab->first_free = position_of(slab, object);
    slab->used--;
    pool->classes[slab->size_class].used--;
    reclassify(pool, slab);
}

#ifdef TORC_SANITIZED

/* `object` NULL only ends the wait of the oldest. */
static void free_locally(struct slab_pool *pool, struct slab *slab, void *object) {
    void **place = &pool->quarantine[pool->quarantine_next++ % SLAB_QUARANTINE];
    if (*place) put_back(pool, slab_of(*place), *place);
    *place = object;
}

static void end_quarantine(struct slab_pool *pool) {
    for (unsigned i = 0; i < SLAB_QUARANTINE; i++)
        free_locally(pool, NULL, NULL);
}

#else

static inline void free_locally(struct slab_pool *pool, struct slab *slab, void *object) {
    struct slab_class *c = &pool->classes[slab->size_class];
    if (c->recent == NULL && slab->state != SLAB_EVACUATING)
        c->recent = object;
    else
        put_back(pool, slab, object);
}

static void end_quarantine(struct slab_pool *pool) {}

#endif

bool slab_collect(struct slab_pool *pool, size_t budget) {
    if (pool->collecting == NULL && __atomic_load_n(&pool->remote, __ATOMIC_RELAXED))
        pool->collecting = __atomic_exchange_n(&pool->remote, NULL, __ATOMIC_ACQUIRE);
    bool any = pool->collecting != NULL;
    for (; pool->collecting && budget; budget--) {
        struct slab *slab = pool->collecting;
        pool->collecting = slab->next_remote; /* first: once `remote` is 0, a helper may overwrite it */
        uint64_t chain = __atomic_exchange_n(&slab->remote, 0, __ATOMIC_ACQ_REL);
        uint16_t first = (uint16_t)chain, last = (uint16_t)(chain >> 16), count = (uint16_t)(chain >> 32);
        must(count > 0 && count <= slab->used);
        set_next(object_at(slab_start(slab), last), slab->first_free);
        slab->first_free = first;
        slab->used -= count;
        pool->classes[slab->size_class].used -= count;
        reclassify(pool, slab);
    }
    return any;
}

void slab_flush(struct slab_pool *pool) {
    end_quarantine(pool);
    for (unsigned i = 0; i < SLAB_CLASSES; i++) {
        struct slab_class *c = &pool->classes[i];
        if (c->recent) put_back(pool, slab_of(c->recent), c->recent);
        c->recent = NULL;
        if (c->current == &pool->no_slab || c->current->used > 0) continue;
        destroy_slab(pool, c->current);
        c->current = &pool->no_slab;
    }
}

static struct slab *create_slab(struct slab_pool *pool, struct slab_class *c) {
    struct slab *slab = slab_space_take(pool, c);
    slab->pool_id = pool->id;
    slab->size_class = (uint16_t)(c - pool->classes);
    slab->first_free = slab->used = slab->carved = 0;
    slab->capacity = (uint16_t)(slab->units * SLAB_UNIT / slab_stride(c));
    c->capacity += slab->capacity;
    SLAB_POISON(slab_start(slab), slab->units * SLAB_UNIT);
    return slab;
}

__attribute__((noinline)) static struct slab *replace_current(struct slab_pool *pool, struct slab_class *c) {
    c->current->state = SLAB_FULL;
    if (list_empty(&c->partial)) slab_collect(pool, COLLECT_SLABS);
    if (list_empty(&c->partial)) {
        c->current = create_slab(pool, c);
    } else {
        c->current = LIST_OWNER(c->partial.next, struct slab, link);
        list_remove(&c->current->link);
    }
    c->current->state = SLAB_CURRENT;
    c->current_start = slab_start(c->current);
    return c->current;
}

/* The class whose slabs get the next object of this size. */
static inline struct slab_class *serving_class(struct slab_pool *pool, size_t class_size) {
    if (likely(class_size <= SLAB_FINE_MAX)) return &pool->classes[class_of(class_size)];
    struct slab_class *c = &pool->classes[class_of(class_size)],
                      *host = &pool->classes[host_of(class_of(class_size))];
    return c->capacity == 0 && host->used < c->host_used_max ? host : c;
}

static inline void *take(struct slab_pool *pool, size_t class_size) {
    struct slab_class *c = serving_class(pool, class_size);
    if (c->recent) {
        void *recent = c->recent;
        c->recent = NULL;
        return recent;
    }
    struct slab *slab = c->current;
    if (unlikely(slab->used == slab->capacity)) slab = replace_current(pool, c);
    slab->used++;
    c->used++;
    if (slab->first_free == 0) return c->current_start + slab->carved++ * slab_stride(c);
    void *object = object_at(c->current_start, slab->first_free);
    slab->first_free = next_of(object);
    return object;
}

/* --- other threads --- */

static struct {
    bool locked;
    struct slab_pool *pool; /* created on first use, and never destroyed */
} shared;

static struct slab_pool *lock_shared(void) {
    while (__atomic_test_and_set(&shared.locked, __ATOMIC_ACQUIRE))
        sched_yield();
    if (shared.pool == NULL) {
        shared.pool = slab_pool_create();
        shared.pool->id = SHARED_POOL_ID;
    }
    return shared.pool;
}

static void unlock_shared(void) {
    __atomic_clear(&shared.locked, __ATOMIC_RELEASE);
}

__attribute__((noinline)) static void *take_shared(size_t class_size) {
    void *object = take(lock_shared(), class_size);
    unlock_shared();
    return object;
}

/* Puts `front` before `rest`, which may be empty. Both are chains in the form of `remote`. */
static inline uint64_t join_chains(uint64_t front, void *last_of_front, uint64_t rest) {
    set_next(last_of_front, (uint16_t)rest);
    return rest ? (rest & ~(uint64_t)UINT16_MAX) + (front & ~((uint64_t)UINT16_MAX << 16)) : front;
}

static void hand_over(struct slab *slab, uint64_t chain) {
    uint64_t before = __atomic_load_n(&slab->remote, __ATOMIC_RELAXED), after;
    do {
        after = join_chains(chain, object_at(slab_start(slab), (uint16_t)(chain >> 16)), before);
    } while (!__atomic_compare_exchange_n(&slab->remote, &before, after, true, __ATOMIC_ACQ_REL,
                                          __ATOMIC_RELAXED));
    if (before) return; /* the slab is on the stack already */
    struct slab_pool *pool = slab_region_of(slab)->pool;
    slab->next_remote = __atomic_load_n(&pool->remote, __ATOMIC_RELAXED);
    while (!__atomic_compare_exchange_n(&pool->remote, &slab->next_remote, slab, true, __ATOMIC_RELEASE,
                                        __ATOMIC_RELAXED)) {
    }
}

#define BATCH_CHAINS 512

struct batched_chain {
    struct slab *slab; /* NULL: none */
    uint64_t objects;
};
static thread_local struct batched_chain *batch; /* inside slab_batch_frees, by a hash of the slab */

__attribute__((noinline)) static void free_remotely(struct slab *slab, void *object) {
    if (slab->pool_id == SHARED_POOL_ID) {
        free_locally(lock_shared(), slab, object);
        unlock_shared();
        return;
    }
    uint64_t position = position_of(slab, object), chain = (uint64_t)1 << 32 | position << 16 | position;
    if (batch == NULL) {
        hand_over(slab, chain);
        return;
    }
    struct batched_chain *b = &batch[(uintptr_t)slab / 16 % BATCH_CHAINS];
    if (b->slab == slab)
        chain = join_chains(chain, object, b->objects);
    else if (b->slab)
        hand_over(b->slab, b->objects);
    *b = (struct batched_chain){slab, chain};
}

void slab_batch_frees(void (*work)(void *arg), void *arg) {
    struct batched_chain chains[BATCH_CHAINS] = {0};
    must(batch == NULL);
    batch = chains;
    work(arg);
    batch = NULL;
    for (size_t i = 0; i < BATCH_CHAINS; i++)
        if (chains[i].slab) hand_over(chains[i].slab, chains[i].objects);
}

/* --- objects --- */

static inline __attribute__((always_inline)) void *alloc_in_class(size_t size, size_t class_size) {
    struct mem_account *account = mem_account_current();
    account->used += (int64_t)class_size;
    void *object = likely(account->slabs) ? take(account->slabs, class_size) : take_shared(class_size);
    SLAB_EXPOSE(object, size ? size : 1);
    return object;
}

void *slab_alloc(size_t size) {
    return unlikely(size > SLAB_MAX) ? mem_alloc(size) : alloc_in_class(size, slab_good_size(size));
}

void *slab_zalloc(size_t size) {
    return size > SLAB_MAX ? mem_zalloc(size) : memset(slab_alloc(size), 0, size);
}

void *slab_try_alloc(size_t size) {
    return size > SLAB_MAX ? mem_try_alloc(size) : slab_alloc(size);
}

static inline __attribute__((always_inline)) void free_in_class(void *ptr, size_t class_size) {
#ifdef TORC_SANITIZED
    (void)*(volatile char *)ptr; /* so that ASan reports a double free */
#endif
    struct slab *slab = slab_of(ptr);
    must(likely(slab->size_class == class_of(class_size)) ||
         slab->size_class == host_of(class_of(class_size)));
    SLAB_POISON(ptr, slab_good_size(class_size));
    struct mem_account *account = mem_account_current();
    account->used -= (int64_t)class_size;
    if (likely(account->slabs && account->slabs->id == slab->pool_id))
        free_locally(account->slabs, slab, ptr);
    else
        free_remotely(slab, ptr);
}

void slab_free(void *ptr, size_t size) {
    if (unlikely(size > SLAB_MAX))
        mem_free_sized(ptr, size);
    else
        free_in_class(ptr, slab_good_size(size));
}

static void *relocate(void *ptr, size_t before, size_t after) {
    void *moved = memcpy(slab_alloc(after), ptr, before < after ? before : after);
    slab_free(ptr, before);
    return moved;
}

void *slab_realloc(void *ptr, size_t before, size_t after) {
    if (slab_serves(before, after)) return ptr;
    return before > SLAB_MAX && after > SLAB_MAX ? mem_realloc(ptr, after) : relocate(ptr, before, after);
}

void *slab_open_gap(void *ptr, size_t size, size_t at, size_t count) {
    ptr = slab_resize(ptr, size, size + count);
    memmove((char *)ptr + at + count, (char *)ptr + at, size - at);
    return ptr;
}

void *slab_close_gap(void *ptr, size_t size, size_t at, size_t count) {
    memmove((char *)ptr + at, (char *)ptr + at + count, size - at - count);
    return slab_resize(ptr, size, size - count);
}

bool slab_would_move(const void *ptr, size_t size) {
    const struct slab_pool *pool = mem_account_current()->slabs;
    if (size > SLAB_MAX || pool == NULL) return false;
    const struct slab *slab = slab_of(ptr);
    return slab->pool_id == pool->id && slab->state == SLAB_EVACUATING;
}

/* slab_would_move, which also counts its answer. */
static bool decide_move(const void *ptr, size_t size) {
    struct slab_pool *pool = mem_account_current()->slabs;
    if (!slab_would_move(ptr, size)) {
        if (pool) pool->evacuation.misses++;
        return false;
    }
    pool->evacuation.hits++;
    return true;
}

void *slab_move(void *ptr, size_t size) {
    return decide_move(ptr, size) ? relocate(ptr, size, size) : ptr;
}

/* --- tight objects --- */

void *slab_tight_alloc(size_t size) {
    must_slow(size >= 8);
    return likely(size <= SLAB_TIGHT_MAX) ? alloc_in_class(size, slab_tight_size(size)) : slab_alloc(size);
}

void slab_tight_free(void *ptr, size_t size) {
    if (likely(size <= SLAB_TIGHT_MAX))
        free_in_class(ptr, slab_tight_size(size));
    else
        slab_free(ptr, size);
}

static void *relocate_tight(void *ptr, size_t before, size_t after) {
    void *moved = memcpy(slab_tight_alloc(after), ptr, before < after ? before : after);
    slab_tight_free(ptr, before);
    return moved;
}

void *slab_tight_resize(void *ptr, size_t before, size_t after) {
    if (before > SLAB_TIGHT_MAX && after > SLAB_TIGHT_MAX) return slab_resize(ptr, before, after);
    bool same_class = (before - 1) / SLAB_GRAIN == (after - 1) / SLAB_GRAIN;
    return same_class && !(SLAB_REDZONE && after > before) ? ptr : relocate_tight(ptr, before, after);
}

void *slab_tight_move(void *ptr, size_t size) {
    return decide_move(ptr, size) ? relocate_tight(ptr, size, size) : ptr;
}
