/* An allotment grows into the machine's free room. If there is too little, every server gives up the same
 * fraction of what it can spare.
 *
 * A server loses room that it needs only in the two cases below. Otherwise a brief excess on another server
 * could make this one evict a key of any size.
 *
 * The donors, which are the primaries with the most evictable data, keep a reserve free by evicting, and the
 * other shards grow into it. So the shards of a full cache end up with equal amounts of evictable data,
 * whichever filled first.
 *
 * If the machine stays over its total, the borrowers repay the excess in proportion to their loans. */
#include "server/memory/lending/allotment.h"
#include "common/base/num.h"
#include <sys/param.h>

#define STEP_PARTS     64 /* of a share */
#define HEADROOM_PARTS 3  /* of the need */

int64_t allotment_step(int64_t share) {
    return share / STEP_PARTS + 1;
}

static int64_t donor_limit(const struct allotment_facts *f, const struct ledger_totals *t) {
    int64_t need = f->held - f->spare,
            left = t->room + t->spare - t->lendable / RESOURCE_RESERVE_PARTS - need;
    return left >= 0 ? need + left : need - num_clamp(-left / t->donors, 0, t->surplus);
}

static int64_t debtor_limit(const struct allotment_facts *f, const struct ledger_totals *t) {
    int64_t loan = f->held - f->share, excess = f->held - t->room - t->spare;
    if (loan <= 0 || excess <= 0) return INT64_MAX;
    double part = (double)loan / (double)(loan + t->borrowed);
    return f->held - num_clamp((int64_t)((double)excess * part), 1, loan);
}

static int64_t limit_within(int64_t room, const struct allotment_facts *f, const struct ledger_totals *t) {
    int64_t limit = MAX(f->may_borrow ? num_clamp(room, 0, f->cap) : f->share, f->allotment);
    if (f->may_borrow && f->may_donate && t->surplus) limit = num_clamp(donor_limit(f, t), 0, limit);
    if (f->must_repay) limit = num_clamp(debtor_limit(f, t), 0, limit);
    return MAX(limit, f->entitled);
}

struct allotment_limits allotment_limits(const struct allotment_facts *f, const struct ledger_totals *t) {
    int64_t room = t->room - t->promised, lacking = f->held + t->asked - room;
    double part = lacking > 0 ? (double)f->spare / (double)MAX(f->spare + t->spare, lacking) : 1;
    return (struct allotment_limits){.now = limit_within(room, f, t),
                                     .reachable = limit_within(room + t->spare, f, t),
                                     .fair = f->may_borrow ? f->held - (int64_t)((double)lacking * part)
                                                           : INT64_MAX};
}

/* All servers together take at most half of the room that none of them needs, so each can get its part. */
int64_t allotment_headroom(int64_t share, int64_t needed, int64_t reachable, const struct ledger_totals *t) {
    return MAX(MIN(needed / HEADROOM_PARTS, (reachable - t->asked - needed) / MAX(t->groups, 1) / 2),
               allotment_step(share));
}
