/* How a path hash is stored (see pathhash.h), and the steps that undo its changes. */
#include "server/types/pathhash/pathhash.h"
#include "common/base/fields.h"
#include "common/base/panic.h"
#include "common/base/slab.h"
#include "server/ds/budget.h"
#include "server/types/pathhash/path_walk.h"
#include "server/value/value_cursor.h"
#include "server/value/value_undo.h"

#define CUT_PATHS_MIN 128 /* fewer may fill no leaf */

static struct rank_item *item_of(struct path *p) {
    return (struct rank_item *)(p + 1);
}

static size_t path_size(struct path *p) {
    return sizeof(*p) + rank_item_size(item_of(p));
}

/* --- reading --- */

struct path *pathhash_at(const struct pathhash *h, size_t rank) {
    struct rank_cursor cursor;
    return path_of_item(rank_cursor_seek(&cursor, &h->paths, rank, 0));
}

static struct path *last_up_to(const struct pathhash *h, struct slice name) {
    size_t count = rank_tree_count_before(&h->paths, name, true);
    return count ? pathhash_at(h, count - 1) : NULL;
}

struct path *pathhash_find(const struct pathhash *h, struct slice name) {
    struct path *p = last_up_to(h, name);
    return p && slice_eq(path_name(p), name) ? p : NULL;
}

/* Each stored prefix of the text is also a prefix of the last path up to the text. */
struct path *pathhash_longest_prefix(const struct pathhash *h, struct slice text) {
    for (struct path *p; (p = last_up_to(h, text)) != NULL;) {
        struct slice name = path_name(p);
        size_t common = 0;
        while (common < name.len && common < text.len && name.ptr[common] == text.ptr[common])
            common++;
        if (common == name.len) return p;
        must(common < text.len);
        text.len = common;
    }
    return NULL;
}

struct path_range pathhash_with_prefix(const struct pathhash *h, struct slice prefix) {
    struct path_range range = {rank_tree_count_before(&h->paths, prefix, false), h->paths.count};
    while (prefix.len && (uint8_t)prefix.ptr[prefix.len - 1] == UINT8_MAX)
        prefix.len--;
    if (prefix.len == 0) return range;
    struct buf next = {0};
    buf_append_slice(&next, prefix);
    ((uint8_t *)next.ptr)[next.len - 1]++;
    range.end = rank_tree_count_before(&h->paths, buf_slice(&next), false);
    buf_deinit(&next);
    return range;
}

/* --- changing --- */

struct entry *pathhash_create(struct slice key, int64_t deadline_ms) {
    struct pathhash *h = slab_zalloc(sizeof(*h));
    rank_tree_init(&h->paths);
    return entry_create(VALUE_PATHHASH, ENC_TREE, key, deadline_ms, &h, sizeof(void *));
}

/* Takes `fields`. */
static struct path *add_path(struct pathhash *h, struct slice name, struct entry *fields) {
    struct rank_item *item = rank_item_create(name, 0);
    struct path *p = slab_alloc(sizeof(*p) + rank_item_size(item));
    p->fields = fields;
    memcpy(item_of(p), item, rank_item_size(item));
    rank_item_destroy(&item);
    rank_tree_insert(&h->paths, item_of(p));
    return p;
}

static struct entry *copy_fields(const struct entry *fields) {
    return value_copy(fields, SLICE(""), ENTRY_NO_DEADLINE);
}

static struct entry *add_copies(struct entry *to, const struct entry *from) {
    const struct path *p;
    for (size_t rank = 0; (p = pathhash_at(pathhash_of(from), rank)) != NULL; rank++)
        add_path(pathhash_of(to), path_name(p), copy_fields(p->fields));
    return to;
}

/* Returns the fields, or NULL if a walk keeps them. */
static struct entry *take_path(struct pathhash *h, struct path *p) {
    struct entry *fields = p->fields;
    rank_tree_remove(&h->paths, item_of(p));
    slab_free(p, path_size(p));
    return path_walk_keep(fields) ? NULL : fields;
}

/* `bytes` has for each field its name, whether it existed, and its value. */
static struct entry *restore_fields(struct entry *e, const struct undo_part *part,
                                    const struct value_rules *rules) {
    struct pathhash *h = pathhash_of(e);
    for (struct fields in = {.rest = part->bytes}; in.rest.len;) {
        struct path *p = pathhash_find(h, part->name);
        struct slice field = fields_bytes(&in);
        if (fields_number(&in, 1))
            pathhash_set(h, p, part->name, (struct slice[]){field, fields_bytes(&in)}, 1, rules);
        else if (p)
            pathhash_delete_fields(h, p, &field, 1);
    }
    return e;
}

static struct entry *restore_path(struct entry *e, const struct undo_part *part,
                                  const struct value_rules *rules) {
    add_path(pathhash_of(e), part->name, copy_fields(part->kept));
    return e;
}

static struct entry *restore_cut(struct entry *e, const struct undo_part *part,
                                 const struct value_rules *rules) {
    return add_copies(e, part->kept);
}

/* The tree tells its walk of an item that leaves. */
static void before_change(struct pathhash *h, struct path *p, struct slice name, const struct slice *fields,
                          size_t count, size_t stride) {
    if (p && h->paths.walk) {
        rank_tree_remove(&h->paths, item_of(p));
        rank_tree_insert(&h->paths, item_of(p));
    }
    if (value_undo_of(h) == NULL) return;
    struct buf old = {0};
    struct map saved; /* a command may name a large field many times */
    map_init(&saved, value_undo_of(h)->saved.seed);
    for (const struct slice *field = fields; field < fields + count * stride; field += stride) {
        char digits[LISTPACK_INT_CHARS];
        struct slice value;
        bool exists = p && hash_get(p->fields, *field, digits, &value);
        if (exists && count > 1 && map_put(&saved, *field, h)) continue;
        fields_put_bytes(&old, *field);
        fields_put_number(&old, exists);
        if (exists) fields_put_bytes(&old, value);
    }
    UNDO_SAVE(h, restore_fields, .name = name, .bytes = buf_slice(&old));
    map_deinit(&saved);
    buf_deinit(&old);
}

