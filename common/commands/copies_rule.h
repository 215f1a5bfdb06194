/* What can make two servers differ that hold the same value and run the same write. The proxy needs it for
 * pools with copies. Each write declares it in its `copies` line; README.md has the language. */
#ifndef TORC_COMMON_COMMANDS_COPIES_RULE_H
#define TORC_COMMON_COMMANDS_COPIES_RULE_H

#include "common/base/slice.h"
#include "common/commands/command.h"

/* gen.py reads this enum: the name after the prefix, in lower case, is the word of the specs. */
enum copies_rule {
    COPIES_SAME,   /* nothing */
    COPIES_TIMED,  /* only a time that counts from the command's arrival, such as a TTL */
    COPIES_REPLY,  /* a choice of the server, which the reply shows */
    COPIES_LENGTH, /* how much of a stream is trimmed, which the reply does not show */
    COPIES_VALUES, /* a choice that only the written values show; reading them costs no more than the write */
    COPIES_SCRIPT, /* whatever the script does */
    COPIES_REFUSED, /* a choice that differs nearly every time */
    /* These depend on the arguments, and command_copies_rule never returns them. */
    COPIES_EX_PX, /* TIMED with one of these options, and otherwise SAME */
    COPIES_XADD,  /* REFUSED with `*` in the id, LENGTH with `~`, and otherwise SAME */
};

/* The rule for one call, which has the right number of arguments. */
enum copies_rule command_copies_rule(const struct command_spec *spec, const struct slice *argv, int argc);

#endif
