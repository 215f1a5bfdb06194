/* No command can set all the state of groups and idempotent ids, so those come first, in a RESTORE:
 *
 *      RESTORE of the stream without entries ──► XADD for each entry ──► XSETID
 *
 * Taking a stream apart also leaves long lists of pending entries out of the RESTORE, and claims them
 * afterwards. That resets the idle times of their consumers. */
#include "server/types/stream/stream_rebuild.h"
#include "common/base/num.h"
#include "server/rdb/rdb_format.h"
#include "server/types/stream/stream_walk.h"

#define PENDING_IN_RESTORE_MAX 2048 /* for each group */
#define ID_CHARS               (2 * NUM_INT64_CHARS_MAX + 1)

static struct slice id_text(char text[ID_CHARS], struct stream_id id) {
    size_t len = num_format_uint64(text, id.ms);
    text[len++] = '-';
    return (struct slice){text, len + num_format_uint64(text + len, id.seq)};
}

void stream_rebuild_begin(struct command_writer *w, const struct entry *e) {
    struct stream empty = *stream_of(e);
    empty.nodes = (struct id_tree){0};
    empty.length = 0; /* entries_added stays: Redis 8.10 refuses groups that have read more */
    empty.last_id = empty.first_id = empty.max_deleted_id = STREAM_ID_MIN;
    struct entry *shell = stream_entry_create(w->key, ENTRY_NO_DEADLINE, &empty);
    command_put_restore(w, shell, RDB_VERSION_SETS);
    entry_free_shell(shell);
}

static void put_entry(void *writer, struct stream_id id, struct stream_pairs *pairs) {
    char text[ID_CHARS];
    struct slice field, value;
    command_add_word(writer, SLICE("XADD"), id_text(text, id));
    while (stream_pairs_next(pairs, &field, &value)) {
        command_add_word(writer, SLICE("XADD"), field);
        command_add_word(writer, SLICE("XADD"), value);
    }
    command_writer_flush(writer);
}

void stream_rebuild_piece(struct command_writer *w, const void *piece) {
    const struct stream_head *head = ((const struct stream_piece *)piece)->head;
    char last[ID_CHARS], added[NUM_INT64_CHARS_MAX], deleted[ID_CHARS];
    stream_piece_entries(piece, put_entry, w);
    if (head)
        COMMAND_PUT(w, SLICE("XSETID"), w->key, id_text(last, head->last_id), SLICE("ENTRIESADDED"),
                    command_number(added, (int64_t)head->entries_added), SLICE("MAXDELETEDID"),
                    id_text(deleted, head->max_deleted_id));
}

/* --- taking it apart --- */

struct claim {
    struct stream_group *group;
    struct stream_id id;
    struct stream_nack pending;
};

/* Appends a struct claim for each pending entry of a large group. XCLAIM cannot make those that are deleted
 * from the stream or have no consumer, so they stay in the RESTORE. */
static void find_claims(const struct stream *s, struct buf *claims) {
    struct name_cursor groups;
    struct id_cursor at;
    name_cursor_begin(&groups, &s->groups);
    for (struct stream_group *g; (g = name_cursor_next(&groups)) != NULL;) {
        if (g->pending.count <= PENDING_IN_RESTORE_MAX) continue;
        for (bool more = id_cursor_seek(&at, &g->pending, STREAM_ID_MIN); more; more = id_cursor_next(&at)) {
            struct claim claim = {g, at.id, *(const struct stream_nack *)at.value};
            if (claim.pending.consumer && stream_has(s, at.id)) buf_append(claims, &claim, sizeof(claim));
        }
    }
}

static void put_claim(struct command_writer *w, const struct claim *c) {
    char id[ID_CHARS], when[NUM_INT64_CHARS_MAX], count[NUM_INT64_CHARS_MAX];
    COMMAND_PUT(w, SLICE("XCLAIM"), w->key, stream_group_name(c->group),
                stream_consumer_name(c->pending.consumer), SLICE("0"), id_text(id, c->id), SLICE("TIME"),
                command_number(when, c->pending.delivered_ms), SLICE("RETRYCOUNT"),
                command_number(count, (int64_t)c->pending.deliveries), SLICE("FORCE"), SLICE("JUSTID"));
}

void stream_take_apart(struct command_writer *w, struct entry *e) {
    struct buf found = {0};
    find_claims(stream_of(e), &found);
    const struct claim *claims = (const void *)found.ptr;
    size_t count = found.len / sizeof(*claims);
    for (size_t i = 0; i < count; i++)
        stream_nack_remove(claims[i].group, claims[i].id);
    value_put_pieces(w, e);
    for (size_t i = 0; i < count; i++)
        put_claim(w, &claims[i]);
    buf_deinit(&found);
}
