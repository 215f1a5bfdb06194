/* Tells servers of the reads that they were spared, so that they do not evict the keys that are read most.
 *
 *      a read in a pool with copies ───┐               ┌─► TOUCH at the key's other copies
 *                                      ├─► use log ────┤
 *      a read from the hot-key cache ──┘               └─► TOUCH at the key's primary
 *
 * The cache is off in a pool with copies, so a thread's log (common/metrics/use_log.h) has only one kind.
 * Replicas report their own reads. A server gets no TOUCH if its INFO says that reads do not matter to its
 * eviction, and if all say so, nothing is logged. */
#ifndef TORC_PROXY_USE_REPORTS_H
#define TORC_PROXY_USE_REPORTS_H

#include "proxy/clients/client.h"

void use_reports_create(struct clients *clients);
void use_reports_destroy(struct clients *clients);
void use_reports_tend(struct clients *clients, int64_t now_us); /* called from the thread's timer */

/* Notes a read of the key. Returns true if that will cost a server one more command. */
bool use_reports_add_key(struct client *c, struct slice key);
/* In a pool with copies: notes the keys that the command will use at only one of them. */
void use_reports_add_command(struct client *c, const struct command_spec *spec, const struct slice *argv,
                             int argc);

#endif
