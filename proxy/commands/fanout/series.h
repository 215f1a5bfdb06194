/* Queries over many time series. Each shard replies with its results, which common/timeseries merges. */
#ifndef TORC_PROXY_SERIES_H
#define TORC_PROXY_SERIES_H

#include "proxy/commands/fanout/gather.h"

void series_run(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc);

#endif
