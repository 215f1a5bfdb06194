/* Slots are copied one after another, each by a walk of its own. Every forwarded record stays within one slot
 * (effects.h), so the slots need no common point in time, and a write is handled by the state of its slot:
 *
 *      not copied yet     nothing: the walk will find its effect
 *      being walked       deferred until the walk has ended, which hands over the slot as it was at its start
 *      copied             queued at once
 *
 * Most slots take less than a turn. Between two slots the keyspace's walk is free, so a snapshot, a rewrite
 * or a full sync can begin there. The copy then waits for it, while writes are still forwarded. A slot that
 * takes long is given up for a full sync, and copied again after it.
 *
 * The walk rests while the queue is full, the target is behind, or the bandwidth is used up. Forwarded writes
 * are never delayed. If they pile up beyond snapshot-buffer-max, the clients that write to copied slots are
 * slowed down (server/persist/backpressure.h). */
#include "server/coordination/migration/export.h"
#include "common/base/fields.h"
#include "common/base/panic.h"
#include "common/moves/slot_sizes.h"
#include "server/coordination/guard/safety.h"
#include "server/coordination/migration/copy_state.h"
#include "server/coordination/migration/effects.h"
#include "server/coordination/migration/encoder.h"
#include "server/exec/levels.h"
#include "server/keyspace/big_keys_list.h"
#include "server/keyspace/request/trial.h"
#include "server/keyspace/request/ttl_cache.h"
#include "server/keyspace/state/inherited_watches.h"
#include "server/value/cold_record.h"
#include "server/value/value.h"
#include <stdio.h>

#define WORK_US     600  /* no further slot is begun after this */
#define WORK_US_MAX 1000 /* a slot is interrupted after this */
#define QUEUE_BYTES ((size_t)2 << 20)
#define SLOT_SLACK                                                                                           \
    ((int64_t)64 << 10)   /* by which a slot may exceed the limits, so that a small one completes */
#define BURST_US    50000 /* unused bandwidth accumulates for this long */
#define CLOSE_BYTES ((uint64_t)128 << 10) /* a lag that the target applies in a millisecond or two */
#define CATCH_UP_US 3000000 /* if the lag has not shrunk for this long, the slots are frozen anyway */
#define SLOT_US_MAX 1000000 /* for which one slot may keep a full sync from beginning */
#define SUBSCRIBERS_US                                                                                       \
    200000                    /* for proxies of 0.3.0 to subscribe at the target before it serves the slots  \
                               */
#define DOWNLINKS_US  5000000 /* the longest wait for later proxies, which confirm that */
#define SAMPLES       512
#define VALUE_SAMPLES 8

struct export {
    const struct migration_parts *parts;
    struct move move;
    const struct session *session; /* borrowed; NULL: it has ended */
    unsigned level;                /* the highest feature level that the target takes */
    struct buf refusal;
    struct copy_queue queue, deferred;
    struct encoder encoder;
    struct copy_digest digest;
    unsigned slot; /* the one that is walked or comes next; SLOTS_COUNT: all are copied */
    bool started;  /* the target has accepted the size, and asked for data */
    bool finished;
    int64_t began_us, slot_began_us;
    uint64_t sent;     /* stream offsets: what was handed to the connection, */
    uint64_t copy_end; /* where the last slot ends, */
    uint64_t applied;  /* and what the target has applied */
    uint64_t backlog;
    uint64_t least_lag;   /* since the target reached `copy_end`, in steps of a tenth */
    int64_t least_lag_us; /* when that was; 0: it has not reached it */
    uint64_t allowed;     /* the encoder's byte count may rise to this */
    uint64_t charged;     /* its count after the last slice of work */
    int64_t allowed_us;   /* when that was last raised */
    uint64_t keys_total, bytes_total;
    uint64_t unmovable_bytes; /* of large collections */
    struct map state_sent;    /* see copy_state_put */
    bool sends_ttls, sends_watches;
    struct backpressure backpressure;
    const char *error; /* a constant; NULL: none */
};

/* --- the size --- */

