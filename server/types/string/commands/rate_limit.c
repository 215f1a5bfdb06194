/* RATELIMIT, and CL.THROTTLE of the redis-cell module.
 *
 *      each limit: read its key ─► fit ─► decide ─► all allow? ─► yes: store every key
 *                                                                 no:  store those that the fit has changed
 *
 * A limit's state is a string that expires when the limit is whole again, and the journal gets it as a SET.
 * So files, replicas, slot moves and transactions across shards know nothing of rate limits. */
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "common/counters/rate_limits.h"
#include "server/types/string/commands/string_common.h"

static bool load(const struct entry *e, enum rate_algorithm algorithm, struct rate_state *s) {
    char bytes[sizeof(s->sliding)];
    int64_t number;
    *s = (struct rate_state){0};
    if (e == NULL) return true;
    if (algorithm != RATE_SLIDING_WINDOW)
        return string_int64(e, &number) && rate_state_from_number(s, algorithm, number, entry_deadline(e));
    if (entry_encoding(e) == ENC_INT || string_len(e) != sizeof(bytes)) return false;
    string_read(e, bytes);
    return rate_state_parse(s, algorithm, (struct slice){bytes, sizeof(bytes)}, entry_deadline(e));
}

static void store(struct call *call, enum rate_algorithm algorithm, const struct rate_state *s,
                  struct key_ref *ref) {
    struct entry *e = key_entry(ref);
    struct slice bytes = {(const char *)&s->sliding, sizeof(s->sliding)};
    bool is_number = algorithm != RATE_SLIDING_WINDOW;
    int64_t number = algorithm == RATE_FIXED_WINDOW ? s->fixed.count : s->full_ns;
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

static void cmd_ratelimit(struct call *call) {
    struct rate_limits all;
    struct key_ref ref;
    const char *error = rate_limits_parse(&all, call->spec->id == CMD_CL_THROTTLE, call->argv, call->argc);
    if (error) {
        resp_error(call->reply, error);
        return;
    }
    for (struct rate_limit *l = all.of; l < all.of + all.count; l++) {
        if (!key_open_typed(call, l->key_arg, VALUE_STRING, &ref)) return;
        if (!load(key_entry(&ref), l->algorithm, &l->before)) {
            resp_error(call->reply, RATE_STATE_ERROR);
            return;
        }
        rate_limit_decide(l, call->now_ms);
    }

    bool charges = rate_limits_reply(&all, call->reply);
    for (const struct rate_limit *l = all.of; l < all.of + all.count; l++) {
        if (!charges && !l->was_fitted) continue;
        if (all.count > 1) key_open(call, l->key_arg, &ref);
        store(call, l->algorithm, charges ? &l->after : &l->before, &ref);
    }
}

const struct command_binding rate_limit_bindings[] = {
    {CMD_CL_THROTTLE, cmd_ratelimit},
    {CMD_RATELIMIT, cmd_ratelimit},
    COMMAND_BINDINGS_END,
};
