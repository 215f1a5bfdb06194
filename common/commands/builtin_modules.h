/* The families of commands that Redis has as modules. They are built into Torc, but libraries look for the
 * modules' names before they use them. */
#ifndef TORC_COMMANDS_BUILTIN_MODULES_H
#define TORC_COMMANDS_BUILTIN_MODULES_H

#include "common/base/buf.h"
#include "common/commands/command.h"
#include "common/resp/resp_writer.h"

/* The reply of MODULE LIST, which is also a part of HELLO's. */
void builtin_modules_reply(struct resp_writer *w);
/* The lines of INFO modules. */
void builtin_modules_info(struct buf *out);
bool builtin_module_has(struct slice module, const struct command_spec *spec);

#endif
