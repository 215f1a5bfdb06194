/* An outage is logged once two checks in a row have found one, and then every minute (see outage_log.h). */
#include "sentinel/health/outage_log.h"

#define LOOK_US   10000000
#define REPEAT_US 60000000

static bool misses_member(const struct group_settings *g) {
    LIST_EACH(const struct server, s, &g->servers, group_link) {
        if (server_is_missing(s)) return true;
    }
    return false;
}

/* Without a majority, no group that has stopped can start again. */
static bool is_outage(const struct finding *f) {
    return f->kind == (f->group[0] ? FINDING_NOT_SERVING : FINDING_NO_FAILOVER);
}

void outage_log_tick(struct outage_log *l, const struct health *h) {
    if (h->record->version == 0 || h->now_us - l->looked_us < LOOK_US) return;
    struct findings found = {0};
    if (!controller_has_majority(h->controller)) health_check_deployment(h, &found);
    LIST_EACH(const struct group_settings, g, &h->monitored->settings->groups, link) {
        if (misses_member(g)) health_check_group(h, g, &found);
    }
    bool is_due = l->had_outage && (l->logged_us == 0 || h->now_us - l->logged_us >= REPEAT_US);
    l->looked_us = h->now_us;
    l->had_outage = false;
    for (unsigned i = 0; i < found.count; i++) {
        const struct finding *f = &found.all[i];
        if (!is_outage(f)) continue;
        l->had_outage = true;
        if (is_due) log_warning(h->monitored->watch.log, "%s %s", f->text, f->fix);
    }
    if (is_due && l->had_outage) l->logged_us = h->now_us;
    findings_deinit(&found);
}
