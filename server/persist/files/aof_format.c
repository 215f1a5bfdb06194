/* See aof_format.h. */
#include "server/persist/files/aof_format.h"
#include "common/base/hex.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/base/split.h"

/* --- writing --- */

static inline char *put_head(char *at, char mark, uint64_t number) {
    *at++ = mark;
    if (likely(number < 100)) {
        *at = (char)('0' + (unsigned)number / 10);
        at += number >= 10;
        *at++ = (char)('0' + (unsigned)number % 10);
    } else {
        at += num_format_uint64(at, number);
    }
    *at++ = '\r';
    *at++ = '\n';
    return at;
}

#define HEAD_MAX (NUM_INT64_CHARS_MAX + 3)

_Static_assert(HEAD_MAX <= AOF_HEAD_MAX, "one line's room");

size_t aof_write_head(char *out, char mark, uint64_t number) {
    return (size_t)(put_head(out, mark, number) - out);
}

size_t aof_command_room(const struct slice *argv, int argc) {
    size_t most = HEAD_MAX;
    for (int i = 0; i < argc; i++)
        most += HEAD_MAX + argv[i].len + 2;
    return most;
}

char *aof_write_command(char *at, const struct slice *argv, int argc) {
    at = put_head(at, '*', (uint64_t)argc);
    for (int i = 0; i < argc; i++) {
        at = put_head(at, '$', argv[i].len);
        if (argv[i].len) memcpy(at, argv[i].ptr, argv[i].len);
        at += argv[i].len;
        *at++ = '\r';
        *at++ = '\n';
    }
    return at;
}

void aof_put_command(struct buf *out, const struct slice *argv, int argc) {
    buf_reserve(out, aof_command_room(argv, argc));
    out->len = (size_t)(aof_write_command(out->ptr + out->len, argv, argc) - out->ptr);
}

void aof_put_select(struct buf *out, int db) {
    char digits[NUM_INT64_CHARS_MAX];
    struct slice words[2] = {SLICE("SELECT"), {digits, num_format_int64(digits, db)}};
    aof_put_command(out, words, 2);
}

void aof_put_time(struct buf *out, int64_t seconds) {
    buf_printf(out, AOF_TIME_MARK "%lld\r\n", (long long)seconds);
}

/* --- the stream --- */

#define NO_STREAM "-"

/* Without pipelining, each write has a group of its own, and often a #REPL line. So these lines are written
 * without printf. */
static char *put_number(char *at, int64_t number) {
    *at++ = ' ';
    return at + num_format_int64(at, number);
}

void aof_put_point(struct buf *out, const struct aof_point *point) {
    char numbers[2 * (1 + NUM_INT64_CHARS_MAX)];
    buf_append_str(out, AOF_POINT_MARK);
    buf_append_str(out, point->id[0] ? point->id : NO_STREAM);
    buf_append(out, numbers, (size_t)(put_number(put_number(numbers, point->shift), point->db) - numbers));
    buf_append_str(out, point->may_differ ? " differs\r\n" : "\r\n");
}

/* --- groups --- */

#define MARK_LEN (sizeof(AOF_GROUP_MARK) - 1)
/* Around the numbers: the mark, a blank, the checksum, the line's end. */
#define AROUND (MARK_LEN + 1 + 16 + 2)
_Static_assert(AROUND + (size_t)5 * (1 + NUM_INT64_CHARS_MAX) <= AOF_GROUP_MAX, "any five numbers fit");

static size_t print_numbers(const struct aof_group *g, char *out) {
    char *at = put_number(put_number(out + num_format_int64(out, g->start - g->shift), g->length), g->db);
    *at++ = ' ';
    return (size_t)(put_number(at + num_format_uint64(at, g->position), g->durable) - out);
}

