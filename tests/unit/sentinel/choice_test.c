/* Which member a failover promotes in a group without acks, and how long it waits for the others. */
#include "sentinel/failover/failover.h"
#include "sentinel/record/changes.h"
#include "tests/unit/support/test.h"
#include <stdio.h>

enum { PRIMARY, AHEAD, BEHIND, MEMBERS };

/* Builds a record with one sentinel and one group, whose members have ids 1, 2 and 3 in the order above. */
static void make(struct record *r) {
    char id[RECORD_ID_LEN + 1];
    struct buf why = {0};
    snprintf(id, sizeof(id), "%040x", 99);
    record_bootstrap(r, id, "h", 99);
    for (unsigned i = 0; i < MEMBERS; i++) {
        uint16_t port = (uint16_t)(i + 1);
        snprintf(id, sizeof(id), "%040x", port);
        assert_true(i == PRIMARY ? record_add_group(r, "g", id, "h", port, &why)
                                 : record_add_member(r, "g", id, "h", port, &why));
    }
}

/* The index of the proposed member, or MEMBERS if there is none. */
static unsigned proposed(const struct failover *f, const struct record_group *g) {
    const struct record_member *chosen = record_member(g, slice_of(failover_candidate(f)));
    return chosen ? (unsigned)(chosen - g->members) : MEMBERS;
}

/* --- real Redis servers, known only by their latest INFO --- */

static unsigned successor(enum failover_kind kind, unsigned priority_ahead, unsigned priority_behind) {
    const struct observed_state observed[MEMBERS] = {
        [PRIMARY] = {.state = kind == FAILOVER_PLANNED ? MEMBER_FREE : MEMBER_SILENT, .run = "primary"},
        [AHEAD] = {.state = MEMBER_FOLLOWING, .run = "ahead", .offset = 200, .priority = priority_ahead},
        [BEHIND] = {.state = MEMBER_FOLLOWING, .run = "behind", .offset = 100, .priority = priority_behind},
    };
    struct record r = {0};
    make(&r);
    const struct record_group *g = &r.groups[0];
    struct failover *f = failover_create(kind, &r, g, observed, &(struct last_heartbeat){0}, NULL, 0, 1);
    failover_sentinel_fenced(f, r.sentinels[0].id, g->epoch + 1, 0, 1);
    unsigned member = proposed(f, g);
    failover_destroy(&f);
    record_deinit(&r);
    return member;
}

static void an_unplanned_failover_picks_the_most_data(void **state) {
    assert_int_equal(successor(FAILOVER_UNPLANNED, 100, 100), AHEAD);
    assert_int_equal(successor(FAILOVER_UNPLANNED, 100, 1), AHEAD);
}

static void a_handover_picks_the_best_priority(void **state) {
    assert_int_equal(successor(FAILOVER_PLANNED, 100, 1), BEHIND);
    assert_int_equal(successor(FAILOVER_PLANNED, 1, 100), AHEAD);
    assert_int_equal(successor(FAILOVER_PLANNED, 100, 100), AHEAD);
}

static void priority_0_is_never_promoted(void **state) {
    assert_int_equal(successor(FAILOVER_UNPLANNED, 0, 100), BEHIND);
    assert_int_equal(successor(FAILOVER_PLANNED, 100, 0), AHEAD);
    assert_int_equal(successor(FAILOVER_PLANNED, 0, 0), MEMBERS);
}

/* --- Torc servers that return after a total outage --- */

#define MINUTE_US 60000000

struct outage {
    struct record record;
    struct failover *failover;
    int64_t now_us;
};

static void pass(struct outage *o, int64_t us) {
    for (int64_t end_us = o->now_us + us; o->now_us < end_us;)
        failover_tick(o->failover, o->now_us += 10000);
}

/* The replicas died in the middle of a failover, a minute ago. */
static void begin_outage(struct outage *o, enum failover_kind kind, bool has_standby) {
    const struct observed_state dead = {
        .state = MEMBER_SILENT, .guarded = true, .run = "dead", .offset = 200};
    const struct observed_state observed[MEMBERS] = {dead, dead, dead};
    *o = (struct outage){.now_us = 1};
    make(&o->record);
    o->record.groups[0].members[AHEAD].standby = has_standby;
    const struct record_group *g = &o->record.groups[0];
    o->failover =
        failover_create(kind, &o->record, g, observed, &(struct last_heartbeat){0}, NULL, 0, o->now_us);
    failover_sentinel_fenced(o->failover, o->record.sentinels[0].id, 2, 0, o->now_us);
    for (unsigned i = AHEAD; i < MEMBERS; i++)
        failover_member_fenced(o->failover, g->members[i].id, 2, 0, o->now_us);
    pass(o, MINUTE_US);
}

static void outage_init(struct outage *o, enum failover_kind kind) {
    begin_outage(o, kind, false);
}

/* Frees the outage and returns the index of the proposed member. */
static unsigned outage_end(struct outage *o) {
    unsigned member = proposed(o->failover, &o->record.groups[0]);
    failover_destroy(&o->failover);
    record_deinit(&o->record);
    return member;
}

static void come_back(struct outage *o, unsigned member, uint64_t epoch, uint64_t offset) {
    const char *id = o->record.groups[0].members[member].id;
    struct observed_state observed = {
        .state = MEMBER_FENCED, .guarded = true, .run = "back", .priority = 100};
    struct member_position data = {
        .run = "back", .epoch = epoch, .offset = offset, .completeness = DATA_UNCERTAIN};
    failover_member_observed(o->failover, id, &observed, o->now_us);
    failover_member_fenced(o->failover, id, 2, 0, o->now_us);
    failover_member_detached(o->failover, id, &data, o->now_us);
}

