/* RATELIMIT and CL.THROTTLE. Each algorithm is compared with a model that keeps the whole history of a key,
 * and that finds every waiting time by trying one millisecond after another. */
#include "tests/unit/commands/command_fixture.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define START_MS  INT64_C(1800000000000)
#define STEPS     150
#define NOT_LIMIT "-WRONGTYPE Key does not hold a rate limit of this algorithm; use another key\n"

static struct command_fixture f;

static void set_time(int64_t ms) {
    keyspace_set_now(&f.keyspace, START_MS + ms);
}

static void start_clock(struct command_fixture *fixture) {
    set_time(0);
}

static const struct fixture_form usual = {&f, start_clock};

/* --- the model --- */

enum { FIXED, SLIDING, TOKEN, LEAKY, ALGORITHMS };
static const char *const names[] = {"FIXED-WINDOW", "SLIDING-WINDOW", "TOKEN-BUCKET", "LEAKY-BUCKET"};

struct model {
    int algorithm, limit, period_ms;
    int count;
    struct {
        int at_ms, cost;
        int window_ms; /* the start of its window */
    } allowed[STEPS];
};

/* The start of the window that a request at `now_ms` falls into. */
static int window_at(const struct model *m, int now_ms) {
    if (m->count == 0) return now_ms;
    int last_ms = m->allowed[m->count - 1].window_ms;
    if (now_ms < last_ms + m->period_ms) return last_ms;
    return m->algorithm == SLIDING && now_ms < last_ms + 2 * m->period_ms ? last_ms + m->period_ms : now_ms;
}

static int cost_in_window(const struct model *m, int start_ms) {
    int sum = 0;
    for (int i = 0; i < m->count; i++)
        if (m->allowed[i].window_ms == start_ms) sum += m->allowed[i].cost;
    return sum;
}

/* How much of the limit is in use, in units of 1 / period_ms of a request. A bucket leaks `limit` of them
 * per millisecond. */
static int in_use(const struct model *m, int now_ms) {
    int start_ms = window_at(m, now_ms), level = 0;
    if (m->algorithm == FIXED) return cost_in_window(m, start_ms) * m->period_ms;
    if (m->algorithm == SLIDING)
        return cost_in_window(m, start_ms) * m->period_ms +
               cost_in_window(m, start_ms - m->period_ms) * (start_ms + m->period_ms - now_ms);
    for (int i = 0; i < m->count; i++) {
        int until_ms = i + 1 < m->count ? m->allowed[i + 1].at_ms : now_ms;
        level += m->allowed[i].cost * m->period_ms - (until_ms - m->allowed[i].at_ms) * m->limit;
        if (level < 0) level = 0;
    }
    return level;
}

static int remaining(const struct model *m, int now_ms) {
    return (m->limit * m->period_ms - in_use(m, now_ms)) / m->period_ms;
}

/* Milliseconds until `cost` fits; INT32_MAX if it never will. */
static int wait_for(const struct model *m, int now_ms, int cost) {
    int wait_ms = 0;
    if (cost > m->limit) return INT32_MAX;
    while (remaining(m, now_ms + wait_ms) < cost)
        wait_ms++;
    return wait_ms;
}

static void charge(struct model *m, int now_ms, int cost) {
    m->allowed[m->count].at_ms = now_ms;
    m->allowed[m->count].cost = cost;
    m->allowed[m->count].window_ms = window_at(m, now_ms);
    m->count++;
}

static int seconds(int ms) {
    return ms == INT32_MAX ? -1 : (ms + 999) / 1000;
}

