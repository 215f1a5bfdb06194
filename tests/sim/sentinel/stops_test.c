/* Explores all orders of writes, handovers, orderly stops, starts and lost folders in a group of three
 * without acks, with the real failover code. A failover is one move, in which every running member answers
 * and every timeout passes; failover_test.c explores the orders of its messages.
 *
 * Safety: a promoted member has every acknowledged write, unless the primary has crashed.
 * Availability: there is a promotion if the primary is back with its files, or has crashed beside a replica
 * that was following it. */
#include "common/base/panic.h"
#include "sentinel/failover/failover.h"
#include "sentinel/record/changes.h"
#include "tests/sim/sentinel/explore.h"
#include "tests/sim/sentinel/planted.h"
#include "tests/unit/support/test.h"
#include <stdio.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#define MEMBERS    3
#define WRITES_MAX 2
#define EPOCHS_MAX 4
#define HOUR_US    3600000000

struct member {
    uint8_t epoch, writes; /* of its data; the writes of all members are prefixes of one sequence */
    uint8_t past;
    bool is_down;
};

struct world {
    struct member members[MEMBERS];
    uint8_t epoch, primary, writes;
    bool is_served, is_stop_recorded, has_crashed;
    uint8_t violation; /* an index into `violations` */
};

static const char *const violations[] = {NULL, "the new primary lacks an acknowledged write",
                                         "the group waits needlessly"};

/* A move is an event times MEMBERS, plus a member. */
enum event { WRITE, SYNC, HAND_OVER, STOP, STOP_RECORDED, START, LOSE_FILES, CRASH, FAIL_OVER, EVENTS };

static void id_of(unsigned number, char id[RECORD_ID_LEN + 1]) {
    snprintf(id, RECORD_ID_LEN + 1, "%040x", number + 1);
}

static bool follows(const struct world *w, const struct member *m) {
    return !m->is_down && m->past == PAST_NONE && m->epoch == w->epoch;
}

static void make_record(const struct world *w, struct record *r) {
    char id[RECORD_ID_LEN + 1], note[RECORD_ID_LEN + 48];
    struct buf why = {0};
    id_of(MEMBERS, id);
    record_bootstrap(r, id, "h", 99);
    for (uint16_t i = 0; i < MEMBERS; i++) {
        id_of(i, id);
        must((i ? record_add_member : record_add_group)(r, "g", id, "h", (uint16_t)(i + 1), &why));
    }
    r->groups->epoch = w->epoch;
    id_of(w->primary, r->groups->primary);
    id_of(w->primary, r->groups->run);
    snprintf(note, sizeof(note), "%s %d %d", r->groups->run, w->epoch, w->epoch + w->writes);
    if (w->is_stop_recorded) must(record_note_stop(r, "g", RECORD_STOPPED_AT, note, &why));
}

static void report(const struct world *w, struct failover *f, const struct record_group *g, int64_t now_us) {
    for (unsigned i = 0; i < MEMBERS; i++) {
        const struct member *m = &w->members[i];
        struct member_position data = {
            .run = "run", .epoch = m->epoch, .offset = m->epoch + m->writes, .past = m->past};
        data.completeness = m->past == PAST_FILES_LOST ? DATA_UNCERTAIN : DATA_COMPLETE;
        if (m->is_down) continue;
        failover_member_fenced(f, g->members[i].id, g->epoch + 1, 0, now_us);
        failover_member_detached(f, g->members[i].id, &data, now_us);
    }
}

/* Returns the member that the sentinels promote, or MEMBERS. */
static unsigned elect(const struct world *w) {
    struct observed_state observed[MEMBERS];
    struct record r = {0};
    make_record(w, &r);
    for (unsigned i = 0; i < MEMBERS; i++) {
        const struct member *m = &w->members[i];
        observed[i] =
            (struct observed_state){.guarded = true, .run = "run", .version = r.version, .priority = 100};
        if (!m->is_down) observed[i].state = m->past ? MEMBER_FENCED : MEMBER_FOLLOWING;
    }
    struct failover *f =
        failover_create(FAILOVER_UNPLANNED, &r, r.groups, observed, &(struct last_heartbeat){0}, NULL, 0, 1);
    failover_sentinel_fenced(f, r.sentinels[0].id, r.groups->epoch + 1, 0, 1);
    report(w, f, r.groups, 1);
    for (int64_t hours = 1; hours <= 2; hours++)
        failover_tick(f, hours * HOUR_US);
    const struct record_member *chosen = record_member(r.groups, slice_of(failover_candidate(f)));
    unsigned index = chosen ? (unsigned)(chosen - r.groups->members) : MEMBERS;
    failover_destroy(&f);
    record_deinit(&r);
    return index;
}

static void promote(struct world *w, unsigned i) {
    if (w->members[i].writes < w->writes) w->violation = 1;
    w->primary = (uint8_t)i;
    w->members[i].epoch = ++w->epoch;
    w->members[i].past = PAST_NONE;
    w->is_served = true;
    w->is_stop_recorded = false;
}

