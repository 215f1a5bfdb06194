/* Replies, from values to bytes.
 *
 * Writing is a bump of `pos` within the last chunk; only when the room ends does anything else happen. Chunks
 * come in two sizes. The first of a chain is small: most turns answer a connection in a few hundred bytes,
 * and a thousand connections with 16 KiB each would sweep the caches. What does not fit goes on in large
 * chunks, and a single value larger than that gets a chunk of its own size, so that it lies in one piece for
 * the send; from 16 MiB on it is several, since a chunk counts to 4 GiB.
 *
 *     chain of GET small, GET small, HGET 100 KiB:
 *     [ 1 KiB: $3..abc..$5..hello..$102400.. | first part of the value ] ─► [ own size: the rest .. ]
 *
 * Bytes that their owner can spare until they were sent are not copied: loans stand between two chunks.
 *
 *     GET 300 KiB:   [ 1 KiB: $307200.. ] ─► [ loan ] ─► [ loan ] ─► [ 1 KiB: .. ]
 *
 * Lengths of all chunks but the last are final ("sealed"); the last one's is `pos`, written down by
 * seal_last. */
#include "common/resp/resp_writer.h"
#include "common/base/buf.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include <stdarg.h>
#include <stdio.h>

#define CHUNK_SMALL_CAP ((uint32_t)(1024 - sizeof(struct resp_chunk)))
#define CHUNK_LARGE_CAP ((uint32_t)(16 * 1024 - sizeof(struct resp_chunk)))
#define POOL_SMALL_MAX  1024 /* kept for reuse: 1 MiB of each size */
#define POOL_LARGE_MAX  64
#define SPARE_SMALL     32 /* so many are worth no memory that somebody lacks */
#define RETURN_MAX      64 /* chunks of a chain that are given back at once */
#define HEADER_MAX      24 /* type, 20 digits, line end */
#define PIECE_MAX       ((size_t)16 << 20)
#define LOAN_MAX        ((size_t)256 << 10) /* what a send takes at once, it copies within the turn */
/* jemalloc puts an uncounted page beside each allocation of 16 KiB or more, so a long chain gets larger
 * chunks. */
#define LONG_CHAIN_BYTES ((size_t)1 << 20)
#define LONG_CHAIN_CAP   (64 * 1024 - sizeof(struct resp_chunk))

/* --- chunks and their pool --- */

void resp_pool_init(struct resp_pool *pool) {
    *pool = (struct resp_pool){0};
}

static void chunk_free(struct resp_chunk *chunk) {
    size_t room = chunk->cap;
    if (unlikely(room == 0)) {
        const struct resp_loan *loan = resp_chunk_loan(chunk);
        loan->lender->release(loan->owner);
        room = sizeof *loan;
    }
    mem_free_sized(chunk, sizeof *chunk + room);
}

static void free_list(struct resp_chunk *chunk) {
    while (chunk) {
        struct resp_chunk *next = chunk->next;
        chunk_free(chunk);
        chunk = next;
    }
}

void resp_pool_deinit(struct resp_pool *pool) {
    free_list(pool->small);
    free_list(pool->large);
    resp_pool_step(pool, UINT32_MAX);
    *pool = (struct resp_pool){0};
}

void resp_pool_trim(struct resp_pool *pool) {
    free_list(pool->large);
    pool->large = NULL;
    pool->large_count = 0;
    if (pool->small_count <= SPARE_SMALL) return;
    free_list(pool->small);
    pool->small = NULL;
    pool->small_count = 0;
}

static struct resp_chunk *chunk_take(struct resp_pool *pool, size_t room, bool first) {
    struct resp_chunk *chunk;
    if (first && room <= CHUNK_SMALL_CAP && pool->small) {
        chunk = pool->small;
        pool->small = chunk->next;
        pool->small_count--;
    } else if (room <= CHUNK_LARGE_CAP && !(first && room <= CHUNK_SMALL_CAP) && pool->large) {
        chunk = pool->large;
        pool->large = chunk->next;
        pool->large_count--;
    } else {
        size_t cap = first && room <= CHUNK_SMALL_CAP ? CHUNK_SMALL_CAP : CHUNK_LARGE_CAP;
        if (room > cap) cap = mem_good_size(sizeof *chunk + room) - sizeof *chunk;
        todo_graceful(cap <= UINT32_MAX);
        chunk = mem_alloc(sizeof *chunk + cap);
        chunk->cap = (uint32_t)cap;
        pool->fresh_bytes += resp_chunk_memory(chunk);
    }
    chunk->next = NULL;
    chunk->len = 0;
    return chunk;
}

