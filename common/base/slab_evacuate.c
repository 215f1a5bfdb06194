/* Choosing the slabs that compaction empties.
 *
 * A class can give up as many places as it has free. The plan goes from the newest chunk to the oldest, and
 * takes each slab that is sparse and that the class can still give up. A slab is sparse if it has at least
 * half as many free places as the average of its class. Sparse slabs hold at least half of the waste, so each
 * evacuation makes progress, and slabs that are nearly full are not copied.
 *
 * Where all slabs are equally sparse, the order moves the objects into the oldest chunks. Those stay huge
 * pages, and the others are released whole. */
#include "common/base/slab_int.h"

#define END_SLABS 64 /* per step */

const struct slab_evacuation *slab_pool_evacuation(const struct slab_pool *pool) {
    return &pool->evacuation;
}

static void plan_region_after(struct slab_pool *pool, const struct link *link) {
    bool last = link->next == &pool->regions;
    pool->plan_region = last ? NULL : LIST_OWNER(link->next, struct slab_region, link);
    pool->plan_chunk = SLAB_REGION_CHUNKS - 1;
}

void slab_plan_leave_region(struct slab_pool *pool, const struct slab_region *region) {
    if (pool->plan_region == region) plan_region_after(pool, &region->link);
}

void slab_pool_plan_begin(struct slab_pool *pool) {
    must(list_empty(&pool->evacuating));
    slab_flush(pool);
    for (unsigned i = 0; i < SLAB_CLASSES; i++)
        pool->classes[i].excess = pool->classes[i].capacity - pool->classes[i].used;
    pool->evacuation.planned = pool->evacuation.emptied = 0;
    plan_region_after(pool, &pool->regions);
}

static bool is_sparse(const struct slab_class *c, const struct slab *slab) {
    return 2 * (size_t)(slab->capacity - slab->used) * c->capacity >=
           (c->capacity - c->used) * slab->capacity;
}

static void consider(struct slab_pool *pool, struct slab *slab) {
    struct slab_class *c = &pool->classes[slab->size_class];
    if (slab->capacity > c->excess || !is_sparse(c, slab)) return;
    c->excess -= slab->capacity;
    slab->state = SLAB_EVACUATING;
    list_remove(&slab->link);
    list_append(&pool->evacuating, &slab->link);
    pool->evacuation.planned++;
}

bool slab_pool_plan_step(struct slab_pool *pool) {
    struct slab_region *region = pool->plan_region;
    if (region == NULL) return false;
    const struct slab_chunk *chunk = &region->chunks[pool->plan_chunk];
    struct slab *slabs = &region->slabs[pool->plan_chunk * SLAB_CHUNK_UNITS];
    bool has_slabs = ~(chunk->free[SLAB_RESIDENT] | chunk->free[SLAB_ABSENT]) != 0;
    for (size_t i = SLAB_CHUNK_UNITS; has_slabs && i-- > 0;)
        if (slabs[i].state == SLAB_PARTIAL) consider(pool, &slabs[i]);
    if (--pool->plan_chunk == 0) plan_region_after(pool, &region->link);
    return pool->plan_region != NULL;
}

bool slab_pool_end_step(struct slab_pool *pool) {
    pool->plan_region = NULL;
    slab_flush(pool); /* freed objects that were kept aside would keep their slabs */
    for (unsigned i = 0; i < END_SLABS && !list_empty(&pool->evacuating); i++) {
        struct slab *slab = LIST_OWNER(pool->evacuating.next, struct slab, link);
        list_remove(&slab->link);
        slab->state = slab->used < slab->capacity ? SLAB_PARTIAL : SLAB_FULL;
        if (slab->state == SLAB_PARTIAL) list_append(&pool->classes[slab->size_class].partial, &slab->link);
    }
    return !list_empty(&pool->evacuating);
}
