/* Lets a blocking command go on at another server as if it had never stopped waiting. */
#ifndef TORC_PROXY_BLOCKED_H
#define TORC_PROXY_BLOCKED_H

#include "proxy/servers/backend.h"

/* Appends the command with which `r`, which `b` has redirected, continues. Its timeout is the remaining time.
 * In an XREAD, `$` is replaced by the id that it meant when the command began to wait. */
void blocked_resume_text(struct backend *b, const struct request *r, struct buf *out);

#endif