static inline void chunk_return(struct resp_pool *pool, struct resp_chunk *chunk) {
    if (chunk->cap == CHUNK_SMALL_CAP && pool->small_count < POOL_SMALL_MAX) {
        chunk->next = pool->small;
        pool->small = chunk;
        pool->small_count++;
    } else if (chunk->cap == CHUNK_LARGE_CAP && pool->large_count < POOL_LARGE_MAX) {
        chunk->next = pool->large;
        pool->large = chunk;
        pool->large_count++;
    } else {
        chunk_free(chunk);
    }
}

void resp_chunks_return(struct resp_pool *pool, struct resp_chunk *chain) {
    for (unsigned n = 0; chain && n < RETURN_MAX; n++) {
        struct resp_chunk *next = chain->next;
        chunk_return(pool, chain);
        chain = next;
    }
    if (unlikely(chain != NULL)) {
        for (const struct resp_chunk *chunk = chain; chunk; chunk = chunk->next)
            pool->dying_bytes += resp_chunk_own_memory(chunk);
        memcpy(chain->bytes, &pool->dying, sizeof pool->dying);
        pool->dying = chain;
    }
}

/* The first chunk of each dying chain carries the address of the next dying chain as its bytes. */
bool resp_pool_step(struct resp_pool *pool, unsigned budget) {
    for (; pool->dying && budget > 0; budget--) {
        struct resp_chunk *chunk = pool->dying, *next = chunk->next, *others;
        memcpy(&others, chunk->bytes, sizeof others);
        if (next) memcpy(next->bytes, &others, sizeof others);
        pool->dying = next ? next : others;
        pool->dying_bytes -= resp_chunk_own_memory(chunk);
        chunk_free(chunk);
    }
    return pool->dying != NULL;
}

unsigned resp_chunks_parts(struct resp_chunk *chain, struct iovec *parts, unsigned max, size_t *bytes,
                           struct resp_chunk **rest) {
    unsigned count = 0;
    size_t total = 0;
    for (; chain && count < max; chain = chain->next) {
        if (chain->len == 0) continue;
        parts[count++] = (struct iovec){resp_chunk_bytes(chain), chain->len};
        total += chain->len;
    }
    *bytes = total;
    *rest = chain;
    return count;
}

/* --- the writer --- */

void resp_writer_init(struct resp_writer *w, struct resp_pool *pool) {
    *w = (struct resp_writer){.pool = pool, .proto = 2};
}

void resp_writer_deinit(struct resp_writer *w) {
    resp_chunks_return(w->pool, w->first);
    *w = (struct resp_writer){.pool = w->pool, .proto = w->proto};
}

static void seal_last(struct resp_writer *w) {
    if (w->last) w->last->len = (uint32_t)(w->pos - w->last->bytes);
}

static void make_empty(struct resp_writer *w) {
    w->pos = w->end = NULL;
    w->first = w->last = NULL;
    w->sealed_bytes = w->chunk_bytes = w->lent_bytes = 0;
}

/* `chunk` is the last from now on. */
static void go_on_in(struct resp_writer *w, struct resp_chunk *chunk) {
    if (w->last) {
        w->sealed_bytes += w->last->len;
        w->last->next = chunk;
    } else {
        w->first = chunk;
    }
    w->last = chunk;
    w->chunk_bytes += resp_chunk_memory(chunk);
    w->pos = chunk->bytes;
    w->end = chunk->bytes + chunk->cap;
}

