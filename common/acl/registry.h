/* The users of one program: where they come from, and how ACL changes them.
 *
 *      `user` lines, aclfile, requirepass ─┐
 *      ACL SETUSER, DELUSER, LOAD ─────────┴─► users ─► whoever is one of them (struct acl_registry_ops)
 *
 * A user that changes is the same struct afterwards, so that who is one may point to it. The one named
 * default is always there, and always the same: where nobody says what it is, `requirepass` does. */
#ifndef TORC_ACL_REGISTRY_H
#define TORC_ACL_REGISTRY_H

#include "common/acl/acl_log.h"
#include "common/acl/users.h"
#include "common/base/log.h"
#include "common/conf/conf.h"

/* `by`: of the request (struct acl_request) that did it; NULL: none. */
struct acl_registry_ops {
    void (*changed)(void *owner, const struct acl_user *user, void *by); /* it may do something else now */
    void (*ended)(void *owner, const struct acl_user *user, void *by);   /* whoever is that user has to go */
};

/* All borrowed, and outlive the registry. */
struct acl_registry_parts {
    struct logger *log;
    const struct conf_files *files;
    const char *const *dir; /* where `aclfile` is, unless it says so itself; NULL: here */
    const struct acl_registry_ops *ops;
    void *owner;
};

struct acl_registry {
    struct {
        char *file;       /* aclfile; NULL: users are in the configuration */
        int all_channels; /* acl-pubsub-default: what new users may subscribe to */
        int64_t log_max;  /* acllog-max-len */
    } conf;
    struct conf *options;
    struct acl_registry_parts parts;
    struct users users;
    struct acl_user *first; /* the one named default */
    struct texts lines;     /* `user` lines, word by word, until they are settled; tag: the line */
    unsigned line_count;
    struct users declared; /* what they say, until the start */
    struct acl_log denials;
    uint64_t denied[DENIED_CHANNEL + 1]; /* by enum denied */
};

/* Declares the options (before loading), those of `requirepass` and the rest of the conf being there. `r` is
 * zero-initialised. */
void acl_registry_register(struct acl_registry *r, struct conf *conf);
/* After loading: the users are there. False: they cannot be had, and the log says why. */
bool acl_registry_start(struct acl_registry *r, const struct acl_registry_parts *parts);
void acl_registry_deinit(struct acl_registry *r); /* the conf clears its values */

/* Whoever comes may go on as the default user. */
static inline bool acl_registry_is_open(const struct acl_registry *r) {
    return r->first->on && r->first->any_password;
}
/* NULL: the name or the password is wrong. */
const struct acl_user *acl_registry_login(const struct acl_registry *r, struct slice name,
                                          struct slice password);
/* What `requirepass` says of the default user; empty: any password is right. */
void acl_registry_require(struct acl_registry *r, struct slice password);
/* Notes a refusal for ACL LOG, and counts it. */
void acl_registry_note(struct acl_registry *r, const struct acl_denial *denial, int64_t now_ms);

/* A subcommand of ACL, whose arity is right. */
struct acl_request {
    const struct command_spec *spec;
    const struct slice *argv;
    int argc;
    struct resp_writer *reply;
    int64_t now_ms;
    void *by;
};
/* All but WHOAMI. */
void acl_registry_run(struct acl_registry *r, const struct acl_request *q);

/* --- within the folder --- */

/* The ACL file. True, or an error for the client and the log. */
bool acl_registry_load(struct acl_registry *r, void *by, struct buf *error);
bool acl_registry_save(const struct acl_registry *r, struct conf_error *err);
/* The user is what `now` says. */
void acl_registry_change(struct acl_registry *r, struct acl_user *user, const struct acl_user *now, void *by);

#endif
