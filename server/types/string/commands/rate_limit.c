/* RATELIMIT, and CL.THROTTLE of the redis-cell module.
 *
 *      each limit: read its key ─► fit ─► decide ─► all allow? ─► yes: store every key
 *                                                                 no:  store those that the fit has changed
 *
 * A limit's state is a string that expires when the limit is whole again, and the journal gets it as a SET.
 * So files, replicas, slot moves and transactions across shards know nothing of rate limits.
 *
 *      fixed window     the count, as an integer; the window ends with the key
 *      sliding window   struct sliding_window: three little-endian 64-bit integers
 *      buckets          nanoseconds since 1970, as an integer */
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "server/ds/limiter.h"
#include "server/types/string/commands/string_common.h"

_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "a sliding window is stored as it lies in memory");

#define LIMITS_MAX      16
#define WORDS_PER_LIMIT 4

enum algorithm { FIXED_WINDOW, SLIDING_WINDOW, TOKEN_BUCKET, LEAKY_BUCKET };

struct state {
    union {
        struct fixed_window fixed;
        struct sliding_window sliding;
        int64_t full_ns;
    };
    int64_t deadline_ms; /* of its key */
};

struct limit {
    int key_arg;
    enum algorithm algorithm;
    struct limiter_request request;
    struct limiter_decision decision;
    struct state before, after; /* without and with the request's cost */
    bool was_fitted;            /* `before` differs from what is stored */
};

static bool fail(struct call *call, const char *error) {
    resp_error(call->reply, error);
    return false;
}

static bool is_count(int64_t n) {
    return n >= 0 && n <= LIMITER_MAX;
}

/* --- state --- */

static bool load_sliding_window(const struct entry *e, struct sliding_window *w) {
    if (entry_encoding(e) == ENC_INT || string_len(e) != sizeof(*w)) return false;
    string_read(e, (char *)w);
    return w->start_ms >= 0 && w->start_ms < entry_deadline(e) && is_count(w->current) &&
           is_count(w->previous);
}

/* A key without a deadline is the application's own data, which must not be overwritten. */
static bool load(const struct entry *e, enum algorithm algorithm, struct state *s) {
    *s = (struct state){.sliding = {0}};
    if (e == NULL) return true;
    s->deadline_ms = entry_deadline(e);
    if (s->deadline_ms == ENTRY_NO_DEADLINE) return false;
    switch (algorithm) {
    case FIXED_WINDOW:
        s->fixed.end_ms = s->deadline_ms;
        return string_int64(e, &s->fixed.count) && is_count(s->fixed.count);
    case SLIDING_WINDOW: return load_sliding_window(e, &s->sliding);
    case TOKEN_BUCKET:
    case LEAKY_BUCKET: break;
    }
    return string_int64(e, &s->full_ns) && s->full_ns > LIMITER_MAX; /* a time, not a counter */
}

/* Adapts a stored state to a changed plan, or to a clock that is behind the one that stored it. */
static bool fit(const struct limiter_request *r, enum algorithm algorithm, struct state *s) {
    switch (algorithm) {
    case FIXED_WINDOW:
        if (!limiter_fit_fixed_window(r, &s->fixed)) return false;
        s->deadline_ms = s->fixed.end_ms;
        return true;
    case SLIDING_WINDOW: return limiter_fit_sliding_window(r, &s->sliding, &s->deadline_ms);
    case TOKEN_BUCKET:
    case LEAKY_BUCKET: break;
    }
    if (!limiter_fit_bucket(r, &s->full_ns)) return false;
    s->deadline_ms = (s->full_ns + NS_PER_MS - 1) / NS_PER_MS;
    return true;
}

/* Leaves the key open in `ref`. */
static bool decide(struct call *call, struct limit *l, struct key_ref *ref) {
    if (!key_open_typed(call, l->key_arg, VALUE_STRING, ref)) return false;
    if (!load(key_entry(ref), l->algorithm, &l->before))
        return fail(call, "WRONGTYPE Key does not hold a rate limit of this algorithm; use another key");
    l->was_fitted = key_entry(ref) && fit(&l->request, l->algorithm, &l->before);
    l->after = l->before;
    l->decision = l->algorithm == FIXED_WINDOW     ? limiter_fixed_window(&l->request, &l->after.fixed)
                  : l->algorithm == SLIDING_WINDOW ? limiter_sliding_window(&l->request, &l->after.sliding)
                                                   : limiter_bucket(&l->request, &l->after.full_ns);
    l->after.deadline_ms = call->now_ms + l->decision.after.reset_ms;
    return true;
}

