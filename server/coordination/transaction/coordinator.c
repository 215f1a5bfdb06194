/* The life of a batch (batch.h):
 *
 *      FORMING ─► PREPARING, at once or in their order ─────► QUEUED ─► LOADING ─► EXECUTING
 *                     └──────── ABORT; each request fails, or is tried again ◄─┘        │ the commit point
 *                                                                                       ▼
 *      a successor, for each commit record ───────────► SECURING ─► COMMITTING ─► replies ─► FORGETTING
 *
 * An execution that lacks answers from participants is undone, and comes back through ASKING and LOADING.
 *
 * PREPARE is never sent twice: another attempt is another batch, with another id. COMMIT is sent again
 * whenever a link is lost. A read-only batch writes no record, so it can be aborted at any time, and it
 * counts only if every participant held its lock for as long as that was needed.
 *
 * While a batch is being prepared, requests for the same participants collect in the next one. Its PREPARE
 * then leaves together with the COMMIT, so a hot key serves one whole batch per round trip. */
#include "server/coordination/transaction/coordinator.h"
#include "common/base/budget.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/coordination/transaction/batch_receipts.h"
#include "server/coordination/transaction/discovery.h"
#include "server/coordination/transaction/reservation.h"
#include "server/keyspace/request/unit.h"
#include "server/receipts/kept_replies.h"

#define BATCH_REQUESTS_MAX 128
#define SEARCHED_MAX       256     /* of the latest batches, for one with the same participants */
#define FORMING_US         10000   /* a batch does not wait for one that has been running for longer */
#define SPLIT_US           250000  /* then one key may be holding up many requests, so each goes alone */
#define SUPPLY_US          1000000 /* a request gets this much more time with each piece of its values */
#define SMALL_SUPPLY_BYTES 65536   /* are borrowed whatever other batches hold */
#define SURELY_LOCKED_US   (READ_LOCK_MS * 1000 * 2 / 3) /* the rest is for clocks that differ in speed */
#define ANSWER_US          2000000                       /* for each round of calls */
#define SILENT_US          2000000 /* a shard that owes a reply for this long counts as silent */
#define CONFIRM_US         5000000
#define AFTER_WAIT_US      2000000 /* the least time that a request has left after a wait for work */
#define WAIT_STEP_US       250000  /* between two reports of that wait to the proxy */
#define RELAY_US           100000

#define TIMEOUT_ERROR "TRYAGAIN The transaction could not get its locks in time. Nothing was executed"
#define BUDGET_ERROR                                                                                         \
    "TRYAGAIN Other transactions have borrowed too much (transaction-max-bytes). Nothing was executed"
#define SILENT_ERROR  "TRYAGAIN A shard did not answer the transaction's calls in time. Nothing was executed"
#define LOST_ERROR    "TRYAGAIN A shard gave up its lock before the keys were read"
#define DAMAGED_ERROR "ERR A shard sent damaged answers for this transaction. Do all run the same release?"
#define DEPOSED_ERROR "CLUSTERDOWN This server is no longer the primary. Nothing was executed"
#define UNCONFIRMED_ERROR                                                                                    \
    "UNCONFIRMED Not all shards have confirmed the transaction. It may still take effect"

static int64_t now_us(const struct coordinator *c) {
    return io_now_us(c->parts->io);
}

/* For the ages of locks. It is read anew at each call, and also counts while the machine is suspended. */
static int64_t elapsed_us(const struct coordinator *c) {
    return io_elapsed_us(c->parts->io);
}

static struct batch *batch_at(struct link *at) {
    return LIST_OWNER(at, struct batch, link);
}

static struct txn_request *first_request(const struct batch *b) {
    return batch_request_after(b, NULL);
}

static void set_stage(struct batch *b, enum batch_stage stage) {
    static const unsigned successors[BATCH_FORGETTING + 1] = {
        [BATCH_FORMING] = 1 << BATCH_PREPARING | 1 << BATCH_SECURING, /* the second: from a commit record */
        [BATCH_PREPARING] = 1 << BATCH_QUEUED,
        [BATCH_QUEUED] = 1 << BATCH_LOADING | 1 << BATCH_EXECUTING,
        [BATCH_ASKING] = 1 << BATCH_LOADING,
        [BATCH_LOADING] = 1 << BATCH_EXECUTING,
        [BATCH_EXECUTING] =
            1 << BATCH_SECURING | 1 << BATCH_QUEUED | 1 << BATCH_ASKING, /* or it was undone */
        [BATCH_SECURING] = 1 << BATCH_COMMITTING,
        [BATCH_COMMITTING] = 1 << BATCH_FORGETTING,
    };
    must(successors[b->stage] >> stage & 1);
    b->stage = stage;
}

static bool has_commit_record(const struct batch *b) {
    return txn_record_find(b->parts->keyspace, TXN_COMMIT, buf_slice(&b->id)) != NULL;
}

static bool may_abort(const struct batch *b) {
    return b->stage <= BATCH_LOADING || (b->read_only && b->stage != BATCH_EXECUTING);
}

static void send_to(const struct batch *b, size_t shard, enum message_type type, struct slice body) {
    must(shard < b->shard_count && !b->shards[shard].confirmed);
    const struct batch_shard *to = &b->shards[shard];
    shard_link_send(to->link, &(struct message){type, to->vote_epoch, buf_slice(&b->id), body});
}

/* --- ending a batch --- */