/* What was written before the overflow stays intact, and the bytes that follow are still counted. */
static void discard(struct resp_writer *w, size_t len) {
    if (w->discards && w->last && len <= w->last->cap) {
        w->sealed_bytes += (size_t)(w->pos - w->last->bytes);
        w->pos = w->last->bytes;
        return;
    }
    w->discards = true;
    seal_last(w);
    go_on_in(w, chunk_take(w->pool, len, false));
}

/* Makes room for `len` bytes, or for `least` of them if they are discarded. */
static __attribute__((noinline)) void grow(struct resp_writer *w, size_t len, size_t least) {
    const struct resp_pool *pool = w->pool;
    if (unlikely(w->last || len > CHUNK_SMALL_CAP) &&
        (resp_writer_overflowed(w) || (pool->may_grow && !pool->may_grow(pool->owner, w, len)))) {
        discard(w, least);
        return;
    }
    seal_last(w);
    if (w->sealed_bytes > LONG_CHAIN_BYTES && w->lent_bytes == 0 && len < LONG_CHAIN_CAP)
        len = LONG_CHAIN_CAP;
    go_on_in(w, chunk_take(w->pool, len, w->last == NULL));
}

void resp_writer_grow(struct resp_writer *w, size_t len) {
    grow(w, len, len);
}

static inline char *ensure(struct resp_writer *w, size_t len) {
    if (unlikely((size_t)(w->end - w->pos) < len)) resp_writer_grow(w, len);
    return w->pos;
}

struct resp_mark resp_mark(const struct resp_writer *w) {
    return (struct resp_mark){w->last,         w->last ? (size_t)(w->pos - w->last->bytes) : 0,
                              w->sealed_bytes, w->chunk_bytes,
                              w->lent_bytes,   w->discards};
}

struct resp_mark resp_mark_at(const struct resp_writer *w, size_t bytes) {
    struct resp_mark mark = {0};
    if (bytes == 0) return mark;
    for (mark.chunk = w->first;; mark.chunk = mark.chunk->next) {
        mark.chunk_bytes += resp_chunk_memory(mark.chunk);
        mark.offset = bytes - mark.sealed_bytes;
        if (mark.chunk == w->last || (mark.chunk->cap && mark.offset <= mark.chunk->len)) return mark;
        mark.sealed_bytes += mark.chunk->len;
        if (mark.chunk->cap == 0) mark.lent_bytes += mark.chunk->len;
    }
}

void resp_truncate(struct resp_writer *w, struct resp_mark mark) {
    w->discards = mark.discards;
    if (!mark.chunk) {
        resp_chunks_return(w->pool, w->first);
        make_empty(w);
        return;
    }
    resp_chunks_return(w->pool, mark.chunk->next);
    mark.chunk->next = NULL;
    w->last = mark.chunk;
    w->pos = mark.chunk->bytes + mark.offset;
    w->end = mark.chunk->bytes + mark.chunk->cap;
    w->sealed_bytes = mark.sealed_bytes;
    w->chunk_bytes = mark.chunk_bytes;
    w->lent_bytes = mark.lent_bytes;
}

struct resp_chunk *resp_writer_take(struct resp_writer *w) {
    struct resp_chunk *chain = w->first;
    seal_last(w);
    make_empty(w);
    return chain;
}

void resp_writer_move(struct resp_writer *w, struct buf *out) {
    size_t bytes = resp_writer_bytes(w);
    if (bytes) buf_reserve(out, bytes); /* growing by steps would leave each smaller copy resident */
    struct resp_chunk *chain = resp_writer_take(w);
    for (const struct resp_chunk *chunk = chain; chunk; chunk = chunk->next)
        buf_append(out, resp_chunk_bytes(chunk), chunk->len);
    resp_chunks_return(w->pool, chain);
}

void resp_writer_splice(struct resp_writer *to, struct resp_writer *from) {
    if (!from->first) return;
    if (to->last) {
        seal_last(to);
        to->last->next = from->first;
        to->sealed_bytes += to->last->len + from->sealed_bytes;
    } else {
        to->first = from->first;
        to->sealed_bytes = from->sealed_bytes;
    }
    to->chunk_bytes += from->chunk_bytes;
    to->lent_bytes += from->lent_bytes;
    to->last = from->last;
    to->pos = from->pos;
    to->end = from->end;
    make_empty(from);
}

