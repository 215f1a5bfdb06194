/* The steps that give the servers the users of the file's `user` lines. */
#ifndef TORC_CTL_APPLY_USERS_H
#define TORC_CTL_APPLY_USERS_H

#include "ctl/apply/plan.h"

/* a->link is connected to a server. `planned` collects the users that have a step. Returns whether the server
 * has further users. */
bool file_users_compare(struct apply *a, struct texts *planned);

#endif
