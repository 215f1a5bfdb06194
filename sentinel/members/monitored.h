/* The servers that this sentinel is connected to, and the record that says who they are.
 *
 *      sentinel monitor … ─► a candidate ── INFO: it is a primary ──► its group is added to the record
 *                                └─ INFO names its replicas ─► candidates ─► members of that group
 *      a member announces itself ─► a candidate ── it tells its id ──► the member has that address
 *      record changed ─────► connections follow: new members, other addresses, those that were removed
 *
 * What servers say goes to the controller, and what that orders goes to them. */
#ifndef TORC_SENTINEL_MONITORED_H
#define TORC_SENTINEL_MONITORED_H

#include "common/base/rng.h"
#include "sentinel/control/controller.h"
#include "sentinel/watch/server.h"

struct monitored_ops {
    void (*up)(void *owner, struct server *s);                                   /* it answers commands */
    void (*on_hello_message)(void *owner, struct server *s, struct slice hello); /* of another sentinel */
    void (*on_info_parsed)(void *owner, struct server *s);                       /* it said what it is */
};

/* All borrowed. */
struct monitored_parts {
    struct io *io;
    struct logger *log;
    struct resp_pool *pool;
    struct rng *rng;
};

struct monitored {
    struct watch watch;
    struct settings *settings;
    struct controller *controller;
    struct rng *rng;
    struct link servers, leaving;
    struct map ids; /* the servers that are in the record */
    const struct monitored_ops *ops;
    void *owner;
};

void monitored_init(struct monitored *mon, const struct monitored_parts *parts, struct settings *settings,
                    const struct monitored_ops *ops, void *owner);
void monitored_start(struct monitored *mon, struct controller *controller);
void monitored_tick(struct monitored *mon); /* ten times a second */
void monitored_close(struct monitored *mon);
bool monitored_drained(const struct monitored *mon);
void monitored_deinit(struct monitored *mon);

/* The group of that name, which stood there in another version of the record: with a thousand of them, each
 * is looked for in the right place first. NULL: it is not there. */
const struct record_group *record_group_near(const struct record *r, struct slice name, unsigned at);

struct server *monitored_find(const struct monitored *mon, const char *id);
struct server *monitored_find_at(const struct monitored *mon, const struct group_settings *g,
                                 const char *host, uint16_t port);
/* The primary of a group, or the server that its line names. */
struct server *monitored_primary(const struct monitored *mon, const struct group_settings *g);

/* A line `monitor` is new, or is to go. */
void monitored_add_group(struct monitored *mon, struct group_settings *g);
void monitored_remove_group(struct monitored *mon, struct group_settings *g);
/* Forgets what is not in the record, and asks all others anew. */
void monitored_reset_group(struct monitored *mon, struct group_settings *g);
/* Its password is another one. */
void monitored_reconnect_group(struct monitored *mon, struct group_settings *g);
/* Its servers are asked for INFO now, and often for a while: much changes there. */
void monitored_refresh_info(struct monitored *mon, const char *group);
/* A member says that it is there now, which is looked into. */
void monitored_announced(struct monitored *mon, struct group_settings *g, const struct host_port *at);
/* From the controller. */
void monitored_apply_record(struct monitored *mon, const struct record *before, const struct record *now);
void monitored_send_adopt(struct monitored *mon, const struct record_member *m, struct slice text);
void monitored_send_fence(struct monitored *mon, const struct record_group *g, const struct record_member *m,
                          uint64_t epoch);
void monitored_send_detach(struct monitored *mon, const struct record_group *g, const struct record_member *m,
                           uint64_t epoch);
void monitored_send_replicaof(struct monitored *mon, const struct record_member *m, const char *host,
                              uint16_t port);

#endif
