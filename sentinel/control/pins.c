/* Decides the record's pin change (common/record/pin_change.h). As with moves, every sentinel hears the
 * reports, they wait in the record's order, and the compare-and-swap makes a second attempt harmless. The
 * verdict is computed from the very record that is changed, so a report from before a failover does not
 * count.
 *
 * Every member of a group with slots must report, because any of them may be promoted. An older release
 * never does. */
#include "common/record/words.h"
#include "sentinel/control/controller_int.h"

#define CHANGE_US       2000000
#define CHANGE_RETRY_US 100000
#define SILENT_US       5000000

static const struct watched_member *watched(const struct controller *c, const struct record_member *m) {
    return map_get(&c->members, slice_of(m->id));
}

static enum pin_verdict refuse(const struct record_group *g, const struct record_member *m,
                               const char *reason, struct buf *why) {
    buf_printf(why, "%s:%u of group '%s' %s", m->host, m->port, g->name, reason);
    return PIN_REFUSED;
}

/* What is known without a report. NULL: nothing speaks against the member. */
static const char *obstacle(const struct watched_member *w) {
    if (w == NULL || !w->heard) return NULL;
    if (w->down) return "does not answer; start it or remove it first";
    if (!w->observed.guarded) return "runs Redis, which has no pins; replace it first";
    if (w->observed.moves == MOVE_NO_CLUSTER_MODE)
        return "is not in cluster mode; restart it with 'cluster-enabled yes'";
    return w->observed.moves == MOVE_SUPPORTED ? NULL : "runs a release without pins; upgrade it first";
}

static enum pin_verdict member_verdict(const struct controller *c, const struct record *r,
                                       const struct record_group *g, const struct record_member *m,
                                       struct buf *why) {
    const struct watched_member *w = watched(c, m);
    if (obstacle(w)) return refuse(g, m, obstacle(w), why);
    bool has_reported = w && w->pin_report.id == r->pin_change.id &&
                        (m != record_primary(g) || (g->epoch && w->pin_report.epoch == g->epoch));
    if (c->now_us - (has_reported ? w->pin_reported_us : c->pinning.began_us) > SILENT_US)
        return refuse(g, m, "has not confirmed the change; it may be down, or run a release without pins",
                      why);
    if (!has_reported) return PIN_SEARCHING;
    return w->pin_report.verdict == PIN_REFUSED ? refuse(g, m, w->pin_report.reason, why)
                                                : w->pin_report.verdict;
}

/* A former owner that is releasing slots may still write to them. */
static enum pin_verdict verdict(const struct controller *c, const struct record *r, struct buf *why) {
    enum pin_verdict all = PIN_READY;
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++) {
        for (unsigned i = 0; (g->slots || g->release_version) && i < g->member_count; i++) {
            enum pin_verdict one = member_verdict(c, r, g, &g->members[i], why);
            if (one == PIN_REFUSED) return one;
            if (one == PIN_SEARCHING) all = one;
        }
    }
    return all;
}

/* --- changing the record --- */

static bool decide(void *arg, struct record *r, struct buf *why) {
    const struct controller *c = arg;
    struct pin_change *change = &r->pin_change;
    if (change->state != PIN_CHANGE_CHECKING || change->id != c->record.pin_change.id) return false;
    enum pin_verdict all = verdict(c, r, why);
    if (all == PIN_SEARCHING) return false;
    bool done = all == PIN_READY && pin_change_apply(change, &r->pins, why);
    change->state = done ? PIN_CHANGE_DONE : PIN_CHANGE_REFUSED;
    if (!done) copy_reason(change->reason, sizeof(change->reason), buf_slice(why));
    r->version++;
    return true;
}

static void on_decided(void *arg, const char *why_not) {
    struct controller *c = arg;
    c->pinning.deciding = false;
    if (why_not) c->pinning.retry_us = c->now_us + CHANGE_RETRY_US;
}

void pins_tick(struct controller *c) {
    struct pinning *p = &c->pinning;
    if (c->destroying || p->deciding || c->record.pin_change.state != PIN_CHANGE_CHECKING) return;
    if (p->id != c->record.pin_change.id)
        *p = (struct pinning){.id = c->record.pin_change.id, .began_us = c->now_us};
    struct buf why = {0};
    bool is_due = verdict(c, &c->record, &why) != PIN_SEARCHING;
    buf_deinit(&why);
    if (!is_due || p->due_us == 0) p->due_us = is_due ? c->now_us : 0;
    if (!is_due || c->now_us < p->due_us + watch_stagger_us(c) || c->now_us < p->retry_us ||
        !controller_has_majority(c) || !register_is_member(c->reg))
        return;
    p->deciding = true;
    change_queue_add(c, decide, on_decided, c, CHANGE_US);
}

/* --- inputs --- */

void pins_record(struct controller *c, const struct record *before) {
    if (before->version == 0 || pins_equal(&before->pins, &c->record.pins)) return;
    struct buf text = {0};
    pins_print(&c->record.pins, &text);
    c->ops->event(c->owner, "+pins", NULL, NULL, text.len ? buf_cstr(&text) : "none");
    buf_deinit(&text);
}

void controller_pins_reported(struct controller *c, const char *member_id, struct slice text,
                              int64_t now_us) {
    struct watched_member *w = map_get(&c->members, slice_of(member_id));
    struct pin_report report;
    if (w == NULL || !pin_report_parse(&report, text)) return;
    controller_enter(c, now_us);
    w->pin_report = report;
    w->pin_reported_us = now_us;
    pins_tick(c);
    controller_leave(c);
}

static bool fail(struct buf *why, const char *reason) {
    buf_append_str(why, reason);
    return false;
}

bool controller_pins_begin(const struct controller *c, struct record *r, const struct pin_change *change,
                           struct buf *why) {
    struct pins after = r->pins;
    if (r->owner == NULL)
        return fail(why, "no group owns slots, so all keys are on one server already and need no pin");
    if (r->pin_change.state == PIN_CHANGE_CHECKING)
        return fail(why, "another pin is being changed; wait for that");
    if (move_plan_is_active(&r->plan) || move_is_active(&r->move))
        return fail(why, "slots are being moved; wait for that, or stop it with 'torc-ctl cancel'");
    if (!change->removes && r->owner[change->pin.slot] == SLOT_MAP_NONE) {
        buf_printf(why, "its slot, %u, has no owner; assign it first", change->pin.slot);
        return false;
    }
    if (!pin_change_apply(change, &after, why)) return false;
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++) {
        for (unsigned i = 0; g->slots && i < g->member_count; i++) {
            const char *reason = obstacle(watched(c, &g->members[i]));
            if (reason == NULL) continue;
            refuse(g, &g->members[i], reason, why);
            return false;
        }
    }
    r->pin_change = *change;
    r->pin_change.state = PIN_CHANGE_CHECKING;
    r->version++;
    return true;
}
