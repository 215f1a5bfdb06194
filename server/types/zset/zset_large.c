/* The large form, and what is done without knowing the form (zset_ops).
 *
 *      entry: header │ key │ pointer ──► struct zset_large
 *                                          members: buckets ──┐
 *                                                             ├──► one item per member: score, bytes
 *                                          ranks: leaves ─────┘
 *
 * An item is found by its bytes through the table and by its place through the tree; neither holds a copy of
 * member or score. With sixteen bytes of member that is 24 or 32 for the item, some 13 for the table and 9 to
 * 11 for the tree.
 *
 * A snapshot goes by the tree: every change of an item passes it, and it hands out what is about to change
 * (rank_tree_walk_begin). */
#include "common/base/panic.h"
#include "common/base/slab.h"
#include "server/ds/pace.h"
#include "server/types/zset/zset_int.h"
#include "server/value/value_cursor.h"
#include "server/value/value_undo.h"

static uint64_t item_hash(const void *secret, const void *item) {
    return hash_slice(secret, rank_item_member(item));
}

static inline bool item_has_member(const void *item, const void *member) {
    return slice_eq_short(rank_item_member(item), *(const struct slice *)member);
}

static inline bool item_is(const void *item, const void *other) {
    return item == other;
}

static size_t free_item(void *item) {
    struct rank_item *gone = item;
    size_t effort = 1 + rank_item_member(gone).len / VALUE_EFFORT_BYTES;
    rank_item_destroy(&gone);
    return effort;
}

static size_t item_memory(const void *item) {
    return rank_item_memory(item);
}

static void *copy_item(const void *item) {
    return rank_item_create(rank_item_member(item), rank_item_score(item));
}

static const struct items_kind kind = {item_hash, free_item, item_memory, copy_item};

struct zset_large *zset_large_create(const struct hash_secret *secret) {
    struct zset_large *z = slab_alloc(sizeof(*z));
    z->members = items_create(&kind, secret);
    rank_tree_init(&z->ranks);
    return z;
}

static void skip_item(void *arg, void *item) {
    pace(1);
}

void zset_large_abandon(struct zset_large **z) {
    if (pace_is_on()) {
        table_drain(zset_table_of(*z), &(size_t){0}, SIZE_MAX, skip_item, NULL);
        while (!table_deinit_step(zset_table_of(*z), MEM_HUGE_PAGE))
            pace_bytes(MEM_HUGE_PAGE);
    }
    table_deinit(zset_table_of(*z));
    slab_free((*z)->members, sizeof(*(*z)->members));
    rank_tree_deinit(&(*z)->ranks);
    slab_free(*z, sizeof(**z));
    *z = NULL;
}

struct rank_item *zset_large_find(const struct table *members, uint64_t hash, struct slice member,
                                  struct table_pos *pos) {
    return table_find(members, hash, item_has_member, &member, pos);
}

void zset_large_look_ahead(const struct table *members, const struct slice *first, size_t stride,
                           size_t count, uint64_t *hashes) {
    for (size_t i = 0; i < count; i++) {
        const struct slice *member = (const void *)((const char *)first + i * stride);
        hashes[i] = zset_member_hash(members, *member);
        table_prefetch_bucket(members, hashes[i]);
    }
    if (count > 1) table_prefetch_items(members, hashes, count); /* else nothing would overlap */
}

/* --- changing --- */

/* `bytes` is its score; without one it was absent. */
static struct entry *restore_member(struct entry *e, const struct undo_part *p,
                                    const struct value_rules *rules) {
    struct zset_rules own = zset_rules_from(rules);
    const double *score = (const void *)p->bytes.ptr;
    if (score == NULL) return zset_remove(e, &p->name, 1, &(size_t){0});
    return zset_add(e, &(struct zset_pair){p->name, *score}, 1, 0, &own, &(struct zset_added){0});
}

static inline void save_member(const struct zset_large *z, const struct rank_item *item) {
    UNDO_SAVE(z, restore_member, .name = rank_item_member(item),
              .bytes = UNDO_BYTES((double){rank_item_score(item)}));
}

void zset_large_insert(struct zset_large *z, uint64_t hash, struct slice member, double score) {
    UNDO_SAVE(z, restore_member, .name = member);
    struct rank_item *item = rank_item_create(member, score);
    items_note_size(zset_table_of(z), member.len);
    table_insert(zset_table_of(z), hash, item);
    rank_tree_insert(&z->ranks, item);
}

void zset_large_append(struct zset_large *z, struct slice member, double score) {
    struct rank_item *item = rank_item_create(member, score);
    items_note_size(zset_table_of(z), member.len);
    table_insert(zset_table_of(z), zset_member_hash(zset_table_of(z), member), item);
    rank_tree_append(&z->ranks, item);
}

void zset_large_rescore(struct zset_large *z, struct table_pos pos, double score) {
    struct rank_item *item = table_item(pos);
    save_member(z, item);
    if (likely(rank_item_can_hold(item, score))) {
        rank_tree_rescore(&z->ranks, item, score);
        return;
    }
    struct rank_item *wide = rank_item_create_wide(rank_item_member(item), score);
    rank_tree_remove(&z->ranks, item);
    rank_tree_insert(&z->ranks, wide);
    table_replace(pos, wide);
    rank_item_destroy(&item);
}