static bool is_listed(const struct big_key_found *big, size_t count, const struct entry *e) {
    for (size_t i = 0; i < count; i++)
        if (slice_eq(big[i].name, entry_key(e))) return true;
    return false;
}

/* Draws keys at equal distances. The largest keys are left out, because one of them would spoil the mean. */
static uint64_t mean_key_bytes(struct export *x, const struct big_key_found *big, size_t big_count) {
    struct keyspace *ks = x->parts->keyspace;
    uint64_t distance = x->keys_total / SAMPLES + 1, passed = 0, bytes = 0, drawn = 0;
    for (int i = 0; i < ks->databases_end; i++) {
        const struct database *db = ks->databases[i];
        if (db == NULL) continue;
        SLOT_SET_FOR(slot, &x->move.slots) {
            for (passed += database_slot_count(db, slot); passed >= distance; passed -= distance) {
                const struct entry *e = table_random(&database_table_at(db, slot)->table, &ks->rng);
                if (e == NULL) continue;
                size_t size = value_memory_when_loaded(e, VALUE_SAMPLES);
                if (size >= BIG_KEY_BYTES_MIN && is_listed(big, big_count, e)) continue;
                bytes += size + sizeof(struct bucket) / 4; /* with its share of the table */
                drawn++;
            }
        }
    }
    return drawn ? bytes / drawn : 0;
}

/* An estimate of the memory that the slots take, with the values that are on disk. */
static uint64_t estimate_bytes(struct export *x) {
    const size_t max = (size_t)BIG_KEYS_PER_TYPE * VALUE_TYPES;
    struct big_key_found *big = mem_alloc(max * sizeof(*big));
    size_t listed = big_keys_list(x->parts->keyspace, VALUE_TYPES, big, max), count = 0;
    uint64_t bytes = 0;
    for (size_t i = 0; i < listed; i++) {
        if (!slot_set_has(&x->move.slots, pins_slot(&x->parts->keyspace->pins, big[i].db_index, big[i].name)))
            continue;
        bytes += big[i].bytes;
        if (big[i].type != VALUE_STRING && big[i].bytes > LARGE_COLLECTION_BYTES)
            x->unmovable_bytes += big[i].bytes;
        big[count++] = big[i];
    }
    bytes += mean_key_bytes(x, big, count) * (x->keys_total - count);
    mem_free(big);
    return bytes;
}

uint64_t export_unmovable_bytes(const struct export *x) {
    return x->unmovable_bytes;
}

static int databases_used(const struct export *x) {
    const struct keyspace *ks = x->parts->keyspace;
    for (int i = ks->databases_end - 1; i > 0; i--) {
        if (ks->databases[i] == NULL) continue;
        SLOT_SET_FOR(slot, &x->move.slots) {
            if (database_slot_count(ks->databases[i], slot)) return i + 1;
        }
    }
    return 1;
}

/* --- feature levels --- */

unsigned export_level_needed(const struct keyspace *ks, const struct slot_set *slots) {
    unsigned needed = state_feature_level(ks), most = keyspace_feature_level(ks);
    SLOT_SET_FOR(slot, slots) {
        if (needed >= most) break;
        unsigned level = keyspace_slot_feature_level(ks, slot);
        if (level > needed) needed = level;
    }
    return needed;
}

static bool target_is_older(void *owner) {
    return feature_level_is_lower(((const struct export *)owner)->level);
}

static bool goes_to_target(void *owner, const struct database *db, const struct command_spec *spec,
                           const struct slice *argv, int argc) {
    return cluster_uses_slots(db, spec, argv, argc, &((const struct export *)owner)->move.slots);
}

static struct exec_verdict check_level(void *owner, struct call *call) {
    struct export *x = owner;
    unsigned level = call_write_level(call, goes_to_target, x);
    if (level <= x->level || x->error) return EXEC_PASS;
    buf_clear(&x->refusal);
    buf_printf(&x->refusal,
               "UPGRADE This write needs feature level %u, but its slot is moving to '%s', which has level "
               "%u. Upgrade all servers of that shard",
               level, x->move.target, x->level);
    return exec_refusal(buf_cstr(&x->refusal));
}

