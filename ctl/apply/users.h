/* The steps that give the servers the users of their `user` lines or ACL file, and delete former ones. */
#ifndef TORC_CTL_APPLY_USERS_H
#define TORC_CTL_APPLY_USERS_H

#include "ctl/apply/plan.h"

/* Call it after the comparisons of passwords and options, whose steps must run first. */
void file_users_compare(struct apply *a);
/* After `up` has written the lines into configurations: notes their users in the record. */
void file_users_note(struct apply *a, bool is_in_force);

#endif
