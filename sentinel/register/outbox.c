/* The outbox is an array in arrival order. A message that needs no disk write may overtake one that still
 * waits, which is safe because the protocol tolerates reordering. */
#include "sentinel/register/outbox.h"
#include "common/base/mem.h"
#include "sentinel/register/rules.h"

void outbox_deinit(struct outbox *o) {
    for (unsigned i = 0; i < o->count; i++)
        value_unref(&o->entries[i].message.value);
    mem_free(o->entries);
    *o = (struct outbox){0};
}

static struct outgoing remove_at(struct outbox *o, unsigned at) {
    struct outgoing out = o->entries[at];
    memmove(o->entries + at, o->entries + at + 1, (--o->count - at) * sizeof(*o->entries));
    return out;
}

void outbox_add(struct outbox *o, const char *to, uint64_t required_seq, const struct message *m) {
    if (o->count == OUTBOX_MAX) {
        struct outgoing dropped = remove_at(o, 0);
        value_unref(&dropped.message.value);
    }
    if (o->count == o->cap) {
        o->cap = o->cap ? 2 * o->cap : 8;
        o->entries = mem_realloc(o->entries, o->cap * sizeof(*o->entries));
    }
    struct outgoing *entry = &o->entries[o->count++];
    *entry = (struct outgoing){.required_seq = required_seq, .message = *m};
    memcpy(entry->to, to, strlen(to) + 1);
    value_ref(m->value);
}

bool outbox_take(struct outbox *o, uint64_t stored_seq, struct outgoing *out) {
    for (unsigned i = 0; i < o->count; i++) {
        if (!rule_may_send(o->entries[i].required_seq, stored_seq)) continue;
        *out = remove_at(o, i);
        return true;
    }
    return false;
}
