/* What a connection has said about itself. */
#ifndef TORC_NET_CLIENT_IDENTITY_H
#define TORC_NET_CLIENT_IDENTITY_H

#include "common/base/list.h"
#include "common/connection/client_names.h"

struct client_identity {
    struct client_names names;
    bool names_callers;    /* it has sent VERB_CALLER (callers.h) */
    uint32_t caller_token; /* of the request under way; 0: none */
    /* See proxies.h. */
    struct proxy *proxy;   /* borrowed; NULL: it is no proxy's connection, and the rest is unused */
    struct client *client; /* the owner of this identity */
    struct link in_proxy;
    int64_t pinged_us;
    bool has_health_checks;
};

#endif
