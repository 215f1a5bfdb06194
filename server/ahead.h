/* Memory made present by helper threads before the loop needs it: see mem_expect in common/base/mem.h and
 * common/base/heap.h. */
#ifndef TORC_AHEAD_H
#define TORC_AHEAD_H

#include "common/base/heap.h"
#include "common/base/mem.h"
#include "common/base/slab_pool.h"
#include "common/io/io_job.h"
#include "server/module/module.h"

#define AHEAD_CHUNKS 2 /* of one job */

struct ahead {
    struct mem_ahead hook;
    struct mem_account *account; /* borrowed; NULL: off */
    struct io *io;               /* the same */
    struct io_job heap_job;
    bool heap_busy;
    struct slab_pool *slabs; /* borrowed; NULL: off */
    struct io_job slab_job;
    void *chunks[AHEAD_CHUNKS]; /* that the job prepares */
    unsigned chunk_count;
};

/* From now on what `account` (borrowed) is told to expect is populated by jobs on `io` (borrowed), and so is
 * what its slabs and the heap of the calling thread grow into. False: not the latter, since the allocator was
 * told otherwise. */
bool ahead_init(struct ahead *ahead, struct mem_account *account, struct io *io);
/* A job under way needs `ahead` until it is done. */
void ahead_deinit(void *self);

extern const struct module ahead_module; /* self: the struct ahead */

#endif
