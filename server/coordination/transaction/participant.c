/* Each message of a coordinator starts a job, which ends with its answer:
 *
 *      PREPARE ─► QUEUED ─► lock ─► SUPPLYING ─► VOTING (until safe) ───────────────► VOTE
 *      QUESTIONS ► ANSWERING (awaits a turn) ───────────────────────────────────────► ANSWERS
 *      COMMIT ──► BUILDING ─► APPLYING (awaits a turn) ─► CONFIRMING (until safe) ► APPLIED
 *                    └ there is no lock ─────────────────► CONFIRMING ──────────────► UNKNOWN
 *      ABORT ───► UNLOCKING (awaits a turn)
 *
 * Between the vote and the decision it keeps only the lock, which is part of the data. So a successor
 * is in the same state as the primary that voted, and needs no recovery of its own. */
#include "server/coordination/transaction/participant.h"
#include "common/base/budget.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/cluster/homes.h"
#include "server/coordination/transaction/admission.h"
#include "server/coordination/transaction/discovery.h"
#include "server/coordination/transaction/lock_queue.h"
#include "server/coordination/transaction/safe.h"
#include "server/coordination/transaction/traces.h"
#include "server/coordination/transaction/watched_deadline.h"
#include "server/coordination/transaction/work.h"
#include "server/keyspace/request/unit.h"
#include "server/keyspace/request/working.h"
#include "server/keyspace/state/history_clock.h"
#include "server/memory/budget/budget.h"
#include "server/pubsub/bundle.h"

#define INQUIRE_MS    100
#define KEPT_LOCK     "kept" /* the payload of a lock in memory that does not end by its age */
#define INVALID_ERROR "ERR A shard cannot read its part of the transaction, or lacks one of its databases"
#define OLD_COORDINATOR_ERROR                                                                                \
    "UPGRADE A value of this transaction is above the feature level of the shard that coordinates it. "      \
    "Upgrade "                                                                                               \
    "the servers of all its shards. Nothing was executed"
#define UNLOCKED_ERROR "TRYAGAIN A shard gave up its lock, or has another primary. Nothing was executed"
#define CONFINED_ERROR                                                                                       \
    "ERR A search in a script or MULTI would take the names of confined keys out of their site. Nothing "    \
    "was executed. Send it by itself"
#define HALF_APPLIED_ERROR                                                                                   \
    "ERR A shard has lost its part of this transaction in a failover, but the other parts may have happened"
#define OUTDATED_ERROR "TRYAGAIN The shards have different records of the deployment. Nothing was executed"

enum job_stage {
    NEW,
    QUEUED,
    SUPPLYING,
    VOTING,
    ANSWERING,
    BUILDING,
    APPLYING,
    CONFIRMING,
    UNLOCKING,
    DAMAGED
};

struct job {
    struct link link;
    struct participant *participant;
    enum job_stage stage;
    struct shard_peer *peer; /* gets the answer; NULL: its connection is gone */
    struct buf message;
    struct slice id;    /* in `message` */
    struct fields body; /* what is left of it */
    struct key_list keys;
    struct lock_request turn;
    struct safe_wait safe;
    enum message_type answer;
    struct buf answer_body;
    size_t booked_bytes;

    /* PREPARE */
    uint64_t flags;          /* enum prepare_flags */
    unsigned supplied_level; /* the highest feature level among the values that it supplies */
    bool never_waits;
    struct slice names, watchers;
    int64_t watched_deadline_ms;
    struct buf conditions; /* leave together with the vote */
    struct work_supply *supply;
    uint64_t borrower; /* the request of the batch that `supply` is for */

    /* COMMIT: one for each request of the batch that has been read so far; NULL: it has no writes here */
    struct work_writes **writes;
    size_t write_count;
    bool building_last;
    size_t built_bytes;        /* their values count as data only once they are stored, and can go to disk */
    struct slice trace;        /* in `message`; may be empty */
    struct buf bundle_message; /* the BUNDLE before it, encoded; may be empty, or of another transaction */
    struct bundle bundle;
};

static const struct txn_record *lock_of(const struct participant *p, struct slice id) {
    return txn_record_find(p->parts->keyspace, TXN_LOCK, id);
}

