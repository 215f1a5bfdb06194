/* Entries go to the last node until the rules say that it is full. The last node's allocation grows in steps;
 * when the next node begins, it is cut to what it holds. A node whose last entry is deleted by its id goes;
 * one that an exact trim has emptied up to deleted entries stays, as in Redis, until it is trimmed as a
 * whole.
 *
 *      nodes (by first id)   [5-0]──►listpack  [105-0]──►listpack  [205-0]──►listpack····room
 *
 * Every change of a node's bytes passes open_node or seal_tail, every removal drop_node: that is where a walk
 * under way (stream_walk.h) takes a node as it was. */
#include "server/types/stream/stream.h"
#include "common/base/panic.h"
#include "common/base/slab.h"
#include "server/ds/listpack.h"
#include "server/types/stream/stream_group.h"
#include "server/types/stream/stream_radix.h"
#include "server/value/value_undo.h"

#define TAIL_ROOM_FIRST 96
#define NODE_BYTES_MAX  ((uint64_t)1 << 30)

struct stream *stream_alloc(void) {
    struct stream *s = slab_zalloc(sizeof(*s));
    id_tree_init(&s->nodes, sizeof(void *));
    name_index_init(&s->groups);
    return s;
}

struct entry *stream_entry_create(struct slice key, int64_t deadline_ms, struct stream *s) {
    struct entry *e = entry_create(VALUE_STREAM, ENC_TREE, key, deadline_ms, &s, sizeof(s));
    e->flags |= stream_entry_flags(s);
    return e;
}

struct entry *stream_create(struct slice key) {
    return stream_entry_create(key, ENTRY_NO_DEADLINE, stream_alloc());
}

uint8_t stream_entry_flags(const struct stream *s) {
    uint8_t flags = s->idmp ? ENTRY_STREAM_IDEMPOTENT : 0;
    struct name_cursor groups;
    const struct stream_group *g;
    name_cursor_begin(&groups, &s->groups);
    while ((g = name_cursor_next(&groups)))
        if (stream_group_released(g)) return flags | ENTRY_STREAM_RELEASED;
    return flags;
}

struct stream_idmp *stream_open_idmp(const struct stream *s) {
    struct value_undo *u = value_undo_of(s);
    if (u) value_undo_attach(u, s->idmp);
    return s->idmp;
}

static struct entry *restore_idmp(struct entry *e, const struct undo_part *p,
                                  const struct value_rules *rules) {
    struct stream_idmp *newer = stream_of(e)->idmp;
    stream_of(e)->idmp = stream_of(p->kept)->idmp;
    stream_of(p->kept)->idmp = newer;
    return e;
}

struct stream *stream_reset_idmp(struct stream *s, struct stream_idmp_settings settings) {
    struct stream_idmp *former = s->idmp;
    s->idmp = stream_idmp_create(former ? former->summary : STREAM_IDMP_UNUSED);
    s->idmp->summary.settings = settings;
    if (former == NULL && !value_undo_of(s)) return NULL;
    if (former && s->walk) stream_idmp_walk_detach(former);
    struct stream *alone = stream_alloc();
    alone->idmp = former;
    UNDO_SAVE(s, restore_idmp, .kept = stream_entry_create(SLICE(""), ENTRY_NO_DEADLINE, alone));
    return value_undo_of(s) ? NULL : alone;
}

/* --- nodes --- */

static void *node_of(void *value) {
    void *lp;
    memcpy(&lp, value, sizeof(lp));
    return lp;
}

static bool is_tail(const struct stream *s, const void *value) {
    return value == id_tree_last(&s->nodes, NULL);
}

/* Gives the node `value` points to `to` bytes of room where it has `from`. */
static void *resize_node(struct stream *s, void *value, size_t from, size_t to) {
    void *lp = node_of(value);
    if (!slab_serves(from, to)) {
        lp = slab_realloc(lp, from, to);
        memcpy(value, &lp, sizeof(lp));
        s->node_bytes += slab_good_size(to) - slab_good_size(from);
    }
    return lp;
}

static uint32_t node_room(const struct stream *s, const void *value) {
    return is_tail(s, value) ? s->tail_room : listpack_bytes(node_of((void *)(uintptr_t)value));
}

static undo_restore restore_node;

/* `lp` is NULL for a new node. */
static inline void save_node(const struct stream *s, struct stream_id master, const void *lp) {
    struct value_undo *u = value_undo_of(s);
    if (u && value_undo_is_first(u, UNDO_BYTES(master)))
        UNDO_SAVE(s, restore_node, .name = UNDO_BYTES(master), .bytes = {lp, lp ? listpack_bytes(lp) : 0});
}

/* A node is about to change and may need `more` bytes. The last node keeps the room that it gets, which is
 * twice what it had, but not above `room_max` without need. */
