/* Redis and Valkey have these commands in different forms, and both are accepted:
 *
 *      options behind the fields            Redis
 *      HEXPIRE with XX and GT or LT         Valkey
 *      HSETEX with NX or XX for the key     Valkey
 *
 * Errors have the words and the order of Redis 8.8. Valkey checks less than that and propagates what it has
 * let pass, so a replayed command may repeat an option, or have another word in the place of FIELDS. */
#include "server/types/hash/commands/hash_arguments.h"
#include "server/commands/support/copied.h"
#include "server/value/entry.h"

static bool fail_unknown(struct call *call, struct slice word) {
    resp_errorf(call->reply, "ERR unknown argument: %.*s", slice_shown(word), word.ptr);
    return false;
}

#define ERR_NO_FIELDS      "ERR Mandatory argument FIELDS is missing or not at the right position"
#define ERR_MISSING_FIELDS "ERR missing FIELDS argument"
#define ERR_MISMATCH       "ERR The `numfields` parameter must match the number of arguments"

bool hash_parse_fields(struct call *call, struct hash_fields *out) {
    if (!slice_is(call->argv[2], "fields") && !call_is_copied(call)) return call_fail(call, ERR_NO_FIELDS);
    int64_t count;
    if (!call_int64_range(call, 3, 1, INT64_MAX, &count, "ERR Number of fields must be a positive integer"))
        return false;
    if (count != call->argc - 4) return call_fail(call, ERR_MISMATCH);
    *out = (struct hash_fields){call->argv + 4, (size_t)count};
    return true;
}

/* The condition that the word names, if it is among the `allowed` ones; otherwise 0. */
static unsigned condition_of(struct slice word, unsigned allowed) {
    static const char *const words[] = {"nx", "xx", "gt", "lt", "fnx", "fxx"};
    for (unsigned i = 0; i < sizeof(words) / sizeof(*words); i++)
        if (slice_is(word, words[i])) return allowed & 1u << i;
    return 0;
}

/* Reads the list after the word FIELDS at argv[*at], and moves *at to its end. Each field has `width`
 * arguments. */
static bool read_list(struct call *call, int *at, int width, const char *bad_count, struct hash_fields *out) {
    int64_t count;
    if (out->count) return call_fail(call, "ERR FIELDS keyword specified multiple times");
    if (++*at == call->argc) return call_fail_arity(call);
    if (!call_int64_range(call, *at, 1, INT32_MAX, &count, bad_count)) return false;
    if (*at + count * width >= call->argc) return call_fail(call, "ERR wrong number of arguments");
    *out = (struct hash_fields){call->argv + *at + 1, (size_t)count};
    *at += (int)count * width;
    return true;
}

/* --- HEXPIRE --- */

bool hash_parse_hexpire(struct call *call, enum expiry_word unit, struct hash_request *out) {
    *out = (struct hash_request){.expiry = unit};
    if (!expiry_field_deadline(call, (struct expiry){unit, 2}, &out->deadline_ms)) return false;
    for (int at = 3; at < call->argc; at++) {
        if (slice_is(call->argv[at], "fields")) {
            if (out->fields.count == 0 && at + 2 >= call->argc)
                return call_fail(call, "ERR FIELDS requires at least numfields and one field argument");
            if (!read_list(call, &at, 1, "ERR Parameter `numFields` should be greater than 0", &out->fields))
                return false;
            continue;
        }
        unsigned condition = condition_of(call->argv[at], HASH_NX | HASH_XX | HASH_GT | HASH_LT);
        if (condition == 0) return fail_unknown(call, call->argv[at]);
        out->conditions |= condition;
        out->condition_arg = at;
    }
    if (out->fields.count == 0) return call_fail(call, ERR_MISSING_FIELDS);
    unsigned all = out->conditions;
    bool conflict = ((all & HASH_NX) && all != HASH_NX) || ((all & HASH_GT) && (all & HASH_LT));
    return !conflict || call_fail(call, "ERR Multiple condition flags specified");
}

/* --- HGETEX and HSETEX --- */

static bool take_expiry(struct call *call, int *at, enum expiry_word word, bool sets,
                        struct hash_request *out) {
    if (out->expiry != EXPIRY_NONE && !call_is_copied(call)) {
        resp_errorf(call->reply, "ERR Only one of EX, PX, EXAT, PXAT or %s arguments can be specified",
                    sets ? "KEEPTTL" : "PERSIST");
        return false;
    }
    out->expiry = word;
    if (word == EXPIRY_KEEP || word == EXPIRY_PERSIST) return true;
    if (++*at == call->argc) return call_fail(call, "ERR missing expire time");
    return expiry_field_deadline(call, (struct expiry){word, *at}, &out->deadline_ms);
}

static bool take_set_condition(struct call *call, unsigned condition, struct hash_request *out) {
    bool of_fields = condition & (HASH_FNX | HASH_FXX);
    if (out->conditions & (of_fields ? HASH_FNX | HASH_FXX : (HASH_NX | HASH_XX) & ~condition))
        return call_fail(call,
                         of_fields ? "ERR Only one of FXX or FNX arguments can be specified" : ERR_SYNTAX);
    out->conditions |= condition;
    return true;
}

static bool parse_with_expiry(struct call *call, bool sets, struct hash_request *out) {
    *out = (struct hash_request){.deadline_ms = ENTRY_NO_DEADLINE};
    for (int at = 2; at < call->argc; at++) {
        struct slice word = call->argv[at];
        if (slice_is(word, "fields")) {
            if (!read_list(call, &at, sets ? 2 : 1, "ERR invalid number of fields", &out->fields))
                return false;
            continue;
        }
        enum expiry_word expiry = expiry_word_of(word, sets ? EXPIRY_KEEP : EXPIRY_PERSIST);
        unsigned condition = sets ? condition_of(word, HASH_NX | HASH_XX | HASH_FNX | HASH_FXX) : 0;
        bool taken = expiry != EXPIRY_NONE ? take_expiry(call, &at, expiry, sets, out)
                     : condition           ? take_set_condition(call, condition, out)
                                           : fail_unknown(call, word);
        if (!taken) return false;
    }
    return out->fields.count || call_fail(call, ERR_MISSING_FIELDS);
}

bool hash_parse_hgetex(struct call *call, struct hash_request *out) {
    return parse_with_expiry(call, false, out);
}

bool hash_parse_hsetex(struct call *call, struct hash_request *out) {
    return parse_with_expiry(call, true, out);
}
