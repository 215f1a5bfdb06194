/* See rdb_in.h. */
#include "server/rdb/rdb_in.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/kernels/lzf.h"
#include "server/ds/listpack.h"
#include "server/rdb/rdb_format.h"
#include <math.h>
#include <stdarg.h>
#include <stdio.h>

/* Three bytes of LZF stand for at most 264 plain ones. */
#define LZF_RATIO_MAX 132
#define ROOM_KEPT     ((size_t)1 << 20) /* what a longer text needed goes back with the next one */

/* The error may quote the file, and is shown as one line. */
__attribute__((format(printf, 2, 0))) static void set_error(struct rdb_in *in, const char *fmt,
                                                            va_list args) {
    vsnprintf(in->error, sizeof(in->error), fmt, args);
    for (char *at = in->error; (at = strchr(at, '\n')) != NULL;)
        *at = ' ';
}

bool rdb_fail(struct rdb_in *in, const char *fmt, ...) {
    va_list args;
    va_start(args, fmt);
    set_error(in, fmt, args);
    va_end(args);
    in->status = RDB_BAD;
    in->cause = RDB_DAMAGED;
    return false;
}

bool rdb_refuse(struct rdb_in *in, enum rdb_cause cause, const char *fmt, ...) {
    va_list args;
    va_start(args, fmt);
    set_error(in, fmt, args);
    va_end(args);
    in->status = RDB_BAD;
    in->cause = cause;
    return false;
}

static bool need_more(struct rdb_in *in, uint64_t bytes) {
    if (bytes - rdb_in_left(in) > in->beyond) return rdb_fail(in, "it ends too early");
    in->status = RDB_SHORT;
    in->wanted = bytes;
    return false;
}

bool rdb_need(struct rdb_in *in, uint64_t bytes) {
    return likely(bytes <= rdb_in_left(in)) || need_more(in, bytes);
}

enum rdb_status rdb_in_rewind(struct rdb_in *in, const uint8_t *mark) {
    in->wanted += (uint64_t)(in->at - mark);
    in->at = mark;
    return in->status;
}

/* --- numbers --- */

static bool take(struct rdb_in *in, void *out, size_t bytes) {
    if (!rdb_need(in, bytes)) return false;
    memcpy(out, in->at, bytes);
    in->at += bytes;
    return true;
}

bool rdb_get_byte(struct rdb_in *in, uint8_t *out) {
    return take(in, out, 1);
}
bool rdb_get_u32(struct rdb_in *in, uint32_t *out) {
    return take(in, out, sizeof(*out));
}
bool rdb_get_u64(struct rdb_in *in, uint64_t *out) {
    return take(in, out, sizeof(*out));
}
bool rdb_get_double(struct rdb_in *in, double *out) {
    return take(in, out, sizeof(*out));
}

static bool take_big(struct rdb_in *in, unsigned bytes, uint64_t *out) {
    if (!rdb_need(in, bytes)) return false;
    *out = 0;
    for (unsigned i = 0; i < bytes; i++)
        *out = *out << 8 | *in->at++;
    return true;
}

bool rdb_get_u64_big(struct rdb_in *in, uint64_t *out) {
    return take_big(in, sizeof(*out), out);
}

/* A byte of length and digits; three lengths that no number has stand for what has no digits. */
bool rdb_get_digits(struct rdb_in *in, double *out) {
    uint8_t len;
    if (!rdb_get_byte(in, &len)) return false;
    switch (len) {
    case 253: *out = NAN; return true;
    case 254: *out = INFINITY; return true;
    case 255: *out = -INFINITY; return true;
    default: break;
    }
    if (!rdb_need(in, len)) return false;
    if (!num_parse_double((const char *)in->at, len, out)) return rdb_fail(in, "a score is not a number");
    in->at += len;
    return true;
}

/* --- lengths --- */

/* *encoded: what follows is a string in that encoding. */
static bool get_length(struct rdb_in *in, uint64_t *out, bool *encoded) {
    uint8_t first;
    *encoded = false;
    if (!rdb_get_byte(in, &first)) return false;
    switch (first & RDB_LENGTH_ENCODED) {
    case RDB_LENGTH_6: *out = first; return true;
    case RDB_LENGTH_14:
        if (!take_big(in, 1, out)) return false;
        *out |= (uint64_t)(first & 0x3f) << 8;
        return true;
    case RDB_LENGTH_ENCODED:
        *encoded = true;
        *out = first & 0x3f;
        return true;
    default: break;
    }
    if (first == RDB_LENGTH_32) return take_big(in, 4, out);
    if (first == RDB_LENGTH_64) return take_big(in, 8, out);
    return rdb_fail(in, "unknown length encoding %d", first);
}

bool rdb_get_length(struct rdb_in *in, uint64_t *out) {
    bool encoded;
    if (!get_length(in, out, &encoded)) return false;
    return !encoded || rdb_fail(in, "an encoded string where a length belongs");
}