static void *open_node(struct stream *s, struct stream_id master, void *value, size_t more, size_t room_max) {
    save_node(s, master, node_of(value));
    if (unlikely(s->walk != NULL)) stream_walk_copy_node(s->walk, master, value, node_room(s, value));
    void *lp = node_of(value);
    size_t bytes = listpack_bytes(lp);
    if (!is_tail(s, value)) return resize_node(s, value, bytes, bytes + more);
    if (bytes + more <= s->tail_room) return lp;
    size_t room = 2 * (size_t)s->tail_room < room_max ? 2 * (size_t)s->tail_room : room_max;
    if (room < bytes + more) room = bytes + more;
    lp = resize_node(s, value, s->tail_room, room);
    s->tail_room = (uint32_t)room;
    return lp;
}

/* After a node that is not the last was opened with `more` bytes and had `bytes`: keeps what it needs. */
static void close_node(struct stream *s, void *value, size_t bytes, size_t more) {
    if (!is_tail(s, value)) resize_node(s, value, bytes + more, listpack_bytes(node_of(value)));
}

/* The last node gets no more entries: it keeps what it needs. */
static void seal_tail(struct stream *s, struct stream_id master, void *value) {
    if (unlikely(s->walk != NULL)) stream_walk_copy_node(s->walk, master, value, s->tail_room);
    resize_node(s, value, s->tail_room, listpack_bytes(node_of(value)));
    s->tail_room = 0;
}

static void drop_node(struct stream *s, struct stream_id master, void *value) {
    bool tail = is_tail(s, value);
    void *lp = node_of(value);
    size_t room = tail ? s->tail_room : listpack_bytes(lp);
    save_node(s, master, lp);
    s->node_bytes -= slab_good_size(room);
    if (likely(s->walk == NULL) || !stream_walk_keeps_node(s->walk, master, (uint32_t)room))
        slab_free(lp, room);
    id_tree_remove(&s->nodes, master);
    stream_radix_update(&s->nodes, &s->radix_nodes, master, -1);
    if (!tail) return;
    void *last = id_tree_last(&s->nodes, NULL);
    s->tail_room = last ? listpack_bytes(node_of(last)) : 0;
}

/* --- undoing --- */

static struct entry *restore_node(struct entry *e, const struct undo_part *p,
                                  const struct value_rules *rules) {
    struct stream *s = stream_of(e);
    struct stream_id master, last;
    memcpy(&master, p->name.ptr, sizeof(master));
    void *value = id_tree_find(&s->nodes, master);
    if (value) drop_node(s, master, value);
    if (p->bytes.ptr == NULL) return e;
    value = id_tree_last(&s->nodes, &last);
    if (value == NULL || stream_id_less(last, master)) {
        if (value) seal_tail(s, last, value);
        s->tail_room = (uint32_t)p->bytes.len;
    }
    void *copy = memcpy(slab_alloc(p->bytes.len), p->bytes.ptr, p->bytes.len);
    stream_radix_update(&s->nodes, &s->radix_nodes, master, 1);
    memcpy(id_tree_insert(&s->nodes, master), &copy, sizeof(copy));
    s->node_bytes += slab_good_size(p->bytes.len);
    return e;
}

static struct entry *restore_counts(struct entry *e, const struct undo_part *p,
                                    const struct value_rules *rules) {
    struct stream *s = stream_of(e);
    memcpy(s, p->bytes.ptr, p->bytes.len);
    if (s->idmp) memcpy(&s->idmp->summary, p->name.ptr, p->name.len);
    e->flags = (uint8_t)((e->flags & ~ENTRY_STREAM_FLAGS) | stream_entry_flags(s));
    return e;
}

/* The counts and ids are the members before `nodes`. */
void stream_undo_begin(const struct entry *e) {
    const struct stream *s = stream_of(e);
    UNDO_SAVE(s, restore_counts, .bytes = {(const char *)s, offsetof(struct stream, nodes)},
              .name = s->idmp ? UNDO_BYTES(s->idmp->summary) : SLICE(""));
}

/* --- adding --- */

static uint64_t pairs_bytes(const struct slice *pairs, size_t count) {
    uint64_t bytes = 0;
    for (size_t i = 0; i < 2 * count; i++)
        bytes += pairs[i].len;
    return bytes;
}

static uint64_t node_bytes_max(const struct stream_rules *rules) {
    uint64_t max = rules->node_bytes_max;
    return max && max < NODE_BYTES_MAX ? max : NODE_BYTES_MAX;
}

static bool has_room(const void *lp, uint64_t more, const struct stream_rules *rules) {
    if (listpack_bytes(lp) + more >= node_bytes_max(rules)) return false;
    return rules->node_entries_max == 0 ||
           stream_node_live(lp) + stream_node_deleted(lp) < rules->node_entries_max;
}

