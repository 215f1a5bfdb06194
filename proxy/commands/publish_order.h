/* Keeps the order of messages within a client's pipeline, whose requests run on several shards at once. A
 * message has its place by the time of its request's reply, so it is enough to wait for earlier replies:
 *
 *      this request                  waits for scripts and transactions, and for
 *      PUBLISH                       writes on other shards, which it may announce
 *      SPUBLISH                      nothing else
 *      a script that names PUBLISH   messages; but for no request of its own slot
 *
 * One shard is not enough, because a move or failover keeps only the order of each slot. A function counts as
 * a script whose text is that of all libraries. */
#ifndef TORC_PROXY_PUBLISH_ORDER_H
#define TORC_PROXY_PUBLISH_ORDER_H

#include "proxy/clients/client.h"

/* Whether the command must wait until the client's queue, which is not empty, has been answered. */
bool publish_order_waits(struct client *c, const struct command_spec *spec, const struct slice *argv,
                         int argc, int64_t place);

#endif
