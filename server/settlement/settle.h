/* SETTLE: applies a batch of a proxy's regional counters once, and replies with their values. */
#ifndef TORC_SETTLEMENT_SETTLE_H
#define TORC_SETTLEMENT_SETTLE_H

#include "server/module/module.h"
#include "server/settlement/senders.h"

struct settlement {
    struct exec *exec;
    struct senders senders;
};

extern const struct module settlement_module;

#endif
