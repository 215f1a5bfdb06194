/* A small hash is its listpack. Any other is a count and its fields, whose deadlines Redis and Valkey write
 * differently (server/rdb/rdb_format.h). A hash with a template (server/rdb/rdb_templates.h) is read as an
 * ordinary one. */
#include "server/types/hash/hash_rdb.h"
#include "server/rdb/rdb_format.h"
#include "server/types/hash/hash_deadlines.h"
#include "server/types/hash/hash_int.h"
#include "server/value/rdb_read.h"
#include "server/value/rdb_write.h"

#define ERR_DEADLINE "the deadline of a field is out of range"

/* --- writing --- */

static uint8_t rdb_code(const struct value_head *head, int version) {
    bool small = head->encoding != ENC_TREE;
    if (!(head->traits & TRAIT_BIT(TRAIT_ELEMENT_DEADLINES)))
        return small && !(head->flags & ENTRY_ELEMENTS_EXPIRE) ? RDB_HASH_LISTPACK : RDB_HASH;
    if (rdb_is_valkey(version)) return RDB_HASH_VALKEY_TTLS;
    return small ? RDB_HASH_LISTPACK_TTLS : RDB_HASH_FIELD_TTLS;
}

/* A DUMP on a replica. */
static void put_without_hidden(struct rdb_out *out, const struct entry *e) {
    size_t bytes = listpack_bytes(hash_small(e));
    void *lp = memcpy(mem_alloc(bytes), hash_small(e), bytes);
    listpack_lean_erase_n(lp, listpack_first(lp), 3 * (uint32_t)e->size);
    rdb_put_lean(out, lp);
    mem_free_sized(lp, bytes);
}

static void put_shared(struct rdb_out *out, const struct entry *e) {
    char lp[SHARED_LISTPACK_BYTES_MAX];
    hash_shared_to_listpack(e, lp);
    rdb_put_string(out, (struct slice){lp, listpack_bytes(lp)});
}

static bool put_small(struct rdb_out *out, const struct entry *e, uint8_t code) {
    if (code != RDB_HASH_LISTPACK && code != RDB_HASH_LISTPACK_TTLS) return false;
    if (code == RDB_HASH_LISTPACK_TTLS) rdb_put_u64(out, (uint64_t)hash_next_deadline(e));
    if (hash_is_shared(e))
        put_shared(out, e);
    else if (e->size)
        put_without_hidden(out, e);
    else
        rdb_put_lean(out, hash_small(e));
    return true;
}

static void put_head(const struct rdb_writer *w) {
    if (w->code == RDB_HASH_FIELD_TTLS) rdb_put_u64(w->out, (uint64_t)w->head->earliest_ms);
    rdb_put_count(w);
}

static void put_piece(const struct rdb_writer *w, const void *piece) {
    const struct hash_piece *p = piece;
    bool dated = p->deadline_ms != ENTRY_NO_DEADLINE;
    if (w->code == RDB_HASH_FIELD_TTLS)
        rdb_put_length(w->out, dated ? (uint64_t)(p->deadline_ms - w->head->earliest_ms) + 1 : 0);
    rdb_put_string(w->out, p->field);
    rdb_put_string(w->out, p->value);
    if (w->code == RDB_HASH_VALKEY_TTLS) rdb_put_u64(w->out, dated ? (uint64_t)p->deadline_ms : UINT64_MAX);
}

/* --- reading --- */

/* Drops the held fields that the value has already, or that came earlier in the group. */
static void drop_known_fields(struct rdb_build *b, struct slice *pairs) {
    char scratch[LISTPACK_INT_CHARS];
    size_t kept = 0;
    for (size_t i = 0; i < b->held; i++) {
        struct slice value;
        bool known = b->entry && hash_get(b->entry, pairs[2 * i], scratch, &value);
        for (size_t k = 0; k < kept && !known; k++)
            known = slice_eq(pairs[2 * k], pairs[2 * i]);
        if (known) continue;
        pairs[2 * kept] = pairs[2 * i];
        pairs[2 * kept + 1] = pairs[2 * i + 1];
        b->deadline[kept++] = b->deadline[i];
    }
    b->held = (unsigned)kept;
}

