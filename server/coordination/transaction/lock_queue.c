/* One list holds all waiters in order of arrival. It is scanned when a lock was released or a request has
 * come:
 *
 *      a session   no lock is in its way ─► it resumes, and earmarks its keys until its input has run
 *      a request   no lock, hold or (to prepare) earmark is in its way ─► its turn
 *      either      must wait for a lock ─► it earmarks its keys, so that no later request locks them first
 *
 * Earmarks last for one scan, and are bits by the keys' hashes: a collision only delays. There is no
 * deadlock, because a waiter waits only for earlier waiters and for holders of locks, and those wait only at
 * later shards. */
#include "server/coordination/transaction/lock_queue.h"
#include "common/base/panic.h"
#include "server/coordination/guard/guard.h"
#include "server/exec/cold_values.h"
#include "server/exec/connection_halt.h"
#include "server/exec/lock_needs.h"
#include "server/keyspace/background/evict.h"
#include "server/keyspace/disk/large_claims.h"
#include "server/keyspace/disk/record_read.h"
#include "server/keyspace/disk/room.h"
#include "server/keyspace/request/waiting.h"
#include "server/memory/budget/budget.h"
#include "server/value/in_use.h"
#include <inttypes.h>

#define EARMARK_BITS     16384
#define LOCKED_KEY_BYTES 224   /* in its lock and the index, besides its name */
#define RECHECK_US       50000 /* locks grow old without an event */
#define HALT_AGE_MS      3     /* a shared connection halts instead of waiting for a lock of this age */
#define WOKEN_TURNS_MAX  4     /* a client that does not read its replies may never run its input */

struct lock_waiter {
    struct link link;
    uint64_t ticket;
    struct lock_request *request; /* borrowed; NULL for a session */
    uint64_t epoch;               /* in which the request came */
    bool counted;
    bool awaits_disk; /* as of the last scan */
    bool awaits_work; /* as of the last scan: waits for another transaction's work, or a long command */
    struct session *session;   /* borrowed */
    uint64_t woken_turn;       /* in which the session resumed; 0: it is held */
    struct lock_needs needs;   /* a request's keys are borrowed */
    struct fetch_claim values; /* of a request */
    struct lock_queue *queue;
};

struct earmarks {
    bool any, all, has_slots;
    struct slot_set slots;
    uint64_t keys[EARMARK_BITS / 64];
};

struct lock_queue {
    struct lock_queue_parts parts;
    struct keyspace *keyspace;
    struct link waiters;
    struct link cursor;  /* among the waiters, during a scan */
    struct map sessions; /* session's address → waiter */
    uint64_t tickets, turn;
    uint64_t epoch;         /* as of the last update; see primary_epoch */
    uint64_t seen_releases; /* by the last scan */
    bool scan_wanted;       /* a waiter has come or gone since then */
    bool polls;             /* a waiter depends on something that sends no event here */
    bool (*holds_commits)(void *owner);
    void *commits_owner;
    struct earmarks earmarks;
    struct lock_needs needs; /* of the command that is being dispatched */
    struct io_timer recheck;
    int64_t recheck_us; /* when `recheck` is due */
    size_t booked_bytes;
    struct lock_queue_stats stats;
};

/* The epoch plus one, or 0 if this server is not the primary. */
static uint64_t primary_epoch(const struct lock_queue *q) {
    return guard_is_primary(q->parts.guard) ? q->parts.guard->epoch + 1 : 0;
}

/* --- waiters --- */

static struct lock_waiter *add_waiter(struct lock_queue *q) {
    struct lock_waiter *w = mem_zalloc(sizeof(*w));
    w->queue = q;
    w->ticket = q->tickets++;
    list_append(&q->waiters, &w->link);
    return w;
}

/* Sessions without a connection have no unique id. */
static struct slice session_key(struct session *const *s) {
    return (struct slice){(const char *)s, sizeof(struct session *)};
}

static void remove_waiter(struct lock_queue *q, struct lock_waiter *w) {
    if (w->request) {
        w->request->waiter = NULL;
    } else {
        map_remove(&q->sessions, session_key(&w->session));
        lock_needs_deinit(&w->needs);
    }
    fetch_release(&w->values);
    list_remove(&w->link);
    mem_free(w);
}

void lock_queue_enter(struct lock_queue *q, struct lock_request *request) {
    must(request->waiter == NULL && (request->purpose != LOCK_TO_FINISH || request->key_count == 0));
    struct lock_waiter *w = request->waiter = add_waiter(q);
    request->has_waited = false;
    w->request = request;
    w->epoch = primary_epoch(q);
    w->needs = (struct lock_needs){.keys = (struct txn_key *)request->keys, .key_count = request->key_count};
    q->scan_wanted = true;
}

