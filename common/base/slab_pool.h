/* The slabs of one server, and their upkeep: returning unused memory, preparing fresh memory, evacuation.
 *
 * A pool serves the thread that has entered an account which names it (mem_account.slabs). All functions here
 * are for that thread. Each step takes some microseconds, or one system call. */
#ifndef TORC_BASE_SLAB_POOL_H
#define TORC_BASE_SLAB_POOL_H

#include <stddef.h>
#include <stdint.h>

struct slab_pool;

/* The pool's own memory is not charged. */
struct slab_pool *slab_pool_create(void);
/* All objects must have been freed, and no chunk may be in preparation. */
void slab_pool_destroy(struct slab_pool **pool);

/* In bytes. */
struct slab_usage {
    size_t allocated;   /* objects, including those freed by other threads since the last upkeep */
    size_t active;      /* slabs */
    size_t idle;        /* resident, but in no slab */
    size_t reclaimable; /* of the slabs: what moving their objects together would free */
};
void slab_pool_usage(const struct slab_pool *pool, struct slab_usage *out);
size_t slab_pool_active_bytes(const struct slab_pool *pool); /* cheap enough for each turn */

/* --- returning memory to the system --- */

/* Call once per second. Memory that has been idle since the last call becomes due for release. */
void slab_pool_age(struct slab_pool *pool);
/* Makes all idle memory due for release. */
void slab_pool_purge(struct slab_pool *pool);
/* Takes back some objects that other threads have freed, or releases some memory that is due. False if there
 * was nothing to do. */
bool slab_pool_upkeep_step(struct slab_pool *pool);
bool slab_pool_needs_upkeep(const struct slab_pool *pool);

/* --- fresh memory in huge pages, ahead of need --- */

/* The pool will grow by at most so many bytes, and prepares no more than that. At first there is no bound. */
void slab_pool_set_room(struct slab_pool *pool, size_t bytes);
bool slab_pool_has_room(const struct slab_pool *pool, size_t bytes);
/* True if the pool is growing and is short of resident memory. */
bool slab_pool_wants_chunks(const struct slab_pool *pool);
/* Returns MEM_HUGE_PAGE bytes for a helper thread to pass to mem_make_huge; NULL if no more are wanted. */
void *slab_pool_prepare_begin(struct slab_pool *pool);
void slab_pool_prepare_end(struct slab_pool *pool, void *chunk);

/* --- evacuation: plan, call slab_move for all objects that can be reached, end --- */

struct slab_evacuation {
    size_t planned, emptied; /* slabs of the latest evacuation */
    uint64_t hits, misses;   /* calls of slab_move that moved an object, and that did not, in all */
};
const struct slab_evacuation *slab_pool_evacuation(const struct slab_pool *pool);

void slab_pool_plan_begin(struct slab_pool *pool);
/* Chooses some sparse slabs for evacuation. They get no new objects. False when the plan is complete. */
bool slab_pool_plan_step(struct slab_pool *pool);
/* Puts some slabs that were not emptied back to use. False when none is left. May follow an unfinished
 * plan. */
bool slab_pool_end_step(struct slab_pool *pool);

/* Runs `work` on a helper thread. The objects that it frees go back to their pool slab by slab, by the time
 * this returns, which saves an atomic operation for each. */
void slab_batch_frees(void (*work)(void *arg), void *arg);

#endif
