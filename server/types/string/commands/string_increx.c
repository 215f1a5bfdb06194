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
#include "server/commands/support/journal.h"
#include "server/commands/support/keywords.h"
#include "server/types/string/commands/string_common.h"
#include <float.h>
#include <math.h>

static_assert(LDBL_MANT_DIG >= 64, "a long double must hold every 64-bit integer");

struct request {
    bool is_float, saturate, only_new_ttl;
    bool has_condition, must_exist; /* NX or XX */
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

/* `arg` is 0 for an option that was not given, which leaves *out as it is. */
static bool read_number(struct call *call, int64_t arg, const char *name, bool is_float, long double *out) {
    if (arg == 0 || parse_number(call->argv[arg], is_float, out)) return true;
    resp_errorf(call->reply, "ERR %s is not %s", name,
                is_float ? "a valid float" : "an integer or out of range");
    return false;
}

enum { BYINT, BYFLOAT, EX, PX, EXAT, PXAT, PERSIST, ENX, LBOUND, UBOUND, SATURATE, NX, XX, OPTIONS };
static_assert(PXAT - EX == EXPIRY_PXAT - EXPIRY_EX, "the rows with a time are those of enum expiry_word");
static const struct keyword keywords[OPTIONS] = {
    [BYINT] = {"byint", true, .groups = 1 << BYINT},
    [BYFLOAT] = {"byfloat", true, .groups = 1 << BYINT},
    [EX] = {"ex", true, .groups = 1 << EX},
    [PX] = {"px", true, .groups = 1 << EX},
    [EXAT] = {"exat", true, .groups = 1 << EX},
    [PXAT] = {"pxat", true, .groups = 1 << EX},
    [PERSIST] = {"persist", .groups = 1 << EX | 1 << ENX},
    [ENX] = {"enx", .groups = 1 << ENX},
    [LBOUND] = {"lbound", true, .groups = 1 << LBOUND},
    [UBOUND] = {"ubound", true, .groups = 1 << UBOUND},
    [SATURATE] = {"saturate", .groups = 1 << SATURATE},
    [NX] = {"nx", .groups = 1 << NX},
    [XX] = {"xx", .groups = 1 << NX},
};

static bool parse(struct call *call, struct request *r) {
    int64_t at[OPTIONS] = {0};
    int end = 2;
    if (!keywords_read(call, &end, keywords, OPTIONS, at)) return false;
    *r = (struct request){.is_float = at[BYFLOAT],
                          .saturate = at[SATURATE],
                          .only_new_ttl = at[ENX],
                          .has_condition = at[NX] || at[XX],
                          .must_exist = at[XX],
                          .expiry.word = at[PERSIST] ? EXPIRY_PERSIST : EXPIRY_NONE,
                          .increment = 1,
                          .lower = at[BYFLOAT] ? -LDBL_MAX : (long double)INT64_MIN,
                          .upper = at[BYFLOAT] ? LDBL_MAX : (long double)INT64_MAX,
                          .deadline_ms = ENTRY_NO_DEADLINE};
    for (unsigned row = EX; row <= PXAT; row++)
        if (at[row]) r->expiry = (struct expiry){EXPIRY_EX + row - EX, (int)at[row]};

    /* The order decides which error is replied. */
    return read_number(call, at[r->is_float ? BYFLOAT : BYINT], "Increment", r->is_float, &r->increment) &&
           (!isinf(r->increment) || call_fail(call, "ERR BYFLOAT increment cannot be Infinity")) &&
           (end == call->argc || call_fail(call, ERR_SYNTAX)) &&
           read_number(call, at[LBOUND], "LBOUND", r->is_float, &r->lower) &&
           read_number(call, at[UBOUND], "UBOUND", r->is_float, &r->upper) &&
           (r->lower <= r->upper || call_fail(call, "ERR LBOUND can't be greater than UBOUND")) &&
           (r->expiry.arg ? expiry_key_deadline(call, r->expiry, &r->deadline_ms)
                          : !at[ENX] || call_fail(call, "ERR ENX flag requires an expiration"));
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
        delete_past_deadline(call, ref, call->keyspace->conf.lazyfree_lazy_expire);
        call->keyspace->stats.expired_keys++;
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
    if (r.has_condition && r.must_exist != (key_entry(&ref) != NULL)) {
        reply(call, r.is_float, before, 0);
        return;
    }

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
