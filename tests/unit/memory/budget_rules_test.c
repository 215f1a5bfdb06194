/* When a server regards its machine as full, and so disconnects a lagging replica. */
#include "server/memory/budget/rules.h"
#include "tests/unit/support/test.h"

#define MB ((uint64_t)1 << 20)

static uint64_t resident_bytes;

static uint64_t measure_resident(void) {
    return resident_bytes;
}

static bool is_full(uint64_t machine_mb, uint64_t free_mb) {
    resident_bytes = (machine_mb - free_mb) * MB;
    struct mem_account allocated = {.used = (int64_t)resident_bytes};
    struct memory_budget budget = {
        .allocated = &allocated, .machine_bytes = machine_mb * MB, .measure_resident = measure_resident};
    return budget_machine_is_full(&budget, 0);
}

static void a_machine_of_any_size_is_full_before_its_memory_ends(void **) {
    for (uint64_t machine_mb = 32; machine_mb <= MB; machine_mb *= 2)
        assert_true(is_full(machine_mb, 12));
    assert_true(is_full(8192, 32));
}

static void a_machine_with_room_for_a_turn_is_not_full(void **) {
    assert_false(is_full(32, 13));
    for (uint64_t machine_mb = 64; machine_mb <= MB; machine_mb *= 2)
        assert_false(is_full(machine_mb, 33));
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_machine_of_any_size_is_full_before_its_memory_ends),
                                       cmocka_unit_test(a_machine_with_room_for_a_turn_is_not_full)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
