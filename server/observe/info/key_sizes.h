/* INFO keysizes: how many keys of each database and type have which length. */
#ifndef TORC_OBSERVE_KEY_SIZES_H
#define TORC_OBSERVE_KEY_SIZES_H

#include "common/base/buf.h"
#include "server/keyspace/request/call.h"

/* Whether this INFO names the section. */
bool key_sizes_are_wanted(const struct call *call);
/* Takes the text of the other sections, appends this one, and replies, perhaps from a task. */
void key_sizes_reply(struct call *call, struct buf others);

#endif
