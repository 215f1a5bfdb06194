/* One attempt to begin the snapshots of all shards at the same point in time, and the parts that then arrive
 * (common/protocol/snapshot_part.h). Replies are only recorded, and the owner calls parts_step. */
#ifndef TORC_PROXY_SNAPSHOT_PARTS_H
#define TORC_PROXY_SNAPSHOT_PARTS_H

#include "proxy/servers/servers.h"

/* Ordered by severity from PARTS_BUSY on. Those end the attempt, and have an error. */
enum parts_state {
    PARTS_SURVEYING,
    PARTS_DRAINING,
    PARTS_HOLDING,
    PARTS_BEGINNING,
    PARTS_ARRIVING,
    PARTS_COMPLETE,
    PARTS_BUSY,    /* with work that ends by itself */
    PARTS_FAILED,  /* another attempt may succeed */
    PARTS_REFUSED, /* it would not */
};

struct parts;

/* The servers hold their clients for at most `hold_ms`. */
struct parts *parts_create(struct servers *s, int hold_ms);
/* Closes the connections, which ends the holds and the snapshots. */
void parts_destroy(struct parts **parts);
enum parts_state parts_step(struct parts *p);
const char *parts_error(const struct parts *p); /* with its code */

/* From PARTS_ARRIVING on: */
uint8_t parts_rdb_version(const struct parts *p);
/* Takes the next bytes of the file's records, which are borrowed until the next call or turn. Returns false
 * if they have not arrived. */
bool parts_take(struct parts *p, struct slice *bytes);

#endif
