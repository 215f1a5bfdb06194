/* The users of one program: their sources, and the ACL subcommands that change them.
 *
 *      `user` lines, aclfile, requirepass ─┐
 *      ACL SETUSER, DELUSER, LOAD ─────────┴─► users ─► the program's sessions (struct acl_registry_ops)
 *
 * A user is changed in place, so sessions may point to it. The default user always exists and is always the
 * same struct. If no line defines it, `requirepass` does. */
#ifndef TORC_ACL_REGISTRY_H
#define TORC_ACL_REGISTRY_H

#include "common/acl/acl_log.h"
#include "common/acl/users.h"
#include "common/base/log.h"
#include "common/conf/conf.h"

/* `by` is taken from the acl_request that caused the change, or is NULL. */
struct acl_registry_ops {
    void (*changed)(void *owner, const struct acl_user *user, void *by); /* its rules have changed */
    void (*ended)(void *owner, const struct acl_user *user, void *by);   /* close all its sessions */
};

/* All are borrowed and outlive the registry. */
struct acl_registry_parts {
    struct logger *log;
    const struct conf_files *files;
    const char *const *dir; /* the directory of a relative `aclfile`; NULL: the working directory */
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
    struct acl_user *first; /* the default user */
    struct texts lines;     /* the words of `user` and `role` lines until they are parsed; tag: the line */
    unsigned line_count;
    struct users declared; /* the users of those lines, until acl_registry_start */
    struct users unsaved;  /* the names of users changed at run time; `on`: it existed before */
    unsigned times_saved;  /* conf_times_saved at the latest of those changes */
    struct acl_log denials;
    uint64_t denied[DENIED_REASONS]; /* counters, indexed by enum denied */
};

/* Registers the options; call before loading the configuration. `conf` must also have `requirepass`, and `r`
 * must be zero-initialised. */
void acl_registry_register(struct acl_registry *r, struct conf *conf);
/* Call after loading the configuration: creates the users. On failure logs the reason and returns false. */
bool acl_registry_start(struct acl_registry *r, const struct acl_registry_parts *parts);
void acl_registry_deinit(struct acl_registry *r); /* the conf frees the option values */

/* Whether new connections are authenticated as the default user without AUTH. */
static inline bool acl_registry_is_open(const struct acl_registry *r) {
    return r->first->on && r->first->any_password;
}
/* Returns NULL if the name or password is wrong, or the user is off. */
const struct acl_user *acl_registry_login(const struct acl_registry *r, struct slice name,
                                          struct slice password);
/* Adds a copy of the user or role, or gives its rules to the one with that key. Both notify the owner. */
void acl_registry_put(struct acl_registry *r, const struct acl_user *now, void *by);
void acl_registry_remove(struct acl_registry *r, struct acl_user *user, void *by);
/* Sets the default user's password, for `requirepass`. Empty means `nopass`. */
void acl_registry_require(struct acl_registry *r, struct slice password);
/* Returns false if CONFIG REWRITE has saved the users in `unsaved` meanwhile. */
bool acl_registry_has_unsaved(const struct acl_registry *r);
/* Records a denial in ACL LOG and in the counters. */
void acl_registry_note(struct acl_registry *r, const struct acl_denial *denial, int64_t now_ms);

/* An ACL subcommand whose arity has been checked. */
struct acl_request {
    const struct command_spec *spec;
    const struct slice *argv;
    int argc;
    int db; /* the caller's database */
    struct resp_writer *reply;
    int64_t now_ms;
    void *by;
};
/* Runs any subcommand except WHOAMI. */
void acl_registry_run(struct acl_registry *r, const struct acl_request *q);

/* --- internal to common/acl --- */

/* Load and save the ACL file. On failure they return false with an error for the client or the log. */
bool acl_registry_load(struct acl_registry *r, void *by, struct buf *error);
bool acl_registry_save(const struct acl_registry *r, struct conf_error *err);
/* Call it after a change of the user. `existed`: the user was there before that change. */
void acl_registry_mark_unsaved(struct acl_registry *r, struct slice name, bool existed);

#endif
