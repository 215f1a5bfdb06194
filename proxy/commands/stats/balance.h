/* Measures how unevenly a pool is loaded: the highest ratio of a server's actual share to its fair share
 * by weight. 1 means even, and 0 means that there is nothing to measure. */
#ifndef TORC_PROXY_BALANCE_H
#define TORC_PROXY_BALANCE_H

#include "proxy/commands/stats/metrics.h"

enum balance_measure { BALANCE_RING, BALANCE_KEYS, BALANCE_REQUESTS, BALANCE_MEASURES };
double balance_unevenness(const struct metrics_totals *t, enum balance_measure measure);
double balance_fair_share(const struct metrics_totals *t, const struct server_total *s);
const char *balance_name(enum balance_measure measure);

#endif
