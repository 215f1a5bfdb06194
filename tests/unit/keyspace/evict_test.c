/* Eviction: what each policy prefers, held against the order of all keys, and what candidates that were used,
 * deleted or emptied away meanwhile must not do. */
#include "server/keyspace/access.h"
#include "server/keyspace/background/evict.h"
#include "server/keyspace/database.h"
#include "server/keyspace/reaper.h"
#include "server/keyspace/request/keys.h"
#include "server/keyspace/walk.h"
#include "server/memory/budget/budget.h"
#include "tests/unit/support/engine.h"
#include "tests/unit/support/test.h"
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#define KEYS 2000

static struct engine e;

static int open_engine(void **state) {
    engine_init(&e);
    return 0;
}

static int close_engine(void **state) {
    engine_deinit(&e);
    return 0;
}

static struct entry *find(unsigned n) {
    char room[16];
    struct slice name = {room, (size_t)sprintf(room, "k%u", n)};
    struct database *db = keyspace_database(&e.keyspace, 0);
    return database_find(db, name, hash_slice(&e.keyspace.secret, name)).entry;
}

/* Key n of KEYS: used n seconds after the beginning, n uses, dies n minutes after tomorrow. */
static void fill(int policy, bool expiring) {
    e.keyspace.conf.maxmemory_policy = policy;
    e.keyspace.conf.maxmemory_samples = 5;
    e.keyspace.conf.lfu_decay_time = 0;
    int64_t begin = e.keyspace.now_ms;
    for (unsigned n = 0; n < KEYS; n++) {
        engine_runf(&e, "set k%u value", n);
        if (expiring) engine_runf(&e, "pexpireat k%u %lld", n, (long long)begin + 86400000 + n * 60000ll);
        if (policy & EVICT_LFU) access_set(&e.keyspace, find(n), -1, (int64_t)n * 255 / KEYS);
        engine_advance(&e, 1000);
    }
}

static bool is_there(unsigned n) {
    return find(n) != NULL;
}

/* Evicts a fifth of the keys; returns the mean number of those that went, from 0 to 1. */
static double evict_fifth(void) {
    size_t left = keyspace_count(&e.keyspace), wanted = left - KEYS / 5;
    e.keyspace.conf.maxmemory = 1;
    while (keyspace_count(&e.keyspace) > wanted)
        assert_int_equal(evict_make_room(&e.keyspace, 0, 1), EVICT_GOES_ON);
    double sum = 0;
    unsigned gone = 0;
    for (unsigned n = 0; n < KEYS; n++)
        if (!is_there(n)) {
            sum += n;
            gone++;
        }
    return sum / gone / KEYS;
}

/* The exact mean would be 0.1; five samples without a memory give 0.2 and more. */
static void test_prefers(void **state) {
    static const struct {
        int policy;
        bool expiring;
        double min, max;
    } cases[] = {
        {EVICT_ALLKEYS_LRU, false, 0, 0.175},    {EVICT_VOLATILE_LRU, true, 0, 0.175},
        {EVICT_ALLKEYS_LFU, false, 0, 0.175},    {EVICT_VOLATILE_LFU, true, 0, 0.175},
        {EVICT_ALLKEYS_MRU, false, 0.825, 1},    {EVICT_VOLATILE_MRU, true, 0.825, 1},
        {EVICT_VOLATILE_TTL, true, 0, 0.175},    {EVICT_ALLKEYS_RANDOM, false, 0.4, 0.6},
        {EVICT_VOLATILE_RANDOM, true, 0.4, 0.6},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        if (i > 0) open_engine(NULL);
        fill(cases[i].policy, cases[i].expiring);
        double mean = evict_fifth();
        print_message("policy %x: %.3f\n", (unsigned)cases[i].policy, mean);
        assert_true(mean >= cases[i].min && mean <= cases[i].max);
        if (i + 1 < sizeof(cases) / sizeof(*cases)) close_engine(NULL);
    }
}

/* Every other key shares one slot, and most of the rest have a slot of their own. */
static void test_a_hash_tag_changes_no_chance(void **state) {
    close_engine(NULL);
    engine_init_slotted(&e);
    e.keyspace.conf.maxmemory_policy = EVICT_ALLKEYS_LRU;
    for (unsigned n = 0; n < KEYS; n++) {
        engine_runf(&e, "set k%u value", n);
        engine_runf(&e, "set {tag}%u value", n);
        engine_advance(&e, 1000);
    }
    e.keyspace.conf.maxmemory = 1;
    while (keyspace_count(&e.keyspace) > 2 * KEYS * 4 / 5)
        assert_int_equal(evict_make_room(&e.keyspace, 0, 1), EVICT_GOES_ON);
    unsigned gone = 0, sum = 0;
    for (unsigned n = 0; n < KEYS; n++) {
        gone += !is_there(n);
        sum += is_there(n) ? 0 : n;
    }
    assert_in_range(gone, KEYS * 18 / 100, KEYS * 22 / 100);
    assert_true(sum <= 0.175 * gone * KEYS);
}

