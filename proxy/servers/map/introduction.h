/* What the proxy tells the sentinels about itself (common/protocol/introduction.h). */
#ifndef TORC_PROXY_INTRODUCTION_H
#define TORC_PROXY_INTRODUCTION_H

#include "proxy/servers/backend.h"
#include "proxy/servers/servers.h"

struct introduction {
    struct buf fixed; /* the items that never change */
    struct buf text;
    uint32_t version; /* of `text` */
};

/* Follows the options and the certificates. */
void introduction_update(struct introduction *in, const struct servers *s);
/* Sends nothing if the connection has the present text. `b` may be NULL. */
void introduction_send(const struct introduction *in, struct backend *b);
void introduction_deinit(struct introduction *in);

#endif
