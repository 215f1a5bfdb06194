/* See rdb_stream.h. What comes from outside is believed only after it was checked: a node must be one, and
 * the ids of nodes ascend. What is said about the nodes follows from them, and is put right where it does not
 * agree: early versions of Redis 5 miscounted, and later ones keep and save what they were given. So are
 * groups in files: what is pending is so once, with one consumer of the group, or with nobody. */
#include "server/persist/rdb_stream.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/ds/listpack.h"
#include "server/persist/rdb_format.h"
#include "server/types/stream_walk.h"

/* --- writing --- */

static void put_raw_id(struct rdb_out *out, struct stream_id id) {
    rdb_put_u64(out, __builtin_bswap64(id.ms));
    rdb_put_u64(out, __builtin_bswap64(id.seq));
}

static void put_id(struct rdb_out *out, struct stream_id id) {
    rdb_put_length(out, id.ms);
    rdb_put_length(out, id.seq);
}

uint8_t rdb_stream_type(int version) {
    return version >= RDB_VERSION_SETS ? RDB_STREAM_3 : RDB_STREAM_2;
}

void rdb_put_stream_node(struct rdb_out *out, struct stream_id id, struct slice listpack) {
    rdb_put_length(out, 16); /* the id is a string of sixteen bytes */
    put_raw_id(out, id);
    rdb_put_string(out, listpack);
}

static void put_nodes(struct rdb_out *out, const struct stream *s) {
    struct id_cursor at;
    rdb_put_length(out, s->nodes.count);
    for (bool more = id_cursor_seek(&at, &s->nodes, STREAM_ID_MIN); more; more = id_cursor_next(&at)) {
        void *lp;
        memcpy(&lp, at.value, sizeof(lp));
        rdb_put_stream_node(out, at.id, (struct slice){lp, listpack_bytes(lp)});
    }
}

static void put_consumer(struct rdb_out *out, const struct stream_consumer *c, uint8_t type) {
    struct id_cursor at;
    rdb_put_string(out, stream_consumer_name(c));
    rdb_put_u64(out, (uint64_t)c->seen_ms);
    if (type == RDB_STREAM_3) rdb_put_u64(out, (uint64_t)c->active_ms);
    rdb_put_length(out, c->pending.count);
    for (bool more = id_cursor_seek(&at, &c->pending, STREAM_ID_MIN); more; more = id_cursor_next(&at))
        put_raw_id(out, at.id);
}

void rdb_put_stream_group(struct rdb_out *out, const struct stream_group *g, uint8_t type) {
    struct id_cursor at;
    rdb_put_string(out, stream_group_name(g));
    put_id(out, g->last_id);
    rdb_put_length(out, (uint64_t)g->entries_read);
    rdb_put_length(out, g->pending.count);
    for (bool more = id_cursor_seek(&at, &g->pending, STREAM_ID_MIN); more; more = id_cursor_next(&at)) {
        const struct stream_nack *nack = at.value;
        put_raw_id(out, at.id);
        rdb_put_u64(out, (uint64_t)nack->delivered_ms);
        rdb_put_length(out, nack->deliveries);
    }
    struct name_cursor consumers;
    const struct stream_consumer *c;
    rdb_put_length(out, g->consumers.count);
    name_cursor_begin(&consumers, &g->consumers);
    while ((c = name_cursor_next(&consumers)))
        put_consumer(out, c, type);
}

void rdb_put_stream_head(struct rdb_out *out, const struct stream_head *head) {
    rdb_put_length(out, head->length);
    put_id(out, head->last_id);
    put_id(out, head->first_id);
    put_id(out, head->max_deleted_id);
    rdb_put_length(out, head->entries_added);
    rdb_put_length(out, head->groups);
}

