/* The gate that every planned handover passes, whatever its cause. It asks three questions:
 *
 *      would the handover harm a long operation?       handover_harms_operation
 *      may a member be the successor?                  may_succeed
 *      is it ready to take over?                       handover_obstacle
 *
 * A forced failover and the failover of a primary that is down do not come here. */
#include "common/health/operations.h"
#include "sentinel/control/controller_int.h"
#include "sentinel/failover/rules.h"

void controller_member_info(struct controller *c, const char *member_id, struct slice info) {
    struct watched_member *m = map_get(&c->members, slice_of(member_id));
    if (m == NULL) return;
    m->operations = operations_running(info);
    m->needs = write_needs_read(info);
    m->takeover = takeover_read(info);
}

/* --- long operations --- */

static bool is_changing(const struct controller *c, const struct watched_group *w) {
    const struct record_group *g = watch_record_group(c, w);
    for (unsigned i = 0; i < w->member_count; i++)
        if (g->members[i].leaving || (w->members[i]->operations && !w->members[i]->down)) return true;
    return g->coming || record_is_moving(&c->record, g->name) || pin_change_is_active(&c->record.pin_change);
}

bool handover_harms_operation(const struct controller *c, const struct watched_group *w,
                              enum handover_cause cause, struct buf *why) {
    const struct watched_member *p = watch_primary(c, w);
    if (cause == HANDOVER_BY_PRIMARY) return false;
    const char *noun = p->down ? NULL : operations_ended_by_handover(p->operations);
    if (noun) {
        if (why)
            buf_printf(why, "%s is running on %s, and a handover would end it with incomplete data", noun,
                       w->name);
        return true;
    }
    if (cause != HANDOVER_OPTIONAL || !is_changing(c, w)) return false;
    if (why) buf_printf(why, "an operation is running on %s", w->name);
    return true;
}

bool controller_handover_ends_operation(const struct controller *c, const char *group, struct buf *why) {
    const struct watched_group *w = watch_group(c, group);
    return w && handover_harms_operation(c, w, HANDOVER_REQUESTED, why);
}

/* --- the successor --- */

struct write_prospect controller_write_prospect(const struct controller *c, const char *member_id) {
    const struct watched_member *primary = map_get(&c->members, slice_of(member_id));
    const struct watched_group *w = &c->groups[primary->group];
    const struct record_group *g = watch_record_group(c, w);
    struct write_prospect p = {.group = g, .primary = &g->members[primary->index], .needs = primary->needs};
    for (unsigned i = 0; i < w->member_count; i++) {
        const struct watched_member *m = w->members[i];
        bool follows = m->observed.state == MEMBER_FOLLOWING && !m->observed.link_down &&
                       m->observed.epoch == g->epoch && !g->members[i].away;
        p.working |= (uint64_t)(!m->down && (follows || m == watch_primary(c, w))) << i;
    }
    return p;
}

bool handover_keeps_writes(const struct controller *c, const struct watched_member *successor,
                           struct buf *why) {
    struct write_prospect p = controller_write_prospect(c, successor->id);
    struct findings found = {0};
    bool fails = write_needs_find_all(&p, &found);
    if (fails && why) buf_printf(why, "%s %s", found.all->text, found.all->fix);
    findings_deinit(&found);
    return !fails;
}

/* Whether a Torc server has not yet reported that it has begun the record's epoch. */
static bool is_in_earlier_epoch(const struct watched_member *m, const struct record_group *g) {
    return m->observed.guarded && m->observed.epoch < g->epoch;
}

/* Whether a member has yet to report the group's current epoch. */
static bool is_settling(const struct controller *c, const struct watched_group *w) {
    for (unsigned i = 0; i < w->member_count; i++)
        if (!w->members[i]->down && is_in_earlier_epoch(w->members[i], watch_record_group(c, w))) return true;
    return false;
}

/* Right after a promotion none may: a handover would mistake the new primary, last seen as a replica, for a
 * dead one. */
static bool may_succeed(const struct controller *c, const struct watched_group *w,
                        const struct watched_member *m, const char *target) {
    const struct record_group *g = watch_record_group(c, w);
    const struct watched_member *p = watch_primary(c, w);
    enum member_state state = p->observed.state;
    bool serves = !p->down && p->observed.guarded && state != MEMBER_FENCED && state != MEMBER_FREE;
    if (m == p || m->down || m->observed.state != MEMBER_FOLLOWING) return false;
    if (serves && (is_in_earlier_epoch(p, g) || is_in_earlier_epoch(m, g))) return false;
    if (g->members[m->index].standby && !(target && rule_may_cross(&c->record, g, p->observed.version)))
        return false;
    if (record_demands_other_zone(g) && !m->observed.obeys_zones) return false;
    return target ? strcmp(m->id, target) == 0 : m->observed.priority > 0;
}

bool handover_has_successor(const struct controller *c, const struct watched_group *w, const char *target) {
    for (unsigned i = 0; i < w->member_count; i++)
        if (may_succeed(c, w, w->members[i], target)) return true;
    return false;
}

const char *handover_obstacle(const struct controller *c, const struct watched_member *m) {
    const struct watched_group *w = &c->groups[m->group];
    const struct watched_member *p = watch_primary(c, w);
    /* The link of a standby member is also down for a moment when it takes a relay. */
    if (p->observed.state == MEMBER_LEADING && m->observed.link_down &&
        !watch_record_group(c, w)->members[m->index].standby)
        return "is not in sync with its primary";
    return takeover_is_only_in_info(takeover_from(&m->takeover, &p->takeover)) ? m->takeover.text : NULL;
}

/* Why none of the possible successors should take over yet, or NULL. A primary that names no successor may be
 * shutting down, and then any successor is better than none. */
static const char *reason_to_wait(const struct controller *c, const struct watched_group *w,
                                  enum handover_cause cause, const char *target) {
    const struct watched_member *p = watch_primary(c, w);
    const char *reason = NULL;
    if (p->down || (cause == HANDOVER_BY_PRIMARY && target == NULL)) return NULL;
    for (unsigned i = 0; i < w->member_count; i++) {
        const struct watched_member *m = w->members[i];
        if (!may_succeed(c, w, m, target)) continue;
        reason = handover_obstacle(c, m);
        if (reason == NULL) break;
    }
    return reason;
}

/* --- the gate --- */

bool handover_is_admitted(const struct controller *c, const struct watched_group *w,
                          enum handover_cause cause, const char *target, struct buf *why) {
    if (handover_harms_operation(c, w, cause, why)) return false;
    const char *reason = reason_to_wait(c, w, cause, target);
    if (reason == NULL && handover_has_successor(c, w, target)) return true;
    if (reason)
        buf_printf(why, "the successor %s", reason);
    else if (is_settling(c, w))
        buf_append_str(why, "the group's latest failover has not ended yet; try again in a second");
    else if (c->record.standby[0])
        buf_append_str(why, "no such replica at the main site has all data; 'torc-ctl switch' changes sites");
    else
        buf_append_str(why,
                       target ? "that member is down or does not have all data" : "no replica has all data");
    return false;
}