static void set_slicing(struct batch *b, bool slicing) {
    b->coordinator->slicing += (unsigned)slicing - (unsigned)b->slicing;
    b->slicing = slicing;
}

static void lock_own_keys(struct batch *b) {
    txn_lock(b->parts->keyspace, buf_slice(&b->id), SLICE(""), b->own_keys.keys, b->own_keys.count, false);
}

/* The lock is in memory only, so dropping it needs no turn. */
static void unlock_own_keys(struct batch *b) {
    struct keyspace *ks = b->parts->keyspace;
    if (b->stage != BATCH_LOADING && b->stage != BATCH_ASKING) return;
    const struct txn_record *lock = txn_record_find(ks, TXN_LOCK, buf_slice(&b->id));
    if (lock) txn_record_drop(ks, lock);
}

static void drop_requests(struct batch *b) {
    for (struct txn_request *r; (r = first_request(b)) != NULL;)
        request_destroy(r);
    b->request_count = 0;
}

static void return_budget(struct batch *b) {
    b->coordinator->borrowed_bytes -= b->borrowed_bytes;
    b->borrowed_bytes = 0;
}

static void set_relay_wait(struct batch *b, int64_t until_us) {
    b->coordinator->relaying += (unsigned)(until_us != 0) - (unsigned)(b->relay_until_us != 0);
    b->relay_until_us = until_us;
}

static void end(struct batch *b) {
    set_relay_wait(b, 0);
    return_budget(b);
    set_slicing(b, false);
    unlock_own_keys(b);
    drop_requests(b);
    if (b->stage != BATCH_FORMING) map_remove(&b->coordinator->by_id, buf_slice(&b->id));
    batch_destroy(b);
}

static void abort_batch(struct batch *b) {
    must(may_abort(b) && (b->stage == BATCH_FORMING || !has_commit_record(b)));
    for (size_t i = 0; i < b->prepared; i++)
        if (!b->shards[i].confirmed) send_to(b, i, MESSAGE_ABORT, slice_of(b->is_repeated ? "1" : ""));
    end(b);
}

/* `error` is the reply if the time runs out. */
static void abort_and_retry(struct batch *b, struct slice error) {
    for (struct txn_request *r; (r = first_request(b)) != NULL;) {
        buf_clear(&r->error);
        buf_append_slice(&r->error, error);
        work_restart(r->work); /* its values are exempt from maxmemory only as long as the batch lasts */
        list_remove(&r->link);
        list_append(&b->coordinator->retries, &r->link);
    }
    abort_batch(b);
}

/* The reason may concern only one request of several, so these are tried again, each alone. */
static void abort_and_fail(struct batch *b, struct slice error) {
    if (b->request_count == 1) {
        request_fail(first_request(b), error);
        abort_batch(b);
        return;
    }
    BATCH_FOR_REQUESTS(r, b) r->alone = true;
    abort_and_retry(b, error);
}

static void abort_for_reserved_key(struct batch *b) {
    BATCH_FOR_REQUESTS(r, b) {
        r->alone = true; /* the others may not use that key */
        discovery_note_reserved(r);
    }
    abort_and_retry(b, SLICE(RESERVED_ERROR));
}

/* A request with watches is alone in its batch. */
static void abort_because_watch_failed(struct batch *b) {
    BATCH_FOR_REQUESTS(r, b) request_fail_watch(r);
    abort_batch(b);
}

/* --- the second phase --- */

static void on_forget_turn(struct lock_request *request, enum lock_outcome outcome) {
    struct batch *b = LIST_OWNER(request, struct batch, turn);
    struct keyspace *ks = b->parts->keyspace;
    const struct txn_record *record = txn_record_find(ks, TXN_COMMIT, buf_slice(&b->id));
    must(b->stage == BATCH_FORGETTING && outcome != LOCK_REFUSED);
    if (outcome == LOCK_GRANTED && record) {
        batch_receipts_complete(b);
        txn_record_drop(ks, record);
        unit_end(ks, NULL);
    }
    end(b);
}

/* Otherwise a client's next message could overtake that of its transaction. */
static bool waits_for_relay(struct batch *b) {
    int64_t until_us = b->relay_until_us ? b->relay_until_us : now_us(b->coordinator) + RELAY_US;
    bool waits = bundle_is_in_transit(b->parts->pubsub, &b->bundle) && now_us(b->coordinator) < until_us;
    waits |= bundle_awaits_relay(b->parts->pubsub, &b->bundle);
    set_relay_wait(b, waits ? until_us : 0);
    return waits;
}

static void finish_if_confirmed(struct batch *b) {
    for (size_t i = 0; i < b->shard_count; i++)
        if (!b->shards[i].confirmed) return;
    if (waits_for_relay(b)) return;
    batch_reply(b);
    if (b->read_only) {
        end(b);
        return;
    }
    set_stage(b, BATCH_FORGETTING);
    b->turn = (struct lock_request){.purpose = LOCK_TO_FINISH, .turn = on_forget_turn};
    lock_queue_enter(b->parts->lock_queue, &b->turn);
}

void coordinator_check_relays(struct coordinator *c) {
    LIST_FOR(at, next, &c->running) {
        if (batch_at(at)->relay_until_us) finish_if_confirmed(batch_at(at));
    }
}

/* Whether a lock that is gone has ended by its age. One that ends with its server's role also ends the link.
 */
