/* The memory of a pool: regions, and the units in them that no slab has.
 *
 *      absent ── a helper prepares a whole chunk ──► idle ◄──► in a slab
 *         ▲ └─────── or a slab takes it, in small pages ──────────▲
 *         └──── released: not needed for a second ─────┘
 *
 * A new slab takes idle units first, from the chunk whose longest free run fits best. That keeps whole chunks
 * free, and those are released without splitting a huge page. A slab may be shorter than its class prefers,
 * so that short runs are used too.
 *
 * Huge pages are allowed only while a helper prepares a chunk (mem_make_huge). So the data thread never
 * clears 2 MiB in a page fault, and the kernel never fills released units again. */
#include "common/base/slab_int.h"
#include <unistd.h>

#define ALL_UNITS     (~(slab_unit_set)0)
#define COLLECT_SLABS 32 /* per step */

#define UNITS_OF_MIB(mib) ((size_t)(mib) * (1 << 20) / SLAB_UNIT)
#define FAST_GROWTH_UNITS UNITS_OF_MIB(1) /* within a second */
#define AHEAD_SHARE       16
#define AHEAD_MAX_UNITS   UNITS_OF_MIB(16)
/* A small pool gets no huge pages. The TLB covers most of it, and its untouched pages cost nothing. */
#define SMALL_POOL_UNITS UNITS_OF_MIB(16)
/* A large pool keeps a reserve, so that it gets huge pages even if it grows slowly. */
#define LARGE_POOL_UNITS UNITS_OF_MIB(512)
#define RESERVE_SHARE    128

/* --- runs of free units --- */

static unsigned lowest_unit(slab_unit_set set) {
    uint64_t low = (uint64_t)set;
    return low ? (unsigned)__builtin_ctzll(low) : 64 + (unsigned)__builtin_ctzll((uint64_t)(set >> 64));
}

static slab_unit_set run_of(unsigned first, unsigned units) {
    return ALL_UNITS >> (SLAB_CHUNK_UNITS - units) << first;
}

/* The index of its list in the pool's `runs`; 0 if the set is empty. */
static unsigned longest_run(slab_unit_set set) {
    if (set == ALL_UNITS) return SLAB_WHOLE_CHUNK;
    unsigned units = 0;
    for (; set && units < SLAB_UNITS_MAX; units++)
        set &= set >> 1;
    return units;
}

static void set_free(struct slab_pool *pool, struct slab_chunk *chunk, enum slab_residence residence,
                     slab_unit_set free_units) {
    chunk->free[residence] = free_units;
    list_remove(&chunk->link[residence]);
    if (free_units) list_prepend(&pool->runs[residence][longest_run(free_units)], &chunk->link[residence]);
}

static struct slab_chunk *first_chunk(struct slab_pool *pool, enum slab_residence residence, unsigned run) {
    struct link *list = &pool->runs[residence][run];
    return list_empty(list) ? NULL : LIST_OWNER(list->next - residence, struct slab_chunk, link);
}

static size_t chunk_index(const struct slab_chunk *chunk) {
    return (size_t)(chunk - slab_region_of(chunk)->chunks);
}

static char *chunk_start(const struct slab_chunk *chunk) {
    return (char *)slab_region_of(chunk) + chunk_index(chunk) * MEM_HUGE_PAGE;
}

static struct slab_chunk *chunk_at(const void *address) {
    return &slab_region_of(address)->chunks[((uintptr_t)address & (SLAB_REGION - 1)) / MEM_HUGE_PAGE];
}

static void take_idle(struct slab_pool *pool, size_t units) {
    pool->idle_units -= units;
    if (pool->idle_units < pool->idle_units_min) pool->idle_units_min = pool->idle_units;
    pool->due_units -= units < pool->due_units ? units : pool->due_units;
}

/* --- regions --- */

static void add_region(struct slab_pool *pool) {
    struct slab_region *region = mem_reserve_aligned(SLAB_REGION);
    region->pool = pool;
    list_prepend(&pool->regions, &region->link);
    for (size_t i = SLAB_REGION_CHUNKS - 1; i > 0; i--) {
        list_init(&region->chunks[i].link[SLAB_RESIDENT]);
        list_init(&region->chunks[i].link[SLAB_ABSENT]);
        set_free(pool, &region->chunks[i], SLAB_ABSENT, ALL_UNITS);
    }
}

static void unmap_region(struct slab_region *region) {
    list_remove(&region->link);
    SLAB_EXPOSE(region, SLAB_REGION);
    mem_release(region, SLAB_REGION);
}

/* Its header is the last of its memory that is resident. */
static void drop_region_if_unused(struct slab_pool *pool, struct slab_region *region) {
    for (size_t i = 1; i < SLAB_REGION_CHUNKS; i++)
        if (region->chunks[i].free[SLAB_ABSENT] != ALL_UNITS) return;
    for (size_t i = 1; i < SLAB_REGION_CHUNKS; i++)
        list_remove(&region->chunks[i].link[SLAB_ABSENT]);
    slab_plan_leave_region(pool, region);
    unmap_region(region);
}

