/* AROP: one number from the elements of a range. Arithmetic skips elements that are no numbers. It uses long
 * doubles in the order of the range, so that it rounds as Redis does. */
#include "commands/command_ids.h"
#include "common/base/panic.h"
#include "server/types/array/commands/shared.h"

#define PLAIN_DIGITS_BELOW 1e17L /* an integer below this is printed without an exponent */

enum operation { OP_SUM, OP_MIN, OP_MAX, OP_AND, OP_OR, OP_XOR, OP_MATCH, OP_USED, OPERATIONS };
static const char *const operation_names[OPERATIONS] = {"sum", "min", "max",   "and",
                                                        "or",  "xor", "match", "used"};

/* NaN if the element is no number. */
static long double parse_number(uint64_t word) {
    char scratch[WORD_CHARS_MAX];
    long double number;
    struct slice text = word_text(word, scratch);
    return num_parse_long_double(text.ptr, text.len, &number) ? number : __builtin_nanl("");
}

static inline bool to_number(uint64_t word, long double *number) {
    if (word_kind(word) == WORD_INTEGER) {
        *number = (long double)word_integer(word);
        return true;
    }
    *number = word_kind(word) == WORD_DOUBLE ? word_double(word) : parse_number(word);
    return !__builtin_isnan(*number);
}

/* Cuts a fraction off. */
static inline bool to_integer(uint64_t word, int64_t *integer) {
    long double number;
    *integer = word_integer(word);
    if (likely(word_kind(word) == WORD_INTEGER)) return true;
    if (!to_number(word, &number) || number < (long double)INT64_MIN || number > (long double)INT64_MAX)
        return false;
    *integer = (int64_t)number;
    return true;
}

static void reply_number(struct resp_writer *reply, long double number) {
    if (__builtin_isnan(number))
        resp_bulk_cstr(reply, "nan");
    else if (number != 0 && __builtin_fabsl(number) < PLAIN_DIGITS_BELOW &&
             number == (long double)(int64_t)number)
        resp_bulk_int(reply, (int64_t)number);
    else
        resp_bulkf(reply, "%.17Lg", number);
}

/* False if the result does not fit. */
static inline bool combine_integers(enum operation op, int64_t *result, int64_t value) {
    if (op == OP_SUM && __builtin_add_overflow(*result, value, &value)) return false;
    if (op == OP_SUM || (op == OP_MIN ? value < *result : value > *result)) *result = value;
    return true;
}

/* Leading integers are combined as such, which is faster and gives the same result. */
static inline __attribute__((always_inline)) void reply_arithmetic(struct resp_writer *reply,
                                                                   struct array_scan s, enum operation op) {
    bool more = array_scan_next(&s), found = more && word_kind(s.word) == WORD_INTEGER;
    int64_t exact = op == OP_SUM ? 0 : word_integer(s.word);
    while (more && word_kind(s.word) == WORD_INTEGER && combine_integers(op, &exact, word_integer(s.word)))
        more = array_scan_next(&s);
    long double result = (long double)exact, number;
    for (; more; more = array_scan_next(&s)) {
        if (!to_number(s.word, &number)) continue;
        if (found && op == OP_SUM)
            result += number;
        else if (!found || (op == OP_MIN ? number < result : number > result))
            result = number;
        found = true;
    }
    if (found)
        reply_number(reply, result);
    else
        resp_null(reply);
}

static void reply_bitwise(struct resp_writer *reply, struct array_scan s, enum operation op) {
    int64_t all = -1, any = 0, odd = 0, value;
    bool found = false;
    while (array_scan_next(&s)) {
        if (!to_integer(s.word, &value)) continue;
        all &= value;
        any |= value;
        odd ^= value;
        found = true;
    }
    if (found)
        resp_int(reply, op == OP_AND ? all : op == OP_OR ? any : odd);
    else
        resp_null(reply);
}

static int64_t count_equal(struct array_scan s, struct slice text) {
    uint64_t word = word_immediate(text);
    int64_t count = 0;
    while (array_scan_next(&s))
        count += word != WORD_NONE ? s.word == word
                                   : word_is_allocated(s.word) && slice_eq(word_long_text(s.word), text);
    return count;
}

static int64_t count_used(struct array_scan s) {
    int64_t count = 0;
    do {
        if (s.run.page && (s.run.stop - s.run.at) * s.step == (int)page_positions(s.run.page))
            count += s.run.page->count;
        else
            for (int at = s.run.at; s.run.page && at != s.run.stop; at += s.step)
                count += s.run.page->words[at] != WORD_NONE;
    } while (array_scan_next_run(&s));
    return count;
}

static bool read_operation(struct call *call, enum operation *op) {
    for (*op = OP_SUM; *op < OPERATIONS && !slice_is(call->argv[4], operation_names[*op]);)
        ++*op;
    if (*op == OPERATIONS)
        resp_error(call->reply, "ERR unknown operation");
    else if (*op == OP_MATCH && call->argc != 6)
        resp_error(call->reply, "ERR MATCH requires a value argument");
    else if (*op != OP_MATCH && call->argc != 5)
        call_error_arity(call);
    else
        return true;
    return false;
}

static void cmd_arop(struct call *call) {
    const struct array *a;
    uint64_t from, to;
    enum operation op;
    if (!array_arg_index(call, 2, &from) || !array_arg_index(call, 3, &to) || !read_operation(call, &op) ||
        !array_read(call, &a))
        return;
    struct array_scan s = array_scan(a, from, to);
    switch (op) {
    case OP_SUM: reply_arithmetic(call->reply, s, OP_SUM); break; /* each gets a loop of its own */
    case OP_MIN: reply_arithmetic(call->reply, s, OP_MIN); break;
    case OP_MAX: reply_arithmetic(call->reply, s, OP_MAX); break;
    case OP_MATCH: resp_int(call->reply, count_equal(s, call->argv[5])); break;
    case OP_USED: resp_int(call->reply, count_used(s)); break;
    default: reply_bitwise(call->reply, s, op);
    }
}

const struct command_binding array_aggregate_bindings[] = {{CMD_AROP, cmd_arop}, COMMAND_BINDINGS_END};
