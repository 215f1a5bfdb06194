/* One command sent to several copies in a pool, and one reply out of theirs. */
#ifndef TORC_PROXY_COPY_REQUEST_H
#define TORC_PROXY_COPY_REQUEST_H

#include "proxy/clients/client.h"
#include "proxy/commands/core/commands.h"
#include "proxy/servers/hints.h"

bool copy_request_writes(const struct command_spec *spec);
bool copy_request_flushes(const struct command_spec *spec);
/* True for a SORT whose BY or GET reads keys that the command does not name. */
bool copy_request_has_patterns(const struct command_spec *spec, const struct slice *argv, int argc);
/* False: the command needs no care, and can go to the place's first server as without copies. */
bool copy_request_is_needed(const struct client *c, const struct command_spec *spec, uint32_t place);
/* The keys that the command touches. The caller frees `of` with mem_free. */
struct hint_keys copy_request_keys(const struct client *c, const struct command_spec *spec,
                                   const struct slice *argv, int argc);
/* True if the command lacks its quorum only until copies that differ are repaired. */
bool copy_request_awaits_repair(const struct client *c, const struct command_spec *spec,
                                const struct slice *argv, int argc);

/* Runs the command, then answers and releases `part`, which has its spec and place. */
void copy_request_run(struct client *c, struct request *part, const struct slice *argv, int argc);
/* Notes the timed-out writes that have left their connections. Called from the thread's timer, and at its
 * end. */
void copy_request_tend(struct commands *commands);

#endif
