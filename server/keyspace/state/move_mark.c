/* The text of a move mark, and its way into the journal (see move_mark.h). */
#include "server/keyspace/state/move_mark.h"
#include "common/base/num.h"
#include <inttypes.h>

#define MESSAGE_PREFIX MOVE_MARK_AUX " "

void move_mark_print(const struct move_mark *mark, struct buf *out) {
    if (mark->record_version) buf_printf(out, "v%" PRIu64 " ", mark->record_version);
    buf_printf(out, "%" PRIu64 " %d %" PRIu64 " %" PRIu64 " ", mark->copy_id, mark->complete, mark->live_id,
               mark->dropped_id);
    slot_set_print(&mark->slots, ',', out);
}

void move_mark_print_message(const struct move_mark *mark, struct buf *out) {
    buf_append_str(out, MESSAGE_PREFIX);
    move_mark_print(mark, out);
}

/* Reads a number and the space after it. */
static bool take_number(struct slice *text, uint64_t *out) {
    const char *space = text->len ? memchr(text->ptr, ' ', text->len) : NULL;
    if (space == NULL) return false;
    size_t len = (size_t)(space - text->ptr);
    if (!num_parse_uint64(text->ptr, len, out)) return false;
    *text = (struct slice){space + 1, text->len - len - 1};
    return true;
}

bool move_mark_parse(struct move_mark *mark, struct slice text) {
    struct move_mark read = {.record_version = 0};
    uint64_t complete;
    if (text.len && text.ptr[0] == 'v') {
        text = (struct slice){text.ptr + 1, text.len - 1};
        if (!take_number(&text, &read.record_version)) return false;
    }
    if (!take_number(&text, &read.copy_id) || !take_number(&text, &complete) || complete > 1 ||
        !take_number(&text, &read.live_id) || !take_number(&text, &read.dropped_id) ||
        !slot_set_parse(&read.slots, text))
        return false;
    read.complete = complete;
    *mark = read;
    return true;
}

void move_mark_set(struct keyspace *ks, const struct move_mark *mark) {
    ks->move_mark = mark ? *mark : (struct move_mark){0};
    keyspace_update_moving(ks);
}

void move_mark_write(struct keyspace *ks, const struct move_mark *mark) {
    struct buf message = {0};
    move_mark_set(ks, mark);
    move_mark_print_message(&ks->move_mark, &message);
    const struct slice words[] = {SLICE("PING"), buf_slice(&message)};
    unit_journal_before(ks, keyspace_database(ks, 0), words, 2);
    ks->dirty++;
    buf_deinit(&message);
}

void move_mark_replay(struct keyspace *ks, struct slice message) {
    const struct slice prefix = SLICE(MESSAGE_PREFIX);
    struct move_mark mark;
    if (message.len < prefix.len || memcmp(message.ptr, prefix.ptr, prefix.len) != 0) return;
    if (move_mark_parse(&mark, (struct slice){message.ptr + prefix.len, message.len - prefix.len}))
        move_mark_write(ks, &mark);
}

void move_mark_read_aux(struct keyspace *ks, struct slice name, struct slice value) {
    struct move_mark mark;
    if (slice_eq(name, SLICE(MOVE_MARK_AUX)) && move_mark_parse(&mark, value)) move_mark_set(ks, &mark);
}