/* --- bytes and numbers --- */

static inline char *put_line_end(char *at) {
    at[0] = '\r';
    at[1] = '\n';
    return at + 2;
}

/* `room` bytes are there. Counts and lengths are mostly of one to three digits. */
static inline char *put_header(char *at, char type, uint64_t n) {
    *at++ = type;
    if (n < 10) {
        *at++ = (char)('0' + n);
    } else if (n < 100) {
        *at++ = (char)('0' + n / 10);
        *at++ = (char)('0' + n % 10);
    } else {
        at += num_format_uint64(at, n);
    }
    return put_line_end(at);
}

void resp_raw(struct resp_writer *w, const void *bytes, size_t len) {
    const char *from = bytes;
    for (size_t room; unlikely((room = (size_t)(w->end - w->pos)) < len);) {
        if (room) {
            memcpy(w->pos, from, room);
            w->pos += room;
            from += room;
            len -= room;
        }
        grow(w, len < PIECE_MAX ? len : PIECE_MAX, 1);
    }
    if (len == 0) return;
    memcpy(w->pos, from, len);
    w->pos += len;
}

static void put_count(struct resp_writer *w, char type, uint64_t n) {
    w->pos = put_header(ensure(w, HEADER_MAX), type, n);
}

/* A line of text that must not break the framing. */
static void put_text_line(struct resp_writer *w, char type, const char *text, size_t len) {
    char *at = ensure(w, len + 3);
    *at++ = type;
    for (size_t i = 0; i < len; i++)
        at[i] = text[i] == '\r' || text[i] == '\n' ? ' ' : text[i];
    w->pos = put_line_end(at + len);
}

void resp_simple(struct resp_writer *w, const char *text) {
    put_text_line(w, '+', text, strlen(text));
}

void resp_error_slice(struct resp_writer *w, struct slice text) {
    /* Redis drops line breaks at the end and blanks the others. */
    while (text.len && (text.ptr[text.len - 1] == '\r' || text.ptr[text.len - 1] == '\n'))
        text.len--;
    size_t code = 0;
    while (code < text.len && code < sizeof w->error_code - 1 && text.ptr[code] != ' ')
        code++;
    memcpy(w->error_code, text.ptr, code);
    w->error_code[code] = '\0';
    w->error_count++;
    put_text_line(w, '-', text.ptr, text.len);
}

void resp_error(struct resp_writer *w, const char *text) {
    resp_error_slice(w, slice_of(text));
}

static size_t format(char *small, size_t cap, char **out, const char *fmt, va_list args) {
    va_list again;
    va_copy(again, args);
    int len = vsnprintf(small, cap, fmt, args);
    must(len >= 0);
    *out = small;
    if ((size_t)len >= cap) {
        *out = mem_alloc((size_t)len + 1);
        vsnprintf(*out, (size_t)len + 1, fmt, again);
    }
    va_end(again);
    return (size_t)len;
}

void resp_errorf(struct resp_writer *w, const char *fmt, ...) {
    char small[512], *text;
    va_list args;
    va_start(args, fmt);
    size_t len = format(small, sizeof small, &text, fmt, args);
    va_end(args);
    resp_error_slice(w, (struct slice){text, len});
    if (text != small) mem_free(text);
}

void resp_int(struct resp_writer *w, int64_t value) {
    char *at = ensure(w, HEADER_MAX);
    *at++ = ':';
    if ((uint64_t)value < 10)
        *at++ = (char)('0' + value);
    else
        at += num_format_int64(at, value);
    w->pos = put_line_end(at);
}

void resp_bulk(struct resp_writer *w, const void *bytes, size_t len) {
    if (likely(len <= 4096 || (size_t)(w->end - w->pos) >= len + HEADER_MAX + 2)) {
        char *at = put_header(ensure(w, len + HEADER_MAX + 2), '$', len);
        if (len) memcpy(at, bytes, len);
        w->pos = put_line_end(at + len);
        return;
    }
    put_count(w, '$', len);
    resp_raw(w, bytes, len);
    resp_raw(w, "\r\n", 2);
}

