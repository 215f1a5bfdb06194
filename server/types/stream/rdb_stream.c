/* See rdb_stream.h. What comes from outside is believed only after it was checked: a node must be one, and
 * the ids of nodes ascend. What is said about the nodes follows from them, and is put right where it does not
 * agree: early versions of Redis 5 miscounted, and later ones keep and save what they were given. So are
 * groups in files: what is pending is so once, with one consumer of the group, or with nobody. */
#include "server/types/stream/rdb_stream.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/base/slab.h"
#include "server/ds/listpack.h"
#include "server/rdb/rdb_format.h"
#include "server/types/stream/stream_walk.h"
#include "server/value/rdb_read.h"
#include "server/value/rdb_write.h"

/* --- writing --- */

static void put_raw_id(struct rdb_out *out, struct stream_id id) {
    rdb_put_u64(out, __builtin_bswap64(id.ms));
    rdb_put_u64(out, __builtin_bswap64(id.seq));
}

static void put_id(struct rdb_out *out, struct stream_id id) {
    rdb_put_length(out, id.ms);
    rdb_put_length(out, id.seq);
}

static uint8_t rdb_code(const struct value_head *head, int version) {
    if (rdb_is_valkey(version)) return RDB_STREAM_3;
    if (head->flags & ENTRY_STREAM_RELEASED && version >= RDB_VERSION_STREAM_RELEASED) return RDB_STREAM_5;
    if (head->flags & ENTRY_STREAM_IDEMPOTENT && version >= RDB_VERSION_STREAM_IDMP) return RDB_STREAM_4;
    return version >= RDB_VERSION_SETS ? RDB_STREAM_3 : RDB_STREAM_2;
}

void rdb_put_stream_node(struct rdb_out *out, struct stream_id id, struct slice listpack) {
    rdb_put_length(out, 16); /* the id is a string of sixteen bytes */
    put_raw_id(out, id);
    rdb_put_listpack(out, listpack);
}

static void put_consumer(struct rdb_out *out, const struct stream_consumer *c, uint8_t type) {
    struct id_cursor at;
    rdb_put_string(out, stream_consumer_name(c));
    rdb_put_u64(out, (uint64_t)c->seen_ms);
    if (type >= RDB_STREAM_3) rdb_put_u64(out, (uint64_t)c->active_ms);
    rdb_put_length(out, c->pending.count);
    for (bool more = id_cursor_seek(&at, &c->pending, STREAM_ID_MIN); more; more = id_cursor_next(&at))
        put_raw_id(out, at.id);
}

static void put_released(struct rdb_out *out, const struct stream_group *g) {
    struct id_cursor at;
    size_t left = stream_group_released(g);
    rdb_put_length(out, left);
    if (left) stream_claims_first(&at, g->claims);
    for (; left; left--, id_cursor_next(&at))
        put_raw_id(out, stream_claims_id(&at));
}

/* In an older type, the consumer with the empty name gets the released entries. `c`: the group has such a
 * consumer already; or NULL. */
static void put_released_as_consumer(struct rdb_out *out, const struct stream_group *g,
                                     const struct stream_consumer *c, uint8_t type) {
    struct id_cursor at;
    rdb_put_string(out, SLICE(""));
    rdb_put_u64(out, c ? (uint64_t)c->seen_ms : 0);
    if (type >= RDB_STREAM_3) rdb_put_u64(out, c ? (uint64_t)c->active_ms : UINT64_MAX);
    rdb_put_length(out, stream_group_released(g) + (c ? c->pending.count : 0));
    for (bool more = id_cursor_seek(&at, &g->pending, STREAM_ID_MIN); more; more = id_cursor_next(&at))
        if (stream_nack_owner(at.value).len == 0) put_raw_id(out, at.id);
}

static void put_consumers(struct rdb_out *out, const struct stream_group *g, uint8_t type) {
    bool converts = type != RDB_STREAM_5 && stream_group_released(g);
    const struct stream_consumer *c, *unnamed = converts ? stream_consumer_find(g, SLICE("")) : NULL;
    rdb_put_length(out, g->consumers.count + (converts && unnamed == NULL));
    if (converts) put_released_as_consumer(out, g, unnamed, type);
    struct name_cursor consumers;
    name_cursor_begin(&consumers, &g->consumers);
    while ((c = name_cursor_next(&consumers)))
        if (c != unnamed) put_consumer(out, c, type);
}

/* Redis 8.10 refuses a group that has read more entries than were added. Torc's replicas get the exact
 * number, because digests include it. */
