/* An empty sentinel that another one contacts may have lost its state, or may merely have the address of a
 * dead sentinel of another deployment. It fetches the sender's record, and joins only if that record has the
 * servers that it is configured to monitor. A sentinel that monitors nothing joins nothing. */
#ifndef TORC_SENTINEL_INVITATION_H
#define TORC_SENTINEL_INVITATION_H

#include "sentinel/members/monitored.h"
#include "sentinel/peers/peers.h"

/* Call for each message that an empty sentinel receives. host:port is the sender's address. */
void invitation_consider(struct monitored *mon, struct peers *peers, struct slice host, uint16_t port);

#endif
