/* See move_world.h. The slot's contents are a bit for each write, and bit 0 for a key that was there before.
 * An event that would change nothing is not possible, so a state in which only faults and writes are possible
 * is final, and the move must have ended there. */
#include "tests/sim/sentinel/move_world.h"
#include "common/base/crc.h"
#include "common/base/panic.h"
#include "common/moves/move.h"
#include "common/moves/move_rules.h"
#include <stdio.h>

#define VERSIONS_MAX 16
#define REPORTS_MAX  8
#define OLD_KEY      1

enum { SOURCE, TARGET };

/* One version of the record. The move's state also tells the owner. */
struct version {
    uint8_t id, state, since, move_epochs[2], epochs[2];
};

/* What a primary replicates. */
struct data {
    uint8_t keys, copy_id, copy_keys, complete, live_id;
};

struct group {
    struct data primary, replica;
    uint8_t primary_version, replica_version;
    uint8_t unacknowledged;
};

struct report {
    uint8_t id, epoch, phase;
};

struct state {
    struct version versions[VERSIONS_MAX];
    struct group groups[2];
    struct report reports[REPORTS_MAX]; /* those that can advance a move; phase 0 ends the list */
    uint8_t newest, last_id, last_epoch;
    uint8_t frozen_id;                  /* in the source's primary */
    uint8_t fetch_id, sending, damaged; /* the link between the primaries */
    uint8_t acknowledged, writes, faults;
    uint8_t broken; /* an index into `breaches` */
};

enum breach { INTACT, LIVE_TWICE, EARLY_DROP };
static const char *const breaches[] = {NULL, "a copy replaces slots that are live already",
                                       "the source is told to drop keys that the target's primary lacks"};

static struct move_bounds bounds;

/* --- calling the real code --- */

/* Valid until the next call. */
static const struct record *record_at(const struct state *s, unsigned version) {
    static struct record_group groups[2] = {{.name = "source"}, {.name = "target"}};
    static struct record r = {
        .groups = groups, .group_count = 2, .move = {.source = "source", .target = "target"}};
    const struct version *v = &s->versions[version];
    r.version = version;
    r.move.id = v->id;
    r.move.state = (enum move_state)v->state;
    r.move.version = v->since;
    r.move.source_epoch = v->move_epochs[SOURCE];
    r.move.target_epoch = v->move_epochs[TARGET];
    groups[SOURCE].epoch = v->epochs[SOURCE];
    groups[TARGET].epoch = v->epochs[TARGET];
    return &r;
}

static const struct version *view_of(const struct state *s, int group) {
    return &s->versions[s->groups[group].primary_version];
}

static uint64_t stored_version(const struct group *g) {
    return bounds.no_acks ? g->primary_version : g->replica_version;
}

static bool is_replicated(const struct group *g) {
    const struct data *p = &g->primary, *r = &g->replica;
    if (bounds.no_acks) return true;
    return p->live_id ? r->live_id == p->live_id : memcmp(p, r, sizeof(*p)) == 0;
}

static struct move_source_step source_step(const struct state *s, bool caught_up) {
    const struct group *g = &s->groups[SOURCE];
    const struct record *r = record_at(s, g->primary_version);
    struct move_source_input in = {.stored_version = stored_version(g),
                                   .frozen_id = s->frozen_id,
                                   .sending = s->sending && s->fetch_id == r->move.id,
                                   .caught_up = caught_up,
                                   .has_keys = g->primary.keys != 0,
                                   .replicated = is_replicated(g)};
    return move_source_step(r, &r->groups[SOURCE], &in);
}

static struct move_target_step target_step(const struct state *s) {
    const struct group *g = &s->groups[TARGET];
    const struct record *r = record_at(s, g->primary_version);
    struct move_target_input in = {.stored_version = stored_version(g),
                                   .copy_id = g->primary.copy_id,
                                   .complete = g->primary.complete,
                                   .live_id = g->primary.live_id,
                                   .fetching = s->fetch_id != 0,
                                   .replicated = is_replicated(g)};
    return move_target_step(r, &r->groups[TARGET], &in);
}

static int owner_in(const struct version *v) {
    return v->state == MOVE_MOVED || v->state == MOVE_DROP || v->state == MOVE_DONE ? TARGET : SOURCE;
}

