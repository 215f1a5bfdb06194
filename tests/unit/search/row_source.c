/* Shards push their documents backwards and one server forwards, and every step gets the least budget. */
#include "tests/unit/search/row_source.h"
#include "common/base/panic.h"
#include <stdio.h>

static const char field_names[] = "ntsx";

static struct row_document *document_of(struct search_source *source, uint64_t number) {
    return &((struct row_source *)source)->documents[number];
}

static struct search_property resolve(struct search_source *source, struct slice name) {
    uint32_t field = 0;
    while (field < ROW_SOURCE_FIELDS && !slice_eq(name, (struct slice){&field_names[field], 1}))
        field++;
    return (struct search_property){field, .in_schema = field < 3, .numeric = field == 0};
}

/* Everything is copied to `scratch`, so that a sanitizer sees a use after the row. */
static struct slice key_of(struct search_source *source, uint64_t number, struct search_arena *scratch) {
    return search_arena_copy(scratch, slice_of(document_of(source, number)->key));
}

static struct search_value read_value(struct search_source *source, uint64_t number, enum search_read what,
                                      uint32_t field, struct search_arena *scratch) {
    const struct row_document *document = document_of(source, number);
    must(!document->deleted);
    ((struct row_source *)source)->reads++;
    if (what != SEARCH_READ_ALL) {
        if (what > SEARCH_READ_ALL || field == ROW_SOURCE_FIELDS || !document->fields[field])
            return SEARCH_MISSING;
        return search_value_copy(scratch, search_value_string(slice_of(document->fields[field])));
    }
    struct search_value items[2 * ROW_SOURCE_FIELDS];
    size_t count = 0;
    for (int i = 0; i < ROW_SOURCE_FIELDS; i++) {
        if (!document->fields[i]) continue;
        items[count++] = search_value_string((struct slice){&field_names[i], 1});
        items[count++] = search_value_string(slice_of(document->fields[i]));
    }
    return search_value_copy(scratch, search_value_array(items, count));
}

static bool is_gone(struct search_source *source, uint64_t number) {
    return ((struct row_source *)source)->documents[number].deleted;
}

static bool is_unchanged(struct search_source *source, uint64_t number, struct slice key) {
    return !document_of(source, number)->deleted;
}

void row_source_init(struct row_source *rows, struct row_document *documents, size_t count) {
    static const struct slice distance = {"d", 1};
    *rows = (struct row_source){
        .source = {resolve, key_of, read_value, is_unchanged, is_gone, .distance_names = &distance,
                   .knn_count = 5},
        .documents = documents,
        .count = count,
        .options = {.pool = &rows->pool, .proto = 2},
        .client = {&rows->cursors, SLICE("ann"), .idle_ms_max = 1000, .per_index_max = 2},
    };
    resp_pool_init(&rows->pool);
    resp_writer_init(&rows->out, &rows->pool);
}

void row_source_deinit(struct row_source *rows) {
    search_cursors_deinit(&rows->cursors);
    resp_writer_deinit(&rows->out);
    resp_pool_deinit(&rows->pool);
}

void row_source_draw(struct row_document *documents, size_t count, struct rng *rng) {
    static const char *const numbers[] = {"0", "0.1", "0.2", "-0.3", "7", "1e9", "-1e9", NULL};
    static const char *const texts[] = {"", "a", "ab", "b", "a,b", "12", "c, a, a text that is longer", NULL};
    for (size_t i = 0; i < count; i++) {
        documents[i] = (struct row_document){.score = (double)rng_below(rng, 4)};
        documents[i].distance = (double)rng_below(rng, 8) / 4;
        snprintf(documents[i].key, sizeof(documents[i].key), "%c%u", 'a' + (int)rng_below(rng, 3),
                 (unsigned)i);
        for (int field = 0; field < ROW_SOURCE_FIELDS; field++) /* s is never missing */
            documents[i].fields[field] = (field ? texts : numbers)[rng_below(rng, field == 2 ? 7 : 8)];
    }
}