static bool has_outlasted_lock(const struct batch *b, size_t shard) {
    int64_t prepared_us = b->shards[shard].prepared_us;
    return prepared_us && elapsed_us(b->coordinator) - prepared_us >= READ_LOCK_MS * 1000;
}

/* Borrowed values are those of the moment at which all keys were locked, however long the execution takes. */
static bool lock_has_served(const struct batch *b, size_t shard) {
    return has_outlasted_lock(b, shard) && b->locked_us - b->shards[shard].prepared_us < SURELY_LOCKED_US &&
           batch_only_borrows_from(b, shard);
}

/* The next attempt would be as slow, so it asks for locks that last, and gets the time for them. */
static void retry_read(struct batch *b, size_t shard, struct slice error) {
    BATCH_FOR_REQUESTS(r, b) {
        if (r->keeps_locks || !has_outlasted_lock(b, shard)) continue;
        r->keeps_locks = r->alone = true;
        r->deadline_us = now_us(b->coordinator) + SUPPLY_US + work_extra_us(r->work);
    }
    abort_and_retry(b, error);
}

/* Without its lock, a participant of a writing batch has applied it before. */
static void take_confirmation(struct batch *b, size_t shard, bool held_lock) {
    b->shards[shard].confirmed = true;
    if (b->read_only && !held_lock && !lock_has_served(b, shard))
        retry_read(b, shard, SLICE(LOST_ERROR));
    else
        finish_if_confirmed(b);
}

/* Only the primary that has voted is sure to know this message. */
static void send_bundle(const struct batch *b, size_t shard) {
    const struct batch_shard *to = &b->shards[shard];
    const struct record_group *group = record_group(&b->parts->guard->record, slice_of(to->link->group));
    struct buf body = {0};
    if (group == NULL || group->epoch > to->vote_epoch) return;
    batch_put_bundle(b, shard, &body);
    shard_link_send(to->link,
                    &(struct message){MESSAGE_BUNDLE, b->bundle.stamp, buf_slice(&b->id), buf_slice(&body)});
    buf_deinit(&body);
}

static void send_commit(const struct batch *b, size_t shard) {
    must(b->stage == BATCH_COMMITTING && !b->safe.waiting);
    if (b->shards[shard].bundles_clock) send_bundle(b, shard);
    send_to(b, shard, MESSAGE_COMMIT, buf_slice(&b->shards[shard].writes));
}

/* If the journal is not safe, the role has changed, and coordinator_abandon follows. */
static void on_record_safe(struct safe_wait *wait, bool safe) {
    struct batch *b = LIST_OWNER(wait, struct batch, safe);
    if (!safe) return;
    set_stage(b, BATCH_COMMITTING);
    batch_publish(b);
    for (size_t i = 0; i < b->shard_count; i++)
        send_commit(b, i);
    finish_if_confirmed(b);
}

/* The wait covers what is in the journal now, so the commit record must be there. */
static void commit_when_safe(struct batch *b) {
    must(b->read_only || b->shard_count == 0 || has_commit_record(b));
    set_stage(b, BATCH_SECURING);
    b->since_us = 0; /* the next tick sets it: after a slow script, this turn's time is old */
    b->safe.done = on_record_safe;
    safe_wait_begin(b->parts->safe_waits, &b->safe, b->own_keys.keys, b->own_keys.count);
}

/* --- execution --- */

static void retry_undone(struct batch *b, int64_t run_us) {
    struct coordinator *c = b->coordinator;
    struct txn_request *r = first_request(b);
    bool goes_on = discovery_prepare_retry(&c->line, r, c->links, run_us);
    if (goes_on) {
        discovery_vote(&c->pin_vote, r);
        list_remove(&r->link);
    }
    b->is_repeated = goes_on;
    set_stage(b, BATCH_QUEUED);
    abort_batch(b);
    if (!goes_on) return;
    c->parts->stats->retries++;
    work_restart(r->work);
    coordinator_add(c, r);
}

/* It holds all its locks, and questions wait for none. So rounds cannot deadlock. */
static bool ask(struct batch *b) {
    if (!work_takes_round(first_request(b)->work, now_us(b->coordinator))) return false;
    struct buf body = {0};
    bundle_deinit(b->parts->pubsub, &b->bundle);
    lock_own_keys(b);
    set_stage(b, BATCH_ASKING);
    b->asked_us = 0; /* the next tick sets it: after a slow script, this turn's time is old */
    b->parts->stats->rounds++;
    for (size_t i = 0; i < b->shard_count; i++) {
        buf_clear(&body);
        b->shards[i].is_asked = batch_put_questions(b, i, &body);
        if (b->shards[i].is_asked) send_to(b, i, MESSAGE_QUESTIONS, buf_slice(&body));
    }
    buf_deinit(&body);
    return true;
}

static void execute(void *batch) {
    const struct coordinator *c = ((struct batch *)batch)->coordinator;
    int64_t began_us = elapsed_us(c);
    batch_receipts_refuse_fenced(batch);
    if (!batch_execute(batch)) {
        if (!ask(batch)) retry_undone(batch, elapsed_us(c) - began_us);
        return;
    }
    discovery_note_executed(first_request(batch));
    return_budget(batch);
    commit_when_safe(batch);
}

static enum memory_use own_memory_use(const struct batch *b) {
    enum memory_use use = MEMORY_UNUSED;
    BATCH_FOR_REQUESTS(r, b) use = work_memory_use(r->work, work_part(r->work, 0), use);
    return use;
}