bool rdb_get_count(struct rdb_in *in, unsigned each, uint64_t *out) {
    if (!rdb_get_length(in, out)) return false;
    uint64_t all = rdb_in_left(in) + in->beyond;
    return *out <= all / each ||
           rdb_fail(in, "a count of %llu exceeds what there is", (unsigned long long)*out);
}

/* --- strings --- */

void rdb_text_deinit(struct rdb_text *text) {
    mem_free(text->room);
    *text = (struct rdb_text){0};
}

static bool text_of_int(struct rdb_in *in, unsigned bytes, struct rdb_text *text) {
    uint64_t raw = 0;
    if (!take(in, &raw, bytes)) return false;
    unsigned shift = 64 - 8 * bytes;
    int64_t value = (int64_t)(raw << shift) >> shift;
    text->s = (struct slice){text->digits, num_format_int64(text->digits, value)};
    return true;
}

static bool make_room(struct rdb_in *in, struct rdb_text *text, size_t len) {
    bool too_large = text->room_cap > ROOM_KEPT && len <= ROOM_KEPT;
    if (len <= text->room_cap && !too_large) return true;
    char *room = mem_try_realloc(text->room, len);
    if (room == NULL) return rdb_refuse(in, RDB_UNREADABLE, "no memory for a string of %zu bytes", len);
    text->room = room;
    text->room_cap = len;
    return true;
}

static bool lzf_head(struct rdb_in *in, struct rdb_text_head *out) {
    out->packed = true;
    if (!rdb_get_length(in, &out->bytes) || !rdb_get_length(in, &out->len)) return false;
    return (out->bytes <= UINT32_MAX && out->len <= UINT32_MAX && out->len &&
            out->len / LZF_RATIO_MAX <= out->bytes) ||
           rdb_fail(in, "a compressed string of impossible length");
}

static bool text_of_lzf(struct rdb_in *in, struct rdb_text *text) {
    struct rdb_text_head head;
    if (!lzf_head(in, &head) || !rdb_need(in, head.bytes) || !make_room(in, text, head.len)) return false;
    if (!lzf_decode(in->at, head.bytes, text->room, head.len))
        return rdb_fail(in, "a compressed string is damaged");
    in->at += head.bytes;
    text->s = (struct slice){text->room, head.len};
    return true;
}

bool rdb_get_text_head(struct rdb_in *in, struct rdb_text_head *out) {
    const uint8_t *start = in->at;
    bool encoded;
    *out = (struct rdb_text_head){0};
    if (!get_length(in, &out->len, &encoded)) return false;
    out->bytes = out->len;
    if (encoded && out->len == RDB_LZF) {
        if (!lzf_head(in, out)) return false;
    } else if (encoded) {
        *out = (struct rdb_text_head){0};
        in->at = start;
        return true;
    }
    uint64_t here = rdb_in_left(in);
    return out->bytes <= here || out->bytes - here <= in->beyond || rdb_fail(in, "it ends too early");
}

bool rdb_get_text(struct rdb_in *in, struct rdb_text *text) {
    uint64_t len;
    bool encoded;
    if (!get_length(in, &len, &encoded)) return false;
    if (likely(!encoded)) {
        if (!rdb_need(in, len)) return false;
        text->s = (struct slice){(const char *)in->at, len};
        in->at += len;
        return true;
    }
    switch (len) {
    case RDB_INT8: return text_of_int(in, 1, text);
    case RDB_INT16: return text_of_int(in, 2, text);
    case RDB_INT32: return text_of_int(in, 4, text);
    case RDB_LZF: return text_of_lzf(in, text);
    default: return rdb_fail(in, "unknown string encoding %d", (int)len);
    }
}

bool rdb_get_listpack(struct rdb_in *in, struct rdb_text *text) {
    if (!rdb_get_text(in, text)) return false;
    if (likely(!listpack_may_have_two_forms(text->s))) return true;
    struct rdb_text copy = {0};
    if (!make_room(in, &copy, LISTPACK_CONVERT_ROOM(text->s.len))) return false;
    copy.s = (struct slice){copy.room, listpack_convert(copy.room, text->s, false)};
    rdb_text_deinit(text);
    *text = copy;
    return true;
}

/* --- skipping --- */

bool rdb_skip(struct rdb_in *in, uint64_t bytes) {
    if (!rdb_need(in, bytes)) return false;
    in->at += bytes;
    return true;
}

bool rdb_skip_lengths(struct rdb_in *in, unsigned count) {
    uint64_t ignored;
    while (count-- > 0)
        if (!rdb_get_length(in, &ignored)) return false;
    return true;
}

bool rdb_skip_text(struct rdb_in *in) {
    uint64_t len;
    bool encoded;
    if (!get_length(in, &len, &encoded)) return false;
    if (!encoded) return rdb_skip(in, len);
    if (len <= RDB_INT32) return rdb_skip(in, (uint64_t)1 << len);
    if (len != RDB_LZF) return rdb_fail(in, "a string has an unknown encoding");
    return rdb_get_length(in, &len) && rdb_skip_lengths(in, 1) && rdb_skip(in, len);
}
