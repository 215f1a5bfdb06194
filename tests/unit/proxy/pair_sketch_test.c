/* Which pairs of slots count as steady, under the rules that the proxy uses. */
#include "common/base/mem.h"
#include "common/base/rng.h"
#include "proxy/topology/pair_sketch.h"
#include "tests/unit/support/test.h"

#define RANDOM SLOTS_COUNT /* in a request: a new random slot each time */

static const struct pair_rule crossing = {.requests = 20, .seconds = 3, .share = SLOT_LIST_MAX};
static const struct pair_rule waiting = {.requests = 4, .seconds = 1, .share = 32};

struct load {
    unsigned per_second, count, slots[4];
};

struct outcome {
    struct slot_list slots; /* of all pairs that were ever steady */
    unsigned first_second;
};

static void count_request(struct pair_sketch *s, const struct load *l, const struct pair_rule *rule,
                          struct rng *rng) {
    struct slot_list slots = {0};
    for (unsigned i = 0; i < l->count; i++)
        slot_list_add(&slots, l->slots[i] == RANDOM ? (unsigned)(rng_next(rng) % SLOTS_COUNT) : l->slots[i]);
    if (slots.count > 1) pair_sketch_count(s, &slots, rule);
}

/* The requests of the two loads are spread evenly over each second. */
static struct outcome run(const struct pair_rule *rule, unsigned seconds, struct load a, struct load b) {
    struct pair_sketch *s = mem_zalloc(sizeof(*s));
    const struct slot_pair *pairs[PAIR_SKETCH_ENTRIES];
    struct outcome outcome = {0};
    struct rng rng;
    rng_seed(&rng, 7);
    for (unsigned second = 1; second <= seconds; second++) {
        for (unsigned i = 0; i < a.per_second; i++) {
            count_request(s, &a, rule, &rng);
            if (b.per_second && i % (a.per_second / b.per_second) == 0) count_request(s, &b, rule, &rng);
        }
        for (unsigned i = pair_sketch_list(s, rule, pairs); i-- > 0;) {
            if (outcome.slots.count == 0) outcome.first_second = second;
            slot_list_add(&outcome.slots, pairs[i]->low);
            slot_list_add(&outcome.slots, pairs[i]->high);
        }
        pair_sketch_fade(s);
    }
    mem_free(s);
    return outcome;
}

static void assert_found(struct outcome outcome, const char *slots, unsigned second) {
    struct buf text = {0};
    slot_list_print(&outcome.slots, &text);
    assert_string_equal(buf_cstr(&text), slots);
    assert_true(outcome.first_second <= second);
    buf_deinit(&text);
}

static void test_fixed_keys_pair_and_new_keys_do_not(void **state) {
    for (unsigned rate = 10; rate <= 10000; rate *= 10)
        assert_found(run(&crossing, 20, (struct load){rate, 4, {9000, RANDOM, 5, 700}}, (struct load){0}),
                     "5,700,9000", 4);
}

static void test_a_burst_is_not_steady(void **state) {
    assert_found(run(&crossing, 2, (struct load){1000, 2, {1, 2}}, (struct load){0}), "", 0);
}

static void test_random_pairs_are_never_steady(void **state) {
    assert_found(run(&crossing, 20, (struct load){50000, 2, {RANDOM, RANDOM}}, (struct load){0}), "", 0);
}

static void test_a_hub_draws_no_random_slot(void **state) {
    for (unsigned rate = 5; rate <= 50000; rate *= 10) {
        const struct load hub = {rate, 2, {77, RANDOM}};
        assert_found(run(&crossing, rate > 500 ? 15 : 300, hub, (struct load){0}), "", 0);
        assert_found(run(&waiting, rate > 500 ? 15 : 300, hub, (struct load){0}), "", 0);
    }
}

static void test_a_rare_pair_is_found_among_random_ones(void **state) {
    assert_found(run(&crossing, 10, (struct load){20000, 2, {RANDOM, RANDOM}}, (struct load){100, 2, {3, 4}}),
                 "3,4", 4);
}

static void test_waiting_workers_are_found_at_once(void **state) {
    assert_found(run(&waiting, 1, (struct load){4, 3, {1, 2, 3}}, (struct load){0}), "1,2,3", 1);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_fixed_keys_pair_and_new_keys_do_not),
                                       cmocka_unit_test(test_a_burst_is_not_steady),
                                       cmocka_unit_test(test_random_pairs_are_never_steady),
                                       cmocka_unit_test(test_a_hub_draws_no_random_slot),
                                       cmocka_unit_test(test_a_rare_pair_is_found_among_random_ones),
                                       cmocka_unit_test(test_waiting_workers_are_found_at_once)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
