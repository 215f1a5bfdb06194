/* In the terms of wire.c:
 *
 *     batch          counts: BATCH_TAG, digest, total, most rows; for each row: position, length of its key,
 *                    fields; an empty string, unless the shard has more rows; the bytes of the sums
 *     continuation   counts: digest, offset, limit; strings: position, statistics, each
 *                    argument; the sums */
#include "common/search/stream.h"
#include "common/base/fields.h"
#include "common/base/hash.h"
#include "common/search/steps.h"
#include <sys/param.h>

#define BATCH_TAG 0 /* where a part has its version */

/* --- sums --- */

static uint64_t key_hash(struct slice position, size_t key_len) {
    return position.len > 1 + key_len ? XXH3_64bits(position.ptr + position.len - key_len, key_len) : 0;
}

void search_sums_add(struct search_sums *sums, struct slice position, size_t key_len) {
    uint64_t hash = key_hash(position, key_len);
    if (hash) sums->positions += XXH3_64bits(position.ptr, position.len);
    sums->ahead += hash;
}

void search_sums_pass(struct search_sums *sums, struct slice position, size_t key_len) {
    uint64_t hash = key_hash(position, key_len);
    sums->ahead -= hash;
    sums->passed += hash;
}

/* Adds them to `sums`. */
static void take_sums(struct fields *in, struct search_sums *sums) {
    struct search_sums more;
    if (in->rest.len < sizeof(more)) {
        fields_fail(in);
        return;
    }
    in->rest.len -= sizeof(more);
    memcpy(&more, in->rest.ptr + in->rest.len, sizeof(more));
    sums->positions += more.positions;
    sums->passed += more.passed;
    sums->ahead += more.ahead;
}

/* --- batches --- */

void search_batch_request_write(const struct search_batch_request *request, struct buf *out) {
    fields_put_number(out, (uint64_t)request->cursor);
    fields_put_number(out, request->bytes);
    fields_put_bytes(out, request->after);
    fields_put_number(out, request->has_order);
}

bool search_batch_request_read(struct search_batch_request *request, struct slice bytes) {
    struct fields in = {.rest = bytes};
    request->cursor = (int64_t)fields_number(&in, INT64_MAX);
    size_t asked = fields_number(&in, SIZE_MAX);
    request->bytes = MAX(MIN(asked, SEARCH_BATCH_BYTES), SEARCH_BATCH_BYTES_MIN);
    request->after = fields_bytes(&in);
    request->has_order = fields_number(&in, 1);
    return !in.damaged;
}

void search_batch_begin(struct buf *batch, uint64_t digest, uint64_t total, uint64_t rows_max) {
    buf_clear(batch);
    fields_put_number(batch, BATCH_TAG);
    fields_put_number(batch, digest);
    fields_put_number(batch, total);
    fields_put_number(batch, rows_max);
}

void search_batch_add(struct buf *batch, struct slice position, size_t key_len, struct slice fields) {
    fields_put_bytes(batch, position);
    fields_put_number(batch, key_len);
    fields_put_bytes(batch, fields);
}

void search_batch_end(struct buf *batch, bool is_last, struct search_sums sums) {
    if (is_last) fields_put_bytes(batch, SLICE(""));
    buf_append(batch, &sums, sizeof(sums));
}

bool search_is_batch(struct slice bytes) {
    return bytes.len && bytes.ptr[0] == BATCH_TAG;
}

/* --- a stream and its parcel --- */

struct search_stream *search_stream_create(const struct search_request *request, int64_t id, int db) {
    struct search_stream *stream = mem_alloc(sizeof(*stream));
    *stream =
        (struct search_stream){.head = {.id = id, .read_rows = search_cursor_read_rows(request), .db = db},
                               .limit = SEARCH_UNLIMITED};
    for (size_t i = 0; i < request->arguments.count; i++)
        fields_put_bytes(&stream->arguments, request->arguments.words[i]);
    for (size_t i = 0; i < request->step_count; i++) {
        if (!request->steps[i].has_limit) continue;
        stream->offset = request->steps[i].offset;
        stream->limit = request->steps[i].limit;
    }
    return stream;
}

void search_stream_destroy(struct search_stream **stream) {
    struct search_stream *s = *stream;
    if (!s) return;
    buf_deinit(&s->arguments);
    buf_deinit(&s->position);
    buf_deinit(&s->statistics);
    buf_deinit(&s->page);
    buf_deinit(&s->rest);
    mem_free_sized(s, sizeof(*s));
    *stream = NULL;
}

size_t search_stream_memory(const struct search_stream *s) {
    return buf_memory(&s->arguments) + buf_memory(&s->position) + buf_memory(&s->statistics) +
           buf_memory(&s->page) + buf_memory(&s->rest);
}

void search_stream_pack(const struct search_stream *stream, struct buf *parcel) {
    struct buf continuation = {0};
    if (!stream->is_over) {
        fields_put_number(&continuation, stream->digest);
        fields_put_number(&continuation, stream->offset);
        fields_put_number(&continuation, stream->limit);
        fields_put_bytes(&continuation, buf_slice(&stream->position));
        fields_put_bytes(&continuation, buf_slice(&stream->statistics));
        buf_append_slice(&continuation, buf_slice(&stream->arguments));
        buf_append(&continuation, &stream->sums, sizeof(stream->sums));
    }
    search_parcel_begin(parcel, &stream->head, buf_slice(&continuation));
    buf_append_slice(parcel, buf_slice(&stream->rest));
    buf_deinit(&continuation);
}

