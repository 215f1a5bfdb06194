/* Restoring has three phases:
 *
 *      match     each stored vector takes a saved node with its fingerprint
 *      check     a node that has lost many neighbours is given up
 *      spread    breadth first from a well linked node, each is linked to the neighbours before it
 *
 * The graph is thus valid and connected after each step, whatever was saved. The index links the remaining
 * vectors as new ones. */
#include "server/vector/saved_graph.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "server/ds/table.h"
#include "server/vector/stored.h"

#define PART_BYTES      (16 << 10)
#define PART_IDS        4096
#define HEAD_WORDS      4
#define FREED_NODES     256
#define PRESENT_PERCENT 70 /* of its neighbours, for a node to be restored */

struct saved_node {
    uint64_t fingerprint;
    struct saved_node *next; /* with the same fingerprint; once matched, in the list of a phase */
    uint32_t saved_id;
    uint32_t id; /* in the graph; GRAPH_NONE unless it is matched */
    uint8_t level;
    bool is_wanted; /* it has passed the check, and waits to be queued */
    uint32_t layers[];
};

struct saved_graph {
    struct hash_secret secret;
    struct table by_id;          /* owns the nodes */
    struct table by_fingerprint; /* the first of each fingerprint that is not matched */
    uint32_t match_cursor;
    bool is_matched;
    struct saved_node *unchecked;
    struct saved_node *queue, *queue_last;
    uint32_t start_neighbours;
    size_t drain_cursors[2];
};

bool saved_graph_write(const struct vector_store *store, uint32_t *cursor, struct buf *out) {
    const struct graph *graph = &store->graph;
    if (*cursor >= graph_id_limit(graph)) return false;
    size_t end = out->len + PART_BYTES;
    for (int i = 0; i < PART_IDS && *cursor < graph_id_limit(graph) && out->len < end; i++) {
        uint32_t id = (*cursor)++;
        if (!graph_has(graph, id) || !graph_node(graph, id)->is_linked) continue;
        uint64_t fingerprint = stored_at(store, id)->fingerprint;
        uint32_t level = graph_node(graph, id)->level;
        uint32_t head[HEAD_WORDS] = {id, (uint32_t)fingerprint, (uint32_t)(fingerprint >> 32), level};
        buf_append(out, head, sizeof(head));
        for (unsigned layer = 0; layer <= level; layer++) {
            const struct graph_links *links = graph_links(graph, id, layer);
            buf_append(out, links, (1 + links->count) * sizeof(uint32_t));
        }
    }
    return true;
}

/* --- loading --- */

static uint64_t hash_number(const struct saved_graph *saved, uint64_t number) {
    return hash_bytes(&saved->secret, &number, sizeof(number));
}

static uint64_t hash_of_id(const void *saved, const void *node) {
    return hash_number(saved, ((const struct saved_node *)node)->saved_id);
}

static uint64_t hash_of_fingerprint(const void *saved, const void *node) {
    return hash_number(saved, ((const struct saved_node *)node)->fingerprint);
}

static bool has_id(const void *node, const void *id) {
    return ((const struct saved_node *)node)->saved_id == *(const uint32_t *)id;
}

static bool has_fingerprint(const void *node, const void *fingerprint) {
    return ((const struct saved_node *)node)->fingerprint == *(const uint64_t *)fingerprint;
}

static struct saved_node *find_id(const struct saved_graph *saved, uint32_t id) {
    struct table_pos pos;
    return table_find(&saved->by_id, hash_number(saved, id), has_id, &id, &pos);
}

static struct saved_node *find_fingerprint(const struct saved_graph *saved, uint64_t fingerprint,
                                           struct table_pos *pos) {
    return table_find(&saved->by_fingerprint, hash_number(saved, fingerprint), has_fingerprint, &fingerprint,
                      pos);
}

struct saved_graph *saved_graph_create(const struct hash_secret *secret) {
    struct saved_graph *saved = mem_zalloc(sizeof(*saved));
    saved->secret = *secret;
    table_init(&saved->by_id, hash_of_id, saved);
    table_init(&saved->by_fingerprint, hash_of_fingerprint, saved);
    return saved;
}

static void keep_node(void *arg, void *node) {
    /* The other table owns it. */
}

static void free_node(void *arg, void *node) {
    mem_free(node);
}

bool saved_graph_destroy_step(struct saved_graph **saved) {
    struct saved_graph *dying = *saved;
    if (dying == NULL) return true;
    if (!table_drain(&dying->by_fingerprint, &dying->drain_cursors[0], FREED_NODES, keep_node, NULL) ||
        !table_drain(&dying->by_id, &dying->drain_cursors[1], FREED_NODES, free_node, NULL))
        return false;
    table_deinit(&dying->by_fingerprint);
    table_deinit(&dying->by_id);
    mem_free(dying);
    *saved = NULL;
    return true;
}

/* The length of the layers at the start of `bytes`; 0 if they are damaged. */
static size_t measure_layers(struct slice bytes, uint32_t level) {
    size_t len = 0;
    for (uint32_t layer = 0; layer <= level; layer++) {
        uint32_t count;
        if (len + sizeof(count) > bytes.len) return 0;
        memcpy(&count, bytes.ptr + len, sizeof(count));
        if (count > 2 * GRAPH_M_MAX) return 0;
        len += (1 + count) * sizeof(count);
    }
    return len <= bytes.len ? len : 0;
}

