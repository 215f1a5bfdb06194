/* RATELIMIT and CL.THROTTLE, wherever their state is kept: in a server's keys, or in a proxy.
 *
 *      rate_limits_parse ─► each limit: load `before`, rate_limit_decide ─► rate_limits_reply ─► store
 *
 * As a string, a state is:
 *
 *      fixed window     the count, as an integer; the window ends with the key
 *      sliding window   struct sliding_window: three little-endian 64-bit integers
 *      buckets          nanoseconds since 1970, as an integer */
#ifndef TORC_COUNTERS_RATE_LIMITS_H
#define TORC_COUNTERS_RATE_LIMITS_H

#include "common/base/slice.h"
#include "common/counters/limiter.h"
#include "common/resp/resp_writer.h"

#define RATE_LIMITS_MAX      16
#define RATE_STATE_BYTES_MAX sizeof(struct sliding_window)
#define RATE_STATE_ERROR     "WRONGTYPE Key does not hold a rate limit of this algorithm; use another key"

enum rate_algorithm { RATE_FIXED_WINDOW, RATE_SLIDING_WINDOW, RATE_TOKEN_BUCKET, RATE_LEAKY_BUCKET };

/* All zero: there is no key. */
struct rate_state {
    union {
        struct sliding_window sliding;
        struct fixed_window fixed;
        int64_t full_ns;
    };
    int64_t deadline_ms; /* of its key */
};

struct rate_limit {
    int key_arg;
    enum rate_algorithm algorithm;
    struct limiter_request request;
    struct limiter_decision decision;
    struct rate_state before, after; /* without and with the request's cost */
    bool was_fitted;                 /* `before` differs from what is stored */
};

struct rate_limits {
    bool is_throttle; /* the command is CL.THROTTLE */
    int count;
    struct rate_limit of[RATE_LIMITS_MAX];
};

static inline bool rate_is_bucket(enum rate_algorithm algorithm) {
    return algorithm >= RATE_TOKEN_BUCKET;
}

/* Returns the error, or NULL. The command's arity has been checked. */
const char *rate_limits_parse(struct rate_limits *all, bool is_throttle, const struct slice *argv, int argc);
void rate_limit_decide(struct rate_limit *l, int64_t now_ms);
/* Returns whether the request counts. It does against all limits or none. */
bool rate_limits_reply(const struct rate_limits *all, struct resp_writer *reply);

/* These return false if the value is no state of the algorithm. A key without a deadline (0 or less) is the
 * application's own data, which must not be overwritten. */
bool rate_state_from_number(struct rate_state *s, enum rate_algorithm algorithm, int64_t number,
                            int64_t deadline_ms);
bool rate_state_parse(struct rate_state *s, enum rate_algorithm algorithm, struct slice text,
                      int64_t deadline_ms);
struct slice rate_state_format(const struct rate_state *s, enum rate_algorithm algorithm,
                               char room[RATE_STATE_BYTES_MAX]);
/* Counts a cost that was admitted elsewhere, even beyond the limit. A fixed window that this opens ends at
 * `window_end_ms`, or after a period if that is sooner. */
void rate_state_charge(struct rate_state *s, enum rate_algorithm algorithm, const struct limiter_request *r,
                       int64_t window_end_ms);

#endif
