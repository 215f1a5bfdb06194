/* The sentinels' work for a standby site.
 *
 *      SENTINEL STANDBY SWITCH ─► one seal: the sites change their roles, and the other sentinels vote
 *                              ─► each group whose primary is now at the standby site is handed over
 *
 * The record alone says what is left to do, so a switch goes on without torc-ctl and across restarts. The
 * standby's sentinels only learn each chosen record. */
#include "sentinel/control/controller_int.h"
#include "sentinel/failover/rules.h"
#include "sentinel/record/standby_changes.h"

#define POLL_US    1000000
#define HEARD_US   3000000
#define LAG_MAX_US 1000000 /* clients wait for the rest of the stream, so a handover needs a short lag */
#define TURN_US    1500000 /* each voter lets those before it try first */
#define RETRY_US   4000000 /* between the starts of two handovers of a group */

/* --- sentinels that do not vote --- */

const char *controller_site(const struct controller *c) {
    return c->zones.own.site;
}

bool controller_is_standby(const struct controller *c) {
    return controller_own_index(c) < 0 && standby_find_sentinel(&c->record, slice_of(controller_id(c)));
}

static int standby_index(const struct record *r, const char *id) {
    for (unsigned i = 0; i < r->standby_sentinel_count; i++)
        if (strcmp(r->standby_sentinels[i].id, id) == 0) return (int)i;
    return -1;
}

void standby_heard(struct controller *c, const char *id) {
    int index = standby_index(&c->record, id);
    if (index >= 0) c->standby.heard_us[index] = c->now_us;
}

bool controller_hears_standby(const struct controller *c, const char *id) {
    int index = standby_index(&c->record, id);
    return index >= 0 && c->now_us - c->standby.heard_us[index] < HEARD_US;
}

void standby_record(struct controller *c, const struct record *before) {
    struct standby_sentinels old = c->standby;
    bool has_proposed = strcmp(register_proposer(c->reg), controller_id(c)) == 0;
    for (unsigned i = 0; i < c->record.standby_sentinel_count; i++) {
        const char *id = c->record.standby_sentinels[i].id;
        int index = standby_index(before, id);
        c->standby.heard_us[i] = index >= 0 ? old.heard_us[index] : c->now_us;
        if (has_proposed) register_inform(c->reg, id);
    }
}

/* A switch replaces all voters at once. A failover that the former ones began may have stopped a primary, and
 * only their fences tell of it. */
static void pass_on_fences(struct controller *c) {
    for (unsigned i = 0; i < c->group_count; i++) {
        const struct watched_group *w = &c->groups[i];
        for (unsigned k = 0; w->fence_epoch > c->record.groups[i].epoch && k < c->record.sentinel_count; k++)
            controller_send_line(c, c->record.sentinels[k].id, 0, "refuse %s %llu", w->name,
                                 (unsigned long long)w->fence_epoch);
    }
}

enum standby_data controller_standby_data(const struct controller *c, const char *group) {
    const struct watched_group *w = watch_group(c, group);
    return w && w->failover ? failover_standby_data(w->failover) : STANDBY_HAS_NO_MORE;
}

/* --- handing groups over to the main site --- */

/* The best member at a site that would serve, or NULL unless enough of them follow and have reached `offset`.
 * With `at_standby` that is the standby site, and otherwise the main site. */
static const struct watched_member *successor(const struct controller *c, const struct watched_group *w,
                                              bool at_standby, uint64_t offset) {
    const struct record_group *g = watch_record_group(c, w);
    const struct watched_member *best = NULL;
    unsigned copies = 0;
    for (unsigned i = 0; i < g->member_count; i++) {
        const struct record_member *m = &g->members[i];
        const struct observed_state *s = &w->members[i]->observed;
        if (m->site[0] == '\0' || sites_is_standby(&c->record, m->site) != at_standby || m->away ||
            m->leaving || w->members[i]->down || s->state != MEMBER_FOLLOWING || s->link_down ||
            s->epoch != g->epoch || s->offset < offset)
            continue;
        copies++;
        if (s->priority && (best == NULL || s->priority < best->observed.priority)) best = w->members[i];
    }
    return rule_site_has_stream(copies, record_election_acks(g)) ? best : NULL;
}