static void *begin_node(struct stream *s, struct stream_id id, const struct slice *pairs, size_t count) {
    size_t need = stream_node_first_room(pairs, count);
    size_t room = need < TAIL_ROOM_FIRST ? TAIL_ROOM_FIRST : need;
    void *lp = slab_alloc(room);
    save_node(s, id, NULL);
    stream_node_init(lp, pairs, count);
    stream_radix_update(&s->nodes, &s->radix_nodes, id, 1);
    memcpy(id_tree_insert(&s->nodes, id), &lp, sizeof(lp));
    s->node_bytes += slab_good_size(room);
    s->tail_room = (uint32_t)room;
    return lp;
}

enum stream_added stream_append(struct stream *s, struct stream_id id, const struct slice *pairs,
                                size_t count, const struct stream_rules *rules) {
    if (!stream_id_less(s->last_id, id)) return STREAM_ID_TOO_SMALL;
    uint64_t bytes = pairs_bytes(pairs, count);
    if (bytes > STREAM_ENTRY_BYTES_MAX || count > STREAM_ENTRY_FIELDS_MAX) return STREAM_TOO_LARGE;

    struct stream_id master = id;
    void *value = id_tree_last(&s->nodes, &master), *lp;
    if (value && has_room(node_of(value), bytes, rules)) {
        lp = open_node(s, master, value, stream_node_entry_room(pairs, count), node_bytes_max(rules));
    } else {
        if (value) seal_tail(s, master, value);
        lp = begin_node(s, master = id, pairs, count);
    }
    stream_node_append(lp, master, id, pairs, count);

    s->last_id = id;
    s->entries_added++;
    if (s->length++ == 0) s->first_id = id;
    return STREAM_ADDED;
}

void stream_set_last_id(struct stream *s, struct stream_id id) {
    struct stream_id master;
    void *value;
    while ((value = id_tree_last(&s->nodes, &master)) && stream_id_less(id, master))
        drop_node(s, master, value);
    s->last_id = id;
}

bool stream_next_id(const struct stream *s, int64_t now_ms, struct stream_id *id) {
    if (now_ms > 0 && (uint64_t)now_ms > s->last_id.ms) {
        *id = (struct stream_id){(uint64_t)now_ms, 0};
        return true;
    }
    *id = s->last_id;
    return stream_id_step_up(id);
}

/* --- deleting --- */

void stream_find_first(struct stream *s) {
    struct stream_range r;
    stream_range_begin(&r, s, STREAM_ID_MIN, STREAM_ID_MAX, false);
    s->first_id = stream_range_next(&r) ? r.entry.id : STREAM_ID_MIN;
}

/* Marks the entry at `at` of a node that stays; returns by how much all entries have moved. */
static int32_t mark_entry(struct stream *s, struct stream_id master, void *value, uint32_t at) {
    size_t bytes = listpack_bytes(node_of(value));
    int32_t moved = stream_node_mark_deleted(open_node(s, master, value, STREAM_NODE_MARK_ROOM, 0), at);
    close_node(s, value, bytes, STREAM_NODE_MARK_ROOM);
    s->length--;
    return moved;
}

/* Finds the entry, if it is there and not deleted, and its node. */
static bool find_entry(const struct stream *s, struct stream_id id, struct id_cursor *c,
                       struct stream_entry *e) {
    if (stream_id_less(s->last_id, id) || !id_cursor_seek_back(c, &s->nodes, id)) return false;
    struct stream_node n;
    stream_node_open(&n, node_of(c->value), c->id);
    bool more = stream_node_first(&n, e);
    while (more && (e->flags & STREAM_ENTRY_DELETED || stream_id_less(e->id, id)))
        more = stream_node_next(&n, e);
    return more && stream_id_eq(e->id, id);
}

bool stream_has(const struct stream *s, struct stream_id id) {
    struct id_cursor c;
    struct stream_entry e;
    return find_entry(s, id, &c, &e);
}

bool stream_delete(struct stream *s, struct stream_id id) {
    struct id_cursor c;
    struct stream_entry e;
    if (!find_entry(s, id, &c, &e)) return false;
    if (stream_node_live(node_of(c.value)) == 1) {
        drop_node(s, c.id, c.value);
        s->length--;
    } else {
        mark_entry(s, c.id, c.value, e.at);
    }
    if (stream_id_less(s->max_deleted_id, id)) s->max_deleted_id = id;
    if (stream_id_eq(id, s->first_id)) stream_find_first(s);
    return true;
}

/* --- trimming --- */

/* Whether the whole node goes. Deleted entries behind the last one count too: that is how Redis decides, and
 * clients see by the reply to an approximate trim what was taken for a whole node. */