void lock_queue_leave(struct lock_queue *q, struct lock_request *request) {
    if (request->waiter == NULL) return;
    remove_waiter(q, request->waiter);
    q->scan_wanted = true;
}

/* --- clients' commands --- */

static bool has_locks(void *owner) {
    const struct lock_queue *q = owner;
    return txn_record_count(q->keyspace, TXN_LOCK) && primary_epoch(q);
}

void lock_queue_forget_session(void *owner, struct session *s) {
    struct lock_queue *q = owner;
    struct lock_waiter *w = map_get(&q->sessions, session_key(&s));
    if (w == NULL) return;
    remove_waiter(q, w);
    q->scan_wanted = true;
}

static void set_recheck(struct lock_queue *q, bool may_halt) {
    int64_t due_us = io_now_us(q->parts.io) + (may_halt ? HALT_AGE_MS * 1000 : RECHECK_US);
    if (io_timer_is_set(&q->recheck) && q->recheck_us <= due_us) return;
    q->recheck_us = due_us;
    io_timer_set(q->parts.io, &q->recheck, due_us);
}

static bool must_halt(const struct lock_queue *q, const struct session *s, const struct txn_record *lock) {
    return exec_may_halt(s) && q->keyspace->now_ms - lock->since_ms >= HALT_AGE_MS;
}

static struct exec_verdict hold_if_locked(void *owner, struct call *call) {
    struct lock_queue *q = owner;
    lock_needs_of(&q->needs, call);
    const struct txn_record *lock = lock_needs_blocker(&q->needs, q->keyspace);
    if (lock == NULL) return EXEC_PASS;
    if (call->flags & CALL_PROBE) return EXEC_HOLD;
    if (txn_lock_is_idle(q->keyspace, lock)) {
        /* Halting keeps the later requests from overtaking this one. */
        if (exec_may_halt(call->session) && exec_halt(call)) return EXEC_TAKE;
        q->stats.stuck++;
        return exec_refusal(LOCK_STUCK_ERROR);
    }
    lock_queue_forget_session(q, call->session);
    if (must_halt(q, call->session, lock) && exec_halt(call)) return EXEC_TAKE;
    struct lock_waiter *w = add_waiter(q);
    w->session = call->session;
    w->needs = q->needs;
    q->needs = (struct lock_needs){0};
    lock_needs_keep(&w->needs);
    map_put(&q->sessions, session_key(&w->session), w);
    q->stats.command_waits++;
    set_recheck(q, exec_may_halt(call->session));
    return EXEC_HOLD;
}

/* --- earmarks --- */

static unsigned earmark_bit(const struct lock_queue *q, struct slice name) {
    return (unsigned)(hash_slice(&q->keyspace->secret, name) % EARMARK_BITS);
}

static void earmark(struct lock_queue *q, const struct lock_needs *needs) {
    struct earmarks *c = &q->earmarks;
    c->any = true;
    c->all |= needs->all;
    c->has_slots |= needs->slots != NULL;
    for (size_t i = 0; needs->slots && i < SLOTS_COUNT / 64; i++)
        c->slots.bits[i] |= needs->slots->bits[i];
    for (size_t i = 0; i < needs->key_count; i++) {
        unsigned bit = earmark_bit(q, needs->keys[i].name);
        c->keys[bit / 64] |= (uint64_t)1 << bit % 64;
    }
}

static unsigned slot_of(const struct lock_queue *q, const struct txn_key *key) {
    return pins_slot(&q->keyspace->pins, key->db, key->name);
}

static bool is_earmarked(const struct lock_queue *q, const struct lock_request *r) {
    const struct earmarks *c = &q->earmarks;
    for (size_t i = 0; c->any && i < r->key_count; i++) {
        unsigned bit = earmark_bit(q, r->keys[i].name);
        if (c->all || (c->keys[bit / 64] >> bit % 64 & 1)) return true;
        if (c->has_slots && slot_set_has(&c->slots, slot_of(q, &r->keys[i]))) return true;
    }
    return false;
}

/* --- what else makes a request wait --- */

static bool data_stands_still(const struct lock_queue *q) {
    return q->keyspace->paused || persist_replaces_data(q->parts.persist) || exec_holds_all(q->parts.exec);
}

/* The source of a move holds its slots until it has dropped their keys. Their requests must learn at once
 * that the slots have left. */
