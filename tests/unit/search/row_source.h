/* Documents in an array as the source of a pipeline, for its tests and fuzzers. Every document matches.
 * The schema is n (NUMERIC), t and s; x is a field outside it. The query "knn" keeps the five nearest and
 * yields their distance as d; the query "norm" normalises scores. */
#ifndef TORC_TEST_ROW_SOURCE_H
#define TORC_TEST_ROW_SOURCE_H

#include "common/base/rng.h"
#include "common/search/pipeline.h"

enum { ROW_SOURCE_FIELDS = 4, ROW_SOURCE_SHARDS_MAX = 4 };

struct row_document {
    char key[16];
    const char *fields[ROW_SOURCE_FIELDS]; /* n, t, s, x; NULL: missing */
    double score, distance;
    bool deleted;
};

struct row_source {
    struct search_source source;
    struct row_document *documents;
    size_t count;
    struct search_pipeline_options options;
    struct search_cursor_client client;
    struct row_document *deleted_meanwhile; /* between the pushes and the first step */
    size_t reads, yields, restarts;

    struct resp_pool pool;
    struct resp_writer out;
    struct search_cursors cursors;
};

void row_source_init(struct row_source *rows, struct row_document *documents, size_t count);
void row_source_deinit(struct row_source *rows);
/* Few different values, so that ties are common. */
void row_source_draw(struct row_document *documents, size_t count, struct rng *rng);

/* `text` is S, A or H for the command, then the arguments from the index on, each behind a space. */
struct search_request *row_source_parse(struct slice text, struct buf *error);

/* These append RESP to `reply`. With 0 shards one pipeline does everything. */
void row_source_run(struct row_source *rows, const struct search_request *request, size_t shards,
                    struct buf *reply);
void row_source_merge(struct row_source *rows, const struct search_request *request,
                      const struct slice *parts, size_t count, struct buf *reply);
/* Returns the part within `reply`, which must be empty; a NULL pointer if the reply is an error. */
struct slice row_source_part(struct row_source *rows, const struct search_request *request, size_t shard,
                             size_t shards, struct buf *reply);

#endif
