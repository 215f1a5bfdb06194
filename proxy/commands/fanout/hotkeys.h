/* HOTKEYS GET: one report out of those of all shards. */
#ifndef TORC_PROXY_HOTKEYS_H
#define TORC_PROXY_HOTKEYS_H

#include "proxy/commands/fanout/gather.h"

/* A gather's `finished`. */
bool hotkeys_merge(struct gather *g);

#endif
