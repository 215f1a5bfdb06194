/* The job has its own copies of both shapes, so the query may end and the document may change while it runs.
 */
#include "server/search/shapes/comparer.h"
#include "common/base/hash.h"
#include "common/io/io_job.h"

struct known_verdict {
    uint64_t hash; /* of the document's shape */
    enum search_shape_verdict verdict;
};

struct search_comparer {
    struct io_job job;                  /* first */
    struct search_comparisons *running; /* NULL between two jobs */
    bool is_abandoned;
    struct search_shape_clause clause;
    struct search_shape *own, *asked; /* the clause's; the document's, or NULL */
    enum search_shape_verdict verdict;
    struct buf known;
};

static struct search_shape *copy_of(const struct search_shape *shape) {
    return memcpy(mem_alloc(search_shape_bytes(shape)), shape, search_shape_bytes(shape));
}

static uint64_t hash_of(const struct search_shape *shape) {
    return XXH3_64bits(shape, search_shape_bytes(shape));
}

struct search_comparer *search_comparer_ask(struct search_shape_clause *clause,
                                            const struct search_shape *shape) {
    struct search_comparer *c = clause->comparer;
    if (c == NULL) {
        c = clause->comparer = mem_zalloc(sizeof(*c));
        c->own = copy_of(clause->shape);
        c->clause = (struct search_shape_clause){clause->relation, clause->is_spherical, .shape = c->own};
    }
    must(c->asked == NULL);
    c->asked = copy_of(shape);
    return c;
}

static void compare(struct io_job *job) {
    struct search_comparer *c = (struct search_comparer *)job;
    c->verdict = search_shape_compare(&c->clause, c->asked);
}

static void on_compared(struct io_job *job) {
    struct search_comparer *c = (struct search_comparer *)job;
    c->running->is_busy = false;
    c->running = NULL;
    buf_append(&c->known, &(struct known_verdict){hash_of(c->asked), c->verdict},
               sizeof(struct known_verdict));
    mem_free(c->asked);
    c->asked = NULL;
    if (c->is_abandoned) search_comparer_destroy(&c);
}

bool search_comparer_poll(struct search_comparer *c, struct search_comparisons *all) {
    if (c->asked && !all->is_busy) {
        all->is_busy = true;
        c->running = all;
        io_job_submit(all->io, &c->job, IO_LANE_CPU, compare, on_compared);
    }
    return c->asked == NULL;
}

enum search_shape_verdict search_comparer_verdict(const struct search_comparer *c,
                                                  const struct search_shape *shape) {
    if (c == NULL) return SEARCH_SHAPE_SLOW;
    const struct known_verdict *known = (const void *)c->known.ptr;
    uint64_t hash = hash_of(shape);
    for (size_t i = c->known.len / sizeof(*known); i-- > 0;)
        if (known[i].hash == hash) return known[i].verdict;
    return SEARCH_SHAPE_SLOW;
}

size_t search_comparer_memory(const struct search_comparer *c) {
    return c ? search_shape_bytes(c->own) + (c->asked ? search_shape_bytes(c->asked) : 0) + c->known.cap : 0;
}

void search_comparer_destroy(struct search_comparer **comparer) {
    struct search_comparer *c = *comparer;
    if (c == NULL) return;
    *comparer = NULL;
    c->is_abandoned = true;
    if (c->running) return;
    search_shape_clause_deinit(&c->clause);
    buf_deinit(&c->known);
    mem_free(c->own);
    mem_free(c->asked);
    mem_free(c);
}
