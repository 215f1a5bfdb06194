/* INCREX: a counter with bounds and a time to live, the building block of a rate limiter.
 *
 *      value + increment ──► within the bounds? ──► yes: stored, and the time to live applied
 *                                                   no:  nothing changes; with SATURATE, the bound is stored
 *
 * The reply is the value and how much was added to it. Integers and floats take the same path as long
 * doubles, whose 64 or more bits of mantissa hold every 64-bit integer and every difference of two of them.
 * The journal gets the result as a SET. */
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "server/commands/support/expiry_words.h"
#include "server/types/string/commands/string_common.h"
#include <float.h>
#include <math.h>

_Static_assert(LDBL_MANT_DIG >= 64, "a long double must hold every 64-bit integer");

struct request {
    bool is_float, has_increment, saturate, only_new_ttl;
    int lower_arg, upper_arg; /* positions; 0: not given */
    struct expiry expiry;
    long double increment, lower, upper;
    int64_t deadline_ms;
};

/* --- arguments --- */

static bool parse_number(struct slice text, bool is_float, long double *out) {
    if (is_float) return num_parse_long_double(text.ptr, text.len, out);
    int64_t integer;
    if (!num_parse_int64(text.ptr, text.len, &integer)) return false;
    *out = (long double)integer;
    return true;
}

static bool read_number(struct call *call, struct slice text, const char *name, bool is_float,
                        long double *out) {
    if (parse_number(text, is_float, out)) return true;
    resp_errorf(call->reply, "ERR %s is not %s", name,
                is_float ? "a valid float" : "an integer or out of range");
    return false;
}

/* Takes argv[*at] and its value. Each option may be given once. */
static bool parse_option(struct call *call, int *at, struct request *r) {
    struct slice word = call->argv[*at];
    bool has_value = *at + 1 < call->argc;
    if (has_value && !r->has_increment && (slice_is(word, "byint") || slice_is(word, "byfloat"))) {
        r->has_increment = true;
        r->is_float = slice_is(word, "byfloat");
        if (!read_number(call, call->argv[++*at], "Increment", r->is_float, &r->increment)) return false;
        if (isinf(r->increment)) return call_fail(call, "ERR BYFLOAT increment cannot be Infinity");
    } else if (has_value && !r->lower_arg && slice_is(word, "lbound")) {
        r->lower_arg = ++*at;
    } else if (has_value && !r->upper_arg && slice_is(word, "ubound")) {
        r->upper_arg = ++*at;
    } else if (!r->saturate && slice_is(word, "saturate")) {
        r->saturate = true;
    } else if (!r->only_new_ttl && slice_is(word, "enx")) {
        r->only_new_ttl = true;
    } else if (r->expiry.word != EXPIRY_NONE || !expiry_parse(call, at, EXPIRY_PERSIST, &r->expiry)) {
        return call_fail(call, ERR_SYNTAX);
    }
    return !(r->only_new_ttl && r->expiry.word == EXPIRY_PERSIST) || call_fail(call, ERR_SYNTAX);
}

static bool parse(struct call *call, struct request *r) {
    *r = (struct request){.increment = 1, .deadline_ms = ENTRY_NO_DEADLINE};
    for (int at = 2; at < call->argc; at++)
        if (!parse_option(call, &at, r)) return false;
    r->lower = r->is_float ? -LDBL_MAX : (long double)INT64_MIN;
    r->upper = r->is_float ? LDBL_MAX : (long double)INT64_MAX;
    if (r->lower_arg && !read_number(call, call->argv[r->lower_arg], "LBOUND", r->is_float, &r->lower))
        return false;
    if (r->upper_arg && !read_number(call, call->argv[r->upper_arg], "UBOUND", r->is_float, &r->upper))
        return false;
    if (r->lower > r->upper) return call_fail(call, "ERR LBOUND can't be greater than UBOUND");
    if (r->only_new_ttl && !r->expiry.arg) return call_fail(call, "ERR ENX flag requires an expiration");
    return !r->expiry.arg || expiry_key_deadline(call, r->expiry, &r->deadline_ms);
}