static void test_volatile_spares_the_others(void **state) {
    fill(EVICT_VOLATILE_LRU, false);
    e.keyspace.conf.maxmemory = 1;
    assert_int_equal(evict_make_room(&e.keyspace, 0, 100), EVICT_FAILED);
    assert_int_equal(keyspace_count(&e.keyspace), KEYS);
    e.keyspace.conf.maxmemory = 0;
    engine_run(&e, "expire k7 1000");
    e.keyspace.conf.maxmemory = 1;
    assert_int_equal(evict_make_room(&e.keyspace, 0, 1), EVICT_GOES_ON);
    assert_false(is_there(7));
    assert_int_equal(keyspace_count(&e.keyspace), KEYS - 1);
}

/* One key in ten thousand has a deadline: it is found all the same, and at once. */
static void find_rare(const int *policies, size_t count) {
    for (unsigned n = 0; n < 10 * KEYS; n++)
        engine_runf(&e, "mset k%u value l%u value", n, n);
    for (size_t i = 0; i < count; i++)
        for (unsigned n = 0; n < 10; n++) {
            e.keyspace.conf.maxmemory = 0;
            e.keyspace.conf.maxmemory_policy = policies[i];
            engine_runf(&e, "expire k%u 1000", n * KEYS);
            e.keyspace.conf.maxmemory = 1;
            assert_int_equal(evict_make_room(&e.keyspace, 0, 1), EVICT_GOES_ON);
            assert_false(is_there(n * KEYS));
            assert_int_equal(evict_make_room(&e.keyspace, 0, 1), EVICT_FAILED);
            e.keyspace.conf.maxmemory = 0;
            engine_runf(&e, "set k%u value", n * KEYS);
        }
}

static void test_any_number_of_samples_ends(void **state) {
    e.keyspace.conf.maxmemory_samples = INT_MAX;
    e.keyspace.conf.maxmemory_policy = EVICT_ALLKEYS_LRU;
    for (unsigned n = 0; n < 1000; n++)
        engine_runf(&e, "set k%u v", n);
    e.keyspace.conf.maxmemory = 1;
    while (evict_make_room(&e.keyspace, 0, 1) == EVICT_GOES_ON) {
    }
    assert_int_equal(keyspace_count(&e.keyspace), 0);
}

static void test_rare_candidates_are_found(void **state) {
    static const int policies[] = {EVICT_VOLATILE_LRU, EVICT_VOLATILE_TTL, EVICT_VOLATILE_RANDOM};
    e.keyspace.conf.maxmemory_samples = 5;
    find_rare(policies, 3);
    close_engine(NULL);
    engine_init_slotted(&e);
    e.keyspace.conf.maxmemory_samples = 5;
    find_rare(policies, 3);
}

/* Where many keys lost their deadlines, those that have one are hard to find: that is no reason to refuse
 * commands. */
static void find_among_persisted(void) {
    enum { PERSISTED = 60000 };
    e.keyspace.conf.maxmemory_samples = 5;
    e.keyspace.conf.maxmemory_policy = EVICT_VOLATILE_LRU;
    for (unsigned n = 0; n < PERSISTED; n++)
        engine_runf(&e, "set k%u v ex 1000", n);
    for (unsigned n = 1; n < PERSISTED; n++)
        engine_runf(&e, "persist k%u", n);
    e.keyspace.conf.maxmemory = 1;
    for (int i = 0; is_there(0); i++) {
        assert_int_equal(evict_make_room(&e.keyspace, 0, 1), EVICT_GOES_ON);
        assert_true(i < 100);
    }
    assert_int_equal(evict_make_room(&e.keyspace, 0, 1), EVICT_FAILED);
}

static void test_lost_deadlines_refuse_nothing(void **state) {
    find_among_persisted();
    close_engine(NULL);
    engine_init_slotted(&e);
    find_among_persisted();
}

