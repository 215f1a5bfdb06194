/* Records where a primary has stopped, and tells why a failover holds (sentinel/failover/failover_hold.h). */
#include "common/base/mem.h"
#include "sentinel/control/controller_int.h"
#include "sentinel/failover/failover_hold.h"
#include "sentinel/record/changes.h"
#include <stdio.h>

#define CHANGE_US 1000000

struct stop_note {
    struct controller *controller;
    const char *name; /* of the setting */
    char group[RECORD_NAME_MAX + 1], text[RECORD_ID_LEN + 48];
};

static bool apply(void *arg, struct record *r, struct buf *why) {
    const struct stop_note *note = arg;
    return record_note_stop(r, note->group, note->name, note->text, why);
}

static void applied(void *arg, const char *why_not) {
    struct stop_note *note = arg;
    note->controller->pending_stops--;
    mem_free(note);
}

static void propose(struct controller *c, const char *group, const char *name, struct slice text,
                    int64_t now_us) {
    if (!register_is_member(c->reg) || !controller_has_majority(c)) return;
    struct stop_note *note = mem_zalloc(sizeof(*note));
    note->controller = c;
    note->name = name;
    snprintf(note->group, sizeof(note->group), "%s", group);
    snprintf(note->text, sizeof(note->text), "%.*s", slice_shown(text), text.ptr);
    c->pending_stops++;
    controller_change(c, apply, applied, note, CHANGE_US + 4 * sites_active_round_trip_us(&c->record),
                      now_us);
}

/* Each sentinel that hears it proposes it, so the note precedes any promotion that this sentinel proposes. */
void controller_primary_stopped(struct controller *c, const char *group, struct slice text, int64_t now_us) {
    propose(c, group, RECORD_STOPPED_AT, text, now_us);
}

static bool lacks_replica(const struct controller *c, const struct record_group *g) {
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
        const struct observed_state *s = controller_observed_state(c, m->id);
        if (m != record_primary(g) && !m->standby &&
            (s == NULL || controller_is_sdown(c, m->id) || s->state != MEMBER_FOLLOWING || s->link_down))
            return true;
    }
    return false;
}

/* Without a majority, the primary's stop could not be recorded. A replica that has crashed or is cut off does
 * not know that it is behind, so the record must say so now. */
void controller_prepare_stop(struct controller *c, int64_t now_us) {
    char text[RECORD_ID_LEN + 48];
    if (c->has_prepared_stop || c->record.sentinel_count < 2 || !register_is_member(c->reg)) return;
    c->has_prepared_stop = true;
    for (unsigned i = 0; i < c->record.group_count; i++) {
        const struct record_group *g = &c->record.groups[i];
        const struct observed_state *s = controller_observed_state(c, g->primary);
        if (record_election_acks(g) || s == NULL || s->state != MEMBER_LEADING ||
            controller_is_sdown(c, g->primary) || controller_in_failover(c, g->name) || !lacks_replica(c, g))
            continue;
        snprintf(text, sizeof(text), "%s %llu %llu", s->run, (unsigned long long)s->epoch,
                 (unsigned long long)s->offset);
        propose(c, g->name, RECORD_REACHED, slice_of(text), now_us);
    }
}

struct wait_note {
    char group[RECORD_NAME_MAX + 1];
    uint64_t failover_epoch;
    uint64_t epoch, offset;
};

/* Only the first position in an epoch is stored, because each note starts the failover again. */
static bool apply_wait(void *arg, struct record *r, struct buf *why) {
    const struct wait_note *note = arg;
    const struct record_group *g = record_group(r, slice_of(note->group));
    char text[RECORD_ID_LEN + 48];
    if (g == NULL || g->epoch != note->failover_epoch ||
        failover_hold_stop_position(g, RECORD_AWAITED).epoch >= note->epoch) {
        buf_append_str(why, "the group changed meanwhile");
        return false;
    }
    snprintf(text, sizeof(text), "%s %llu %llu", g->run, (unsigned long long)note->epoch,
             (unsigned long long)note->offset);
    return record_note_stop(r, note->group, RECORD_AWAITED, text, why);
}

static void wait_applied(void *arg, const char *why_not) {
    mem_free(arg);
}

void stops_note_wait(struct controller *c, struct watched_group *w) {
    const struct record_group *g = watch_record_group(c, w);
    if (w->failover == NULL || failover_hold(w->failover) != HOLD_BOOTING) return;
    if (!w->last.persisted || w->awaited_epoch == g->epoch) return;
    struct wait_note *note = mem_alloc(sizeof(*note));
    *note = (struct wait_note){
        .failover_epoch = g->epoch, .epoch = w->last.persisted_epoch, .offset = w->last.persisted};
    memcpy(note->group, g->name, sizeof(note->group));
    w->awaited_epoch = g->epoch;
    change_queue_add(c, apply_wait, wait_applied, note,
                     CHANGE_US + 4 * sites_active_round_trip_us(&c->record));
}

bool controller_is_recording_stops(const struct controller *c) {
    return c->pending_stops > 0 && controller_has_majority(c);
}

enum failover_hold controller_hold(const struct controller *c, const char *group) {
    const struct watched_group *w = watch_group(c, group);
    return w && w->failover ? failover_hold(w->failover) : HOLD_NONE;
}