/* --- the counter --- */

static bool read_value(struct call *call, const struct entry *e, bool is_float, long double *value) {
    char scratch[STRING_VIEW_CHARS];
    if (!parse_number(e ? string_view(e, scratch) : SLICE("0"), is_float, value))
        return call_fail(call, is_float ? ERR_NOT_FLOAT : ERR_NOT_INT);
    return !isinf(*value) || call_fail(call, "ERR value cannot be Infinity");
}

/* Stores the text of the new value; an integer's becomes an integer again. */
static void store(struct call *call, struct key_ref *ref, const struct request *r, struct slice text) {
    struct entry *e = key_entry(ref);
    int64_t before_ms = e ? entry_deadline(e) : ENTRY_NO_DEADLINE;
    bool keeps_ttl = r->expiry.word == EXPIRY_NONE || (r->only_new_ttl && before_ms != ENTRY_NO_DEADLINE);
    if (!keeps_ttl && r->expiry.arg && r->deadline_ms <= call->now_ms && call->keyspace->expire_on_access) {
        if (e == NULL) return;
        key_delete(call, ref);
        key_changed(call, ref, NOTIFY_GENERIC, "del");
        unit_journal(call, (struct slice[]){SLICE("DEL"), ref->name}, 2);
        return;
    }

    if (e)
        key_moved(ref, r->is_float ? string_assign_bytes(e, text) : string_assign(e, text));
    else
        key_store(call, ref,
                  (r->is_float ? string_create_bytes : string_create)(ref->name, text, ENTRY_NO_DEADLINE));
    if (!keeps_ttl && r->deadline_ms != before_ms) key_set_deadline(call, ref, r->deadline_ms);
    key_changed(call, ref, NOTIFY_STRING, r->is_float ? "incrbyfloat" : "incrby");
    if (keeps_ttl) {
        unit_journal(call, (struct slice[]){SLICE("SET"), ref->name, text, SLICE("KEEPTTL")}, 4);
        return;
    }
    if (r->expiry.arg || before_ms != ENTRY_NO_DEADLINE)
        unit_event(call->keyspace, ref->db, ref->name, NOTIFY_GENERIC, r->expiry.arg ? "expire" : "persist");
    string_journal_set(call, ref->name, text, r->deadline_ms);
}

static void reply(struct call *call, bool is_float, long double value, long double added) {
    resp_array(call->reply, 2);
    if (is_float) {
        resp_human_long_double(call->reply, value);
        resp_human_long_double(call->reply, added);
    } else {
        resp_int(call->reply, (int64_t)value);
        resp_int(call->reply, (int64_t)added);
    }
}

static void cmd_increx(struct call *call) {
    struct request r;
    struct key_ref ref;
    long double before;
    if (!parse(call, &r) || !key_open_typed(call, 1, VALUE_STRING, &ref)) return;
    if (!read_value(call, key_entry(&ref), r.is_float, &before)) return;

    long double value = before + r.increment;
    if (value < r.lower || value > r.upper || isinf(value)) {
        if (!r.saturate) {
            reply(call, r.is_float, before, 0);
            return;
        }
        value = fminl(fmaxl(value, r.lower), r.upper);
    }
    long double added = value - before;
    if (r.is_float ? isinf(added) : added < (long double)INT64_MIN || added > (long double)INT64_MAX) {
        resp_errorf(call->reply, "ERR applied increment would %s", r.is_float ? "be Infinity" : "overflow");
        return;
    }

    char text[NUM_LONG_DOUBLE_CHARS_MAX];
    size_t len = r.is_float ? num_format_long_double(text, value) : num_format_int64(text, (int64_t)value);
    store(call, &ref, &r, (struct slice){text, len});

    reply(call, r.is_float, value, added);
}

const struct command_binding string_increx_bindings[] = {
    {CMD_INCREX, cmd_increx},
    COMMAND_BINDINGS_END,
};
