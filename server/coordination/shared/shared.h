/* This server's copy of the users and options that were set for the whole deployment.
 *
 *      GUARD SHARE (proxy, torc-ctl) ─► run the change ─► new entries ─┐   ┌─► the file (store.h)
 *      GUARD SYNC (sentinels) ─► merge ─► apply the new entries ───────┴───┴─► SHARED to the sentinels
 *
 * At the start the file is applied over the configuration (but see default_user.h). A server that has no such
 * file, and that no sentinel manages, pays nothing. docs/internals/failover.md describes the protocol. */
#ifndef TORC_SHARED_SHARED_H
#define TORC_SHARED_SHARED_H

#include "server/acl/acl.h"
#include "server/coordination/guard/guard.h"
#include "server/coordination/shared/default_user.h"
#include "server/coordination/shared/store.h"
#include "server/module/module.h"

/* All borrowed. */
struct shared_parts {
    struct io *io;
    struct logger *log;
    struct conf *conf;
    struct resp_pool *pool;
    struct acl *acl;
    struct guard *guard;
    const struct command_names *names;
    const char *const *dir;
    const bool *loading;
    bool (*is_incomplete)(void *server); /* during a load or a full sync */
    void *server;
};

struct shared {
    struct shared_parts parts;
    struct exec *exec; /* borrowed */
    struct shared_value value;
    uint64_t deployment; /* the id of the deployment that the value belongs to; 0: none yet */
    struct shared_store store;
    struct seen_passwords passwords;
    bool unwritten; /* the value has changed since the last write began */
    bool stopping;

    /* What the sentinels' GUARD SYNC has shown. Times are 0 for never. */
    int64_t asked_us;         /* the latest one */
    int64_t current_us;       /* the latest one after which this copy lacked nothing of the sentinel's */
    bool mixed;               /* some member cannot hold the value */
    unsigned level;           /* the lowest feature level of the members; 0: unknown */
    struct buf sentinel_user; /* the user that the sentinel was logged in as */

    struct wait_queue waiters; /* GUARD SHARE commands whose change is still spreading, oldest first */
};

/* Reads the file and assigns its options. Call before any module uses its options. On failure it logs the
 * reason, and the server must not start. */
bool shared_open(struct shared *sh, const struct shared_parts *parts, const struct state_file_owner *server);
/* Applies the file's users. Call after acl_start, and before clients are served. */
void shared_start(struct shared *sh, struct exec *exec);
/* Writes the file to the new folder after CONFIG SET dir. */
void shared_follow_dir(struct shared *sh);
void shared_deinit(struct shared *sh);
/* Whether the entry says that its option is no longer shared. */
bool shared_is_withdrawal(const struct shared_entry *e);

/* GUARD SHARE and GUARD SYNC. Their module is the struct shared. */
extern const struct command_binding shared_bindings[];

extern const struct module shared_module; /* self: the struct shared */

#endif