/* --- jobs --- */

static bool is_sliced(enum job_stage stage) {
    return stage == SUPPLYING || stage == BUILDING;
}

static void set_stage(struct job *job, enum job_stage stage) {
    static const unsigned successors[DAMAGED + 1] = {
        [NEW] = 1 << QUEUED | 1 << ANSWERING | 1 << BUILDING | 1 << CONFIRMING | 1 << UNLOCKING,
        [QUEUED] = 1 << SUPPLYING,
        [SUPPLYING] = 1 << VOTING | 1 << UNLOCKING,
        [VOTING] = 1 << UNLOCKING,
        [BUILDING] = 1 << APPLYING | 1 << DAMAGED,
        [APPLYING] = 1 << CONFIRMING,
    };
    must(successors[job->stage] >> stage & 1);
    job->participant->slicing += (unsigned)is_sliced(stage) - (unsigned)is_sliced(job->stage);
    job->stage = stage;
}

static void exempt_buffers(struct job *job) {
    budget_book(job->participant->parts->keyspace->budget, ACCOUNT_QUERIES, &job->booked_bytes,
                buf_memory(&job->message) + buf_memory(&job->answer_body) + key_list_memory(&job->keys));
}

static struct job *job_create(struct participant *p, struct shard_peer *peer, struct slice id,
                              struct slice body) {
    struct job *job = mem_zalloc(sizeof(*job));
    job->participant = p;
    job->peer = peer;
    buf_reserve(&job->message, id.len + body.len);
    buf_append_slice(&job->message, id);
    buf_append_slice(&job->message, body);
    job->id = (struct slice){job->message.ptr, id.len};
    job->body.rest = (struct slice){job->message.ptr + id.len, body.len};
    list_append(&p->jobs, &job->link);
    const struct job *with_same_id = map_put(&p->by_id, id, job);
    must(with_same_id == NULL);
    exempt_buffers(job);
    return job;
}

static void job_destroy(struct job *job) {
    struct participant *p = job->participant;
    p->slicing -= is_sliced(job->stage);
    lock_queue_leave(p->parts->lock_queue, &job->turn);
    safe_wait_cancel(&job->safe);
    map_remove(&p->by_id, job->id);
    list_remove(&job->link);
    if (job->supply) work_supply_destroy(&job->supply);
    for (size_t i = 0; i < job->write_count; i++)
        if (job->writes[i]) work_writes_destroy(&job->writes[i]);
    mem_free(job->writes);
    key_list_deinit(&job->keys);
    buf_deinit(&job->message);
    buf_deinit(&job->answer_body);
    buf_deinit(&job->conditions);
    buf_deinit(&job->bundle_message);
    bundle_deinit(p->parts->pubsub, &job->bundle);
    budget_book(p->parts->keyspace->budget, ACCOUNT_QUERIES, &job->booked_bytes, 0);
    budget_book(p->parts->keyspace->budget, ACCOUNT_QUERIES, &job->built_bytes, 0);
    mem_free_sized(job, sizeof(*job));
}

/* The lock is journaled if the transaction may write on any shard. */
static bool widen_room(const struct job *job) {
    return keyspace_widen_room(job->participant->parts->keyspace,
                               lock_of(job->participant, job->id)->journaled);
}

static void tell(const struct job *job, enum message_type type, struct slice body) {
    uint64_t epoch = job->participant->parts->guard->epoch;
    /* These answers are promises, and leave only after the wait for a safe journal. */
    if (type == MESSAGE_VOTE || type == MESSAGE_APPLIED || type == MESSAGE_UNKNOWN)
        must(job->stage == (type == MESSAGE_VOTE ? VOTING : CONFIRMING) && !job->safe.waiting);
    if (job->peer) peer_send(job->peer, &(struct message){type, epoch, job->id, body});
}

static void answer_now(struct job *job, enum message_type type, const char *error) {
    tell(job, type, slice_of(error));
    job_destroy(job);
}

