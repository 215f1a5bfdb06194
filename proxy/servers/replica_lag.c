/* A primary keeps its last few positions with their times, spread over the limit. A replica is as
 * recent as the newest of them that it covers. Without answers that time stands still, so a replica or a
 * primary that falls silent soon exceeds the limit. */
#include "proxy/servers/replica_lag.h"

static int64_t limit_us(const struct upstream *u) {
    return (int64_t)u->thread->conf->read_max_lag_ms * 1000;
}

static int64_t interval_us(const struct upstream *u) {
    return limit_us(u) / UPSTREAM_SAMPLES < 1000000 ? limit_us(u) / UPSTREAM_SAMPLES : 1000000;
}

static void compare(struct upstream *replica) {
    struct upstream_progress *p = &replica->progress;
    for (unsigned i = 0; i < UPSTREAM_SAMPLES; i++) {
        const struct position_sample *sample = &replica->primary->progress.samples[i];
        if (sample->asked_us > p->complete_us && position_covers(&p->latest, &sample->position))
            p->complete_us = sample->asked_us;
    }
}

/* The newest sample is replaced until it is far enough from the one before. */
static void add_sample(struct upstream *u, int64_t asked_us) {
    struct upstream_progress *p = &u->progress;
    const struct position_sample *previous =
        &p->samples[(p->newest + UPSTREAM_SAMPLES - 1) % UPSTREAM_SAMPLES];
    if (p->samples[p->newest].asked_us - previous->asked_us >= limit_us(u) / (UPSTREAM_SAMPLES - 2))
        p->newest = (p->newest + 1) % UPSTREAM_SAMPLES;
    p->samples[p->newest] = (struct position_sample){p->latest, asked_us};
}

void replica_lag_note(struct upstream *u, int64_t asked_us) {
    if (limit_us(u) == 0) return;
    if (u->primary) {
        if (u->progress.latest.stream == 0) u->progress.complete_us = 0;
        compare(u);
    } else if (u->progress.latest.is_primary) {
        add_sample(u, asked_us);
        for (unsigned i = 0; i < u->replica_count; i++)
            compare(u->replicas[i]);
    }
}

bool replica_lag_is_allowed(const struct upstream *u) {
    int64_t complete_us = u->progress.complete_us;
    return limit_us(u) == 0 || (complete_us && io_now_us(u->thread->io) - complete_us <= limit_us(u));
}

bool replica_lag_poll_is_due(struct upstream *u, int64_t now_us) {
    struct upstream_progress *p = &u->progress;
    if (p->questions || now_us - p->polled_us < interval_us(u)) return false;
    p->polled_us = now_us;
    return true;
}
