/* Queries over many time series. Each shard replies with its results, which common/timeseries merges. */
#ifndef TORC_PROXY_SERIES_H
#define TORC_PROXY_SERIES_H

#include "proxy/clients/transactions/amendments.h"

/* Outside a transaction, the amendments are NULL and the request is a deferred one. */
amendment_handler series_run;

#endif
