/* Large strings, lists, sets, sorted sets and hashes are written as a count and their elements, a few in each
 * step. Streams, and hashes whose fields have deadlines, are written in one step.
 *
 * The reader does not verify the checksum. It travels on into the journal, where RESTORE needs it. */
#include "server/transaction/payload.h"
#include "common/base/crc.h"
#include "server/persist/dump.h"
#include "server/rdb/rdb_format.h"
#include "server/types/string/string.h"

#define SMALL_EFFORT  64 /* of value_effort */
#define STEP_ELEMENTS 128
#define STEP_NODES    4 /* of a list or stream */
#define STEP_BYTES    ((size_t)64 << 10)

/* --- writing --- */

enum payload_form payload_form_of(const struct entry *e) {
    int64_t number;
    if (entry_type(e) == VALUE_LIST)
        return strcmp(value_encoding_name(e), "quicklist") ? PAYLOAD_USUAL : PAYLOAD_GROWN;
    if (entry_encoding(e) == ENC_TREE || (e->flags & ENTRY_GREW)) return PAYLOAD_GROWN;
    return entry_encoding(e) == ENC_BYTES && string_int64(e, &number) ? PAYLOAD_DIGITS : PAYLOAD_USUAL;
}

bool payload_is_small(const struct entry *e) {
    return entry_type(e) == VALUE_STRING ? string_len(e) <= STEP_BYTES : value_effort(e) <= SMALL_EFFORT;
}

static void put_member(void *out, struct slice member) {
    rdb_put_string(out, member);
}

static bool put_element(void *out, struct slice element) {
    rdb_put_string(out, element);
    return true;
}

static void put_scored(void *out, struct slice member, double score) {
    rdb_put_string(out, member);
    rdb_put_double(out, score);
}

static void put_field(void *out, struct slice field, struct slice value) {
    rdb_put_string(out, field);
    rdb_put_string(out, value);
}

static size_t length_of(const struct entry *e) {
    switch (entry_type(e)) {
    case VALUE_STRING: return string_len(e);
    case VALUE_LIST: return list_count(e);
    case VALUE_SET: return set_count(e);
    case VALUE_ZSET: return zset_count(e);
    default: return hash_count(e);
    }
}

/* Returns the next cursor, or 0 at the end. */
static uint64_t put_piece(struct rdb_out *out, const struct entry *e, uint64_t cursor) {
    char scratch[STRING_VIEW_CHARS];
    size_t left = length_of(e) - cursor, count = STEP_ELEMENTS;
    switch (entry_type(e)) {
    case VALUE_STRING:
        count = left < STEP_BYTES ? left : STEP_BYTES;
        buf_append(&out->bytes, string_view(e, scratch).ptr + cursor, count);
        break;
    case VALUE_LIST: list_range(e, cursor, count, false, put_element, out); break;
    case VALUE_ZSET: zset_range(e, cursor, count, false, put_scored, out); break;
    case VALUE_SET: return set_scan(e, cursor, count, put_member, out);
    default: return hash_scan(e, cursor, count, put_field, out);
    }
    return count < left ? cursor + count : 0;
}

bool payload_write_step(struct payload_writer *w, const struct entry *e, struct buf *out) {
    static const uint8_t types[VALUE_TYPES] = {[VALUE_STRING] = RDB_STRING,
                                               [VALUE_LIST] = RDB_LIST,
                                               [VALUE_SET] = RDB_SET,
                                               [VALUE_ZSET] = RDB_ZSET_2,
                                               [VALUE_HASH] = RDB_HASH};
    if (!w->begun && (payload_is_small(e) || entry_type(e) == VALUE_STREAM || entry_fields_expire(e))) {
        dump_write(e, RDB_VERSION_SETS, false, out);
        return true;
    }
    size_t start = out->len;
    struct rdb_out piece = {.bytes = *out, .unmarked = true};
    if (!w->begun) {
        rdb_put_byte(&piece, types[entry_type(e)]);
        rdb_put_length(&piece, length_of(e));
        w->begun = true;
    }
    w->cursor = put_piece(&piece, e, w->cursor);
    if (w->cursor == 0) rdb_put_u16(&piece, RDB_VERSION_MIN_WRITTEN);
    w->crc = crc64(w->crc, piece.bytes.ptr + start, piece.bytes.len - start);
    if (w->cursor == 0) rdb_put_u64(&piece, w->crc);
    *out = piece.bytes;
    return w->cursor == 0;
}

/* --- reading --- */

void payload_read_begin(struct payload_reader *r, const struct keyspace *ks, struct slice key,
                        struct slice bytes, enum payload_form form) {
    r->rules = rdb_rules_of(ks);
    r->form = form;
    if (form == PAYLOAD_GROWN) {
        r->rules.hash.listpack_entries_max = r->rules.zset.listpack_entries_max = 0;
        r->rules.set.listpack_entries_max = r->rules.set.intset_entries_max = 0;
        r->rules.list.listpack_bytes_max = 0;
    }
    r->bytes = bytes;
    r->at = 1;
    r->window = STEP_BYTES;
    if (bytes.len) rdb_value_begin(&r->value, &r->rules, (uint8_t)bytes.ptr[0], key);
}

static struct entry *in_form(struct entry *e, enum payload_form form) {
    char scratch[STRING_VIEW_CHARS];
    if (form == PAYLOAD_USUAL || entry_type(e) != VALUE_STRING) return e;
    if (entry_encoding(e) == ENC_INT) e = string_assign_bytes(e, string_view(e, scratch));
    if (form == PAYLOAD_GROWN) e->flags |= ENTRY_GREW;
    return e;
}

enum rdb_status payload_read_step(struct payload_reader *r, struct entry **out) {
    if (r->bytes.len < r->at + RDB_FOOTER_LEN) return RDB_BAD;
    size_t left = r->bytes.len - RDB_FOOTER_LEN - r->at, window = left < r->window ? left : r->window;
    struct rdb_in in;
    rdb_in_init(&in, (struct slice){r->bytes.ptr + r->at, window}, left - window);
    enum rdb_status status =
        rdb_value_step(&r->value, &in, r->value.type == RDB_LIST_QUICKLIST_2 ? STEP_NODES : STEP_ELEMENTS);
    r->at += window - rdb_in_left(&in);
    bool stuck =
        status == RDB_SHORT && rdb_in_left(&in) == window; /* one element is larger than the window */
    r->window = stuck ? 2 * window : STEP_BYTES;
    if (status == RDB_AGAIN || (status == RDB_SHORT && window < left)) return RDB_AGAIN;
    if (status != RDB_DONE) return RDB_BAD;
    r->at += RDB_FOOTER_LEN;
    *out = in_form(rdb_value_take(&r->value), r->form);
    return RDB_DONE;
}

void payload_reader_deinit(struct payload_reader *r) {
    rdb_value_deinit(&r->value);
}
