/* The structures of a slab pool. Internal to slab*.c and their tests.
 *
 *      region, 64 MiB, aligned   │ header │ chunk 1 │ chunk 2 │ … │ chunk 31 │
 *      chunk, one huge page      │ 128 units of 16 KiB                       │
 *      slab, 1 to 16 units       │ object │ object │ … │ tail │
 *
 * The header has a descriptor for each unit, so an object's address leads to its slab by arithmetic. The
 * descriptors take 0.3 % of the memory that they describe. */
#ifndef TORC_BASE_SLAB_INT_H
#define TORC_BASE_SLAB_INT_H

#include "common/base/list.h"
#include "common/base/slab.h"
#include "common/base/slab_pool.h"

#define SLAB_UNIT             ((size_t)16 << 10)
#define SLAB_UNITS_MAX        16
#define SLAB_REGION           ((size_t)64 << 20)
#define SLAB_CHUNK_UNITS      (MEM_HUGE_PAGE / SLAB_UNIT)
#define SLAB_REGION_CHUNKS    (SLAB_REGION / MEM_HUGE_PAGE)
#define SLAB_GRAIN            4 /* bytes; divides the size of each class */
#define SLAB_CLASSES          (496 + SLAB_TIGHT_MAX / 8)
#define SLAB_SMALL_CLASS      ((size_t)1 << 20) /* bytes */
#define SLAB_SHORT_TAIL_SHARE 32                /* a short slab may waste this share of itself */
#define SLAB_LONG_TAIL_SHARE  256
#define SLAB_WHOLE_CHUNK      (SLAB_UNITS_MAX + 1) /* the last of the lists by run length */

#ifdef TORC_SANITIZED
#include <sanitizer/asan_interface.h>
#define SLAB_REDZONE           16   /* poisoned bytes after each object */
#define SLAB_QUARANTINE        4096 /* freed objects that wait before they are reused */
#define SLAB_POISON(ptr, size) __asan_poison_memory_region(ptr, size)
#define SLAB_EXPOSE(ptr, size) __asan_unpoison_memory_region(ptr, size)
#else
#define SLAB_REDZONE           0
#define SLAB_POISON(ptr, size) ((void)0)
#define SLAB_EXPOSE(ptr, size) ((void)0)
#endif

enum slab_state {
    SLAB_NONE,       /* a free unit, or not the first of its slab */
    SLAB_CURRENT,    /* its class allocates from it */
    SLAB_FULL,       /* in no list */
    SLAB_PARTIAL,    /* in its class's `partial` */
    SLAB_EVACUATING, /* in the pool's `evacuating` */
};

/* Free objects are chained by their positions: 1 + offset in the slab / SLAB_GRAIN, or 0 at the end. */
struct slab {
    struct link link;
    struct slab *next_remote; /* in the pool's `remote` or `collecting`, while `remote` is not 0 */
    uint64_t remote;          /* atomic; objects freed by other threads: count << 32 | last << 16 | first */
    uint32_t pool_id;
    uint16_t size_class;
    uint16_t first_free;
    uint16_t used, capacity; /* objects */
    uint16_t carved;         /* objects that were ever handed out; the rest was never touched */
    uint8_t state : 3, units : 5;
    uint8_t back; /* in each unit's descriptor: the distance to the slab's first unit */
};
static_assert(sizeof(struct slab) == 48, "there is one for each 16 KiB");

enum slab_residence { SLAB_RESIDENT, SLAB_ABSENT, SLAB_RESIDENCES };
typedef unsigned __int128 slab_unit_set;
static_assert(SLAB_CHUNK_UNITS == 128, "one bit for each unit of a chunk");

struct slab_chunk {
    slab_unit_set free[SLAB_RESIDENCES];
    struct link link[SLAB_RESIDENCES]; /* in the pool's `runs` */
};