static void request(struct model *models, int count, int now_ms, int cost) {
    struct buf words = {0};
    const struct model *tightest = models;
    int retry_ms = 0, delay_ms = 0;
    for (const struct model *m = models; m < models + count; m++) {
        int wait_ms = wait_for(m, now_ms, cost);
        if (wait_ms > retry_ms || (wait_ms == retry_ms && remaining(m, now_ms) < remaining(tightest, now_ms)))
            tightest = m, retry_ms = wait_ms;
        int empty_ms = m->algorithm == LEAKY ? wait_for(m, now_ms, m->limit) : 0;
        if (empty_ms > delay_ms) delay_ms = empty_ms;
        buf_printf(&words, "k%d %s %d %d ", (int)(m - models), names[m->algorithm], m->limit, m->period_ms);
    }
    for (int i = 0; retry_ms == 0 && cost > 0 && i < count; i++)
        charge(&models[i], now_ms, cost);

    char reply[128];
    snprintf(reply, sizeof(reply), "*6\n:%d\n:%d\n:%d\n:%d\n:%d\n:%d\n", retry_ms == 0, tightest->limit,
             remaining(tightest, now_ms), seconds(retry_ms),
             seconds(wait_for(tightest, now_ms, tightest->limit)),
             retry_ms == 0           ? delay_ms
             : retry_ms == INT32_MAX ? -1
                                     : retry_ms);
    expect_reply(&f, reply, "RATELIMIT %d %sCOST %d", count, buf_cstr(&words), cost);
    buf_deinit(&words);
}

static void test_random_histories(void **state) {
    static const int bucket_limits[] = {1, 2, 4, 5, 8, 10, 16}; /* a token takes whole nanoseconds */
    struct rng rng = test_rng();
    for (int round = 0; round < 60; round++) {
        struct model models[3] = {0};
        int count = 1 + round / ALGORITHMS % 3, now_ms = 0;
        for (int i = 0; i < count; i++) {
            struct model *m = &models[i];
            m->algorithm = i ? (int)rng_below(&rng, ALGORITHMS) : round % ALGORITHMS;
            m->limit =
                m->algorithm >= TOKEN ? bucket_limits[rng_below(&rng, 7)] : 1 + (int)rng_below(&rng, 16);
            m->period_ms = 1 + (int)rng_below(&rng, round % 7 ? 60 : 1200);
        }
        fixture_run(&f, "DEL k0 k1 k2");
        for (int step = 0; step < STEPS; step++) {
            uint64_t longest_ms = (uint64_t)models[0].period_ms * (rng_below(&rng, 10) ? 1 : 12) / 5;
            now_ms += rng_below(&rng, 2) ? (int)rng_below(&rng, longest_ms + 2) : 0;
            set_time(now_ms);
            request(models, count, now_ms, (int)(rng_below(&rng, 3) ? 1 : rng_below(&rng, 7)));
        }
    }
}

/* --- examples --- */

static void test_throttle(void **state) {
    expect_reply(&f, "*5\n:0\n:16\n:15\n:-1\n:2\n", "CL.THROTTLE user 15 30 60");
    expect_told("set user", 1, "SET user 1800000002000000000 PXAT 1800000002000");
    expect_reply(&f, "*5\n:0\n:16\n:0\n:-1\n:32\n", "CL.THROTTLE user 15 30 60 15");
    forget_told();
    set_time(500);
    expect_reply(&f, "*5\n:1\n:16\n:0\n:2\n:32\n", "CL.THROTTLE user 15 30 60");
    expect_reply(&f, "*5\n:1\n:16\n:0\n:-1\n:32\n", "CL.THROTTLE user 15 30 60 17");
    expect_reply(&f, "*5\n:0\n:16\n:0\n:-1\n:32\n", "CL.THROTTLE user 15 30 60 0");
    expect_told("", 0, "");
    set_time(2000);
    expect_reply(&f, "*5\n:0\n:16\n:0\n:-1\n:32\n", "CL.THROTTLE user 15 30 60");
    expect_reply(&f, "*6\n:0\n:16\n:0\n:2\n:32\n:2000\n", "RATELIMIT 1 user TOKEN-BUCKET 16 32000");
    set_time(34001);
    expect_reply(&f, ":0\n", "EXISTS user");
}

static void test_all_or_nothing(void **state) {
    const char *both = "RATELIMIT 2 user FIXED-WINDOW 5 1000 tenant FIXED-WINDOW 3 60000 COST 2";
    expect_reply(&f, "*6\n:1\n:3\n:1\n:0\n:60\n:0\n", "%s", both);
    forget_told();
    expect_reply(&f, "*6\n:0\n:3\n:1\n:60\n:60\n:60000\n", "%s", both);
    fixture_run(&f, "SADD set a");
    forget_told();
    expect_reply(&f, WRONG_TYPE, "RATELIMIT 2 user FIXED-WINDOW 5 1000 set FIXED-WINDOW 3 60000");
    expect_told("", 0, "");
    expect_reply(&f, "$1\n2\n", "GET user");
}