void rdb_put_stream(struct rdb_out *out, const struct entry *e, uint8_t type) {
    const struct stream *s = stream_of(e);
    put_nodes(out, s);
    const struct stream_head head = {s->length,   s->entries_added,  s->last_id,
                                     s->first_id, s->max_deleted_id, s->groups.count};
    rdb_put_stream_head(out, &head);
    struct name_cursor groups;
    const struct stream_group *g;
    name_cursor_begin(&groups, &s->groups);
    while ((g = name_cursor_next(&groups)))
        rdb_put_stream_group(out, g, type);
}

/* --- reading --- */

#define MISCOUNTED "its entries were counted again"
#define FORGOTTEN  "what was pending twice, or with nobody, is not"

enum phase { PHASE_COUNT, PHASE_NODES, PHASE_HEAD, PHASE_GROUPS };

static bool get_raw_id(struct rdb_in *in, struct stream_id *id) {
    return rdb_get_u64_big(in, &id->ms) && rdb_get_u64_big(in, &id->seq);
}

static bool get_id(struct rdb_in *in, struct stream_id *id) {
    return rdb_get_length(in, &id->ms) && rdb_get_length(in, &id->seq);
}

/* The id of the last entry in a node that has one. */
static struct stream_id last_entry(const void *lp, struct stream_id master) {
    struct stream_node n;
    struct stream_entry e;
    stream_node_open(&n, lp, master);
    bool more = stream_node_last(&n, &e);
    while (more && e.flags & STREAM_ENTRY_DELETED)
        more = stream_node_prev(&n, &e);
    must(more);
    return e.id;
}

/* Whether a node with that id comes after what was read. */
static bool ascends(const struct rdb_stream *r, struct stream_id id) {
    struct stream_id before;
    if (r->entries && !stream_id_less(r->last, id)) return false;
    return id_tree_last(&r->stream->nodes, &before) == NULL || stream_id_less(before, id);
}

/* The node that was read, with the number of its entries as it is. */
static void *copy_node(struct rdb_stream *r, struct slice lp, int64_t live, int64_t deleted) {
    bool right =
        stream_node_live(lp.ptr) == (uint64_t)live && stream_node_deleted(lp.ptr) == (uint64_t)deleted;
    void *copy = mem_try_alloc(lp.len + (right ? 0 : 2 * STREAM_NODE_MARK_ROOM));
    if (copy == NULL) return NULL;
    memcpy(copy, lp.ptr, lp.len);
    if (right) return copy;
    r->mended = MISCOUNTED;
    stream_node_set_counts(copy, live, deleted);
    return mem_realloc(copy, listpack_bytes(copy));
}

static bool get_node(struct rdb_stream *r, struct rdb_in *in, struct rdb_text *text) {
    struct stream *s = r->stream;
    uint64_t id_len;
    struct stream_id id;
    if (!rdb_get_length(in, &id_len)) return false;
    if (id_len != 16)
        return rdb_fail(in, "the id of a stream's node has %llu bytes", (unsigned long long)id_len);
    if (!get_raw_id(in, &id) || !rdb_get_text(in, text)) return false;
    int64_t live, deleted;
    if (!stream_node_check(text->s.ptr, text->s.len, id, &live, &deleted))
        return rdb_fail(in, "Stream listpack integrity check failed");
    if (!ascends(r, id)) return live ? rdb_fail(in, "the nodes of the stream do not ascend") : true;
    if (live) r->last = last_entry(text->s.ptr, id);
    void *lp = copy_node(r, text->s, live, deleted);
    if (lp == NULL) return rdb_refuse(in, RDB_UNREADABLE, "no memory for %zu bytes", text->s.len);
    memcpy(id_tree_insert(&s->nodes, id), &lp, sizeof(lp));
    s->node_bytes += mem_good_size(listpack_bytes(lp));
    s->tail_room = listpack_bytes(lp);
    r->entries += stream_node_live(lp);
    return true;
}

/* What older files do not tell follows from the entries. */
static void find_first(struct stream *s) {
    struct stream_range range;
    stream_range_begin(&range, s, STREAM_ID_MIN, STREAM_ID_MAX, false);
    s->first_id = stream_range_next(&range) ? range.entry.id : STREAM_ID_MIN;
}