/* For what the gate cannot see, such as a value that RENAME brings into a slot. It ends the copy. */
static bool target_takes(struct export *x, unsigned level) {
    if (level > x->level && x->error == NULL)
        x->error = "the slots got data above the target's feature level: upgrade all servers of the target";
    return level <= x->level;
}

/* --- writes during the copy --- */

/* What the target has not applied may still be in the replies of its connection. */
size_t export_buffer_bytes(const struct export *x) {
    size_t unapplied = x->sent - x->applied;
    return copy_queue_memory(&x->queue) + copy_queue_memory(&x->deferred) +
           buf_memory(&x->encoder.small.bytes) + buf_memory(&x->encoder.commands.bytes) +
           (unapplied < QUEUE_BYTES ? unapplied : QUEUE_BYTES);
}

static int64_t extra_bytes(const struct export *x) {
    size_t copied = x->encoder.walking ? walk_copied_bytes(x->parts->keyspace->walk) : 0;
    return (int64_t)(copy_queue_bytes(&x->queue) + copy_queue_bytes(&x->deferred) + copied);
}

/* The walk alone fills the queue to QUEUE_BYTES, which must not slow any client down. */
static int64_t extra_bytes_max(const struct export *x) {
    return persist_buffer_max(x->parts->persist) + 2 * (int64_t)QUEUE_BYTES;
}

static bool is_forwarded(const struct export *x, unsigned slot) {
    return slot_set_has(&x->move.slots, slot) && (slot < x->slot || (slot == x->slot && x->encoder.walking));
}

static bool has_backpressure(void *owner) {
    struct export *x = owner;
    return backpressure_blocks_writes(&x->backpressure, extra_bytes(x), extra_bytes_max(x));
}

static bool would_fill(void *owner, const struct database *db, struct slice key) {
    return is_forwarded(owner, database_slot(db, key));
}

static struct exec_verdict hold_writes(void *owner, struct call *call) {
    return exec_hold_writes_to(call, would_fill, owner);
}

static bool wants_slot(void *owner, unsigned slot) {
    return is_forwarded(owner, slot);
}

static void forward(void *owner, unsigned slot, int db_index, const struct slice *argv, int argc);

static void forward_deferred(void *owner, int64_t where, const struct slice *argv, int argc) {
    forward(owner, (unsigned)(where % SLOTS_COUNT), (int)(where / SLOTS_COUNT), argv, argc);
}

static void forward(void *owner, unsigned slot, int db_index, const struct slice *argv, int argc) {
    struct export *x = owner;
    struct trial *trial = x->parts->keyspace->trial;
    if (unlikely(trial != NULL)) {
        trial_defer(trial, forward_deferred, x, (int64_t)db_index * SLOTS_COUNT + slot, argv, argc);
        return;
    }
    if (x->finished) {
        x->error = "the source changed a key after it had frozen the slots";
        return;
    }
    must(is_forwarded(x, slot));
    const struct command_spec *spec = target_is_older(x) ? copy_stream_command(argv, argc) : NULL;
    if (spec && !target_takes(x, command_level(spec, argv, argc))) return;
    struct copy_queue *queue = slot == x->slot ? &x->deferred : &x->queue;
    if (queue == &x->queue) encoder_end_batch(&x->encoder);
    copy_queue_select(queue, db_index);
    copy_queue_put(queue, argv, argc);
}

void export_take_record(struct export *x, int slot, int db_index, const struct command_spec *spec,
                        const struct slice *argv, int argc) {
    if (x->error || !x->started) return;
    if (slot == CLUSTER_ALL_SLOTS)
        x->error = "a database of the source was flushed or swapped during the copy";
    else if (effects_span_slots(keyspace_database(x->parts->keyspace, db_index), spec, argv, argc))
        effects_split(x->parts->keyspace, &(struct command_words){spec, argv, argc, db_index},
                      &(struct effects_sink){x, wants_slot, forward});
    else if (is_forwarded(x, (unsigned)slot))
        forward(x, (unsigned)slot, db_index, argv, argc);
}

