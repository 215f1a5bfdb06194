/* Compares the record's homes and standby with the file. A home that would stand in the way of new members or
 * of a pin's move is removed early, and homes are set late, when the members are where they belong.
 *
 * Which of two sites is the standby changes only by a switch or a takeover, never by a file. */
#include "common/sites/sites.h"
#include "ctl/apply/plan.h"
#include <stdio.h>

/* Whether the wanted home allows something that the present one forbids. */
static bool is_relaxed(const struct record_home *present, const struct record_home *wanted) {
    return present->site[0] && (strcmp(present->site, wanted->site) != 0 || (present->only && !wanted->only));
}

static const struct layout_group *wanted_group(const struct apply *a, const struct record_group *g) {
    for (unsigned i = 0; g && i < a->layout.group_count; i++)
        if (strcmp(a->layout.groups[i].name, g->name) == 0) return &a->layout.groups[i];
    return NULL;
}

static struct record_home wanted_home_of(const struct deployment *d, const struct pin *pin) {
    for (unsigned i = 0; i < d->home_count; i++)
        if (pins_has(&d->homes[i].pins, pin)) return d->homes[i].home;
    return (struct record_home){0};
}

/* Moves the pin's slot if its owner is about to lose that home. Returns false if no shard can take it. */
static bool keep_pin(struct apply *a, const struct record_pin_home *kept) {
    const struct record *r = &a->view.record;
    const struct layout_group *owner = wanted_group(a, sites_owner_of(r, &kept->pin));
    if (owner == NULL || owner->state == LAYOUT_LEAVES || !is_relaxed(&kept->home, &owner->home)) return true;
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++) {
        const struct layout_group *wanted = wanted_group(a, g);
        if (wanted == NULL || !sites_fits_pin(g, kept) || is_relaxed(&g->home, &wanted->home)) continue;
        char slot[8];
        snprintf(slot, sizeof(slot), "%u", kept->pin.slot);
        struct step *step = plan_add(a, STAGE_REMOVE_HOMES, step_run_command, "Move the keys of %s to %s.",
                                     kept->pin.name, g->name);
        words_add(&step->words, "move", g->name, slot, NULL);
        return true;
    }
    return false;
}

static void release_pins(struct apply *a) {
    const struct record *r = &a->view.record;
    for (unsigned i = 0; i < r->pin_home_count; i++) {
        const struct record_pin_home *kept = &r->pin_homes[i];
        struct record_home wanted = wanted_home_of(a->d, &kept->pin);
        if (!is_relaxed(&kept->home, &wanted) && keep_pin(a, kept)) continue;
        struct step *step = plan_add(a, STAGE_REMOVE_HOMES, step_run_command, "Let the keys of %s leave %s.",
                                     kept->pin.name, kept->home.site);
        words_add(&step->words, "home", "--pin", kept->pin.name, "--none", NULL);
        step->shrinks = true;
    }
}

static void compare_group_home(struct apply *a, const struct layout_group *wanted) {
    const struct record_group *g = record_group(&a->view.record, slice_of(wanted->name));
    const struct record_home *home = &wanted->home;
    if (wanted->state == LAYOUT_LEAVES || (g && sites_same_home(&g->home, home))) return;
    if (g && is_relaxed(&g->home, home)) {
        struct step *step =
            plan_add(a, STAGE_REMOVE_HOMES, step_run_command, "Let %s leave %s.", g->name, g->home.site);
        bool keeps_site = strcmp(g->home.site, home->site) == 0;
        words_add(&step->words, "home", g->name, keeps_site ? home->site : "--none", NULL);
        step->shrinks = g->home.only;
        if (keeps_site) return;
    }
    if (home->site[0] == '\0') return;
    struct step *step = plan_add(a, STAGE_SITES, step_run_command, "Keep %s of %s in %s.",
                                 home->only ? "all members" : "the primary", wanted->name, home->site);
    words_add(&step->words, "home", wanted->name, home->site, home->only ? "--only" : NULL, NULL);
    step->shrinks = g && home->only; /* it no longer survives the loss of that site */
}

static void compare_pins(struct apply *a, const struct deployment_home *wanted, bool of_databases) {
    const struct record *r = &a->view.record;
    const struct record_home *home = &wanted->home;
    for (const struct pin *pin = wanted->pins.all; pin < wanted->pins.all + wanted->pins.count; pin++) {
        const struct record_pin_home *kept = sites_pin_home(r, pin->name);
        if ((pin->db != PIN_NO_DB) != of_databases) continue;
        if (kept && sites_same_home(&kept->home, home) && pins_has(&r->pins, pin)) continue;
        struct step *step =
            plan_add(a, STAGE_SITES, step_run_command, "Pin %s to a shard in %s.", pin->name, home->site);
        words_add(&step->words, "home", "--pin", pin->name, home->site, home->only ? "--only" : NULL, NULL);
    }
}

static bool has_all_primaries(const struct record *r, const char *site) {
    for (unsigned i = 0; i < r->group_count; i++)
        if (strcmp(record_primary(&r->groups[i])->site, site) != 0) return false;
    return true;
}

/* A standby cannot end while there is such a server. Otherwise it ends early, because it keeps sentinels
 * without a site from joining. */
static bool has_silent_server(struct apply *a) {
    LAYOUT_FOR(p, &a->layout) {
        if (p->kind == PROCESS_SERVER && !observed_of(a, p)->answers &&
            process_is_recorded(a, &a->view.record, p, NULL))
            return true;
    }
    return false;
}

static void compare_standby(struct apply *a) {
    const struct record *r = &a->view.record;
    const char *wanted = a->d->standby;
    if (wanted == NULL && r->standby[0]) {
        enum stage stage = has_silent_server(a) ? STAGE_END_STANDBY : STAGE_REMOVE_HOMES;
        struct step *step =
            plan_add(a, stage, step_run_command, "Let %s be a standby no longer.", r->standby);
        words_add(&step->words, "standby", "--none", NULL);
        step->shrinks = true;
    } else if (wanted && sites_differ(wanted, r->standby)) {
        plan_note(
            &a->notices,
            "The file names %s as the standby, but since a switch or a takeover it is %s. That stays so "
            "until 'torc-ctl switch %s'.",
            wanted, r->standby, r->standby);
    } else if (wanted && r->standby[0] == '\0' && has_all_primaries(r, wanted)) {
        plan_note(&a->obstacles,
                  "The file names %s as the standby, but all primaries are there. Name the other site.",
                  wanted);
    } else if (wanted && r->standby[0] == '\0') {
        words_add(&plan_add(a, STAGE_SITES, step_run_command, "Make %s the standby.", wanted)->words,
                  "standby", wanted, NULL);
    }
}

void sites_compare(struct apply *a) {
    compare_standby(a);
    release_pins(a);
    for (unsigned i = 0; i < a->layout.group_count; i++)
        compare_group_home(a, &a->layout.groups[i]);
    for (unsigned i = 0; i < a->d->home_count; i++) {
        compare_pins(a, &a->d->homes[i], true); /* first, because they hold keys of every prefix */
        compare_pins(a, &a->d->homes[i], false);
    }
}