struct search_stream *search_stream_unpack(struct slice parcel) {
    struct search_stream *stream = mem_zalloc(sizeof(*stream));
    struct fields rows = {.rest = parcel}, in = {.rest = search_parcel_open(&rows, &stream->head)};
    stream->head.arrival = SEARCH_CURSOR_RETURNS;
    stream->digest = fields_number(&in, UINT64_MAX);
    stream->offset = fields_number(&in, UINT64_MAX);
    stream->limit = fields_number(&in, UINT64_MAX);
    buf_append_slice(&stream->position, fields_bytes(&in));
    buf_append_slice(&stream->statistics, fields_bytes(&in));
    take_sums(&in, &stream->sums);
    buf_append_slice(&stream->arguments, in.rest);
    size_t count = 0;
    for (; in.rest.len; count++)
        fields_bytes(&in);
    while (rows.rest.len)
        search_stream_add_row(stream, fields_bytes(&rows));
    if (in.damaged || rows.damaged || count < 2 || count > SEARCH_ARGUMENTS_MAX)
        search_stream_destroy(&stream);
    return stream;
}

struct search_words search_stream_command(const struct search_stream *stream, struct search_arena *arena) {
    struct slice *words = NULL;
    size_t count = 0;
    *SEARCH_APPEND(arena, words, count) = SLICE("FT.AGGREGATE");
    for (struct fields in = {.rest = buf_slice(&stream->arguments)}; in.rest.len;)
        *SEARCH_APPEND(arena, words, count) = fields_bytes(&in);
    return (struct search_words){words, count};
}

/* --- filling the page --- */

static bool page_has_room(const struct search_stream *stream) {
    return search_page_has_room(&stream->head, stream->page_rows, stream->page_bytes);
}

bool search_stream_lacks_rows(const struct search_stream *stream) {
    return !stream->is_over && page_has_room(stream);
}

void search_stream_add_row(struct search_stream *stream, struct slice fields) {
    if (!page_has_room(stream)) {
        fields_put_bytes(&stream->rest, fields);
        return;
    }
    fields_put_bytes(&stream->page, fields);
    stream->page_rows++;
    stream->page_bytes += fields.len;
}

struct reader {
    struct fields in;
    struct slice position; /* of its next row; empty: the shard has no more */
};

static struct reader *least_of(struct reader *readers, size_t count) {
    struct reader *least = NULL;
    for (struct reader *r = readers; r < readers + count; r++)
        if (r->position.len && (!least || slice_cmp(r->position, least->position) < 0)) least = r;
    return least;
}

/* Stops where a batch ends whose shard has more. The other shards will send their remaining rows again. */
static void merge_rows(struct search_stream *stream, struct reader *readers, size_t count) {
    struct reader *least = NULL;
    while (stream->limit && (least = least_of(readers, count))) {
        search_sums_pass(&stream->sums, least->position, fields_number(&least->in, least->position.len));
        struct slice fields = fields_bytes(&least->in);
        if (stream->offset) {
            stream->offset--;
        } else {
            stream->limit--;
            search_stream_add_row(stream, fields);
        }
        if (!least->in.rest.len) break;
        least->position = fields_bytes(&least->in);
    }
    stream->is_over = !least || !stream->limit;
    buf_clear(&stream->position);
    if (least) buf_append_slice(&stream->position, least->position);
}

bool search_stream_add_batches(struct search_stream *stream, const struct slice *batches, size_t count,
                               struct buf *error) {
    struct reader *readers = mem_zalloc(count * sizeof(*readers));
    bool is_first = !stream->digest, has_changed = false, is_damaged = false;
    struct search_sums sums = {0};
    for (size_t i = 0; i < count; i++) {
        struct fields *in = &readers[i].in;
        in->rest = batches[i];
        fields_number(in, BATCH_TAG);
        uint64_t digest = fields_number(in, UINT64_MAX), total = fields_number(in, UINT32_MAX);
        uint64_t rows_max = fields_number(in, UINT64_MAX);
        take_sums(in, &sums);
        if (is_first) {
            stream->digest = digest;
            stream->head.total = MIN(stream->head.total + total, rows_max);
            stream->limit = MIN(stream->limit, rows_max - MIN(rows_max, stream->offset));
        }
        has_changed |= digest != stream->digest;
        readers[i].position = fields_bytes(in);
    }
    bool may_have_crossed = !is_first && sums.positions != stream->sums.positions &&
                            sums.passed != stream->sums.passed && sums.ahead != stream->sums.ahead;
    stream->sums = sums;
    merge_rows(stream, readers, count);
    for (size_t i = 0; i < count; i++)
        is_damaged |= readers[i].in.damaged;
    mem_free(readers);
    if (is_damaged) return search_refuse(error, SEARCH_CURSOR_MALFORMED);
    if (has_changed)
        return search_refuse(error,
                             "ERR the definition of the index has changed since the cursor was opened");
    return !may_have_crossed ||
           search_refuse(error, "ERR the cursor is closed, because its rows were sorted anew after a "
                                "failover or slot move, and changed rows could be missed or repeated");
}

void search_stream_reply(const struct search_stream *stream, struct resp_writer *out) {
    struct search_arena scratch = {0};
    search_page_begin(out, &stream->head, stream->page_rows);
    for (struct fields in = {.rest = buf_slice(&stream->page)}; in.rest.len;)
        search_page_add(out, fields_bytes(&in), &scratch);
    search_page_end(out, &stream->head, search_stream_goes_on(stream));
    search_arena_deinit(&scratch);
}
