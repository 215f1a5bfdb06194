/* Compaction of a stream, part by part:
 *
 *      nodes ─► each group: pending ids, both trees of claims, each consumer ─► idempotent ids: their
 *      deadlines, each producer with its ids
 *
 * A walk points to nodes, groups and producers, so a stream is left alone while it is being saved. A consumer
 * or producer stays where it is if too many pointers lead to it. It is small beside those. */
#include "common/base/slab.h"
#include "server/ds/budget.h"
#include "server/ds/listpack.h"
#include "server/types/stream/stream_group.h"
#include "server/value/value_cursor.h"

enum stage {
    NODES,
    GROUP_PENDING,
    GROUP_CLAIM_ORDER,
    GROUP_CLAIM_POSITIONS,
    GROUP_CONSUMERS,
    IID_DEADLINES,
    PRODUCERS
};

static bool compact_tree(struct id_tree *tree, struct value_cursor *cursor, size_t *budget) {
    return id_tree_compact(tree, &cursor->id, budget, NULL, NULL);
}

static void move_node(void *stream, void *value) {
    const struct stream *s = stream;
    void **node = value;
    *node = slab_move(*node, value == id_tree_last(&s->nodes, NULL) ? s->tail_room : listpack_bytes(*node));
}

/* --- groups --- */

static struct stream_consumer *move_consumer(struct stream_group *g, struct stream_consumer *c,
                                             size_t *budget) {
    size_t size = sizeof(*c) + c->name_len;
    if (c->pending.count > STREAM_BACK_POINTERS_MAX || !slab_would_move(c, size)) return c;
    c = slab_move(c, size);
    struct id_cursor at;
    for (bool more = id_cursor_seek(&at, &c->pending, STREAM_ID_MIN); more; more = id_cursor_next(&at))
        stream_nack_find(g, at.id)->consumer = c;
    budget_spend(budget, c->pending.count);
    return c;
}

static bool compact_consumers(struct stream_group *g, struct value_cursor *cursor, size_t *budget) {
    for (struct stream_consumer *c; (c = name_index_compact(&g->consumers, &cursor->inner));
         cursor->inner.at++) {
        if (*budget == 0) return false;
        c = move_consumer(g, c, budget);
        name_index_moved(&g->consumers, cursor->inner, c);
        if (!compact_tree(&c->pending, cursor, budget)) return false;
        budget_spend(budget, 1);
    }
    cursor->inner = (struct name_position){0};
    return true;
}

static bool compact_group_stage(struct stream_group *g, struct value_cursor *cursor, size_t *budget) {
    switch (cursor->stage) {
    case GROUP_PENDING: return compact_tree(&g->pending, cursor, budget);
    case GROUP_CLAIM_ORDER: return g->claims == NULL || compact_tree(&g->claims->order, cursor, budget);
    case GROUP_CLAIM_POSITIONS:
        return g->claims == NULL || compact_tree(&g->claims->positions, cursor, budget);
    default: return compact_consumers(g, cursor, budget);
    }
}

static bool compact_groups(struct stream *s, struct value_cursor *cursor, size_t *budget) {
    for (struct stream_group *g; (g = name_index_compact(&s->groups, &cursor->outer)); cursor->outer.at++) {
        if (*budget == 0) return false;
        g = slab_move(g, sizeof(*g) + g->name_len);
        name_index_moved(&s->groups, cursor->outer, g);
        if (g->claims) g->claims = slab_move(g->claims, sizeof(*g->claims));
        for (; cursor->stage <= GROUP_CONSUMERS; cursor->stage++)
            if (!compact_group_stage(g, cursor, budget)) return false;
        cursor->stage = GROUP_PENDING;
        budget_spend(budget, 1);
    }
    return true;
}

/* --- idempotent ids --- */

/* After the owner of a link was copied. Its list has other links. */
static void relink(struct link *link) {
    link->prev->next = link;
    link->next->prev = link;
}

static struct stream_producer *move_producer(struct stream_producer *p) {
    size_t size = sizeof(*p) + p->name_len;
    if (p->count > STREAM_BACK_POINTERS_MAX || !slab_would_move(p, size)) return p;
    p = slab_move(p, size);
    relink(&p->oldest_first);
    LIST_FOR(at, next, &p->oldest_first) {
        LIST_OWNER(at, struct stream_iid, link)->producer = p;
    }
    return p;
}

static struct stream_iid *move_iid(struct stream_idmp *idmp, struct stream_iid *iid) {
    size_t size = sizeof(*iid) + iid->name_len;
    if (!slab_would_move(iid, size)) return iid;
    iid = slab_move(iid, size);
    relink(&iid->link);
    *(struct stream_iid **)id_tree_find(&idmp->deadlines, iid->deadline) = iid;
    return iid;
}

static bool compact_producers(struct stream_idmp *idmp, struct value_cursor *cursor, size_t *budget) {
    for (struct stream_producer *p; (p = name_index_compact(&idmp->producers, &cursor->outer));
         cursor->outer.at++) {
        p = move_producer(p);
        name_index_moved(&idmp->producers, cursor->outer, p);
        for (struct stream_iid *iid; (iid = name_index_compact(&p->by_name, &cursor->inner));
             cursor->inner.at++) {
            if (*budget == 0) return false;
            name_index_moved(&p->by_name, cursor->inner, move_iid(idmp, iid));
            budget_spend(budget, 1);
        }
        cursor->inner = (struct name_position){0};
    }
    return true;
}

bool stream_compact(struct entry *e, struct value_cursor *cursor, size_t *budget) {
    if (stream_of(e)->walk) return true;
    struct stream *s = slab_move(stream_of(e), sizeof(*s));
    entry_set_pointer(e, s);
    if (cursor->stage == NODES) {
        if (!id_tree_compact(&s->nodes, &cursor->id, budget, move_node, s)) return false;
        cursor->stage = GROUP_PENDING;
    }
    if (cursor->stage <= GROUP_CONSUMERS) {
        if (!compact_groups(s, cursor, budget)) return false;
        *cursor = (struct value_cursor){.stage = IID_DEADLINES};
    }
    if (s->idmp == NULL) return true;
    s->idmp = slab_move(s->idmp, sizeof(*s->idmp));
    if (cursor->stage == IID_DEADLINES && !compact_tree(&s->idmp->deadlines, cursor, budget)) return false;
    cursor->stage = PRODUCERS;
    return compact_producers(s->idmp, cursor, budget);
}