static void fail_over(struct world *w) {
    const struct member *primary = &w->members[w->primary];
    unsigned chosen = elect(w);
    bool is_due = !primary->is_down && primary->past == PAST_STOPPED;
    for (const struct member *m = w->members; m < w->members + MEMBERS; m++)
        is_due |= follows(w, m) && (w->has_crashed || m->writes == w->writes);
    if (chosen == MEMBERS && is_due) w->violation = 2;
    if (chosen < MEMBERS && !w->has_crashed) promote(w, chosen);
}

/* Where the sentinels cannot record a primary's stop, safety rests on its wait for the replicas that have
 * kept running. Where they can, those may lag. */
static void stop(struct world *w, unsigned i, bool is_recorded) {
    struct member *m = &w->members[i];
    if (w->is_served && i == w->primary) {
        for (struct member *other = w->members; !is_recorded && other < w->members + MEMBERS; other++)
            if (other != m && other->past == PAST_NONE) *other = *m;
        w->is_served = false;
        w->is_stop_recorded = is_recorded;
    }
    m->is_down = true;
    if (m->past == PAST_NONE) m->past = PAST_STOPPED;
}

static bool is_possible(const struct world *w, enum event event, unsigned i) {
    const struct member *m = &w->members[i];
    bool leads = w->is_served && i == w->primary;
    switch (event) {
    case WRITE: return leads && w->writes < WRITES_MAX;
    case SYNC: return w->is_served && !leads && !m->is_down;
    case HAND_OVER:
        return w->is_served && !leads && follows(w, m) && m->writes == w->writes && w->epoch < EPOCHS_MAX;
    case STOP: return !m->is_down;
    case STOP_RECORDED:
    case CRASH: return leads;
    case START: return m->is_down && !(w->has_crashed && i == w->primary);
    case LOSE_FILES: return m->is_down;
    case FAIL_OVER: return i == 0 && !w->is_served && w->epoch < EPOCHS_MAX;
    case EVENTS: break;
    }
    return false;
}

static void move(void *state, unsigned number) {
    struct world *w = state;
    unsigned i = number % MEMBERS;
    struct member *m = &w->members[i];
    switch ((enum event)(number / MEMBERS)) {
    case WRITE: m->writes = ++w->writes; break;
    case SYNC: *m = w->members[w->primary]; break;
    case HAND_OVER: promote(w, i); break;
    case STOP: stop(w, i, false); break;
    case STOP_RECORDED: stop(w, i, true); break;
    case START: m->is_down = false; break;
    case LOSE_FILES: *m = (struct member){.past = PAST_FILES_LOST, .is_down = true}; break;
    case CRASH:
        m->is_down = w->has_crashed = true;
        w->is_served = false;
        break;
    case FAIL_OVER: fail_over(w); break;
    case EVENTS: break;
    }
}

static unsigned next(const void *state, unsigned from) {
    for (; from < EVENTS * MEMBERS; from++)
        if (is_possible(state, from / MEMBERS, from % MEMBERS)) return from;
    return EXPLORE_END;
}

static void copy(void *to, const void *from) {
    memcpy(to, from, sizeof(struct world));
}

static void drop(void *state) {}

static uint64_t hash(const void *state) {
    return XXH3_64bits(state, sizeof(struct world));
}

static const char *violation(const void *state) {
    return violations[((const struct world *)state)->violation];
}

static void print(const void *state, unsigned number) {
    static const char *const names[EVENTS] = {"write",      "sync",          "hand over to",
                                              "stop",       "recorded stop", "start",
                                              "lose files", "crash",         "fail over"};
    fprintf(stderr, "  %s %u\n", names[number / MEMBERS], number % MEMBERS);
}

static struct explore_result explore_with(enum plant plant) {
    static const struct explore_model model = {
        sizeof(struct world), copy, drop, hash, next, move, violation, print};
    struct world w = {.members = {{.epoch = 1}, {.epoch = 1}, {.epoch = 1}}, .epoch = 1, .is_served = true};
    planted = plant;
    struct explore_result result = explore(&model, &w, 1000000, plant == PLANT_NONE);
    planted = PLANT_NONE;
    return result;
}

static void orderly_stops_lose_no_write(void **state) {
    struct explore_result result = explore_with(PLANT_NONE);
    print_message("%llu states\n", (unsigned long long)result.states);
    if (result.violation) fail_msg("%s", result.violation);
    assert_true(result.exhaustive);
}

static void planted_bugs_are_found(void **state) {
    static const enum plant plants[] = {PLANT_IGNORES_STOP, PLANT_FIRST_BACK_LEADS, PLANT_STOPPED_WITNESS,
                                        PLANT_IGNORES_LOST_FILES};
    for (size_t i = 0; i < sizeof(plants) / sizeof(*plants); i++)
        if (explore_with(plants[i]).violation == NULL) fail_msg("plant %d is not found", plants[i]);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(orderly_stops_lose_no_write),
        cmocka_unit_test(planted_bugs_are_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
