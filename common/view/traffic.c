/* Commands that monitoring and Torc's own programs send are left out. Otherwise an idle server would show
 * their rate, and the latency of INFO. A counter that has gone back, after a restart or CONFIG RESETSTAT,
 * gives no rate. */
#include "common/view/traffic.h"
#include "common/base/split.h"
#include "common/metrics/info_text.h"
#include "common/resp/resp_reply.h"
#include <math.h>

/* --- counters --- */

bool traffic_is_housekeeping(struct slice command) {
    static const char *const names[] = {"acl",   "auth",     "client", "cluster", "command", "config",
                                        "guard", "hello",    "info",   "latency", "memory",  "ping",
                                        "psync", "replconf", "role",   "slowlog"};
    struct slice container = slice_take_until(&command, '|');
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
        if (slice_is(container, names[i])) return true;
    return false;
}

void traffic_take_info(struct traffic *t, struct slice info, int64_t now_us) {
    uint64_t requests = 0, busy_us = 0;
    for (struct slice rest = info, name, value; info_text_next(&rest, &name, &value);) {
        struct slice command = info_text_after(name, "cmdstat_");
        if (command.len == 0 || traffic_is_housekeeping(command)) continue;
        requests += (uint64_t)info_text_number(info_text_item(value, "calls"));
        busy_us += (uint64_t)info_text_number(info_text_item(value, "usec"));
    }
    requests -= (uint64_t)info_text_int(info, "own_requests");
    double seconds = (double)(now_us - t->counted_us) / 1e6;
    t->rates.known = t->counted_us && seconds > 0 && requests >= t->requests && busy_us >= t->busy_us;
    if (t->rates.known) {
        t->rates.requests = (double)(requests - t->requests) / seconds;
        t->rates.busy_us = (double)(busy_us - t->busy_us) / seconds;
    }
    t->requests = requests;
    t->busy_us = busy_us;
    t->counted_us = now_us;
}

/* `bounds` lists each upper bound with the number of calls up to it. */
static void add_buckets(uint64_t *buckets, struct slice bounds) {
    uint64_t below = 0;
    for (struct slice element = {0}; resp_next_element(bounds, &element);) {
        unsigned k = 63U - (unsigned)__builtin_clzll((uint64_t)resp_first_token(element).count | 1);
        if (!resp_next_element(bounds, &element)) break;
        uint64_t up_to = (uint64_t)resp_first_token(element).count;
        buckets[k < TRAFFIC_BUCKETS ? k : TRAFFIC_BUCKETS - 1] += up_to - below;
        below = up_to;
    }
}

void traffic_take_histogram(struct traffic *t, struct slice reply, int64_t now_us) {
    uint64_t buckets[TRAFFIC_BUCKETS] = {0};
    for (struct slice element = {0}; resp_next_element(reply, &element);) {
        bool counts = !traffic_is_housekeeping(resp_first_token(element).text);
        if (!resp_next_element(reply, &element)) break;
        if (counts) add_buckets(buckets, resp_field_value(element, "histogram_usec"));
    }
    double seconds = (double)(now_us - t->histogram_us) / 1e6;
    for (unsigned k = 0; k < TRAFFIC_BUCKETS; k++) {
        bool grew = t->histogram_us && seconds > 0 && buckets[k] > t->buckets[k];
        t->rates.buckets[k] = grew ? (double)(buckets[k] - t->buckets[k]) / seconds : 0;
        t->buckets[k] = buckets[k];
    }
    t->histogram_us = reply.len ? now_us : 0;
}

/* --- rates --- */

void traffic_add(struct traffic_rates *sum, const struct traffic_rates *more) {
    if (!more->known) return;
    sum->known = true;
    sum->requests += more->requests;
    sum->busy_us += more->busy_us;
    for (unsigned k = 0; k < TRAFFIC_BUCKETS; k++)
        sum->buckets[k] += more->buckets[k];
}

double traffic_requests(const struct traffic_rates *r) {
    return r->known ? r->requests : NAN;
}

double traffic_mean_us(const struct traffic_rates *r) {
    return r->known && r->requests > 0 ? r->busy_us / r->requests : NAN;
}

/* The durations are taken to be spread evenly within a bucket. */
double traffic_p99_us(const struct traffic_rates *r) {
    double left = 0;
    for (unsigned k = 0; r->known && r->requests > 0 && k < TRAFFIC_BUCKETS; k++)
        left += r->buckets[k] * 0.99;
    for (unsigned k = 0; left > 0 && k < TRAFFIC_BUCKETS; k++) {
        double upper = (double)(1U << k), lower = k ? upper / 2 : 0;
        if (left <= r->buckets[k]) return lower + (upper - lower) * left / r->buckets[k];
        left -= r->buckets[k];
    }
    return NAN;
}
