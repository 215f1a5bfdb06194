/* The proxy's side of metrics-port: its figures and its readiness. It runs on the first thread. */
#ifndef TORC_PROXY_EXPORTER_H
#define TORC_PROXY_EXPORTER_H

#include "common/service/monitoring.h"

struct commands;

struct exporter {
    struct monitoring monitoring;
    struct commands *commands; /* borrowed */
};

/* Opens metrics-port, if it is set. `e` is zero-initialised. Returns false after logging the reason. */
bool exporter_start(struct exporter *e, struct commands *c);

#endif
