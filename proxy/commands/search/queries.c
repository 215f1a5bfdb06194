/*      all: the query ─┬─ WOULDBLOCK ─► again, on private connections
 *                      ├─ statistics ─► again, with those of all shards
 *                      └─ parts ─► merged in slices ─┬─► the reply
 *                                                    └─► one shard opens a cursor over the rows
 *
 * The shards judge the arguments first, so that errors are those of one server. */
#include "proxy/commands/search/queries.h"
#include "common/base/mem.h"
#include "common/resp/resp_reply.h"
#include "common/search/merge.h"
#include "common/sites/confinement.h"

#define SLICE_US 1000

struct query {
    struct search_merge merge; /* borrows the job's parts */
    uint16_t cursor_shard;
};

static void reset(struct query *q) {
    search_merge_deinit(&q->merge);
}

static void release(struct search_job *job) {
    reset(job->state);
    mem_free(job->state);
}

/* --- merging --- */

/* Any shard will do, unless the index covers confined keys. False: see `error`. */
static bool choose_cursor_shard(const struct search_job *job, struct query *q, struct buf *error) {
    unsigned start = (unsigned)(thread_random(job->thread) % job->part_count), chosen = start;
    const char *needed = NULL;
    for (unsigned i = 0; i < job->part_count; i++) {
        unsigned part = (start + i) % job->part_count;
        const char *site = search_job_confining_site(job, part);
        if (site && needed == NULL) chosen = part;
        if (site == NULL || !search_pipeline_part_has_rows(q->merge.pipeline, part)) continue;
        if (needed && strcmp(needed, site) != 0) {
            buf_printf(error,
                       CONFINEMENT_CODE
                       "No shard can hold this cursor, because some keys of the index must stay in %s "
                       "and others in %s. Use an index for each site, or LIMIT instead of WITHCURSOR",
                       needed, site);
            return false;
        }
        needed = site;
    }
    q->cursor_shard = (uint16_t)job->parts[chosen].first;
    return true;
}

static void on_cursor_opened(struct search_job *job) {
    if (!search_job_handle_error(job)) search_job_reply(job, buf_slice(&job->parts[0].reply));
}

static void open_cursor(struct search_job *job, struct query *q) {
    struct buf rows = {0};
    resp_writer_move(search_job_writer(job), &rows);
    reset(q);

    const struct slice words[] = {SLICE("_FT.PARTIAL"), SLICE("CURSOR"),
                                  resp_first_token(buf_slice(&rows)).text};
    search_job_ask(job, q->cursor_shard, (struct search_message){.words = words, .count = 3, .carries = true},
                   on_cursor_opened);
    buf_deinit(&rows);
}

static void merge_slice(struct search_job *job) {
    struct query *q = job->state;
    struct budget budget = budget_for(strcmp(io_engine_name(job->thread->io), "sim") != 0, SLICE_US);
    enum search_pipeline_status status = search_pipeline_step(q->merge.pipeline, &budget);
    if (status == SEARCH_PIPELINE_AGAIN && retry_is_over(job->thread, job->begun_us)) {
        search_job_fail(job,
                        "Timeout limit was reached: the query took longer than the proxy's request-timeout");
    } else if (status == SEARCH_PIPELINE_AGAIN) {
        search_job_yield(job, merge_slice);
    } else if (search_merge_reply(&q->merge, search_job_writer(job),
                                  io_now_us(job->thread->io) - job->begun_us)) {
        open_cursor(job, q);
    } else {
        search_job_finish(job);
    }
}

/* --- asking --- */

static void on_parts(struct search_job *job);

static void ask(struct search_job *job) {
    const struct query *q = job->state;
    const struct slice words[] = {SLICE("_FT.PARTIAL"), job->may_block ? SLICE("LONG") : SLICE("SHORT"),
                                  q->merge.statistics.len ? buf_slice(&q->merge.statistics) : SLICE("")};
    search_job_ask_all(job, (struct search_message){.words = words, .count = 3, .carries = true}, on_parts);
}

static void merge(struct search_job *job) {
    struct query *q = job->state;
    struct resp_writer *out = search_job_writer(job);
    struct search_pipeline_options options = {
        .pool = out->pool, .proto = out->proto, .seed = thread_random(job->thread)};
    struct command_words words = {.spec = job->spec, .argv = job->argv, .argc = job->argc};
    struct slice *replies = search_job_replies(job);
    enum search_merge_status status =
        search_merge_begin(&q->merge, &words, replies, job->part_count, &options);
    mem_free(replies);
    if (status == SEARCH_MERGE_ASK_AGAIN)
        ask(job);
    else if (status == SEARCH_MERGE_BEGUN &&
             (!q->merge.request->cursor.enabled || choose_cursor_shard(job, q, &q->merge.error)))
        merge_slice(job);
    else
        search_job_fail(job, buf_cstr(&q->merge.error));
}

static void on_parts(struct search_job *job) {
    if (!job->may_block && resp_is_error(search_job_error(job), ERROR_WOULDBLOCK)) {
        job->may_block = true;
        ask(job);
        return;
    }
    if (!search_job_handle_error(job)) merge(job);
}

static void begin(struct search_job *job) {
    reset(job->state);
    ask(job);
}

void search_queries_start(struct search_job *job) {
    job->state = mem_zalloc(sizeof(struct query));
    job->release = release;
    job->begin = begin;
    job->index = job->argv[1];
    begin(job);
}