struct path *pathhash_set(struct pathhash *h, struct path *p, struct slice name, const struct slice *pairs,
                          size_t count, const struct value_rules *rules) {
    struct hash_rules own = {.secret = rules->secret,
                             .listpack_entries_max = (size_t)rules->limits->hash_max_listpack_entries,
                             .listpack_value_max = rules->limits->hash_max_listpack_value,
                             .now_ms = rules->now_ms};
    before_change(h, p, name, pairs, count, 2);
    if (p == NULL) return add_path(h, name, hash_create(SLICE(""), pairs, count, &own));
    p->fields = hash_set(p->fields, pairs, count, &own, &(size_t){0});
    return p;
}

size_t pathhash_delete_fields(struct pathhash *h, struct path *p, const struct slice *fields, size_t count) {
    size_t deleted = 0;
    before_change(h, p, path_name(p), fields, count, 1);
    p->fields = hash_delete(p->fields, fields, count, &deleted);
    struct entry *emptied = hash_count(p->fields) ? NULL : take_path(h, p);
    if (emptied) value_free(emptied);
    return deleted;
}

struct entry *pathhash_remove(struct pathhash *h, struct path *p) {
    bool log_keeps = value_undo_of(h) && h->paths.walk == NULL;
    UNDO_SAVE(h, restore_path, .name = path_name(p), .kept = log_keeps ? p->fields : copy_fields(p->fields));
    struct entry *fields = take_path(h, p);
    return log_keeps ? NULL : fields;
}

struct entry *pathhash_cut(struct pathhash *h, struct path_range range) {
    if (range.end - range.first < CUT_PATHS_MIN || (h->paths.walk && value_undo_of(h))) return NULL;
    struct entry *cut = pathhash_create(SLICE(""), ENTRY_NO_DEADLINE);
    rank_tree_move_leaves(&h->paths, range.first, range.end, &pathhash_of(cut)->paths);
    if (h->paths.walk) path_walk_keep_cut(h->paths.walk->arg, cut, &pathhash_of(cut)->paths);
    UNDO_SAVE(h, restore_cut, .kept = cut);
    return h->paths.walk || value_undo_of(h) ? NULL : cut;
}

/* --- value_ops --- */

static const char *encoding_name(const struct entry *e) {
    return "pathhash";
}

static size_t effort(const struct entry *e) {
    const struct pathhash *h = pathhash_of(e);
    size_t sum = 2 + h->paths.count;
    for (size_t rank = h->released; rank < h->paths.count && sum <= VALUE_EFFORT_CLOSELY; rank++) {
        const struct path *p = pathhash_at(h, rank);
        sum += hash_count(p->fields) + value_effort(p->fields) + path_name(p).len / VALUE_EFFORT_BYTES;
    }
    return sum;
}

static bool release(struct entry *e, size_t *budget) {
    struct pathhash *h = pathhash_of(e);
    for (; h->released < h->paths.count; h->released++) {
        struct path *p = pathhash_at(h, h->released);
        if (*budget == 0 || !value_free_step(p->fields, budget)) return false;
        slab_free(p, path_size(p));
    }
    if (!rank_tree_deinit_step(&h->paths, budget)) return false;
    slab_free(h, sizeof(*h));
    return true;
}

static struct rank_item *move_path(void *unused, struct rank_item *item) {
    struct path *p = path_of_item(item);
    p->fields = slab_tight_move(p->fields, entry_size(p->fields));
    return item_of(slab_move(p, path_size(p)));
}

/* The hashes use the cursor too. So the rank in the tree is in `outer`, and that of the hash in `inner`. */
static bool compact(struct entry *e, struct value_cursor *cursor, size_t *budget) {
    struct pathhash *h = pathhash_of(e);
    size_t rank = cursor->outer.at;
    bool is_through = rank_tree_compact(&h->paths, &rank, budget, move_path, NULL);
    cursor->outer.at = (uint32_t)rank;
    if (!is_through) return false;
    for (struct path *p; (p = pathhash_at(h, cursor->inner.at)) != NULL; budget_spend(budget, 1)) {
        if (*budget == 0 || !value_compact(p->fields, cursor, budget)) return false;
        *cursor = (struct value_cursor){.outer = cursor->outer, .inner.at = cursor->inner.at + 1};
    }
    if (h->paths.walk == NULL) entry_set_pointer(e, slab_move(h, sizeof(*h)));
    return true;
}

static size_t memory(const struct entry *e, size_t samples) {
    const struct pathhash *h = pathhash_of(e);
    size_t count = h->paths.count, seen = samples && samples < count ? samples : count, bytes = 0;
    for (size_t i = 0; i < seen; i++) {
        struct path *p = pathhash_at(h, i * (count / seen));
        bytes += slab_good_size(path_size(p)) + value_memory(p->fields, samples);
    }
    if (seen && seen < count) bytes = bytes / seen * count;
    return slab_good_size(sizeof(*h)) + rank_tree_bytes(&h->paths) + bytes;
}

static struct entry *copy(const struct entry *e, struct slice key, int64_t deadline_ms) {
    return add_copies(pathhash_create(key, deadline_ms), e);
}

const struct value_ops pathhash_ops = {
    .encoding_name = encoding_name,
    .effort = effort,
    .release = release,
    .compact = compact,
    .memory = memory,
    .copy = copy,
};
