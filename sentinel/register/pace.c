/* The estimate is the latest measurement and not an average, so that one fast round restores the short
 * timers. */
#include "sentinel/register/pace.h"

#define FAST_US 40000
#define SLOW_US 4000000 /* a longer delay is a stall, which says nothing about the next write */
/* A reply may wait for the write in progress and then for its own. The third share is a margin. */
#define WRITES_PER_PHASE 3

void pace_phase_done(struct pace *p, int64_t sent_us, int64_t now_us) {
    p->phase_us = now_us - sent_us;
    p->expired_count = 0;
}

void pace_phase_expired(struct pace *p, uint64_t nonce, int64_t sent_us) {
    unsigned at = p->expired_count++ % PACE_ATTEMPTS;
    p->expired[at].nonce = nonce;
    p->expired[at].sent_us = sent_us;
}

void pace_late_reply(struct pace *p, uint64_t nonce, int64_t now_us) {
    for (unsigned i = 0; i < p->expired_count && i < PACE_ATTEMPTS; i++) {
        int64_t delay_us = now_us - p->expired[i].sent_us;
        if (p->expired[i].nonce == nonce && delay_us > p->phase_us) p->phase_us = delay_us;
    }
}

int64_t pace_allowance_us(const struct pace *p) {
    int64_t us = p->write_us > p->phase_us ? p->write_us : p->phase_us;
    if (us < p->round_trip_us) us = p->round_trip_us;
    if (us < FAST_US) return 0;
    return WRITES_PER_PHASE * (us < SLOW_US ? us : SLOW_US);
}
