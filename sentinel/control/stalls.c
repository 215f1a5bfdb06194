/* The extra time grows to cover one and a half times the stall, and halves with each minute without one.
 *
 * It also prolongs every real outage. So if a primary is replaced although there was extra time, and that
 * time never outlasted a stall, it is withdrawn, and the next few needless failovers grant none. */
#include "sentinel/control/stalls.h"

#define HALF_LIFE_US 60000000
#define EXTRA_MIN_US 25000
#define EXTRA_MAX_US 5000000
#define NEEDLESS_US  1000000 /* a primary that returns later than this after the limit had really failed */
#define MARGIN_US    100000
#define PENALTY_MAX  16

int64_t stalls_extra_us(const struct stalls *s, int64_t now_us) {
    int64_t halvings = (now_us - s->since_us) / HALF_LIFE_US;
    int64_t extra_us = halvings < 32 ? s->extra_us >> halvings : 0;
    return extra_us < EXTRA_MIN_US ? 0 : extra_us;
}

void stalls_outlasted(struct stalls *s, int64_t now_us) {
    *s = (struct stalls){.extra_us = stalls_extra_us(s, now_us), .since_us = now_us, .helped = true};
}

void stalls_returned(struct stalls *s, int64_t silence_us, int64_t limit_us, bool replaced, int64_t now_us) {
    int64_t extra_us = stalls_extra_us(s, now_us);
    if (silence_us - limit_us > extra_us + NEEDLESS_US) return;
    if (now_us - s->since_us > 5 * (int64_t)HALF_LIFE_US) s->ignored = s->penalty = 0;
    if (replaced && s->ignored) {
        s->ignored--;
        return;
    }
    if (replaced && extra_us && !s->helped) {
        s->penalty = s->penalty == 0 ? 2 : s->penalty < PENALTY_MAX ? 2 * s->penalty : PENALTY_MAX;
        s->ignored = s->penalty;
        s->extra_us = 0;
        return;
    }
    int64_t wanted_us = silence_us + silence_us / 2 + MARGIN_US - limit_us;
    if (wanted_us < extra_us) wanted_us = extra_us;
    *s = (struct stalls){.extra_us = wanted_us < EXTRA_MAX_US ? wanted_us : EXTRA_MAX_US,
                         .since_us = now_us,
                         .penalty = s->penalty};
}
