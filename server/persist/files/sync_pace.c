/* See sync_pace.h. */
#include "server/persist/files/sync_pace.h"
#include "common/base/num.h"

#define QUEUE_US       100000
#define STEP_BYTES_MIN (256 << 10)
#define STEP_BYTES_MAX (4 << 20) /* as in Redis; it bounds the queue when a fast disk turns slow */

static int64_t step_bytes(const struct sync_pace *pace) {
    return pace->step_bytes ? pace->step_bytes : STEP_BYTES_MIN;
}

int64_t sync_pace_due_at(const struct sync_pace *pace) {
    return pace->synced + step_bytes(pace);
}

/* A step at most doubles, because one short sync may have met an empty queue. */
void sync_pace_note(struct sync_pace *pace, int64_t size, int64_t took_us) {
    /* A sync of the smallest step cannot be shortened, so its duration becomes the new latency, even if that
     * is higher. */
    if (step_bytes(pace) == STEP_BYTES_MIN || took_us < pace->shortest_us) pace->shortest_us = took_us;
    int64_t wanted_us = pace->shortest_us + QUEUE_US;
    int64_t fitting_bytes = step_bytes(pace) * wanted_us / num_clamp(took_us, wanted_us / 2, INT64_MAX);
    pace->step_bytes = num_clamp(fitting_bytes, STEP_BYTES_MIN, STEP_BYTES_MAX);
    pace->synced = size;
}
