/* Each id is one allocation that three structures point to:
 *
 *      producers (by name) ──► producer ── by_name ───────► iid   finds a duplicate
 *                                      └── oldest_first ──► iid   says which one goes when the producer is full
 *      deadlines (by time) ───────────────────────────────► iid   says which one expires next
 *
 * Every change of a producer passes before_change, where a snapshot's walk gets a copy of it. A producer has
 * at most STREAM_IDMP_SIZE_MAX ids, which bounds the time of that copy. */
#include "server/types/stream/stream_idmp.h"
#include "common/base/panic.h"
#include "common/base/slab.h"
#include "server/types/stream/stream.h"
#include "server/value/value_undo.h"

/* --- producers and their lists --- */

static struct stream_producer *producer_create(struct slice name) {
    struct stream_producer *p = slab_zalloc(sizeof(*p) + name.len);
    list_init(&p->oldest_first);
    name_index_init(&p->by_name);
    p->name_len = name.len;
    if (name.len) memcpy(p->name, name.ptr, name.len);
    return p;
}

static struct stream_iid *iid_append(struct stream_producer *p, struct slice name, struct stream_id entry) {
    struct stream_iid *iid = slab_alloc(sizeof(*iid) + name.len);
    *iid = (struct stream_iid){.producer = p, .entry = entry, .name_len = name.len};
    if (name.len) memcpy(iid->name, name.ptr, name.len);
    list_append(&p->oldest_first, &iid->link);
    p->count++;
    p->bytes += slab_good_size(sizeof(*iid) + name.len);
    return iid;
}

static void iid_free(struct stream_iid *iid) {
    size_t size = sizeof(*iid) + iid->name_len;
    list_remove(&iid->link);
    iid->producer->count--;
    iid->producer->bytes -= slab_good_size(size);
    slab_free(iid, size);
}

static struct stream_iid *oldest(const struct stream_producer *p) {
    return LIST_OWNER(p->oldest_first.next, struct stream_iid, link);
}

static void producer_free(struct stream_producer *p) {
    while (p->count)
        iid_free(oldest(p));
    name_index_deinit(&p->by_name);
    slab_free(p, sizeof(*p) + p->name_len);
}

/* --- walks --- */

static void before_change(struct stream_idmp *idmp, struct stream_producer *p) {
    if (likely(p->walk_slot == NULL)) return;
    struct stream_producer *copy = producer_create(stream_producer_name(p));
    LIST_EACH(const struct stream_iid, iid, &p->oldest_first, link) {
        iid_append(copy, stream_iid_name(iid), iid->entry);
    }
    *idmp->walk_copied_bytes += copy->bytes;
    *p->walk_slot = copy;
    p->walk_slot = NULL;
}

void stream_idmp_walk_begin(struct stream_idmp *idmp, struct stream_producer **slots, size_t *copied_bytes) {
    struct name_cursor producers;
    struct stream_producer *p;
    idmp->walk_copied_bytes = copied_bytes;
    name_cursor_begin(&producers, &idmp->producers);
    while ((p = name_cursor_next(&producers))) {
        p->walk_slot = slots++;
        *p->walk_slot = p;
    }
}

void stream_idmp_walk_visited(struct stream_producer *p) {
    if (p->walk_slot)
        p->walk_slot = NULL;
    else
        producer_free(p); /* a copy */
}

void stream_idmp_walk_detach(struct stream_idmp *idmp) {
    struct name_cursor producers;
    struct stream_producer *p;
    name_cursor_begin(&producers, &idmp->producers);
    while ((p = name_cursor_next(&producers)))
        before_change(idmp, p);
    idmp->walk_copied_bytes = NULL;
}

/* --- remembering and forgetting --- */

static undo_restore restore_iid;

static struct stream_iid *insert(struct stream_idmp *idmp, struct slice producer, struct slice name,
                                 struct stream_id entry, struct stream_id deadline) {
    UNDO_SAVE(idmp, restore_iid, .name = producer, .inner_name = name);
    struct stream_producer *p = name_index_find(&idmp->producers, producer);
    if (p == NULL) {
        p = producer_create(producer);
        name_index_insert(&idmp->producers, stream_producer_name(p), p);
    }
    before_change(idmp, p);
    struct stream_iid *iid = iid_append(p, name, entry);
    iid->deadline = deadline;
    name_index_insert(&p->by_name, stream_iid_name(iid), iid);
    *(struct stream_iid **)id_tree_insert(&idmp->deadlines, iid->deadline) = iid;
    return iid;
}

/* The producer goes with its last id. */
static void forget(struct stream_idmp *idmp, struct stream_iid *iid) {
    struct stream_producer *p = iid->producer;
    UNDO_SAVE(idmp, restore_iid, .name = stream_producer_name(p), .inner_name = stream_iid_name(iid),
              .bytes = UNDO_BYTES(*iid));
    before_change(idmp, p);
    name_index_remove(&p->by_name, stream_iid_name(iid));
    id_tree_remove(&idmp->deadlines, iid->deadline);
    iid_free(iid);
    if (p->count) return;
    name_index_remove(&idmp->producers, stream_producer_name(p));
    producer_free(p);
}