static void selection_waits_briefly_for_more_members(void **state) {
    struct outage o;
    outage_init(&o, FAILOVER_UNPLANNED);
    come_back(&o, BEHIND, 1, 100);
    pass(&o, 50000);
    come_back(&o, AHEAD, 1, 200);
    assert_int_equal(outage_end(&o), AHEAD);

    outage_init(&o, FAILOVER_UNPLANNED);
    come_back(&o, BEHIND, 1, 100);
    pass(&o, 300000);
    assert_int_equal(outage_end(&o), BEHIND);
}

static void an_empty_member_waits_for_all_others(void **state) {
    struct outage o;
    outage_init(&o, FAILOVER_UNPLANNED);
    come_back(&o, BEHIND, 0, 0);
    pass(&o, MINUTE_US);
    come_back(&o, AHEAD, 0, 0);
    pass(&o, MINUTE_US);
    come_back(&o, PRIMARY, 1, 200);
    assert_int_equal(outage_end(&o), PRIMARY);
}

static void an_empty_member_is_promoted_if_all_are_empty_or_by_force(void **state) {
    struct outage o;
    outage_init(&o, FAILOVER_UNPLANNED);
    for (unsigned i = MEMBERS; i-- > 0;)
        come_back(&o, i, 0, 0);
    assert_int_not_equal(outage_end(&o), MEMBERS);

    outage_init(&o, FAILOVER_FORCED);
    come_back(&o, BEHIND, 0, 0);
    pass(&o, 300000);
    assert_int_equal(outage_end(&o), BEHIND);
}

static void data_from_before_the_first_epoch_counts(void **state) {
    struct outage o;
    outage_init(&o, FAILOVER_UNPLANNED);
    come_back(&o, BEHIND, 0, 100);
    come_back(&o, AHEAD, 0, 150);
    assert_int_equal(outage_end(&o), AHEAD);
}

static void a_restarted_member_is_fenced_again(void **state) {
    struct outage o;
    struct failover_out out;
    outage_init(&o, FAILOVER_UNPLANNED);
    const char *id = o.record.groups[0].members[AHEAD].id;
    struct observed_state wiped = {.state = MEMBER_FREE, .guarded = true, .run = "wiped"};
    failover_member_observed(o.failover, id, &wiped, o.now_us);
    pass(&o, 200000);
    do
        assert_true(failover_next(o.failover, &out));
    while (strcmp(out.to, id) != 0);
    assert_int_equal(out.kind, FAILOVER_OUT_FENCE_MEMBER);
    outage_end(&o);
}

/* The member that is proposed when a primary goes silent after reporting a record that is `behind` versions
 * older than the one with its first replica. */
static unsigned after_first_replica(enum failover_kind kind, uint64_t behind) {
    struct outage o = {.now_us = 1};
    struct record *r = &o.record;
    struct buf why = {0};
    record_bootstrap(r, "9999999999999999999999999999999999999999", "h", 99);
    assert_true(record_add_group(r, "g", "1111111111111111111111111111111111111111", "h", 1, &why));
    assert_true(record_add_replica(r, "g", "2222222222222222222222222222222222222222", "h", 2, &why));
    const struct observed_state observed[] = {
        {.state = MEMBER_SILENT,
         .guarded = true,
         .run = "dead",
         .offset = 200,
         .version = r->version - behind},
        {.state = MEMBER_SILENT, .guarded = true},
    };
    o.failover =
        failover_create(kind, r, r->groups, observed, &(struct last_heartbeat){0}, NULL, 0, o.now_us);
    failover_sentinel_fenced(o.failover, r->sentinels[0].id, 2, 0, o.now_us);
    come_back(&o, AHEAD, 1, 200);
    pass(&o, MINUTE_US);
    return outage_end(&o);
}

static void a_primary_that_may_need_no_lease_is_replaced_only_by_force(void **state) {
    assert_int_equal(after_first_replica(FAILOVER_UNPLANNED, 0), AHEAD);
    assert_int_equal(after_first_replica(FAILOVER_UNPLANNED, 1), MEMBERS);
    assert_int_equal(after_first_replica(FAILOVER_FORCED, 1), AHEAD);
}

static void a_standby_that_falls_silent_is_not_rolled_back(void **state) {
    const struct observed_state silent = {.state = MEMBER_SILENT, .guarded = true};
    struct outage o;
    begin_outage(&o, FAILOVER_UNPLANNED, true);
    come_back(&o, BEHIND, 1, 100);
    come_back(&o, AHEAD, 1, 200);
    failover_member_observed(o.failover, o.record.groups[0].members[AHEAD].id, &silent, o.now_us);
    pass(&o, MINUTE_US);
    assert_int_equal(proposed(o.failover, o.record.groups), MEMBERS);

    const struct observed_state restarted = {.state = MEMBER_FENCED, .guarded = true, .run = "other"};
    failover_member_observed(o.failover, o.record.groups[0].members[AHEAD].id, &restarted, o.now_us);
    come_back(&o, AHEAD, 1, 100);
    assert_int_equal(outage_end(&o), BEHIND);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_unplanned_failover_picks_the_most_data),
        cmocka_unit_test(a_handover_picks_the_best_priority),
        cmocka_unit_test(priority_0_is_never_promoted),
        cmocka_unit_test(selection_waits_briefly_for_more_members),
        cmocka_unit_test(an_empty_member_waits_for_all_others),
        cmocka_unit_test(an_empty_member_is_promoted_if_all_are_empty_or_by_force),
        cmocka_unit_test(data_from_before_the_first_epoch_counts),
        cmocka_unit_test(a_restarted_member_is_fenced_again),
        cmocka_unit_test(a_primary_that_may_need_no_lease_is_replaced_only_by_force),
        cmocka_unit_test(a_standby_that_falls_silent_is_not_rolled_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
