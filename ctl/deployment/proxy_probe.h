/* Reads through several proxies at once, as an application would, from each shard that has slots. */
#ifndef TORC_CTL_DEPLOYMENT_PROXY_PROBE_H
#define TORC_CTL_DEPLOYMENT_PROXY_PROBE_H

#include "common/record/record.h"
#include "ctl/core/link.h"

enum probe_outcome {
    PROBE_SILENT,      /* no connection, or no reply of the proxy itself */
    PROBE_REJECTED,    /* it accepts none of the logins */
    PROBE_FOREIGN,     /* it serves another deployment */
    PROBE_DENIED,      /* the requests are forbidden or renamed, so nothing is proved */
    PROBE_SHARD_FAILS, /* a request for a shard got an error, or no reply */
    PROBE_SERVES,
};

struct proxy_probe {
    struct address address; /* set by the caller */
    unsigned machine;       /* for the caller's use */
    enum probe_outcome outcome;
    const char *shard; /* the first that fails, borrowed from the record; NULL: it is not known */
    char why[200];
};

struct probe_logins {
    struct resp_credentials all[12]; /* borrowed; they are tried in this order */
    unsigned count;
};

/* Fills in the outcomes, within a few seconds. `model` gives the event loop and the TLS options. */
void proxy_probe_run(const struct ctl_link *model, const struct record *r, const struct probe_logins *logins,
                     struct proxy_probe *probes, unsigned count);

#endif