static void answer_reserved(struct job *job) {
    struct slice error = SLICE(RESERVED_ERROR);
    if (job->peer)
        peer_send(job->peer, &(struct message){MESSAGE_RETRY, MESSAGE_EPOCH_RESERVED, job->id, error});
    job_destroy(job);
}

static void on_safe(struct safe_wait *wait, bool safe) {
    struct job *job = LIST_OWNER(wait, struct job, safe);
    if (safe) bundle_end(job->participant->parts->pubsub, &job->bundle);
    if (safe && job->answer == MESSAGE_VOTE) tell(job, MESSAGE_CONDITIONS, buf_slice(&job->conditions));
    if (safe) tell(job, job->answer, buf_slice(&job->answer_body));
    job_destroy(job);
}

static void answer_when_safe(struct job *job, enum message_type type) {
    must(type == MESSAGE_VOTE ? job->supply == NULL : lock_of(job->participant, job->id) == NULL);
    set_stage(job, type == MESSAGE_VOTE ? VOTING : CONFIRMING);
    exempt_buffers(job);
    job->answer = type;
    if (type == MESSAGE_UNKNOWN)
        buf_append_slice(&job->answer_body, kept_replies_find(&job->participant->replies, job->id));
    job->safe.done = on_safe;
    job->safe.messages = &job->bundle.relay_wait; /* no lock keeps a sharded channel's slot here */
    safe_wait_begin(job->participant->parts->safe_waits, &job->safe, job->keys.keys, job->keys.count);
}

/* A lock keeps its values in memory, but they may be on disk after a failover or a restart. */
static void name_values(struct lock_request *request, struct fetch_pass *pass) {
    const struct job *job = LIST_OWNER(request, struct job, turn);
    for (size_t i = 0; i < job->write_count && lock_of(job->participant, job->id); i++)
        if (job->writes[i]) work_writes_name_values(job->writes[i], pass);
}

static void await_turn(struct job *job, enum job_stage stage,
                       void (*turn)(struct lock_request *request, enum lock_outcome outcome)) {
    set_stage(job, stage);
    job->turn = (struct lock_request){.purpose = LOCK_TO_FINISH, .turn = turn};
    if (stage == APPLYING) job->turn.name_values = name_values;
    if (stage == QUEUED) {
        job->turn.purpose = LOCK_TO_PREPARE;
        job->turn.never_waits = job->never_waits;
        job->turn.keys = job->keys.keys;
        job->turn.key_count = job->keys.count;
        job->turn.values = job->flags & PREPARE_NO_VALUES         ? LOCK_NO_VALUES
                           : job->flags & PREPARE_MARKED_VALUES   ? LOCK_MARKED_VALUES
                           : job->flags & PREPARE_VALUES_THAT_FIT ? LOCK_VALUES_THAT_FIT
                                                                  : LOCK_ALL_VALUES;
        exempt_buffers(job);
    }
    lock_queue_enter(job->participant->parts->lock_queue, &job->turn);
}

/* --- ABORT --- */

static void on_unlock_turn(struct lock_request *request, enum lock_outcome outcome) {
    struct job *job = LIST_OWNER(request, struct job, turn);
    struct keyspace *ks = job->participant->parts->keyspace;
    const struct txn_record *lock = lock_of(job->participant, job->id);
    must(job->stage == UNLOCKING && outcome != LOCK_REFUSED);
    if (outcome == LOCK_GRANTED && lock) {
        txn_record_drop(ks, lock);
        unit_end(ks, NULL);
    }
    job_destroy(job);
}

static bool is_preparing(const struct job *job) {
    return job->stage == QUEUED || job->stage == SUPPLYING || job->stage == VOTING;
}

/* Gives up a PREPARE that has not voted. */
static void withdraw(struct job *job) {
    safe_wait_cancel(&job->safe);
    job->peer = NULL;
    if (job->stage == QUEUED)
        job_destroy(job);
    else
        await_turn(job, UNLOCKING, on_unlock_turn);
}

/* They need no answer once the transaction is decided. */
static void drop_questions(struct participant *p, struct slice id) {
    struct job *job = map_get(&p->by_id, id);
    if (job && job->stage == ANSWERING) job_destroy(job);
}