/* --- copying --- */

/* What the encoder took between two slices are keys that clients were about to change. Like the writes, they
 * come on top of the limit: resting to make up for them would only let more writes pile up. */
static void raise_allowance(struct export *x) {
    x->allowed += x->encoder.bytes - x->charged;
    int64_t now_us = io_now_us(x->parts->io);
    double per_us = (double)x->move.bytes_per_second / 1e6, more = per_us * (double)(now_us - x->allowed_us);
    if (more < 1) return;
    double most = (double)x->encoder.bytes + per_us * BURST_US + 1, allowed = (double)x->allowed + more;
    x->allowed = (uint64_t)(allowed < most ? allowed : most);
    x->allowed_us = now_us;
}

static bool has_room(const struct export *x, uint64_t slack) {
    if (x->move.bytes_per_second && x->encoder.bytes >= x->allowed + slack) return false;
    return copy_queue_bytes(&x->queue) < QUEUE_BYTES + slack && x->backlog < SAFETY_BACKLOG_MAX;
}

static bool is_copying(const struct export *x) {
    return x->started && !x->error && x->slot < SLOTS_COUNT;
}

static bool waits_for_snapshot(const struct export *x) {
    if (!is_copying(x) || x->encoder.walking) return false;
    return !persist_is_idle(x->parts->persist) || safety_awaits_full_sync(x->parts->guard);
}

bool export_has_work(const struct export *x) {
    return is_copying(x) && has_room(x, 0) && !waits_for_snapshot(x) && !walk_awaits_disk(x->parts->keyspace);
}

static bool slot_is_empty(const struct keyspace *ks, unsigned slot) {
    for (int i = 0; i < ks->databases_end; i++)
        if (ks->databases[i] && database_slot_count(ks->databases[i], slot)) return false;
    return true;
}

static void put_new_state(struct export *x) {
    const struct keyspace *ks = x->parts->keyspace;
    if (target_takes(x, state_feature_level(ks)))
        copy_state_put(ks, x->level, false, &x->state_sent, &x->queue);
}

static void end_slot(struct export *x) {
    must(!x->encoder.walking); /* the deferred writes follow the whole slot */
    copy_queue_splice(&x->queue, &x->deferred);
    x->slot = slot_set_next(&x->move.slots, x->slot + 1);
    if (x->slot < SLOTS_COUNT) return;
    /* Now, so that the target compiles functions and scripts before the freeze. What is new then follows. */
    put_new_state(x);
    x->copy_end = x->sent + copy_queue_bytes(&x->queue);
}

/* Returns true when the slot is complete. */
static bool walk_slot(struct export *x, struct budget *budget) {
    do {
        encoder_step(&x->encoder);
    } while (x->encoder.walking && has_room(x, SLOT_SLACK) && !walk_awaits_disk(x->parts->keyspace) &&
             budget_allows(budget));
    return !x->encoder.walking;
}

static void copy_slots(struct export *x) {
    struct budget for_slots = budget_of(x->parts, WORK_US), at_most = budget_of(x->parts, WORK_US_MAX);
    if (x->encoder.walking) { /* no other slot follows in this turn, so that a snapshot can begin */
        if (walk_slot(x, &at_most)) end_slot(x);
        return;
    }
    do {
        if (!slot_is_empty(x->parts->keyspace, x->slot)) {
            if (!target_takes(x, keyspace_slot_feature_level(x->parts->keyspace, x->slot))) return;
            encoder_begin_slot(&x->encoder, x->slot);
            x->slot_began_us = io_now_us(x->parts->io);
            if (!walk_slot(x, &at_most)) return;
        }
        end_slot(x);
    } while (export_has_work(x) && budget_allows(&for_slots));
}

/* Writes may be waiting for that replica, so it must not wait until a large slot is through. */
static void give_way_to_full_sync(struct export *x) {
    bool takes_long = x->encoder.walking && io_now_us(x->parts->io) - x->slot_began_us > SLOT_US_MAX;
    if (!takes_long || !safety_awaits_full_sync(x->parts->guard)) return;
    log_notice(x->parts->log, "Slot move: a replica needs a full sync, so slot %u is copied again after that",
               x->slot);
    encoder_take_back_slot(&x->encoder);
    copy_queue_deinit(&x->deferred);
}

