/* What a server says of itself: the parts of INFO that tell roles. */
#ifndef TORC_SENTINEL_INFO_H
#define TORC_SENTINEL_INFO_H

#include "common/base/buf.h"
#include "common/net/lookup.h"

enum server_role { ROLE_UNKNOWN, ROLE_PRIMARY, ROLE_REPLICA };
const char *server_role_name(enum server_role role); /* as Redis says it: "master", "slave" */

/* Another server that this one names. */
struct host_port {
    char host[LOOKUP_HOST_MAX + 1];
    uint16_t port;
};

struct server_info {
    struct buf text; /* all of it */
    enum server_role role;
    int64_t role_us; /* since when it says so */
    char run_id[41];
    struct host_port primary; /* whom it follows */
    bool link_up, syncs;      /* to that one; a full sync is under way */
    bool announced;
    int64_t link_down_ms, priority;
    uint64_t offset;
    struct host_port *replicas; /* owned */
    unsigned replica_count;
};

void server_info_init(struct server_info *s);
void server_info_deinit(struct server_info *s);
/* Reads an answer to INFO. */
void server_info_parse(struct server_info *s, struct slice text, int64_t now_us);

#endif
