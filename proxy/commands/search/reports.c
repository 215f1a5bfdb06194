/* Even a command that any shard could answer goes to all, because that finds and repairs a shard with old
 * definitions. */
#include "proxy/commands/search/reports.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/resp/resp_reply.h"
#include "common/search/spelling.h"
#include "proxy/commands/search/index_info.h"

/* Removes the first token. */
static void advance(struct slice *rest) {
    const char *end = rest->ptr + rest->len;
    struct resp_token token;
    rest->len = resp_token_next(&rest->ptr, end, &token) ? (size_t)(end - rest->ptr) : 0;
}

/* Each reply is sorted. */
static void merge_tags(struct resp_writer *out, struct slice *replies, size_t count) {
    struct resp_deferred head = resp_deferred(out);
    struct slice last = {0};
    size_t tags = 0;
    for (size_t i = 0; i < count; i++)
        advance(&replies[i]);
    for (;;) {
        struct slice *from = NULL, least = {0};
        for (size_t i = 0; i < count; i++) {
            struct slice tag = resp_first_token(replies[i]).text;
            if (replies[i].len == 0 || (from && slice_cmp(tag, least) >= 0)) continue;
            from = &replies[i];
            least = tag;
        }
        if (from == NULL) break;
        advance(from);
        if (tags && slice_eq(least, last)) continue;
        resp_bulk_slice(out, least);
        last = least;
        tags++;
    }
    resp_deferred_fill(out, head, RESP_SET, tags);
}

static void merge_spelling(struct resp_writer *out, struct slice *replies, size_t count) {
    for (size_t i = 0; i < count; i++)
        replies[i] = resp_first_token(replies[i]).text;
    if (!search_spelling_reply(out, replies, count)) resp_error(out, SEARCH_JOB_MISFIT);
}

static void on_replies(struct search_job *job) {
    if (search_job_handle_error(job)) return;
    struct resp_writer *out = search_job_writer(job);
    struct slice *replies = mem_alloc(job->part_count * sizeof(*replies));
    for (unsigned i = 0; i < job->part_count; i++)
        replies[i] = buf_slice(&job->parts[i].reply);
    switch (job->spec->id) {
    case CMD_FT_INFO: search_index_info_merge(out, replies, job->part_count); break;
    case CMD_FT_TAGVALS: merge_tags(out, replies, job->part_count); break;
    case CMD_FT_SPELLCHECK: merge_spelling(out, replies, job->part_count); break;
    default: resp_raw(out, replies[0].ptr, replies[0].len);
    }
    mem_free(replies);
    search_job_finish(job);
}

static void begin(struct search_job *job) {
    struct search_message message = {.carries = true};
    if (job->spec->id == CMD_FT_SPELLCHECK) message.suffix = "FULLSCOREINFO";
    search_job_ask_all(job, message, on_replies);
}

/* One shard has the cursor. A read advances it, and so is never repeated. */
static void on_cursor_replies(struct search_job *job) {
    struct slice best = buf_slice(&job->parts[0].reply);
    for (unsigned i = 1; i < job->part_count; i++)
        if (!merge_is_error(&job->parts[i].reply) || resp_is_error(best, ERROR_NO_CURSOR))
            best = buf_slice(&job->parts[i].reply);
    search_job_reply(job, best);
}

void search_reports_start(struct search_job *job) {
    unsigned id = job->spec->id;
    if (job->spec->parent == CMD_FT_CURSOR) {
        search_job_ask(job, TOPOLOGY_NONE, (struct search_message){.carries = true}, on_cursor_replies);
        return;
    }
    if (id != CMD_FT__LIST && id != CMD_FT_DICTDUMP && job->spec->parent != CMD_FT_CONFIG)
        job->index = job->argv[1];
    job->may_block = id == CMD_FT_TAGVALS || id == CMD_FT_SPELLCHECK;
    job->begin = begin;
    begin(job);
}