static const char *failure(struct export *x) {
    int64_t bytes = extra_bytes(x), max = extra_bytes_max(x);
    size_t longest = x->queue.longest > x->deferred.longest ? x->queue.longest : x->deferred.longest;
    backpressure_update(&x->backpressure, bytes, max);
    if (backpressure_abort_reason(&x->backpressure, bytes, max, (int64_t)longest))
        return "the writes that wait for the target took twice the memory that snapshot-buffer-max allows";
    return x->encoder.aborted ? x->encoder.abort_reason : x->error;
}

void export_work(struct export *x) {
    const char *reason = failure(x);
    if (reason) export_fail(x, reason);
    give_way_to_full_sync(x);
    raise_allowance(x);
    if (export_has_work(x)) copy_slots(x);
    x->charged = x->encoder.bytes;
}

/* --- the target's requests --- */

static uint64_t lag_of(const struct export *x) {
    return x->sent + copy_queue_bytes(&x->queue) - x->applied + x->backlog;
}

void export_note_progress(struct export *x, uint64_t applied, uint64_t backlog) {
    const struct keyspace *ks = x->parts->keyspace;
    if (!x->started) copy_state_put(ks, x->level, true, &x->state_sent, &x->queue);
    /* What describes a key (each_of_key) refers to other state, which a new shard lacks. */
    if (!x->started && state_feature_level(ks) >= FEATURE_LEVEL_EXTENDED) put_new_state(x);
    x->started = true;
    x->applied = applied < x->sent ? applied : x->sent;
    x->backlog = backlog;
    if (x->slot < SLOTS_COUNT || x->applied < x->copy_end || backlog >= SAFETY_BACKLOG_MAX) {
        x->least_lag_us = 0;
    } else if (x->least_lag_us == 0 || lag_of(x) < x->least_lag - x->least_lag / 10) {
        x->least_lag = lag_of(x);
        x->least_lag_us = io_now_us(x->parts->io);
    }
}

bool export_is_caught_up(const struct export *x) {
    if (x->error || x->session == NULL || x->least_lag_us == 0) return false;
    if (io_now_us(x->parts->io) - x->began_us < SUBSCRIBERS_US &&
        cluster_has_local_messages(x->parts->cluster))
        return false;
    if (io_now_us(x->parts->io) - x->began_us < DOWNLINKS_US &&
        !cluster_downlinks_follow(x->parts->cluster, x->move.id))
        return false;
    return lag_of(x) <= CLOSE_BYTES || io_now_us(x->parts->io) - x->least_lag_us > CATCH_UP_US;
}

void export_enable_ttls(struct export *x) {
    x->sends_ttls = true;
}

void export_enable_watches(struct export *x) {
    x->sends_watches = true;
}

static void put_watch(void *queue, const struct state_kind *kind, struct slice item) {
    copy_queue_put(queue, (struct slice[]){SLICE(COPY_WATCH), item}, 2);
}

static void put_ttls(void *queue, const struct state_kind *kind, struct slice item) {
    copy_queue_put(queue, (struct slice[]){SLICE(COPY_TTLS), item}, 2);
}

void export_finish(struct export *x) {
    if (x->finished || x->error || x->slot < SLOTS_COUNT) return;
    must(!x->encoder.walking && copy_queue_bytes(&x->deferred) == 0);
    put_new_state(x);
    const struct ttl_cache *ttls = x->parts->keyspace->ttls;
    if (ttls && x->sends_ttls) ttl_cache_each(ttls, &x->move.slots, put_ttls, &x->queue);
    if (x->sends_watches)
        inherited_watches_export(x->parts->keyspace, &x->parts->keyspace->pins, &x->move.slots, put_watch,
                                 &x->queue);
    x->finished = true;
}

bool export_is_finished(const struct export *x) {
    return x->finished;
}

