/* A queue of detached things, and one job at a time that eats from its head.
 *
 *      take ──► [dead] [dead] [dead] ──► job: up to JOB_BUDGET frees on a helper ──► done: merge, submit
 * again
 *
 * While a job is out, the first members of the queue are the helper's; the loop only appends. Small budgets
 * keep used_memory honest while ten million keys go, since a job's frees are charged when it comes back. */
#include "server/keyspace/reaper.h"
#include "common/base/list.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/base/slab_pool.h"
#include "common/io/io_job.h"
#include "server/keyspace/database.h"
#include "server/memory/budget/budget.h"
#include "server/value/value.h"

#define BYTES_SAMPLES 16
#define JOB_BUDGET    100000 /* a few milliseconds of freeing */
#define JOB_TABLES    64     /* the table of one slot usually costs less to free than to hand over */
#define BUCKETS_STEP  ((size_t)8 << 20)

struct dead {
    struct link link;
    struct entry *entry; /* what is left of an entry, or NULL: */
    struct keytable table;
    size_t table_cursor, entry_bytes; /* of the table: where it was freed up to; what an entry takes */
    size_t objects;                   /* how many it counted as when it was taken */
    size_t bytes;                     /* what it still takes, estimated; of an entry, as it was then */
};

struct reaper {
    struct io *io;
    struct memory_budget *memory;
    struct link queue;
    struct io_job job;
    struct dead *eaten[JOB_TABLES]; /* the helper's while the job is out: one entry, or tables */
    unsigned eaten_count, finished_count;
    bool job_out;
    size_t pending, pending_bytes, freed;
};

static void submit(struct reaper *reaper);

struct reaper *reaper_create(struct io *io, struct memory_budget *memory) {
    struct reaper *reaper = mem_zalloc(sizeof(*reaper));
    reaper->io = io;
    reaper->memory = memory;
    list_init(&reaper->queue);
    return reaper;
}

static void set_bytes(struct reaper *reaper, struct dead *dead, size_t bytes) {
    reaper->pending_bytes += bytes - dead->bytes;
    budget_book(reaper->memory, ACCOUNT_GARBAGE, &dead->bytes, bytes);
}

/* A table takes less after each piece. */
static void weigh(struct reaper *reaper, struct dead *dead) {
    if (dead->entry == NULL) set_bytes(reaper, dead, keytable_bytes(&dead->table, dead->entry_bytes));
}

static void eat_item(void *arg, void *item) {
    struct entry *entry = item;
    size_t plenty = SIZE_MAX;
    bool gone = value_free_step(entry, &plenty);
    must(gone);
}

/* Frees up to *budget allocations of it; true when it is gone, but for the struct itself. */
static bool eat(struct dead *dead, size_t *budget) {
    if (dead->entry) return value_free_step(dead->entry, budget);
    struct table *t = &dead->table.table;
    size_t before = t->count;
    bool empty = table_drain(t, &dead->table_cursor, *budget, eat_item, NULL);
    size_t took = before - t->count;
    *budget = took < *budget ? *budget - took : 0;
    /* In pieces, given back page by page: unmapping all at once would hold up the page faults of the loop. */
    if (!empty || !table_deinit_step(t, BUCKETS_STEP)) return false;
    keytable_deinit_deadlines(&dead->table);
    return true;
}

static void bury(struct reaper *reaper, struct dead *dead) {
    list_remove(&dead->link);
    reaper->pending -= dead->objects;
    set_bytes(reaper, dead, 0);
    reaper->freed += dead->objects;
    mem_free_sized(dead, sizeof(*dead));
}

static void eat_head(void *arg) {
    struct reaper *reaper = arg;
    size_t budget = JOB_BUDGET;
    unsigned count = 0;
    while (count < reaper->eaten_count && budget && eat(reaper->eaten[count], &budget))
        count++;
    reaper->finished_count = count;
}

static void job_work(struct io_job *job) {
    slab_batch_frees(eat_head, LIST_OWNER(job, struct reaper, job));
}

static void job_done(struct io_job *job) {
    struct reaper *reaper = LIST_OWNER(job, struct reaper, job);
    reaper->job_out = false;
    for (unsigned i = 0; i < reaper->finished_count; i++)
        bury(reaper, reaper->eaten[i]);
    if (reaper->finished_count < reaper->eaten_count) weigh(reaper, reaper->eaten[reaper->finished_count]);
    submit(reaper);
}

static void submit(struct reaper *reaper) {
    if (reaper->io == NULL || reaper->job_out || list_empty(&reaper->queue)) return;
    unsigned count = 0;
    for (struct link *at = reaper->queue.next; at != &reaper->queue && count < JOB_TABLES; at = at->next) {
        struct dead *dead = LIST_OWNER(at, struct dead, link);
        if (count == 0 || dead->entry == NULL) reaper->eaten[count++] = dead;
        if (dead->entry) break;
    }
    reaper->eaten_count = count;
    reaper->job_out = true;
    io_job_submit(reaper->io, &reaper->job, IO_LANE_CPU, job_work, job_done);
}

static void queue(struct reaper *reaper, struct dead *dead) {
    reaper->pending += dead->objects;
    list_append(&reaper->queue, &dead->link);
    submit(reaper);
}

void reaper_take_entry(struct reaper *reaper, struct entry *entry) {
    struct dead *dead = mem_zalloc(sizeof(*dead));
    dead->entry = entry;
    set_bytes(reaper, dead, value_memory(entry, BYTES_SAMPLES));
    dead->objects = 1;
    queue(reaper, dead);
}

void reaper_dispose(struct reaper *reaper, struct entry *entry) {
    size_t effort = value_effort(entry);
    if (effort >= REAPER_EFFORT_MIN &&
        (entry_type(entry) != VALUE_STRING || effort >= REAPER_STRING_EFFORT_MIN))
        reaper_take_entry(reaper, entry);
    else
        value_free(entry);
}

void reaper_take_table(struct reaper *reaper, const struct keytable *kt, size_t entry_bytes) {
    struct dead *dead = mem_zalloc(sizeof(*dead));
    dead->table = *kt;
    dead->entry_bytes = entry_bytes;
    dead->objects = kt->table.count;
    weigh(reaper, dead);
    queue(reaper, dead);
}

static void eat_here(struct reaper *reaper, size_t budget) {
    while (budget && !list_empty(&reaper->queue)) {
        struct dead *dead = LIST_OWNER(reaper->queue.next, struct dead, link);
        if (eat(dead, &budget))
            bury(reaper, dead);
        else
            weigh(reaper, dead);
    }
}

bool reaper_step(struct reaper *reaper, size_t budget) {
    if (reaper->io) return true; /* the helpers' work */
    eat_here(reaper, budget);
    return list_empty(&reaper->queue);
}

void reaper_destroy(struct reaper **reaper) {
    must(!(*reaper)->job_out);
    eat_here(*reaper, SIZE_MAX);
    mem_free_sized(*reaper, sizeof(**reaper));
    *reaper = NULL;
}

bool reaper_due(const struct reaper *reaper) {
    return reaper->io == NULL && !list_empty(&reaper->queue);
}

size_t reaper_pending(const struct reaper *reaper) {
    return reaper->pending;
}

size_t reaper_pending_bytes(const struct reaper *reaper) {
    return reaper->pending_bytes;
}

size_t reaper_freed(const struct reaper *reaper) {
    return reaper->freed;
}