void participant_abort(struct participant *p, struct slice id) {
    drop_questions(p, id);
    struct job *job = map_get(&p->by_id, id);
    if (job && is_preparing(job))
        withdraw(job);
    else if (job == NULL && lock_of(p, id))
        await_turn(job_create(p, NULL, id, SLICE("")), UNLOCKING, on_unlock_turn);
}

/* --- PREPARE --- */

static uint64_t coordinator_level(const struct job *job) {
    return job->flags >> PREPARE_LEVEL_SHIFT;
}

/* A replica may take over before the COMMIT, so a promise to write covers only what the replicas can apply.
 */
static void put_conditions(struct job *job) {
    const struct replica_levels *levels = &job->participant->parts->repl->levels;
    struct buf *body = &job->conditions;
    fields_put_number(body,
                      job->flags & PREPARE_WRITES ? replica_levels_usable(levels) : FEATURE_LEVEL_CURRENT);
    fields_put_number(body, job->supplied_level);
    fields_put_number(body, (uint64_t)job->participant->parts->keyspace->now_ms);
    fields_put_number(body, (uint64_t)job->watched_deadline_ms);
    fields_put_number(body, bundles_clock(job->participant->parts->pubsub));
    fields_put_number(body, 1); /* it keeps traces */
    fields_put_number(body, 1); /* it answers questions */
    fields_put_number(body, key_list_link_span(&job->keys, job->participant->parts->keyspace));
    fields_put_number(body, !job->turn.has_waited);
    if (history_is_on(job->participant->parts->keyspace))
        fields_put_number(body, (uint64_t)history_clock_read(job->participant->parts->keyspace));
}

/* Appends a piece of the values, for the request that borrows them. */
static enum work_progress supply_piece(struct job *job, const char **error) {
    struct buf piece = {0};
    if (job->supply == NULL) {
        job->borrower = fields_number(&job->body, UINT64_MAX);
        job->supply = work_supply_begin(job->participant->parts->work, fields_bytes(&job->body));
    }
    enum work_progress progress = work_supply_step(job->supply, &piece, error);
    if (work_supply_level(job->supply) > job->supplied_level)
        job->supplied_level = work_supply_level(job->supply);
    if (job->supplied_level > coordinator_level(job)) {
        *error = OLD_COORDINATOR_ERROR;
        progress = WORK_FAILED;
    }
    fields_put_number(&job->answer_body, job->borrower);
    fields_put_bytes(&job->answer_body, buf_slice(&piece));
    buf_deinit(&piece);
    if (progress == WORK_DONE) work_supply_destroy(&job->supply);
    return progress;
}

static void supply_values(struct job *job, struct budget *budget) {
    const char *error;
    for (bool first = true; job->supply || job->body.rest.len; first = false) {
        if (!first && !budget_allows(budget)) {
            tell(job, MESSAGE_VALUES, buf_slice(&job->answer_body));
            buf_deinit(&job->answer_body);
            return;
        }
        if (supply_piece(job, &error) == WORK_FAILED) {
            tell(job, MESSAGE_REFUSED, slice_of(error));
            withdraw(job);
            return;
        }
    }
    put_conditions(job);
    answer_when_safe(job, MESSAGE_VOTE);
}

static void lock_and_supply(struct job *job) {
    const struct transaction_parts *parts = job->participant->parts;
    must(guard_is_primary(parts->guard) && parts->service == SERVICE_NORMAL);
    txn_lock(parts->keyspace, job->id, job->flags & PREPARE_KEEPS_LOCK ? SLICE(KEPT_LOCK) : job->names,
             job->keys.keys, job->keys.count, job->flags & PREPARE_WRITES);
    unit_end(parts->keyspace, NULL);
    parts->stats->prepared++;
    if (job->flags & PREPARE_RESERVES)
        reservation_note_lock(&job->participant->reservation, job->id, &job->keys);
    job->watched_deadline_ms = watched_deadline_ms(parts, job->watchers);
    set_stage(job, SUPPLYING);
    struct budget budget = budget_for(parts->measured, TRANSACTION_WORK_US);
    supply_values(job, &budget);
}