static bool needs_reserved_key(const struct batch *b) {
    return reservation_covers(b->parts->reservation, &b->own_keys, now_us(b->coordinator)) ||
           (!list_linked(&first_request(b)->in_line) &&
            discovery_reserves(&b->coordinator->line, b->own_keys.keys, b->own_keys.count));
}

/* Returns false if the batch has ended. A group without slots is missing from the records of the others, so
 * their inquiries could not reach it. */
static bool admit(struct batch *b) {
    const struct transaction_parts *parts = b->parts;
    const char *error =
        b->read_only
            ? NULL
            : admission_refuses_writes(parts, memory_use_is_gated(parts->keyspace, own_memory_use(b)));
    if (error)
        abort_and_fail(b, slice_of(error));
    else if (parts->service != SERVICE_NORMAL)
        abort_and_retry(b, SLICE(HANDOVER_ERROR));
    else if (watchers_saw_change(parts, buf_slice(&first_request(b)->watchers)))
        abort_because_watch_failed(b);
    else if (!b->read_only && !b->loaded && needs_reserved_key(b))
        abort_for_reserved_key(b);
    else if (parts->guard->group->slots == 0 || !admission_owns_keys(parts->keyspace, &b->own_keys) ||
             (work_searches(first_request(b)->work) &&
              !admission_may_search(parts, first_request(b)->map_epoch)))
        abort_and_retry(b, SLICE(ADMISSION_MOVING_ERROR));
    else
        return true;
    return false;
}

/* Returns false if the batch has ended. After the commit point no shard may refuse its part. */
static bool admit_writes(struct batch *b) {
    struct buf error = {0};
    bool fits_levels = FEATURE_LEVEL_CURRENT == FEATURE_LEVEL_BASE || batch_fits_levels(b, &error);
    if (fits_levels && batch_fits_links(b, &error)) return true;
    abort_and_fail(b, buf_slice(&error));
    buf_deinit(&error);
    return false;
}

/* Returns false if the batch has ended, because a request had been planned for values without links. */
static bool admit_links(struct batch *b) {
    enum link_span span = key_list_link_span(&b->own_keys, b->parts->keyspace);
    bool fits = true;
    if (b->link_span > span) span = b->link_span;
    if (likely(span == LINKS_NONE)) return true;
    BATCH_FOR_REQUESTS(r, b) {
        if (!work_plan_links(r->work, span)) continue;
        r->alone = true;
        fits = false;
    }
    if (!fits) abort_and_retry(b, SLICE(TIMEOUT_ERROR));
    return fits;
}

static enum work_progress load(struct batch *b, struct budget *budget) {
    struct work *work = first_request(b)->work;
    enum work_progress progress;
    do {
        progress = batch_load_step(b);
    } while (progress == WORK_AGAIN && budget_allows(budget));
    b->loaded = progress == WORK_DONE;
    set_slicing(b, progress == WORK_AGAIN);
    if (progress == WORK_FAILED) abort_and_fail(b, slice_of(work_error(work)));
    return progress;
}

/* The batch has all its locks, so it has its place in the serial order, and needs no lock on a value that it
 * only reads and has copied. A participant that is released answers COMMIT as if it had applied it before,
 * and announces no event. */
static void release_sources(struct batch *b) {
    const struct txn_request *r = first_request(b);
    for (size_t i = 0; i < b->shard_count && !b->read_only; i++) {
        size_t part = r->shards[i].part;
        if (part == 0 || b->shards[i].bundles_clock || !work_only_copies_from(r->work, part)) continue;
        b->shards[i].keeps_traces = false;
        send_to(b, i, MESSAGE_ABORT, SLICE(""));
    }
}

/* Returns false if the batch has ended, or goes on loading. */
static bool load_at_once(struct batch *b) {
    struct budget budget = budget_for(b->parts->measured, TRANSACTION_WORK_US);
    enum work_progress progress = load(b, &budget);
    if (progress == WORK_AGAIN) {
        lock_own_keys(b);
        set_stage(b, BATCH_LOADING);
        release_sources(b);
    }
    return progress == WORK_DONE;
}

static void on_execute_turn(struct lock_request *request, enum lock_outcome outcome) {
    struct batch *b = LIST_OWNER(request, struct batch, turn);
    must(b->stage == (b->loaded ? BATCH_LOADING : BATCH_QUEUED));
    if (outcome == LOCK_REFUSED) abort_and_fail(b, slice_of(request->error));
    if (outcome != LOCK_GRANTED || !admit(b) || (!b->loaded && !admit_links(b))) return;
    if (b->read_only && !b->loaded) b->locked_us = elapsed_us(b->coordinator);
    if (!b->loaded && !batch_fix_time(b)) {
        abort_because_watch_failed(b);
        return;
    }
    must_slow(b->loaded || !key_list_has_lock(&b->own_keys, b->parts->keyspace));
    if ((b->request_count == 1 || b->pops) && !b->loaded && !load_at_once(b)) return;
    if (!admit_writes(b)) return;
    unlock_own_keys(b);
    set_stage(b, BATCH_EXECUTING);
    if (work_runs_scripts(first_request(b)->work))
        exec_run_yielding(b->parts->exec, execute, b);
    else
        execute(b);
}

static void await_execution(struct batch *b, size_t key_count) {
    b->turn = (struct lock_request){.purpose = LOCK_TO_EXECUTE,
                                    .keys = b->own_keys.keys,
                                    .key_count = key_count,
                                    .values = b->own_values,
                                    .turn = on_execute_turn};
    lock_queue_enter(b->parts->lock_queue, &b->turn);
}