bool saved_graph_add_part(struct saved_graph *saved, struct slice part) {
    while (part.len) {
        uint32_t head[HEAD_WORDS];
        if (part.len < sizeof(head)) return false;
        memcpy(head, part.ptr, sizeof(head));
        part = (struct slice){part.ptr + sizeof(head), part.len - sizeof(head)};
        size_t len = head[3] <= GRAPH_LEVEL_MAX ? measure_layers(part, head[3]) : 0;
        if (len == 0 || find_id(saved, head[0])) return false;

        struct saved_node *node = mem_alloc(sizeof(*node) + len);
        *node = (struct saved_node){.fingerprint = (uint64_t)head[2] << 32 | head[1],
                                    .saved_id = head[0],
                                    .id = GRAPH_NONE,
                                    .level = (uint8_t)head[3]};
        memcpy(node->layers, part.ptr, len);
        part = (struct slice){part.ptr + len, part.len - len};

        table_insert(&saved->by_id, hash_of_id(saved, node), node);
        struct table_pos pos;
        node->next = find_fingerprint(saved, node->fingerprint, &pos);
        if (node->next)
            table_replace(pos, node);
        else
            table_insert(&saved->by_fingerprint, hash_of_fingerprint(saved, node), node);
    }
    return true;
}

/* --- restoring --- */

static void match_next(struct saved_graph *saved, const struct vector_store *store) {
    uint32_t id = saved->match_cursor++;
    saved->is_matched = saved->match_cursor >= graph_id_limit(&store->graph);
    if (!graph_has(&store->graph, id)) return;
    struct table_pos pos;
    struct saved_node *node = find_fingerprint(saved, stored_at(store, id)->fingerprint, &pos);
    if (node == NULL) return;
    if (node->next)
        table_replace(pos, node->next);
    else
        table_remove(&saved->by_fingerprint, hash_of_fingerprint(saved, node), pos);
    node->id = id;
    node->next = saved->unchecked;
    saved->unchecked = node;
}

static void check_next(struct saved_graph *saved) {
    struct saved_node *node = saved->unchecked;
    saved->unchecked = node->next;
    node->next = NULL;
    uint32_t count = node->layers[0], present = 0;
    for (uint32_t i = 1; i <= count; i++) {
        const struct saved_node *other = find_id(saved, node->layers[i]);
        present += other && other->id != GRAPH_NONE;
    }
    node->is_wanted = present * 100 >= count * PRESENT_PERCENT;
    if (!node->is_wanted || present < saved->start_neighbours) return;
    saved->start_neighbours = present;
    saved->queue = saved->queue_last = node;
}

/* Its vector may have been removed since it was matched. */
static bool is_present(const struct vector_store *store, const struct saved_node *node) {
    return node && graph_has(&store->graph, node->id) &&
           stored_at(store, node->id)->fingerprint == node->fingerprint;
}

/* The node is placed with its first link, which must be in layer 0. */
static void restore_link(struct graph *graph, const struct saved_node *node, uint32_t other, unsigned layer) {
    const struct graph_node *target = graph_node(graph, other);
    if (other == node->id || !target->is_linked || target->level < layer ||
        !graph_free_links(graph, other, layer))
        return;
    if (!graph_node(graph, node->id)->is_linked) {
        if (layer > 0) return;
        graph_place(graph, node->id, node->level, 0);
    }
    if (graph_free_links(graph, node->id, layer) && !graph_is_connected(graph, node->id, other, layer))
        graph_connect(graph, node->id, other, layer, graph_distance(graph, node->id, other));
}

static void restore_node(const struct saved_graph *saved, struct vector_store *store,
                         const struct saved_node *node) {
    if (store->graph.entry == GRAPH_NONE) graph_place(&store->graph, node->id, node->level, 0);
    const uint32_t *word = node->layers;
    for (unsigned layer = 0; layer <= node->level; layer++) {
        for (uint32_t left = *word++; left > 0; left--) {
            const struct saved_node *other = find_id(saved, *word++);
            if (other && !other->is_wanted && is_present(store, other))
                restore_link(&store->graph, node, other->id, layer);
        }
    }
}

static void queue_neighbours(struct saved_graph *saved, const struct saved_node *node) {
    for (uint32_t i = 1; i <= node->layers[0]; i++) {
        struct saved_node *other = find_id(saved, node->layers[i]);
        if (!other || !other->is_wanted) continue;
        other->is_wanted = false;
        saved->queue_last->next = other;
        saved->queue_last = other;
    }
}

/* A node that finds no linked neighbour waits until another one queues it. */
static void spread_next(struct saved_graph *saved, struct vector_store *store) {
    struct saved_node *node = saved->queue;
    bool is_stored = is_present(store, node);
    if (is_stored) restore_node(saved, store, node);
    node->is_wanted = is_stored && !graph_node(&store->graph, node->id)->is_linked;
    if (!node->is_wanted) queue_neighbours(saved, node);
    saved->queue = node->next;
    node->next = NULL;
}

bool saved_graph_restore_step(struct saved_graph *saved, struct vector_store *store) {
    if (!saved->is_matched)
        match_next(saved, store);
    else if (saved->unchecked)
        check_next(saved);
    else if (saved->queue)
        spread_next(saved, store);
    else
        return false;
    return true;
}
