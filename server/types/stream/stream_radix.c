/* How many nodes Redis's radix tree has for a set of ids. Its keys are the 16 bytes of an id, and a node is
 * where they part, where one ends, or all that lies between two such places:
 *
 *      0000018f a1b2c3d4 0000000000000000       "0000018f a1b2c3" ─┬─ (d4) ── "0000000000000000" ── end
 *      0000018f a1b2c3e0 0000000000000000                          └─ (e0) ── "0000000000000000" ── end
 */
#include "server/types/stream/stream_radix.h"

static unsigned common_bytes(struct stream_id a, struct stream_id b) {
    if (a.ms != b.ms) return (unsigned)__builtin_clzll(a.ms ^ b.ms) / 8;
    return 8 + (unsigned)__builtin_clzll(a.seq ^ b.seq) / 8;
}

/* The nodes between the partings of a path, from byte `at` to its end. */
static int64_t runs_behind(uint32_t partings, unsigned at) {
    int64_t runs = 0;
    for (unsigned next = at; next <= 16; next++) {
        if (next < 16 && !(partings >> next & 1)) continue;
        runs += next > at;
        at = next + 1;
    }
    return runs;
}

/* The ids come in order, so one path is enough: a bit for each byte before which it parts from others. */
static int64_t count_nodes(const struct id_tree *ids) {
    struct id_cursor c;
    if (!id_cursor_seek(&c, ids, STREAM_ID_MIN)) return 1;
    int64_t nodes = 1;
    uint32_t partings = 0;
    for (struct stream_id before = c.id; id_cursor_next(&c); before = c.id) {
        unsigned same = common_bytes(before, c.id);
        nodes += 1 + !(partings >> same & 1) + runs_behind(partings, same + 1);
        partings = (partings & ((1u << same) - 1)) | 1u << same;
    }
    return nodes + runs_behind(partings, 0);
}

/* Whether the ids that begin with the first `bytes` of `id`, which is one of them, differ in the next byte.
 */
static bool parts_at(const struct id_tree *ids, struct stream_id id, unsigned bytes) {
    unsigned __int128 rest = ~(unsigned __int128)0 >> 8 * bytes;
    uint64_t ms = (uint64_t)(rest >> 64), seq = (uint64_t)rest;
    struct id_cursor first, last;
    id_cursor_seek(&first, ids, (struct stream_id){.ms = id.ms & ~ms, .seq = id.seq & ~seq});
    id_cursor_seek_back(&last, ids, (struct stream_id){.ms = id.ms | ms, .seq = id.seq | seq});
    return !stream_id_eq(first.id, last.id) && common_bytes(first.id, last.id) == bytes;
}

/* The nodes that a further id adds: its end, the run before that, and the pieces of a run that it cuts. */
static int nodes_added_by(const struct id_tree *ids, struct stream_id id) {
    struct id_cursor below, above;
    bool has_below = id_cursor_seek_back(&below, ids, id), has_above = id_cursor_seek(&above, ids, id);
    if (!has_below && !has_above) return 1;
    bool joins_below = has_below && (!has_above || common_bytes(id, below.id) > common_bytes(id, above.id));
    struct stream_id nearest = joins_below ? below.id : above.id;
    unsigned same = common_bytes(id, nearest);
    int nodes = 1 + (same < 15);
    if (parts_at(ids, nearest, same)) return nodes;
    return nodes + (same > 0 && !parts_at(ids, nearest, same - 1)) +
           (same < 15 && !parts_at(ids, nearest, same + 1));
}

static void keep(uint32_t *kept, int64_t nodes) {
    *kept = nodes <= UINT32_MAX ? (uint32_t)nodes : 0;
}

int64_t stream_radix_nodes(const struct id_tree *ids, uint32_t *kept) {
    int64_t nodes = *kept ? *kept : count_nodes(ids);
    keep(kept, nodes);
    return nodes;
}

void stream_radix_update(const struct id_tree *ids, uint32_t *kept, struct stream_id id, int sign) {
    if (*kept) keep(kept, *kept + (int64_t)sign * nodes_added_by(ids, id));
}
