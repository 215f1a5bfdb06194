/* Conditions on the value of a string: IFEQ, IFNE, IFDEQ and IFDNE, for SET and DELEX. */
#ifndef TORC_COMMANDS_STRING_COMPARE_H
#define TORC_COMMANDS_STRING_COMPARE_H

#include "server/keyspace/request/keys.h"

enum string_comparison { STRING_ALWAYS, STRING_IFEQ, STRING_IFNE, STRING_IFDEQ, STRING_IFDNE };

struct string_condition {
    enum string_comparison comparison;
    struct slice operand; /* a value, or its digest; borrowed from argv */
};

/* STRING_ALWAYS if the word names no comparison. */
enum string_comparison string_comparison_of(struct slice word);

/* Sets *met. An absent key (`e` NULL) differs from every value. False: the key is no string or the digest has
 * the wrong length, and the error was replied. */
bool string_condition_test(struct call *call, const struct entry *e, struct string_condition condition,
                           bool *met);

#endif
