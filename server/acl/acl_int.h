/* Declarations shared by the files of server/acl. */
#ifndef TORC_ACL_ACL_INT_H
#define TORC_ACL_ACL_INT_H

#include "common/acl/registry.h"
#include "server/acl/acl.h"

struct acl {
    struct acl_registry registry;
    struct acl_parts parts;
    struct exec_rights rights;
    struct buf text;                 /* the error text of the latest denial */
    uint64_t version;                /* raised whenever the users may have changed; never 0 */
    uint64_t digest, digest_version; /* the cache of acl_users_digest */
    bool restricts_keys;             /* the cache of acl_restricts_keys */
    uint64_t restricts_version;
    void (*loaded)(void *owner); /* may be NULL */
    void *loaded_owner;
};

/* Records a denial for ACL LOG and INFO. */
void acl_note_denial(struct acl *acl, const struct call *call, enum denied reason, struct slice object,
                     struct slice user);
/* The callbacks of struct exec_rights, for commands of restricted sessions. acl_check_call returns NULL or
 * the error, and records the denial; acl_allows only answers. */
const char *acl_check_call(void *owner, const struct call *call);
bool acl_allows(void *owner, const struct call *call);

#endif
