/* The operations on a plan of slot moves, in the cases that deployments reach only with difficulty. */
#include "sentinel/record/changes.h"
#include "sentinel/record/moves.h"
#include "tests/unit/support/test.h"

#define ID(digit) digit "000000000000000000000000000000000000001"

static struct record r;
static struct buf why;

/* Every record must survive printing and parsing. */
static void reparse(void) {
    struct buf text = {0}, again = {0};
    record_print(&r, &text);
    assert_true(record_parse(&r, buf_slice(&text), &why));
    record_print(&r, &again);
    assert_string_equal(buf_cstr(&text), buf_cstr(&again));
    buf_deinit(&text);
    buf_deinit(&again);
}

/* A plan that moves all slots of "a" to "b", with its first move in COPY. */
static int start_plan(void **state) {
    struct plan_request request = {.id = ID("f")};
    struct move_plan plan = {0};
    record_bootstrap(&r, ID("1"), "s", 1);
    assert_true(record_add_group(&r, "a", ID("a"), "a", 1, &why));
    assert_true(record_add_group(&r, "b", ID("b"), "b", 1, &why));
    assert_true(record_assign_slots(&r, "a", "0-16383", &why));
    plan_request_add(&request, SLICE("b"), SLICE("0-16383"));
    assert_true(record_draft_plan(&r, &request, &plan, &why));
    record_start_plan(&r, &plan, 1000);
    plan_request_deinit(&request);
    assert_true(record_continue_plan(&r, 7, 1000, &why));
    reparse();
    return 0;
}

static int clean_up(void **state) {
    record_deinit(&r);
    buf_deinit(&why);
    return 0;
}

static bool report(enum move_phase phase, uint64_t bytes) {
    struct move_evidence e = {.id = r.move.id};
    struct move_report one = {
        .id = r.move.id, .epoch = 1, .phase = phase, .bytes_done = bytes, .reason = "so"};
    *(phase == PHASE_CLEAN ? &e.source : &e.target) = one;
    bool changed = record_step_move(&r, &e, 2000, &why);
    reparse();
    return changed;
}

static void later_moves_are_sized_by_the_bytes_of_earlier_ones(void **state) {
    assert_int_equal(slot_set_count(&r.move.slots), 512);
    assert_true(report(PHASE_READY, 512 * ((4ull << 20) - 1)));
    assert_int_equal(r.groups[1].slots, 512);
    assert_int_equal(r.groups[0].release_version, 0);
    assert_true(report(PHASE_LIVE, 0) && report(PHASE_CLEAN, 0));
    assert_true(record_continue_plan(&r, 8, 2000, &why));
    assert_int_equal(slot_set_next(&r.move.slots, 0), 512);
    assert_int_equal(slot_set_count(&r.move.slots), 64);
}

static void repeated_failures_end_the_plan_but_failovers_do_not(void **state) {
    for (unsigned i = 0; i < 2 * PLAN_FAILURES_MAX; i++) {
        r.groups[0].epoch++;
        assert_true(report(PHASE_READY, 0));
        assert_int_equal(r.move.state, MOVE_ABORTED);
        assert_true(record_continue_plan(&r, 10 + i, 2000, &why));
    }
    for (unsigned i = 1; i < PLAN_FAILURES_MAX; i++)
        assert_true(report(PHASE_FAILED, 0) && record_continue_plan(&r, 100 + i, 2000, &why));
    assert_true(report(PHASE_FAILED, 0));
    assert_int_equal(r.plan.state, PLAN_FAILED);
    assert_string_equal(r.plan.reason, "b: so");
    assert_int_equal(r.plan.outcome_count, PLAN_OUTCOMES_MAX);
}

static void a_cancelled_plan_waits_for_a_committed_move(void **state) {
    assert_true(report(PHASE_READY, 0) && record_cancel_plan(&r, "enough", 2000, &why));
    assert_int_equal(r.plan.state, PLAN_CANCELLING);
    assert_false(record_continue_plan(&r, 8, 2000, &why));
    assert_true(report(PHASE_LIVE, 0) && report(PHASE_CLEAN, 0) && record_continue_plan(&r, 8, 3000, &why));
    assert_int_equal(r.plan.state, PLAN_CANCELLED);
    assert_int_equal(r.groups[1].slots, 512);
}

static void an_abandoned_target_must_release_the_slots_or_be_removed(void **state) {
    assert_true(report(PHASE_READY, 0));
    assert_false(record_remove_group(&r, "b", &why));
    assert_true(record_abandon_move(&r, true, 2000, &why));
    reparse();
    assert_int_equal(r.groups[0].slots, SLOTS_COUNT);
    assert_int_equal(r.groups[1].release_version, r.version);
    assert_int_equal(r.plan.slots_done, 0);
    assert_true(record_remove_group(&r, "b", &why));
    reparse();
}

static void a_rebuild_aborts_a_copy_but_not_a_committed_move(void **state) {
    record_rebuild_plan(&r, true);
    assert_int_equal(r.move.state, MOVE_ABORTED);
    assert_true(record_continue_plan(&r, 8, 2000, &why) && report(PHASE_READY, 0));
    record_rebuild_plan(&r, false);
    assert_int_equal(r.move.state, MOVE_MOVED);
    assert_int_equal(r.plan.state, PLAN_CANCELLING);
}

static void an_excerpt_has_a_target_without_slots(void **state) {
    struct buf text = {0};
    record_print_for(&r, &r.groups[0], &text);
    assert_true(record_parse(&r, buf_slice(&text), &why));
    assert_non_null(record_group(&r, SLICE("b")));
    assert_int_equal(r.move.state, MOVE_COPY);
    buf_deinit(&text);
}

static void invalid_lines_are_rejected(void **state) {
    static const char *const texts[] = {
        "version 1\nmove 0 copy 1 a 1 b 1 0 5", "version 1\nmove 1 copy 1 a 1 a 1 0 5",
        "version 1\nmove 1 copy 1 a 1 b 1 0",   "version 1\nmove 1 flying 1 a 1 b 1 0 5",
        "version 1\nplan-step a b 5",           "version 1\nplan x running 0 0 0 0 0 0 0 0"};
    for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++)
        assert_false(record_parse(&r, slice_of(texts[i]), &why));
}

#define PLAN_TEST(name) cmocka_unit_test_setup_teardown(name, start_plan, clean_up)

int main(void) {
    const struct CMUnitTest tests[] = {
        PLAN_TEST(later_moves_are_sized_by_the_bytes_of_earlier_ones),
        PLAN_TEST(repeated_failures_end_the_plan_but_failovers_do_not),
        PLAN_TEST(a_cancelled_plan_waits_for_a_committed_move),
        PLAN_TEST(an_abandoned_target_must_release_the_slots_or_be_removed),
        PLAN_TEST(a_rebuild_aborts_a_copy_but_not_a_committed_move),
        PLAN_TEST(an_excerpt_has_a_target_without_slots),
        PLAN_TEST(invalid_lines_are_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
