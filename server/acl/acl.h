/* Users and what they may do: who a session is, what it is refused, and the ACL command.
 *
 *      AUTH, HELLO ─► acl_login ─► session.user, and SESSION_RESTRICTED unless it may do everything
 *      exec ─► SESSION_RESTRICTED ─► refusal ─► rights_check (rights.h) ─► NOPERM, counted and logged
 *
 * A session whose user may do everything is never asked about. A user that changes is the same struct
 * afterwards, so that sessions keep theirs; one that is deleted takes its sessions with it. */
#ifndef TORC_ACL_ACL_H
#define TORC_ACL_ACL_H

#include "common/base/log.h"
#include "common/conf/conf.h"
#include "common/metrics/info.h"
#include "server/exec/exec.h"
#include "server/pubsub/pubsub.h"

struct acl;
struct acl_user;

/* All borrowed, and outlive the acl. */
struct acl_parts {
    struct exec *exec;
    struct logger *log;
    const struct conf_files *files;
    const char *const *dir; /* where `aclfile` is, unless it says so itself */
    struct net *net;
    /* Calls `visit` for each client's session. */
    void (*each_session)(struct net *net, void (*visit)(void *arg, struct session *s), void *arg);
    /* The client as CLIENT LIST shows it; nothing for who is no client. */
    void (*describe)(const struct session *s, struct buf *out);
};

/* Declares the options (before loading). The conf is borrowed, and destroyed before the acl. */
struct acl *acl_create(struct conf *conf);
/* After loading: the users of the configuration or of the ACL file. False: they cannot be had, and the log
 * says why. */
bool acl_start(struct acl *acl, const struct acl_parts *parts);
void acl_destroy(struct acl **acl);

/* --- sessions --- */

/* The session is new, or as good as new: it is the default user, who may have to log in first. */
void acl_reset_session(const struct acl *acl, struct session *s);
/* Makes the session this user's. False: the name or the password is wrong, which is logged. */
bool acl_login(struct acl *acl, const struct call *call, struct slice name, struct slice password);
/* The default user has none: whoever reaches the server may come in, unless that user is off. */
bool acl_needs_no_password(const struct acl *acl);
/* What `requirepass` says of the default user; empty: any password is right. */
void acl_require(struct acl *acl, struct slice password);

const struct acl_user *acl_find(const struct acl *acl, struct slice name); /* NULL: there is none */
const char *acl_name_of(const struct session *s);

/* Its fields of INFO stats, and resetting them. */
void acl_register_info(struct acl *acl, struct info_registry *registry);
void acl_reset_stats(struct acl *acl);

/* ACL. Module: the acl. */
extern const struct command_binding acl_bindings[];

#endif
