/* BCAST mode: tracking by key prefix. Each prefix of a changed key is looked up in a hash table, so the cost
 * does not depend on the number of registered prefixes. Changed keys are collected per prefix and sent at the
 * end of the turn. */
#include "common/base/mem.h"
#include "server/tracking/tracking_int.h"

static struct slice name_of(const struct prefix *p) {
    return (struct slice){p->bytes, p->len};
}

static struct prefix *create(struct tracking *t, struct slice bytes) {
    struct prefix *p = mem_zalloc(sizeof(*p) + bytes.len + 1);
    p->len = bytes.len;
    if (bytes.len) memcpy(p->bytes, bytes.ptr, bytes.len);
    list_init(&p->due);
    map_init(&p->keys, rng_next(&t->parts.keyspace->rng));
    map_put(&t->prefixes, bytes, p);
    if (bytes.len > t->prefix_len_max) t->prefix_len_max = bytes.len;
    return p;
}

void prefix_add(struct tracking *t, struct tracker *tracker, struct slice bytes) {
    struct prefix *p = map_get(&t->prefixes, bytes);
    if (map_get(&tracker->mode.prefixes, bytes)) return;
    if (p == NULL) p = create(t, bytes);
    map_put(&tracker->mode.prefixes, bytes, p);
    tracker->prefix_bytes += sizeof(*p) + 3 * bytes.len; /* both maps have a copy */
    p->trackers = mem_realloc(p->trackers, (p->count + 1) * sizeof(struct tracker *));
    p->trackers[p->count++] = tracker;
}

static void leave(struct tracking *t, struct prefix *p, const struct tracker *tracker) {
    size_t at = 0;
    while (p->trackers[at] != tracker)
        at++;
    p->trackers[at] = p->trackers[--p->count];
    if (p->count) return;
    list_remove(&p->due);
    map_remove(&t->prefixes, name_of(p));
    map_deinit(&p->keys);
    mem_free(p->trackers);
    mem_free(p);
}

void prefixes_leave(struct tracking *t, struct tracker *tracker) {
    size_t cursor = 0;
    struct slice name;
    void *p;
    while (map_next(&tracker->mode.prefixes, &cursor, &name, &p))
        leave(t, p, tracker);
    map_deinit(&tracker->mode.prefixes);
}

/* A key that several clients changed in one turn is attributed to none of them, so that NOLOOP does not hide
 * another client's change. */
void prefixes_changed(struct tracking *t, struct slice key, uint64_t by) {
    for (size_t len = 0; len <= key.len && len <= t->prefix_len_max; len++) {
        struct prefix *p = map_get(&t->prefixes, (struct slice){key.ptr, len});
        if (p == NULL) continue;
        uintptr_t earlier = (uintptr_t)map_put(&p->keys, key, (void *)(uintptr_t)(by + 1));
        if (earlier && earlier != by + 1) map_put(&p->keys, key, (void *)1);
        if (!list_linked(&p->due)) list_append(&t->due_prefixes, &p->due);
    }
}

static void send_changed_keys(const struct tracking *t, const struct prefix *p, struct tracker *to,
                              struct slice *keys) {
    size_t cursor = 0, count = 0;
    void *by;
    while (map_next(&p->keys, &cursor, &keys[count], &by))
        if (!to->mode.no_loop || (uintptr_t)by != to->session->id + 1) count++;
    if (count) tracking_send(t, to, keys, count);
}

void prefixes_flush(struct tracking *t) {
    while (!list_empty(&t->due_prefixes)) {
        struct prefix *p = LIST_OWNER(t->due_prefixes.next, struct prefix, due);
        struct slice *keys = mem_alloc((p->keys.count + 1) * sizeof(*keys));
        list_remove(&p->due);
        for (size_t i = 0; i < p->count; i++)
            send_changed_keys(t, p, p->trackers[i], keys);
        mem_free(keys);
        map_deinit(&p->keys);
        map_init(&p->keys, rng_next(&t->parts.keyspace->rng));
    }
}