void coordinator_work(struct coordinator *c) {
    struct budget budget = budget_for(c->parts->measured, TRANSACTION_WORK_US);
    LIST_FOR(at, next, &c->running) {
        struct batch *b = batch_at(at);
        if (b->slicing && load(b, &budget) == WORK_DONE) await_execution(b, 0); /* it has its keys locked */
    }
}

/* --- the first phase --- */

/* Whether this shard's PREPARE may be sent together with the next one, as one that must not wait. A request
 * with very many keys is excluded, because it loses its reservations if it is aborted. */
static bool may_try(const struct batch *b, size_t shard) {
    if (shard + 1 == b->shard_count || !b->shards[shard].link->is_uncontended) return false;
    BATCH_FOR_REQUESTS(r, b) {
        if (r->has_met_conflict || work_extra_us(r->work)) return false;
    }
    return true;
}

/* Of the PREPAREs that leave together, only the last may wait. So no batch waits at one shard while it holds
 * a lock at a later one. */
static void prepare_next(struct batch *b) {
    must(b->stage == BATCH_PREPARING && b->request_count > 0 && b->voted == b->prepared);
    if (b->voted == b->shard_count) {
        set_stage(b, BATCH_QUEUED);
        batch_collect_own_keys(b);
        await_execution(b, b->own_keys.count);
        return;
    }
    struct buf body = {0};
    for (bool tries = true; tries; b->prepared++) {
        struct batch_shard *to = &b->shards[b->prepared];
        tries = to->is_trying = may_try(b, b->prepared);
        if (b->read_only) to->prepared_us = elapsed_us(b->coordinator);
        buf_clear(&body);
        batch_put_prepare(b, b->prepared, &body);
        shard_link_send(to->link, &(struct message){MESSAGE_PREPARE, tries ? MESSAGE_EPOCH_NO_WAIT : 0,
                                                    buf_slice(&b->id), buf_slice(&body)});
    }
    buf_deinit(&body);
}

static void retry(struct coordinator *c, struct txn_request *r);

/* A request is retried this way only once, so the retry need not wait for a tick. */
static void retry_in_order(struct batch *b, size_t busy_shard) {
    struct coordinator *c = b->coordinator;
    const struct link *earlier = c->retries.prev;
    b->shards[busy_shard].link->is_uncontended = false;
    BATCH_FOR_REQUESTS(r, b) r->has_met_conflict = true;
    abort_and_retry(b, SLICE(TIMEOUT_ERROR));
    while (earlier->next != &c->retries)
        retry(c, LIST_OWNER(earlier->next, struct txn_request, link));
}

static void take_retry(struct batch *b, const struct message *m) {
    if (m->epoch == MESSAGE_EPOCH_RESERVED)
        abort_for_reserved_key(b);
    else
        abort_and_retry(b, m->body);
}

static void take_refusal(struct batch *b, struct slice error) {
    if (error_is(error, ERROR_OOM) && work_note_full_participant(first_request(b)->work))
        abort_and_retry(b, error);
    else
        abort_and_fail(b, error);
}

/* The oldest large borrower always goes on, so the sum stays within twice the limit. */
static bool is_over_budget(const struct batch *b) {
    const struct coordinator *c = b->coordinator;
    if (b->borrowed_bytes <= SMALL_SUPPLY_BYTES || c->borrowed_bytes <= *c->parts->bytes_max) return false;
    for (struct link *at = c->running.next; at != &b->link; at = at->next)
        if (batch_at(at)->borrowed_bytes > SMALL_SUPPLY_BYTES) return true;
    return false;
}

/* These two return false if the batch has ended. */
static bool take_budget(struct batch *b, size_t bytes) {
    b->borrowed_bytes += bytes;
    b->coordinator->borrowed_bytes += bytes;
    if (!is_over_budget(b)) return true;
    abort_and_retry(b, SLICE(BUDGET_ERROR));
    return false;
}

static bool take_values(struct batch *b, size_t shard, struct slice body) {
    if (!take_budget(b, body.len)) return false;
    batch_take_values(b, shard, body);
    return true;
}

/* Waiting for a participant that is making progress counts neither against the time to get the locks, nor
 * against the proxy's timeout. */
static void allow_for_work(struct batch *b) {
    int64_t now = now_us(b->coordinator);
    BATCH_FOR_REQUESTS(r, b) {
        if (r->deadline_us < now + AFTER_WAIT_US) r->deadline_us = now + AFTER_WAIT_US;
        request_extend_timeout(r, (now - r->begun_us) / WAIT_STEP_US * WAIT_STEP_US);
    }
}

