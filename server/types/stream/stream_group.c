/* How far has a group read? Its position divides all entries that were ever added into those read and the
 * lag, so either number gives the other. One rule says when they are known: a count holds only for a part of
 * the stream that has lost no entry. Such a part can be counted in three ways:
 *
 *      the part after                  has
 *      the last id                     no entries
 *      the first entry, or before it   what the length says
 *      a group's position              what the group's counter leaves */
#include "server/types/stream/stream_group.h"
#include "common/base/panic.h"
#include "common/base/slab.h"
#include "common/base/version.h"
#include "server/value/value_undo.h"

/* --- how far --- */

/* Whether neither trimming nor deletion has reached `id` or a later id. */
static bool is_intact_from(const struct stream *s, struct stream_id id) {
    return s->length && !stream_id_less(id, s->first_id) && stream_id_less(s->max_deleted_id, id);
}

static bool counter_holds(const struct stream *s, const struct stream_group *g) {
    return g->entries_read != STREAM_READ_UNKNOWN && is_intact_from(s, g->last_id);
}

/* Counts the entries after `id` without a group's counter; false if that is not possible. */
static bool count_after(const struct stream *s, struct stream_id id, int64_t *count) {
    bool by_length = is_intact_from(s, s->first_id) && !stream_id_less(s->first_id, id);
    *count = by_length ? (int64_t)s->length - stream_id_eq(id, s->first_id) : 0;
    return by_length || s->length == 0 || stream_id_eq(id, s->last_id);
}

/* Turns the entries on one side of a position into those on the other side. */
static int64_t other_side(const struct stream *s, int64_t count) {
    return (int64_t)(s->entries_added - (uint64_t)count);
}

int64_t stream_count_up_to(const struct stream *s, struct stream_id id) {
    int64_t after;
    return count_after(s, id, &after) ? other_side(s, after) : STREAM_READ_UNKNOWN;
}

bool stream_group_needs_cap(const struct stream *s, const struct stream_group *g) {
    return g->entries_read > (int64_t)s->entries_added && version_announces_at_least(8, 10);
}

/* One entry changes sides. */
void stream_group_advance(const struct stream *s, struct stream_group *g, struct stream_id id) {
    g->entries_read =
        counter_holds(s, g) ? (int64_t)((uint64_t)g->entries_read + 1) : stream_count_up_to(s, id);
    g->last_id = id;
    if (stream_group_needs_cap(s, g)) g->entries_read = other_side(s, 0);
}

bool stream_group_lag(const struct stream *s, const struct stream_group *g, int64_t *lag) {
    if (!counter_holds(s, g)) return count_after(s, g->last_id, lag);
    *lag = other_side(s, g->entries_read);
    if (*lag < 0 && stream_group_needs_cap(s, g)) *lag = 0; /* the counter came from an older server */
    return true;
}

/* --- undoing: `name` is a group and `inner_name` a consumer; without `bytes` the part was absent --- */

static struct entry *drop_group(struct entry *e, const struct undo_part *p, const struct value_rules *rules) {
    value_free(stream_entry_create(SLICE(""), ENTRY_NO_DEADLINE, stream_group_detach(stream_of(e), p->name)));
    return e;
}

static struct entry *restore_group(struct entry *e, const struct undo_part *p,
                                   const struct value_rules *rules) {
    struct stream_group *g = name_index_pop(&stream_of(p->kept)->groups);
    name_index_insert(&stream_of(e)->groups, stream_group_name(g), g);
    return e;
}

static struct entry *restore_progress(struct entry *e, const struct undo_part *p,
                                      const struct value_rules *rules) {
    struct stream_group *g = stream_group_open(stream_of(e), p->name);
    const struct stream_group *old = (const void *)p->bytes.ptr;
    g->last_id = old->last_id;
    g->entries_read = old->entries_read;
    if (g->claims && old->claims == NULL) stream_claims_free_step(&g->claims, &(size_t){SIZE_MAX});
    return e;
}

