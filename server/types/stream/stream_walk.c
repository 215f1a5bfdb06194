/* See stream_walk.h. Nodes are found by their ids, which ascend: so there are no marks to leave behind, and
 * what is born later is not among them. An id that comes again after its node went finds it kept already. */
#include "server/types/stream/stream_walk.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/base/slab.h"
#include "server/ds/listpack.h"

#define IDS_PER_EFFORT 16 /* pending ids that are told in the time of one node's entry */

static void *node_of(const void *value) {
    void *lp;
    memcpy(&lp, value, sizeof(lp));
    return lp;
}

void stream_piece_entries(const struct stream_piece *piece,
                          void (*visit)(void *arg, struct stream_id id, struct stream_pairs *pairs),
                          void *arg) {
    struct stream_node node;
    struct stream_entry entry;
    struct stream_pairs pairs;
    if (piece->node.ptr == NULL) return;
    stream_node_open(&node, piece->node.ptr, piece->id);
    for (bool more = stream_node_first(&node, &entry); more; more = stream_node_next(&node, &entry)) {
        if (entry.flags & STREAM_ENTRY_DELETED) continue;
        stream_pairs_begin(&pairs, &node, &entry);
        visit(arg, entry.id, &pairs);
    }
}

void stream_walk_begin(struct stream *s, struct stream_walk *w) {
    struct id_cursor at;
    size_t n = 0;
    must(s->walk == NULL);
    w->head = stream_head_of(s);
    w->count = s->nodes.count;
    w->nodes = mem_alloc((w->count + 1) * sizeof(*w->nodes));
    for (bool more = id_cursor_seek(&at, &s->nodes, STREAM_ID_MIN); more; more = id_cursor_next(&at))
        w->nodes[n++] = (struct stream_walk_node){.id = at.id, .listpack = node_of(at.value)};
    must(n == w->count);

    struct name_cursor groups;
    struct stream_group *g;
    w->groups = mem_alloc((w->head.groups + 1) * sizeof(*w->groups));
    n = 0;
    name_cursor_begin(&groups, &s->groups);
    while ((g = name_cursor_next(&groups)))
        w->groups[n++] = g;
    must(n == w->head.groups);

    w->entry_flags = stream_entry_flags(s);
    w->idmp_part = (struct stream_idmp_part){.summary = s->idmp ? s->idmp->summary : STREAM_IDMP_UNUSED};
    if (s->idmp && s->idmp->producers.count) {
        w->idmp_part.producer_count = s->idmp->producers.count;
        w->producers = mem_alloc(s->idmp->producers.count * sizeof(struct stream_producer *));
        stream_idmp_walk_begin(s->idmp, w->producers, &w->copied_bytes);
    }
    s->walk = w;
}

/* --- just before a change --- */

/* The node of that id, unless it was told or is kept. */
static struct stream_walk_node *find(struct stream_walk *w, struct stream_id id) {
    size_t low = w->at, high = w->count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (stream_id_less(w->nodes[middle].id, id))
            low = middle + 1;
        else
            high = middle;
    }
    if (low == w->count || !stream_id_eq(w->nodes[low].id, id) || w->nodes[low].kept) return NULL;
    return &w->nodes[low];
}

bool stream_walk_keeps_node(struct stream_walk *w, struct stream_id id, uint32_t room) {
    struct stream_walk_node *node = find(w, id);
    if (node == NULL) return false;
    node->kept = true;
    node->room = room;
    return true;
}

void stream_walk_copy_node(struct stream_walk *w, struct stream_id id, void *value, uint32_t room) {
    if (!stream_walk_keeps_node(w, id, room)) return;
    const void *lp = node_of(value);
    void *copy = slab_alloc(room);
    memcpy(copy, lp, listpack_bytes(lp));
    memcpy(value, &copy, sizeof(copy));
    w->copied_bytes += room;
}

void stream_walk_tell_group(struct stream_walk *w, const struct stream_group *g) {
    for (size_t i = 0; i < w->head.groups; i++) {
        if (w->groups[i] != g) continue;
        w->groups[i] = NULL;
        w->tell(w->arg, &(struct stream_piece){.group = g, .entries_added = w->head.entries_added});
    }
}

/* --- in its turn --- */

static void step_node(struct stream_walk *w) {
    struct stream_walk_node *node = &w->nodes[w->at++];
    struct slice bytes = {node->listpack, listpack_bytes(node->listpack)};
    w->tell(w->arg, &(struct stream_piece){.id = node->id, .node = bytes, .is_first = node == w->nodes});
    if (node->kept) slab_free(node->listpack, node->room);
}

static bool step_idmp(struct stream_walk *w, size_t *effort) {
    struct stream_idmp_part *part = &w->idmp_part;
    if (w->entry_flags == 0 || part->kind == STREAM_IDMP_END) return false;
    size_t at = w->idmp_parts_told++;
    struct stream_producer *p = at > 0 && at <= part->producer_count ? w->producers[at - 1] : NULL;
    part->kind = p ? STREAM_IDMP_PRODUCER : at == 0 ? STREAM_IDMP_BEGIN : STREAM_IDMP_END;
    part->producer = p;
    w->tell(w->arg, &(struct stream_piece){.idmp = part});
    if (p == NULL) return true;
    *effort += p->count / IDS_PER_EFFORT;
    stream_idmp_walk_visited(p);
    return true;
}

bool stream_walk_step(struct stream *s, size_t *effort) {
    struct stream_walk *w = s->walk;
    *effort = 1;
    if (w->at < w->count) {
        step_node(w);
        return true;
    }
    if (!w->head_told) {
        w->head_told = true;
        w->tell(w->arg, &(struct stream_piece){.head = &w->head});
        return true;
    }
    while (w->group_at < w->head.groups && w->groups[w->group_at] == NULL)
        w->group_at++;
    if (w->group_at == w->head.groups) return step_idmp(w, effort);
    *effort += w->groups[w->group_at]->pending.count / IDS_PER_EFFORT;
    stream_walk_tell_group(w, w->groups[w->group_at]);
    return true;
}

void stream_walk_end(struct stream *s) {
    struct stream_walk *w = s->walk;
    must(w->at == w->count);
    mem_free_sized(w->nodes, (w->count + 1) * sizeof(*w->nodes));
    mem_free_sized(w->groups, (w->head.groups + 1) * sizeof(*w->groups));
    mem_free(w->producers);
    if (s->idmp) s->idmp->walk_copied_bytes = NULL;
    s->walk = NULL;
}