void aof_group_place(struct aof_group *g, int64_t line_at) {
    char numbers[AOF_GROUP_MAX];
    g->start = line_at;
    g->shift = 0;
    for (;;) { /* a longer number may push the start further: twice at most */
        int64_t start = line_at + (int64_t)(print_numbers(g, numbers) + AROUND);
        if (start == g->start) return;
        g->start = start;
    }
}

/* Without the line's end. */
static size_t print_line(const struct aof_group *g, char *line) {
    char *at = mempcpy(line, AOF_GROUP_MARK, MARK_LEN);
    at += print_numbers(g, at);
    *at++ = ' ';
    for (int shift = 60; shift >= 0; shift -= 4)
        *at++ = "0123456789abcdef"[g->checksum >> shift & 15];
    return (size_t)(at - line);
}

size_t aof_group_line(struct aof_group *g, struct slice body, char *line) {
    g->checksum = aof_group_checksum(g, body);
    size_t len = print_line(g, line);
    line[len++] = '\r';
    line[len++] = '\n';
    return len;
}

void aof_group_print(const struct aof_group *g, struct buf *out) {
    char line[AOF_GROUP_MAX];
    buf_append(out, line, print_line(g, line));
}

static bool take_word(struct slice *line, struct slice *out) {
    *out = slice_take_until(line, ' ');
    return out->len > 0;
}

bool aof_point_parse(struct slice line, struct aof_point *out) {
    if (!slice_take_prefix(&line, AOF_POINT_MARK) || line.len == 0) return false;
    struct slice id, shift, db;
    int64_t number;
    *out = (struct aof_point){.db = -1};
    if (!take_word(&line, &id) || !take_word(&line, &shift) || !take_word(&line, &db)) return false;
    if (!num_parse_int64(shift.ptr, shift.len, &out->shift) || !num_parse_int64(db.ptr, db.len, &number))
        return false;
    if (number >= 0 && number <= INT32_MAX) out->db = (int)number;
    out->may_differ = slice_eq(line, SLICE("differs"));
    if (id.len != STREAM_ID_LEN) return slice_eq(id, SLICE(NO_STREAM));
    memcpy(out->id, id.ptr, id.len);
    return true;
}

bool aof_group_parse(struct slice line, struct aof_group *g) {
    if (!slice_take_prefix(&line, AOF_GROUP_MARK) || line.len == 0) return false;
    struct slice w[6];
    for (int i = 0; i < 6; i++)
        if (!take_word(&line, &w[i])) return false;
    int64_t db;
    if (line.len || !num_parse_int64(w[0].ptr, w[0].len, &g->start) ||
        !num_parse_int64(w[1].ptr, w[1].len, &g->length) || !num_parse_int64(w[2].ptr, w[2].len, &db) ||
        !num_parse_uint64(w[3].ptr, w[3].len, &g->position) ||
        !num_parse_int64(w[4].ptr, w[4].len, &g->durable) || w[5].len != 16 ||
        !hex_parse_lower(w[5], &g->checksum))
        return false;
    if (g->start < 0 || g->length < 0 || db < 0 || db > INT32_MAX) return false;
    g->db = (int32_t)db;
    g->shift = 0;
    return true;
}

/* --- checksums --- */

static uint64_t seed_of(const struct aof_group *g) {
    char numbers[AOF_GROUP_MAX];
    size_t len = print_numbers(g, numbers);
    return XXH3_64bits(numbers, len);
}

uint64_t aof_group_checksum(const struct aof_group *g, struct slice body) {
    return XXH3_64bits_withSeed(body.ptr, body.len, seed_of(g));
}

void aof_sum_begin(struct aof_sum *sum, const struct aof_group *g) {
    XXH3_64bits_reset_withSeed(&sum->state, seed_of(g));
}

void aof_sum_add(struct aof_sum *sum, const void *bytes, size_t len) {
    XXH3_64bits_update(&sum->state, bytes, len);
}

uint64_t aof_sum_end(struct aof_sum *sum) {
    return XXH3_64bits_digest(&sum->state);
}
