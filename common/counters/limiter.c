/* All arithmetic is in integers. Times are rounded up and remaining requests down, so a client that obeys a
 * reply is never refused. */
#include "common/counters/limiter.h"

static int64_t at_least_zero(int64_t n) {
    return n > 0 ? n : 0;
}

/* a * b / c, rounded down, for a result that fits. */
static int64_t scale(int64_t a, int64_t b, int64_t c) {
    int64_t product;
    if (!__builtin_mul_overflow(a, b, &product)) return product / c;
    return (int64_t)(__extension__(__int128) a * b / c);
}

static bool bring_forward(int64_t *time, int64_t latest) {
    if (*time <= latest) return false;
    *time = latest;
    return true;
}

bool limiter_fit_fixed_window(const struct limiter_request *r, struct fixed_window *w) {
    return bring_forward(&w->end_ms, r->now_ms + r->period_ms);
}

struct limiter_decision limiter_fixed_window(const struct limiter_request *r, struct fixed_window *w) {
    if (w->end_ms <= r->now_ms) *w = (struct fixed_window){0, r->now_ms + r->period_ms};
    int64_t left_ms = w->end_ms - r->now_ms;
    struct limiter_decision d = {.before = {at_least_zero(r->limit - w->count), w->count ? left_ms : 0}};
    if (r->cost > d.before.remaining) {
        d.retry_ms = r->cost > r->limit ? LIMITER_NEVER : left_ms;
        return d;
    }
    w->count += r->cost;
    d.after = (struct limiter_level){d.before.remaining - r->cost, left_ms};
    return d;
}

bool limiter_fit_sliding_window(const struct limiter_request *r, struct sliding_window *w,
                                int64_t *kept_until_ms) {
    bool has_moved = bring_forward(&w->start_ms, r->now_ms);
    int64_t needed_until_ms = w->start_ms + 2 * r->period_ms;
    if (!has_moved && needed_until_ms <= *kept_until_ms) return false;
    *kept_until_ms = needed_until_ms;
    return true;
}

static void slide(const struct limiter_request *r, struct sliding_window *w) {
    int64_t age_ms = r->now_ms - w->start_ms;
    if (w->current == 0 || age_ms >= 2 * r->period_ms)
        *w = (struct sliding_window){.start_ms = r->now_ms};
    else if (age_ms >= r->period_ms)
        *w = (struct sliding_window){.start_ms = w->start_ms + r->period_ms, .previous = w->current};
}

/* How long after the start of a window the `previous` window's count weighs at most `room`. */
static int64_t faded_after_ms(const struct limiter_request *r, int64_t previous, int64_t room) {
    return r->period_ms - scale(room, r->period_ms, previous);
}

struct limiter_decision limiter_sliding_window(const struct limiter_request *r, struct sliding_window *w) {
    slide(r, w);
    int64_t age_ms = r->now_ms - w->start_ms;
    int64_t weight = w->previous ? w->previous - scale(w->previous, age_ms, r->period_ms) : 0;
    int64_t periods = w->current ? 2 : w->previous ? 1 : 0;
    struct limiter_decision d = {
        .before = {at_least_zero(r->limit - w->current - weight), periods * r->period_ms - age_ms}};
    if (r->cost <= d.before.remaining) {
        w->current += r->cost;
        d.after = (struct limiter_level){d.before.remaining - r->cost, 2 * r->period_ms - age_ms};
    } else if (r->cost > r->limit) {
        d.retry_ms = LIMITER_NEVER;
    } else if (w->current + r->cost <= r->limit) {
        d.retry_ms = faded_after_ms(r, w->previous, r->limit - w->current - r->cost) - age_ms;
    } else {
        d.retry_ms = r->period_ms + faded_after_ms(r, w->current, r->limit - r->cost) - age_ms;
    }
    return d;
}

static int64_t ms_of(int64_t ns) {
    return ns / NS_PER_MS + (ns % NS_PER_MS != 0);
}

/* A bucket cannot be emptier than empty, apart from its debt. */
bool limiter_fit_bucket(const struct limiter_request *r, int64_t *full_ns) {
    return bring_forward(full_ns, r->now_ms * NS_PER_MS + r->limit * r->interval_ns * (1 + r->allows_debt));
}

struct limiter_decision limiter_bucket(const struct limiter_request *r, int64_t *full_ns) {
    int64_t now_ns = r->now_ms * NS_PER_MS, capacity_ns = r->limit * r->interval_ns;
    int64_t used_ns = at_least_zero(*full_ns - now_ns);
    struct limiter_decision d = {
        .before = {used_ns ? at_least_zero(capacity_ns - used_ns) / r->interval_ns : r->limit,
                   ms_of(used_ns)}};
    if (r->cost > d.before.remaining) {
        d.retry_ms =
            r->cost > r->limit ? LIMITER_NEVER : ms_of(used_ns - (r->limit - r->cost) * r->interval_ns);
        return d;
    }
    used_ns += r->cost * r->interval_ns;
    *full_ns = now_ns + used_ns;
    d.after = (struct limiter_level){d.before.remaining - r->cost, ms_of(used_ns)};
    return d;
}

bool limiter_bucket_is_valid(const struct limiter_request *r) {
    int64_t capacity_ns;
    return !__builtin_mul_overflow(r->limit, r->interval_ns, &capacity_ns) &&
           capacity_ns <= LIMITER_MAX * NS_PER_MS;
}

int64_t limiter_charge_sliding_window(const struct limiter_request *r, struct sliding_window *w) {
    slide(r, w);
    w->current = w->current + r->cost < LIMITER_MAX ? w->current + r->cost : LIMITER_MAX;
    return w->start_ms + 2 * r->period_ms;
}

void limiter_charge_bucket(const struct limiter_request *r, int64_t *full_ns) {
    int64_t now_ns = r->now_ms * NS_PER_MS, tokens = r->cost < 2 * r->limit ? r->cost : 2 * r->limit;
    *full_ns = now_ns + at_least_zero(*full_ns - now_ns) + tokens * r->interval_ns;
    limiter_fit_bucket(r, full_ns);
}
