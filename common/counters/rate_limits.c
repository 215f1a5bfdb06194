/* See rate_limits.h. Nothing here allocates or reads a clock. */
#include "common/counters/rate_limits.h"
#include "common/base/num.h"

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "a sliding window is stored as it lies in memory");
static_assert(RATE_STATE_BYTES_MAX >= NUM_INT64_CHARS_MAX, "an integer fits too");

#define WORDS_PER_LIMIT        4
#define SYNTAX_ERROR           "ERR syntax error"
#define RANGE_ERROR(name, min) "ERR " name " must be an integer from " #min " to 1000000000000"
static_assert(LIMITER_MAX == 1000000000000, "RANGE_ERROR names it");

/* --- state --- */

static bool is_count(int64_t n) {
    return n >= 0 && n <= LIMITER_MAX;
}

bool rate_state_from_number(struct rate_state *s, enum rate_algorithm algorithm, int64_t number,
                            int64_t deadline_ms) {
    *s = (struct rate_state){.deadline_ms = deadline_ms};
    if (deadline_ms <= 0 || algorithm == RATE_SLIDING_WINDOW) return false;
    if (algorithm == RATE_FIXED_WINDOW) {
        s->fixed = (struct fixed_window){number, deadline_ms};
        return is_count(number);
    }
    s->full_ns = number;
    return number > LIMITER_MAX; /* a time, not a counter */
}

bool rate_state_parse(struct rate_state *s, enum rate_algorithm algorithm, struct slice text,
                      int64_t deadline_ms) {
    struct sliding_window *w = &s->sliding;
    int64_t number;
    if (algorithm != RATE_SLIDING_WINDOW)
        return num_parse_int64(text.ptr, text.len, &number) &&
               rate_state_from_number(s, algorithm, number, deadline_ms);
    if (text.len != sizeof(*w)) return false;
    memcpy(w, text.ptr, sizeof(*w));
    s->deadline_ms = deadline_ms;
    return w->start_ms >= 0 && w->start_ms < deadline_ms && is_count(w->current) && is_count(w->previous);
}

struct slice rate_state_format(const struct rate_state *s, enum rate_algorithm algorithm,
                               char room[RATE_STATE_BYTES_MAX]) {
    if (algorithm == RATE_SLIDING_WINDOW)
        return (struct slice){memcpy(room, &s->sliding, sizeof(s->sliding)), sizeof(s->sliding)};
    return (struct slice){room,
                          num_format_int64(room, rate_is_bucket(algorithm) ? s->full_ns : s->fixed.count)};
}

/* The key of a bucket in debt outlives the refill, which tells debt from the state of a slower plan. */
static void set_bucket_deadline(const struct limiter_request *r, struct rate_state *s) {
    bool has_debt = s->full_ns - r->now_ms * NS_PER_MS > r->limit * r->interval_ns;
    s->deadline_ms = (s->full_ns + NS_PER_MS - 1) / NS_PER_MS + has_debt;
}

/* Debt reaches two bucketfuls ahead, and a third allows for clocks. More than that is from another plan. */
static bool is_in_debt(const struct limiter_request *r, const struct rate_state *s) {
    return s->deadline_ms == (s->full_ns - 1) / NS_PER_MS + 2 &&
           s->full_ns - r->now_ms * NS_PER_MS <= 3 * r->limit * r->interval_ns;
}

/* Adapts a stored state to a changed plan, or to a clock that is behind the one that stored it. */
static bool fit(const struct limiter_request *r, enum rate_algorithm algorithm, struct rate_state *s) {
    if (s->deadline_ms == 0) return false;
    if (algorithm == RATE_SLIDING_WINDOW) return limiter_fit_sliding_window(r, &s->sliding, &s->deadline_ms);
    if (algorithm == RATE_FIXED_WINDOW) {
        if (!limiter_fit_fixed_window(r, &s->fixed)) return false;
        s->deadline_ms = s->fixed.end_ms;
        return true;
    }
    struct limiter_request plan = *r;
    plan.allows_debt = r->allows_debt && is_in_debt(r, s);
    if (!limiter_fit_bucket(&plan, &s->full_ns)) return false;
    set_bucket_deadline(r, s);
    return true;
}

