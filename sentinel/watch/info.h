/* The replication fields of a server's INFO reply. */
#ifndef TORC_SENTINEL_INFO_H
#define TORC_SENTINEL_INFO_H

#include "common/base/buf.h"
#include "common/health/safeguards.h"
#include "common/health/takeover.h"
#include "common/net/lookup.h"

enum server_role { ROLE_UNKNOWN, ROLE_PRIMARY, ROLE_REPLICA };
const char *server_role_name(enum server_role role); /* Redis's words: "master", "slave" */

/* The address of a server. */
struct host_port {
    char host[LOOKUP_HOST_MAX + 1];
    uint16_t port;
};

struct server_info {
    struct buf text;   /* the whole reply, for SENTINEL INFO-CACHE */
    int64_t parsed_us; /* when it arrived */
    enum server_role role;
    int64_t role_us; /* when this role was first reported */
    char run_id[41];
    struct host_port primary; /* its primary, if it is a replica */
    bool link_up, syncs;      /* its link to the primary is up; a full sync is in progress */
    bool announced;
    bool values_at_risk; /* its disk for values fails, or has damaged keys */
    int64_t link_down_ms, priority;
    uint64_t offset;
    struct host_port *replicas; /* owned */
    unsigned replica_count;
    struct safeguards safeguards;
    struct takeover takeover;
};

void server_info_init(struct server_info *s);
void server_info_deinit(struct server_info *s);
/* Updates `s` from the text of an INFO reply. */
void server_info_parse(struct server_info *s, struct slice text, int64_t now_us);
/* The value of any field of the last reply, or an empty slice. It is borrowed until the next parse. */
struct slice server_info_field(const struct server_info *s, const char *name);
/* Seconds since the replica at this address last acknowledged; 0 if the last reply does not list it. */
int64_t server_info_replica_lag_s(const struct server_info *s, const char *host, uint16_t port);

#endif
