/* What LATENCY DOCTOR says of samples that no server took. */
#include "server/observe/trace/latency.h"
#include "tests/unit/support/test.h"

static void report_of(int64_t first_s, int64_t second_s, struct buf *out) {
    struct latency_series s = {.event = "command", .next = 2, .count = 2, .max_ms = 20};
    struct latency latency = {.series = {&s}, .series_count = 1};
    s.samples[0] = (struct latency_sample){first_s, 10};
    s.samples[1] = (struct latency_sample){second_s, 20};
    latency_doctor(&latency, out);
}

static void no_period_runs_backwards(void **state) {
    struct buf text = {0};
    report_of(1000, 1030, &text);
    assert_non_null(strstr(buf_cstr(&text), "worst 20 ms, about every 30.0 s."));
    buf_clear(&text);
    report_of(5000, 1030, &text); /* the clock was set back */
    assert_non_null(strstr(buf_cstr(&text), "worst 20 ms.\n"));
    buf_deinit(&text);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(no_period_runs_backwards)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