void rate_state_charge(struct rate_state *s, enum rate_algorithm algorithm, const struct limiter_request *r,
                       int64_t window_end_ms) {
    if (algorithm == RATE_FIXED_WINDOW && s->fixed.end_ms <= r->now_ms)
        *s = (struct rate_state){.fixed = {0, window_end_ms}, .deadline_ms = window_end_ms};
    fit(r, algorithm, s);
    if (algorithm == RATE_FIXED_WINDOW) {
        s->fixed.count = num_clamp(s->fixed.count + r->cost, 0, LIMITER_MAX);
    } else if (algorithm == RATE_SLIDING_WINDOW) {
        s->deadline_ms = limiter_charge_sliding_window(r, &s->sliding);
    } else {
        limiter_charge_bucket(r, &s->full_ns);
        set_bucket_deadline(r, s);
    }
}

/* --- the decision --- */

void rate_limit_decide(struct rate_limit *l, int64_t now_ms) {
    l->request.now_ms = now_ms;
    l->was_fitted = fit(&l->request, l->algorithm, &l->before);
    l->after = l->before;
    if (l->algorithm == RATE_FIXED_WINDOW)
        l->decision = limiter_fixed_window(&l->request, &l->after.fixed);
    else if (l->algorithm == RATE_SLIDING_WINDOW)
        l->decision = limiter_sliding_window(&l->request, &l->after.sliding);
    else
        l->decision = limiter_bucket(&l->request, &l->after.full_ns);
    l->after.deadline_ms = now_ms + l->decision.after.reset_ms;
}

static bool is_tighter(const struct limiter_decision *a, const struct limiter_decision *b) {
    if (a->retry_ms != b->retry_ms) return a->retry_ms > b->retry_ms;
    return a->before.remaining < b->before.remaining;
}

static int64_t seconds_of(int64_t ms) {
    return ms == LIMITER_NEVER ? -1 : ms / 1000 + (ms % 1000 != 0);
}

/* The reply describes the limit that refuses longest, or else has least left. */
bool rate_limits_reply(const struct rate_limits *all, struct resp_writer *reply) {
    const struct rate_limit *tightest = all->of;
    int64_t delay_ms = 0; /* until the earlier requests have left all leaky buckets */
    for (const struct rate_limit *l = all->of; l < all->of + all->count; l++) {
        if (is_tighter(&l->decision, &tightest->decision)) tightest = l;
        if (l->algorithm == RATE_LEAKY_BUCKET && l->decision.before.reset_ms > delay_ms)
            delay_ms = l->decision.before.reset_ms;
    }
    const struct limiter_decision *d = &tightest->decision;
    bool allowed = d->retry_ms == 0, charges = allowed && tightest->request.cost > 0;
    struct limiter_level level = charges ? d->after : d->before;
    if (!allowed) delay_ms = d->retry_ms == LIMITER_NEVER ? -1 : d->retry_ms;

    resp_array(reply, all->is_throttle ? 5 : 6);
    resp_int(reply, all->is_throttle ? !allowed : allowed);
    resp_int(reply, tightest->request.limit);
    resp_int(reply, level.remaining);
    resp_int(reply, all->is_throttle && allowed ? -1 : seconds_of(d->retry_ms));
    resp_int(reply, seconds_of(level.reset_ms));
    if (!all->is_throttle) resp_int(reply, delay_ms);
    return charges;
}

/* --- arguments --- */

static bool read_number(struct slice text, int64_t min, int64_t *out) {
    return num_parse_int64(text.ptr, text.len, out) && *out >= min && *out <= LIMITER_MAX;
}

