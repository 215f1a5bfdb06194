/* Applies a command of an unsharded source whose keys are in different slots of the target. It relies on
 * being the target's only writer. */
#ifndef TORC_CTL_CROSS_SLOT_H
#define TORC_CTL_CROSS_SLOT_H

#include "common/commands/keys.h"
#include "ctl/transfer/writer.h"

struct keyed_command {
    unsigned id;
    int db;
    const struct slice *argv;
    unsigned argc;
    const struct key_refs *keys;
};

/* Whether the command is the same as one command for each key. */
bool cross_slot_is_split(unsigned id);
bool cross_slot_split(struct writer *w, const struct keyed_command *command);
/* For all other commands. On failure, either *obstacle says why this command is impossible, or the writer has
 * failed. */
bool cross_slot_apply(struct writer *w, const struct keyed_command *command, const char **obstacle);

#endif