static void test_other_data_is_kept(void **state) {
    fixture_run(&f, "SET counter 1");
    fixture_run(&f, "SET session abcdefghijklmnopqrstuvwx EX 100");
    for (int i = 0; i < ALGORITHMS; i++) {
        expect_reply(&f, NOT_LIMIT, "RATELIMIT 1 counter %s 5 1000", names[i]);
        expect_reply(&f, NOT_LIMIT, "RATELIMIT 1 session %s 5 1000", names[i]);
    }
    expect_reply(&f, NOT_LIMIT, "CL.THROTTLE counter 1 1 1");
    fixture_run(&f, "EXPIRE counter 100");
    expect_reply(&f, NOT_LIMIT, "RATELIMIT 1 counter TOKEN-BUCKET 5 1000");
    expect_reply(&f, "$1\n1\n", "GET counter");
}

static void test_extremes(void **state) {
    const char *most = "1000000000000";
    for (int i = 0; i < ALGORITHMS; i++) {
        set_time(0);
        assert_memory_equal(
            fixture_run(&f, "RATELIMIT 1 k%d %s %s %s COST %s", i, names[i], most, most, most),
            "*6\n:1\n:1000000000000\n:0\n", 24);
        set_time(-5000); /* a clock that is set back allows nothing more */
        assert_memory_equal(fixture_run(&f, "RATELIMIT 1 k%d %s %s %s", i, names[i], most, most), "*6\n:0\n",
                            6);
        assert_memory_equal(fixture_run(&f, "RATELIMIT 1 k%d %s 1 1", i, names[i]), "*6\n:0\n", 6);
    }
    expect_reply(&f, "*6\n:1\n:3\n:0\n:0\n:1\n:0\n", "RATELIMIT 1 thirds TOKEN-BUCKET 3 1000 COST 3");
    fixture_run(&f, "SET late 9223372036854775807 EX 100");
    assert_memory_equal(fixture_run(&f, "CL.THROTTLE late 0 1 1"), "*5\n:1\n", 6);
}

/* --- changes of the plan and of the clock --- */

#define DAY_MS 86400000

struct verdict {
    bool allowed;
    int64_t remaining, wait_ms;
};

static struct verdict ask(int algorithm, int limit, int period_ms, int cost) {
    const char *at = fixture_run(&f, "RATELIMIT 1 k%d %s %d %d COST %d", algorithm, names[algorithm], limit,
                                 period_ms, cost);
    int64_t numbers[6];
    for (int i = 0; i < 6; i++) {
        at = strchr(at, ':');
        assert_non_null(at);
        numbers[i] = strtoll(++at, NULL, 10);
    }
    return (struct verdict){numbers[0] != 0, numbers[2], numbers[5]};
}

/* Whatever came before, a wait is bounded by the present plan, and is neither too short nor too long. */
static void test_waits_follow_plan_and_clock(void **state) {
    static const int limits[] = {1, 5, 100, 1000}, periods_ms[] = {1000, 60000, DAY_MS};
    struct rng rng = test_rng();
    int64_t now_ms = 0;
    for (int round = 0; round < 2000; round++) {
        int algorithm = round % ALGORITHMS, limit = limits[rng_below(&rng, 4)];
        int period_ms = periods_ms[rng_below(&rng, 3)], cost = 1 + (int)rng_below(&rng, (uint64_t)limit);
        if (rng_below(&rng, 3) == 0) set_time(now_ms -= (int64_t)rng_below(&rng, DAY_MS));
        struct verdict v = ask(algorithm, limit, period_ms, cost);
        if (v.allowed) continue;
        assert_in_range(v.wait_ms, 1,
                        algorithm >= TOKEN     ? cost * (period_ms / limit)
                        : algorithm == SLIDING ? 2 * period_ms
                                               : period_ms);
        set_time(now_ms += v.wait_ms - 1);
        assert_false(ask(algorithm, limit, period_ms, cost).allowed);
        set_time(++now_ms);
        assert_true(ask(algorithm, limit, period_ms, cost).allowed);
    }
}

