/* Runs queries on a small index with a field of each type.
 *
 *      first byte    the dialect (two bits), the scorer (two bits), and SLOP
 *      rest          the query
 *
 * A query must count the same with and without scores, and its negation must count all other documents. The
 * bytes are also read as the statistics of shards. No memory may leak. */
#include "commands/command_ids.h"
#include "common/base/split.h"
#include "server/loop/loop.h"
#include "server/search/run/run.h"
#include "server/search/search.h"
#include "tests/unit/support/engine.h"
#include <sanitizer/lsan_interface.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define DOCUMENTS 24

static struct engine engine;
static struct search search;
static const bool is_loading = false;

static void create_index(void) {
    static const char *const words[] = {"hello", "help", "running", "run", "the", "dogs", "12"};
    engine_init(&engine);
    search_module.options(&search, engine.conf);
    search_start(&search, &(struct loop){.keyspace = &engine.keyspace}, NULL, &is_loading);
    search_module.bind(&search, engine.exec);
    search_runner_module.bind(&search.runner, engine.exec);
    engine_run(&engine, "FT.CREATE i SCHEMA t TEXT u TEXT NOSTEM PHONETIC dm:en INDEXEMPTY g TAG "
                        "INDEXMISSING n NUMERIC p GEO "
                        "s GEOSHAPE v VECTOR HNSW 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2");
    engine_run(&engine, "FT.SYNUPDATE i 1 hello hi");
    for (int i = 0; i < DOCUMENTS; i++)
        engine_runf(&engine, "HSET k%d s POINT(2,1) t %s,%s,he%d u %s %s x,%s n %d p 1,%d v a%c", i,
                    words[i % 7], words[i / 4], i, words[i % 5], i % 3 ? "g" : "other", words[i % 4], i, i,
                    'a' + i);
}

/* Returns the total that FT.SEARCH replies, or -1 for any other reply. */
static long run(const char *command, struct slice query, const char *options, uint8_t variant) {
    static const char *const scorers[] = {"BM25STD", "TFIDF", "BM25", "DISMAX"};
    struct buf line = {0}, reply = {0};
    buf_printf(&line, "%s ? %s DIALECT %d SCORER %s PARAMS 8 s POLYGON((0,0,3,0,3,3)) v ab w Dogs n 2%s",
               command, options, 1 + variant % 4, scorers[variant / 4 % 4], variant & 16 ? " SLOP 1" : "");
    struct slice argv[32];
    int argc = 0;
    for (struct slice rest = buf_slice(&line); rest.len;) {
        struct slice word = slice_take_until(&rest, ' ');
        argv[argc++] = slice_is(word, "?") ? query : word;
    }
    exec_one(engine.exec, &engine.session, argv, argc, CALL_IN_EXEC);
    resp_writer_move(&engine.session.reply, &reply);
    const char *second_line = strchr(buf_cstr(&reply), '\n');
    long total = second_line && second_line[1] == ':' ? strtol(second_line + 2, NULL, 10) : -1;
    buf_deinit(&line);
    buf_deinit(&reply);
    return total;
}

static void check_negation(struct slice query, uint8_t variant, long total) {
    struct buf negation = {0};
    buf_append_str(&negation, "-( ");
    buf_append_slice(&negation, query);
    buf_append_str(&negation, "\x01)"); /* a separator that a backslash does not escape */
    long others = run("FT.SEARCH i", buf_slice(&negation), "LIMIT 0 0", variant);
    must(others < 0 || total + others == DOCUMENTS);
    buf_deinit(&negation);
}

static void try_statistics(struct slice bytes) {
    struct search_run part = {.catalog = &search.catalog, .is_partial = true, .statistics = bytes};
    part.request = search_request_parse(SEARCH_COMMAND_SEARCH, (struct slice[]){SLICE("i"), SLICE("run")}, 2,
                                        &part.error);
    struct call call = {.spec = command_by_id(CMD_FT_SEARCH),
                        .session = &engine.session,
                        .reply = &engine.session.reply,
                        .keyspace = &engine.keyspace,
                        .db = engine.session.db};
    while (search_run_step(&part, &call) != SEARCH_RUN_REPLIED) {
    }
    resp_chunks_return(&engine.pool, resp_writer_take(call.reply));
    search_run_deinit(&part);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (!engine.exec) {
        __lsan_disable(); /* the index stays, and the leak checker misses its packed pointers */
        create_index();
        __lsan_enable();
        long total = run("FT.SEARCH i", SLICE("*"), "LIMIT 0 0", 0);
        must(total == DOCUMENTS);
    }
    if (size == 0) return 0;
    struct slice query = {(const char *)data + 1, size - 1};
    try_statistics(query);
    long total = run("FT.SEARCH i", query, "LIMIT 0 0", data[0]);
    if (total < 0) return 0;
    long scored = run("FT.SEARCH i", query, "WITHSCORES EXPLAINSCORE HIGHLIGHT", data[0]);
    must(scored == total);
    if (total) check_negation(query, data[0], total); /* of stop words, it finds nothing either */
    run("FT.EXPLAINCLI i", query, "VERBATIM", data[0]);
    run("FT.PROFILE i AGGREGATE QUERY", query, "APPLY matched_terms() AS terms", data[0]);
    return 0;
}
