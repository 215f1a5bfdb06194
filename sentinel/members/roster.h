/* The servers that this sentinel is connected to, and the record that says who they are.
 *
 *      sentinel monitor … ─► a candidate ── INFO: it is a primary ──► its group is added to the record
 *                                └─ INFO names its replicas ─► candidates ─► members of that group
 *      a member announces itself ─► a candidate ── it tells its id ──► the member has that address
 *      record changed ─────► connections follow: new members, other addresses, those that were removed
 *
 * What servers say goes to the controller, and what that orders goes to them. */
#ifndef TORC_SENTINEL_ROSTER_H
#define TORC_SENTINEL_ROSTER_H

#include "common/base/rng.h"
#include "sentinel/control/controller.h"
#include "sentinel/watch/server.h"

struct roster_ops {
    void (*up)(void *owner, struct server *s);                        /* it answers commands */
    void (*heard)(void *owner, struct server *s, struct slice hello); /* of another sentinel */
    void (*informed)(void *owner, struct server *s);                  /* it said what it is */
};

/* All borrowed. */
struct roster_parts {
    struct io *io;
    struct logger *log;
    struct resp_pool *pool;
    struct rng *rng;
};

struct roster {
    struct watch watch;
    struct settings *settings;
    struct controller *controller;
    struct rng *rng;
    struct link servers, leaving;
    struct map ids; /* the servers that are in the record */
    const struct roster_ops *ops;
    void *owner;
};

void roster_init(struct roster *r, const struct roster_parts *parts, struct settings *settings,
                 const struct roster_ops *ops, void *owner);
void roster_begin(struct roster *r, struct controller *controller);
void roster_tend(struct roster *r); /* ten times a second */
void roster_close(struct roster *r);
bool roster_drained(const struct roster *r);
void roster_deinit(struct roster *r);

/* The group of that name, which stood there in another version of the record: with a thousand of them, each
 * is looked for in the right place first. NULL: it is not there. */
const struct record_group *record_group_near(const struct record *r, struct slice name, unsigned at);

struct server *roster_find(const struct roster *r, const char *id);
struct server *roster_at(const struct roster *r, const struct group_settings *g, const char *host,
                         uint16_t port);
/* The primary of a group, or the server that its line names. */
struct server *roster_primary(const struct roster *r, const struct group_settings *g);

/* A line `monitor` is new, or is to go. */
void roster_watch(struct roster *r, struct group_settings *g);
void roster_forget(struct roster *r, struct group_settings *g);
/* Forgets what is not in the record, and asks all others anew. */
void roster_reset(struct roster *r, struct group_settings *g);
/* Its password is another one. */
void roster_login_again(struct roster *r, struct group_settings *g);
/* Its servers are asked for INFO now, and often for a while: much changes there. */
void roster_ask_soon(struct roster *r, const char *group);
/* A member says that it is there now, which is looked into. */
void roster_announced(struct roster *r, struct group_settings *g, const struct named *at);
/* From the controller. */
void roster_record(struct roster *r, const struct record *before, const struct record *now);
void roster_adopt(struct roster *r, const struct record_member *m, struct slice text);
void roster_refuse(struct roster *r, const struct record_group *g, const struct record_member *m,
                   uint64_t epoch);
void roster_detach(struct roster *r, const struct record_group *g, const struct record_member *m,
                   uint64_t epoch);
void roster_follow(struct roster *r, const struct record_member *m, const char *host, uint16_t port);

#endif
