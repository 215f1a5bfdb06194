/* The arithmetic of rate limits. Each function decides one request from a limit's state and the time, and
 * returns the state that follows if the request is allowed.
 *
 * A state does not say under which limit and period it was made, or by whose clock. So before a decision it
 * is fitted to the request: whatever lies further ahead than the request's own period allows is brought
 * forward. The fit functions return true if they have changed the state. It must then be stored even if the
 * request is refused, or each retry would begin the same wait again. */
#ifndef TORC_COUNTERS_LIMITER_H
#define TORC_COUNTERS_LIMITER_H

#include <stdint.h>

/* Limits, costs and periods in milliseconds (31 years) are at most this, so that nothing overflows. */
#define LIMITER_MAX   INT64_C(1000000000000)
#define LIMITER_NEVER INT64_MAX /* as `retry_ms`: the cost exceeds the limit */
#define NS_PER_MS     1000000

struct limiter_request {
    int64_t limit, cost, now_ms;
    int64_t period_ms;   /* for windows */
    int64_t interval_ns; /* for buckets: the time per token; limit times this is at most LIMITER_MAX ms */
    bool
        allows_debt; /* a bucket may owe as many tokens as it holds, because proxies have admitted too much */
};

/* What a limit allows at one moment. */
struct limiter_level {
    int64_t remaining;
    int64_t reset_ms; /* until the whole limit is available; the state is needed no longer */
};

struct limiter_decision {
    int64_t retry_ms;                   /* until this request would be allowed; 0: it is allowed */
    struct limiter_level before, after; /* `after` only if it is allowed */
};

/* A window opens with its first request. All zero: none is open. */
struct fixed_window {
    int64_t count, end_ms;
};
bool limiter_fit_fixed_window(const struct limiter_request *r, struct fixed_window *w);
struct limiter_decision limiter_fixed_window(const struct limiter_request *r, struct fixed_window *w);

/* Counts of two adjacent windows. The previous one counts with the part of it that lies within the last
 * period. All zero: no requests yet. */
struct sliding_window {
    int64_t start_ms, current, previous;
};
/* `kept_until_ms` is the end of the stored state's life, which a longer period extends. */
bool limiter_fit_sliding_window(const struct limiter_request *r, struct sliding_window *w,
                                int64_t *kept_until_ms);
struct limiter_decision limiter_sliding_window(const struct limiter_request *r, struct sliding_window *w);

/* The generic cell rate algorithm (GCRA). Its state is the time at which a token bucket is full again, which
 * is also the time at which a leaky bucket is empty. 0: no requests yet. */
bool limiter_fit_bucket(const struct limiter_request *r, int64_t *full_ns);
struct limiter_decision limiter_bucket(const struct limiter_request *r, int64_t *full_ns);
/* Whether its limit and interval, which are positive, are within the range. */
bool limiter_bucket_is_valid(const struct limiter_request *r);

/* These count the cost in a fitted state without a decision. The first returns the end of its life. */
int64_t limiter_charge_sliding_window(const struct limiter_request *r, struct sliding_window *w);
void limiter_charge_bucket(const struct limiter_request *r, int64_t *full_ns);

#endif
