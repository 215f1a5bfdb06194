/* The waits are a list, which each turn checks against the replicas and the files while it is not empty. */
#include "server/coordination/transaction/safe.h"
#include "common/base/panic.h"
#include "server/coordination/guard/safety.h"

#define RECHECK_US 50000 /* the silence of replicas is no event */

struct safe_waits {
    struct io *io;
    const struct guard *guard;
    struct link all;
    bool must_ask; /* for acknowledgements or a sync, since a wait has begun */
    struct io_timer recheck;
};

void safe_wait_begin(struct safe_waits *waits, struct safe_wait *wait, const struct txn_key *keys,
                     size_t key_count) {
    const struct guard *g = waits->guard;
    const struct promise_index *promises = &exec_durability(g->parts.exec)->index;
    must(!wait->waiting && !g->parts.keyspace->unit.in_exec);
    struct write_point point = safety_present_point(g);
    wait->waiting = waits->must_ask = true;
    wait->epoch = guard_is_primary(g) ? g->epoch : UINT64_MAX;
    wait->stream_offset = point.stream_offset;
    wait->journal_position = point.journal_position;
    wait->promised = 0;
    for (size_t i = 0; promises->lines && i < key_count; i++)
        wait->promised |= promises_of(promises, keys[i].name);
    list_append(&waits->all, &wait->link);
}

void safe_wait_cancel(struct safe_wait *wait) {
    if (wait->waiting) list_remove(&wait->link);
    wait->waiting = false;
}

static struct write_point point_of(const struct safe_wait *wait) {
    return (struct write_point){.stream_offset = wait->stream_offset,
                                .journal_position = wait->journal_position,
                                .promised = wait->promised};
}

static bool is_in_epoch(const struct safe_waits *waits, const struct safe_wait *wait) {
    return guard_is_primary(waits->guard) && waits->guard->epoch == wait->epoch;
}

static bool is_over(const struct safe_waits *waits, const struct safe_wait *wait) {
    if (!is_in_epoch(waits, wait)) return true;
    return safety_is_reached(waits->guard, point_of(wait), SAFE_AS_PROMISED) &&
           durability_reached(exec_durability(waits->guard->parts.exec), wait->messages);
}

bool safe_waits_have_work(const struct safe_waits *waits) {
    if (waits->must_ask) return true;
    LIST_FOR(at, next, &waits->all) {
        if (is_over(waits, LIST_OWNER(at, struct safe_wait, link))) return true;
    }
    return false;
}

/* Callbacks may begin and cancel any wait, so those that are over move to a list of their own first. */
void safe_waits_update(struct safe_waits *waits) {
    struct link over;
    list_init(&over);
    LIST_FOR(at, next, &waits->all) {
        if (!is_over(waits, LIST_OWNER(at, struct safe_wait, link))) continue;
        list_remove(at);
        list_append(&over, at);
    }
    while (!list_empty(&over)) {
        struct safe_wait *wait = LIST_OWNER(over.next, struct safe_wait, link);
        safe_wait_cancel(wait);
        wait->done(wait, is_in_epoch(waits, wait));
    }
}

void safe_waits_ask(struct safe_waits *waits) {
    struct io *io = waits->io;
    waits->must_ask = false;
    if (list_empty(&waits->all)) return;
    LIST_EACH(const struct safe_wait, wait, &waits->all, link) {
        if (is_in_epoch(waits, wait)) safety_ask(waits->guard, point_of(wait), SAFE_AS_PROMISED);
    }
    if (!io_timer_is_set(&waits->recheck)) io_timer_set(io, &waits->recheck, io_now_us(io) + RECHECK_US);
}

/* The turn that follows checks the waits. */
static void on_recheck(struct io_timer *timer) {}

struct safe_waits *safe_waits_create(struct io *io, const struct guard *guard) {
    struct safe_waits *waits = mem_zalloc(sizeof(*waits));
    waits->io = io;
    waits->guard = guard;
    list_init(&waits->all);
    io_timer_init(&waits->recheck, on_recheck);
    return waits;
}

void safe_waits_destroy(struct safe_waits **waits) {
    if (*waits == NULL) return;
    while (!list_empty(&(*waits)->all))
        safe_wait_cancel(LIST_OWNER((*waits)->all.next, struct safe_wait, link));
    io_timer_cancel((*waits)->io, &(*waits)->recheck);
    mem_free(*waits);
    *waits = NULL;
}
