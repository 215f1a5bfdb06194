/* Empty servers get equal ranges. If the servers hold keys, the first of these layouts that hides none is
 * taken:
 *
 *      1. equal ranges, rounded down
 *      2. equal ranges, rounded to the nearest slot, as `redis-cli --cluster create` makes them
 *      3. each slot with keys goes to its holder, with the empty slots between two of the same holder; the
 * rest as in 1 */
#include "ctl/commands/create_layout.h"
#include "common/slots/slot_map.h"
#include "ctl/commands/slot_risks.h"

#define ADVICE "Start with empty servers, and copy the data with 'torc-ctl import'"

static const char *address_of(const struct texts *primaries, unsigned i) {
    return primaries->items[i].bytes;
}

static bool find_holders(struct ctl *c, const struct texts *primaries, uint16_t *holder) {
    for (unsigned i = 0; i < primaries->count; i++) {
        struct slot_set used = {0};
        if (!ctl_slots_with_keys(c, address_of(primaries, i), &used)) return false;
        SLOT_SET_FOR(slot, &used) {
            if (holder[slot] != SLOT_MAP_NONE)
                return ctl_error(c, "both %s and %s have keys in slot %u, so some would be hidden. " ADVICE,
                                 address_of(primaries, holder[slot]), address_of(primaries, i), slot);
            holder[slot] = (uint16_t)i;
        }
    }
    return true;
}

static void split_evenly(uint16_t *owner, unsigned count, bool to_nearest) {
    for (unsigned i = 0, slot = 0; i < count; i++)
        for (; slot < (SLOTS_COUNT * (i + 1) + (to_nearest ? count / 2 : 0)) / count; slot++)
            owner[slot] = (uint16_t)i;
}

static bool hides_keys(const uint16_t *owner, const uint16_t *holder) {
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (holder[slot] != SLOT_MAP_NONE && holder[slot] != owner[slot]) return true;
    return false;
}

static void follow_keys(uint16_t *owner, const uint16_t *holder) {
    for (unsigned slot = 0, previous = 0; slot < SLOTS_COUNT; slot++) {
        if (holder[slot] == SLOT_MAP_NONE) continue;
        for (unsigned between = holder[previous] == holder[slot] ? previous : slot; between <= slot;
             between++)
            owner[between] = holder[slot];
        previous = slot;
    }
}

static void choose_owners(const struct ctl *c, uint16_t *owner, const uint16_t *holder, unsigned count) {
    split_evenly(owner, count, false);
    if (!hides_keys(owner, holder)) return;
    ctl_say(c, "The servers hold keys, so the slots follow them.\n");
    split_evenly(owner, count, true);
    if (!hides_keys(owner, holder)) return;
    split_evenly(owner, count, false);
    follow_keys(owner, holder);
}

bool create_layout(struct ctl *c, const struct texts *primaries, struct slot_set *slots) {
    uint16_t holder[SLOTS_COUNT], owner[SLOTS_COUNT];
    memset(holder, 0xff, sizeof(holder));
    if (!find_holders(c, primaries, holder)) return false;
    choose_owners(c, owner, holder, (unsigned)primaries->count);
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        slot_set_add(&slots[owner[slot]], slot);
    for (unsigned i = 0; i < primaries->count; i++)
        if (slot_set_count(&slots[i]) == 0)
            return ctl_error(c, "the other servers' keys leave no slots for %s. " ADVICE,
                             address_of(primaries, i));
    return true;
}
