/* The commands that a selector allows: one bit per command, and the text of the rules that set the bits.
 *
 *      +@all -@write +set +select|0        bits: everything except writes, plus SET
 *                                          rules: "-@write" "+set" "+select|0", after "+@all"
 *
 * The rules are stored because they cannot be derived from the bits: a later version that reads "+@read" must
 * allow its new read commands too. A rule replaces earlier rules for the same command or category, and +@all
 * or -@all replaces all earlier rules. */
#ifndef TORC_ACL_ALLOWED_H
#define TORC_ACL_ALLOWED_H

#include "commands/command_ids.h"
#include "common/acl/texts.h"
#include "common/base/buf.h"
#include "common/commands/command.h"

struct allowed {
    uint64_t bits[(CMD_COUNT + COMMAND_OWN_MAX + 63) / 64];
    bool all;               /* the rules begin with +@all, not with -@all */
    struct texts rules;     /* the rules that follow, in lower case */
    struct texts arguments; /* allowed first arguments; tag: the command id */
};

#define ACL_UNKNOWN_RULE "Unknown command or category name in ACL"
#define ACL_SYNTAX       "Syntax error"

void allowed_clear(struct allowed *a); /* allows nothing, and frees all memory */
void allowed_copy(struct allowed *to, const struct allowed *from);
/* Applies a rule such as "+get", "-config|set", "+select|0", "+@read" or "-@all". Returns NULL or an error
 * text. */
const char *allowed_rule(struct allowed *a, struct slice rule);

bool allowed_has(const struct allowed *a, const struct command_spec *spec, const struct slice *argv,
                 int argc);
bool allowed_has_all(const struct allowed *a);
void allowed_describe(const struct allowed *a, struct buf *out); /* "-@all +get" */

#endif