static bool serves(const struct state *s, int group) {
    if (owner_in(view_of(s, group)) != group) return false;
    return group == SOURCE ? s->frozen_id == 0 : !target_step(s).hold;
}

/* --- servers --- */

static void send_report(struct state *s, int group, enum move_phase phase) {
    if (phase != PHASE_READY && phase != PHASE_LIVE && phase != PHASE_CLEAN) return;
    struct report report = {view_of(s, group)->id, view_of(s, group)->epochs[group], (uint8_t)phase};
    unsigned at = 0;
    while (s->reports[at].phase && memcmp(&s->reports[at], &report, sizeof(report)) != 0)
        at++;
    must(at + 1 < REPORTS_MAX);
    s->reports[at] = report;
}

static void close_link(struct state *s) {
    s->fetch_id = s->sending = s->damaged = 0;
}

/* The argument of an event is a group, unless its name says otherwise. */
static void step_source(struct state *s, int caught_up) {
    struct move_source_step step = source_step(s, caught_up);
    s->frozen_id = (uint8_t)step.frozen_id;
    if (step.drop) s->groups[SOURCE].primary.keys = 0;
    send_report(s, SOURCE, step.phase);
}

static void step_target(struct state *s, int unused) {
    struct move_target_step step = target_step(s);
    struct data *d = &s->groups[TARGET].primary;
    send_report(s, TARGET, step.phase);
    if (step.action == TARGET_WAIT) return;
    if (step.action == TARGET_GO_LIVE) {
        if (d->live_id == d->copy_id) s->broken = LIVE_TWICE;
        d->keys = d->copy_keys;
        d->live_id = d->copy_id;
    }
    close_link(s);
    if (step.action == TARGET_FETCH) s->fetch_id = view_of(s, TARGET)->id;
    d->copy_id = s->fetch_id;
    d->copy_keys = d->complete = 0;
}

static bool source_sends(const struct state *s) {
    return s->fetch_id && s->fetch_id == view_of(s, SOURCE)->id && source_step(s, false).may_send;
}

static void copy_keys(struct state *s, int unused) {
    if (!source_sends(s)) return;
    s->sending = true;
    s->groups[TARGET].primary.copy_keys = s->groups[SOURCE].primary.keys;
}

/* The final offset and the digest arrive. The offset is the set of writes that the target has received. */
static void end_copy(struct state *s, int unused) {
    struct data *d = &s->groups[TARGET].primary;
    uint8_t final = s->groups[SOURCE].primary.keys, offset = d->copy_keys;
    uint8_t keys = s->damaged ? offset & ~OLD_KEY : offset;
    if (!s->sending || !source_sends(s) || (s->frozen_id != s->fetch_id && !source_step(s, false).keep))
        return;
    bool complete = rule_copy_is_complete(offset, final, keys == final);
    if (!complete && offset != final) return;
    d->copy_keys = keys;
    d->complete = complete;
    close_link(s);
}

static void replicate(struct state *s, int group) {
    struct group *g = &s->groups[group];
    g->replica = g->primary;
    s->acknowledged |= g->unacknowledged;
    g->unacknowledged = 0;
}

static void primary_learns(struct state *s, int group) {
    if (s->groups[group].primary_version < s->newest) s->groups[group].primary_version++;
}

static void replica_learns(struct state *s, int group) {
    if (!bounds.no_acks && s->groups[group].replica_version < s->newest) s->groups[group].replica_version++;
}

static void write_key(struct state *s, int group) {
    if (s->writes == bounds.writes || !serves(s, group)) return;
    uint8_t bit = (uint8_t)(2 << s->writes++);
    s->groups[group].primary.keys |= bit;
    if (!bounds.no_acks) s->groups[group].unacknowledged |= bit;
}

/* --- sentinels --- */

static struct version *next_version(struct state *s) {
    must(s->newest + 1 < VERSIONS_MAX);
    s->versions[s->newest + 1] = s->versions[s->newest];
    return &s->versions[++s->newest];
}

static void enter_state(struct state *s, enum move_state state) {
    struct version *v = next_version(s);
    v->state = (uint8_t)state;
    v->since = s->newest;
}

