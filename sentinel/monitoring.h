/* The sentinel's side of metrics-port: its figures and its readiness. */
#ifndef TORC_SENTINEL_MONITORING_H
#define TORC_SENTINEL_MONITORING_H

#include "common/service/monitoring.h"
#include "sentinel/commands/commands.h"

struct sentinel_monitoring {
    struct monitoring monitoring;
    const struct command_context *context; /* borrowed */
};

/* Opens metrics-port, if it is set. Returns false after logging the reason. */
bool sentinel_monitoring_start(struct sentinel_monitoring *m, const struct command_context *context,
                               const struct monitoring_options *options);

#endif
