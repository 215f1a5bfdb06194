/* A share of the thread's time, for background work that no client waits for. It earns credit as time passes,
 * and spends it in short pieces, between which the loop serves requests:
 *
 *      idle:   | piece | piece | … a whole slice |      sleep until the credit is full again      | piece |
 *      busy:   | request | piece |    | request |    | request | piece |
 *
 * So a request waits for one piece at most, and a server with frequent requests sets no timer that fires. */
#ifndef TORC_LOOP_SHARE_H
#define TORC_LOOP_SHARE_H

#include <stdint.h>

#define SHARE_PIECE_US 10

struct share_rate {
    int percent;      /* of the time; 1 to 99 */
    int64_t slice_us; /* the most credit that it can save up */
};

/* A zeroed one has full credit. */
struct share {
    int64_t credit; /* at `at_us`, in hundredths of a microsecond; below 0: it took more */
    int64_t at_us;
};

/* How long the next piece may be; 0: there is too little credit. A piece is longer after requests that took
 * `requests_us`, so that the work keeps its share of a busy thread. */
int64_t share_piece_us(const struct share *s, struct share_rate rate, int64_t now_us, int64_t requests_us);
/* How long the loop may sleep: 0 if there is credit for a piece, otherwise until the credit is full. */
int64_t share_wait_us(const struct share *s, struct share_rate rate, int64_t now_us);
void share_spend(struct share *s, struct share_rate rate, int64_t begun_us, int64_t took_us);

#endif