static size_t add_held(struct rdb_build *b) {
    struct slice pairs[2 * RDB_GROUP];
    struct hash_rules rules = hash_rules_from(b->rules);
    size_t created = 0;
    for (size_t i = 0; i < b->held; i++) {
        pairs[2 * i] = b->text[2 * i].s;
        pairs[2 * i + 1] = b->text[2 * i + 1].s;
    }
    if (b->twice) drop_known_fields(b, pairs);
    if (b->held == 0) return 0;
    if (b->entry) {
        b->entry = hash_set(b->entry, pairs, b->held, &rules, &created);
    } else {
        b->entry = hash_create(b->key, pairs, b->held, &rules);
        created = hash_count(b->entry);
    }
    for (size_t i = 0; b->dated && i < b->held; i++)
        b->entry = hash_set_deadline(b->entry, pairs[2 * i], b->deadline[i], &rules);
    return created;
}

/* Redis writes how far it lies behind the earliest one, plus one; 0: none. */
static bool read_deadline(struct rdb_value *v, struct rdb_in *in) {
    uint64_t behind;
    if (!rdb_get_length(in, &behind)) return false;
    if (v->earliest > INT64_MAX || behind > INT64_MAX - v->earliest + 1) return rdb_fail(in, ERR_DEADLINE);
    v->build.deadline[v->build.held] = behind ? (int64_t)(v->earliest + behind - 1) : ENTRY_NO_DEADLINE;
    return true;
}

static bool read_valkey_deadline(struct rdb_value *v, struct rdb_in *in) {
    uint64_t deadline_ms;
    if (!rdb_get_u64(in, &deadline_ms)) return false;
    bool dated = deadline_ms != UINT64_MAX;
    if (dated && deadline_ms > INT64_MAX) return rdb_fail(in, ERR_DEADLINE);
    v->build.deadline[v->build.held] = dated ? (int64_t)deadline_ms : ENTRY_NO_DEADLINE;
    return true;
}

static bool read_field(struct rdb_value *v, struct rdb_in *in) {
    struct rdb_text *text = rdb_build_slot(&v->build);
    return (v->type != RDB_HASH_FIELD_TTLS || read_deadline(v, in)) && rdb_get_text(in, text) &&
           rdb_get_text(in, text + 1) && (v->type != RDB_HASH_VALKEY_TTLS || read_valkey_deadline(v, in));
}

static const struct rdb_collection collection = {VALUE_HASH, "Hash", .has_value = true, .add = add_held};

static bool read_template_value(struct rdb_value *v, struct rdb_in *in) {
    struct rdb_text *text = rdb_build_slot(&v->build);
    if (!rdb_get_text(in, text + 1)) return false;
    text->s = rdb_templates_next_name(&v->templates);
    return true;
}

static enum rdb_status read_template_values(struct rdb_value *v, struct rdb_in *in, size_t budget) {
    static const struct rdb_elements layout = {.collection = &collection, .read = read_template_value};
    if (!v->counted) {
        const uint8_t *start = in->at;
        uint64_t id;
        v->counted = v->type == RDB_HASH_TEMPLATE
                         ? rdb_templates_read_own(&v->templates, in, &v->left)
                         : rdb_get_length(in, &id) && rdb_templates_choose(&v->templates, in, id, &v->left);
        if (!v->counted) return rdb_in_rewind(in, start);
        rdb_build_begin(&v->build, v->rules, &collection, v->key, v->left);
    }
    return rdb_read_elements(v, &layout, in, budget);
}