/* Eviction that nobody waits for ends with the policy that allowed it. */
static void test_noeviction_ends_what_was_begun(void **state) {
    fill(EVICT_ALLKEYS_LRU, false);
    e.keyspace.conf.maxmemory = 1;
    evict_ask(&e.keyspace);
    assert_true(evict_step(&e.keyspace));
    size_t left = keyspace_count(&e.keyspace);
    assert_in_range(left, KEYS / 2, KEYS - 1);
    e.keyspace.conf.maxmemory_policy = EVICT_NONE;
    assert_false(evict_step(&e.keyspace));
    assert_int_equal(keyspace_count(&e.keyspace), left);
}

/* What is emptied is as good as free, before the reaper was there and while it is at work: nothing must be
 * evicted or refused for it. */
static void test_a_flushed_database_needs_no_room(void **state) {
    fill(EVICT_ALLKEYS_LRU, false);
    engine_run(&e, "select 1");
    for (unsigned n = 0; n < 10 * KEYS; n++)
        engine_runf(&e, "set other%u value", n);
    e.keyspace.conf.maxmemory = (uint64_t)e.account.used / 2;
    assert_true(budget_excess(e.keyspace.budget) > 0);
    engine_run(&e, "flushdb");
    for (bool done = false; !done; done = reaper_step(e.keyspace.reaper, 500))
        assert_int_equal(budget_excess(e.keyspace.budget), 0);
    assert_int_equal(budget_uncounted_bytes(e.keyspace.budget), 0);
}

static void test_exemptions_add_up_and_end(void **state) {
    size_t one = 0, other = 0;
    fill(EVICT_ALLKEYS_LRU, false);
    e.keyspace.conf.maxmemory = (uint64_t)e.account.used - budget_uncounted_bytes(e.keyspace.budget) - 1000;
    budget_book(e.keyspace.budget, ACCOUNT_BUFFERS, &one, 700);
    budget_book(e.keyspace.budget, ACCOUNT_BUFFERS, &other, 200);
    assert_int_equal(budget_excess(e.keyspace.budget), 100);
    budget_book(e.keyspace.budget, ACCOUNT_BUFFERS, &other, 400);
    assert_int_equal(budget_excess(e.keyspace.budget), 0);
    budget_book(e.keyspace.budget, ACCOUNT_BUFFERS, &one, 0);
    assert_int_equal(budget_excess(e.keyspace.budget), 600);
}

static void ignore_entry(void *owner, int db_index, const struct entry *entry) {}
static void ignore_end(void *owner, const char *aborted) {}

static void test_what_a_snapshot_keeps_needs_no_room(void **state) {
    const struct walk_sink sink = {.entry = ignore_entry, .end = ignore_end};
    int64_t empty = e.account.used;
    fill(EVICT_ALLKEYS_LRU, false);
    assert_true(walk_begin(&e.keyspace, &sink));
    e.keyspace.conf.maxmemory = (uint64_t)(empty + e.account.used) / 2;
    engine_run(&e, "flushall");
    for (bool more = true; more; more = walk_step(&e.keyspace, 10))
        assert_int_equal(budget_excess(e.keyspace.budget), 0);
    assert_int_equal(budget_excess(e.keyspace.budget), 0);
    while (!reaper_step(e.keyspace.reaper, 500)) {
    }
    assert_int_equal(budget_uncounted_bytes(e.keyspace.budget), 0);
}

/* What was used last is not taken for what was used first when the clock is set back. */
static void test_uses_survive_a_clock_that_is_set_back(void **state) {
    engine_run(&e, "set k1 value");
    engine_advance(&e, 3600000);
    engine_run(&e, "get k1");
    engine_advance(&e, -1800000);
    assert_int_equal(access_idle_ms(&e.keyspace, find(1)), 0);
    engine_advance(&e, 2400000);
    assert_int_equal(access_idle_ms(&e.keyspace, find(1)), 600000);
    e.keyspace.conf.maxmemory_policy = EVICT_ALLKEYS_LFU;
    access_set(&e.keyspace, find(1), -1, 100);
    engine_advance(&e, -1800000);
    assert_int_equal(access_frequency(&e.keyspace, find(1)), 100);
}

static void test_the_longest_idle_time_does_not_turn_into_none(void **state) {
    engine_run(&e, "set k1 value");
    access_set(&e.keyspace, find(1), INT64_MAX, -1);
    int64_t idle = access_idle_ms(&e.keyspace, find(1)), days = 20;
    engine_advance(&e, days * 86400000);
    assert_int_equal(access_idle_ms(&e.keyspace, find(1)), idle + days * 86400000);
}

