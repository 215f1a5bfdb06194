/* The last step of a restart check if the installed program cannot follow compaction rules across slots. */
#ifndef TORC_SERVER_RESTART_LINKS_H
#define TORC_SERVER_RESTART_LINKS_H

#include "common/service/restart_check.h"

struct server;
struct session;

/* Takes the check, and blocks the session. Describes the first such rule in `problem`, and then replies. */
void restart_links_search(struct server *s, struct session *session, struct restart_check *check,
                          struct buf *problem);

#endif
