/* The copies are kept in a stream of their own, whose counts are those of the original. */
#include "server/types/stream/stream_saved.h"
#include "common/base/mem.h"
#include "server/types/stream/stream_group.h"

struct stream_saved {
    struct stream *parts;             /* owned */
    const struct stream_group *group; /* the one among them, or NULL */
};

static const void *node_at(const void *value) {
    const void *lp;
    memcpy(&lp, value, sizeof(lp));
    return lp;
}

static void copy_counts(struct stream *to, const struct stream *from) {
    to->length = from->length;
    to->entries_added = from->entries_added;
    to->last_id = from->last_id;
    to->first_id = from->first_id;
    to->max_deleted_id = from->max_deleted_id;
}

static void free_stream(struct stream *s) {
    value_free(stream_entry_create(SLICE(""), ENTRY_NO_DEADLINE, s));
}

struct stream_saved *stream_saved_create(const struct stream *s) {
    struct stream_saved *saved = mem_alloc(sizeof(*saved));
    struct stream_id master;
    const void *last = id_tree_last(&s->nodes, &master);
    *saved = (struct stream_saved){stream_alloc(), NULL};
    copy_counts(saved->parts, s);
    if (last) stream_put_node(saved->parts, master, node_at(last));
    return saved;
}

void stream_saved_add_oldest(struct stream_saved *saved, const struct stream *s, uint64_t length) {
    struct id_cursor c;
    uint64_t left = s->length;
    for (bool more = id_cursor_seek(&c, &s->nodes, STREAM_ID_MIN); more && (left > length || length == 0);
         more = id_cursor_next(&c)) {
        stream_put_node(saved->parts, c.id, node_at(c.value));
        left -= stream_node_live(node_at(c.value));
    }
}

void stream_saved_add_times(struct stream_saved *saved, const struct stream *s, uint64_t from, uint64_t to) {
    struct id_cursor c;
    struct stream_id first = {from, 0};
    for (bool more = id_cursor_seek_back(&c, &s->nodes, first) || id_cursor_seek(&c, &s->nodes, first);
         more && c.id.ms <= to; more = id_cursor_next(&c))
        stream_put_node(saved->parts, c.id, node_at(c.value));
}

void stream_saved_add_group(struct stream_saved *saved, const struct stream *s, struct slice name) {
    const struct stream_group *g = stream_group_find(s, name);
    if (g == NULL) return;
    stream_group_copy(g, saved->parts);
    saved->group = stream_group_find(saved->parts, name);
}

void stream_saved_restore(const struct stream_saved *saved, struct stream *s) {
    struct id_cursor c;
    stream_set_last_id(s, saved->parts->last_id); /* drops the nodes that were added */
    for (bool more = id_cursor_seek(&c, &saved->parts->nodes, STREAM_ID_MIN); more; more = id_cursor_next(&c))
        stream_put_node(s, c.id, node_at(c.value));
    copy_counts(s, saved->parts);
    if (saved->group == NULL) return;
    free_stream(stream_group_detach(s, stream_group_name(saved->group)));
    stream_group_copy(saved->group, s);
}

void stream_saved_free(struct stream_saved *saved) {
    free_stream(saved->parts);
    mem_free_sized(saved, sizeof(*saved));
}
