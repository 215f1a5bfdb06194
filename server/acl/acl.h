/* The server's side of ACLs: authentication of sessions, permission checks and the ACL command.
 *
 *      AUTH, HELLO ─► acl_login ─► session.user, and SESSION_RESTRICTED unless the user may do everything
 *      exec ─► SESSION_RESTRICTED ─► acl_check_call ─► rights_check (rights.h) ─► NOPERM, counted and logged
 *
 * Commands of an unrestricted user are never checked. A user is changed in place, so sessions can keep a
 * pointer to it. Deleting a user closes its sessions. */
#ifndef TORC_ACL_ACL_H
#define TORC_ACL_ACL_H

#include "common/base/log.h"
#include "common/conf/conf.h"
#include "common/metrics/info.h"
#include "server/exec/exec.h"
#include "server/pubsub/pubsub.h"

struct acl;
struct acl_user;

/* All are borrowed and outlive the acl. */
struct acl_parts {
    struct exec *exec;
    struct logger *log;
    const struct conf_files *files;
    const char *const *dir; /* the directory of a relative `aclfile` */
    struct net *net;
    /* Calls `visit` for each client's session. */
    void (*each_session)(struct net *net, void (*visit)(void *arg, struct session *s), void *arg);
    /* Appends the client's CLIENT LIST line; nothing for an internal session. */
    void (*describe)(const struct session *s, struct buf *out);
};

/* The conf that gets its options is destroyed before the acl. */
struct acl *acl_create(void);
/* Call after the configuration is loaded: creates the users from it or from the ACL file. On failure logs the
 * reason and returns false. */
bool acl_start(struct acl *acl, const struct acl_parts *parts);
void acl_destroy(struct acl **acl);

/* --- sessions --- */

/* For a new session and for RESET: sets the default user, and requires authentication if that user needs
 * it. */
void acl_reset_session(const struct acl *acl, struct session *s);
/* Authenticates the session. If the name or password is wrong, adds an ACL LOG entry and returns false. */
bool acl_login(struct acl *acl, const struct call *call, struct slice name, struct slice password);
/* Authenticates the session as the first enabled user among the names of its certificate, each of which ends
 * with a NUL. If there is none, adds an ACL LOG entry and leaves the session as it is. */
void acl_login_by_certificate(struct acl *acl, struct session *s, struct slice names, int64_t now_ms);
/* Whether a new connection would be logged in after AUTH with these arguments. `name` may be NULL. With a
 * NULL `password.ptr`, the connection sends no AUTH. Nothing is logged. */
bool acl_would_accept(const struct acl *acl, const char *name, struct slice password);
/* Whether the default user is `nopass`. Any client is then accepted, unless that user is off. */
bool acl_needs_no_password(const struct acl *acl);
/* Sets the default user's password, for `requirepass`. Empty means `nopass`. */
void acl_require(struct acl *acl, struct slice password);

const struct acl_user *acl_find(const struct acl *acl, struct slice name); /* NULL: no such user */
const char *acl_name_of(const struct session *s);

/* Runs an ACL subcommand that changes users. Another command may carry it. */
void acl_run_change(struct acl *acl, struct call *call);
/* The ACL command. Its module is the acl. */
extern const struct command_binding acl_bindings[];

extern const struct module acl_module; /* self: the acl */

#endif