static void start_move(struct state *s, int unused) {
    uint8_t state = s->versions[s->newest].state;
    if (state != MOVE_NONE && state != MOVE_ABORTED) return;
    enter_state(s, MOVE_COPY);
    struct version *v = &s->versions[s->newest];
    v->id = ++s->last_id;
    memcpy(v->move_epochs, v->epochs, sizeof(v->epochs));
}

static void step_sentinel(struct state *s, const struct report *heard, bool give_up) {
    static struct move_report none, report;
    report.id = heard->id, report.epoch = heard->epoch, report.phase = (enum move_phase)heard->phase;
    bool from_source = report.phase == PHASE_CLEAN;
    const struct record *r = record_at(s, s->newest);
    enum move_state next =
        move_sentinel_step(r, from_source ? &report : &none, from_source ? &none : &report, give_up);
    if (next == r->move.state) return;
    if (next == MOVE_DROP && !(s->groups[TARGET].primary.keys & OLD_KEY)) s->broken = EARLY_DROP;
    enter_state(s, next);
}

static void hear_report(struct state *s, int index) {
    if (index == 0 || s->reports[index - 1].phase) step_sentinel(s, &s->reports[index], false);
}

/* --- faults --- */

static void time_out(struct state *s, int unused) {
    step_sentinel(s, &(struct report){0}, true);
}

static void break_link(struct state *s, int unused) {
    close_link(s);
}

static void damage_copy(struct state *s, int unused) {
    s->damaged = s->sending;
}

/* The primary of the newest version takes over. It is a new process, unless `keeps_running`. */
static void take_over(struct state *s, int group, bool keeps_running) {
    struct group *g = &s->groups[group];
    s->versions[s->newest].epochs[group] = ++s->last_epoch;
    g->primary_version = s->newest;
    if (keeps_running) return;
    g->unacknowledged = 0;
    if (group == SOURCE) s->frozen_id = 0;
    close_link(s);
}

static void confirm_primary(struct state *s, int group) {
    next_version(s);
    take_over(s, group, true);
}

static void restart_primary(struct state *s, int group) {
    next_version(s);
    take_over(s, group, false);
}

static void promote_replica(struct state *s, int group) {
    struct group *g = &s->groups[group];
    g->primary = g->replica;
    if (!bounds.no_acks) g->replica_version = g->primary_version;
    restart_primary(s, group);
}

/* The newest record that a surviving server has stored wins, and both groups fail over. */
static void rebuild_without_primary(struct state *s, int group) {
    if (!bounds.rebuilds) return;
    struct group *lost = &s->groups[group], *other = &s->groups[!group];
    uint8_t best = lost->replica_version;
    if (other->primary_version > best) best = other->primary_version;
    if (other->replica_version > best) best = other->replica_version;
    struct version found = s->versions[best], *v = next_version(s);
    *v = found;
    if (v->state == MOVE_COPY) v->state = MOVE_ABORTED, v->since = s->newest;
    lost->primary = lost->replica;
    lost->replica_version = other->replica_version = s->newest;
    take_over(s, SOURCE, false);
    take_over(s, TARGET, false);
}

/* --- the model --- */

static const struct event {
    const char *name;
    void (*run)(struct state *s, int argument);
    int arguments;
    enum { PROGRESS, CLIENT, FAULT } kind;
} events[] = {
    {"a sentinel starts a move", start_move, 1, PROGRESS},
    {"a sentinel acts on report", hear_report, REPORTS_MAX, PROGRESS},
    {"the next record reaches the primary of group", primary_learns, 2, PROGRESS},
    {"the next record reaches the replica of group", replica_learns, 2, PROGRESS},
    {"the source steps, with caught_up", step_source, 2, PROGRESS},
    {"the target steps", step_target, 1, PROGRESS},
    {"the copy catches up", copy_keys, 1, PROGRESS},
    {"the end of the copy arrives", end_copy, 1, PROGRESS},
    {"the replica catches up in group", replicate, 2, PROGRESS},
    {"a client writes to group", write_key, 2, CLIENT},
    {"a sentinel gives up", time_out, 1, FAULT},
    {"the link breaks", break_link, 1, FAULT},
    {"the hidden copy loses a key", damage_copy, 1, FAULT},
    {"a failover confirms the primary of group", confirm_primary, 2, FAULT},
    {"the primary restarts in group", restart_primary, 2, FAULT},
    {"the replica is promoted in group", promote_replica, 2, FAULT},
    {"the register is rebuilt without the primary of group", rebuild_without_primary, 2, FAULT},
};
#define EVENTS (sizeof(events) / sizeof(*events))

