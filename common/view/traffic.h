/* A server's requests and their latency, from the differences between two of its replies. */
#ifndef TORC_VIEW_TRAFFIC_H
#define TORC_VIEW_TRAFFIC_H

#include "common/base/slice.h"

#define TRAFFIC_BUCKETS 24 /* bucket k counts the durations above 2^(k-1) and up to 2^k microseconds */

/* Per second. Those of several servers can be added. */
struct traffic_rates {
    bool known;
    double requests, busy_us;
    double buckets[TRAFFIC_BUCKETS];
};

struct traffic { /* zero-initialised is valid */
    struct traffic_rates rates;
    int64_t counted_us, histogram_us; /* when the counters below were read; 0: never */
    uint64_t requests, busy_us, buckets[TRAFFIC_BUCKETS];
};

/* Whether monitoring or Torc's own programs send this command. Such commands are not counted. */
bool traffic_is_housekeeping(struct slice command);
void traffic_take_info(struct traffic *t, struct slice info, int64_t now_us);       /* INFO's text */
void traffic_take_histogram(struct traffic *t, struct slice reply, int64_t now_us); /* LATENCY HISTOGRAM */
void traffic_add(struct traffic_rates *sum, const struct traffic_rates *more);
/* These three return NAN if the figure is not known. */
double traffic_requests(const struct traffic_rates *r);
double traffic_mean_us(const struct traffic_rates *r);
double traffic_p99_us(const struct traffic_rates *r);

#endif