struct slab_region {
    struct slab_pool *pool;
    struct link link;
    struct slab_chunk chunks[SLAB_REGION_CHUNKS]; /* the first is this header and has no free unit */
    struct slab slabs[SLAB_REGION / SLAB_UNIT];
};

struct slab_class {
    void *recent;         /* the object freed last, which still counts as used in its slab; or NULL */
    struct slab *current; /* never NULL; the pool's `no_slab` if there is none */
    char *current_start;
    size_t used, capacity;           /* objects, in all its slabs */
    uint32_t size;                   /* of an object */
    uint8_t units_short, units_long; /* of slabs that waste little at their tail, and very little */
    uint16_t host_used_max; /* the class gets its own slabs once its host (slab.c) has this many objects */
    struct link partial;
    size_t excess; /* while planning: free places that may still be given up */
};

struct slab_pool {
    uint32_t id;
    bool wants_chunks;
    struct slab_class classes[SLAB_CLASSES];
    struct slab no_slab; /* has no capacity */

    struct link regions; /* the newest first */
    /* Chunks by their longest run of free units: 1 to SLAB_UNITS_MAX or more, then SLAB_WHOLE_CHUNK. */
    struct link runs[SLAB_RESIDENCES][SLAB_WHOLE_CHUNK + 1];
    size_t active_units, idle_units, preparing_units;
    size_t active_units_aged; /* at the last slab_pool_age */
    size_t idle_units_min;    /* since then */
    size_t room_units;        /* see slab_pool_set_room */
    size_t due_units;         /* idle ones to release */

    struct slab_evacuation evacuation;
    struct link evacuating;
    struct slab_region *plan_region; /* the plan's next chunk; NULL: it is complete */
    unsigned plan_chunk;

    struct slab *collecting; /* taken from `remote`, and not collected yet */
    struct slab *remote;     /* atomic; a stack of slabs with objects that other threads have freed */
#ifdef TORC_SANITIZED
    void *quarantine[SLAB_QUARANTINE];
    unsigned quarantine_next;
#endif
};

/* Of an object, a descriptor or a chunk's structure. */
static inline struct slab_region *slab_region_of(const void *ptr) {
    return (struct slab_region *)((uintptr_t)ptr & ~(SLAB_REGION - 1));
}
static inline struct slab *slab_of(const void *object) {
    struct slab *unit = &slab_region_of(object)->slabs[((uintptr_t)object & (SLAB_REGION - 1)) / SLAB_UNIT];
    return unit - unit->back;
}
static inline char *slab_start(const struct slab *slab) {
    struct slab_region *region = slab_region_of(slab);
    return (char *)region + (size_t)(slab - region->slabs) * SLAB_UNIT;
}
static inline size_t slab_stride(const struct slab_class *c) {
    return SLAB_REDZONE ? slab_good_size(c->size) + SLAB_REDZONE : c->size; /* ASan poisons by 8 bytes */
}

/* The length of the class's next slab. A class with few objects has short slabs, since the unused part of its
 * last slab costs more than their tails. */
static inline unsigned slab_preferred_units(const struct slab_class *c) {
    return c->used * c->size < SLAB_SMALL_CLASS ? c->units_short : c->units_long;
}

/* --- slab.c --- */
void slab_classes_init(struct slab_pool *pool);
/* Takes back the objects that other threads freed in up to `budget` slabs; false if there were none. */
bool slab_collect(struct slab_pool *pool, size_t budget);
/* Puts recent and quarantined objects back, and gives up current slabs that are empty. */
void slab_flush(struct slab_pool *pool);

/* --- slab_space.c --- */
/* Returns the descriptor of a new run of units for this class, with `units` and `back` set. */
struct slab *slab_space_take(struct slab_pool *pool, const struct slab_class *c);
void slab_space_return(struct slab_pool *pool, struct slab *slab);

/* --- slab_evacuate.c --- */
/* Before a region is unmapped. */
void slab_plan_leave_region(struct slab_pool *pool, const struct slab_region *region);

#endif
