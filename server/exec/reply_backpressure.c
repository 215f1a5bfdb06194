/* Replies beyond the headroom evict keys, but the kernel gets their memory back only later:
 *
 *      evict ─► holes in slabs ─► compact ─► idle slabs ─► release ─► pages for the next reply
 *
 * A reply is written much faster than that, and its length is unknown until then. So when those replies have
 * grown, requests wait until the machine or container has resident memory left for such growth again. They
 * wait only for the server's own work, and go on when none is left, however little it has freed. */
#include "server/exec/reply_backpressure.h"
#include "common/service/process.h"
#include "server/keyspace/background/compactor.h"
#include "server/keyspace/background/evict.h"
#include "server/memory/budget/rules.h"
#include <sys/param.h>

#define GROWTH_MARGIN 2 /* the socket has taken a part of the last reply, and the next may be longer */

/* Replies of this turn evict nothing yet, so they count from the next one on. */
static size_t take_growth(struct reply_backpressure *p) {
    const struct keyspace *ks = p->keyspace;
    size_t grown = bytes_above(ks->replies.bytes, p->seen_bytes + *ks->fresh_bytes);
    p->seen_bytes = MIN(p->seen_bytes + grown, ks->replies.bytes);
    return grown;
}

static bool is_freeing(const struct reply_backpressure *p) {
    return (p->keyspace->evicting && !p->keyspace->paused) || compactor_has_work(p->compactor);
}

static bool must_wait(struct reply_backpressure *p, bool has_grown) {
    struct keyspace *ks = p->keyspace;
    if (!has_grown && p->measured_ms == ks->now_ms && is_freeing(p)) return true;
    p->measured_ms = ks->now_ms;
    size_t spare = budget_resident_spare_bytes(ks->budget, ks->replies.bytes, process_resident_bytes());
    if (spare >= p->wanted_bytes) return false;
    if (has_grown) evict_ask(ks);
    compactor_hurry(p->compactor);
    if (is_freeing(p)) return true;
    mem_purge(); /* values that are too large for a slab have left idle pages in the heap */
    return false;
}

/* A replica evicts nothing, and its primary's stream could keep compaction busy for good. */
bool reply_backpressure_holds(struct reply_backpressure *p) {
    const struct keyspace *ks = p->keyspace;
    if (likely(ks->replies.bytes == ks->replies.booked_bytes) || ks->budget->unlimited) {
        p->seen_bytes = ks->replies.bytes;
        p->wanted_bytes = 0;
        return false;
    }
    size_t grown = take_growth(p);
    p->wanted_bytes = MAX(p->wanted_bytes, GROWTH_MARGIN * grown);
    if (p->wanted_bytes && !must_wait(p, grown > 0)) p->wanted_bytes = 0;
    return p->wanted_bytes > 0;
}