static void take_vote(struct batch *b, size_t shard, const struct message *m) {
    b->shards[shard].is_trying = false;
    switch (m->type) {
    case MESSAGE_VALUES:
        if (m->body.len == 0) allow_for_work(b);
        if (!take_values(b, shard, m->body)) break;
        if (first_request(b)->deadline_us < now_us(b->coordinator) + SUPPLY_US)
            first_request(b)->deadline_us = now_us(b->coordinator) + SUPPLY_US;
        break;
    case MESSAGE_VOTE:
        if (!take_values(b, shard, m->body)) break;
        b->shards[shard].vote_epoch = m->epoch;
        b->shards[shard].has_voted = true;
        if (++b->voted == b->prepared) prepare_next(b);
        break;
    case MESSAGE_CONDITIONS:
        batch_take_conditions(b, shard, m->body);
        /* A shard that is always this slow would be taken for silent each time, so its next PREPARE may
         * wait. */
        if (now_us(b->coordinator) - b->since_us >= SPLIT_US) b->shards[shard].link->is_uncontended = false;
        break;
    case MESSAGE_BUSY: retry_in_order(b, shard); break;
    case MESSAGE_RETRY: take_retry(b, m); break;
    case MESSAGE_CHANGED: abort_because_watch_failed(b); break;
    case MESSAGE_REFUSED: take_refusal(b, m->body); break;
    default: break;
    }
}

static void add_running(struct coordinator *c, struct batch *b) {
    b->coordinator = c;
    list_remove(&b->link);
    list_append(&c->running, &b->link);
    const struct batch *with_same_id = map_put(&c->by_id, buf_slice(&b->id), b);
    must(with_same_id == NULL);
}

/* The counter of the oldest running batch that this primary has begun, or the latest counter. */
static uint64_t oldest_counter(const struct coordinator *c) {
    LIST_FOR(at, next, &c->running) {
        if (batch_at(at)->counter) return batch_at(at)->counter;
    }
    return c->counter;
}

static void begin(struct coordinator *c, struct batch *b) {
    const struct guard *g = c->parts->guard;
    must(guard_is_primary(g));
    b->counter = ++c->counter;
    transaction_id_put(&b->id, g->group->name, g->epoch, g->parts.run_id, b->counter);
    if (batch_receipts_are_wanted(b)) kept_replies_mark_id(&b->id, b->counter - oldest_counter(c));
    batch_seal(b);
    add_running(c, b);
    c->parts->stats->batches++;
    b->since_us = now_us(c);
    set_stage(b, BATCH_PREPARING);
    prepare_next(b);
}

/* --- forming batches --- */

static struct batch *find_forming(const struct coordinator *c, const struct txn_request *r) {
    unsigned left = SEARCHED_MAX;
    for (struct link *at = c->forming.prev; at != &c->forming && left--; at = at->prev) {
        struct batch *b = batch_at(at);
        if (b->open && batch_suits(b, r)) return b;
    }
    return NULL;
}

void coordinator_add(struct coordinator *c, struct txn_request *r) {
    struct pin pin = work_suggest_pin(r->work);
    queue_crossings_add(&c->queue_crossings, &pin, io_now_us(c->parts->io));
    struct batch *b = r->alone ? NULL : find_forming(c, r);
    if (b == NULL) {
        b = batch_create(r);
        b->coordinator = c;
        list_append(&c->forming, &b->link);
    }
    must(b->stage == BATCH_FORMING && (b->request_count == 0 || r->watchers.len == 0));
    list_append(&b->requests, &r->link);
    if (++b->request_count == BATCH_REQUESTS_MAX) b->open = false;
}

static bool waits_for_predecessor(const struct coordinator *c, const struct batch *b) {
    if (!b->open) return false;
    unsigned left = SEARCHED_MAX;
    for (struct link *at = c->running.prev; at != &c->running && left--; at = at->prev) {
        const struct batch *other = batch_at(at);
        if (other->stage > BATCH_LOADING) continue;
        if (now_us(c) - other->since_us > FORMING_US) break;
        if (other->open && batch_suits(other, first_request(b))) return true;
    }
    return false;
}

/* A batch that has yet to send PREPARE to a dead or silent shard would only keep the other shards' keys
 * locked. A shard that has the PREPARE is not judged, because that PREPARE may be what slows it. Returns true
 * if the batch has ended. */
static bool abort_if_doomed(struct batch *b) {
    const char *error = NULL;
    for (size_t i = b->prepared; b->shard_count > 1 && i < b->shard_count; i++) {
        struct shard_link *link = b->shards[i].link;
        if (shard_link_is_failing(link, SILENT_US)) error = *link->error ? link->error : SILENT_ERROR;
    }
    if (error) abort_and_retry(b, slice_of(error));
    return error != NULL;
}

void coordinator_flush(struct coordinator *c) {
    if (c->parts->service != SERVICE_NORMAL) return;
    LIST_FOR(at, next, &c->forming) {
        struct batch *b = batch_at(at);
        if (waits_for_predecessor(c, b) || discovery_waits(&c->line, first_request(b))) continue;
        if (!abort_if_doomed(b)) begin(c, b);
    }
}

/* --- links --- */

/* The participant whose confirmation is awaited on this link, or shard_count. */
static size_t find_unconfirmed(const struct batch *b, const struct shard_link *link) {
    for (size_t i = 0; b->stage == BATCH_COMMITTING && i < b->shard_count; i++)
        if (b->shards[i].link == link && !b->shards[i].confirmed) return i;
    return b->shard_count;
}

/* The same for answers to questions; with NULL, on any link. */
static size_t find_asked(const struct batch *b, const struct shard_link *link) {
    for (size_t i = 0; b->stage == BATCH_ASKING && i < b->shard_count; i++)
        if (b->shards[i].is_asked && (link == NULL || b->shards[i].link == link)) return i;
    return b->shard_count;
}