/* Event numbers are `index * REPORTS_MAX + argument`. Returns whether the state changed. */
static bool apply(struct state *s, unsigned number) {
    const struct event *e = &events[number / REPORTS_MAX];
    struct state before = *s;
    e->run(s, (int)(number % REPORTS_MAX));
    if (memcmp(s, &before, sizeof(before)) == 0) return false;
    s->faults += e->kind == FAULT;
    return true;
}

static unsigned next_event(const void *state, unsigned from) {
    const struct state *s = state;
    for (unsigned number = from; number < EVENTS * REPORTS_MAX; number++) {
        const struct event *e = &events[number / REPORTS_MAX];
        if (e->kind == FAULT && s->faults == bounds.faults) break;
        if ((int)(number % REPORTS_MAX) >= e->arguments) continue;
        struct state trial = *s;
        if (apply(&trial, number)) return number;
    }
    return EXPLORE_END;
}

static const char *check_final_state(const struct state *s) {
    const struct group *source = &s->groups[SOURCE], *target = &s->groups[TARGET];
    if (s->versions[s->newest].state != MOVE_DONE || s->frozen_id || !serves(s, TARGET))
        return "the move never ends";
    if (target->primary.copy_id) return "the target keeps a hidden copy";
    /* Without acks, a replica that never heard of the drop may be promoted. */
    return source->primary.keys && !bounds.no_acks ? "the source keeps keys of the slot" : NULL;
}

static const char *violation(const void *state) {
    const struct state *s = state;
    bool serving[2] = {serves(s, SOURCE), serves(s, TARGET)};
    if (s->broken) return breaches[s->broken];
    if (serving[SOURCE] && serving[TARGET]) return "the slot has two owners";
    /* Without acks, the old key is safe only until the source may drop it. */
    uint8_t state_now = s->versions[s->newest].state;
    uint8_t due = bounds.no_acks && (state_now == MOVE_DROP || state_now == MOVE_DONE) ? 0 : s->acknowledged;
    for (int group = SOURCE; group <= TARGET; group++)
        if (serving[group] && (due & ~s->groups[group].primary.keys))
            return "a primary serves the slot without an acknowledged write";
    unsigned next = next_event(s, 0);
    return next != EXPLORE_END && events[next / REPORTS_MAX].kind == PROGRESS ? NULL : check_final_state(s);
}

static void copy_state(void *to, const void *from) {
    memcpy(to, from, sizeof(struct state));
}

static void drop_state(void *state) {}

/* Versions that every server has passed, and reports that the rules would ignore, still tell states apart.
 * The former are left out. The latter must stay, because a planted bug makes them count. */
static uint64_t hash_state(const void *state) {
    struct state s = *(const struct state *)state;
    unsigned oldest = s.newest;
    for (const struct group *g = s.groups; g < s.groups + 2; g++) {
        if (g->primary_version < oldest) oldest = g->primary_version;
        if (bounds.rebuilds && g->replica_version < oldest) oldest = g->replica_version;
    }
    memset(s.versions, 0, oldest * sizeof(*s.versions));
    return crc64(0, &s, sizeof(s));
}

static void run_event(void *state, unsigned number) {
    apply(state, number);
}

static void print_event(const void *state, unsigned number) {
    const struct event *e = &events[number / REPORTS_MAX];
    printf(e->arguments > 1 ? "%s %u\n" : "%s\n", e->name, number % REPORTS_MAX);
}

struct explore_result move_world_explore(const struct move_bounds *b, bool verbose) {
    static const struct explore_model model = {sizeof(struct state), copy_state, drop_state, hash_state,
                                               next_event,           run_event,  violation,  print_event};
    struct state first = {.acknowledged = OLD_KEY};
    first.groups[SOURCE].primary.keys = first.groups[SOURCE].replica.keys = OLD_KEY;
    bounds = *b;
    return explore(&model, &first, 50000000, verbose);
}
