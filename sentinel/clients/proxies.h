/* The proxies among the clients. Nothing is stored: the list follows from the connections. */
#ifndef TORC_SENTINEL_CLIENTS_PROXIES_H
#define TORC_SENTINEL_CLIENTS_PROXIES_H

#include "sentinel/clients/client.h"

/* Appends the text of SENTINEL PROXIES, which common/health/proxy_list.h reads. */
void clients_list_proxies(const struct clients *cs, struct buf *out);
/* Each returns a proxy of an older release, or NULL. */
const struct client *clients_proxy_without_pins(const struct clients *cs);
const struct client *clients_proxy_without_queue_pins(const struct clients *cs);

#endif
