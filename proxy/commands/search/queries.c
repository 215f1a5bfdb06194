/*      all: the query ─┬─ WOULDBLOCK ─► again, on private connections
 *                      ├─ statistics ─► again, with those of all shards
 *                      └─ parts ─► merged in slices ─┬─► the reply
 *                                                    └─► one shard opens a cursor over the rows
 *
 * The shards judge the arguments first, so that errors are those of one server. */
#include "proxy/commands/search/queries.h"
#include "common/base/mem.h"
#include "common/resp/resp_reply.h"
#include "common/search/pipeline.h"
#include "common/search/profile.h"
#include "common/sites/confinement.h"

#define SLICE_US 1000

struct query {
    struct buf statistics; /* those of all shards, joined; empty in the first round */
    struct search_request *request;
    enum search_profile profile;
    struct search_pipeline *merger; /* borrows the job's parts */
    uint16_t cursor_shard;
};

static void reset(struct query *q) {
    search_pipeline_destroy(&q->merger);
    search_request_destroy(&q->request);
    buf_deinit(&q->statistics);
}

static void release(struct search_job *job) {
    reset(job->state);
    mem_free(job->state);
}

/* An element of a reply that is an array. */
static struct slice element_of(const struct merge_part *part, unsigned index) {
    struct slice element = {0};
    for (unsigned i = 0; i <= index; i++)
        if (!resp_next_element(buf_slice(&part->reply), &element)) return SLICE("*0\r\n");
    return element;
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
        if (site == NULL || !search_pipeline_part_has_rows(q->merger, part)) continue;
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
    struct resp_writer *out = search_job_writer(job);
    struct buf rows = {0};
    search_pipeline_reply(q->merger, out, NULL, 0);
    resp_writer_move(out, &rows);
    reset(q);

    const struct slice words[] = {SLICE("_FT.PARTIAL"), SLICE("CURSOR"),
                                  resp_first_token(buf_slice(&rows)).text};
    search_job_ask(job, q->cursor_shard, (struct search_message){.words = words, .count = 3, .carries = true},
                   on_cursor_opened);
    buf_deinit(&rows);
}

static void reply(struct search_job *job, struct query *q, bool has_profile) {
    struct resp_writer *out = search_job_writer(job);
    if (has_profile) search_profile_begin(out);
    search_pipeline_reply(q->merger, out, NULL, io_now_us(job->thread->io) - job->begun_us);
    if (has_profile) {
        search_profile_shards(out, job->part_count);
        for (unsigned i = 0; i < job->part_count; i++) {
            struct slice profile = element_of(&job->parts[i], 1);
            resp_raw(out, profile.ptr, profile.len);
        }
        search_profile_end(out);
    }
    search_job_finish(job);
}

static void merge_slice(struct search_job *job) {
    struct query *q = job->state;
    struct budget budget = budget_for(strcmp(io_engine_name(job->thread->io), "sim") != 0, SLICE_US);
    enum search_pipeline_status status = search_pipeline_step(q->merger, &budget);
    if (status == SEARCH_PIPELINE_AGAIN && retry_is_over(job->thread, job->begun_us)) {
        search_job_fail(job,
                        "Timeout limit was reached: the query took longer than the proxy's request-timeout");
    } else if (status == SEARCH_PIPELINE_AGAIN) {
        search_job_yield(job, merge_slice);
    } else if (status == SEARCH_PIPELINE_DONE && q->request->cursor.enabled) {
        open_cursor(job, q);
    } else {
        reply(job, q, status == SEARCH_PIPELINE_DONE && q->profile);
    }
}

static void merge(struct search_job *job) {
    struct query *q = job->state;
    struct resp_writer *out = search_job_writer(job);
    struct search_pipeline_options options = {
        .pool = out->pool, .proto = out->proto, .seed = thread_random(job->thread)};
    struct buf error = {0};
    q->request =
        search_profile_parse(job->spec->id, job->argv + 1, (size_t)job->argc - 1, &q->profile, &error);
    struct slice *parts = mem_alloc(job->part_count * sizeof(*parts));
    for (unsigned i = 0; i < job->part_count; i++)
        parts[i] =
            resp_first_token(q->profile ? element_of(&job->parts[i], 0) : buf_slice(&job->parts[i].reply))
                .text;
    if (q->request)
        q->merger = search_pipeline_create_merger(q->request, parts, job->part_count, &options, &error);
    mem_free(parts);
    if (q->merger && (!q->request->cursor.enabled || choose_cursor_shard(job, q, &error)))
        merge_slice(job);
    else
        search_job_fail(job, buf_cstr(&error));
    buf_deinit(&error);
}

/* --- asking --- */

static void on_parts(struct search_job *job);

static void ask(struct search_job *job) {
    const struct query *q = job->state;
    const struct slice words[] = {SLICE("_FT.PARTIAL"), job->may_block ? SLICE("LONG") : SLICE("SHORT"),
                                  q->statistics.len ? buf_slice(&q->statistics) : SLICE("")};
    search_job_ask_all(job, (struct search_message){.words = words, .count = 3, .carries = true}, on_parts);
}

static bool has_statistics(const struct merge_part *part) {
    struct resp_token head = resp_first_token(buf_slice(&part->reply));
    return head.type == '*' && head.count == 1;
}

static void ask_with_statistics(struct search_job *job) {
    struct query *q = job->state;
    for (unsigned i = 0; i < job->part_count; i++)
        buf_append_slice(&q->statistics, resp_first_token(element_of(&job->parts[i], 0)).text);
    if (q->statistics.len)
        ask(job);
    else
        search_job_fail(job, SEARCH_JOB_MISFIT);
}

static void on_parts(struct search_job *job) {
    const struct query *q = job->state;
    if (!job->may_block && resp_is_error(search_job_error(job), ERROR_WOULDBLOCK)) {
        job->may_block = true;
        ask(job);
        return;
    }
    if (search_job_handle_error(job)) return;
    unsigned with_statistics = 0;
    for (unsigned i = 0; i < job->part_count; i++)
        with_statistics += has_statistics(&job->parts[i]);
    if (with_statistics == 0)
        merge(job);
    else if (with_statistics == job->part_count && q->statistics.len == 0)
        ask_with_statistics(job);
    else
        search_job_fail(job, SEARCH_JOB_MISFIT);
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