static struct entry *restore_consumer(struct entry *e, const struct undo_part *p,
                                      const struct value_rules *rules) {
    struct stream_group *g = stream_group_open(stream_of(e), p->name);
    const struct stream_consumer *old = (const void *)p->bytes.ptr;
    struct stream_consumer *c = stream_consumer_find(g, p->inner_name);
    if (old == NULL) {
        stream_consumer_remove(g, c);
        return e;
    }
    if (c == NULL) c = stream_consumer_create(g, p->inner_name, 0);
    c->seen_ms = old->seen_ms;
    c->active_ms = old->active_ms;
    return e;
}

void stream_consumer_opened(const struct stream_group *g, const struct stream_consumer *c) {
    UNDO_SAVE(g, restore_consumer, .name = stream_group_name(g), .inner_name = stream_consumer_name(c),
              .bytes = UNDO_BYTES(*c));
}

struct saved_nack {
    struct stream_id id, position; /* in the order of claims; zero: it has none */
    bool is_pending;
    struct stream_nack nack;
};

static struct entry *restore_nack(struct entry *e, const struct undo_part *p,
                                  const struct value_rules *rules) {
    struct stream_group *g = stream_group_open(stream_of(e), p->name);
    const struct saved_nack *old = (const void *)p->bytes.ptr;
    stream_nack_remove(g, old->id);
    if (!old->is_pending) return e;
    struct stream_nack *nack = id_tree_insert(&g->pending, old->id);
    *nack = (struct stream_nack){old->nack.delivered_ms, old->nack.deliveries, NULL};
    if (old->nack.consumer) stream_nack_assign(g, nack, old->id, stream_consumer_find(g, p->inner_name));
    if (stream_id_is_zero(old->position))
        stream_nack_set_time(g, old->id, nack, nack->delivered_ms);
    else
        stream_claims_insert(g->claims, old->id, old->position);
    return e;
}

static inline void save_nack(const struct stream_group *g, struct stream_id id) {
    if (!value_undo_of(g)) return;
    const struct stream_nack *nack = stream_nack_find(g, id);
    const struct stream_id *position = g->claims ? id_tree_find(&g->claims->positions, id) : NULL;
    struct saved_nack old = {id, position ? *position : STREAM_ID_MIN, nack != NULL,
                             nack ? *nack : (struct stream_nack){0}};
    UNDO_SAVE(g, restore_nack, .name = stream_group_name(g), .inner_name = stream_nack_owner(&old.nack),
              .bytes = UNDO_BYTES(old));
}

/* --- groups --- */

struct stream_group *stream_group_create(struct stream *s, struct slice name, struct stream_id last_id,
                                         int64_t entries_read) {
    if (stream_group_find(s, name)) return NULL;
    UNDO_SAVE(s, drop_group, .name = name);
    struct stream_group *g = slab_alloc(sizeof(*g) + name.len);
    g->last_id = last_id;
    g->entries_read = entries_read;
    id_tree_init(&g->pending, sizeof(struct stream_nack));
    name_index_init(&g->consumers);
    g->claims = NULL;
    g->name_len = name.len;
    if (name.len) memcpy(g->name, name.ptr, name.len);
    name_index_insert(&s->groups, stream_group_name(g), g);
    return g;
}

void stream_group_opened(const struct stream *s, struct stream_group *g) {
    if (unlikely(s->walk != NULL)) stream_walk_tell_group(s->walk, g);
    struct value_undo *u = value_undo_of(s);
    if (u == NULL || value_undo_of(g)) return;
    value_undo_attach(u, g);
    UNDO_SAVE(g, restore_progress, .name = stream_group_name(g), .bytes = UNDO_BYTES(*g));
}

struct stream_group *stream_group_open(const struct stream *s, struct slice name) {
    struct stream_group *g = stream_group_find(s, name);
    if (g) stream_group_opened(s, g);
    return g;
}

struct stream *stream_group_detach(struct stream *s, struct slice name) {
    stream_group_open(s, name);
    struct stream_group *g = name_index_remove(&s->groups, name);
    if (g == NULL) return NULL;
    struct stream *alone = stream_alloc();
    name_index_insert(&alone->groups, stream_group_name(g), g);
    UNDO_SAVE(s, restore_group, .kept = stream_entry_create(SLICE(""), ENTRY_NO_DEADLINE, alone));
    return value_undo_of(s) ? stream_alloc() : alone;
}