static bool read_template_pack(struct rdb_value *v, struct rdb_in *in) {
    bool has_names = v->type == RDB_HASH_TEMPLATE_PACK;
    uint64_t count = 0;
    int64_t id;
    if ((has_names && !rdb_templates_read_own(&v->templates, in, &count)) || !rdb_get_listpack(in, &v->text))
        return false;
    const void *lp = v->text.s.ptr;
    uint32_t at = listpack_valid(lp, v->text.s.len, true) ? listpack_first(lp) : 0;
    if (at == 0 || !listpack_get_int(lp, at, &id)) return rdb_fail(in, "the values of a hash are damaged");
    if (!has_names && !rdb_templates_choose(&v->templates, in, (uint64_t)id, &count)) return false;
    if (listpack_count(lp) - 1 != count) return rdb_fail(in, "a hash and its template differ in length");

    rdb_build_begin(&v->build, v->rules, &collection, v->key, count);
    while ((at = listpack_next(lp, at)) != 0) {
        struct rdb_text *text = rdb_build_slot(&v->build);
        text[0].s = rdb_templates_next_name(&v->templates);
        text[1].s = listpack_get(lp, at, text[1].digits);
        if (!rdb_build_added(&v->build, in)) return false;
    }
    v->entry = rdb_build_finish(&v->build, in);
    return v->entry != NULL;
}

static enum rdb_status read_step(struct rdb_value *v, struct rdb_in *in, size_t budget) {
    const uint8_t *start = in->at;
    if (v->type >= RDB_HASH_TEMPLATE) return read_template_values(v, in, budget);
    if (v->type >= RDB_HASH_TEMPLATE_PACK)
        return read_template_pack(v, in) ? RDB_DONE : rdb_in_rewind(in, start);
    if (v->type == RDB_HASH || v->type == RDB_HASH_FIELD_TTLS || v->type == RDB_HASH_VALKEY_TTLS) {
        bool relative = v->type == RDB_HASH_FIELD_TTLS;
        struct rdb_elements counted = {&collection, relative ? 3 : 2, v->type != RDB_HASH, relative,
                                       read_field};
        return rdb_read_elements(v, &counted, in, budget);
    }
    struct rdb_blob_form form = {.collection = &collection,
                                 .form = v->type == RDB_HASH_ZIPMAP    ? BLOB_ZIPMAP
                                         : v->type == RDB_HASH_ZIPLIST ? BLOB_ZIPLIST
                                                                       : BLOB_LISTPACK,
                                 .is_kept_lean = true,
                                 .copied_max = hash_rules_from(v->rules).listpack_entries_max};
    if (v->type == RDB_HASH_LISTPACK_TTLS) form.deadlines_valid = hash_triples_valid;
    enum rdb_status status = rdb_read_blob(v, &form, in);
    if (status == RDB_DONE && v->rules->hash_templates && entry_encoding(v->entry) == ENC_LISTPACK &&
        !entry_elements_expire(v->entry))
        v->entry = hash_share(v->rules->hash_templates, v->entry);
    return status;
}

const struct rdb_ops hash_rdb = {
    .codes = RDB_CODE_BIT(RDB_HASH) | RDB_CODE_BIT(RDB_HASH_ZIPMAP) | RDB_CODE_BIT(RDB_HASH_ZIPLIST) |
             RDB_CODE_BIT(RDB_HASH_LISTPACK) | RDB_CODE_BIT(RDB_HASH_VALKEY_TTLS) |
             RDB_CODE_BIT(RDB_HASH_FIELD_TTLS) | RDB_CODE_BIT(RDB_HASH_LISTPACK_TTLS) |
             RDB_CODE_BIT(RDB_HASH_TEMPLATE_PACK) | RDB_CODE_BIT(RDB_HASH_TEMPLATE_PACK_ID) |
             RDB_CODE_BIT(RDB_HASH_TEMPLATE) | RDB_CODE_BIT(RDB_HASH_TEMPLATE_ID),
    .code = rdb_code,
    .put_small = put_small,
    .put_head = put_head,
    .put_piece = put_piece,
    .read_step = read_step,
};
