/* Asks the kernel which local address it would use to reach each monitored server. */
#include "sentinel/members/own_address.h"
#include <stdio.h>

/* The route to a loopback server says nothing about how other machines reach us, so it is the last resort. */
bool own_address_find(const struct monitored *mon, char *host) {
    bool found = false;
    if (mon->settings->announce_ip) {
        snprintf(host, LOOKUP_HOST_MAX + 1, "%s", mon->settings->announce_ip);
        return true;
    }
    for (struct link *at = mon->servers.next; at != &mon->servers; at = at->next) {
        const struct io_addr *there = &LIST_OWNER(at, struct server, link)->commands.addr;
        struct io_addr here;
        if (there->len == 0 || (found && io_addr_is_loopback(there)) || !io_addr_toward(there, &here))
            continue;
        io_addr_host(&here, host);
        found = true;
        if (!io_addr_is_loopback(there)) break;
    }
    return found;
}