/* How long memory is over the limit, now and in all. */
static void test_excess_is_timed(void **state) {
    struct keyspace_stats *stats = &e.keyspace.stats;
    engine_run(&e, "set k1 value");
    e.keyspace.conf.maxmemory_policy = EVICT_NONE;
    e.keyspace.conf.maxmemory = 1;
    assert_int_equal(evict_make_room(&e.keyspace, 0, 1), EVICT_FAILED);
    engine_advance(&e, 300);
    evict_make_room(&e.keyspace, 0, 1);
    assert_int_equal(evict_exceeded_ms(&e.keyspace), 300);
    assert_int_equal(stats->exceeded_ms, 0);
    e.keyspace.conf.maxmemory = 1 << 30;
    evict_make_room(&e.keyspace, 0, 1);
    engine_advance(&e, 300);
    assert_int_equal(evict_exceeded_ms(&e.keyspace), 0);
    assert_int_equal(stats->exceeded_ms, 300);
}

/* Candidates are remembered by name, which may mean nothing, or something else, when their turn comes. */
static void test_candidates_change(void **state) {
    fill(EVICT_ALLKEYS_LRU, false);
    e.keyspace.conf.maxmemory = 1;
    evict_make_room(&e.keyspace, 0, 1);
    for (unsigned n = 0; n < KEYS / 2; n++) /* whatever was a candidate has been used now */
        if (is_there(n)) access_set(&e.keyspace, find(n), 0, -1);
    for (int i = 0; i < 100; i++)
        evict_make_room(&e.keyspace, 0, 1);
    for (unsigned n = 0, gone = 0; n < KEYS / 2; n++) {
        gone += !is_there(n);
        assert_true(gone < 10);
    }
    key_flush_database(&e.keyspace, keyspace_database(&e.keyspace, 0));
    assert_int_equal(evict_make_room(&e.keyspace, 0, 10), EVICT_FAILED);
    e.keyspace.conf.maxmemory_policy = EVICT_ALLKEYS_LFU;
    e.keyspace.conf.maxmemory = 0;
    engine_run(&e, "set last v");
    e.keyspace.conf.maxmemory = 1;
    evict_make_room(&e.keyspace, 0, 1);
    assert_int_equal(keyspace_count(&e.keyspace), 0);
}

/* Each way of becoming evictable must be noticed in a place that the search has given up. */
static void test_blessed_keys_stay_and_hide_no_others(void **state) {
    static const int policies[] = {EVICT_ALLKEYS_LRU, EVICT_VOLATILE_TTL, EVICT_ALLKEYS_RANDOM,
                                   EVICT_VOLATILE_RANDOM};
    fill(EVICT_NONE, true);
    for (unsigned n = 0; n < KEYS; n++)
        engine_runf(&e, "bless set k%u no-evict", n);
    for (unsigned n = 0; n < KEYS / 2; n++) {
        unsigned calls = 0;
        e.keyspace.conf.maxmemory = 0;
        e.keyspace.conf.maxmemory_policy = policies[n * 8 / KEYS];
        engine_runf(&e, "set k%u replaced", n);
        engine_runf(&e, n % 2 ? "bless clear k%u no-evict" : "del k%u", n);
        engine_runf(&e, "set k%u new ex 1000", n);
        engine_runf(&e, "del k%u", KEYS - 1 - n);
        e.keyspace.conf.maxmemory = 1;
        while (evict_make_room(&e.keyspace, 0, 1) == EVICT_GOES_ON)
            assert_true(++calls < 100);
        assert_false(is_there(n));
        assert_int_equal(keyspace_count(&e.keyspace), KEYS - 2 * (n + 1));
    }
}

int main(void) {
#define ONE(test) cmocka_unit_test_setup_teardown(test, open_engine, close_engine)
    const struct CMUnitTest tests[] = {ONE(test_prefers),
                                       ONE(test_a_hash_tag_changes_no_chance),
                                       ONE(test_volatile_spares_the_others),
                                       ONE(test_any_number_of_samples_ends),
                                       ONE(test_rare_candidates_are_found),
                                       ONE(test_lost_deadlines_refuse_nothing),
                                       ONE(test_noeviction_ends_what_was_begun),
                                       ONE(test_a_flushed_database_needs_no_room),
                                       ONE(test_exemptions_add_up_and_end),
                                       ONE(test_what_a_snapshot_keeps_needs_no_room),
                                       ONE(test_uses_survive_a_clock_that_is_set_back),
                                       ONE(test_the_longest_idle_time_does_not_turn_into_none),
                                       ONE(test_excess_is_timed),
                                       ONE(test_blessed_keys_stay_and_hide_no_others),
                                       ONE(test_candidates_change)};
    return cmocka_run_group_tests_name("keyspace/evict", tests, NULL, NULL);
}