static bool has_left(const struct keyspace *ks, unsigned slot) {
    return slot_set_has(&ks->slots_leaving, slot) && slot_is_hidden(ks->slots_hidden, slot);
}

static bool key_is_held(const struct lock_queue *q, const struct txn_key *key, enum lock_purpose purpose) {
    struct keyspace *ks = q->keyspace;
    struct database *db = keyspace_database(ks, key->db);
    if (db == NULL || (ks->slots_moving && has_left(ks, slot_of(q, key)))) return false;
    if (purpose == LOCK_TO_PREPARE && ks->txn.closed_slots &&
        slot_set_has(ks->txn.closed_slots, slot_of(q, key)))
        return true;
    return exec_holds_key(q->parts.exec, db, key->name);
}

static bool commits_are_held(const struct lock_queue *q) {
    return q->keyspace->txn.commits_closed || (q->holds_commits && q->holds_commits(q->commits_owner));
}

static bool is_held(const struct lock_queue *q, const struct lock_request *r) {
    if (data_stands_still(q) || (r->purpose == LOCK_TO_EXECUTE && commits_are_held(q))) return true;
    /* A participant does not know yet how much it will write. */
    if (r->purpose == LOCK_TO_PREPARE &&
        (evict_loses_ground(q->keyspace) || budget_delays(q->keyspace->budget, GROWTH_WRITE)))
        return true;
    for (size_t i = 0; i < r->key_count; i++)
        if (key_is_held(q, &r->keys[i], r->purpose)) return true;
    return false;
}

void lock_queue_set_commit_hold(struct lock_queue *q, bool (*active)(void *owner), void *owner) {
    q->holds_commits = active;
    q->commits_owner = owner;
}

/* --- the scan --- */

static void visit_session(struct lock_queue *q, struct lock_waiter *w) {
    if (w->woken_turn == 0) {
        const struct txn_record *lock = q->epoch ? lock_needs_blocker(&w->needs, q->keyspace) : NULL;
        if (lock == NULL || txn_lock_is_idle(q->keyspace, lock) || must_halt(q, w->session, lock)) {
            w->woken_turn = q->turn;
            exec_resume_held(w->session);
        }
    } else if (!(w->session->flags & SESSION_HELD) || q->turn - w->woken_turn > WOKEN_TURNS_MAX) {
        remove_waiter(q, w);
        return;
    }
    q->polls |= w->woken_turn != 0;
    if (w->woken_turn == 0) set_recheck(q, exec_may_halt(w->session));
    earmark(q, &w->needs);
}

static void exempt_locks(struct lock_queue *q) {
    budget_book(q->keyspace->budget, ACCOUNT_QUERIES, &q->booked_bytes,
                q->keyspace->txn.locked_keys.count * LOCKED_KEY_BYTES);
}

static void give_turn(struct lock_queue *q, struct lock_waiter *w, enum lock_outcome outcome) {
    struct lock_request *r = w->request;
    must(!q->keyspace->unit.in_exec);
    remove_waiter(q, w);
    r->turn(r, outcome);
    exempt_locks(q);
}

static void on_fetched(struct fetch_claim *values) {
    LIST_OWNER(values, struct lock_waiter, values)->queue->scan_wanted = true;
}

/* Values stay on disk from `bytes_max` on. */
static struct fetch_pass fetch_keys(struct lock_waiter *w, enum fetch_mode mode, size_t bytes_max) {
    struct lock_request *r = w->request;
    struct fetch_pass pass = {w->queue->keyspace, .mode = mode, .claim = &w->values};
    enum disk_need least = r->values == LOCK_MARKED_VALUES ? DISK_NEED_SIZE : DISK_NEED_NOTHING;
    if (r->name_values) r->name_values(r, &pass);
    for (size_t i = 0; i < r->key_count; i++) {
        struct database *db = keyspace_database(pass.keyspace, r->keys[i].db);
        bool is_needed = pass.bytes < bytes_max || (r->values == LOCK_MARKED_VALUES && i &&
                                                    slice_eq(r->keys[i].name, r->keys[i - 1].name));
        if (db) fetch_if_needed(&pass, db, r->keys[i].name, is_needed ? DISK_NEED_VALUE : least);
    }
    return pass;
}

static bool lacks_budget(const struct keyspace *ks) {
    return ks->disk->claimed_bytes - large_claims_bytes(ks->disk) > cold_values_budget(ks);
}

/* False: it waits for the disk. Otherwise the request's error says whether all values could be read. A
 * decided transaction is never refused, so it waits until a damaged value is repaired. */
