/* What the users with rights_restrict_keys may read. A user that is off counts, because its connections stay.
 */
#ifndef TORC_ACL_RESTRICTIONS_H
#define TORC_ACL_RESTRICTIONS_H

#include "common/base/buf.h"

struct acl;

/* Changes whenever the common keys may have changed. 0: no user is restricted. */
uint64_t acl_restrictions_digest(struct acl *acl);
/* Whether every restricted user may read this key in all databases. */
bool acl_key_is_common(struct acl *acl, struct slice key);

#endif
