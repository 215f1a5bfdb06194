/* See evacuate.h. */
#include "tests/unit/support/evacuate.h"
#include "common/base/slab_int.h"

static void evacuate(struct slab_pool *pool, struct slab *slab) {
    if (slab->state == SLAB_PARTIAL) list_remove(&slab->link);
    if (slab->state == SLAB_CURRENT) pool->classes[slab->size_class].current = &pool->no_slab;
    slab->state = SLAB_EVACUATING;
    list_append(&pool->evacuating, &slab->link);
    pool->evacuation.planned++;
}

void evacuate_all(struct slab_pool *pool) {
    while (slab_pool_end_step(pool)) {
    }
    slab_pool_plan_begin(pool);
    LIST_FOR(at, next, &pool->regions) {
        struct slab_region *region = LIST_OWNER(at, struct slab_region, link);
        for (size_t i = 0; i < SLAB_REGION / SLAB_UNIT; i++)
            if (region->slabs[i].state != SLAB_NONE) evacuate(pool, &region->slabs[i]);
    }
}
