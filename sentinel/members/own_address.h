/* Where the others reach this sentinel: at the address that its servers see, unless announce-ip says
 * otherwise. That is not known before there is a server, and may change while it runs. */
#ifndef TORC_SENTINEL_OWN_ADDRESS_H
#define TORC_SENTINEL_OWN_ADDRESS_H

#include "sentinel/members/monitored.h"

/* Asks no DNS. `host` has LOOKUP_HOST_MAX + 1 bytes. False: there is no way to any server yet. */
bool own_address_find(const struct monitored *mon, char *host);

#endif
