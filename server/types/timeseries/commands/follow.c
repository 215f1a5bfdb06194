/* TS.READ. When its time is up, it replies the samples that there are. That is a retry, a millisecond before
 * the timeout of the wait, so it passes the same checks as any other read. */
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "server/keyspace/request/block.h"
#include "server/types/timeseries/commands/arguments.h"

#define FIRST_OPTION 3
#define WORDS_MAX    8

struct request {
    uint64_t from; /* `$` may lie behind the greatest time */
    int64_t timeout_ms, min_count, max_count;
};

static bool parse_options(struct call *call, struct request *r) {
    int block = ts_find_word(call, FIRST_OPTION, "block"),
        max = ts_find_word(call, FIRST_OPTION, "max_count");
    if (call->argc != FIRST_OPTION + (block ? 3 : 0) + (max ? 2 : 0)) return call_fail_arity(call);
    if (block && !ts_parse_natural(call, block + 1, &r->timeout_ms))
        return call_fail(call, "TSDB: BLOCK milliseconds must be a non-negative integer");
    if (block && (!ts_parse_natural(call, block + 2, &r->min_count) || r->min_count == 0))
        return call_fail(call, "TSDB: BLOCK min_count must be a positive integer");
    if (max && (!ts_parse_natural(call, max + 1, &r->max_count) || r->max_count == 0))
        return call_fail(call, "TSDB: MAX_COUNT must be a positive integer");
    return r->min_count <= r->max_count || call_fail(call, "TSDB: BLOCK min_count must be <= MAX_COUNT");
}

static bool parse_start(struct call *call, const struct series *s, struct request *r) {
    struct slice word = call->argv[2];
    if (slice_is(word, "+") || slice_is(word, "$")) {
        r->from = s && s->chunk_count ? (uint64_t)s->last.time + slice_is(word, "$") : 0;
        return true;
    }
    return slice_is(word, "-") ||
           (num_parse_uint64(word.ptr, word.len, &r->from) && r->from <= (uint64_t)INT64_MAX + 1) ||
           call_fail(call, "TSDB: invalid timestamp");
}

static bool has_any(const struct series *s, const struct request *r) {
    return s && s->chunk_count && r->from <= (uint64_t)s->last.time;
}

static bool has_enough(const struct series *s, const struct request *r) {
    if (!has_any(s, r)) return r->min_count == 0;
    if (r->min_count <= 1) return true;
    int64_t from = num_clamp((int64_t)r->from, series_oldest_time(s), INT64_MAX);
    size_t at = series_chunk_at(s, from);
    int64_t count = -(int64_t)ts_chunk_cut(s->chunks[at], from).count;
    for (; at < s->chunk_count && count < r->min_count; at++)
        count += s->chunks[at]->count;
    return count >= r->min_count;
}

static int64_t last_try_ms(const struct call *call, const struct request *r) {
    int64_t end_ms = call->flags & CALL_AGAIN ? call->session->wait->blocked->timeout_ms
                     : r->timeout_ms          ? ts_time_plus(call->now_ms + 1, r->timeout_ms)
                                              : INT64_MAX;
    return end_ms == INT64_MAX ? end_ms : end_ms - 1;
}

static void reply_nothing(void *owner, struct session *s) {
    resp_array(&s->reply, 0);
}

static void wait_for_samples(struct call *call, const struct request *r) {
    struct slice words[WORDS_MAX];
    char digits[NUM_INT64_CHARS_MAX];
    int64_t retry_ms = last_try_ms(call, r);
    memcpy(words, call->argv, (size_t)call->argc * sizeof(*words));
    words[2] = (struct slice){digits, num_format_uint64(digits, r->from)};
    call_block(call,
               &(struct block){VALUE_TIMESERIES, .keys = &call->argv[1], .key_count = 1,
                               .until_ms = ts_time_plus(retry_ms, 1), .retry_ms = retry_ms, .when_gone = true,
                               .argv = words, .argc = call->argc, .timed_out = reply_nothing});
}

static void reply_samples(struct call *call, const struct series *s, const struct request *r) {
    struct ts_range range = {
        .shape.limit = (uint64_t)r->max_count, .from = (int64_t)r->from, .to = INT64_MAX};
    struct ts_rows rows = {.reply = call->reply};
    struct resp_deferred count = resp_deferred(call->reply);
    if (has_any(s, r)) series_range(s, &range, NULL, &rows);
    resp_deferred_fill(call->reply, count, RESP_ARRAY, rows.count);
}

static void cmd_ts_read(struct call *call) {
    struct request r = {.max_count = INT64_MAX};
    const struct entry *e = key_read(call, 1, KEY_TOUCH);
    const struct series *s = e && entry_type(e) == VALUE_TIMESERIES ? series_of(e) : NULL;
    if (!parse_options(call, &r) || !parse_start(call, s, &r)) return;

    bool is_over = call->flags & CALL_AGAIN && (e == NULL || call->now_ms >= last_try_ms(call, &r));
    if (e && s == NULL)
        resp_error(call->reply, ERR_WRONG_TYPE);
    else if (is_over || has_enough(s, &r))
        reply_samples(call, s, &r);
    else if (call->flags & (CALL_IN_EXEC | CALL_REPLAYED))
        resp_error(call->reply, "TSDB: BLOCK is not allowed here: transactions and scripts cannot wait");
    else
        wait_for_samples(call, &r);
}

const struct command_binding ts_follow_bindings[] = {{CMD_TS_READ, cmd_ts_read}, COMMAND_BINDINGS_END};