static void hand_over(struct controller *c, struct watched_group *w) {
    const struct watched_member *p = watch_primary(c, w);
    struct site_handover *h = &w->site_handover;
    if (!sites_is_standby(&c->record, record_primary(watch_record_group(c, w))->site)) {
        *h = (struct site_handover){0};
        return;
    }
    if (h->due_us == 0) h->due_us = c->now_us + (int64_t)controller_own_index(c) * TURN_US;
    if (w->failover || p->down || p->observed.state != MEMBER_LEADING || c->now_us < h->due_us ||
        c->now_us < w->peer_wait_until_us)
        return;
    if (c->now_us - h->sampled_us > LAG_MAX_US) {
        h->sampled_us = c->now_us;
        h->offset = p->observed.offset;
    }
    const struct watched_member *next = successor(c, w, false, h->offset);
    struct buf why = {0};
    if (next && controller_hand_over(c, w->name, HANDOVER_REQUESTED, next->id, c->now_us, &why))
        h->due_us = c->now_us + RETRY_US;
    buf_deinit(&why);
}

void standby_tick(struct controller *c) {
    if (c->record.standby[0] == '\0') return;
    bool votes = register_is_member(c->reg), decides = votes && controller_has_majority(c);
    for (unsigned i = 0; decides && i < c->group_count; i++)
        hand_over(c, &c->groups[i]);
    if (c->now_us < c->standby.due_us) return;
    c->standby.due_us = c->now_us + POLL_US;
    if (controller_is_standby(c)) pass_on_fences(c);
    for (unsigned i = 0; votes && i < c->record.standby_sentinel_count; i++)
        register_poll(c->reg, c->record.standby_sentinels[i].id);
}

/* --- beginning a switch --- */

static bool group_can_switch(const struct controller *c, const struct watched_group *w, struct buf *why) {
    const struct record_group *g = watch_record_group(c, w);
    const struct watched_member *p = watch_primary(c, w);
    unsigned counted = 0;
    if (sites_is_standby(&c->record, record_primary(g)->site)) return true; /* a switch is being reversed */
    for (unsigned i = 0; i < g->member_count; i++)
        counted += record_ack_counts(g, &g->members[i]) && !w->members[i]->down;
    if (p->down || p->observed.state != MEMBER_LEADING || w->fence_epoch > g->epoch ||
        counted < record_acks(g)) {
        buf_printf(why, "group '%s' takes no writes at the moment", g->name);
        return false;
    }
    if (handover_harms_operation(c, w, HANDOVER_REQUESTED, why)) return false;
    const struct watched_member *next = successor(c, w, true, 0);
    const char *obstacle = next ? handover_obstacle(c, next) : NULL;
    if (obstacle) {
        buf_printf(why, "the server of group '%s' at %s %s", g->name, c->record.standby, obstacle);
        return false;
    }
    if (next) return handover_keeps_writes(c, next, why);
    buf_printf(why,
               "group '%s' needs %u of its servers at %s to follow the primary, and one that may be promoted",
               g->name, record_election_acks(g) + 1, c->record.standby);
    return false;
}

bool controller_switch_sites(const struct controller *c, struct record *r, struct buf *why) {
    for (unsigned i = 0; i < r->standby_sentinel_count; i++) {
        const struct record_sentinel *s = &r->standby_sentinels[i];
        if (controller_hears_standby(c, s->id)) continue;
        buf_printf(why, "the sentinel %s:%u does not answer; start it, or send SENTINEL FORGET %s", s->host,
                   s->port, s->id);
        return false;
    }
    for (unsigned i = 0; i < c->group_count; i++)
        if (!group_can_switch(c, &c->groups[i], why)) return false;
    const char *main_site = standby_other_site(r, r->standby);
    if (main_site[0]) return record_set_standby(r, main_site, why);
    buf_printf(why, "all servers are at %s", r->standby);
    return false;
}
