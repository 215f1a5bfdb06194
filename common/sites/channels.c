/* See channels.h. A pin without a home leaves channels alone, so pinning keys changes no order. */
#include "common/sites/channels.h"
#include "common/sites/sites.h"

void channels_read_homes(struct pins *homes, const struct record *r) {
    homes->count = 0;
    for (unsigned i = 0; i < r->pins.count; i++)
        if (sites_pin_home(r, r->pins.all[i].name)) homes->all[homes->count++] = r->pins.all[i];
}

uint16_t channels_ordering_slot(const struct pins *homes, struct slice channel) {
    const struct pin *pin = homes->count ? pins_find(homes, PIN_NO_DB, channel) : NULL;
    return pin ? pin->slot : CHANNELS_COMMON_SLOT;
}

bool channels_is_event(struct slice channel) {
    return channel.len > 8 &&
           (memcmp(channel.ptr, "__keyspa", 8) == 0 || memcmp(channel.ptr, "__keyeve", 8) == 0 ||
            memcmp(channel.ptr, "__subkey", 8) == 0);
}
