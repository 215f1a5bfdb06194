/* A key is *confined* if its pin has a home with `only`, and its slot is on a group with that home. No
 * process outside such a group may keep its name or its value. Proxies route by that, and servers refuse by
 * it. */
#ifndef TORC_COMMON_SITES_CONFINEMENT_H
#define TORC_COMMON_SITES_CONFINEMENT_H

#include "common/record/record.h"

#define CONFINEMENT_CODE "NOTHOME "

/* Zero-initialised, it confines nothing. It may be copied by assignment. */
struct confinement {
    struct pins pins;                          /* those of the record; none if no key is confined */
    char sites[PINS_MAX][RECORD_SITE_MAX + 1]; /* of each pin; "": its keys may be anywhere */
};

void confinement_read(struct confinement *c, const struct record *r);

static inline bool confinement_is_used(const struct confinement *c) {
    return c->pins.count != 0;
}
/* `pin` is one of c->pins. */
static inline const char *confinement_site(const struct confinement *c, const struct pin *pin) {
    return c->sites[pin - c->pins.all];
}
/* The site whose confined keys the group may hold, or "". `g` may be NULL. */
static inline const char *confinement_site_of_group(const struct record_group *g) {
    return g && g->home.only ? g->home.site : "";
}

/* The pin that keeps the key out of `site`, or NULL. A site that is NULL or "" may hold no confined key. */
const struct pin *confinement_excluding(const struct confinement *c, const char *site, int db,
                                        struct slice key);

/* The error for a request that has reached a coordinator outside the pin's site. It begins with the pin's
 * slot, whose owner can coordinate the request. */
void confinement_print_refusal(const struct confinement *c, const struct pin *pin, struct buf *error);
/* Returns false if the reply is anything else. */
bool confinement_parse_refusal(struct slice reply, uint16_t *slot);

#endif