static bool needs_reserved_key(const struct job *job) {
    const struct participant *p = job->participant;
    return discovery_reserves(p->line, job->keys.keys, job->keys.count) ||
           (!(job->flags & PREPARE_RESERVES) &&
            reservation_covers(&p->reservation, &job->keys, io_now_us(p->parts->io)));
}

/* Watches are checked after the gates, which may evict a watched key. */
static void on_prepare_turn(struct lock_request *request, enum lock_outcome outcome) {
    struct job *job = LIST_OWNER(request, struct job, turn);
    const struct transaction_parts *parts = job->participant->parts;
    const char *error = outcome == LOCK_REFUSED ? request->error : NULL;
    enum memory_use use = job->flags & PREPARE_ONLY_MOVES ? MEMORY_MOVES : MEMORY_GROWS;
    if (outcome == LOCK_GRANTED && (job->flags & PREPARE_WRITES))
        error = admission_refuses_writes(parts, (job->flags & PREPARE_NEEDS_MEMORY) &&
                                                    memory_use_is_gated(parts->keyspace, use));
    if (outcome == LOCK_NOT_PRIMARY)
        job_destroy(job);
    else if (outcome == LOCK_BUSY)
        answer_now(job, MESSAGE_BUSY, "");
    else if (kept_replies_have_applied(&job->participant->replies, job->id, job->names))
        answer_now(job, MESSAGE_REFUSED, HALF_APPLIED_ERROR);
    else if (error)
        answer_now(job, MESSAGE_REFUSED, error);
    else if (parts->service != SERVICE_NORMAL)
        answer_now(job, MESSAGE_RETRY, HANDOVER_ERROR);
    else if (watchers_saw_change(parts, job->watchers))
        answer_now(job, MESSAGE_CHANGED, "");
    else if ((job->flags & PREPARE_WRITES) && needs_reserved_key(job))
        answer_reserved(job);
    else if (!admission_owns_keys(parts->keyspace, &job->keys))
        answer_now(job, MESSAGE_RETRY, ADMISSION_MOVING_ERROR);
    else
        lock_and_supply(job);
}

/* The coordinator's group, unless the record has none that can know the transaction. */
static const struct record_group *coordinator_of(const struct participant *p, struct slice id) {
    struct slice name;
    uint64_t epoch;
    if (!transaction_id_parse(id, &name, &epoch)) return NULL;
    const struct record_group *group = record_group(&p->parts->guard->record, name);
    return group && group->epoch >= epoch ? group : NULL;
}

/* The coordinator checks this too, but its record or its release may be older. It learns nothing of keys that
 * are only watched, so call this before they are added. Returns false if the job has ended. */
static bool check_homes(struct job *job) {
    const struct transaction_parts *parts = job->participant->parts;
    if (likely(cluster_homes(parts->cluster)->site[0] == '\0')) return true;
    const struct record_group *coordinator = coordinator_of(job->participant, job->id);
    if (coordinator == NULL || !key_list_index(&job->keys, parts->keyspace) ||
        admission_may_coordinate(parts, coordinator, job->keys.keys, job->keys.count, &job->answer_body))
        return true;
    answer_now(job, MESSAGE_REFUSED, buf_cstr(&job->answer_body));
    return false;
}

/* A lock is taken only while the record has its coordinator. If a later record lacks it, it has left. */
void participant_prepare(struct participant *p, struct shard_peer *peer, const struct message *m) {
    if (map_get(&p->by_id, m->id) || lock_of(p, m->id)) return;
    struct job *job = job_create(p, peer, m->id, m->body);
    job->never_waits = m->epoch == MESSAGE_EPOCH_NO_WAIT;
    job->flags = fields_number(&job->body, UINT64_MAX);
    job->watchers = fields_bytes(&job->body);
    job->names = kept_replies_take_names(&job->watchers);
    buf_append_slice(&job->keys.fields, fields_bytes(&job->body));
    if (!check_homes(job)) return;
    watchers_put_keys(p->parts, job->watchers, &job->keys.fields);
    if (job->body.damaged || !key_list_index(&job->keys, p->parts->keyspace))
        answer_now(job, MESSAGE_REFUSED, INVALID_ERROR);
    else if (coordinator_of(p, job->id) == NULL)
        answer_now(job, MESSAGE_RETRY, OUTDATED_ERROR);
    else
        await_turn(job, QUEUED, on_prepare_turn);
}