static void store(struct call *call, enum algorithm algorithm, const struct state *s, struct key_ref *ref) {
    struct entry *e = key_entry(ref);
    struct slice bytes = {(const char *)&s->sliding, sizeof(s->sliding)};
    bool is_number = algorithm != SLIDING_WINDOW;
    int64_t number = algorithm == FIXED_WINDOW ? s->fixed.count : s->full_ns;
    int64_t deadline_ms = s->deadline_ms;
    if (e == NULL) {
        key_store(call, ref,
                  is_number ? string_create_int(ref->name, number, deadline_ms)
                            : string_create_bytes(ref->name, bytes, deadline_ms));
    } else {
        key_moved(ref, is_number ? string_assign_int(e, number) : string_assign_bytes(e, bytes));
        if (entry_deadline(key_entry(ref)) != deadline_ms) key_set_deadline(call, ref, deadline_ms);
    }
    key_changed(call, ref, NOTIFY_STRING, "set");

    if (!call->keyspace->unit.journaled) return;
    char digits[NUM_INT64_CHARS_MAX];
    if (is_number) bytes = (struct slice){digits, num_format_int64(digits, number)};
    string_journal_set(call, ref->name, bytes, deadline_ms);
}

/* --- both commands --- */

struct outcome {
    bool allowed;
    int64_t limit; /* this and `level` are of the limit that refuses longest, or else has least left */
    struct limiter_level level;
    int64_t retry_ms;
    int64_t delay_ms; /* until the earlier requests have left all leaky buckets */
};

static bool is_tighter(const struct limiter_decision *a, const struct limiter_decision *b) {
    if (a->retry_ms != b->retry_ms) return a->retry_ms > b->retry_ms;
    return a->before.remaining < b->before.remaining;
}

/* Charges all limits or none. False: an error was replied. */
static bool apply(struct call *call, struct limit *limits, int count, struct outcome *out) {
    struct key_ref ref;
    const struct limit *tightest = limits;
    int64_t delay_ms = 0;
    for (struct limit *l = limits; l < limits + count; l++) {
        if (!decide(call, l, &ref)) return false;
        if (is_tighter(&l->decision, &tightest->decision)) tightest = l;
        if (l->algorithm == LEAKY_BUCKET && l->decision.before.reset_ms > delay_ms)
            delay_ms = l->decision.before.reset_ms;
    }
    const struct limiter_decision *d = &tightest->decision;
    bool charges = d->retry_ms == 0 && tightest->request.cost > 0;
    *out = (struct outcome){d->retry_ms == 0, tightest->request.limit, charges ? d->after : d->before,
                            d->retry_ms, delay_ms};

    for (const struct limit *l = limits; l < limits + count; l++) {
        if (!charges && !l->was_fitted) continue;
        if (count > 1) key_open(call, l->key_arg, &ref);
        store(call, l->algorithm, charges ? &l->after : &l->before, &ref);
    }
    return true;
}

static int64_t seconds_of(int64_t ms) {
    return ms == LIMITER_NEVER ? -1 : ms / 1000 + (ms % 1000 != 0);
}

static bool read_number(struct call *call, int arg, const char *name, int64_t min, int64_t *out) {
    struct slice text = call->argv[arg];
    if (num_parse_int64(text.ptr, text.len, out) && *out >= min && *out <= LIMITER_MAX) return true;
    resp_errorf(call->reply, "ERR %s must be an integer from %lld to %lld", name, (long long)min,
                (long long)LIMITER_MAX);
    return false;
}

/* Sets a bucket's rate to `tokens` per period. Its limit and period are known. */
static bool set_rate(struct call *call, struct limiter_request *r, int64_t tokens) {
    int64_t capacity_ns;
    if (r->period_ms > LIMITER_MAX) return fail(call, "ERR the period must be at most 31 years");
    r->interval_ns = r->period_ms * NS_PER_MS / tokens;
    if (r->interval_ns == 0) return fail(call, "ERR the rate must be at most one token per nanosecond");
    if (__builtin_mul_overflow(r->limit, r->interval_ns, &capacity_ns) ||
        capacity_ns > LIMITER_MAX * NS_PER_MS)
        return fail(call, "ERR the bucket must refill within 31 years");
    return true;
}

/* --- RATELIMIT --- */

