/* Synchronises the shared settings between struct group_settings and the record.
 *
 * Bit i of `unpublished` means that options[i] was set locally and the record does not have the value yet.
 * While the bit is set, the record does not overwrite the local value. Default values are left out of the
 * record. */
#include "sentinel/members/shared_settings.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "sentinel/record/changes.h"
#include <stdio.h>

#define CHANGE_US 5000000

/* The shared settings. All are integers. */
static const struct shared_option {
    const char *name;
    size_t offset;
    bool wide; /* true: int64_t; false: int */
    int64_t default_value;
} options[] = {
    {"down-after-milliseconds", offsetof(struct group_settings, down_after_ms), true, 0},
    {"failover-timeout", offsetof(struct group_settings, failover_timeout_ms), true, FAILOVER_TIMEOUT_MS},
    {"parallel-syncs", offsetof(struct group_settings, parallel_syncs), false, 1},
    {"quorum", offsetof(struct group_settings, quorum), false, 0},
    {"master-reboot-down-after-period", offsetof(struct group_settings, reboot_ms), true, 0},
};
#define OPTIONS (sizeof(options) / sizeof(options[0]))

static_assert(OPTIONS <= sizeof(unsigned) * 8, "`unpublished` has one bit per option");

static int64_t get(const struct group_settings *g, const struct shared_option *o) {
    const char *field = (const char *)g + o->offset;
    return o->wide ? *(const int64_t *)field : *(const int *)field;
}

static void put(struct group_settings *g, const struct shared_option *o, int64_t value) {
    char *field = (char *)g + o->offset;
    if (o->wide)
        *(int64_t *)field = value;
    else
        *(int *)field = (int)value;
}

static bool has(unsigned bits, unsigned option) {
    return bits >> option & 1;
}

/* Copies the record's values, except over unpublished local ones. Returns true if a setting changed. */
static bool load_from_record(struct group_settings *g, const struct record_group *recorded) {
    bool changed = false;
    for (unsigned i = 0; i < OPTIONS; i++) {
        if (has(g->unpublished, i)) continue;
        int64_t value = record_setting_number(recorded, options[i].name, options[i].default_value);
        changed |= value != get(g, &options[i]);
        put(g, &options[i], value);
    }
    return changed;
}

/* --- to the record --- */

struct change {
    struct monitored *monitored;
    char group[GROUP_NAME_MAX + 1];
    unsigned which; /* bit set of the options to write; another sentinel may be changing the rest */
    int64_t values[OPTIONS];
    bool already_applied; /* the record already has these values */
};

static bool apply(void *arg, struct record *r, struct buf *why) {
    struct change *change = arg;
    const struct record_group *g = record_group(r, slice_of(change->group));
    change->already_applied = g != NULL;
    for (unsigned i = 0; g && i < OPTIONS; i++) {
        const struct shared_option *o = &options[i];
        int64_t value = change->values[i];
        if (!has(change->which, i) || record_setting_number(g, o->name, o->default_value) == value) continue;
        char text[24];
        text[num_format_int64(text, value)] = '\0';
        change->already_applied = false;
        if (!record_set(r, change->group, o->name, value == o->default_value ? NULL : text, why))
            return false;
    }
    return g && !change->already_applied;
}

/* Clears the bits of the values that reached the record. The rest is proposed again when the record next
 * changes, or by shared_settings_retry. */
static void applied(void *arg, const char *why_not) {
    struct change *change = arg;
    const struct monitored *mon = change->monitored;
    struct group_settings *g = settings_find(mon->settings, slice_of(change->group));
    if (g && g->publishing) g->publishing--;
    if (g && (why_not == NULL || change->already_applied)) {
        unsigned left = 0;
        for (unsigned i = 0; i < OPTIONS; i++) {
            bool arrived = has(change->which, i) && get(g, &options[i]) == change->values[i];
            if (has(g->unpublished, i) && !arrived) left |= 1u << i;
        }
        g->unpublished = left;
        const struct record_group *now = controller_group(mon->controller, g->name);
        if (now) load_from_record(g, now);
    }
    mem_free_sized(change, sizeof(*change));
}

static void propose(struct monitored *mon, struct group_settings *g) {
    must(g->unpublished != 0);
    struct change *change = mem_zalloc(sizeof(*change));
    g->publishing++;
    change->monitored = mon;
    change->which = g->unpublished;
    snprintf(change->group, sizeof(change->group), "%s", g->name);
    for (unsigned i = 0; i < OPTIONS; i++)
        change->values[i] = get(g, &options[i]);
    controller_change(mon->controller, apply, applied, change, CHANGE_US, watch_now_us(&mon->watch));
}

bool shared_settings_is_read_only(const struct monitored *mon, struct slice option) {
    for (unsigned i = 0; i < OPTIONS; i++)
        if (slice_is(option, options[i].name)) return controller_is_standby(mon->controller);
    return false;
}

void shared_settings_publish(struct monitored *mon, struct group_settings *g, struct slice option) {
    for (unsigned i = 0; i < OPTIONS; i++) {
        if (!slice_is(option, options[i].name)) continue;
        g->unpublished |= 1u << i;
        if (controller_group(mon->controller, g->name)) propose(mon, g);
    }
}

void shared_settings_retry(struct monitored *mon) {
    LIST_EACH(struct group_settings, g, &mon->settings->groups, link) {
        if (g->unpublished == 0 || g->publishing) continue;
        if (controller_group(mon->controller, g->name)) propose(mon, g);
    }
}

/* --- from the record --- */

/* A new sentinel publishes only what it was told. Its defaults must not undo the deployment's settings. Nor
 * must a value that the record has already, and that may change before this sentinel has a vote. */
static void publish_only_news(struct group_settings *g, const struct record_group *recorded) {
    g->unpublished = 0;
    for (unsigned i = 0; i < OPTIONS; i++) {
        const struct shared_option *o = &options[i];
        if (get(g, o) != o->default_value &&
            get(g, o) != record_setting_number(recorded, o->name, o->default_value))
            g->unpublished |= 1u << i;
    }
}

bool shared_settings_apply(struct monitored *mon, struct group_settings *g,
                           const struct record_group *recorded) {
    if (mon->is_newcomer && g->unpublished == ~0u) publish_only_news(g, recorded);
    if (controller_is_standby(mon->controller)) g->unpublished = 0; /* they would be stale after a switch */
    bool changed = load_from_record(g, recorded);
    if (g->unpublished && g->publishing == 0) propose(mon, g);
    return changed;
}