static bool settle_values(struct lock_waiter *w) {
    struct lock_request *r = w->request;
    const struct keyspace *ks = w->queue->keyspace;
    bool is_decided = r->purpose == LOCK_TO_FINISH;
    r->error = NULL;
    if (!keyspace_has_cold_values(ks)) return true;
    if (w->values.reads) return false;
    size_t bytes_max = r->values == LOCK_NO_VALUES || r->values == LOCK_MARKED_VALUES ? 0 : SIZE_MAX;
    struct fetch_pass pass = fetch_keys(w, FETCH_LOOK, bytes_max);
    if (r->values == LOCK_VALUES_THAT_FIT && disk_request_is_too_large(&pass)) {
        bytes_max = w->values.bytes ? 0 : cold_values_budget(ks);
        pass = fetch_keys(w, FETCH_LOOK, bytes_max);
        pass.claim = NULL; /* its refusal was for all the values */
    }
    if (!is_decided) r->error = disk_request_refusal(&pass);
    if (pass.count == 0 || r->error) return true;
    if (is_decided && !pass.error && disk_request_is_too_large(&pass)) {
        pass = fetch_keys(w, FETCH_BLOCKING, 0); /* only a check; work_disk.c brings the values back */
        if (pass.error == NULL) return true;
    }
    if (pass.bytes > LARGE_CLAIM_BYTES && !is_decided) large_claim_begin(ks->disk, &w->values);
    if (w->values.large == NULL || pass.error) fetch_release(&w->values);
    if (is_decided ? pass.error != NULL : w->values.large == NULL && lacks_budget(ks)) {
        w->queue->polls = true;
        return false;
    }
    w->values.ready = on_fetched;
    fetch_keys(w, FETCH_CLAIM, bytes_max);
    return false;
}

static void visit_request(struct lock_queue *q, struct lock_waiter *w) {
    struct lock_request *r = w->request;
    const struct txn_record *lock = lock_needs_blocker(&w->needs, q->keyspace);
    w->awaits_disk = w->awaits_work = false;
    if (w->epoch == 0 || w->epoch != primary_epoch(q)) {
        give_turn(q, w, LOCK_NOT_PRIMARY);
        return;
    }
    if (lock && txn_lock_is_idle(q->keyspace, lock)) {
        q->stats.stuck++;
        r->error = LOCK_STUCK_ERROR;
        give_turn(q, w, LOCK_REFUSED);
        return;
    }
    if (lock || (r->purpose == LOCK_TO_PREPARE && is_earmarked(q, r))) {
        q->stats.request_waits += !w->counted;
        w->counted = w->awaits_work = true;
        if (w->values.large == NULL) fetch_release(&w->values); /* the lock's holder may need that budget */
        earmark(q, &w->needs);
    } else if (is_held(q, r)) {
        w->awaits_disk = budget_delays(q->keyspace->budget, GROWTH_FETCH);
        w->awaits_work = entries_in_use.count != 0;
        if (w->values.large && !w->awaits_disk) fetch_release(&w->values); /* others may have its turn */
        q->polls = true;
    } else if (settle_values(w)) {
        give_turn(q, w, r->error ? LOCK_REFUSED : LOCK_GRANTED);
        return;
    } else {
        w->awaits_disk = true;
        if (w->values.large == NULL) earmark(q, &w->needs); /* so many bits would stop most other requests */
    }
    r->has_waited = true;
    if (!r->never_waits) return;
    q->scan_wanted = true; /* for the requests that its earmarks stop in this scan */
    give_turn(q, w, LOCK_BUSY);
}

bool lock_request_awaits_work(const struct lock_request *request) {
    const struct lock_waiter *w = request->waiter;
    if (w && w->awaits_work) return true;
    const struct disk *d = w && w->awaits_disk ? w->queue->keyspace->disk : NULL;
    return d && record_reads_age_us(&d->file) < (int64_t)LOCK_STUCK_MS * 1000;
}

/* Blocked commands get the elements that a transaction has pushed before the next one locks their keys. */
static void serve_blocked(struct lock_queue *q) {
    if (q->seen_releases != q->keyspace->txn.releases) exec_retry_skipped(q->parts.exec, HOOK_LOCKS);
    if (waiting_ready(q->keyspace)) exec_run_due(q->parts.exec);
}

