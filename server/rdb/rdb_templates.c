/* See rdb_templates.h. A template is kept as a count and the names, in the encoding of common/base/fields.h.
 * Their order does not matter here, and a name that comes twice shows when a hash is built. */
#include "server/rdb/rdb_templates.h"
#include "server/ds/listpack.h"

#define ERR_EMPTY "a hash template has no fields"

static struct slice key_of(const uint64_t *id) {
    return (struct slice){(const char *)id, sizeof(*id)};
}

void rdb_templates_deinit(struct rdb_templates *t) {
    struct slice id;
    void *names;
    for (size_t at = 0; map_next(&t->by_id, &at, &id, &names);)
        mem_free(names);
    map_deinit(&t->by_id);
    buf_deinit(&t->own);
}

static bool read_counted(struct rdb_in *in, struct rdb_text *text, struct buf *names) {
    uint64_t count;
    if (!rdb_get_count(in, 1, &count)) return false;
    if (count == 0) return rdb_fail(in, ERR_EMPTY);
    fields_put_number(names, count);
    while (count-- > 0) {
        if (!rdb_get_text(in, text)) return false;
        fields_put_bytes(names, text->s);
    }
    return true;
}

static bool read_packed(struct rdb_in *in, struct rdb_text *text, struct buf *names) {
    char digits[LISTPACK_INT_CHARS];
    if (!rdb_get_listpack(in, text)) return false;
    const void *lp = text->s.ptr;
    if (!listpack_valid(lp, text->s.len, true))
        return rdb_fail(in, "the fields of a hash template are damaged");
    if (listpack_first(lp) == 0) return rdb_fail(in, ERR_EMPTY);
    fields_put_number(names, listpack_count(lp));
    for (uint32_t at = listpack_first(lp); at; at = listpack_next(lp, at))
        fields_put_bytes(names, listpack_get(lp, at, digits));
    return true;
}

/* Into t->own. */
static bool read_names(struct rdb_templates *t, struct rdb_in *in, bool is_packed) {
    struct rdb_text text = {0};
    buf_clear(&t->own);
    bool ok = (is_packed ? read_packed : read_counted)(in, &text, &t->own);
    rdb_text_deinit(&text);
    return ok;
}

bool rdb_templates_define(struct rdb_templates *t, struct rdb_in *in, uint64_t seed) {
    uint64_t id;
    if (!rdb_get_length(in, &id) || !read_names(t, in, false)) return false;
    if (t->by_id.count == 0) map_init(&t->by_id, seed);
    if (map_get(&t->by_id, key_of(&id)))
        return rdb_fail(in, "hash template %llu is defined twice", (unsigned long long)id);
    struct slice *names = mem_alloc(sizeof(*names) + t->own.len);
    *names = (struct slice){memcpy(names + 1, t->own.ptr, t->own.len), t->own.len};
    map_put(&t->by_id, key_of(&id), names);
    return true;
}

static bool choose(struct rdb_templates *t, struct slice names, uint64_t *count) {
    t->chosen = (struct fields){.rest = names};
    *count = fields_number(&t->chosen, UINT64_MAX);
    return true;
}

bool rdb_templates_choose(struct rdb_templates *t, struct rdb_in *in, uint64_t id, uint64_t *count) {
    const struct slice *names = map_get(&t->by_id, key_of(&id));
    return names ? choose(t, *names, count)
                 : rdb_fail(in, "hash template %llu is not defined", (unsigned long long)id);
}

bool rdb_templates_read_own(struct rdb_templates *t, struct rdb_in *in, uint64_t *count) {
    uint64_t form;
    if (!rdb_get_length(in, &form)) return false;
    if (form > 1) return rdb_fail(in, "the fields of a hash template have an unknown form");
    return read_names(t, in, form == 0) && choose(t, buf_slice(&t->own), count);
}
