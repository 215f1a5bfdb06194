/* A cursor while its next page is being made, by one server or by the proxy.
 *
 *      store ─► parcel ─► stream ─┬─► a page for the client
 *                           ▲     └─► parcel with the other rows ─► any server's store
 *                  a batch of each shard
 *
 * Each row has a position: its sort keys and its key, as bytes that compare as the rows do. A batch has a
 * shard's first rows behind a position. That means the same on every server, however the slots are divided.
 */
#ifndef TORC_SEARCH_STREAM_H
#define TORC_SEARCH_STREAM_H

#include "common/search/cursors.h"

/* Of the batches of all shards together, and of the rows in a parcel. */
#define SEARCH_BATCH_BYTES     ((size_t)240 << 10)
#define SEARCH_BATCH_BYTES_MIN ((size_t)8 << 10) /* of one shard */

/* All shards get the position, so an index with confined keys cannot stream. */
#define SEARCH_STREAM_CONFINED "ERR the cursor is closed, because keys of its index must now stay in one site"

/* --- batches --- */

struct search_batch_request {
    int64_t cursor;
    size_t bytes;       /* the batch ends with the row that passes this */
    struct slice after; /* empty: from the start */
    bool has_order;     /* earlier batches had sort keys */
};
void search_batch_request_write(const struct search_batch_request *request, struct buf *out);
bool search_batch_request_read(struct search_batch_request *request, struct slice bytes);

/* Sums of hashes over the documents of a sorted cursor, as the shards have listed them. A shard that lists
 * them anew uses their present sort keys. If that takes a document across the cursor's position, the sums on
 * both sides change. */
struct search_sums {
    uint64_t positions;     /* these change only with a new listing */
    uint64_t passed, ahead; /* of the keys up to the cursor's position, and behind it */
};
/* Both do nothing for a position without sort keys. */
void search_sums_add(struct search_sums *sums, struct slice position, size_t key_len);
void search_sums_pass(struct search_sums *sums, struct slice position, size_t key_len);

/* `digest` is that of the index's schema. Only the first `rows_max` rows of all shards count. */
void search_batch_begin(struct buf *batch, uint64_t digest, uint64_t total, uint64_t rows_max);
void search_batch_add(struct buf *batch, struct slice position, size_t key_len, struct slice fields);
/* `sums` are those at the position that was asked for. */
void search_batch_end(struct buf *batch, bool is_last, struct search_sums sums);
/* A shard sends a pipeline's part instead if the query cannot stream. */
bool search_is_batch(struct slice bytes);

/* --- streams --- */

struct search_stream {
    struct search_cursor_head head;
    struct buf arguments;  /* of FT.AGGREGATE */
    struct buf position;   /* of the last row that was taken from a batch */
    struct buf statistics; /* for scores: those of the first read */
    struct search_sums sums;
    uint64_t digest;        /* 0 before the first batches */
    uint64_t offset, limit; /* what is left of LIMIT */
    bool is_over;           /* no batch follows */
    struct buf page, rest;  /* rows */
    size_t page_rows, page_bytes;
};

struct search_stream *search_stream_create(const struct search_request *request, int64_t id, int db);
/* NULL: the parcel is malformed. */
struct search_stream *search_stream_unpack(struct slice parcel);
void search_stream_destroy(struct search_stream **stream);
size_t search_stream_memory(const struct search_stream *stream);
/* Its FT.AGGREGATE command, as an array in the arena. The words are borrowed. */
struct search_words search_stream_command(const struct search_stream *stream, struct search_arena *arena);

/* Whether the page needs further batches. */
bool search_stream_lacks_rows(const struct search_stream *stream);
/* One batch of each shard. False: see `error`. */
bool search_stream_add_batches(struct search_stream *stream, const struct slice *batches, size_t count,
                               struct buf *error);
void search_stream_add_row(struct search_stream *stream, struct slice fields);

/* Whether the cursor goes on behind the page. If so, a store must accept its parcel before the reply. */
static inline bool search_stream_goes_on(const struct search_stream *stream) {
    return stream->rest.len || !stream->is_over;
}
void search_stream_pack(const struct search_stream *stream, struct buf *parcel);
void search_stream_reply(const struct search_stream *stream, struct resp_writer *out);

#endif