/* --- QUESTIONS --- */

static bool may_show_names(const struct job *job) {
    const char *home = cluster_homes(job->participant->parts->cluster)->site;
    const struct record_group *coordinator = coordinator_of(job->participant, job->id);
    const char *site = coordinator ? confinement_site_of_group(coordinator) : NULL;
    return home[0] == '\0' || (site && strcmp(site, home) == 0);
}

static void answer_questions(struct job *job) {
    const struct transaction_parts *parts = job->participant->parts;
    bool widened = widen_room(job);
    const char *error = work_answer(parts->work, job->body.rest, parts->measured, &job->answer_body);
    keyspace_restore_room(parts->keyspace, widened);
    tell(job, error ? MESSAGE_REFUSED : MESSAGE_ANSWERS,
         error ? slice_of(error) : buf_slice(&job->answer_body));
    job_destroy(job);
}

static void on_answer_turn(struct lock_request *request, enum lock_outcome outcome) {
    struct job *job = LIST_OWNER(request, struct job, turn);
    uint64_t searched_map = fields_number(&job->body, UINT64_MAX);
    if (outcome != LOCK_GRANTED)
        job_destroy(job);
    else if (lock_of(job->participant, job->id) == NULL)
        answer_now(job, MESSAGE_RETRY, UNLOCKED_ERROR);
    else if (searched_map && !admission_may_search(job->participant->parts, searched_map - 1))
        answer_now(job, MESSAGE_RETRY, ADMISSION_MOVING_ERROR);
    else if (searched_map && !may_show_names(job))
        answer_now(job, MESSAGE_REFUSED, CONFINED_ERROR);
    else
        answer_questions(job);
}

/* Only the primary that has voted answers, so that all values and answers are of the same data. */
void participant_answer(struct participant *p, struct shard_peer *peer, const struct message *m) {
    uint64_t epoch = p->parts->guard->epoch;
    if (m->epoch != epoch || map_get(&p->by_id, m->id))
        peer_send(peer, &(struct message){MESSAGE_RETRY, epoch, m->id, SLICE(UNLOCKED_ERROR)});
    else
        await_turn(job_create(p, peer, m->id, m->body), ANSWERING, on_answer_turn);
}

/* --- COMMIT --- */

void participant_note_bundle(struct shard_peer *peer, const struct message *m) {
    buf_clear(&peer->bundle);
    message_put(&peer->bundle, m);
}

static void join_bundle(struct job *job) {
    const struct transaction_parts *parts = job->participant->parts;
    struct message m;
    if (!message_next(&(struct fields){.rest = buf_slice(&job->bundle_message)}, &m) ||
        !slice_eq(m.id, job->id))
        m = (struct message){0};
    struct fields body = {.rest = m.body};
    bundle_join(parts->pubsub, &job->bundle, m.epoch, fields_bytes(&body));
    work_unit_track_position(parts->work, &job->bundle.position, fields_bytes(&body));
}