struct search_request *row_source_parse(struct slice text, struct buf *error) {
    struct search_arena arena = {0};
    struct slice *words = NULL;
    size_t count = 0;
    for (size_t i = 1; i < text.len; i++) {
        if (!count || text.ptr[i] == ' ')
            SEARCH_APPEND(&arena, words, count)->ptr = text.ptr + i + 1;
        else
            words[count - 1].len++;
    }
    int letter = text.len ? (uint8_t)text.ptr[0] : 'A';
    enum search_command command = letter == 'S'   ? SEARCH_COMMAND_SEARCH
                                  : letter == 'H' ? SEARCH_COMMAND_HYBRID
                                                  : SEARCH_COMMAND_AGGREGATE;
    struct search_request *request = search_request_parse(command, words, count, error);
    search_arena_deinit(&arena);
    return request;
}

static enum search_pipeline_status step_to_end(struct row_source *rows, struct search_pipeline *pipeline) {
    enum search_pipeline_status status;
    while ((status = search_pipeline_step(pipeline, &(struct budget){0})) == SEARCH_PIPELINE_AGAIN)
        rows->yields++;
    return status;
}

static void finish(struct row_source *rows, struct search_pipeline *pipeline, struct buf *error,
                   struct buf *reply) {
    rows->out.proto = rows->options.proto;
    if (pipeline)
        search_pipeline_reply(pipeline, &rows->out, &rows->client, 0);
    else
        resp_error(&rows->out, buf_cstr(error));
    resp_writer_move(&rows->out, reply);
    search_pipeline_destroy(&pipeline);
    buf_deinit(error);
}

static void push_all(struct row_source *rows, struct search_pipeline *pipeline, bool hybrid, size_t shard,
                     size_t shards) {
    for (size_t i = shard; i < rows->count; i += shards ? shards : 1) {
        size_t number = shards ? rows->count - 1 - i : i;
        const struct row_document *document = &rows->documents[number];
        if (document->deleted) continue;
        struct search_match match = {number, (uint8_t)document->key[0], document->score, &document->distance,
                                     SEARCH_LEG_TEXT};
        if (!search_pipeline_push(pipeline, &match)) return;
        match.leg = SEARCH_LEG_VECTOR;
        if (hybrid && !search_pipeline_push(pipeline, &match)) return;
    }
}

static void run_one(struct row_source *rows, const struct search_request *request, size_t shard,
                    size_t shards, struct buf *reply) {
    struct buf error = {0};
    rows->source.distance_count = rows->source.knn = slice_is(request->query, "knn");
    rows->source.shows_all_matches = request->dialect >= 3;
    rows->source.normalize_scores = slice_is(request->legs ? request->legs->query : request->query, "norm");
    rows->options.partial = shards != 0;
    rows->options.seed++;
    struct search_pipeline *pipeline = search_pipeline_create(request, &rows->source, &rows->options, &error);
    while (pipeline) {
        push_all(rows, pipeline, request->legs != NULL, shard, shards);
        if (rows->deleted_meanwhile) rows->deleted_meanwhile->deleted = true;
        if (step_to_end(rows, pipeline) != SEARCH_PIPELINE_RESTART) break;
        rows->restarts++;
    }
    finish(rows, pipeline, &error, reply);
}

struct slice row_source_part(struct row_source *rows, const struct search_request *request, size_t shard,
                             size_t shards, struct buf *reply) {
    run_one(rows, request, shard, shards, reply);
    const char *text = buf_cstr(reply);
    size_t header = strcspn(text, "\n") + 1;
    return text[0] == '$' ? (struct slice){text + header, reply->len - header - 2} : (struct slice){0};
}

void row_source_merge(struct row_source *rows, const struct search_request *request,
                      const struct slice *parts, size_t count, struct buf *reply) {
    struct buf error = {0};
    struct search_pipeline *pipeline =
        search_pipeline_create_merger(request, parts, count, &rows->options, &error);
    if (pipeline) step_to_end(rows, pipeline);
    finish(rows, pipeline, &error, reply);
}

void row_source_run(struct row_source *rows, const struct search_request *request, size_t shards,
                    struct buf *reply) {
    if (!shards) {
        run_one(rows, request, 0, 0, reply);
        return;
    }
    struct buf replies[ROW_SOURCE_SHARDS_MAX] = {0};
    struct slice parts[ROW_SOURCE_SHARDS_MAX];
    size_t good = 0;
    while (good < shards && (parts[good] = row_source_part(rows, request, good, shards, &replies[good])).ptr)
        good++;
    if (good == shards)
        row_source_merge(rows, request, parts, shards, reply);
    else
        buf_append_slice(reply, buf_slice(&replies[good]));
    for (size_t i = 0; i < shards; i++)
        buf_deinit(&replies[i]);
}