static struct resp_chunk *loan_create(const char *bytes, size_t len, const struct resp_lender *lender,
                                      void *owner) {
    struct resp_chunk *chunk = mem_alloc(sizeof *chunk + sizeof(struct resp_loan));
    *chunk = (struct resp_chunk){.len = (uint32_t)len};
    *resp_chunk_loan(chunk) =
        (struct resp_loan){.ptr = (char *)(uintptr_t)bytes, .lender = lender, .owner = owner};
    lender->hold(owner);
    return chunk;
}

bool resp_loan_extend(struct resp_chunk *last, const struct resp_chunk *next) {
    if (last->cap || next->cap || last->len + next->len > LOAN_MAX) return false;
    const struct resp_loan *a = resp_chunk_loan(last), *b = resp_chunk_loan(next);
    if (a->owner != b->owner || a->ptr + last->len != b->ptr) return false;
    last->len += next->len;
    return true;
}

void resp_lend(struct resp_writer *w, const char *bytes, size_t len, const struct resp_lender *lender,
               void *owner) {
    if (unlikely(resp_writer_overflowed(w))) {
        discard(w, 1);
        return;
    }
    w->lent_bytes += len;
    seal_last(w);
    while (len) {
        size_t part = len < LOAN_MAX ? len : LOAN_MAX;
        go_on_in(w, loan_create(bytes, part, lender, owner));
        bytes += part;
        len -= part;
    }
    go_on_in(w, chunk_take(w->pool, 2, true)); /* a loan is never the last */
}

void resp_bulk_lend(struct resp_writer *w, const char *bytes, size_t len, const struct resp_lender *lender,
                    void *owner) {
    put_count(w, '$', len);
    resp_lend(w, bytes, len, lender, owner);
    resp_raw(w, "\r\n", 2);
}

char *resp_bulk_reserve(struct resp_writer *w, size_t len) {
    char *at = put_header(ensure(w, len + HEADER_MAX + 2), '$', len);
    w->pos = put_line_end(at + len);
    return at;
}

void resp_bulk_slice(struct resp_writer *w, struct slice s) {
    resp_bulk(w, s.ptr, s.len);
}
void resp_bulk_cstr(struct resp_writer *w, const char *text) {
    resp_bulk(w, text, strlen(text));
}

void resp_bulk_int(struct resp_writer *w, int64_t value) {
    char digits[NUM_INT64_CHARS_MAX];
    resp_bulk(w, digits, num_format_int64(digits, value));
}

void resp_bulkf(struct resp_writer *w, const char *fmt, ...) {
    char small[512], *text;
    va_list args;
    va_start(args, fmt);
    size_t len = format(small, sizeof small, &text, fmt, args);
    va_end(args);
    resp_bulk(w, text, len);
    if (text != small) mem_free(text);
}

/* --- values that differ between the protocols --- */

static void put_literal(struct resp_writer *w, struct slice two, struct slice three) {
    struct slice s = w->proto == 3 ? three : two;
    memcpy(ensure(w, s.len), s.ptr, s.len);
    w->pos += s.len;
}

void resp_null(struct resp_writer *w) {
    put_literal(w, SLICE("$-1\r\n"), SLICE("_\r\n"));
}
void resp_null_array(struct resp_writer *w) {
    put_literal(w, SLICE("*-1\r\n"), SLICE("_\r\n"));
}

void resp_bool(struct resp_writer *w, bool value) {
    if (value)
        put_literal(w, SLICE(":1\r\n"), SLICE("#t\r\n"));
    else
        put_literal(w, SLICE(":0\r\n"), SLICE("#f\r\n"));
}

/* Digits that RESP3 shows as a line of their own type and RESP2 as a bulk. */
static void put_digits(struct resp_writer *w, char type, const char *digits, size_t len) {
    if (w->proto == 3)
        put_text_line(w, type, digits, len);
    else
        resp_bulk(w, digits, len);
}

