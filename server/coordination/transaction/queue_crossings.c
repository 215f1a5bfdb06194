/* See queue_crossings.h. */
#include "server/coordination/transaction/queue_crossings.h"
#include <inttypes.h>

#define MINUTE_US 60000000

static void advance(struct queue_crossings *q, int64_t now_us) {
    struct queue_crossings next = {.minute = now_us / MINUTE_US};
    if (next.minute == q->minute) return;
    if (next.minute == q->minute + 1) memcpy(next.previous, q->current, sizeof(next.previous));
    *q = next;
}

void queue_crossings_add(struct queue_crossings *q, const struct pin *pin, int64_t now_us) {
    unsigned queue = queue_pin_find(pin);
    if (queue == QUEUE_PINS) return;
    advance(q, now_us);
    q->current[queue]++;
}

void queue_crossings_write_info(struct queue_crossings q, struct buf *out, int64_t now_us) {
    advance(&q, now_us);
    for (unsigned queue = 0; queue < QUEUE_PINS; queue++)
        buf_printf(out, "%s%s=%" PRIu64, queue ? "," : "queue_pin_crossings:", queue_pin_item(queue),
                   q.current[queue] + q.previous[queue]);
    buf_append_str(out, "\r\n");
}