static bool consumer_free_step(struct stream_consumer *c, size_t *budget) {
    if (!id_tree_deinit_step(&c->pending, budget)) return false;
    slab_free(c, sizeof(*c) + c->name_len);
    if (*budget) --*budget;
    return true;
}

/* The last consumer of the index is freed first, and leaves the index only then. */
static bool consumers_free_step(struct stream_group *g, size_t *budget) {
    while (g->consumers.count) {
        if (*budget == 0) return false;
        struct stream_consumer *c = name_index_pop(&g->consumers);
        if (consumer_free_step(c, budget)) continue;
        name_index_insert(&g->consumers, stream_consumer_name(c), c);
        return false;
    }
    name_index_deinit(&g->consumers);
    return true;
}

bool stream_group_free_step(struct stream_group *g, size_t *budget) {
    if (g->claims && !stream_claims_free_step(&g->claims, budget)) return false;
    if (!id_tree_deinit_step(&g->pending, budget) || !consumers_free_step(g, budget)) return false;
    slab_free(g, sizeof(*g) + g->name_len);
    if (*budget) --*budget;
    return true;
}

size_t stream_group_effort(const struct stream_group *g) {
    /* the ids of all consumers together are as many as the group's */
    return 1 + (g->claims ? 4 : 2) * g->pending.nodes + 2 * g->consumers.count;
}

size_t stream_group_memory(const struct stream_group *g, size_t samples) {
    size_t bytes =
        slab_good_size(sizeof(*g) + g->name_len) + g->pending.bytes + name_index_bytes(&g->consumers);
    if (g->claims) bytes += stream_claims_memory(g->claims);
    size_t seen = 0, of_seen = 0;
    struct name_cursor consumers;
    name_cursor_begin(&consumers, &g->consumers);
    const struct stream_consumer *c;
    while ((samples == 0 || seen < samples) && (c = name_cursor_next(&consumers))) {
        of_seen += slab_good_size(sizeof(*c) + c->name_len) + c->pending.bytes;
        seen++;
    }
    return bytes + (seen ? of_seen * g->consumers.count / seen : 0);
}

void stream_group_copy(const struct stream_group *g, struct stream *to) {
    struct stream_group *copy = stream_group_create(to, stream_group_name(g), g->last_id, g->entries_read);
    struct name_cursor consumers;
    name_cursor_begin(&consumers, &g->consumers);
    const struct stream_consumer *c;
    while ((c = name_cursor_next(&consumers))) {
        struct stream_consumer *twin = stream_consumer_create(copy, stream_consumer_name(c), c->seen_ms);
        twin->active_ms = c->active_ms;
    }
    struct id_cursor at;
    for (bool more = id_cursor_seek(&at, &g->pending, STREAM_ID_MIN); more; more = id_cursor_next(&at)) {
        const struct stream_nack *nack = at.value;
        if (nack->consumer == NULL) continue;
        struct stream_consumer *twin = stream_consumer_find(copy, stream_consumer_name(nack->consumer));
        struct stream_nack *its = stream_nack_deliver(copy, at.id, twin, nack->delivered_ms);
        its->deliveries = nack->deliveries;
    }
    size_t released = stream_group_released(g);
    if (released) stream_claims_first(&at, g->claims);
    for (; released; released--, id_cursor_next(&at)) {
        struct stream_id id = stream_claims_id(&at);
        stream_nack_release(copy, id)->deliveries = stream_nack_find(g, id)->deliveries;
    }
}

/* --- consumers --- */

struct stream_consumer *stream_consumer_create(struct stream_group *g, struct slice name, int64_t now_ms) {
    if (stream_consumer_find(g, name)) return NULL;
    UNDO_SAVE(g, restore_consumer, .name = stream_group_name(g), .inner_name = name);
    struct stream_consumer *c = slab_alloc(sizeof(*c) + name.len);
    c->seen_ms = now_ms;
    c->active_ms = -1;
    id_tree_init(&c->pending, 0);
    c->name_len = name.len;
    if (name.len) memcpy(c->name, name.ptr, name.len);
    name_index_insert(&g->consumers, stream_consumer_name(c), c);
    return c;
}