void resp_double(struct resp_writer *w, double value) {
    char digits[NUM_DOUBLE_CHARS_MAX];
    put_digits(w, ',', digits, num_format_double(digits, value));
}

void resp_human_long_double(struct resp_writer *w, long double value) {
    char digits[NUM_LONG_DOUBLE_CHARS_MAX];
    put_digits(w, ',', digits, num_format_long_double(digits, value));
}

void resp_big_number(struct resp_writer *w, const char *digits, size_t len) {
    put_digits(w, '(', digits, len);
}

static void put_verbatim_head(struct resp_writer *w, size_t len, const char format_name[3]) {
    if (w->proto != 3) {
        put_count(w, '$', len);
        return;
    }
    put_count(w, '=', len + 4);
    resp_raw(w, format_name, 3);
    resp_raw(w, ":", 1);
}

void resp_verbatim(struct resp_writer *w, const char *bytes, size_t len, const char format_name[3]) {
    put_verbatim_head(w, len, format_name);
    resp_raw(w, bytes, len);
    resp_raw(w, "\r\n", 2);
}

void resp_verbatim_splice(struct resp_writer *w, struct resp_writer *from, const char format_name[3]) {
    put_verbatim_head(w, resp_writer_bytes(from), format_name);
    resp_writer_splice(w, from);
    resp_raw(w, "\r\n", 2);
}

/* --- aggregates --- */

static char kind_type(const struct resp_writer *w, enum resp_kind kind) {
    static const char resp3[] = {[RESP_ARRAY] = '*', [RESP_MAP] = '%', [RESP_SET] = '~', [RESP_PUSH] = '>'};
    return w->proto == 3 ? resp3[kind] : '*';
}

/* RESP2 shows a map as an array of twice as many elements. */
static uint64_t kind_count(const struct resp_writer *w, enum resp_kind kind, size_t count) {
    return kind == RESP_MAP && w->proto != 3 ? (uint64_t)count * 2 : count;
}

static void put_aggregate(struct resp_writer *w, enum resp_kind kind, size_t count) {
    put_count(w, kind_type(w, kind), kind_count(w, kind, count));
}

void resp_array(struct resp_writer *w, size_t count) {
    put_count(w, '*', count);
}
void resp_bulk_array(struct resp_writer *w, const struct slice *items, size_t count) {
    resp_array(w, count);
    for (size_t i = 0; i < count; i++)
        resp_bulk_slice(w, items[i]);
}

void resp_map(struct resp_writer *w, size_t pairs) {
    put_aggregate(w, RESP_MAP, pairs);
}
void resp_set(struct resp_writer *w, size_t count) {
    put_aggregate(w, RESP_SET, count);
}
void resp_push(struct resp_writer *w, size_t count) {
    put_aggregate(w, RESP_PUSH, count);
}

void resp_attribute(struct resp_writer *w, size_t pairs) {
    must(w->proto == 3);
    put_count(w, '|', pairs);
}

struct resp_deferred resp_deferred(struct resp_writer *w) {
    char *at = ensure(w, HEADER_MAX);
    w->pos += HEADER_MAX;
    return (struct resp_deferred){w->last, (size_t)(at - w->last->bytes)};
}

void resp_deferred_fill(struct resp_writer *w, struct resp_deferred d, enum resp_kind kind, size_t count) {
    if (unlikely(w->discards)) return;
    struct resp_chunk *chunk = d.chunk;
    char *room = chunk->bytes + d.offset, *behind = room + HEADER_MAX;
    bool is_last = chunk == w->last;
    char *chunk_end = is_last ? w->pos : chunk->bytes + chunk->len;
    must(chunk_end >= behind);
    char *header_end = put_header(room, kind_type(w, kind), kind_count(w, kind, count));
    memmove(header_end, behind, (size_t)(chunk_end - behind));
    size_t gap = (size_t)(behind - header_end);
    if (is_last) {
        w->pos -= gap;
    } else {
        chunk->len -= (uint32_t)gap;
        w->sealed_bytes -= gap;
    }
}
