/* The text of a pin mark, and its way into the journal (see pin_mark.h). */
#include "server/keyspace/state/pin_mark.h"
#include "common/record/words.h"
#include "server/keyspace/databases.h"
#include <inttypes.h>

static void print(const struct pin_mark *mark, struct buf *out) {
    buf_printf(out, "%" PRIu64, mark->id);
    if (mark->id) buf_printf(out, " %d %s", mark->complete, mark->pin.name);
}

static bool parse(struct pin_mark *mark, struct slice text) {
    struct buf why = {0};
    uint64_t complete = 0;
    *mark = (struct pin_mark){0};
    bool ok = take_number(&text, &mark->id) &&
              (mark->id == 0 || (take_number(&text, &complete) && pin_parse(&mark->pin, text, &why)));
    mark->complete = complete;
    buf_deinit(&why);
    return ok;
}

static void set(struct keyspace *ks, const struct pin_mark *mark) {
    ks->pin_mark = *mark;
    keyspace_update_moving(ks);
}

void pin_mark_write(struct keyspace *ks, const struct pin_mark *mark) {
    struct buf text = {0};
    set(ks, mark);
    print(mark, &text);
    state_journal(ks, &pin_mark_state, buf_slice(&text));
    buf_deinit(&text);
}

static void each(void *keyspace, state_visitor *visit, void *arg) {
    const struct keyspace *ks = keyspace;
    struct buf text = {0};
    if (ks->pin_mark.id == 0) return;
    print(&ks->pin_mark, &text);
    visit(arg, &pin_mark_state, buf_slice(&text));
    buf_deinit(&text);
}

static void load(void *keyspace, struct slice text) {
    struct pin_mark mark;
    if (parse(&mark, text)) set(keyspace, &mark);
}

static void clear(void *keyspace) {
    set(keyspace, &(struct pin_mark){0});
}

static void replay(void *keyspace, struct slice text, bool from_primary) {
    struct pin_mark mark;
    if (parse(&mark, text)) pin_mark_write(keyspace, &mark);
}

const struct state_kind pin_mark_state = {
    .name = "torc-pin-move",
    .each = each,
    .load = load,
    .clear = clear,
    .replay = replay,
};