/* --- the pool --- */

struct slab_pool *slab_pool_create(void) {
    struct slab_pool *pool = mem_reserve(sizeof(*pool));
    slab_classes_init(pool);
    pool->room_units = SIZE_MAX;
    list_init(&pool->regions);
    list_init(&pool->evacuating);
    for (unsigned run = 0; run <= SLAB_WHOLE_CHUNK; run++) {
        list_init(&pool->runs[SLAB_RESIDENT][run]);
        list_init(&pool->runs[SLAB_ABSENT][run]);
    }
    return pool;
}

void slab_pool_destroy(struct slab_pool **pool) {
    struct slab_pool *p = *pool;
    while (slab_collect(p, SIZE_MAX)) {
    }
    slab_flush(p);
    /* LeakSanitizer does not see into slabs. */
    must_slow(p->active_units == 0);
    must(p->preparing_units == 0);
    while (!list_empty(&p->regions))
        unmap_region(LIST_OWNER(p->regions.next, struct slab_region, link));
    mem_release(p, sizeof(*p));
    *pool = NULL;
}

void slab_pool_usage(const struct slab_pool *pool, struct slab_usage *out) {
    *out =
        (struct slab_usage){.active = pool->active_units * SLAB_UNIT, .idle = pool->idle_units * SLAB_UNIT};
    for (unsigned i = 0; i < SLAB_CLASSES; i++) {
        const struct slab_class *c = &pool->classes[i];
        size_t unused = (c->capacity - c->used) * slab_stride(c),
               one_slab = slab_preferred_units(c) * SLAB_UNIT;
        out->allocated += c->used * c->size;
        if (unused > one_slab) out->reclaimable += unused - one_slab;
    }
}

size_t slab_pool_active_bytes(const struct slab_pool *pool) {
    return pool->active_units * SLAB_UNIT;
}

/* --- fresh memory --- */

static size_t units_wanted_ahead(const struct slab_pool *pool) {
    if (pool->active_units < SMALL_POOL_UNITS) return 0;
    if (pool->active_units < pool->active_units_aged + FAST_GROWTH_UNITS)
        return pool->active_units >= LARGE_POOL_UNITS ? SLAB_CHUNK_UNITS / 2 : 0;
    size_t units = pool->active_units / AHEAD_SHARE;
    return units < AHEAD_MAX_UNITS ? units : AHEAD_MAX_UNITS;
}

static bool is_short(const struct slab_pool *pool) {
    size_t ready = pool->idle_units + pool->preparing_units;
    return ready < units_wanted_ahead(pool) && ready + SLAB_CHUNK_UNITS <= pool->room_units;
}

void slab_pool_set_room(struct slab_pool *pool, size_t bytes) {
    pool->room_units = bytes / SLAB_UNIT;
}

bool slab_pool_has_room(const struct slab_pool *pool, size_t bytes) {
    return bytes / SLAB_UNIT <= pool->room_units;
}

bool slab_pool_wants_chunks(const struct slab_pool *pool) {
    return pool->wants_chunks;
}

void *slab_pool_prepare_begin(struct slab_pool *pool) {
    pool->wants_chunks = is_short(pool);
    if (!pool->wants_chunks) return NULL;
    if (first_chunk(pool, SLAB_ABSENT, SLAB_WHOLE_CHUNK) == NULL) add_region(pool);
    struct slab_chunk *chunk = first_chunk(pool, SLAB_ABSENT, SLAB_WHOLE_CHUNK);
    set_free(pool, chunk, SLAB_ABSENT, 0);
    pool->preparing_units += SLAB_CHUNK_UNITS;
    return chunk_start(chunk);
}

void slab_pool_prepare_end(struct slab_pool *pool, void *chunk) {
    pool->preparing_units -= SLAB_CHUNK_UNITS;
    pool->idle_units += SLAB_CHUNK_UNITS;
    set_free(pool, chunk_at(chunk), SLAB_RESIDENT, ALL_UNITS);
}

/* --- slabs --- */

static struct slab *take_run(struct slab_pool *pool, struct slab_chunk *chunk, enum slab_residence residence,
                             unsigned units) {
    slab_unit_set starts = chunk->free[residence];
    for (unsigned i = 1; i < units; i++)
        starts &= starts >> 1;
    must(starts != 0);
    unsigned first = lowest_unit(starts);
    set_free(pool, chunk, residence, chunk->free[residence] & ~run_of(first, units));
    if (residence == SLAB_RESIDENT) take_idle(pool, units);
    pool->active_units += units;
    pool->wants_chunks = is_short(pool);

    struct slab *slab = &slab_region_of(chunk)->slabs[chunk_index(chunk) * SLAB_CHUNK_UNITS + first];
    for (unsigned i = 0; i < units; i++)
        slab[i].back = (uint8_t)i;
    slab->units = units & 31;
    return slab;
}

