/* It is not enough that a key's slot is in the right site now, because only a pin's home keeps it there. */
#include "ctl/transfer/homes.h"
#include "common/base/panic.h"
#include "common/base/printable.h"
#include "common/base/split.h"
#include "common/sites/sites.h"
#include <stdio.h>

bool home_rules_add_saved(struct home_rules *h, struct slice text) {
    struct record_pin_home home = {.home.only = true};
    struct slice site = slice_take_until(&text, ' ');
    struct buf why = {0};
    if (h->ignores_saved) return true;
    snprintf(home.home.site, sizeof(home.home.site), "%.*s", RECORD_SITE_MAX, PRINTABLE(site));
    bool ok = pin_parse(&home.pin, text, &why);
    buf_deinit(&why);
    for (unsigned i = 0; ok && i < h->saved_count; i++)
        if (strcmp(h->saved[i].pin.name, home.pin.name) == 0 &&
            sites_same_home(&h->saved[i].home, &home.home))
            return true;
    if (!ok || h->saved_count == PINS_MAX)
        return ctl_error(h->target->ctl,
                         "the saved home of '%s' cannot be read; --ignore-saved-homes skips it",
                         PRINTABLE(text));
    h->saved[h->saved_count++] = home;
    return true;
}

bool home_rules_ask_source(struct home_rules *h, struct shard *source) {
    struct slice info = buf_slice(&source->info);
    if (h->ignores_saved || !info_text_has(info, "guard_state") || info_text_field(info, "site").len == 0 ||
        info_text_field(info, "cluster_pins").len == 0)
        return true;
    struct record r = {0};
    struct buf text = {0}, why = {0};
    const struct buf *reply = ctl_command(&source->link, "GUARD", "REPORT", NULL);
    bool ok = ctl_is_ok(&source->link, reply) &&
              record_parse(&r, slice_of(ctl_field(buf_slice(reply), "record", &text)), &why);
    if (!ok)
        ctl_error(h->target->ctl,
                  "%s does not tell which keys must stay in one site: %s. Allow GUARD REPORT, or add "
                  "--ignore-saved-homes",
                  source->place->address, why.len ? buf_cstr(&why) : source->link.why);
    must(h->saved_count == 0 && r.pin_home_count <= PINS_MAX);
    for (unsigned i = 0; ok && i < r.pin_home_count; i++)
        if (r.pin_homes[i].home.only) h->saved[h->saved_count++] = r.pin_homes[i];
    record_deinit(&r);
    buf_deinit(&text);
    buf_deinit(&why);
    return ok;
}

const struct record_pin_home *homes_only_of(const struct shards *target, int db, struct slice name) {
    const struct pin *pin = pins_find(&target->pins, db, name);
    const struct record_pin_home *home = pin ? sites_pin_home(&target->record, pin->name) : NULL;
    return home && home->home.only ? home : NULL;
}

static bool is_kept_in(const struct shards *to, int db, struct slice name,
                       const struct record_pin_home *wanted) {
    const struct record_pin_home *its = homes_only_of(to, db, name);
    const struct record_group *owner = its ? sites_owner_of(&to->record, &its->pin) : NULL;
    return owner && sites_same_home(&its->home, &wanted->home) && sites_fits_pin(owner, wanted);
}

/* Servers without the option `site` are not known to be elsewhere. */
static bool has_other_site(const struct shards *to, const char *site) {
    char own[RECORD_SITE_MAX + 1];
    for (unsigned i = 0; i < to->record.group_count; i++)
        for (unsigned k = 0; k < to->record.groups[i].member_count; k++)
            if (sites_differ(to->record.groups[i].members[k].site, site)) return true;
    return to->record.group_count == 0 &&
           sites_differ(ctl_info_field(buf_slice(&to->all->info), "site", own, sizeof(own)), site);
}

static bool escapes(const struct shards *to, const struct record_pin_home *home, int db, struct slice name,
                    struct slice new_name) {
    return home->home.only && pin_covers(&home->pin, db, name) && !is_kept_in(to, db, new_name, home) &&
           has_other_site(to, home->home.site);
}

bool home_rules_check(const struct home_rules *h, int db, struct slice name, struct slice new_name) {
    const struct shards *to = h->target;
    for (unsigned i = 0; i < to->record.pin_home_count; i++) {
        const struct record_pin_home *home = &to->record.pin_homes[i];
        if (!escapes(to, home, db, name, new_name)) continue;
        if (!is_kept_in(to, db, name, home))
            return ctl_error(
                to->ctl,
                "the key '%s' may be stored only in %s, but that home is not in force. Run 'torc-ctl check'",
                PRINTABLE(name), home->home.site);
        return ctl_error(to->ctl,
                         "the key '%s' may be stored only in %s, but '%s' would not be. Restore such keys "
                         "with a --prefix that begins with '%.*s'",
                         PRINTABLE(name), home->home.site, PRINTABLE(new_name), home->pin.prefix_len,
                         home->pin.name);
    }
    for (const struct record_pin_home *home = h->saved; home < h->saved + h->saved_count; home++)
        if (escapes(to, home, db, name, new_name))
            return ctl_error(to->ctl,
                             "the key '%s' was stored only in %s, and the target would not keep it there. "
                             "Give the pin %s that home first, or add --ignore-saved-homes",
                             PRINTABLE(name), home->home.site, home->pin.name);
    return true;
}
