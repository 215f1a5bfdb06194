/* What other modules may ask about holds (hold.c). */
#ifndef TORC_EXEC_HOLD_H
#define TORC_EXEC_HOLD_H

#include "server/exec/exec.h"

/* Whether the session is in a hold that ends by itself within moments. Its client cannot know of such a hold,
 * so the request runs even if that client disconnects. */
bool hold_is_brief(const struct exec *x, const struct session *s);

#endif
