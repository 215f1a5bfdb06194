/* Replies beyond the headroom evict keys, but the kernel gets their memory back only later:
 *
 *      evict ─► holes in slabs ─► compact ─► idle slabs ─► release ─► pages for the next reply
 *
 * A reply is written much faster than that, so it is judged by the resident memory:
 *
 *      no room ─► held ─┬─ room for the reply and a margin ─► runs again
 *                       └─ no more room can be made ────────► last try, without the margin ─► or REPLYOOM
 *
 * A request waits only for the server's own work, never for other clients to read. It has no place in the
 * order of arrival, so the writers of its keys go on. The margin is for the first long reply of a request
 * that cannot be repeated (reply_forecast.h).
 *
 * Other clients can keep that work going for good, and shorter replies can take all the room that it makes.
 * So the first of the queue soon does without the margin, and every wait has a time limit. */
#include "server/exec/reply_backpressure.h"
#include "common/base/heap.h"
#include "common/service/process.h"
#include "server/keyspace/background/compactor.h"
#include "server/keyspace/background/evict.h"
#include "server/keyspace/reaper.h"
#include "server/keyspace/request/replies.h"
#include "server/memory/budget/rules.h"
#include <sys/param.h>

#define PILE_BYTES_MIN ((size_t)8 << 20) /* a nearly full machine may have no headroom at all */
/* Work to evict, free or release counts only above this size, because other requests keep causing a
 * little. */
#define BACKLOG_BYTES  ((size_t)1 << 20)
#define MARGIN_REPLIES 2        /* the margin, in lengths of the reply */
#define PASSES_MAX     2        /* of compaction: the one under way, and a whole one */
#define RESUMED_MS_MAX 1000     /* for which a resumed request keeps its room */
#define MARGIN_MS_MAX  1000     /* for which the first of the queue waits for its margin */
#define WAIT_MS_MAX    30000    /* until the last try */
#define ALL_ROOM       SIZE_MAX /* as wanted_bytes: the request waits for its last try */

/* --- room --- */

bool replies_pile_up(const struct keyspace *ks) {
    return ks->replies.bytes > MAX(ks->replies.booked_bytes, PILE_BYTES_MIN);
}

static void measure(struct reply_backpressure *p) {
    const struct keyspace *ks = p->keyspace;
    /* This is read first, because a helper may make these bytes resident meanwhile. */
    p->resident_bytes = heap_unprepared_bytes();
    p->resident_bytes += process_anonymous_bytes();
    p->used_bytes = (size_t)ks->account->used;
    p->measured_ms = ks->now_ms;
}

/* Shorter replies may use some of the machine's reserve, so that long ones cannot crowd them out. */
static bool seems_to_fit(const struct reply_backpressure *p, size_t reply_bytes, size_t more) {
    const struct keyspace *ks = p->keyspace;
    size_t resident = p->resident_bytes + bytes_above((size_t)ks->account->used, p->used_bytes);
    return more < budget_resident_spare_bytes(ks->budget, ks->replies.bytes, resident,
                                              reply_bytes <= LONG_REPLY_BYTES);
}

/* Sent replies and large values leave idle pages in the heap. */
static void purge_and_measure(struct reply_backpressure *p) {
    mem_purge();
    measure(p);
}

static size_t margin_for(const struct reply_backpressure *p, size_t reply_bytes) {
    return replies_pile_up(p->keyspace) ? MARGIN_REPLIES * reply_bytes : 0;
}

/* Uses the latest measurement of resident memory. */
static bool fits_with_margin(const struct reply_backpressure *p, size_t reply_bytes, size_t more,
                             size_t margin) {
    return replies_may_grow(p->keyspace, reply_bytes - more, more) &&
           seems_to_fit(p, reply_bytes, more + margin);
}

static bool has_lasted(const struct reply_backpressure *p, int64_t since_ms, int64_t ms) {
    return llabs(p->keyspace->now_ms - since_ms) >= ms;
}

/* A client that has closed its connection does not wait, or its later writes could overtake those of its next
 * connection. */
static bool is_last_try(const struct reply_backpressure *p, const struct session *s) {
    return (s == p->resumed && p->is_last_try) || s->flags & SESSION_LEFT_IN_HOLD;
}

bool reply_backpressure_has_room(struct reply_backpressure *p, const struct session *waiter, size_t bytes,
                                 size_t more) {
    if (p->keyspace == NULL) return true;
    const struct keyspace *ks = p->keyspace;
    size_t reply_bytes = bytes + more;
    if (reply_bytes <= (replies_pile_up(ks) ? SHORT_REPLIES_BYTES : LONG_REPLY_BYTES)) return true;
    if (waiter && waiter != p->resumed && !is_last_try(p, waiter)) {
        if (p->resumed && reply_bytes > LONG_REPLY_BYTES) return false;
        more += margin_for(p, reply_bytes);
    }
    if (p->measured_ms != ks->now_ms) measure(p);
    if (seems_to_fit(p, reply_bytes, more)) return true;
    purge_and_measure(p);
    return seems_to_fit(p, reply_bytes, more);
}

void reply_backpressure_before_copy(struct reply_backpressure *p, size_t bytes) {
    if (p->keyspace == NULL || bytes <= LONG_REPLY_BYTES) return;
    measure(p);
    if (!seems_to_fit(p, bytes, bytes)) purge_and_measure(p);
}

/* Whether eviction, freeing or compaction is still making room. The call also starts that work. Writes could
 * keep compaction busy for good, so its passes are counted. */
