/* What the files of acl share. */
#ifndef TORC_ACL_ACL_INT_H
#define TORC_ACL_ACL_INT_H

#include "common/acl/registry.h"
#include "server/acl/acl.h"

struct acl {
    struct acl_registry registry;
    struct acl_parts parts;
    struct exec_rights rights;
    struct buf text; /* the latest refusal */
};

/* Notes a refusal for ACL LOG and INFO. */
void acl_note_denial(struct acl *acl, const struct call *call, enum denied reason, struct slice object,
                     struct slice user);
/* What exec asks about a command of a restricted session (struct exec_rights). */
const char *acl_check_call(void *owner, const struct call *call);
bool acl_allows(void *owner, const struct call *call);

#endif
