/* A query's first slice runs at once. If that is not enough, its session blocks on no key, and each turn of
 * the loop runs one of the blocked queries again. Within MULTI or a script, all slices run in a row. */
#include "server/search/run/runner.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "server/exec/exec.h"
#include "server/keyspace/keyspace.h"
#include "server/keyspace/request/block.h"
#include "server/keyspace/request/working.h"
#include "server/search/catalog/catalog.h"
#include "server/search/run/cursor_client.h"
#include "server/search/run/run.h"
#include "server/search/run/vocabulary.h"

#define POLL_US 1000 /* while every query waits, as for a lock or for memory */

struct job {
    bool is_ready; /* its last slice made progress */
    struct search_run run;
};

static void destroy_job(void *owner) {
    struct job *job = owner;
    search_run_deinit(&job->run);
    mem_free_sized(job, sizeof(*job));
}

/* `argv` begins with the index's name. */
static bool parse_request(struct search_run *run, unsigned id, const struct slice *argv, size_t argc) {
    run->request = search_profile_parse(id, argv, argc, &run->profile, &run->error);
    return run->request != NULL;
}

static void unpack_cursor(struct search_run *run, const struct call *call, struct slice parcel) {
    struct search_arena arena = {0};
    run->stream = search_stream_unpack(parcel);
    if (run->stream) {
        run->listing_name =
            search_listing_name(search_cursor_client_of(run->catalog, call).user, run->stream->head.id);
        struct search_words command = search_stream_command(run->stream, &arena);
        parse_request(run, CMD_FT_AGGREGATE, command.words + 1, command.count - 1);
    }
    if (!run->request || !run->request->cursor.enabled) search_refuse(&run->error, SEARCH_CURSOR_MALFORMED);
    search_arena_deinit(&arena);
}

/* --- queries --- */

static void reply_unblocked(void *job, struct session *s) {
    resp_error(&s->reply, "Timeout limit was reached");
}

/* The run has not begun, so this wait does not count towards its time limit. */
static bool awaits_listing(const struct search_run *run, const struct call *call) {
    if (!run->batch.has_order || run->slices || call->keyspace->follows) return false;
    uint64_t name = search_listing_name(search_cursor_client_of(run->catalog, call).user, run->batch.cursor);
    return search_listings_await(run->listings, name, call->keyspace->now_ms);
}

/* Returns whether the call is blocked. Otherwise it has replied. */
static bool run_job(struct search_runner *runner, struct job *job, struct call *call, bool may_block) {
    bool is_atomic = call->flags & (CALL_IN_EXEC | CALL_REPLAYED);
    bool opens_cursor = job->run.request->cursor.enabled && !job->run.stream && !job->run.is_partial;
    bool was_wide = opens_cursor && search_cursor_narrow_room(call);
    enum search_run_status status;
    do {
        status = awaits_listing(&job->run, call) ? SEARCH_RUN_WAITS : search_run_step(&job->run, call);
    } while (status == SEARCH_RUN_AGAIN && is_atomic);
    keyspace_widen_room(call->keyspace, was_wide);
    if (status == SEARCH_RUN_REPLIED) return false;
    if (is_atomic || !may_block)
        return call_fail(call, is_atomic
                                   ? "TRYAGAIN a key of the index is locked by a transaction across shards"
                                   : "WOULDBLOCK the query needs more than one slice");
    job->is_ready = status == SEARCH_RUN_AGAIN;
    search_catalog_ask_for_turns(runner->catalog);
    call_block(call, &(struct block){.timed_out = reply_unblocked,
                                     .kind = WAIT_FOR_QUERY,
                                     .queue = &runner->runs,
                                     .ended = destroy_job,
                                     .owner = job});
    return true;
}

static void serve(struct search_runner *runner, struct call *call, const struct search_part *part,
                  bool is_partial, struct slice parcel) {
    struct job *job;
    if (call->flags & CALL_AGAIN) {
        job = call->session->wait->owner;
        /* The server may have begun to load, or lost its role. */
        enum hook_rank refuser;
        const char *refusal = exec_ask_gates(runner->exec, call, HOOK_NONE, &refuser);
        if (refusal) buf_append_str(&job->run.error, refusal);
    } else {
        job = mem_alloc(sizeof(*job));
        *job = (struct job){.run = {.catalog = runner->catalog,
                                    .listings = &runner->listings,
                                    .is_partial = is_partial,
                                    .is_legacy = part->is_legacy}};
        job->run.lists_terms = part->command == CMD_FT_TAGVALS || part->command == CMD_FT_SPELLCHECK;
        if (job->run.lists_terms)
            job->run.request = search_vocabulary_parse(call, &job->run.error);
        else if (part->command == CMD_FT_CURSOR_READ)
            unpack_cursor(&job->run, call, parcel);
        else
            parse_request(&job->run, part->command, call->argv + part->first + 1,
                          (size_t)(call->argc - part->first - 1));
    }
    job->run.statistics = part->statistics;
    job->run.batch = part->batch;
    if (job->run.error.len)
        resp_error_slice(call->reply, buf_slice(&job->run.error));
    else if (run_job(runner, job, call, part->may_block))
        return;
    if (!(call->flags & CALL_AGAIN)) destroy_job(job); /* otherwise the end of its wait does */
}

