/* Two trees that point at each other. A position has the form of a stream id:
 *
 *      ms    0 for a released entry, otherwise the time of its last delivery plus one
 *      seq   a serial number, so that equal times stay in the order of their arrival
 *
 * Deliveries happen at the present time, so nearly every insertion is at the end of `order`. */
#include "server/types/stream/stream_claims.h"
#include "common/base/slab.h"

#define RELEASED_MS 0

struct stream_claims *stream_claims_create(void) {
    struct stream_claims *claims = slab_zalloc(sizeof(*claims));
    id_tree_init(&claims->order, sizeof(struct stream_id));
    id_tree_init(&claims->positions, sizeof(struct stream_id));
    return claims;
}

bool stream_claims_free_step(struct stream_claims **claims, size_t *budget) {
    if (!id_tree_deinit_step(&(*claims)->order, budget) ||
        !id_tree_deinit_step(&(*claims)->positions, budget))
        return false;
    slab_free(*claims, sizeof(**claims));
    *claims = NULL;
    return true;
}

size_t stream_claims_memory(const struct stream_claims *claims) {
    return slab_good_size(sizeof(*claims)) + claims->order.bytes + claims->positions.bytes;
}

void stream_claims_drop(struct stream_claims *claims, struct stream_id id) {
    const struct stream_id *position = id_tree_find(&claims->positions, id);
    if (position == NULL) return;
    claims->released -= position->ms == RELEASED_MS;
    id_tree_remove(&claims->order, *position);
    id_tree_remove(&claims->positions, id);
}

void stream_claims_insert(struct stream_claims *claims, struct stream_id id, struct stream_id position) {
    claims->released += position.ms == RELEASED_MS;
    *(struct stream_id *)id_tree_insert(&claims->order, position) = id;
    *(struct stream_id *)id_tree_insert(&claims->positions, id) = position;
}

static void insert(struct stream_claims *claims, struct stream_id id, uint64_t ms) {
    stream_claims_insert(claims, id, (struct stream_id){ms, ++claims->serial});
}

void stream_claims_put_released(struct stream_claims *claims, struct stream_id id) {
    stream_claims_drop(claims, id);
    insert(claims, id, RELEASED_MS);
}

void stream_claims_put_delivered(struct stream_claims *claims, struct stream_id id, int64_t delivered_ms) {
    stream_claims_drop(claims, id);
    if (claims->filled || stream_id_less(id, claims->filled_below))
        insert(claims, id, (uint64_t)(delivered_ms > 0 ? delivered_ms : 0) + 1);
}

bool stream_claims_is_released(const struct stream_claims *claims, struct stream_id id) {
    const struct stream_id *position = id_tree_find(&claims->positions, id);
    return position && position->ms == RELEASED_MS;
}
