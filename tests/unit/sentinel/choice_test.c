/* Which replica succeeds a primary of real Redis, of which nothing is known but what it said last. */
#include "sentinel/failover/failover.h"
#include "sentinel/record/changes.h"
#include "tests/unit/support/test.h"
#include <stdio.h>

enum { PRIMARY, AHEAD, BEHIND, MEMBERS };

/* A group whose members have the ids 1, 2, 3 in the order above, and one sentinel. */
static void make(struct record *r) {
    char id[RECORD_ID_LEN + 1];
    struct buf why = {0};
    snprintf(id, sizeof(id), "%040x", 99);
    record_begin(r, id, "h", 99);
    for (unsigned i = 0; i < MEMBERS; i++) {
        uint16_t port = (uint16_t)(i + 1);
        snprintf(id, sizeof(id), "%040x", port);
        assert_true(i == PRIMARY ? record_add_group(r, "g", id, "h", port, &why)
                                 : record_add_member(r, "g", id, "h", port, &why));
    }
}

/* The member that is proposed; MEMBERS: nobody. */
static unsigned successor(enum failover_kind kind, unsigned priority_ahead, unsigned priority_behind) {
    const struct member_sight sights[MEMBERS] = {
        [PRIMARY] = {.state = kind == FAILOVER_PLANNED ? MEMBER_FREE : MEMBER_SILENT, .run = "primary"},
        [AHEAD] = {.state = MEMBER_FOLLOWING, .run = "ahead", .offset = 200, .priority = priority_ahead},
        [BEHIND] = {.state = MEMBER_FOLLOWING, .run = "behind", .offset = 100, .priority = priority_behind},
    };
    struct record r = {0};
    make(&r);
    const struct record_group *g = &r.groups[0];
    struct failover *f = failover_create(kind, &r, g, sights, NULL, 0, 1);
    failover_sentinel_refused(f, r.sentinels[0].id, g->epoch + 1, 0, 1);
    const struct record_member *chosen = record_member(g, slice_of(failover_successor(f)));
    unsigned member = chosen ? (unsigned)(chosen - g->members) : MEMBERS;
    failover_destroy(&f);
    record_deinit(&r);
    return member;
}

static void after_a_death_the_most_data_wins(void **state) {
    assert_int_equal(successor(FAILOVER_DEATH, 100, 100), AHEAD);
    assert_int_equal(successor(FAILOVER_DEATH, 100, 1), AHEAD);
}

static void in_a_hand_over_the_priority_wins(void **state) {
    assert_int_equal(successor(FAILOVER_PLANNED, 100, 1), BEHIND);
    assert_int_equal(successor(FAILOVER_PLANNED, 1, 100), AHEAD);
    assert_int_equal(successor(FAILOVER_PLANNED, 100, 100), AHEAD);
}

static void priority_0_never_leads(void **state) {
    assert_int_equal(successor(FAILOVER_DEATH, 0, 100), BEHIND);
    assert_int_equal(successor(FAILOVER_PLANNED, 100, 0), AHEAD);
    assert_int_equal(successor(FAILOVER_PLANNED, 0, 0), MEMBERS);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(after_a_death_the_most_data_wins),
        cmocka_unit_test(in_a_hand_over_the_priority_wins),
        cmocka_unit_test(priority_0_never_leads),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