/* Sets a bucket's rate to `tokens` per period. Its limit and period are known. */
static const char *set_rate(struct limiter_request *r, int64_t tokens) {
    if (r->period_ms > LIMITER_MAX) return "ERR the period must be at most 31 years";
    r->interval_ns = r->period_ms * NS_PER_MS / tokens;
    if (r->interval_ns == 0) return "ERR the rate must be at most one token per nanosecond";
    return limiter_bucket_is_valid(r) ? NULL : "ERR the bucket must refill within 31 years";
}

static bool read_algorithm(struct slice word, enum rate_algorithm *out) {
    if (slice_is(word, "fixed-window"))
        *out = RATE_FIXED_WINDOW;
    else if (slice_is(word, "sliding-window"))
        *out = RATE_SLIDING_WINDOW;
    else if (slice_is(word, "token-bucket"))
        *out = RATE_TOKEN_BUCKET;
    else if (slice_is(word, "leaky-bucket"))
        *out = RATE_LEAKY_BUCKET;
    else
        return false;
    return true;
}

static const char *read_limit(const struct slice *argv, int arg, int64_t cost, struct rate_limit *l) {
    struct limiter_request *r = &l->request;
    l->key_arg = arg;
    *r = (struct limiter_request){.cost = cost};
    for (int earlier = 2; earlier < arg; earlier += WORDS_PER_LIMIT)
        if (slice_eq(argv[earlier], argv[arg])) return "ERR each limit needs its own key";
    if (!read_algorithm(argv[arg + 1], &l->algorithm))
        return "ERR the algorithm must be FIXED-WINDOW, SLIDING-WINDOW, TOKEN-BUCKET or LEAKY-BUCKET";
    if (!read_number(argv[arg + 2], 1, &r->limit)) return RANGE_ERROR("the limit", 1);
    if (!read_number(argv[arg + 3], 1, &r->period_ms)) return RANGE_ERROR("the period", 1);
    return rate_is_bucket(l->algorithm) ? set_rate(r, r->limit) : NULL;
}

static const char *read_throttle(const struct slice *argv, int argc, struct rate_limit *l) {
    int64_t burst, tokens, seconds, cost = 1;
    if (argc > 6) return SYNTAX_ERROR;
    if (!read_number(argv[2], 0, &burst)) return RANGE_ERROR("max_burst", 0);
    if (!read_number(argv[3], 1, &tokens)) return RANGE_ERROR("the count", 1);
    if (!read_number(argv[4], 1, &seconds)) return RANGE_ERROR("the period", 1);
    if (argc == 6 && !read_number(argv[5], 0, &cost)) return RANGE_ERROR("the quantity", 0);
    l->key_arg = 1;
    l->algorithm = RATE_TOKEN_BUCKET;
    l->request = (struct limiter_request){.limit = burst + 1, .cost = cost, .period_ms = seconds * 1000};
    return set_rate(&l->request, tokens);
}

const char *rate_limits_parse(struct rate_limits *all, bool is_throttle, const struct slice *argv, int argc) {
    int64_t count, cost = 1;
    all->is_throttle = is_throttle;
    all->count = 1;
    if (is_throttle) return read_throttle(argv, argc, all->of);
    if (!read_number(argv[1], 1, &count) || count > RATE_LIMITS_MAX)
        return "ERR numkeys must be an integer from 1 to 16";
    all->count = (int)count;
    int end = 2 + all->count * WORDS_PER_LIMIT;
    bool has_cost = argc == end + 2 && slice_is(argv[end], "cost");
    if (!has_cost && argc != end) return SYNTAX_ERROR;
    if (has_cost && !read_number(argv[end + 1], 0, &cost)) return RANGE_ERROR("the cost", 0);
    const char *error = NULL;
    for (int i = 0; i < all->count && !error; i++)
        error = read_limit(argv, 2 + i * WORDS_PER_LIMIT, cost, &all->of[i]);
    return error;
}