static void put_group(struct rdb_out *out, const struct stream_group *g, uint64_t entries_added,
                      uint8_t type) {
    bool caps = out->reader == RDB_FOR_NEWER && g->entries_read > (int64_t)entries_added;
    struct id_cursor at;
    rdb_put_string(out, stream_group_name(g));
    put_id(out, g->last_id);
    rdb_put_length(out, caps ? entries_added : (uint64_t)g->entries_read);
    rdb_put_length(out, g->pending.count);
    for (bool more = id_cursor_seek(&at, &g->pending, STREAM_ID_MIN); more; more = id_cursor_next(&at)) {
        const struct stream_nack *nack = at.value;
        put_raw_id(out, at.id);
        rdb_put_u64(out, (uint64_t)nack->delivered_ms);
        rdb_put_length(out, nack->deliveries);
    }
    put_consumers(out, g, type);
    if (type == RDB_STREAM_5) put_released(out, g);
}

static void put_producer(struct rdb_out *out, const struct stream_producer *p) {
    rdb_put_string(out, stream_producer_name(p));
    rdb_put_length(out, p->count);
    LIST_FOR(at, next, &p->oldest_first) {
        const struct stream_iid *iid = LIST_OWNER(at, struct stream_iid, link);
        rdb_put_string(out, stream_iid_name(iid));
        put_id(out, iid->entry);
    }
}

static void put_idmp(struct rdb_out *out, const struct stream_idmp_part *part, uint8_t type) {
    if (type < RDB_STREAM_4) return;
    switch (part->kind) {
    case STREAM_IDMP_BEGIN:
        rdb_put_length(out, part->summary.settings.duration_s);
        rdb_put_length(out, part->summary.settings.size_max);
        rdb_put_length(out, part->producer_count);
        break;
    case STREAM_IDMP_PRODUCER: put_producer(out, part->producer); break;
    case STREAM_IDMP_END:
        rdb_put_length(out, part->summary.added);
        rdb_put_length(out, part->summary.duplicates);
    }
}

void rdb_put_stream_head(struct rdb_out *out, const struct stream_head *head) {
    rdb_put_length(out, head->length);
    put_id(out, head->last_id);
    put_id(out, head->first_id);
    put_id(out, head->max_deleted_id);
    rdb_put_length(out, head->entries_added);
    rdb_put_length(out, head->groups);
}

static void put_head(const struct rdb_writer *w) {
    if (w->head->count == 0) rdb_put_count(w); /* otherwise put_node does */
}

/* A trim can leave the first node, and no other, with only deleted entries. Redis 8.8 refuses such a node. */
static void put_node(const struct rdb_writer *w, const struct stream_piece *p) {
    bool is_left_out = p->is_first && stream_node_live(p->node.ptr) == 0 && w->out->reader != RDB_FOR_SELF;
    must_slow(p->is_first || stream_node_live(p->node.ptr) > 0);
    if (p->is_first) rdb_put_length(w->out, w->head->count - is_left_out);
    if (!is_left_out) rdb_put_stream_node(w->out, p->id, p->node);
}

static bool depends_on_reader(const void *piece) {
    return listpack_may_have_two_forms(((const struct stream_piece *)piece)->node);
}

static void put_piece(const struct rdb_writer *w, const void *piece) {
    const struct stream_piece *p = piece;
    if (p->group)
        put_group(w->out, p->group, p->entries_added, w->code);
    else if (p->idmp)
        put_idmp(w->out, p->idmp, w->code);
    else if (p->head)
        rdb_put_stream_head(w->out, p->head);
    else
        put_node(w, p);
}

/* --- reading --- */

#define MISCOUNTED "its entries were counted again"
#define FORGOTTEN  "what was pending twice, or with nobody, is not"

/* A stream that is being read. */
struct rdb_stream {
    struct stream *stream; /* owned */
    uint8_t phase;
    bool mends;            /* as in struct value_rules */
    uint64_t left;         /* nodes, then groups, then producers to come */
    uint64_t entries;      /* in the nodes that have come */
    struct stream_id last; /* of these entries */
    const char *mended;    /* what was repaired, for the log; NULL: nothing */
};

