/* A managed server that no sentinel watches tells them where it is: it may have another address than the
 * record knows.
 *
 *      nobody watches ─► the next sentinel of the record ─► SENTINEL ANNOUNCE <group> <member> <host> <port>
 *
 * That decides nothing. The sentinel connects, asks who is there, and only then changes the record. */
#ifndef TORC_GUARD_ANNOUNCER_H
#define TORC_GUARD_ANNOUNCER_H

#include "common/net/resp_client.h"
#include "server/guard/heartbeat.h"
#include "server/repl/uplink.h"

/* All borrowed. */
struct announcer_parts {
    const struct record *record;
    const struct heartbeat *heartbeat;
    const struct uplink_parts *link; /* it connects, and names itself, as it does to a primary */
};

struct announcer {
    struct announcer_parts parts;
    struct resp_credentials login; /* options */
    struct resp_pool pool;
    struct resp_client caller;
    struct io_timer timer;
    unsigned calls;    /* so far; sentinels take turns */
    int64_t warned_us; /* of a refusal; 0: never */
    bool stopped;
};

/* Before loading; `b` is zero-initialised and outlives the conf. */
void announcer_register_options(struct announcer *b, struct conf *conf);
void announcer_init(struct announcer *b, const struct announcer_parts *parts);
/* The server is managed: it looks now and then, for as long as that lasts. */
void announcer_begin(struct announcer *b);
/* False while a connection is closing. */
bool announcer_stop(struct announcer *b);
void announcer_deinit(struct announcer *b);

#endif
