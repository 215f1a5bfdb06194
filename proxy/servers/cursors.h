/* The cursors of HSCAN, SSCAN and ZSCAN mean something only to the server that made them. They go to a key's
 * primary, or to its first current copy in a pool. That can change during a scan, so each cursor carries a
 * mark of its server:
 *
 *      │ 1 │ mark (12 bits) │ the server's cursor (40) │         below 2^53, which JavaScript can hold
 *
 * If another server answers, the scan begins again there. Some elements then come twice, and none is missed.
 *
 * Servers ignore the high bits of a cursor, so it is passed on as it is. It therefore also works in MULTI and
 * in scripts, where it is not checked. SCAN has cursors of its own (proxy/commands/fanout/scan.c). */
#ifndef TORC_PROXY_CURSORS_H
#define TORC_PROXY_CURSORS_H

#include "commands/command_ids.h"
#include "common/commands/command.h"
#include "proxy/servers/upstream.h"

static inline bool cursors_apply(const struct command_spec *spec) {
    return spec->id == CMD_HSCAN || spec->id == CMD_SSCAN || spec->id == CMD_ZSCAN;
}

/* Replaces the cursor in the reply of `server` to `request`, which is in multibulk form. Any other reply
 * stays as it is. */
void cursors_mark_reply(const struct upstream *server, struct slice request, struct buf *reply);

#endif
