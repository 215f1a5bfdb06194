/* Hides the queue pins (common/record/queue_pins.h) from clients without a proxy, which compute slots by
 * themselves.
 *
 *      a client fetches the slot map ─► the sentinels add no pin, and remove those that they have added
 *      a request could notice a pin ─► it is held ─► the sentinels remove the pin ─► it runs
 *
 * torc-ctl knows the pins and sends each key to its owner, so its requests do not count. If the pin is still
 * there after ten seconds, requests are redirected as for an operator's pin. */
#ifndef TORC_MIGRATION_DIRECT_CLIENTS_H
#define TORC_MIGRATION_DIRECT_CLIENTS_H

#include "common/record/queue_pins.h"

struct call;
struct migration_parts;

struct direct_clients {
    const struct migration_parts *parts; /* borrowed */
    struct pin pins[QUEUE_PINS];
    /* These have a bit for each queue: */
    unsigned hidden;     /* the data has its automatic pin, or is about to */
    unsigned noticed;    /* of those, the ones for which a request has had to wait */
    int64_t until_ms;    /* the end of that wait */
    bool has_map_reader; /* since the start, or since colocation was turned off */
    bool colocation_is_on;
};

void direct_clients_init(struct direct_clients *d, const struct migration_parts *parts);
/* Follows the record and the data's pins. Returns whether held requests must come again. */
bool direct_clients_update(struct direct_clients *d);
bool direct_clients_forbid_pin(const struct direct_clients *d, unsigned queue);
bool direct_clients_may_wait(const struct direct_clients *d);
/* For a hook: whether to hold the call. If so, it alerts the sentinels. */
bool direct_clients_hold(struct direct_clients *d, const struct call *call);

#endif
