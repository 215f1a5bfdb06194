/* The controller's state for a deployment with several sites: round trips (round_trips.c), the return of
 * primaries to their homes (homes.c), and each site's lag (site_lag.c). */
#ifndef TORC_SENTINEL_CONTROL_SITE_STATE_H
#define TORC_SENTINEL_CONTROL_SITE_STATE_H

#include "common/record/record.h"

#define ROUND_TRIP_SAMPLES 5
#define LAG_MARKS          16

struct round_trips {
    struct site_samples {
        char site[RECORD_SITE_MAX + 1];
        int64_t took_us[ROUND_TRIP_SAMPLES]; /* a ring */
        uint64_t count;
        int64_t sampled_us;
    } to[RECORD_SITES_MAX];
    int64_t due_us;        /* when to propose the differences; 0: there are none */
    int64_t lower_from_us; /* no lower value is proposed before this time */
    bool changing;
};

/* Offsets of the primary that a replica has not reached, and when each was seen. The oldest is the first. */
struct lag_marks {
    struct lag_mark {
        uint64_t offset;
        int64_t seen_us;
    } all[LAG_MARKS];
    unsigned count;
};

struct home_return {
    char site[RECORD_SITE_MAX + 1]; /* the home at the last tick */
    uint64_t digest;                /* of what must stay the same during the quiet period */
    int64_t due_us;                 /* the end of that period; 0 before the first tick */
    int64_t tried_us;               /* when a return was last requested, or begun here */
    unsigned attempts;              /* recent returns, each of which doubles the period */
    bool was_held;                  /* RECORD_HOME_HELD at the last tick */
    bool is_requested;              /* an operator has just set the home, so no quiet period is needed */
};

#endif
