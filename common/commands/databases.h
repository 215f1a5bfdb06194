/* Commands that take keys from one database to another. Keys are routed by the selected database only, and in
 * a pinned one they have another slot, so these commands could leave them on the wrong shard. */
#ifndef TORC_COMMANDS_DATABASES_H
#define TORC_COMMANDS_DATABASES_H

#include "common/commands/command.h"
#include "common/slots/pins.h"

/* The error for a MOVE, COPY, SWAPDB or queued SELECT in database `db` that crosses a database's pin, or
 * NULL. */
const char *command_crossed_pin(const struct pins *pins, int db, const struct command_spec *spec,
                                const struct slice *argv, int argc, bool is_queued);

#endif