static void apply(struct job *job, const struct txn_record *lock) {
    const struct transaction_parts *parts = job->participant->parts;
    struct buf replies = {0}, names = {0};
    must(job->stage == APPLYING && !job->building_last && job->body.rest.len == 0);
    must(lock->kind == TXN_LOCK && slice_eq(lock->id, job->id));
    key_fields_put(&job->keys.fields, lock->keys, lock->key_count);
    key_list_index(&job->keys, parts->keyspace);
    if (history_is_on(parts->keyspace) && job->write_count && job->writes[0])
        history_clock_fix(parts->keyspace, work_writes_first_time_ms(job->writes[0]) / 1000);
    work_unit_begin(parts->work);
    join_bundle(job);
    bool widened = widen_room(job);
    buf_append_slice(&names, lock->payload);
    txn_record_drop(parts->keyspace, lock);
    must_slow(!key_list_has_lock(&job->keys, parts->keyspace));
    bool takes_data = false;
    for (size_t i = 0; i < job->write_count; i++) {
        buf_clear(&replies);
        const char *error = job->writes[i] ? work_writes_apply(job->writes[i], &replies) : NULL;
        if (error)
            log_warning(parts->log, "A write of transaction '%.*s' is lost: %s", (int)job->id.len,
                        job->id.ptr, error);
        fields_put_bytes(&job->answer_body, buf_slice(&replies));
        takes_data |= job->writes[i] && work_writes_took_data(job->writes[i]);
    }
    keyspace_restore_room(parts->keyspace, widened);
    bundles_pause(parts->pubsub);
    if (job->trace.len) traces_add(parts->traces, job->trace);
    kept_replies_write(&job->participant->replies, job->id, buf_slice(&names), buf_slice(&job->answer_body),
                       takes_data);
    work_unit_end(parts->work);
    budget_book(parts->keyspace->budget, ACCOUNT_QUERIES, &job->built_bytes, 0);
    buf_deinit(&replies);
    buf_deinit(&names);
}

static void on_apply_turn(struct lock_request *request, enum lock_outcome outcome) {
    struct job *job = LIST_OWNER(request, struct job, turn);
    const struct txn_record *lock = lock_of(job->participant, job->id);
    must(outcome != LOCK_REFUSED); /* a decided transaction is never given up */
    if (outcome != LOCK_GRANTED) {
        job_destroy(job);
        return;
    }
    if (lock) apply(job, lock);
    answer_when_safe(job, lock ? MESSAGE_APPLIED : MESSAGE_UNKNOWN);
}

static enum work_progress build_step(struct job *job) {
    if (!job->building_last) {
        struct slice bytes = fields_bytes(&job->body);
        if (trace_is_message(bytes)) {
            job->trace = bytes;
            return WORK_DONE;
        }
        size_t count = job->write_count++;
        if ((count & (count - 1)) == 0)
            job->writes = mem_realloc(job->writes, (count ? 2 * count : 1) * sizeof(struct work_writes *));
        job->writes[count] = bytes.len ? work_writes_open(job->participant->parts->work, bytes) : NULL;
        if (bytes.len == 0) return job->body.damaged ? WORK_FAILED : WORK_DONE;
    }
    struct keyspace *ks = job->participant->parts->keyspace;
    uint64_t other_bytes = bytes_above((uint64_t)ks->account->used, job->built_bytes);
    enum work_progress progress = work_writes_step(job->writes[job->write_count - 1]);
    budget_book(ks->budget, ACCOUNT_QUERIES, &job->built_bytes,
                bytes_above((uint64_t)ks->account->used, other_bytes));
    job->building_last = progress == WORK_AGAIN;
    return progress;
}

static void build(struct job *job, struct budget *budget) {
    for (bool first = true; job->building_last || job->body.rest.len; first = false) {
        if (!first && !budget_allows(budget)) return;
        if (build_step(job) != WORK_FAILED) continue;
        log_warning(
            job->participant->parts->log,
            "The writes of transaction '%.*s' are damaged, or come from a newer release. Its keys stay "
            "locked until a primary that can read them takes over",
            (int)job->id.len, job->id.ptr);
        set_stage(job, DAMAGED);
        return;
    }
    await_turn(job, APPLYING, on_apply_turn);
}

/* A primary that was replaced without knowing it lacks the locks of its successor, and must not confirm. */
static bool may_answer_commit(const struct participant *p, uint64_t vote_epoch) {
    return p->parts->guard->epoch >= vote_epoch;
}

void participant_commit(struct participant *p, struct shard_peer *peer, const struct message *m) {
    if (!may_answer_commit(p, m->epoch) || p->parts->service == SERVICE_FENCING) {
        peer_close(peer);
        return;
    }
    drop_questions(p, m->id);
    struct job *job = map_get(&p->by_id, m->id);
    if (job && job->stage == UNLOCKING) { /* a read-only transaction's lock was about to be dropped */
        job_destroy(job);
    } else if (job) { /* sent again, on a new connection */
        job->peer = peer;
        return;
    }
    bool locked = lock_of(p, m->id) != NULL;
    job = job_create(p, peer, m->id, locked ? m->body : SLICE(""));
    if (!locked) {
        answer_when_safe(job, MESSAGE_UNKNOWN);
        return;
    }
    if (peer) { /* an operator's resolution has none */
        job->bundle_message = peer->bundle;
        peer->bundle = (struct buf){0};
    }
    set_stage(job, BUILDING);
    struct budget budget = budget_for(p->parts->measured, TRANSACTION_WORK_US);
    build(job, &budget);
}

