/* Points are sorted once. Finding a key's point is one step into a table of starts, and about one more from
 * there: the table has as many entries as there are points.
 *
 *      starts: │ 0 │ 2 │ 2 │ 5 │ …       live: ·p0 p1│  │p2 p3 p4│p5 …
 *
 * Where two nodes have one point, the node whose name is less has it, so that their order does not matter. */
#include "proxy/hashing/ring.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include <math.h>
#include <stdio.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#define KETAMA_POINTS 160   /* of a node of average weight; a digest makes four */
#define KETAMA_ROUND  1e-10 /* 1/3 of 120 is 40 */

/* --- placing --- */

static uint64_t weight_of_all(const struct ring_node *nodes, unsigned count) {
    uint64_t sum = 0;
    for (unsigned i = 0; i < count; i++)
        sum += nodes[i].name ? nodes[i].weight : 0;
    return sum;
}

static unsigned count_named(const struct ring_node *nodes, unsigned count) {
    unsigned named = 0;
    for (unsigned i = 0; i < count; i++)
        named += nodes[i].name != NULL;
    return named;
}

/* In single precision, and in this order, as twemproxy does: of 25 equal nodes each has 39 digests then, not
 * 40, and where their points lie is what a warm cache depends on. */
static uint64_t ketama_digests(unsigned weight, uint64_t all, unsigned count) {
    float share = all ? (float)weight / (float)all : 0;
    float digests = share * KETAMA_POINTS / 4 * (float)count;
    return (uint64_t)floorf((float)((double)digests + KETAMA_ROUND));
}

uint64_t ring_points(const struct ring_shape *shape, const struct ring_node *nodes, unsigned count) {
    uint64_t all = weight_of_all(nodes, count), points = 0;
    unsigned named = count_named(nodes, count);
    if (shape->placement != RING_KETAMA) return all * shape->points;
    for (unsigned i = 0; i < count; i++)
        if (nodes[i].name) points += 4 * ketama_digests(nodes[i].weight, all, named);
    return points;
}

static unsigned place_ketama(const char *name, uint16_t node, uint64_t digests, struct ring_point *to) {
    char text[160];
    uint32_t words[4];
    unsigned count = 0;
    for (uint64_t i = 0; i < digests; i++) {
        int len = snprintf(text, sizeof(text), "%.128s-%llu", name, (unsigned long long)i);
        key_hash_md5((struct slice){text, (size_t)len}, words);
        for (unsigned k = 0; k < 4; k++)
            to[count++] = (struct ring_point){words[k], node};
    }
    return count;
}

static unsigned place_xxhash(const char *name, uint16_t node, uint64_t points, struct ring_point *to) {
    for (uint64_t i = 0; i < points; i++)
        to[i] = (struct ring_point){(uint32_t)(XXH3_64bits_withSeed(name, strlen(name), i) >> 32), node};
    return (unsigned)points;
}

static int compare(const void *left, const void *right, void *nodes) {
    const struct ring_point *a = left, *b = right;
    const struct ring_node *of = nodes;
    return a->at != b->at ? (a->at > b->at) - (a->at < b->at) : strcmp(of[a->node].name, of[b->node].name);
}

/* --- finding --- */

static void index_live(struct ring *r) {
    unsigned bits = 1;
    while (bits < 20 && 1u << bits < r->live_count)
        bits++;
    r->shift = 32 - bits;
    r->starts = mem_realloc(r->starts, sizeof(*r->starts) << bits);
    uint32_t point = 0;
    for (uint32_t i = 0; i < 1u << bits; i++) {
        while (point < r->live_count && r->live[point].at < i << r->shift)
            point++;
        r->starts[i] = point;
    }
}

static void take_live(struct ring *r) {
    r->live_count = 0;
    for (unsigned i = 0; i < r->point_count; i++)
        if (!r->out[r->points[i].node]) r->live[r->live_count++] = r->points[i];
    r->whole = r->live_count == 0;
    if (r->whole) {
        memcpy(r->live, r->points, r->point_count * sizeof(*r->live));
        r->live_count = r->point_count;
    }
    index_live(r);
}

static unsigned find(const struct ring *r, uint32_t place) {
    unsigned at = r->starts[place >> r->shift];
    while (at < r->live_count && r->live[at].at < place)
        at++;
    return at < r->live_count ? at : 0;
}