static bool read_algorithm(struct call *call, struct slice word, enum algorithm *out) {
    if (slice_is(word, "fixed-window"))
        *out = FIXED_WINDOW;
    else if (slice_is(word, "sliding-window"))
        *out = SLIDING_WINDOW;
    else if (slice_is(word, "token-bucket"))
        *out = TOKEN_BUCKET;
    else if (slice_is(word, "leaky-bucket"))
        *out = LEAKY_BUCKET;
    else
        return fail(call,
                    "ERR the algorithm must be FIXED-WINDOW, SLIDING-WINDOW, TOKEN-BUCKET or LEAKY-BUCKET");
    return true;
}

static bool read_limit(struct call *call, int arg, int64_t cost, struct limit *l) {
    struct limiter_request *r = &l->request;
    l->key_arg = arg;
    *r = (struct limiter_request){.cost = cost, .now_ms = call->now_ms};
    for (int earlier = 2; earlier < arg; earlier += WORDS_PER_LIMIT)
        if (slice_eq(call->argv[earlier], call->argv[arg]))
            return fail(call, "ERR each limit needs its own key");
    if (!read_algorithm(call, call->argv[arg + 1], &l->algorithm) ||
        !read_number(call, arg + 2, "the limit", 1, &r->limit) ||
        !read_number(call, arg + 3, "the period", 1, &r->period_ms))
        return false;
    return l->algorithm == FIXED_WINDOW || l->algorithm == SLIDING_WINDOW || set_rate(call, r, r->limit);
}

static bool read_limits(struct call *call, struct limit *limits, int64_t *count) {
    int64_t cost = 1;
    if (!call_int64_range(call, 1, 1, LIMITS_MAX, count, "ERR numkeys must be an integer from 1 to 16"))
        return false;
    int end = 2 + (int)*count * WORDS_PER_LIMIT;
    bool has_cost = call->argc == end + 2 && slice_is(call->argv[end], "cost");
    if (!has_cost && call->argc != end) return fail(call, ERR_SYNTAX);
    if (has_cost && !read_number(call, end + 1, "the cost", 0, &cost)) return false;
    for (int i = 0; i < *count; i++)
        if (!read_limit(call, 2 + i * WORDS_PER_LIMIT, cost, &limits[i])) return false;
    return true;
}

static void cmd_ratelimit(struct call *call) {
    struct limit limits[LIMITS_MAX];
    struct outcome o;
    int64_t count;
    if (!read_limits(call, limits, &count) || !apply(call, limits, (int)count, &o)) return;

    resp_array(call->reply, 6);
    resp_int(call->reply, o.allowed);
    resp_int(call->reply, o.limit);
    resp_int(call->reply, o.level.remaining);
    resp_int(call->reply, seconds_of(o.retry_ms));
    resp_int(call->reply, seconds_of(o.level.reset_ms));
    resp_int(call->reply, o.allowed ? o.delay_ms : o.retry_ms == LIMITER_NEVER ? -1 : o.retry_ms);
}

/* --- CL.THROTTLE --- */

static bool read_throttle(struct call *call, struct limiter_request *r) {
    int64_t burst, tokens, seconds;
    if (call->argc > 6) return fail(call, ERR_SYNTAX);
    if (!read_number(call, 2, "max_burst", 0, &burst) || !read_number(call, 3, "the count", 1, &tokens) ||
        !read_number(call, 4, "the period", 1, &seconds))
        return false;
    *r = (struct limiter_request){
        .limit = burst + 1, .cost = 1, .now_ms = call->now_ms, .period_ms = seconds * 1000};
    return (call->argc == 5 || read_number(call, 5, "the quantity", 0, &r->cost)) &&
           set_rate(call, r, tokens);
}

static void cmd_cl_throttle(struct call *call) {
    struct limit limit = {.key_arg = 1, .algorithm = TOKEN_BUCKET};
    struct outcome o;
    if (!read_throttle(call, &limit.request) || !apply(call, &limit, 1, &o)) return;

    resp_array(call->reply, 5);
    resp_int(call->reply, !o.allowed);
    resp_int(call->reply, o.limit);
    resp_int(call->reply, o.level.remaining);
    resp_int(call->reply, o.allowed ? -1 : seconds_of(o.retry_ms));
    resp_int(call->reply, seconds_of(o.level.reset_ms));
}

const struct command_binding rate_limit_bindings[] = {
    {CMD_CL_THROTTLE, cmd_cl_throttle},
    {CMD_RATELIMIT, cmd_ratelimit},
    COMMAND_BINDINGS_END,
};