size_t stream_consumer_remove(struct stream_group *g, struct stream_consumer *c) {
    size_t pending = c->pending.count, plenty = SIZE_MAX;
    struct id_cursor at;
    for (bool more = id_cursor_seek(&at, &c->pending, STREAM_ID_MIN); more; more = id_cursor_next(&at)) {
        save_nack(g, at.id);
        id_tree_remove(&g->pending, at.id);
        if (g->claims) stream_claims_drop(g->claims, at.id);
    }
    stream_consumer_opened(g, c);
    name_index_remove(&g->consumers, stream_consumer_name(c));
    bool gone = consumer_free_step(c, &plenty);
    must(gone);
    return pending;
}

/* --- what is pending --- */

void stream_nack_assign(struct stream_group *g, struct stream_nack *nack, struct stream_id id,
                        struct stream_consumer *c) {
    if (nack->consumer == c) return;
    save_nack(g, id);
    if (nack->consumer) id_tree_remove(&nack->consumer->pending, id);
    id_tree_insert(&c->pending, id);
    nack->consumer = c;
}

void stream_nack_set_time(struct stream_group *g, struct stream_id id, struct stream_nack *nack,
                          int64_t delivered_ms) {
    save_nack(g, id);
    nack->delivered_ms = delivered_ms;
    if (unlikely(g->claims != NULL)) stream_claims_put_delivered(g->claims, id, delivered_ms);
}

struct stream_nack *stream_nack_deliver(struct stream_group *g, struct stream_id id,
                                        struct stream_consumer *c, int64_t now_ms) {
    struct stream_id last;
    bool greatest = !id_tree_last(&g->pending, &last) || stream_id_less(last, id);
    struct stream_nack *nack = greatest ? NULL : stream_nack_find(g, id);
    if (nack) {
        stream_nack_assign(g, nack, id, c);
    } else {
        save_nack(g, id);
        nack = id_tree_insert(&g->pending, id);
        id_tree_insert(&c->pending, id);
        nack->consumer = c;
    }
    stream_nack_set_time(g, id, nack, now_ms);
    nack->deliveries = 1;
    return nack;
}

struct stream_nack *stream_nack_release(struct stream_group *g, struct stream_id id) {
    save_nack(g, id);
    struct stream_nack *nack = stream_nack_find(g, id);
    if (nack == NULL) nack = id_tree_insert(&g->pending, id);
    if (nack->consumer) id_tree_remove(&nack->consumer->pending, id);
    nack->consumer = NULL;
    nack->delivered_ms = 0;
    if (g->claims == NULL) g->claims = stream_claims_create();
    stream_claims_put_released(g->claims, id);
    return nack;
}

bool stream_nack_remove(struct stream_group *g, struct stream_id id) {
    const struct stream_nack *nack = stream_nack_find(g, id);
    if (nack == NULL) return false;
    save_nack(g, id);
    if (nack->consumer) id_tree_remove(&nack->consumer->pending, id);
    if (unlikely(g->claims != NULL)) stream_claims_drop(g->claims, id);
    id_tree_remove(&g->pending, id);
    return true;
}

bool stream_group_index_claims(struct stream_group *g, size_t budget) {
    if (g->claims == NULL) g->claims = stream_claims_create();
    struct stream_claims *claims = g->claims;
    if (claims->filled) return true;
    struct id_cursor at;
    bool more = id_cursor_seek(&at, &g->pending, claims->filled_below);
    claims->filled = true; /* so that the index takes these ids */
    for (; more && budget; more = id_cursor_next(&at), budget--) {
        const struct stream_nack *nack = at.value;
        if (nack->consumer) stream_claims_put_delivered(claims, at.id, nack->delivered_ms);
    }
    claims->filled = !more;
    if (more) claims->filled_below = at.id;
    return claims->filled;
}

void stream_group_drop_claim(struct stream_group *g, struct stream_id id) {
    save_nack(g, id);
    stream_claims_drop(g->claims, id);
}
