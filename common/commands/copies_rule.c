/* Applies a command's `copies` line to the arguments of a call (see copies_rule.h). */
#include "common/commands/copies_rule.h"
#include "commands/command_ids.h"
#include "common/commands/command_int.h"

/* A value that looks like an option counts too, which costs only a comparison of times. */
static enum copies_rule rule_by_ttl_option(const struct slice *argv, int argc) {
    for (int i = 2; i + 1 < argc; i++)
        if (slice_is(argv[i], "ex") || slice_is(argv[i], "px")) return COPIES_TIMED;
    return COPIES_SAME;
}

static bool is_operator(struct slice word) {
    return slice_is(word, "~") || slice_is(word, "=");
}

/* The id is the first word that has a star or begins with a digit, apart from the values of options. */
static enum copies_rule rule_of_xadd(const struct slice *argv, int argc) {
    enum copies_rule rule = COPIES_SAME;
    for (int i = 2; i < argc; i++) {
        struct slice word = argv[i];
        if (word.len && memchr(word.ptr, '*', word.len)) return COPIES_REFUSED;
        if (word.len && word.ptr[0] >= '0' && word.ptr[0] <= '9') break;
        if (slice_is(word, "maxlen") || slice_is(word, "minid")) {
            if (i + 1 < argc && slice_is(argv[i + 1], "~")) rule = COPIES_LENGTH;
            i += i + 1 < argc && is_operator(argv[i + 1]) ? 2 : 1;
        } else if (slice_is(word, "limit") || slice_is(word, "idmpauto")) {
            i++;
        } else if (slice_is(word, "idmp")) {
            i += 2;
        }
    }
    return rule;
}

enum copies_rule command_copies_rule(const struct command_spec *spec, const struct slice *argv, int argc) {
    enum copies_rule rule = spec->id < CMD_COUNT ? command_copies_rules[spec->id] : COPIES_SAME;
    if (rule == COPIES_EX_PX) return rule_by_ttl_option(argv, argc);
    return rule == COPIES_XADD ? rule_of_xadd(argv, argc) : rule;
}
