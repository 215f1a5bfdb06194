/* The text of a move mark, and its way into the journal (see move_mark.h). */
#include "server/keyspace/state/move_mark.h"
#include "common/base/split_number.h"
#include "server/keyspace/databases.h"
#include <inttypes.h>

static void print(const struct move_mark *mark, struct buf *out) {
    if (mark->record_version) buf_printf(out, "v%" PRIu64 " ", mark->record_version);
    buf_printf(out, "%" PRIu64 " %d %" PRIu64 " %" PRIu64 " ", mark->copy_id, mark->complete, mark->live_id,
               mark->dropped_id);
    slot_set_print(&mark->slots, ',', out);
}

/* Leaves *mark unchanged if the text is not a mark. */
static bool parse(struct move_mark *mark, struct slice text) {
    struct move_mark read = {.record_version = 0};
    uint64_t complete;
    if (text.len && text.ptr[0] == 'v') {
        text = (struct slice){text.ptr + 1, text.len - 1};
        if (!slice_take_number(&text, ' ', &read.record_version)) return false;
    }
    if (!slice_take_number(&text, ' ', &read.copy_id) || !slice_take_number(&text, ' ', &complete) ||
        complete > 1 || !slice_take_number(&text, ' ', &read.live_id) ||
        !slice_take_number(&text, ' ', &read.dropped_id) || !slot_set_parse(&read.slots, text))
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
    struct buf text = {0};
    move_mark_set(ks, mark);
    print(&ks->move_mark, &text);
    state_journal(ks, &move_mark_state, buf_slice(&text));
    buf_deinit(&text);
}

static void each(void *keyspace, state_visitor *visit, void *arg) {
    const struct keyspace *ks = keyspace;
    struct buf text = {0};
    if (move_mark_is_empty(&ks->move_mark)) return;
    print(&ks->move_mark, &text);
    visit(arg, &move_mark_state, buf_slice(&text));
    buf_deinit(&text);
}

static void load(void *keyspace, struct slice text) {
    struct move_mark mark;
    if (parse(&mark, text)) move_mark_set(keyspace, &mark);
}

static void clear(void *keyspace) {
    move_mark_set(keyspace, NULL);
}

static void replay(void *keyspace, struct slice text, bool from_primary) {
    struct move_mark mark;
    if (parse(&mark, text)) move_mark_write(keyspace, &mark);
}

const struct state_kind move_mark_state = {
    .name = "torc-move",
    .each = each,
    .load = load,
    .clear = clear,
    .digest_name = "move_mark",
    .replay = replay,
};
