/* Tells a worker's connection from one that a whole program shares, for rules 4 and 5 of outage.h.
 *
 * A *bystander* is a command with keys or a channel, none of which matches wait-for-keys or needs an
 * unavailable shard. Replies leave in order, so it suffers from any request that waits before it. But a
 * client that sends a pipeline and then awaits all its replies gains nothing from an early error. So only a
 * connection with CLIENT_IS_SHARED has bystanders.
 *
 * A connection is a *producer's* if it has added to a key of wait-for-keys, and has never taken from one. A
 * script adds or takes if its text names a list command that does, and it also takes if it returns a list.
 * Any other connection may be a worker's. The doubt favours workers: a producer then merely waits, whereas a
 * worker that cannot report a finished job runs it again. */
#ifndef TORC_PROXY_WAIT_FOR_KEYS_H
#define TORC_PROXY_WAIT_FOR_KEYS_H

#include "common/commands/across.h"
#include "proxy/clients/client.h"

/* Whether any command in `text` has a key or channel that matches wait-for-keys. */
bool wait_for_keys_in(const struct client *c, struct slice text);
bool wait_for_keys_names(const struct client *c, const struct command_words *command); /* one command */

/* Call it for each command of these categories, after it has been routed or queued in a MULTI. */
#define WAIT_FOR_KEYS_CATEGORIES (ACL_LIST | ACL_SORTEDSET | ACL_STREAM | ACL_SCRIPTING)
void wait_for_keys_note_use(struct client *c, const struct command_words *command);
/* Whether the commands in `text` wait for the lost primary `u` even if they hold up a bystander. Those for
 * wait-for-keys do, unless their connection is a producer's and older than the outage. Messages always do,
 * because their senders seldom expect an error. */
bool wait_for_keys_insists(const struct client *c, struct slice text, const struct upstream *u);

/* Call it for each command of a client with CLIENT_HELD_UP, even if the command has to wait. */
void wait_for_keys_note_command(struct client *c, const struct command_words *command);
/* Whether the client has sent a bystander since it was held up. This also looks into its waiting input. */
bool wait_for_keys_has_bystander(struct client *c);

#endif