uint32_t ring_place(const struct ring_shape *shape, struct slice key) {
    if (shape->opens) {
        const char *open = key.len ? memchr(key.ptr, shape->opens, key.len) : NULL;
        const char *from = open ? open + 1 : NULL;
        const char *to = from ? memchr(from, shape->closes, (size_t)(key.ptr + key.len - from)) : NULL;
        if (to && to > from) key = (struct slice){from, (size_t)(to - from)};
    }
    return key_hash((enum key_hash)shape->hash, key);
}

/* Collects distinct nodes from point `at` on. */
static unsigned walk(const struct ring *r, const struct ring_point *points, unsigned point_count, unsigned at,
                     uint16_t nodes[RING_COPIES_MAX]) {
    unsigned count = 0;
    for (unsigned seen = 0; seen < point_count && count < r->shape.copies; seen++) {
        uint16_t node = points[at].node;
        bool known = false;
        for (unsigned i = 0; i < count; i++)
            known |= nodes[i] == node;
        if (!known) nodes[count++] = node;
        if (++at == point_count) at = 0;
    }
    return count;
}

unsigned ring_owners(const struct ring *r, uint32_t place, uint16_t nodes[RING_COPIES_MAX]) {
    return r->live_count ? walk(r, r->live, r->live_count, find(r, place), nodes) : 0;
}

unsigned ring_homes(const struct ring *r, uint32_t place, uint16_t nodes[RING_COPIES_MAX]) {
    if (r->live_count == r->point_count) return ring_owners(r, place, nodes);
    unsigned low = 0, high = r->point_count;
    while (low < high) {
        unsigned middle = low + (high - low) / 2;
        if (r->points[middle].at < place)
            low = middle + 1;
        else
            high = middle;
    }
    return walk(r, r->points, r->point_count, low == r->point_count ? 0 : low, nodes);
}

void ring_shares(const struct ring *r, double *shares) {
    for (unsigned i = 0; i < r->node_count; i++)
        shares[i] = 0;
    for (unsigned i = 0; i < r->live_count; i++) {
        /* from the point before, which is not its own, to this one */
        uint32_t arc = r->live[i].at - r->live[i ? i - 1 : r->live_count - 1].at;
        double places = r->live_count == 1 ? 4294967296.0 : (double)arc;
        shares[r->live[i].node] += places / 4294967296.0;
    }
}

/* --- life --- */

void ring_init(struct ring *r, const struct ring_shape *shape, const struct ring_node *nodes,
               unsigned count) {
    uint64_t all = weight_of_all(nodes, count), room = ring_points(shape, nodes, count);
    unsigned named = count_named(nodes, count);
    must(count <= RING_NODES_MAX);
    must(shape->copies >= 1 && shape->copies <= RING_COPIES_MAX);
    *r = (struct ring){.shape = *shape, .node_count = count};
    r->points = mem_alloc((room ? room : 1) * sizeof(*r->points));
    r->live = mem_alloc((room ? room : 1) * sizeof(*r->live));
    r->out = mem_zalloc((count ? count : 1) * sizeof(*r->out));
    for (unsigned i = 0; i < count; i++) {
        struct ring_point *to = r->points + r->point_count;
        uint16_t node = (uint16_t)i;
        if (nodes[i].name == NULL) continue;
        r->point_count +=
            shape->placement == RING_KETAMA
                ? place_ketama(nodes[i].name, node, ketama_digests(nodes[i].weight, all, named), to)
                : place_xxhash(nodes[i].name, node, nodes[i].weight * shape->points, to);
    }
    qsort_r(r->points, r->point_count, sizeof(*r->points), compare, (void *)nodes);
    take_live(r);
}

void ring_deinit(struct ring *r) {
    mem_free(r->points);
    mem_free(r->live);
    mem_free(r->starts);
    mem_free(r->out);
    *r = (struct ring){0};
}

void ring_set_out(struct ring *r, unsigned node, bool out) {
    if (node >= r->node_count || r->out[node] == out) return;
    r->out[node] = out;
    take_live(r);
}

bool ring_is_out(const struct ring *r, unsigned node) {
    return node < r->node_count && r->out[node] && !r->whole;
}
