/* See confinement.h. A pin whose slot has yet to reach its home confines nothing, so its keys stay usable. */
#include "common/sites/confinement.h"
#include "common/base/num.h"
#include "common/resp/resp_reply.h"
#include "common/sites/sites.h"

void confinement_read(struct confinement *c, const struct record *r) {
    c->pins.count = 0;
    for (unsigned i = 0; i < r->pins.count; i++) {
        const struct record_pin_home *kept = sites_pin_home(r, r->pins.all[i].name);
        const struct record_group *owner = sites_owner_of(r, &r->pins.all[i]);
        c->sites[i][0] = '\0';
        if (kept == NULL || !kept->home.only || owner == NULL || !sites_fits_pin(owner, kept)) continue;
        memcpy(c->sites[i], kept->home.site, sizeof(c->sites[i]));
        c->pins = r->pins;
    }
}

const struct pin *confinement_excluding(const struct confinement *c, const char *site, int db,
                                        struct slice key) {
    const struct pin *pin = pins_find(&c->pins, db, key);
    if (pin == NULL || confinement_site(c, pin)[0] == '\0') return NULL;
    return site && strcmp(confinement_site(c, pin), site) == 0 ? NULL : pin;
}

void confinement_print_refusal(const struct confinement *c, const struct pin *pin, struct buf *error) {
    buf_printf(error,
               CONFINEMENT_CODE
               "%u The keys of %s must stay in %s, but this request would run outside that site. "
               "Use them in a request of their own. Nothing was executed",
               pin->slot, pin->name, confinement_site(c, pin));
}

bool confinement_parse_refusal(struct slice reply, uint16_t *slot) {
    const struct slice code = SLICE("-" CONFINEMENT_CODE);
    uint64_t number;
    if (reply.len <= code.len || !resp_is_error(reply, ERROR_NOTHOME)) return false;
    const char *digits = reply.ptr + code.len, *end = memchr(digits, ' ', reply.len - code.len);
    if (end == NULL || !num_parse_uint64(digits, (size_t)(end - digits), &number) || number >= SLOTS_COUNT)
        return false;
    *slot = (uint16_t)number;
    return true;
}