static bool is_below_min_id(const struct id_cursor *at, const struct stream_trim *trim) {
    struct stream_node n;
    stream_node_open(&n, node_of(at->value), at->id);
    struct stream_entry e;
    bool more = stream_node_last(&n, &e);
    while (more && e.flags & STREAM_ENTRY_DELETED && stream_id_less(e.id, trim->min_id))
        more = stream_node_prev(&n, &e);
    return !more || stream_id_less(e.id, trim->min_id);
}

/* Takes entries off the beginning of the first node, which does not go as a whole, even if only deleted
 * entries are left in it. */
static uint64_t trim_within(struct stream *s, const struct stream_trim *trim, void *value,
                            struct stream_id master) {
    uint64_t trimmed = 0;
    struct stream_node n;
    struct stream_entry e;
    stream_node_open(&n, node_of(value), master);
    for (bool more = stream_node_first(&n, &e); more; more = stream_node_next(&n, &e)) {
        if (e.flags & STREAM_ENTRY_DELETED) continue;
        if (trim->by == STREAM_TRIM_MAXLEN ? s->length <= trim->max_len : !stream_id_less(e.id, trim->min_id))
            break;
        int32_t moved = mark_entry(s, master, value, e.at);
        stream_node_moved(&n, &e, node_of(value), moved);
        trimmed++;
    }
    return trimmed;
}

/* The leading nodes that a trim removes whole. */
struct cut {
    uint64_t nodes, entries;
    bool splits_next; /* the node after them may lose entries too */
};

static struct cut measure_cut(const struct stream *s, const struct stream_trim *trim) {
    uint64_t surplus = trim->by == STREAM_TRIM_MINID ? UINT64_MAX : 0;
    if (trim->by == STREAM_TRIM_MAXLEN && s->length > trim->max_len) surplus = s->length - trim->max_len;
    uint64_t allowed = trim->limit ? trim->limit : UINT64_MAX;
    struct cut cut = {0};
    struct id_cursor at;
    if (surplus == 0 || !id_cursor_seek(&at, &s->nodes, STREAM_ID_MIN)) return cut;
    do {
        uint64_t total = cut.entries + stream_node_live(node_of(at.value));
        if (total > surplus || total > allowed ||
            (trim->by == STREAM_TRIM_MINID && !is_below_min_id(&at, trim)))
            return (struct cut){cut.nodes, cut.entries, !trim->whole_nodes && total <= allowed};
        cut = (struct cut){cut.nodes + 1, total, false};
    } while (cut.entries < surplus && id_cursor_next(&at));
    return cut;
}

uint64_t stream_trim(struct stream *s, const struct stream_trim *trim) {
    struct cut cut = measure_cut(s, trim);
    s->length -= cut.entries;
    for (uint64_t i = 0; i < cut.nodes + cut.splits_next; i++) {
        struct stream_id master;
        void *head = id_tree_first(&s->nodes, &master);
        if (i < cut.nodes)
            drop_node(s, master, head);
        else
            cut.entries += trim_within(s, trim, head, master);
    }
    if (cut.entries) stream_find_first(s);
    return cut.entries;
}

/* --- ranges --- */

void stream_range_begin(struct stream_range *r, const struct stream *s, struct stream_id start,
                        struct stream_id end, bool reverse) {
    r->stream = s;
    r->start = start;
    r->end = end;
    r->reverse = reverse;
    r->begun = false;
}

/* Comes to the node where the range begins. */
static bool seek_node(struct stream_range *r) {
    r->begun = true;
    const struct id_tree *nodes = &r->stream->nodes;
    struct stream_id from = r->reverse ? r->end : r->start;
    return id_cursor_seek_back(&r->nodes, nodes, from) ||
           (!r->reverse && id_cursor_seek(&r->nodes, nodes, from));
}

/* The nearest entry of the node under the cursor. One that was loaded may have none at all. */
static bool enter_node(struct stream_range *r) {
    stream_node_open(&r->node, node_of(r->nodes.value), r->nodes.id);
    return r->reverse ? stream_node_last(&r->node, &r->entry) : stream_node_first(&r->node, &r->entry);
}

static bool step(struct stream_range *r) {
    if (r->begun &&
        (r->reverse ? stream_node_prev(&r->node, &r->entry) : stream_node_next(&r->node, &r->entry)))
        return true;
    bool more =
        r->begun ? (r->reverse ? id_cursor_prev(&r->nodes) : id_cursor_next(&r->nodes)) : seek_node(r);
    while (more && !enter_node(r))
        more = r->reverse ? id_cursor_prev(&r->nodes) : id_cursor_next(&r->nodes);
    return more;
}

bool stream_range_next(struct stream_range *r) {
    while (step(r)) {
        if (r->entry.flags & STREAM_ENTRY_DELETED) continue;
        bool below = stream_id_less(r->entry.id, r->start), above = stream_id_less(r->end, r->entry.id);
        if (r->reverse ? below : above) return false;
        if (!below && !above) return true;
    }
    return false;
}