/* --- inquiries --- */

static void inquire(struct participant *p, const struct txn_record *lock, int64_t age_ms) {
    const struct record_group *coordinator = coordinator_of(p, lock->id);
    const struct job *job = map_get(&p->by_id, lock->id);
    bool is_own = coordinator == p->parts->guard->group; /* while this server loads values */
    if (is_own || (job && is_sliced(job->stage))) txn_lock_note_work(p->parts->keyspace, lock->id);
    if (is_own || (job && !is_preparing(job))) return; /* a job beyond its preparation is decided */
    bool ends_by_age = !lock->journaled && !slice_eq(lock->payload, SLICE(KEPT_LOCK));
    if (coordinator == NULL || (ends_by_age && job == NULL && age_ms >= READ_LOCK_MS)) {
        participant_abort(p, lock->id);
        return;
    }
    p->parts->stats->inquiries++;
    shard_link_send(links_to(p->links, slice_of(coordinator->name)),
                    &(struct message){.type = MESSAGE_INQUIRE, .id = lock->id});
}

void participant_tick(struct participant *p) {
    const struct keyspace *ks = p->parts->keyspace;
    int64_t now_us = io_now_us(p->parts->io);
    if (now_us - p->inquired_us < INQUIRE_MS * 1000 / 2) return;
    p->inquired_us = now_us;
    LIST_EACH(const struct job, job, &p->jobs, link) {
        if (job->stage == BUILDING || (job->stage == QUEUED && lock_request_awaits_work(&job->turn)))
            tell(job, MESSAGE_VALUES, SLICE(""));
    }
    for (const struct txn_record *lock = NULL; (lock = txn_record_next(ks, TXN_LOCK, lock)) != NULL;) {
        int64_t age_ms = ks->now_ms - lock->since_ms;
        if (age_ms >= INQUIRE_MS || age_ms < 0) inquire(p, lock, age_ms); /* the clock may have been set */
    }
}

/* --- the participant --- */

void participant_work(struct participant *p) {
    struct budget budget = budget_for(p->parts->measured, TRANSACTION_WORK_US);
    LIST_EACH(struct job, job, &p->jobs, link) {
        if (job->stage == SUPPLYING)
            supply_values(job, &budget);
        else if (job->stage == BUILDING)
            build(job, &budget);
    }
}

void participant_lost_peer(struct participant *p, const struct shard_peer *peer) {
    LIST_EACH(struct job, job, &p->jobs, link) {
        if (job->peer != peer) continue;
        job->peer = NULL;
        if (is_preparing(job)) withdraw(job);
    }
}

bool participant_owes_replies(const struct participant *p) {
    LIST_FOR(at, next, &p->jobs) {
        enum job_stage stage = LIST_OWNER(at, struct job, link)->stage;
        if (stage == BUILDING || stage == APPLYING || stage == CONFIRMING) return true;
    }
    return false;
}

void participant_abandon(struct participant *p) {
    LIST_FOR(at, next, &p->jobs) {
        job_destroy(LIST_OWNER(at, struct job, link));
    }
}

void participant_init(struct participant *p, const struct transaction_parts *parts, struct links *links,
                      struct link *line) {
    *p = (struct participant){.parts = parts, .links = links, .line = line};
    list_init(&p->jobs);
    kept_replies_init(&p->replies, parts->keyspace, parts->io);
    map_init(&p->by_id, 0);
}

void participant_deinit(struct participant *p) {
    participant_abandon(p);
    map_deinit(&p->by_id);
    kept_replies_deinit(&p->replies);
    reservation_deinit(&p->reservation);
}
