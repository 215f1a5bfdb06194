/* See share.h. */
#include "server/loop/share.h"
#include "common/base/num.h"

#define TURN_PER_REQUESTS 5   /* their time leaves out io, which can take four times as long */
#define OVERRUN_US        500 /* what is longer than a slice by more than this was lost to other threads */

static int64_t credit_at(const struct share *s, struct share_rate rate, int64_t now_us) {
    int64_t credit = s->credit + (now_us > s->at_us ? now_us - s->at_us : 0) * rate.percent;
    return s->at_us && credit < 100 * rate.slice_us ? credit : 100 * rate.slice_us;
}

int64_t share_piece_us(const struct share *s, struct share_rate rate, int64_t now_us, int64_t requests_us) {
    int64_t credit_us = credit_at(s, rate, now_us) / 100;
    int64_t least_us = rate.slice_us < SHARE_PIECE_US ? rate.slice_us : SHARE_PIECE_US;
    int64_t owed_us = TURN_PER_REQUESTS * requests_us * rate.percent / (100 - rate.percent);
    return credit_us < least_us ? 0 : num_clamp(owed_us, least_us, credit_us);
}

int64_t share_wait_us(const struct share *s, struct share_rate rate, int64_t now_us) {
    if (share_piece_us(s, rate, now_us, 0)) return 0;
    return (100 * rate.slice_us - credit_at(s, rate, now_us) + rate.percent - 1) / rate.percent;
}

void share_spend(struct share *s, struct share_rate rate, int64_t begun_us, int64_t took_us) {
    int64_t charged_us = num_clamp(took_us, 0, rate.slice_us + OVERRUN_US);
    s->credit = credit_at(s, rate, begun_us) - charged_us * (100 - rate.percent);
    s->at_us = begun_us + took_us;
}