/* Without `bytes` the id was unknown. A producer's ids are in the order of their serial numbers. */
static struct entry *restore_iid(struct entry *e, const struct undo_part *p,
                                 const struct value_rules *rules) {
    struct stream_idmp *idmp = stream_of(e)->idmp;
    const struct stream_iid *old = (const void *)p->bytes.ptr;
    if (old == NULL) {
        const struct stream_producer *producer = name_index_find(&idmp->producers, p->name);
        forget(idmp, name_index_find(&producer->by_name, p->inner_name));
        return e;
    }
    struct stream_iid *iid = insert(idmp, p->name, p->inner_name, old->entry, old->deadline);
    struct link *before = &iid->producer->oldest_first;
    while (LIST_OWNER(before->next, struct stream_iid, link)->deadline.seq < old->deadline.seq)
        before = before->next;
    list_remove(&iid->link);
    list_insert_after(before, &iid->link);
    return e;
}

const struct stream_iid *stream_idmp_find(const struct stream_idmp *idmp, struct slice producer,
                                          struct slice name, int64_t now_ms) {
    const struct stream_producer *p = name_index_find(&idmp->producers, producer);
    const struct stream_iid *iid = p ? name_index_find(&p->by_name, name) : NULL;
    return iid && (int64_t)iid->deadline.ms >= now_ms ? iid : NULL;
}

void stream_idmp_record(struct stream_idmp *idmp, struct slice producer, struct slice name,
                        struct stream_id entry, int64_t keep_until_ms) {
    const struct stream_idmp_settings *settings = &idmp->summary.settings;
    struct stream_producer *p = name_index_find(&idmp->producers, producer);
    struct stream_iid *replaced = p ? name_index_find(&p->by_name, name) : NULL;
    if (replaced == NULL && p && p->count >= settings->size_max) replaced = oldest(p);
    if (replaced) forget(idmp, replaced);

    int64_t deadline_ms;
    if (__builtin_add_overflow(entry.ms, (int64_t)settings->duration_s * 1000, &deadline_ms))
        deadline_ms = INT64_MAX;
    insert(idmp, producer, name, entry,
           (struct stream_id){(uint64_t)(deadline_ms > keep_until_ms ? deadline_ms : keep_until_ms),
                              ++idmp->serial});
}

void stream_idmp_forget_producer(struct stream_idmp *idmp, struct slice producer) {
    const struct stream_producer *p = name_index_find(&idmp->producers, producer);
    for (size_t left = p ? p->count : 0; left; left--)
        forget(idmp, oldest(p));
}

void stream_idmp_expire(struct stream_idmp *idmp, int64_t now_ms, size_t budget) {
    struct stream_id deadline;
    for (; budget; budget--) {
        struct stream_iid **first = id_tree_first(&idmp->deadlines, &deadline);
        if (first == NULL || (int64_t)deadline.ms >= now_ms) return;
        forget(idmp, *first);
    }
}

bool stream_idmp_next_deadline(const struct stream_idmp *idmp, int64_t *deadline_ms) {
    struct stream_id deadline;
    if (!id_tree_first(&idmp->deadlines, &deadline)) return false;
    *deadline_ms = (int64_t)deadline.ms;
    return true;
}

/* --- the whole --- */

struct stream_idmp *stream_idmp_create(struct stream_idmp_summary summary) {
    struct stream_idmp *idmp = slab_zalloc(sizeof(*idmp));
    idmp->summary = summary;
    name_index_init(&idmp->producers);
    id_tree_init(&idmp->deadlines, sizeof(struct stream_iid *));
    return idmp;
}

struct stream_idmp *stream_idmp_copy(const struct stream_idmp *idmp) {
    struct stream_idmp *copy = stream_idmp_create(idmp->summary);
    struct name_cursor producers;
    struct stream_producer *p;
    name_cursor_begin(&producers, &idmp->producers);
    while ((p = name_cursor_next(&producers))) {
        LIST_EACH(const struct stream_iid, iid, &p->oldest_first, link) {
            insert(copy, stream_producer_name(p), stream_iid_name(iid), iid->entry,
                   (struct stream_id){iid->deadline.ms, ++copy->serial});
        }
    }
    return copy;
}

bool stream_idmp_free_step(struct stream_idmp **idmp, size_t *budget) {
    while ((*idmp)->producers.count) {
        if (*budget == 0) return false;
        struct stream_producer *p = name_index_pop(&(*idmp)->producers);
        must(p->walk_slot == NULL);
        *budget -= *budget < p->count ? *budget : p->count;
        producer_free(p);
    }
    if (!id_tree_deinit_step(&(*idmp)->deadlines, budget)) return false;
    name_index_deinit(&(*idmp)->producers);
    slab_free(*idmp, sizeof(**idmp));
    *idmp = NULL;
    return true;
}

size_t stream_idmp_memory(const struct stream_idmp *idmp, size_t samples) {
    size_t bytes = slab_good_size(sizeof(*idmp)) + name_index_bytes(&idmp->producers) + idmp->deadlines.bytes;
    size_t seen = 0, of_seen = 0;
    struct name_cursor producers;
    const struct stream_producer *p;
    name_cursor_begin(&producers, &idmp->producers);
    while ((samples == 0 || seen < samples) && (p = name_cursor_next(&producers))) {
        of_seen += slab_good_size(sizeof(*p) + p->name_len) + p->bytes + name_index_bytes(&p->by_name);
        seen++;
    }
    return bytes + (seen ? of_seen * idmp->producers.count / seen : 0);
}