void export_reply(struct export *x, struct resp_writer *reply) {
    if (x->error) {
        resp_errorf(reply, "ERR %s", x->error);
        return;
    }
    struct slice bytes = copy_queue_peek(&x->queue);
    size_t left = copy_queue_bytes(&x->queue) - bytes.len;
    bool last = x->finished && left == 0;
    copy_digest_add(&x->digest, bytes);
    x->sent += bytes.len;
    resp_array(reply, last ? 4 : 2);
    resp_bulk_slice(reply, bytes);
    resp_int(reply, left > 0 || export_has_work(x));
    copy_queue_consume(&x->queue, bytes.len);
    if (!last) return;
    resp_int(reply, (int64_t)x->sent);
    resp_int(reply, copy_digest_result(&x->digest, x->parts->keyspace, &x->move.slots));
}

void export_report(const struct export *x, struct move_report *report) {
    bool copied = x->slot == SLOTS_COUNT;
    report->keys_done = x->encoder.keys;
    report->bytes_done = x->encoder.bytes;
    report->keys_total = copied || x->keys_total < x->encoder.keys ? x->encoder.keys : x->keys_total;
    report->bytes_total = copied || x->bytes_total < x->encoder.bytes ? x->encoder.bytes : x->bytes_total;
    if (!waits_for_snapshot(x)) return;
    report->phase = PHASE_WAITING;
    snprintf(report->reason, sizeof(report->reason),
             "the source waits for its snapshot, AOF rewrite or full sync");
}

/* --- start and end --- */

struct export *export_create(const struct migration_parts *parts, const struct move *move, unsigned level,
                             struct call *call) {
    struct export *x = mem_zalloc(sizeof(*x));
    x->parts = parts;
    x->move = *move;
    x->level = level;
    x->session = call->session;
    x->slot = slot_set_next(&move->slots, 0);
    x->began_us = x->allowed_us = io_now_us(parts->io);
    copy_queue_init(&x->queue);
    copy_queue_init(&x->deferred);
    encoder_init(&x->encoder, parts->keyspace, &x->queue);
    copy_digest_init(&x->digest);
    map_init(&x->state_sent, rng_next(&parts->keyspace->rng));
    backpressure_init(&x->backpressure, parts->io);
    exec_add_hook(parts->exec,
                  &(struct exec_hook){HOOK_EXPORT_BACKPRESSURE, x, has_backpressure, .admit = hold_writes});
    exec_add_hook(parts->exec, &(struct exec_hook){HOOK_EXPORT_LEVEL, x, target_is_older, check_level,
                                                   .commands = command_may_write_above_base});
    x->keys_total = keyspace_count_slots(parts->keyspace, &move->slots);
    x->bytes_total = estimate_bytes(x);
    resp_array(call->reply, 3);
    resp_int(call->reply, (int64_t)x->keys_total);
    resp_int(call->reply, (int64_t)x->bytes_total);
    resp_int(call->reply, databases_used(x));
    return x;
}

void export_fail(struct export *x, const char *reason) {
    if (x->error == NULL) x->error = reason;
    encoder_deinit(&x->encoder);
    copy_queue_deinit(&x->queue);
    copy_queue_deinit(&x->deferred);
}

void export_destroy(struct export **x) {
    export_fail(*x, "the move has ended");
    exec_remove_hook((*x)->parts->exec, HOOK_EXPORT_BACKPRESSURE);
    exec_remove_hook((*x)->parts->exec, HOOK_EXPORT_LEVEL);
    buf_deinit(&(*x)->refusal);
    backpressure_deinit(&(*x)->backpressure);
    map_deinit(&(*x)->state_sent);
    mem_free_sized(*x, sizeof(**x));
    *x = NULL;
}

bool export_serves(const struct export *x, const struct session *s, uint64_t move_id) {
    return x->session == s && x->move.id == move_id;
}

uint64_t export_move_id(const struct export *x) {
    return x->move.id;
}

void export_session_gone(struct export *x, const struct session *s) {
    if (x->session == s) x->session = NULL;
}

bool export_is_abandoned(const struct export *x) {
    return x->session == NULL;
}