void search_runner_reply_part(struct search_runner *runner, struct call *call,
                              const struct search_part *part) {
    serve(runner, call, part, true, (struct slice){0});
}

void search_runner_continue(struct search_runner *runner, struct call *call, struct slice parcel) {
    serve(runner, call, &(struct search_part){.command = CMD_FT_CURSOR_READ, .may_block = true}, false,
          parcel);
}

static void cmd_query(struct call *call) {
    serve(call->module, call, &(struct search_part){.command = call->spec->id, .may_block = true}, false,
          (struct slice){0});
}

/* --- FT.EXPLAIN and FT.EXPLAINCLI --- */

static void reply_lines(struct resp_writer *out, struct buf *text) {
    size_t count = 1;
    for (char *c = text->ptr; c < text->ptr + text->len; c++) {
        if (*c == '\r' || *c == '\0') *c = ' ';
        count += *c == '\n';
    }
    resp_array(out, count);
    buf_cstr(text);
    for (char *rest = text->ptr; rest;)
        resp_simple(out, strsep(&rest, "\n"));
}

/* The options are those of FT.SEARCH, or else those of FT.AGGREGATE. */
static void cmd_explain(struct call *call) {
    struct search_run run = {.catalog = ((struct search_runner *)call->module)->catalog};
    struct buf text = {0};
    if (!parse_request(&run, CMD_FT_SEARCH, call->argv + 1, (size_t)call->argc - 1)) {
        buf_clear(&run.error);
        parse_request(&run, CMD_FT_AGGREGATE, call->argv + 1, (size_t)call->argc - 1);
    }
    if (!run.request || !search_run_explain(&run, call, &text))
        resp_error_slice(call->reply, buf_slice(&run.error));
    else if (call->spec->id == CMD_FT_EXPLAIN)
        resp_bulk_slice(call->reply, buf_slice(&text));
    else
        reply_lines(call->reply, &text);
    buf_deinit(&text);
    search_run_deinit(&run);
}

/* --- the module --- */

void search_runner_init(struct search_runner *runner, struct search_catalog *catalog) {
    runner->catalog = catalog;
    search_listings_init(&runner->listings, &catalog->ks->working);
}

void search_runner_deinit(struct search_runner *runner) {
    search_listings_expire(&runner->listings, INT64_MAX);
}

static void bind_commands(void *self, struct exec *exec) {
    static const struct command_binding bindings[] = {
        {CMD_FT_AGGREGATE, cmd_query},  {CMD_FT_EXPLAIN, cmd_explain}, {CMD_FT_EXPLAINCLI, cmd_explain},
        {CMD_FT_HYBRID, cmd_query},     {CMD_FT_PROFILE, cmd_query},   {CMD_FT_SEARCH, cmd_query},
        {CMD_FT_SPELLCHECK, cmd_query}, {CMD_FT_TAGVALS, cmd_query},   COMMAND_BINDINGS_END};
    struct search_runner *runner = self;
    runner->exec = exec;
    exec_bind(exec, bindings, runner);
}

static bool is_in_use(void *self) {
    return ((const struct search_runner *)self)->catalog->needs_turns;
}

static int64_t next_due_us(void *self, const struct loop *loop) {
    struct search_runner *runner = self;
    WAIT_EACH(w, &runner->runs) {
        if (((struct job *)w->owner)->is_ready) return 0;
    }
    return wait_first(&runner->runs) ? POLL_US : MODULE_IDLE;
}

static void run_next_slice(void *self, struct loop *loop) {
    struct search_runner *runner = self;
    struct wait *w = wait_rotate(&runner->runs);
    if (w == NULL) return;
    ((struct job *)w->owner)->is_ready = false;
    exec_try_again(runner->exec, w->session);
}

const struct module search_runner_module = {.bind = bind_commands,
                                            .in_use = is_in_use,
                                            .next_due_us = next_due_us,
                                            .step[STAGE_BEFORE_REQUESTS] = run_next_slice};