bool zset_large_remove(struct zset_large *z, uint64_t hash, struct slice member) {
    struct table_pos pos;
    struct rank_item *item = zset_large_find(zset_table_of(z), hash, member, &pos);
    if (!item) return false;
    save_member(z, item);
    rank_tree_remove(&z->ranks, item);
    table_remove(zset_table_of(z), hash, pos);
    rank_item_destroy(&item);
    return true;
}

/* Items come in order of rank and lie all over memory: some at a time are fetched, then their buckets. */
void zset_large_remove_ranks(struct zset_large *z, size_t start, size_t count) {
    while (count > 0) {
        struct rank_item *items[ZSET_GROUP];
        uint64_t hashes[ZSET_GROUP];
        size_t n = count < ZSET_GROUP ? count : ZSET_GROUP;
        struct rank_cursor c;
        items[0] = rank_cursor_seek(&c, &z->ranks, start, (ptrdiff_t)n);
        for (size_t i = 1; i < n; i++)
            items[i] = rank_cursor_next(&c);
        for (size_t i = 0; i < n; i++) {
            hashes[i] = zset_member_hash(zset_table_of(z), rank_item_member(items[i]));
            table_prefetch_bucket(zset_table_of(z), hashes[i]);
        }
        for (size_t i = 0; i < n; i++) {
            struct table_pos pos;
            must(table_find(zset_table_of(z), hashes[i], item_is, items[i], &pos) != NULL);
            save_member(z, items[i]);
            must(rank_tree_remove_at(&z->ranks, start) == items[i]);
            table_remove(zset_table_of(z), hashes[i], pos);
            rank_item_destroy(&items[i]);
        }
        count -= n;
    }
}

/* --- without knowing the form --- */

static const char *zset_encoding_name(const struct entry *e) {
    return zset_is_small(e) ? "listpack" : "skiplist";
}

static size_t zset_effort(const struct entry *e) {
    if (zset_is_small(e)) return 1;
    return items_effort(zset_large_of(e)->members, &kind) + zset_large_of(e)->ranks.leaves;
}

static bool zset_release(struct entry *e, size_t *budget) {
    struct zset_large *z = zset_large_of(e);
    if (z->members && !items_release(z->members, &kind, budget)) return false;
    z->members = NULL;
    if (!rank_tree_deinit_step(&z->ranks, budget)) return false;
    slab_free(z, sizeof(*z));
    return true;
}

/* The tree leads to the item; its slot in the table is looked up only if it moves. */
static struct rank_item *move_item(void *members, struct rank_item *item) {
    struct table_pos pos = {NULL, 0};
    if (slab_would_move(item, rank_item_size(item)))
        must(table_find(members, zset_member_hash(members, rank_item_member(item)), item_is, item, &pos));
    item = slab_move(item, rank_item_size(item));
    if (pos.bucket) table_replace(pos, item);
    return item;
}

static bool zset_compact(struct entry *e, struct value_cursor *cursor, size_t *budget) {
    struct zset_large *z = zset_large_of(e);
    if (z->ranks.walk == NULL) {
        z = slab_move(z, sizeof(*z));
        entry_set_pointer(e, z);
        z->members = items_move(z->members);
    }
    return rank_tree_compact(&z->ranks, &cursor->index, budget, move_item, zset_table_of(z)) &&
           table_compact(zset_table_of(z), &cursor->bucket, budget, NULL, NULL);
}

static size_t zset_memory(const struct entry *e, size_t samples) {
    if (zset_is_small(e)) return 0;
    const struct zset_large *z = zset_large_of(e);
    return slab_good_size(sizeof(*z)) + items_memory(z->members, &kind, samples) + rank_tree_bytes(&z->ranks);
}

static void copy_pair(void *arg, struct slice member, double score) {
    zset_large_append(arg, member, score);
    pace_bytes(member.len);
}

static struct entry *zset_copy(const struct entry *e, struct slice key, int64_t deadline_ms) {
    if (zset_is_small(e))
        return entry_create(entry_type(e), ENC_LISTPACK, key, deadline_ms, entry_payload(e),
                            entry_payload_size(e));
    struct zset_large *copy = zset_large_create(zset_table_of(zset_large_of(e))->owner);
    zset_range(e, 0, SIZE_MAX, false, copy_pair, copy);
    return entry_create(entry_type(e), ENC_TREE, key, deadline_ms, &copy, sizeof(copy));
}

static const struct table *zset_members(const struct entry *e) {
    return zset_table_of(zset_large_of(e));
}

static const struct rank_tree *zset_ranks(const struct entry *e) {
    return &zset_large_of(e)->ranks;
}

const struct value_ops zset_ops = {
    .encoding_name = zset_encoding_name,
    .effort = zset_effort,
    .release = zset_release,
    .compact = zset_compact,
    .memory = zset_memory,
    .copy = zset_copy,
    .members = zset_members,
    .ranks = zset_ranks,
};
