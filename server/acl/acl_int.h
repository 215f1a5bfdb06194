/* Declarations shared by the files of server/acl. */
#ifndef TORC_ACL_ACL_INT_H
#define TORC_ACL_ACL_INT_H

#include "common/acl/registry.h"
#include "server/acl/acl.h"

struct acl {
    struct acl_registry registry;
    struct acl_parts parts;
    struct buf text;                 /* the error text of the latest denial */
    uint64_t version;                /* raised whenever the users may have changed; never 0 */
    uint64_t digest, digest_version; /* the cache of acl_users_digest */
    struct buf restrictions;         /* the cache of restrictions.c */
    uint64_t restrictions_digest, restrictions_version;
    void (*loaded)(void *owner); /* may be NULL */
    void *loaded_owner;
};

/* Records a denial for ACL LOG and INFO. */
void acl_note_denial(struct acl *acl, const struct call *call, enum denied reason, struct slice object,
                     struct slice user);
/* The hook for commands of restricted sessions. It records a denial, unless the call is a probe. */
struct exec_verdict acl_admit(void *owner, struct call *call);

#endif
