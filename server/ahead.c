/* Tables announce the next huge page, the heap and the slabs say that they want some; a helper touches them.
 *
 *      table_insert ─► segvec_push ─► mem_expect ─► ahead: job ─► helper: mem_populate
 *      each turn:            heap_wants_pages ────► ahead: job ─► helper: heap_prepare_pages
 *                      slab_pool_wants_chunks ────► ahead: job ─► helper: mem_make_huge
 *
 * A table of millions of keys takes a huge page each 160,000 insertions, its keys and values one each 30,000.
 * Where the hypervisor has to find the memory first, the touch takes 4 to 6 ms: on the data thread that would
 * be a turn by itself. */
#include "server/ahead.h"
#include "common/base/list.h"

struct touch {
    struct io_job job;
    void *ptr;
    size_t size;
};

static void touch_work(struct io_job *job) {
    struct touch *t = LIST_OWNER(job, struct touch, job);
    mem_populate(t->ptr, t->size);
}

static void touch_done(struct io_job *job) {
    struct touch *t = LIST_OWNER(job, struct touch, job);
    mem_free_sized(t, sizeof(*t));
}

static void populate(struct mem_ahead *hook, void *ptr, size_t size) {
    struct ahead *ahead = LIST_OWNER(hook, struct ahead, hook);
    struct touch *t = mem_alloc(sizeof(*t));
    t->ptr = ptr;
    t->size = size;
    io_job_submit(ahead->io, &t->job, IO_LANE_CPU, touch_work, touch_done);
}

static void heap_work(struct io_job *job) {
    heap_prepare_pages();
}

static void heap_done(struct io_job *job) {
    LIST_OWNER(job, struct ahead, heap_job)->heap_busy = false;
}

static void ahead_feed_heap(struct ahead *ahead) {
    if (ahead->io == NULL || ahead->heap_busy) return;
    ahead->heap_busy = true;
    io_job_submit(ahead->io, &ahead->heap_job, IO_LANE_CPU, heap_work, heap_done);
}

static void slabs_work(struct io_job *job) {
    const struct ahead *ahead = LIST_OWNER(job, struct ahead, slab_job);
    for (unsigned i = 0; i < ahead->chunk_count; i++)
        mem_make_huge(ahead->chunks[i]);
}

static void slabs_done(struct io_job *job) {
    struct ahead *ahead = LIST_OWNER(job, struct ahead, slab_job);
    while (ahead->chunk_count)
        slab_pool_prepare_end(ahead->slabs, ahead->chunks[--ahead->chunk_count]);
}

static void ahead_feed_slabs(struct ahead *ahead) {
    if (ahead->io == NULL || ahead->chunk_count) return;
    void *chunk;
    while (ahead->chunk_count < AHEAD_CHUNKS && (chunk = slab_pool_prepare_begin(ahead->slabs)))
        ahead->chunks[ahead->chunk_count++] = chunk;
    if (ahead->chunk_count) io_job_submit(ahead->io, &ahead->slab_job, IO_LANE_CPU, slabs_work, slabs_done);
}

bool ahead_init(struct ahead *ahead, struct mem_account *account, struct io *io) {
    *ahead = (struct ahead){.hook = {populate}, .account = account, .io = io, .slabs = account->slabs};
    account->ahead = &ahead->hook;
    return heap_grow_ahead();
}

void ahead_deinit(void *self) {
    struct ahead *ahead = self;
    if (ahead->account && ahead->account->ahead == &ahead->hook) ahead->account->ahead = NULL;
    ahead->io = NULL;
}

/* --- the module --- */

static void feed(void *self, struct loop *loop) {
    struct ahead *ahead = self;
    if (heap_wants_pages()) ahead_feed_heap(ahead);
    if (ahead->slabs && slab_pool_wants_chunks(ahead->slabs)) ahead_feed_slabs(ahead);
}

const struct module ahead_module = {.step[STAGE_BEGIN] = feed, .stop_begins = ahead_deinit};
