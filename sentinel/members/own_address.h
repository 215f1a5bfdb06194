/* The address at which other sentinels reach this one: announce-ip if set, else the local address of the
 * route to its servers. That address is unknown until a server is monitored, and can change at run time. */
#ifndef TORC_SENTINEL_OWN_ADDRESS_H
#define TORC_SENTINEL_OWN_ADDRESS_H

#include "sentinel/members/monitored.h"

/* Writes the address to `host`, which has LOOKUP_HOST_MAX + 1 bytes, without using DNS. Returns false if
 * there is no route to any server yet. */
bool own_address_find(const struct monitored *mon, char *host);

#endif
