/* The list is short, so it is searched from its start. */
#include "common/slots/slot_list.h"
#include "common/base/panic.h"
#include "common/slots/slot_map.h"

static unsigned position_of(const struct slot_list *list, unsigned slot) {
    unsigned at = 0;
    while (at < list->count && list->slots[at] < slot)
        at++;
    return at;
}

void slot_list_add(struct slot_list *list, unsigned slot) {
    must(slot < SLOTS_COUNT);
    unsigned at = position_of(list, slot);
    if (at < list->count && list->slots[at] == slot) return;
    if (list->count == SLOT_LIST_MAX) {
        list->overflows = true;
        return;
    }
    memmove(list->slots + at + 1, list->slots + at, (list->count++ - at) * sizeof(*list->slots));
    list->slots[at] = (uint16_t)slot;
}

bool slot_list_has(const struct slot_list *list, unsigned slot) {
    unsigned at = position_of(list, slot);
    return at < list->count && list->slots[at] == slot;
}

bool slot_list_parse(struct slot_list *list, struct slice text) {
    *list = (struct slot_list){0};
    while (text.len && !list->overflows) {
        unsigned first, last;
        if (!slots_next_range(&text, &first, &last)) return false;
        for (unsigned slot = first; slot <= last; slot++)
            slot_list_add(list, slot);
    }
    return list->count && !list->overflows;
}

void slot_list_print(const struct slot_list *list, struct buf *out) {
    SLOT_LIST_FOR(slot, list) {
        buf_printf(out, slot == list->slots ? "%u" : ",%u", *slot);
    }
}
