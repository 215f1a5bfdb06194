/* A few slots, such as those of one request, in ascending order. A zero-initialised list is empty. */
#ifndef TORC_SLOT_LIST_H
#define TORC_SLOT_LIST_H

#include "common/base/buf.h"
#include "common/slots/slots.h"

#define SLOT_LIST_MAX 64

struct slot_list {
    unsigned count;
    bool overflows; /* a slot did not fit */
    uint16_t slots[SLOT_LIST_MAX];
};

#define SLOT_LIST_FOR(slot, list)                                                                            \
    for (const uint16_t *slot = (list)->slots; slot < (list)->slots + (list)->count; slot++)

/* Does nothing if the list has the slot. */
void slot_list_add(struct slot_list *list, unsigned slot);
bool slot_list_has(const struct slot_list *list, unsigned slot);
/* Replaces the contents. Returns false unless the text is like "5,9-11", with 1 to SLOT_LIST_MAX slots. */
bool slot_list_parse(struct slot_list *list, struct slice text);
void slot_list_print(const struct slot_list *list, struct buf *out);

#endif
