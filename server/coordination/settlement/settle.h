/* SETTLE: applies a batch of a proxy's regional counters once, and replies with their values. */
#ifndef TORC_SETTLEMENT_SETTLE_H
#define TORC_SETTLEMENT_SETTLE_H

#include "common/base/log.h"
#include "server/coordination/settlement/senders.h"
#include "server/keyspace/request/ttl_cache.h"
#include "server/module/module.h"

struct settlement {
    struct exec *exec;
    const struct logger *log; /* borrowed */
    struct senders senders;
    struct ttl_cache ttls;
};

extern const struct module settlement_module;

#endif
