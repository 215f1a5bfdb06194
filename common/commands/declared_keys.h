/* Proves from its text that a script uses only its declared keys, so that it needs no trial on a shard. */
#ifndef TORC_COMMANDS_DECLARED_KEYS_H
#define TORC_COMMANDS_DECLARED_KEYS_H

#include "common/base/slice.h"

/* False if it may use others, or if that is too hard to tell. The text need not compile. */
bool script_uses_only_declared_keys(struct slice text);

#endif