static void take_answers(struct batch *b, size_t shard, const struct message *m) {
    b->shards[shard].is_asked = false;
    if (m->type == MESSAGE_RETRY) {
        retry_read(b, shard, m->body);
    } else if (m->type != MESSAGE_ANSWERS || !batch_take_answers(b, shard, m->body)) {
        abort_and_fail(b, m->type == MESSAGE_REFUSED ? m->body : SLICE(DAMAGED_ERROR));
    } else if (take_budget(b, m->body.len) && find_asked(b, NULL) == b->shard_count) {
        batch_rewind(b);
        set_stage(b, BATCH_LOADING);
        set_slicing(b, true);
    }
}

/* Returns the first shard whose vote is awaited on `link`, or on any link with NULL; otherwise
 * shard_count. */
static size_t find_voter(const struct batch *b, const struct shard_link *link) {
    for (size_t i = 0; b->stage == BATCH_PREPARING && i < b->prepared; i++)
        if (!b->shards[i].has_voted && (link == NULL || b->shards[i].link == link)) return i;
    return b->shard_count;
}

static bool awaits_vote(const struct batch *b, const struct shard_link *link) {
    return find_voter(b, link) < b->shard_count;
}

void coordinator_take_answer(struct coordinator *c, const struct shard_link *link, const struct message *m) {
    struct batch *b = map_get(&c->by_id, m->id);
    if (b == NULL) return;
    size_t shard = find_unconfirmed(b, link);
    if (awaits_vote(b, link)) {
        take_vote(b, find_voter(b, link), m);
    } else if (find_asked(b, link) < b->shard_count) {
        take_answers(b, find_asked(b, link), m);
    } else if (shard < b->shard_count && m->type == MESSAGE_VALUES) {
        b->since_us = now_us(c);
    } else if (shard < b->shard_count && (m->type == MESSAGE_APPLIED || m->type == MESSAGE_UNKNOWN)) {
        batch_take_replies(b, shard, m->body);
        take_confirmation(b, shard, m->type == MESSAGE_APPLIED);
    }
}

/* Slots leave a group only after its locks, so a group without slots has applied its writes, or was removed
 * by force. */
void coordinator_lost_link(struct coordinator *c, const struct shard_link *link) {
    bool has_left = record_group(&c->parts->guard->record, slice_of(link->group)) == NULL;
    LIST_FOR(at, next, &c->running) {
        struct batch *b = batch_at(at);
        size_t shard = find_unconfirmed(b, link);
        for (size_t i = 0; i < b->prepared; i++)
            if (b->shards[i].link == link) b->shards[i].prepared_us = 0;
        if (awaits_vote(b, link) && link->rejected)
            abort_and_fail(b, slice_of(link->error));
        else if (awaits_vote(b, link) || find_asked(b, link) < b->shard_count)
            abort_and_retry(b, slice_of(link->error));
        else if (shard < b->shard_count && has_left)
            take_confirmation(b, shard, false);
        else if (shard < b->shard_count)
            send_commit(b, shard);
    }
}

/* --- time --- */

static void retry(struct coordinator *c, struct txn_request *r) {
    list_remove(&r->link);
    if (!request_plan_holds(r)) request_fail(r, SLICE(CLUSTER_PARTED_ERROR));
    if (now_us(c) >= r->deadline_us) request_fail(r, buf_slice(&r->error));
    if (r->session == NULL) {
        request_destroy(r);
        return;
    }
    c->parts->stats->retries++;
    coordinator_add(c, r);
}

/* The holder of its own keys may be waiting for one of its locks. At the last shard it could wait, and would
 * not starve. */
static void avoid_deadlock(struct batch *b) {
    struct txn_request *r = first_request(b);
    if (r->conflicts_left && --r->conflicts_left == 0)
        abort_and_fail(b, SLICE(CLUSTER_PARTED_ERROR));
    else
        abort_and_retry(b, SLICE(TIMEOUT_ERROR));
}

static void check_time(struct coordinator *c, struct batch *b) {
    if (b->stage == BATCH_PREPARING && abort_if_doomed(b)) return;
    const struct txn_request *first = first_request(b);
    if (b->since_us == 0) b->since_us = now_us(c);
    int64_t extra_us = first ? work_extra_us(first->work) : 0;
    int64_t age_us = now_us(c) - b->since_us - extra_us;
    size_t voter = find_voter(b, NULL);
    if (b->stage == BATCH_QUEUED && lock_request_awaits_work(&b->turn)) allow_for_work(b);
    if (b->stage == BATCH_QUEUED && first->is_out_of_order &&
        key_list_has_lock(&b->own_keys, c->parts->keyspace)) {
        avoid_deadlock(b);
    } else if (voter < b->shard_count && b->shards[voter].is_trying && age_us >= SPLIT_US) {
        retry_in_order(b, voter); /* a silent shard must not keep later shards' keys locked */
    } else if (b->stage == BATCH_PREPARING || b->stage == BATCH_QUEUED) {
        const char *error = b->stage == BATCH_PREPARING ? b->shards[voter].link->error : "";
        bool is_over = first->session == NULL || now_us(c) >= first->deadline_us;
        if (b->request_count == 1 ? is_over : age_us >= SPLIT_US)
            abort_and_fail(b, slice_of(*error ? error : TIMEOUT_ERROR));
    } else if (b->stage == BATCH_ASKING) {
        if (b->asked_us == 0) b->asked_us = now_us(c);
        if (first->session == NULL || now_us(c) - b->asked_us >= ANSWER_US + extra_us)
            abort_and_fail(b, SLICE(SILENT_ERROR));
    } else if (b->stage >= BATCH_SECURING && age_us >= CONFIRM_US && b->read_only) {
        abort_and_retry(b, SLICE(TIMEOUT_ERROR));
    } else if (b->stage >= BATCH_SECURING && age_us >= CONFIRM_US) {
        BATCH_FOR_REQUESTS(r, b) request_unconfirmed(r, UNCONFIRMED_ERROR);
        drop_requests(b);
    }
}

