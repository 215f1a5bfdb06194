/* Decides the record's pin change (common/record/pin_change.h). As with moves, every sentinel hears the
 * reports, they wait in the record's order, and the compare-and-swap makes a second attempt harmless. The
 * verdict is computed from the very record that is changed, so a report from before a failover does not
 * count.
 *
 * Every member of a group with slots must report, because any of them may be promoted. An older release
 * never does. A standby member that is down is left out, and follows through its primary's stream. */
#include "common/base/hash.h"
#include "common/moves/pin_move.h"
#include "common/protocol/errors.h"
#include "common/record/words.h"
#include "sentinel/control/controller_int.h"
#include "sentinel/record/changes.h"
#include "sentinel/record/site_changes.h"
#include <inttypes.h>

#define CHANGE_US       2000000
#define CHANGE_RETRY_US 100000
#define SILENT_US       5000000
#define SLOW_US         5000000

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

static bool is_absent_standby(const struct controller *c, const struct record_member *m) {
    const struct watched_member *w = watched(c, m);
    return m->standby && (w == NULL || !w->heard || w->down);
}

static enum pin_verdict member_verdict(const struct controller *c, const struct record *r,
                                       const struct record_group *g, const struct record_member *m,
                                       struct buf *why) {
    const struct watched_member *w = watched(c, m);
    if (is_absent_standby(c, m)) return PIN_READY;
    if (obstacle(w)) return refuse(g, m, obstacle(w), why);
    bool has_reported = w && w->pin_report.id == r->pin_change.id &&
                        (m != record_primary(g) || (g->epoch && w->pin_report.epoch == g->epoch));
    if (c->now_us - (has_reported ? w->pin_reported_us : c->pinning.began_us) > SILENT_US)
        return refuse(g, m, "has not confirmed the change; it may be down, or run a release without pins",
                      why);
    if (!has_reported) return PIN_SEARCHING;
    if (w->pin_report.verdict == PIN_REFUSED) return refuse(g, m, w->pin_report.reason, why);
    return w->pin_report.verdict == PIN_READY ? PIN_READY : PIN_SEARCHING;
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

/* --- moving keys --- */

/* Whether all servers and sentinels can move keys. If not, it appends a sentence that names one. */
static bool can_move_keys(const struct controller *c, const struct record *r, struct buf *why) {
    static const char older[] = "%s:%u runs a release that cannot move the keys of a pin; upgrade it first";
    for (const struct record_sentinel *s = r->sentinels; s < r->sentinels + r->sentinel_count; s++) {
        if (!probe_lacks_pin_moves(c, s->id)) continue;
        buf_printf(why, older, s->host, s->port);
        return false;
    }
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++) {
        for (const struct record_member *m = g->members; g->slots && m < g->members + g->member_count; m++) {
            const struct watched_member *w = watched(c, m);
            if (w == NULL || !w->heard || w->observed.moves_pins) continue;
            buf_printf(why, older, m->host, m->port);
            return false;
        }
        if (g->release_version == 0) continue;
        buf_printf(why, "group '%s' is still releasing slots; wait for that", g->name);
        return false;
    }
    return true;
}

static uint64_t layout_of(const struct record *r) {
    uint64_t digest = 0;
    for (unsigned slot = 0; r->owner && slot < SLOTS_COUNT; slot++) {
        if (slot && r->owner[slot] == r->owner[slot - 1]) continue;
        const struct record_group *g = r->owner[slot] == SLOT_MAP_NONE ? NULL : &r->groups[r->owner[slot]];
        const uint64_t facts[] = {slot, g ? g->epoch : 0};
        digest = XXH3_64bits_withSeed(facts, sizeof(facts), digest);
        if (g) digest = XXH3_64bits_withSeed(g->name, strlen(g->name), digest);
    }
    return digest;
}

/* The latest report of the group's primary, or an empty one if that is about another change. */
static const struct pin_report *report_of(const struct controller *c, const struct record *r,
                                          const struct record_group *g) {
    static const struct pin_report none = {0};
    const struct watched_member *w = watched(c, record_primary(g));
    return w && w->pin_report.id == r->pin_change.id ? &w->pin_report : &none;
}

/* Appends what the change waits for, if any primary has said so. */
static void print_delay(const struct controller *c, const struct record *r, const char *before,
                        struct buf *out) {
    const struct record_group *slowest = NULL;
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++) {
        if (g->slots == 0) continue;
        const struct pin_report *report = report_of(c, r, g);
        if (obstacle(watched(c, record_primary(g)))) {
            buf_printf(out, "%sthe primary of '%s' %s", before, g->name,
                       obstacle(watched(c, record_primary(g))));
            return;
        }
        /* A shard that fetches may only be waiting for another one. */
        if (report->reason[0] && (slowest == NULL || !error_is(slice_of(report->reason), ERROR_PIN_FETCHING)))
            slowest = g;
    }
    if (slowest) buf_printf(out, "%s'%s' %s", before, slowest->name, report_of(c, r, slowest)->reason);
}

static bool has_found_keys(const struct controller *c, const struct record *r) {
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++)
        if (report_of(c, r, g)->keys_leaving) return true;
    return false;
}

