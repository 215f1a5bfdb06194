/* CLIENT CAPA redirect: outside cluster mode, a replica sends such a client to its primary. */
#ifndef TORC_REPL_REDIRECT_H
#define TORC_REPL_REDIRECT_H

#include "server/exec/exec.h"
#include "server/repl/replica/uplink.h"

struct redirect {
    const struct uplink *uplink; /* borrowed */
    char error[320];
};

/* Registers the gate. */
void redirect_start(struct redirect *r, struct exec *x, const struct keyspace *ks,
                    const struct uplink *uplink);
/* "REDIRECT host:port" if this call belongs on the primary, else NULL. Valid until the next call. */
const char *redirect_check(void *redirect, const struct call *call);

#endif