/* Callbacks may add and remove any waiter, so a cursor in the list keeps the place. */
static void scan(struct lock_queue *q) {
    uint64_t end = q->tickets;
    serve_blocked(q);
    q->seen_releases = q->keyspace->txn.releases;
    q->scan_wanted = q->polls = false;
    if (q->earmarks.any) memset(&q->earmarks, 0, sizeof(q->earmarks));
    list_prepend(&q->waiters, &q->cursor);
    while (q->cursor.next != &q->waiters) {
        struct lock_waiter *w = LIST_OWNER(q->cursor.next, struct lock_waiter, link);
        if (w->ticket >= end) break;
        list_remove(&q->cursor);
        list_insert_after(&w->link, &q->cursor);
        if (w->request)
            visit_request(q, w);
        else
            visit_session(q, w);
        if (exec_has_yielded(q->parts.exec)) {
            q->scan_wanted = true;
            break;
        }
        serve_blocked(q);
    }
    list_remove(&q->cursor);
    if (!list_empty(&q->waiters)) set_recheck(q, false);
}

static void drop_memory_locks(struct lock_queue *q) {
    const struct txn_record *lock = txn_record_next(q->keyspace, TXN_LOCK, NULL);
    while (lock) {
        const struct txn_record *next = txn_record_next(q->keyspace, TXN_LOCK, lock);
        if (!lock->journaled) txn_record_drop(q->keyspace, lock);
        lock = next;
    }
}

void lock_queue_turn_begin(struct lock_queue *q) {
    q->turn++;
    exempt_locks(q);
    q->scan_wanted |= q->polls;
    if (q->epoch == primary_epoch(q)) return;
    q->epoch = primary_epoch(q);
    q->scan_wanted = true;
    drop_memory_locks(q);
}

bool lock_queue_has_work(const struct lock_queue *q) {
    return q->scan_wanted || q->seen_releases != q->keyspace->txn.releases;
}

void lock_queue_update(struct lock_queue *q) {
    if (lock_queue_has_work(q) && !exec_has_yielded(q->parts.exec)) scan(q);
}

/* --- setup --- */

static void on_recheck(struct io_timer *timer) {
    LIST_OWNER(timer, struct lock_queue, recheck)->scan_wanted = true;
}

struct lock_queue *lock_queue_create(const struct lock_queue_parts *parts) {
    struct lock_queue *q = mem_zalloc(sizeof(*q));
    q->parts = *parts;
    q->keyspace = parts->keyspace;
    q->turn = 1;
    list_init(&q->waiters);
    map_init(&q->sessions, 0);
    io_timer_init(&q->recheck, on_recheck);
    exec_add_hook(parts->exec, &(struct exec_hook){HOOK_LOCKS, q, has_locks, hold_if_locked,
                                                   .holds_blocked = true, .verbatim = true});
    return q;
}

void lock_queue_destroy(struct lock_queue **queue) {
    struct lock_queue *q = *queue;
    if (q == NULL) return;
    while (!list_empty(&q->waiters))
        remove_waiter(q, LIST_OWNER(q->waiters.next, struct lock_waiter, link));
    io_timer_cancel(q->parts.io, &q->recheck);
    lock_needs_deinit(&q->needs);
    map_deinit(&q->sessions);
    budget_book(q->keyspace->budget, ACCOUNT_QUERIES, &q->booked_bytes, 0);
    mem_free(q);
    *queue = NULL;
}

const struct lock_queue_stats *lock_queue_stats(const struct lock_queue *q) {
    return &q->stats;
}

/* --- INFO --- */

static int64_t age_of_oldest(const struct keyspace *ks, enum txn_record_kind kind) {
    const struct txn_record *oldest = txn_record_next(ks, kind, NULL);
    return oldest && oldest->since_ms < ks->now_ms ? ks->now_ms - oldest->since_ms : 0;
}

static void write_info(struct buf *out, void *module) {
    const struct lock_queue *q = module;
    const struct keyspace *ks = q->keyspace;
    buf_printf(out, "transaction_locks:%zu\r\ntransaction_oldest_lock_ms:%" PRId64 "\r\n",
               txn_record_count(ks, TXN_LOCK), age_of_oldest(ks, TXN_LOCK));
    buf_printf(out, "transaction_commit_records:%zu\r\ntransaction_oldest_commit_record_ms:%" PRId64 "\r\n",
               txn_record_count(ks, TXN_COMMIT), age_of_oldest(ks, TXN_COMMIT));
    buf_printf(out, "transaction_lock_waits:%" PRIu64 "\r\ntransaction_lock_timeouts:%" PRIu64 "\r\n",
               q->stats.command_waits + q->stats.request_waits, q->stats.stuck);
}

void lock_queue_register_info(struct lock_queue *q, struct info_registry *registry) {
    static const struct info_section section = {"cluster", "Cluster", INFO_DEFAULT, INFO_RANK_CLUSTER + 3,
                                                write_info};
    info_register(registry, &section, q);
}