static bool get_head(struct rdb_stream *r, uint8_t type, struct rdb_in *in) {
    struct stream *s = r->stream;
    struct stream_id first;
    if (!rdb_get_length(in, &s->length) || !get_id(in, &s->last_id)) return false;
    s->entries_added = s->length;
    s->max_deleted_id = STREAM_ID_MIN;
    if (type != RDB_STREAM &&
        (!get_id(in, &first) || !get_id(in, &s->max_deleted_id) || !rdb_get_length(in, &s->entries_added)))
        return false;
    if (s->length != r->entries) {
        if (type == RDB_STREAM) s->entries_added = r->entries;
        s->length = r->entries;
        r->mended = MISCOUNTED;
    }
    if (s->entries_added > INT64_MAX || s->entries_added < s->length) {
        s->entries_added = s->length;
        r->mended = MISCOUNTED;
    }
    find_first(s);
    if (r->entries && stream_id_less(s->last_id, r->last)) {
        s->last_id = r->last;
        r->mended = "its last id is that of its last entry";
    }
    stream_set_last_id(s, s->last_id); /* nodes of deleted entries may be above it */
    return rdb_get_count(in, 4, &r->left);
}

/* A pending entry belongs to exactly one consumer. False: the stream is refused for one that does not. */
static bool may_forget(struct rdb_stream *r, struct rdb_in *in) {
    if (!r->mends) return rdb_fail(in, "an entry of a stream is pending twice, or with nobody");
    r->mended = FORGOTTEN;
    return true;
}

static bool get_pending(struct rdb_stream *r, struct stream_group *g, struct rdb_in *in) {
    uint64_t count, delivered;
    if (!rdb_get_count(in, 25, &count)) return false;
    for (; count; count--) {
        struct stream_id id;
        uint64_t deliveries;
        if (!get_raw_id(in, &id) || !rdb_get_u64(in, &delivered) || !rdb_get_length(in, &deliveries))
            return false;
        if (id_tree_find(&g->pending, id)) {
            if (!may_forget(r, in)) return false;
            continue;
        }
        *(struct stream_nack *)id_tree_insert(&g->pending, id) =
            (struct stream_nack){.delivered_ms = (int64_t)delivered, .deliveries = deliveries};
    }
    return true;
}

static bool get_consumer(struct rdb_stream *r, struct stream_group *g, uint8_t type, struct rdb_in *in,
                         struct rdb_text *text, uint64_t *assigned) {
    uint64_t seen, active, count;
    if (!rdb_get_text(in, text)) return false;
    struct stream_consumer *c = stream_consumer_create(g, text->s, 0);
    if (c == NULL) return rdb_fail(in, "Duplicate stream consumer detected");
    if (!rdb_get_u64(in, &seen)) return false;
    active = seen;
    if (type == RDB_STREAM_3 && !rdb_get_u64(in, &active)) return false;
    c->seen_ms = (int64_t)seen;
    c->active_ms = (int64_t)active;
    if (!rdb_get_count(in, 16, &count)) return false;
    for (; count; count--) {
        struct stream_id id;
        if (!get_raw_id(in, &id)) return false;
        struct stream_nack *nack = stream_nack_find(g, id);
        if (nack == NULL || nack->consumer) {
            if (!may_forget(r, in)) return false;
            continue;
        }
        nack->consumer = c;
        id_tree_insert(&c->pending, id);
        ++*assigned;
    }
    return true;
}

/* What no consumer has. */
static void forget_orphans(struct stream_group *g) {
    struct id_cursor at;
    struct stream_id from = STREAM_ID_MIN;
    while (id_cursor_seek(&at, &g->pending, from)) {
        struct stream_id id = at.id;
        bool orphan = ((const struct stream_nack *)at.value)->consumer == NULL;
        if (orphan) id_tree_remove(&g->pending, id);
        from = id;
        if (!stream_id_step_up(&from)) return;
    }
}