/* By default, the search of large shards for a prefix that is not in use yet may take any time. */
static bool must_give_up(const struct controller *c, const struct record *r, struct buf *why) {
    if (verdict(c, r, why) == PIN_REFUSED || !can_move_keys(c, r, why)) return true;
    if (r->pin_change.wait_ms == 0 && !has_found_keys(c, r)) return false;
    uint64_t wait_ms = r->pin_change.wait_ms ? r->pin_change.wait_ms : PIN_WAIT_MS_DEFAULT;
    if (c->now_us - c->pinning.began_us < (int64_t)wait_ms * 1000) return false;
    buf_printf(why, "the keys were not copied within the %g seconds that clients may wait",
               (double)wait_ms / 1000);
    print_delay(c, r, ": ", why);
    buf_append_str(why, ". Try again, or raise --max-wait");
    return true;
}

/* --- changing the record --- */

/* Sets *change to what follows the record's change. Returns false if nothing is due. */
static bool next_change(const struct controller *c, const struct record *r, struct pin_change *change,
                        struct buf *why) {
    *change = r->pin_change;
    if (change->stage == PIN_STAGE_NONE) {
        enum pin_verdict all = verdict(c, r, why);
        struct buf older = {0};
        change->state = all == PIN_READY ? PIN_CHANGE_DONE : PIN_CHANGE_REFUSED;
        if (all == PIN_REFUSED && !can_move_keys(c, r, &older)) buf_printf(why, ". %s", buf_cstr(&older));
        buf_deinit(&older);
        return all != PIN_SEARCHING;
    }
    struct pin_evidence e = {.layout = layout_of(r)};
    if (e.layout != change->layout)
        buf_append_str(why, "a shard failed over, restarted or got other slots during the copy. Try again");
    else if (change->stage == PIN_STAGE_COPY)
        e.give_up = must_give_up(c, r, why);
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++)
        if (g->slots) pin_evidence_add(&e, change, report_of(c, r, g), g->epoch);
    return pin_sentinel_step(change, &e, r->version + 1);
}

static void note_switch(const struct controller *c, struct record *r) {
    r->move_stamp_s = 0;
    for (struct record_group *g = r->groups; g < r->groups + r->group_count; g++) {
        if (g->slots == 0) continue;
        record_note_version(g, RECORD_LAST_EXPORT, r->pin_change.version);
        if (report_of(c, r, g)->clock_s > r->move_stamp_s) r->move_stamp_s = report_of(c, r, g)->clock_s;
    }
}

static bool decide(void *arg, struct record *r, struct buf *why) {
    const struct controller *c = arg;
    struct pin_change next;
    if (!pin_change_is_active(&r->pin_change) || r->pin_change.id != c->pinning.id ||
        !next_change(c, r, &next, why))
        return false;
    if (next.stage == PIN_STAGE_SWITCH) note_switch(c, r);
    if (next.state == PIN_CHANGE_REFUSED)
        copy_reason(next.reason, sizeof(next.reason), buf_slice(why));
    else if (r->pin_change.state == PIN_CHANGE_CHECKING)
        pins_toggle(&r->pins, &next.pin);
    r->pin_change = next;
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
    if (c->destroying || p->deciding || !pin_change_is_active(&c->record.pin_change)) return;
    if (p->id != c->record.pin_change.id)
        *p = (struct pinning){.id = c->record.pin_change.id, .began_us = c->now_us};
    if (p->stage != c->record.pin_change.stage) p->due_us = 0;
    p->stage = c->record.pin_change.stage;
    struct buf why = {0};
    struct pin_change next;
    bool is_due = next_change(c, &c->record, &next, &why);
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

void controller_pins_progress(const struct controller *c, struct buf *out) {
    const struct record *r = &c->record;
    uint64_t sent = 0, leaving = 0;
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++) {
        sent += report_of(c, r, g)->keys_sent;
        leaving += report_of(c, r, g)->keys_leaving;
    }
    buf_printf(out, "%" PRIu64 " %" PRIu64, sent, leaving);
    if (r->pin_change.stage != PIN_STAGE_NONE) print_delay(c, r, " ", out);
}

bool controller_pins_are_slow(const struct controller *c, struct buf *why) {
    const struct record *r = &c->record;
    if (r->pin_change.stage != PIN_STAGE_SWITCH || c->pinning.id != r->pin_change.id ||
        c->now_us - c->pinning.began_us < SLOW_US)
        return false;
    print_delay(c, r, ": ", why);
    return true;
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
    if (pin_change_is_active(&r->pin_change)) return fail(why, "another pin is being changed; wait for that");
    if (move_plan_is_active(&r->plan) || move_is_active(&r->move))
        return fail(why, "slots are being moved; wait for that, or stop it with 'torc-ctl cancel'");
    if (!change->removes && r->owner[change->pin.slot] == SLOT_MAP_NONE) {
        buf_printf(why, "its slot, %u, has no owner; assign it first", change->pin.slot);
        return false;
    }
    if (!pin_change_apply(change, &after, why) || !record_may_change_pin(r, change, why)) return false;
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++) {
        for (unsigned i = 0; g->slots && i < g->member_count; i++) {
            const char *reason = obstacle(watched(c, &g->members[i]));
            if (reason == NULL || is_absent_standby(c, &g->members[i])) continue;
            refuse(g, &g->members[i], reason, why);
            return false;
        }
    }
    r->pin_change = *change;
    r->pin_change.state = PIN_CHANGE_CHECKING;
    r->pin_change.version = ++r->version;
    r->pin_change.layout = layout_of(r);
    struct buf older = {0};
    r->pin_change.stage = can_move_keys(c, r, &older) ? PIN_STAGE_COPY : PIN_STAGE_NONE;
    buf_deinit(&older);
    return true;
}
