/* Makes an untrusted server of a pool trusted again (hints.h). */
#ifndef TORC_PROXY_REBUILD_H
#define TORC_PROXY_REBUILD_H

#include "common/base/buf.h"
#include "proxy/servers/hints.h"
#include "proxy/servers/servers.h"

struct rebuild {
    struct servers *servers;
    uint64_t server; /* hints_server_id */
    /* Called when a request has been answered. `error` is empty if the rebuild has advanced. */
    void (*stepped)(struct rebuild *r, struct slice error);

    uint64_t generation, map_epoch; /* a change of either starts the scan again */
    uint64_t flushing;              /* the databases of the flush in flight */
    uint16_t shard;                 /* the server being scanned */
    bool knows_dbs;
    struct buf dbs;    /* its databases that remain to be scanned, as ints; the last one is next */
    struct buf cursor; /* of SCAN; empty: at the start */
};

/* Sends the next request, and returns true if it has. The server must be ready for repair. */
bool rebuild_step(struct rebuild *r, struct upstream *u);
void rebuild_deinit(struct rebuild *r);

#endif
