/* Decides when a thread sends. A send and a wake-up cost as much as dozens of requests, so batches matter.
 *
 * A wave is what one turn sends to several servers of this machine. They answer one by one. If each answer
 * were passed on at once, a pipeline would get its replies in pieces, and the next requests would wake each
 * server for one or two of them. So small batches wait until all servers of the wave have begun to answer:
 *
 *      servers    A B C ─► . . . A . . C . . B ─► A B C ─► . . .
 *                          └─── the wave ────┘
 *
 * A short silence also ends a wave, and a late server is not awaited again until it has answered. A client
 * that has all its replies never waits for them. Only servers on loopback are awaited, because others would
 * add the network's delay. */
#ifndef TORC_PROXY_WAVES_H
#define TORC_PROXY_WAVES_H

#include "proxy/servers/backend.h"

/* Whether small batches wait in this turn. Ask before waves_send. */
bool waves_hold(const struct traffic *traffic, int64_t now_us);
/* Ends a turn: sends what need not wait. `replies`: this turn also sends to clients. */
void waves_send(struct traffic *traffic, int64_t now_us, bool replies);
/* How long the next turn may sleep; -1: without a limit. `replies`: some are waiting. */
int64_t waves_timeout_us(const struct traffic *traffic, int64_t now_us, bool replies);

#endif
