/* Redis and Valkey have these commands in different forms, and both are accepted:
 *
 *      options behind the fields            Redis
 *      HEXPIRE with XX and GT or LT         Valkey
 *      HSETEX with NX or XX for the key     Valkey
 *
 * Errors have the words and the order of the Redis that introduced the command: 7.4 for HEXPIRE, 8 for the
 * rest. Valkey checks less than that and propagates what it has let pass, so a replayed command may repeat an
 * option, or have another word in the place of FIELDS. */
#include "server/types/hash/commands/hash_arguments.h"
#include "server/commands/support/copied.h"
#include "server/value/entry.h"

static bool fail_unknown(struct call *call, struct slice word) {
    resp_errorf(call->reply, "ERR unknown argument: %.*s", slice_shown(word), word.ptr);
    return false;
}

#define ERR_NO_FIELDS "ERR Mandatory argument FIELDS is missing or not at the right position"
#define ERR_MISMATCH  "ERR The `numfields` parameter must match the number of arguments"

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

/* --- HEXPIRE --- */

/* Takes the conditions from argv[*at] on, as long as they go together. */
static void take_conditions(const struct call *call, int *at, struct hash_request *out) {
    for (; *at < call->argc; ++*at) {
        unsigned one = condition_of(call->argv[*at], HASH_NX | HASH_XX | HASH_GT | HASH_LT);
        unsigned all = out->conditions | one;
        if (!one || ((all & HASH_NX) && all != HASH_NX) || ((all & HASH_GT) && (all & HASH_LT))) return;
        out->conditions = all;
        out->condition_arg = *at;
    }
}

bool hash_parse_hexpire(struct call *call, enum expiry_word unit, struct hash_request *out) {
    *out = (struct hash_request){.expiry = unit};
    if (!expiry_field_deadline(call, (struct expiry){unit, 2}, &out->deadline_ms)) return false;
    int at = 3;
    take_conditions(call, &at, out);
    if (at + 1 >= call->argc || !slice_is(call->argv[at], "fields")) return call_fail(call, ERR_NO_FIELDS);
    int64_t count;
    if (!call_int64_range(call, at + 1, 1, INT64_MAX, &count,
                          "ERR Parameter `numFields` should be greater than 0"))
        return false;
    if (count > call->argc - at - 2) return call_fail(call, ERR_MISMATCH);
    out->fields = (struct hash_fields){call->argv + at + 2, (size_t)count};
    at += 2 + (int)count;
    take_conditions(call, &at, out);
    return at == call->argc || call_fail(call, ERR_MISMATCH);
}

/* --- HGETEX and HSETEX --- */

/* Reads the list whose count is argv[at]. Each field has `width` arguments. */
static bool read_list(struct call *call, int at, int width, struct hash_fields *out) {
    int64_t count;
    if (at == call->argc) return call_fail_arity(call);
    if (!call_int64_range(call, at, 1, INT32_MAX, &count, "ERR invalid number of fields")) return false;
    *out = (struct hash_fields){call->argv + at + 1, (size_t)count};
    return at + count * width < call->argc || call_fail(call, "ERR wrong number of arguments");
}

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
            int width = sets ? 2 : 1;
            if (out->fields.count) return call_fail(call, "ERR FIELDS keyword specified multiple times");
            if (!read_list(call, ++at, width, &out->fields)) return false;
            at += (int)out->fields.count * width;
            continue;
        }
        enum expiry_word expiry = expiry_word_of(word, sets ? EXPIRY_KEEP : EXPIRY_PERSIST);
        unsigned condition = sets ? condition_of(word, HASH_NX | HASH_XX | HASH_FNX | HASH_FXX) : 0;
        bool taken = expiry != EXPIRY_NONE ? take_expiry(call, &at, expiry, sets, out)
                     : condition           ? take_set_condition(call, condition, out)
                                           : fail_unknown(call, word);
        if (!taken) return false;
    }
    return out->fields.count || call_fail(call, "ERR missing FIELDS argument");
}

bool hash_parse_hgetex(struct call *call, struct hash_request *out) {
    return parse_with_expiry(call, false, out);
}

bool hash_parse_hsetex(struct call *call, struct hash_request *out) {
    return parse_with_expiry(call, true, out);
}
