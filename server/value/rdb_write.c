/* A small value is written at once; any other as its head, its pieces and its tail (see rdb_write.h). A
 * snapshot calls the same three functions of the type for a value that it walks. */
#include "server/value/rdb_write.h"
#include "common/base/panic.h"
#include "server/ds/listpack.h"
#include "server/rdb/rdb_format.h"

int rdb_version_of_traits(unsigned traits, int version) {
    if (rdb_is_valkey(version) && traits & TRAIT_BIT(TRAIT_VALKEY_81)) return RDB_VERSION_VALKEY_MAX;
    int needed = traits & TRAIT_BIT(TRAIT_BLESSED)  ? RDB_VERSION_BLESSED
                 : traits & TRAIT_BIT(TRAIT_RDB_14) ? 14
                 : traits & TRAIT_BIT(TRAIT_RDB_13) ? 13
                 : traits & TRAIT_BIT(TRAIT_RDB_12) ? 12
                                                    : 0;
    return needed > version ? needed : version;
}

static bool payload_has_two_forms(const struct entry *e) {
    return entry_encoding(e) == ENC_LISTPACK && unlikely(entry_payload_size(e) >= LISTPACK_TWO_FORMS_MIN) &&
           listpack_may_have_two_forms((struct slice){entry_payload(e), entry_payload_size(e)});
}

struct piece_search {
    bool (*matches)(const void *piece);
    bool is_found;
};

static void search_piece(void *search, const void *piece) {
    struct piece_search *s = search;
    s->is_found = s->is_found || s->matches(piece);
}

bool rdb_depends_on_reader(const struct entry *e) {
    struct piece_search search = {type_of(e)->rdb->depends_on_reader, false};
    if (search.matches) value_each_piece(e, search_piece, &search);
    return search.is_found;
}

bool rdb_has_two_forms(const struct entry *e) {
    return payload_has_two_forms(e) || rdb_depends_on_reader(e);
}

uint8_t rdb_type_of(const struct entry *e, int version) {
    struct value_head head = value_head_of(e);
    if (payload_has_two_forms(e)) head.encoding = ENC_TREE; /* all servers read single elements */
    return head.type->rdb->code(&head, version);
}

static void put_piece(void *writer, const void *piece) {
    const struct rdb_writer *w = writer;
    w->head->type->rdb->put_piece(w, piece);
}

bool rdb_put_step(struct rdb_out *out, const struct entry *e, uint8_t code, struct rdb_progress *progress,
                  size_t elements) {
    const struct type_table *type = type_of(e);
    struct rdb_writer w = {out, &progress->head, code};
    if (progress->head.type == NULL) {
        if (type->rdb->put_small && type->rdb->put_small(out, e, code)) return true;
        progress->head = value_head_of(e);
        type->measure(e, &progress->head);
        type->rdb->put_head(&w);
    }
    progress->cursor = type->pieces(e, progress->cursor, elements, put_piece, &w);
    if (progress->cursor) return false;
    if (type->rdb->put_tail) type->rdb->put_tail(&w);
    return true;
}

void rdb_put_value(struct rdb_out *out, const struct entry *e, uint8_t code) {
    rdb_put_step(out, e, code, &(struct rdb_progress){0}, SIZE_MAX);
}

void rdb_put_count(const struct rdb_writer *w) {
    rdb_put_length(w->out, w->head->count);
}

void rdb_put_payload(struct rdb_out *out, const struct entry *e) {
    rdb_put_string(out, (struct slice){entry_payload(e), entry_payload_size(e)});
}

void rdb_put_lean(struct rdb_out *out, const void *lean) {
    size_t bytes = listpack_lean_full_bytes(lean);
    rdb_put_string_head(out, bytes, bytes <= RDB_COMPRESS_MAX);
    buf_reserve(&out->bytes, bytes);
    listpack_from_lean(out->bytes.ptr + out->bytes.len, lean);
    out->bytes.len += bytes;
}