static bool fill_group(struct rdb_stream *r, struct stream_group *g, uint8_t type, struct rdb_in *in,
                       struct rdb_text *text) {
    uint64_t count, assigned = 0;
    if (!get_pending(r, g, in) || !rdb_get_count(in, 10, &count)) return false;
    for (; count; count--)
        if (!get_consumer(r, g, type, in, text, &assigned)) return false;
    if (assigned == g->pending.count) return true;
    if (!may_forget(r, in)) return false;
    forget_orphans(g);
    return true;
}

/* What is pending with nobody must not be found when a group that failed is freed: nacks have no owner of
 * their own, so freeing the trees is enough. */
static void forget_group(struct stream *s, struct slice name) {
    struct stream *gone = stream_group_detach(s, name);
    size_t budget = SIZE_MAX;
    struct stream_group *g = name_index_pop(&gone->groups);
    must(stream_group_free_step(g, &budget));
    name_index_deinit(&gone->groups);
    mem_free_sized(gone, sizeof(*gone));
}

static bool get_group(struct rdb_stream *r, uint8_t type, struct rdb_in *in, struct rdb_text *text) {
    struct stream *s = r->stream;
    struct stream_id last;
    uint64_t read = 0;
    if (!rdb_get_text(in, text)) return false;
    struct slice name = text->s;
    struct stream_group *g = stream_group_create(s, name, STREAM_ID_MIN, 0);
    if (g == NULL) return rdb_fail(in, "a group comes twice");
    bool ok = get_id(in, &last) && (type == RDB_STREAM || rdb_get_length(in, &read));
    if (ok) {
        g->last_id = last;
        g->entries_read = type == RDB_STREAM ? stream_count_up_to(s, last)
                          : read > INT64_MAX ? STREAM_READ_UNKNOWN
                                             : (int64_t)read;
        ok = fill_group(r, g, type, in, text);
    }
    if (!ok) {
        struct buf copy = {0};
        buf_append_slice(&copy, stream_group_name(g));
        forget_group(s, buf_slice(&copy));
        buf_deinit(&copy);
    }
    return ok;
}

void rdb_stream_drop(struct rdb_stream *r) {
    if (r->stream) value_free(stream_entry_create(SLICE(""), ENTRY_NO_DEADLINE, r->stream));
    *r = (struct rdb_stream){0};
}

static enum rdb_status step(struct rdb_stream *r, uint8_t type, struct rdb_in *in, size_t budget,
                            struct rdb_text *text) {
    if (r->stream == NULL) r->stream = stream_alloc();
    for (; budget; budget--) {
        const uint8_t *start = in->at;
        bool ok = true;
        switch (r->phase) {
        case PHASE_COUNT: ok = rdb_get_count(in, 18, &r->left); break;
        case PHASE_NODES: ok = r->left == 0 || get_node(r, in, text); break;
        case PHASE_HEAD: ok = get_head(r, type, in); break;
        default:
            if (r->left == 0) return RDB_DONE;
            ok = get_group(r, type, in, text);
        }
        if (!ok) return rdb_in_rewind(in, start);
        bool counted = r->phase == PHASE_NODES || r->phase == PHASE_GROUPS;
        if (counted && r->left) r->left--;
        if (r->phase == PHASE_COUNT || r->phase == PHASE_HEAD || (r->phase == PHASE_NODES && r->left == 0))
            r->phase++;
    }
    return RDB_AGAIN;
}

enum rdb_status rdb_stream_step(struct rdb_stream *r, uint8_t type, struct slice key, struct rdb_in *in,
                                size_t budget, struct entry **out) {
    struct rdb_text text = {0};
    enum rdb_status status = step(r, type, in, budget, &text);
    rdb_text_deinit(&text);
    if (status == RDB_DONE) {
        *out = stream_entry_create(key, ENTRY_NO_DEADLINE, r->stream);
        *r = (struct rdb_stream){.mended = r->mended};
    }
    return status;
}