static bool is_making_room(struct reply_backpressure *p) {
    struct keyspace *ks = p->keyspace;
    evict_ask(ks);
    compactor_hurry(p->compactor);
    if ((ks->evicting && !ks->paused && budget_excess(ks->budget) > BACKLOG_BYTES) ||
        reaper_pending_bytes(ks->reaper) > BACKLOG_BYTES || budget_delays(ks->budget, GROWTH_WRITE)) {
        p->first_pass = p->compactor->passes;
        return true;
    }
    struct slab_usage slabs;
    slab_pool_usage(p->compactor->pool, &slabs);
    return (p->compactor->upkeep && slabs.idle > BACKLOG_BYTES) ||
           (p->compactor->phase != COMPACTOR_IDLE && p->compactor->passes < p->first_pass + PASSES_MAX);
}

/* See struct unsent_replies. A task pauses instead of beginning again. */
static enum reply_room find_room_for_task(void *owner, const struct session *s, size_t bytes) {
    struct reply_backpressure *p = owner;
    if (bytes <= LONG_REPLY_BYTES) return REPLY_HAS_ROOM;
    if (!reply_backpressure_has_room(p, NULL, bytes, 0)) return REPLY_LACKS_ROOM;
    if (fits_with_margin(p, bytes, 0, margin_for(p, bytes))) {
        p->first_pass = p->compactor->passes;
        return REPLY_HAS_ROOM;
    }
    if (is_making_room(p) && !has_lasted(p, s->wait->since_ms, WAIT_MS_MAX)) return REPLY_AWAITS_ROOM;
    return replies_may_grow(p->keyspace, bytes, 0) ? REPLY_HAS_ROOM : REPLY_LACKS_ROOM;
}

/* --- waiting --- */

/* Whether the reply would be too long even without all other replies and garbage. */
static bool can_never_fit(const struct keyspace *ks, size_t bytes) {
    size_t passing_bytes = ks->replies.bytes + reaper_pending_bytes(ks->reaper);
    return bytes_above(bytes, passing_bytes) >= budget_spare_bytes(ks->budget, ks->replies.bytes);
}

/* If a resumed request lacks room again, it needs more than its reply. It then waits for all the room that
 * can be made. */
bool reply_backpressure_hold(struct reply_backpressure *p, struct session *s, size_t bytes) {
    if (p->keyspace == NULL || is_last_try(p, s) || can_never_fit(p->keyspace, bytes)) return false;
    if (wait_first(&p->waiters) == NULL) p->first_pass = p->compactor->passes;
    struct wait *w = wait_begin(p->keyspace, s, (struct wait){WAIT_FOR_HOLD, .queue = &p->waiters});
    w->wanted_bytes = s == p->resumed ? ALL_ROOM : bytes;
    if (s == p->resumed) w->since_ms = p->resumed_since_ms;
    p->is_busy = true;
    reply_backpressure_done(p, s);
    return true;
}

void reply_backpressure_done(struct reply_backpressure *p, const struct session *s) {
    if (p->resumed == s) p->resumed = NULL;
}

static void resume(struct reply_backpressure *p, struct wait *w, bool last_try) {
    p->resumed = w->session;
    p->resumed_ms = w->keyspace->now_ms;
    p->resumed_since_ms = w->since_ms;
    if (w == wait_first(&p->waiters)) p->advanced_ms = p->resumed_ms;
    p->is_last_try = last_try;
    w->session->flags |= SESSION_GOT_REPLY_ROOM;
    wait_resume(w);
}

static bool resumed_request_is_due(const struct reply_backpressure *p) {
    const struct session *s = p->resumed;
    return s && s->flags & SESSION_GOT_REPLY_ROOM && !has_lasted(p, p->resumed_ms, RESUMED_MS_MAX);
}

static bool waiter_fits(const struct reply_backpressure *p, const struct wait *w) {
    size_t bytes = w->wanted_bytes;
    if (bytes == ALL_ROOM) return false;
    bool is_stuck =
        w == wait_first(&p->waiters) && has_lasted(p, MAX(w->since_ms, p->advanced_ms), MARGIN_MS_MAX);
    return fits_with_margin(p, bytes, bytes, is_stuck ? BACKLOG_BYTES : margin_for(p, bytes));
}

static void resume_next(struct reply_backpressure *p) {
    purge_and_measure(p);
    WAIT_EACH(w, &p->waiters) {
        bool is_overdue = has_lasted(p, w->since_ms, WAIT_MS_MAX);
        if (!is_overdue && !waiter_fits(p, w)) continue;
        if (!is_overdue) p->first_pass = p->compactor->passes;
        resume(p, w, is_overdue);
        return;
    }
    if (!is_making_room(p)) resume(p, wait_first(&p->waiters), true);
}

void reply_backpressure_review(struct reply_backpressure *p) {
    if (resumed_request_is_due(p)) return;
    p->resumed = NULL;
    p->is_busy = wait_first(&p->waiters) != NULL;
    if (p->is_busy && p->reviewed_ms != p->keyspace->now_ms) resume_next(p);
    p->reviewed_ms = p->keyspace->now_ms;
}

void reply_backpressure_init(struct reply_backpressure *p, struct keyspace *ks, struct compactor *compactor) {
    *p = (struct reply_backpressure){ks, .compactor = compactor};
    ks->replies.find_room = find_room_for_task;
    ks->replies.room_owner = p;
}
