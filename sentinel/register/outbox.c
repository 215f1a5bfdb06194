/* See outbox.h. */
#include "sentinel/register/outbox.h"
#include "common/base/mem.h"
#include "sentinel/register/rules.h"

void outbox_deinit(struct outbox *o) {
    for (unsigned i = 0; i < o->count; i++)
        value_drop(&o->entries[i].message.value);
    mem_free(o->entries);
    *o = (struct outbox){0};
}

static struct outgoing cut(struct outbox *o, unsigned at) {
    struct outgoing out = o->entries[at];
    memmove(o->entries + at, o->entries + at + 1, (--o->count - at) * sizeof(*o->entries));
    return out;
}

void outbox_add(struct outbox *o, const char *to, uint64_t needs, const struct message *m) {
    if (o->count == OUTBOX_MAX) {
        struct outgoing lost = cut(o, 0);
        value_drop(&lost.message.value);
    }
    if (o->count == o->cap) {
        o->cap = o->cap ? 2 * o->cap : 8;
        o->entries = mem_realloc(o->entries, o->cap * sizeof(*o->entries));
    }
    struct outgoing *entry = &o->entries[o->count++];
    *entry = (struct outgoing){.needs = needs, .message = *m};
    memcpy(entry->to, to, strlen(to) + 1);
    value_keep(m->value);
}

bool outbox_take(struct outbox *o, uint64_t stored, struct outgoing *out) {
    for (unsigned i = 0; i < o->count; i++) {
        if (!rule_may_send(o->entries[i].needs, stored)) continue;
        *out = cut(o, i);
        return true;
    }
    return false;
}
