/* For tests of compaction: a plan that moves everything. */
#ifndef TORC_TEST_EVACUATE_H
#define TORC_TEST_EVACUATE_H

#include "common/base/slab_pool.h"

/* Ends the evacuation under way, and begins one of all slabs, full or not. */
void evacuate_all(struct slab_pool *pool);

#endif