static void test_better_plan(void **state) {
    for (int i = 0; i < ALGORITHMS; i++) {
        set_time(0);
        assert_true(ask(i, 100, DAY_MS, 100).allowed);
        assert_int_equal(ask(i, 1000, 60000, 0).remaining, i < TOKEN ? 900 : 0);
        set_time(120000);
        assert_true(ask(i, 1000, 60000, 1000).allowed);
    }
}

/* The old plan's state would have expired after two seconds. */
static void test_worse_plan(void **state) {
    for (int i = 0; i < ALGORITHMS; i++) {
        int allowed = 0;
        set_time(0);
        assert_true(ask(i, 1000, 1000, 1000).allowed);
        for (int64_t ms = 0; ms < 10000; ms += 100) {
            set_time(ms);
            allowed += ask(i, 10, DAY_MS, 1).allowed;
        }
        assert_int_equal(allowed, i == SLIDING ? 0 : 10);
    }
}

static void test_refusal_stores_the_fitted_state_once(void **state) {
    fixture_run(&f, "CL.THROTTLE user 99 100 86400 100");
    forget_told();
    expect_reply(&f, "*5\n:1\n:10\n:0\n:6\n:60\n", "CL.THROTTLE user 9 10 60");
    expect_told("set user", 1, "SET user 1800000060000000000 PXAT 1800000060000");
    expect_reply(&f, "*5\n:1\n:10\n:0\n:6\n:60\n", "CL.THROTTLE user 9 10 60");
    expect_told("", 0, "");

    expect_reply(&f, "*6\n:0\n:1\n:0\n:1\n:1\n:1000\n",
                 "RATELIMIT 2 user TOKEN-BUCKET 1 1000 tenant FIXED-WINDOW 5 1000");
    expect_told("set user", 1, "SET user 1800000001000000000 PXAT 1800000001000");
}

static void test_bad_arguments(void **state) {
    expect_reply(&f, "-ERR numkeys must be an integer from 1 to 16\n", "RATELIMIT 17 k FIXED-WINDOW 1 1");
    expect_reply(&f, SYNTAX, "RATELIMIT 2 k FIXED-WINDOW 1 1");
    expect_reply(&f, SYNTAX, "RATELIMIT 1 k FIXED-WINDOW 1 1 COST");
    expect_reply(&f, "-ERR each limit needs its own key\n",
                 "RATELIMIT 2 k FIXED-WINDOW 1 1 k FIXED-WINDOW 1 1");
    expect_reply(&f, "-ERR the cost must be an integer from 0 to 1000000000000\n",
                 "RATELIMIT 1 k FIXED-WINDOW 1 1 COST -1");
    expect_reply(&f, "-ERR the count must be an integer from 1 to 1000000000000\n", "CL.THROTTLE k 1 0 1");
    expect_reply(&f, "-ERR the rate must be at most one token per nanosecond\n",
                 "RATELIMIT 1 k TOKEN-BUCKET 1000001 1");
    expect_reply(&f, "-ERR the period must be at most 31 years\n", "CL.THROTTLE k 1 1 1000000000000");
    expect_reply(&f, "-ERR the bucket must refill within 31 years\n", "CL.THROTTLE k 1000000000000 1 1000");
    expect_told("", 0, "");
}

int main(void) {
#define ONE(test) IN_FORM(test, usual)
    const struct CMUnitTest tests[] = {
        ONE(test_random_histories),   ONE(test_throttle),   ONE(test_all_or_nothing),
        ONE(test_other_data_is_kept), ONE(test_extremes),   ONE(test_waits_follow_plan_and_clock),
        ONE(test_better_plan),        ONE(test_worse_plan), ONE(test_refusal_stores_the_fitted_state_once),
        ONE(test_bad_arguments)};
    return cmocka_run_group_tests_name("commands/rate_limit", tests, NULL, NULL);
}