void coordinator_tick(struct coordinator *c) {
    LIST_FOR(at, next, &c->running) {
        check_time(c, batch_at(at));
    }
    LIST_FOR(at, next, &c->retries) {
        retry(c, LIST_OWNER(at, struct txn_request, link));
    }
}

/* --- inquiries --- */

struct denial {
    struct link link;
    struct shard_peer *peer;
    struct buf id;
    struct safe_wait safe;
};

static void denial_destroy(struct denial *d) {
    safe_wait_cancel(&d->safe);
    list_remove(&d->link);
    buf_deinit(&d->id);
    mem_free_sized(d, sizeof(*d));
}

static void on_denial_safe(struct safe_wait *wait, bool safe) {
    struct denial *d = LIST_OWNER(wait, struct denial, safe);
    if (safe) peer_send(d->peer, &(struct message){.type = MESSAGE_ABORT, .id = buf_slice(&d->id)});
    denial_destroy(d);
}

/* A primary that was replaced without knowing it cannot tell what its successors have committed. */
static bool may_answer_inquiry(const struct coordinator *c, struct slice id) {
    const struct guard *g = c->parts->guard;
    struct slice group;
    uint64_t epoch;
    return transaction_id_parse(id, &group, &epoch) && slice_eq(group, slice_of(g->group->name)) &&
           g->epoch >= epoch;
}

static bool is_running_or_recorded(const struct coordinator *c, struct slice id) {
    return map_get(&c->by_id, id) || txn_record_find(c->parts->keyspace, TXN_COMMIT, id);
}

/* The answer waits for the journal: until then, a server that has the commit record might still take over. */
void coordinator_take_inquiry(struct coordinator *c, struct shard_peer *peer, struct slice id) {
    const struct batch *b = map_get(&c->by_id, id);
    if (b && b->stage <= BATCH_LOADING) peer_send(peer, &(struct message){.type = MESSAGE_WORKING, .id = id});
    if (!may_answer_inquiry(c, id) || is_running_or_recorded(c, id)) return;
    LIST_EACH(const struct denial, d, &c->denials, link) {
        if (d->peer == peer && slice_eq(buf_slice(&d->id), id)) return;
    }
    struct denial *d = mem_zalloc(sizeof(*d));
    d->peer = peer;
    buf_append_slice(&d->id, id);
    list_append(&c->denials, &d->link);
    d->safe.done = on_denial_safe;
    safe_wait_begin(c->parts->safe_waits, &d->safe, NULL, 0);
}

void coordinator_lost_peer(struct coordinator *c, const struct shard_peer *peer) {
    LIST_EACH(struct denial, d, &c->denials, link) {
        if (d->peer == peer) denial_destroy(d);
    }
}

/* --- changes of role --- */

bool coordinator_owes_replies(const struct coordinator *c) {
    LIST_FOR(at, next, &c->running) {
        const struct batch *b = batch_at(at);
        if (!may_abort(b) && b->request_count && b->stage != BATCH_FORGETTING) return true;
    }
    return false;
}

void coordinator_recover(struct coordinator *c) {
    const struct keyspace *ks = c->parts->keyspace;
    for (const struct txn_record *record = NULL;
         (record = txn_record_next(ks, TXN_COMMIT, record)) != NULL;) {
        struct batch *b = batch_of_record(c->parts, c->links, record);
        if (b == NULL) {
            log_warning(
                c->parts->log,
                "The commit record of transaction '%.*s' is damaged, or comes from a newer release. Its "
                "keys on other shards stay locked",
                (int)record->id.len, record->id.ptr);
            continue;
        }
        c->parts->stats->recovered++;
        add_running(c, b);
        commit_when_safe(b);
    }
}

static void abandon_batches(struct link *batches) {
    LIST_FOR(at, next, batches) {
        struct batch *b = batch_at(at);
        BATCH_FOR_REQUESTS(r, b) {
            if (may_abort(b))
                request_fail(r, SLICE(DEPOSED_ERROR));
            else
                request_unconfirmed(r, UNCONFIRMED_ERROR);
        }
        end(b);
    }
}

void coordinator_abandon(struct coordinator *c) {
    abandon_batches(&c->forming);
    abandon_batches(&c->running);
    LIST_EACH(struct txn_request, r, &c->retries, link) {
        request_fail(r, SLICE(DEPOSED_ERROR));
        request_destroy(r);
    }
    LIST_FOR(at, next, &c->denials) {
        denial_destroy(LIST_OWNER(at, struct denial, link));
    }
}

void coordinator_init(struct coordinator *c, const struct transaction_parts *parts, struct links *links) {
    *c = (struct coordinator){.parts = parts, .links = links};
    list_init(&c->forming);
    list_init(&c->running);
    list_init(&c->retries);
    list_init(&c->line);
    list_init(&c->denials);
    map_init(&c->by_id, 0);
}

void coordinator_deinit(struct coordinator *c) {
    coordinator_abandon(c);
    map_deinit(&c->by_id);
}
