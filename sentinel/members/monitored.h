/* The monitored servers: keeps the set of connections in step with the record.
 *
 *      `sentinel monitor` ─► connect ── INFO shows a primary ──► its group is added to the record
 *                               └─ INFO lists replicas ─► connect ─► they are added as members
 *      a member announces an address ─► connect ── it reports its id ──► the record gets the new address
 *      the record changes ─► connections are opened, moved or closed to match
 *
 * Observations of the servers go to the controller, and the controller's commands go to the servers. */
#ifndef TORC_SENTINEL_MONITORED_H
#define TORC_SENTINEL_MONITORED_H

#include "common/base/rng.h"
#include "sentinel/control/controller.h"
#include "sentinel/members/relay.h"
#include "sentinel/watch/logins.h"
#include "sentinel/watch/server.h"

struct monitored_ops {
    void (*up)(void *owner, struct server *s); /* connected and identified */
    /* Another sentinel's hello. */
    void (*on_hello_message)(void *owner, struct server *s, struct slice hello);
    void (*on_info_parsed)(void *owner, struct server *s); /* its INFO was parsed */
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
    bool is_newcomer; /* this sentinel started without a record */
    /* Every server is in exactly one of these lists. A leaving server has no id and is in no group's list;
     * it is freed once its connections have drained. */
    struct link servers, leaving;
    struct map ids; /* member id to server; an entry's server has that id and is not leaving */
    /* While this sentinel has no register: why it cannot rebuild one, as of its last survey; or empty. */
    struct buf rebuild_obstacle;
    struct relay relay;
    struct logins logins;
    const struct monitored_ops *ops;
    void *owner;
};

void monitored_init(struct monitored *mon, const struct monitored_parts *parts, struct settings *settings,
                    const struct monitored_ops *ops, void *owner);
void monitored_start(struct monitored *mon, struct controller *controller);
void monitored_tick(struct monitored *mon); /* call on every tick */
void monitored_close(struct monitored *mon);
bool monitored_drained(const struct monitored *mon);
void monitored_deinit(struct monitored *mon);

/* Like record_group, but tries index `at` first. A group usually keeps its index from one version of the
 * record to the next, so comparing two records stays linear. */
const struct record_group *record_group_near(const struct record *r, struct slice name, unsigned at);

struct server *monitored_find(const struct monitored *mon, const char *id);
struct server *monitored_find_at(const struct monitored *mon, const struct group_settings *g,
                                 const char *host, uint16_t port);
/* The group's primary according to the record or, if the group is not recorded yet, the server in its
 * `monitor` line. May return NULL. */
struct server *monitored_primary(const struct monitored *mon, const struct group_settings *g);

/* Whether the server belongs to another deployment than the record's. Without a record, the deployment of the
 * group's configured server counts, so that a remembered address cannot lead this sentinel elsewhere. */
bool monitored_is_foreign(const struct monitored *mon, const struct server *s);

/* The IP address in a rewritten `monitor` line may no longer lead to this sentinel's last deployment. A
 * sentinel without a record then waits a while for an answer from the host name that the line had before.
 * Returns that server, or NULL if there is nothing to wait for. */
const struct server *monitored_awaited_name(const struct monitored *mon, const struct group_settings *g);

/* Start and stop monitoring a group's servers. */
void monitored_add_group(struct monitored *mon, struct group_settings *g);
void monitored_remove_group(struct monitored *mon, struct group_settings *g);
/* Drops the servers that are not in the record, and restarts discovery from the configured addresses. */
void monitored_reset_group(struct monitored *mon, struct group_settings *g);
/* Reconnects to the group's servers after their credentials changed. */
void monitored_reconnect_group(struct monitored *mon, struct group_settings *g);
/* Polls the group's servers for INFO now and more often for a while, because roles are about to change. */
void monitored_refresh_info(struct monitored *mon, const char *group);
/* Connects to an address that a member is said to have, to verify which one is there. */
void monitored_announced(struct monitored *mon, struct group_settings *g, const struct host_port *at);
/* The same for SENTINEL LOCATE, whose address also replaces another name of the same process. */
void monitored_located(struct monitored *mon, struct group_settings *g, const struct host_port *at);
/* The controller's callbacks. A command for a member that is not connected and identified is dropped; the
 * controller repeats it. */
void monitored_apply_record(struct monitored *mon, const struct record *before, const struct record *now);
void monitored_send_adopt(struct monitored *mon, const struct record_member *m, struct slice text);
void monitored_send_fence(struct monitored *mon, const struct record_group *g, const struct record_member *m,
                          uint64_t epoch);
void monitored_send_detach(struct monitored *mon, const struct record_group *g, const struct record_member *m,
                           uint64_t epoch);
void monitored_send_replicaof(struct monitored *mon, const struct record_member *m, const char *host,
                              uint16_t port);

#endif