/* Nodes, groups and producers each follow a phase that reads their count. */
enum phase {
    PHASE_COUNT,
    PHASE_NODES,
    PHASE_HEAD,
    PHASE_GROUPS,
    PHASE_IDMP_BEGIN,
    PHASE_PRODUCERS,
    PHASE_IDMP_END,
    PHASE_DONE,
};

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
    size_t room = lp.len + (right ? 0 : 2 * STREAM_NODE_MARK_ROOM);
    void *copy = slab_try_alloc(room);
    if (copy == NULL) return NULL;
    memcpy(copy, lp.ptr, lp.len);
    if (right) return copy;
    r->mended = MISCOUNTED;
    stream_node_set_counts(copy, live, deleted);
    return slab_realloc(copy, room, listpack_bytes(copy));
}

static bool get_node(struct rdb_stream *r, struct rdb_in *in, struct rdb_text *text) {
    struct stream *s = r->stream;
    uint64_t id_len;
    struct stream_id id;
    if (!rdb_get_length(in, &id_len)) return false;
    if (id_len != 16)
        return rdb_fail(in, "the id of a stream's node has %llu bytes", (unsigned long long)id_len);
    if (!get_raw_id(in, &id) || !rdb_get_listpack(in, text)) return false;
    int64_t live, deleted;
    if (!stream_node_check(text->s.ptr, text->s.len, id, &live, &deleted))
        return rdb_fail(in, "Stream listpack integrity check failed");
    if (live == 0 && s->nodes.count) return true; /* see put_node */
    if (!ascends(r, id)) return rdb_fail(in, "the nodes of the stream do not ascend");
    if (live) r->last = last_entry(text->s.ptr, id);
    void *lp = copy_node(r, text->s, live, deleted);
    if (lp == NULL) return rdb_refuse(in, RDB_UNREADABLE, "no memory for %zu bytes", text->s.len);
    memcpy(id_tree_insert(&s->nodes, id), &lp, sizeof(lp));
    s->node_bytes += slab_good_size(listpack_bytes(lp));
    s->tail_room = listpack_bytes(lp);
    r->entries += stream_node_live(lp);
    return true;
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
    stream_find_first(s); /* older files do not tell it */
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
    if (type >= RDB_STREAM_3 && !rdb_get_u64(in, &active)) return false;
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

static bool is_released(const struct stream_group *g, struct stream_id id) {
    return g->claims && stream_claims_is_released(g->claims, id);
}

static bool get_released(struct rdb_stream *r, struct stream_group *g, struct rdb_in *in) {
    uint64_t count;
    if (!rdb_get_count(in, 16, &count)) return false;
    for (; count; count--) {
        struct stream_id id;
        if (!get_raw_id(in, &id)) return false;
        const struct stream_nack *nack = stream_nack_find(g, id);
        if (nack && nack->consumer == NULL && !is_released(g, id))
            stream_nack_release(g, id);
        else if (!may_forget(r, in))
            return false;
    }
    return true;
}

/* What no consumer has, and was not released. */
static void forget_orphans(struct stream_group *g) {
    struct id_cursor at;
    struct stream_id from = STREAM_ID_MIN;
    while (id_cursor_seek(&at, &g->pending, from)) {
        struct stream_id id = at.id;
        bool orphan = ((const struct stream_nack *)at.value)->consumer == NULL && !is_released(g, id);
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
    if (type == RDB_STREAM_5 && !get_released(r, g, in)) return false;
    if (assigned + stream_group_released(g) == g->pending.count) return true;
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
    slab_free(gone, sizeof(*gone));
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

static bool get_idmp_begin(struct rdb_stream *r, struct rdb_in *in) {
    uint64_t duration_s, size_max;
    if (!rdb_get_length(in, &duration_s) || !rdb_get_length(in, &size_max) || !rdb_get_count(in, 2, &r->left))
        return false;
    if (duration_s < 1 || duration_s > STREAM_IDMP_DURATION_MAX || size_max < 1 ||
        size_max > STREAM_IDMP_SIZE_MAX)
        return rdb_fail(in, "the settings of a stream's idempotent ids are out of range");
    r->stream->idmp = stream_idmp_create(
        (struct stream_idmp_summary){.settings = {(uint32_t)duration_s, (uint32_t)size_max}});
    return true;
}

static bool get_iids(struct stream_idmp *idmp, struct slice producer, struct rdb_in *in,
                     struct rdb_text *text) {
    uint64_t count;
    if (!rdb_get_count(in, 3, &count)) return false;
    if (count > idmp->summary.settings.size_max)
        return rdb_fail(in, "a producer has more idempotent ids than its stream allows");
    for (; count; count--) {
        struct stream_id entry;
        if (!rdb_get_text(in, text) || !get_id(in, &entry)) return false;
        stream_idmp_record(idmp, producer, text->s, entry, 0);
    }
    return true;
}

static bool get_producer(struct stream_idmp *idmp, struct rdb_in *in, struct rdb_text *name) {
    if (!rdb_get_text(in, name)) return false;
    if (name_index_find(&idmp->producers, name->s)) return rdb_fail(in, "a producer of a stream comes twice");
    struct rdb_text text = {0};
    bool ok = get_iids(idmp, name->s, in, &text);
    rdb_text_deinit(&text);
    if (!ok) stream_idmp_forget_producer(idmp, name->s);
    return ok;
}

/* Redis writes this state for every stream. One that never used it gets none here. */
static bool get_idmp_end(struct stream *s, struct rdb_in *in) {
    struct stream_idmp_summary *summary = &s->idmp->summary;
    if (!rdb_get_length(in, &summary->added) || !rdb_get_length(in, &summary->duplicates)) return false;
    if (summary->added > INT64_MAX || summary->duplicates > INT64_MAX)
        return rdb_fail(in, "the counters of a stream's idempotent ids are out of range");
    bool used = s->idmp->producers.count || summary->added || summary->duplicates ||
                summary->settings.duration_s != STREAM_IDMP_DURATION_DEFAULT ||
                summary->settings.size_max != STREAM_IDMP_SIZE_DEFAULT;
    size_t budget = SIZE_MAX;
    if (!used) stream_idmp_free_step(&s->idmp, &budget);
    return true;
}

static void read_drop(struct rdb_value *v) {
    struct rdb_stream *r = v->state;
    value_free(stream_entry_create(SLICE(""), ENTRY_NO_DEADLINE, r->stream));
    mem_free(r);
}

static enum rdb_status step(struct rdb_stream *r, uint8_t type, struct rdb_in *in, size_t budget,
                            struct rdb_text *text) {
    for (; budget; budget--) {
        const uint8_t *start = in->at;
        bool ok = true;
        switch (r->phase) {
        case PHASE_COUNT: ok = rdb_get_count(in, 18, &r->left); break;
        case PHASE_NODES: ok = r->left == 0 || get_node(r, in, text); break;
        case PHASE_HEAD: ok = get_head(r, type, in); break;
        case PHASE_GROUPS: ok = r->left == 0 || get_group(r, type, in, text); break;
        case PHASE_IDMP_BEGIN: ok = get_idmp_begin(r, in); break;
        case PHASE_PRODUCERS: ok = r->left == 0 || get_producer(r->stream->idmp, in, text); break;
        default: ok = get_idmp_end(r->stream, in);
        }
        if (!ok) return rdb_in_rewind(in, start);
        bool counted = r->phase == PHASE_NODES || r->phase == PHASE_GROUPS || r->phase == PHASE_PRODUCERS;
        if (counted && r->left) r->left--;
        if (!counted || r->left == 0) r->phase++;
        if (r->phase == (type >= RDB_STREAM_4 ? PHASE_DONE : PHASE_IDMP_BEGIN)) return RDB_DONE;
    }
    return RDB_AGAIN;
}

/* A node, a group and a producer each count as one element of the budget. */
static enum rdb_status read_step(struct rdb_value *v, struct rdb_in *in, size_t budget) {
    struct rdb_stream *r = v->state;
    if (r == NULL) {
        r = v->state = mem_alloc(sizeof(*r));
        *r = (struct rdb_stream){.stream = stream_alloc(), .mends = v->rules->mends};
    }
    enum rdb_status status = step(r, v->type, in, budget, &v->text);
    if (status != RDB_DONE) return status;
    v->entry = stream_entry_create(v->key, ENTRY_NO_DEADLINE, r->stream);
    v->build.mended = r->mended;
    mem_free(r);
    v->state = NULL;
    return RDB_DONE;
}

const struct rdb_ops stream_rdb = {
    .codes = RDB_CODE_BIT(RDB_STREAM) | RDB_CODE_BIT(RDB_STREAM_2) | RDB_CODE_BIT(RDB_STREAM_3) |
             RDB_CODE_BIT(RDB_STREAM_4) | RDB_CODE_BIT(RDB_STREAM_5),
    .code = rdb_code,
    .put_head = put_head,
    .put_piece = put_piece,
    .depends_on_reader = depends_on_reader,
    .read_step = read_step,
    .read_drop = read_drop,
    .lost_in_valkey =
        "its idempotent ids are dropped, and entries released by XNACK get a consumer with an empty name",
};
