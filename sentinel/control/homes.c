/* Brings a group's primary back to its home by a planned handover, which the first sentinel begins.
 *
 * A return pauses the clients, so it waits for a quiet period: no promotion, no restart of a member, and no
 * change in which members at home could take over. Each recent return doubles that period, so a home that
 * keeps failing is soon left alone.
 *
 * A requested handover to another site holds the primary there while the process that handed over keeps
 * running (RECORD_HOME_HELD). So the role returns after maintenance, and not before. */
#include "common/base/crc.h"
#include "sentinel/control/controller_int.h"
#include "sentinel/record/changes.h"

#define QUIET_US      10000000LL /* no shorter than the interval of INFO, which reveals an operation */
#define DOUBLINGS_MAX 6
#define RECENT_US     1800000000
#define LAG_MAX_US    1000000

bool homes_promote(struct record *r, const struct record_promotion *p, bool is_requested, struct buf *why) {
    const struct record_group *g = record_group(r, slice_of(p->group));
    if (g == NULL || g->home.site[0] == '\0' || strcmp(g->primary, p->primary) == 0)
        return record_promote(r, p, why);
    char former_run[RECORD_ID_LEN + 1];
    memcpy(former_run, g->run, sizeof(former_run));
    if (!record_promote(r, p, why)) return false;
    bool needs_return = !sites_is_at_home(g, record_primary(g)) && !sites_is_standby(r, g->home.site);
    if (!needs_return) return record_set(r, p->group, RECORD_HOME_HELD, NULL, why);
    return !is_requested || former_run[0] == '\0' ||
           record_set(r, p->group, RECORD_HOME_HELD, former_run, why);
}

static bool is_following(const struct record_group *g, const struct watched_member *m) {
    const struct record_member *recorded = &g->members[m->index];
    return !m->down && !recorded->away && !recorded->leaving && !recorded->standby &&
           !recorded->standby_coming && m->observed.state == MEMBER_FOLLOWING && !m->observed.link_down &&
           m->observed.epoch == g->epoch;
}

static bool is_candidate(const struct record_group *g, const struct watched_member *m) {
    return sites_is_at_home(g, &g->members[m->index]) && is_following(g, m) && m->observed.priority > 0;
}

static const struct watched_member *best_candidate(const struct controller *c,
                                                   const struct watched_group *w) {
    const struct record_group *g = watch_record_group(c, w);
    const struct watched_member *best = NULL;
    for (unsigned i = 0; i < w->member_count; i++) {
        const struct watched_member *m = w->members[i];
        if (!is_candidate(g, m) || handover_obstacle(c, m) || !handover_keeps_writes(c, m, NULL) ||
            site_lag_us(c, m) > LAG_MAX_US + round_trips_allowance_us(c, m))
            continue;
        if (best == NULL || m->observed.priority < best->observed.priority) best = m;
    }
    return best;
}

/* What forbids a return now, or NULL. */
static const char *obstacle(const struct controller *c, const struct watched_group *w) {
    const struct record *r = &c->record;
    const struct record_group *g = watch_record_group(c, w);
    const char *holder = record_setting(g, RECORD_HOME_HELD);
    if (sites_is_standby(r, g->home.site)) return "that site is the standby";
    for (unsigned i = 0; i < w->member_count; i++) {
        const struct watched_member *m = w->members[i];
        if (holder && !m->down && strcmp(m->observed.run, holder) == 0)
            return "it was handed over on request, and returns after the former primary's restart or "
                   "'torc-ctl home'";
    }
    if (handover_harms_operation(c, w, HANDOVER_OPTIONAL, NULL))
        return "it waits for the end of an operation, such as an upgrade, a backup or a move";
    if (w->failover || w->fence_epoch > g->epoch || watch_primary(c, w)->down ||
        sites_is_standby(r, record_primary(g)->site))
        return "a failover is due or in progress";
    return best_candidate(c, w) ? NULL : "no server there can take over now";
}

const char *controller_home_delay(const struct controller *c, const char *group) {
    const char *reason = obstacle(c, watch_group(c, group));
    return reason ? reason : "it returns once the servers there have been stable for a while";
}

static uint64_t digest_of(const struct record_group *g, const struct watched_group *w) {
    uint64_t digest = g->epoch;
    for (unsigned i = 0; i < w->member_count; i++)
        digest = crc64(digest + is_candidate(g, w->members[i]), w->members[i]->observed.run, RECORD_ID_LEN);
    return digest;
}

void homes_tick(struct controller *c, struct watched_group *w) {
    const struct record_group *g = watch_record_group(c, w);
    struct home_return *h = &w->home;
    uint64_t digest = digest_of(g, w);
    bool is_held = record_setting(g, RECORD_HOME_HELD) != NULL;
    bool is_requested = h->due_us && (strcmp(h->site, g->home.site) != 0 || (h->was_held && !is_held));
    bool is_away = g->home.site[0] && !sites_is_at_home(g, record_primary(g));
    if (is_requested || c->now_us - h->tried_us > RECENT_US) h->attempts = 0;
    if (digest != h->digest) h->due_us = c->now_us + (QUIET_US << h->attempts);
    h->is_requested =
        is_away && (is_requested || (h->is_requested && !is_held && c->now_us < h->tried_us + QUIET_US));
    if (is_requested) h->tried_us = c->now_us;
    h->digest = digest;
    h->was_held = is_held;
    memcpy(h->site, g->home.site, sizeof(h->site));
    if (!is_away || (c->now_us < h->due_us && !h->is_requested) || !controller_is_first(c) ||
        !controller_has_majority(c) || obstacle(c, w))
        return;

    const struct watched_member *target = best_candidate(c, w);
    struct buf why = {0};
    if (controller_hand_over(c, g->name, HANDOVER_OPTIONAL, target->id, c->now_us, &why)) {
        c->ops->event(c->owner, "+return-home", g, &g->members[target->index], "");
        h->attempts += !h->is_requested && h->attempts < DOUBLINGS_MAX;
        h->is_requested = false;
        h->tried_us = c->now_us;
        h->due_us = c->now_us + (QUIET_US << h->attempts);
    }
    buf_deinit(&why);
}