static struct slab *take_best_fit(struct slab_pool *pool, const struct slab_class *c,
                                  enum slab_residence residence) {
    unsigned preferred = slab_preferred_units(c);
    for (unsigned run = 1; run <= SLAB_WHOLE_CHUNK; run++) {
        struct slab_chunk *chunk = first_chunk(pool, residence, run);
        if (chunk == NULL) continue;
        if (run >= preferred) return take_run(pool, chunk, residence, preferred);
        if (run * SLAB_UNIT % slab_stride(c) * SLAB_SHORT_TAIL_SHARE <= run * SLAB_UNIT)
            return take_run(pool, chunk, residence, run);
    }
    return NULL;
}

struct slab *slab_space_take(struct slab_pool *pool, const struct slab_class *c) {
    struct slab *slab = take_best_fit(pool, c, SLAB_RESIDENT);
    if (slab == NULL) slab = take_best_fit(pool, c, SLAB_ABSENT);
    if (slab) return slab;
    add_region(pool);
    return take_best_fit(pool, c, SLAB_ABSENT);
}

void slab_space_return(struct slab_pool *pool, struct slab *slab) {
    char *start = slab_start(slab);
    struct slab_chunk *chunk = chunk_at(start);
    unsigned first = (unsigned)((size_t)(start - chunk_start(chunk)) / SLAB_UNIT);
    set_free(pool, chunk, SLAB_RESIDENT, chunk->free[SLAB_RESIDENT] | run_of(first, slab->units));
    pool->active_units -= slab->units;
    pool->idle_units += slab->units;
}

/* --- returning memory --- */

void slab_pool_age(struct slab_pool *pool) {
    size_t reserve = pool->active_units >= LARGE_POOL_UNITS ? pool->active_units / RESERVE_SHARE : 0;
    if (pool->idle_units_min > reserve + pool->due_units) pool->due_units = pool->idle_units_min - reserve;
    slab_flush(pool);
    pool->idle_units_min = pool->idle_units;
    pool->active_units_aged = pool->active_units;
}

void slab_pool_purge(struct slab_pool *pool) {
    slab_flush(pool);
    pool->due_units = pool->idle_units;
}

/* Pages may be larger than units. Then those that are shared with a neighbour stay. */
static void forget_pages(char *start, size_t bytes) {
    uintptr_t page = (uintptr_t)sysconf(_SC_PAGESIZE);
    size_t head = -(uintptr_t)start & (page - 1);
    if (bytes < head + page) return;
    SLAB_EXPOSE(start, bytes); /* mem_forget may have to write */
    mem_forget(start + head, (bytes - head) & ~(page - 1));
    SLAB_POISON(start, bytes);
}

/* One run, of the chunk that has the longest. A huge page is neither split nor released for a few units. */
static void release_run(struct slab_pool *pool) {
    struct slab_chunk *chunk = NULL;
    unsigned run = pool->due_units >= SLAB_CHUNK_UNITS / 2 ? SLAB_WHOLE_CHUNK : SLAB_UNITS_MAX;
    for (; chunk == NULL && run > 0; run--)
        chunk = first_chunk(pool, SLAB_RESIDENT, run);
    if (chunk == NULL) {
        pool->due_units = 0;
        return;
    }
    slab_unit_set idle = chunk->free[SLAB_RESIDENT];
    unsigned first = lowest_unit(idle), units = SLAB_CHUNK_UNITS;
    if (idle != ALL_UNITS) units = lowest_unit(~(idle >> first));
    if (idle != ALL_UNITS && units > pool->due_units) units = (unsigned)pool->due_units;
    forget_pages(chunk_start(chunk) + first * SLAB_UNIT, units * SLAB_UNIT);
    set_free(pool, chunk, SLAB_RESIDENT, idle & ~run_of(first, units));
    set_free(pool, chunk, SLAB_ABSENT, chunk->free[SLAB_ABSENT] | run_of(first, units));
    take_idle(pool, units);
    if (chunk->free[SLAB_ABSENT] == ALL_UNITS) drop_region_if_unused(pool, slab_region_of(chunk));
}

bool slab_pool_needs_upkeep(const struct slab_pool *pool) {
    return pool->due_units > 0 || pool->collecting || __atomic_load_n(&pool->remote, __ATOMIC_RELAXED);
}

bool slab_pool_upkeep_step(struct slab_pool *pool) {
    bool collected = slab_collect(pool, COLLECT_SLABS);
    if (pool->due_units == 0) return collected;
    release_run(pool);
    return true;
}
