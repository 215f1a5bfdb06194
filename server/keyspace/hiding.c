/* ks->hidden_values is a stack, because a command may read one value several times. */
#include "server/keyspace/hiding.h"
#include "server/value/value.h"

struct hidden_value {
    struct entry *entry;
    int64_t undo_ms;
};

void hiding_begin(struct keyspace *ks, struct entry *e) {
    struct hidden_value hidden = {e, type_of(e)->expiry.hide(e, ks->now_ms)};
    buf_append(&ks->hidden_values, &hidden, sizeof(hidden));
    ks->unsettled = true;
}

void hiding_end(struct keyspace *ks) {
    struct hidden_value hidden;
    for (size_t end = ks->hidden_values.len; end; end -= sizeof(hidden)) {
        memcpy(&hidden, ks->hidden_values.ptr + end - sizeof(hidden), sizeof(hidden));
        type_of(hidden.entry)->expiry.hide(hidden.entry, hidden.undo_ms);
    }
    buf_recycle(&ks->hidden_values);
}
