/* The address of a process. torc-ctl prints and parses all addresses here. */
#ifndef TORC_CTL_ADDRESS_H
#define TORC_CTL_ADDRESS_H

#include "common/slots/slot_map.h"

#define ADDRESS_MAX (SLOT_MAP_HOST_MAX + 16)

struct address {
    char text[ADDRESS_MAX]; /* "host:port", with brackets around an IPv6 address */
    char host[SLOT_MAP_HOST_MAX + 1];
    uint16_t port;
};

struct address address_make(const char *host, unsigned port);
/* Of a struct with `host` and `port`, such as a member of the record. ADDRESS_OF(p).text is valid until the
 * end of the statement. */
#define ADDRESS_OF(p) address_make((p)->host, (p)->port)
/* Returns false if the text is not "host:port". out->text has the text either way. */
bool address_parse(struct address *out, const char *text);
/* Whether the text is the path of a Unix socket. */
bool address_is_socket(const char *text);
/* From the value of a field such as "slave0" in INFO. Returns false for a tool, which has no port. */
bool address_of_replica(struct address *out, struct slice value);

#endif
