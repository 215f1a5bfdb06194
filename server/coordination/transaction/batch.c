/* Every shard runs its share of the requests in the order of the batch, so the batch is equivalent to running
 * them one after another.
 *
 * A commit record holds, for each participant, its group, the epoch of its vote and the body of its COMMIT.
 */
#include "server/coordination/transaction/batch.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/cluster/homes.h"
#include "server/coordination/transaction/batch_receipts.h"
#include "server/coordination/transaction/traces.h"
#include "server/coordination/transaction/watched_deadline.h"
#include "server/exec/request_clock.h"
#include "server/keyspace/state/history_clock.h"
#include "server/memory/budget/budget.h"
#include "server/pubsub/tail.h"
#include "server/receipts/kept_replies.h"

/* The requests whose work is executed. */
#define FOR_WORKS(r, batch)                                                                                  \
    for (struct txn_request *r = batch_request_after(batch, NULL); r;                                        \
         r = (batch)->pops ? NULL : batch_request_after(batch, r))

static struct batch *allocate(const struct transaction_parts *parts, size_t shard_count) {
    struct batch *b = mem_zalloc(sizeof(*b) + shard_count * sizeof(struct batch_shard));
    b->parts = parts;
    b->watched_deadline_ms = INT64_MAX;
    b->shard_count = shard_count;
    list_init(&b->link);
    list_init(&b->requests);
    return b;
}

/* Exempts what has been allocated since used memory was `used_before`. */
static void exempt_growth(struct batch *b, int64_t used_before) {
    struct keyspace *ks = b->parts->keyspace;
    int64_t bytes = (int64_t)b->foreign_bytes + ks->account->used - used_before;
    budget_book(ks->budget, ACCOUNT_QUERIES, &b->foreign_bytes, bytes > 0 ? (size_t)bytes : 0);
}

struct batch *batch_create(const struct txn_request *r) {
    struct batch *b = allocate(r->parts, r->shard_count);
    b->read_only = work_is_read_only(r->work);
    b->open = !r->alone;
    b->pops = r->is_pop;
    for (size_t i = 0; i < r->shard_count; i++)
        b->shards[i].link = r->shards[i].link;
    return b;
}

void batch_destroy(struct batch *b) {
    must(list_empty(&b->requests));
    lock_queue_leave(b->parts->lock_queue, &b->turn);
    safe_wait_cancel(&b->safe);
    list_remove(&b->link);
    for (size_t i = 0; i < b->shard_count; i++) {
        buf_deinit(&b->shards[i].writes);
        buf_deinit(&b->shards[i].replies);
        buf_deinit(&b->shards[i].positions);
    }
    if (b->read_only) bundle_end(b->parts->pubsub, &b->bundle); /* keys have expired all the same */
    bundle_deinit(b->parts->pubsub, &b->bundle);
    key_list_deinit(&b->own_keys);
    buf_deinit(&b->id);
    budget_book(b->parts->keyspace->budget, ACCOUNT_QUERIES, &b->foreign_bytes, 0);
    mem_free(b);
}

bool batch_suits(const struct batch *b, const struct txn_request *r) {
    if (b->shard_count != r->shard_count || b->read_only != work_is_read_only(r->work)) return false;
    for (size_t i = 0; i < b->shard_count; i++)
        if (b->shards[i].link != r->shards[i].link) return false;
    if (!b->pops || !r->is_pop) return b->pops == r->is_pop;
    const struct txn_request *first = batch_request_after(b, NULL);
    return first->user == r->user && work_is_same_pop(first->work, r->work);
}

void batch_seal(struct batch *b) {
    if (b->pops) work_repeat(batch_request_after(b, NULL)->work, b->request_count);
}

/* --- messages --- */

/* NULL if the request only watches keys there. */
static const struct work_part *part_at(const struct txn_request *r, size_t shard) {
    return r->shards[shard].part ? work_part(r->work, r->shards[shard].part) : NULL;
}

bool batch_only_borrows_from(const struct batch *b, size_t shard) {
    FOR_WORKS(r, b) {
        if (part_at(r, shard) && work_runs_commands_at(r->work, r->shards[shard].part)) return false;
    }
    return true;
}

/* A participant's commands run after the coordinator's scripts, which may take long. */
static bool needs_lasting_lock(const struct batch *b, size_t shard) {
    const struct txn_request *first = batch_request_after(b, NULL);
    return first->keeps_locks || (work_runs_scripts(first->work) && !batch_only_borrows_from(b, shard));
}

static enum lock_values needed_values(const struct batch *b) {
    enum lock_values values = LOCK_NO_VALUES;
    FOR_WORKS(r, b) {
        if (work_runs_scripts(r->work) && !r->is_exec) return LOCK_VALUES_THAT_FIT; /* it shares no batch */
        enum disk_need need = work_disk_need(r->work);
        if (need >= DISK_NEED_VALUE && work_needs_all_values(r->work)) return LOCK_ALL_VALUES;
        if (need >= DISK_NEED_SIZE) values = LOCK_MARKED_VALUES;
    }
    return values;
}

static void put_keys(const struct work *w, size_t part, enum lock_values values, struct buf *fields) {
    const struct work_part *p = work_part(w, part);
    for (const struct txn_key *key = p->keys; key < p->keys + p->key_count; key++) {
        key_fields_put(fields, key, 1);
        if (values == LOCK_MARKED_VALUES && work_needs_value(w, *key)) key_fields_put(fields, key, 1);
    }
}

static void put_names_and_watchers(const struct batch *b, struct buf *body) {
    struct buf tokens = {0};
    BATCH_FOR_REQUESTS(r, b) {
        if (r->name.id && !b->read_only) kept_replies_put_name(&tokens, &r->name);
    }
    if (tokens.len) buf_append_char(&tokens, ' ');
    buf_append_slice(&tokens, buf_slice(&batch_request_after(b, NULL)->watchers));
    fields_put_bytes(body, buf_slice(&tokens));
    buf_deinit(&tokens);
}

void batch_put_prepare(const struct batch *b, size_t shard, struct buf *body) {
    struct buf keys = {0};
    uint64_t flags = b->read_only ? 0 : PREPARE_WRITES, number = 0;
    enum lock_values values = needed_values(b);
    enum memory_use use = MEMORY_UNUSED;
    FOR_WORKS(r, b) {
        const struct work_part *part = part_at(r, shard);
        if (part == NULL) continue;
        if (work_reserves_at(r->work, part)) flags |= PREPARE_RESERVES;
        put_keys(r->work, r->shards[shard].part, values, &keys);
        use = work_memory_use(r->work, part, use);
    }
    if (b->read_only && needs_lasting_lock(b, shard)) flags |= PREPARE_KEEPS_LOCK;
    if (use != MEMORY_UNUSED) flags |= PREPARE_NEEDS_MEMORY | (use == MEMORY_MOVES ? PREPARE_ONLY_MOVES : 0);
    if (values != LOCK_ALL_VALUES)
        flags |= values == LOCK_NO_VALUES       ? PREPARE_NO_VALUES
                 : values == LOCK_MARKED_VALUES ? PREPARE_MARKED_VALUES
                                                : PREPARE_VALUES_THAT_FIT;
    fields_put_number(body, flags | (uint64_t)FEATURE_LEVEL_CURRENT << PREPARE_LEVEL_SHIFT);
    put_names_and_watchers(b, body);
    fields_put_bytes(body, buf_slice(&keys));
    buf_deinit(&keys);
    FOR_WORKS(r, b) {
        const struct work_part *part = part_at(r, shard);
        if (part && part->request.len) {
            fields_put_number(body, number);
            fields_put_bytes(body, buf_slice(&part->request));
        }
        number++;
    }
}

/* The numbers never decrease within a message. */
void batch_take_values(struct batch *b, size_t shard, struct slice body) {
    struct txn_request *r = batch_request_after(b, NULL);
    uint64_t at = 0;
    int64_t used = b->parts->keyspace->account->used;
    for (struct fields in = {.rest = body}; in.rest.len;) {
        for (uint64_t number = fields_number(&in, UINT64_MAX); r && at < number; at++)
            r = batch_request_after(b, r);
        struct slice values = fields_bytes(&in);
        if (r && part_at(r, shard)) work_add_values(r->work, r->shards[shard].part, values);
    }
    exempt_growth(b, used);
}

void batch_take_replies(struct batch *b, size_t shard, struct slice body) {
    struct fields in = {.rest = body};
    int64_t used = b->parts->keyspace->account->used;
    FOR_WORKS(r, b) {
        struct slice replies = fields_bytes(&in);
        if (!r->skipped && !in.damaged && part_at(r, shard))
            work_add_replies(r->work, r->shards[shard].part, replies);
    }
    batch_receipts_take_replies(b, shard, body);
    exempt_growth(b, used);
}

/* --- rounds of calls. Their request is alone in its batch. --- */

bool batch_put_questions(const struct batch *b, size_t shard, struct buf *body) {
    const struct txn_request *r = batch_request_after(b, NULL);
    const struct work_part *part = part_at(r, shard);
    if (part == NULL || part->questions.len == 0) return false;
    fields_put_number(body, work_searches(r->work) ? r->map_epoch + 1 : 0);
    buf_append_slice(body, buf_slice(&part->questions));
    return true;
}

bool batch_take_answers(struct batch *b, size_t shard, struct slice body) {
    const struct txn_request *r = batch_request_after(b, NULL);
    int64_t used = b->parts->keyspace->account->used;
    bool is_valid = work_add_answers(r->work, r->shards[shard].part, body);
    exempt_growth(b, used);
    return is_valid;
}

void batch_rewind(struct batch *b) {
    int64_t used = b->parts->keyspace->account->used;
    for (size_t i = 0; i < b->shard_count; i++) {
        buf_deinit(&b->shards[i].writes);
        buf_deinit(&b->shards[i].positions);
    }
    work_rewind(batch_request_after(b, NULL)->work);
    b->loaded = false;
    exempt_growth(b, used);
}

/* --- time and feature levels --- */

static void note_times(struct batch *b, int64_t clock_ms, int64_t deadline_ms) {
    if (clock_ms > b->time_ms) b->time_ms = clock_ms;
    if (deadline_ms < b->watched_deadline_ms) b->watched_deadline_ms = deadline_ms;
}

/* Other requests run between the rounds of the batch's scripts, and their TIME must give other
 * microseconds. */
static void reserve_script_times(struct batch *b) {
    struct keyspace *ks = b->parts->keyspace;
    size_t count = work_script_count(batch_request_after(b, NULL)->work);
    request_clock_make_room(ks, count);
    b->time_extra_us = ks->now_extra_us;
    request_clock_advance(ks, count);
}

bool batch_fix_time(struct batch *b) {
    reserve_script_times(b);
    struct slice watchers = buf_slice(&batch_request_after(b, NULL)->watchers);
    note_times(b, b->parts->keyspace->now_ms, watched_deadline_ms(b->parts, watchers));
    return b->watched_deadline_ms > b->time_ms;
}

void batch_take_conditions(struct batch *b, size_t shard, struct slice body) {
    struct fields in = {.rest = body};
    b->shards[shard].level = feature_level_known(fields_number(&in, UINT64_MAX));
    unsigned supplied = feature_level_known(fields_number(&in, UINT64_MAX));
    if (supplied > b->supplied_level) b->supplied_level = supplied;
    int64_t clock_ms = (int64_t)fields_number(&in, INT64_MAX);
    note_times(b, clock_ms, (int64_t)fields_number(&in, INT64_MAX));
    b->shards[shard].bundles_clock = fields_number(&in, INT64_MAX);
    b->shards[shard].keeps_traces = fields_number(&in, 1);
    b->shards[shard].answers_questions = fields_number(&in, 1);
    enum link_span span = (enum link_span)fields_number(&in, LINKS_ANYWHERE);
    if (span > b->link_span) b->link_span = span;
    b->shards[shard].link->is_uncontended = fields_number(&in, 1);
    if (in.rest.len && history_is_on(b->parts->keyspace))
        history_clock_advance(b->parts->keyspace, (int64_t)fields_number(&in, INT64_MAX / 1000));
}

/* `shard` is shard_count for the coordinator. */
static unsigned level_needed(const struct batch *b, size_t shard) {
    unsigned needed = b->supplied_level;
    FOR_WORKS(r, b) {
        if (shard < b->shard_count && part_at(r, shard) == NULL) continue;
        unsigned level = work_feature_level(r->work, shard < b->shard_count ? r->shards[shard].part : 0);
        if (level > needed) needed = level;
    }
    return needed;
}

bool batch_fits_levels(struct batch *b, struct buf *error) {
    struct replica_levels *own = &b->parts->repl->levels;
    const char *older_shard = NULL;
    for (size_t i = 0; i < b->shard_count; i++) {
        const struct batch_shard *shard = &b->shards[i];
        if (!shard->answers_questions) older_shard = shard->link->group;
        if (!shard->answers_questions && work_searches(batch_request_after(b, NULL)->work)) {
            buf_printf(error,
                       "UPGRADE A search in a script or MULTI needs all shards, but '%s' runs an older "
                       "release. Upgrade its servers. Nothing was executed",
                       shard->link->group);
            return false;
        }
        work_limit_scripts(batch_request_after(b, NULL)->work, shard->level, shard->link->group);
        unsigned needed = feature_level_is_lower(shard->level) ? level_needed(b, i) : FEATURE_LEVEL_BASE;
        if (needed <= shard->level) continue;
        buf_printf(error, WORK_LEVEL_ERROR ". Nothing was executed", needed, shard->link->group,
                   shard->level);
        return false;
    }
    FOR_WORKS(r, b) {
        work_limit_links(r->work, older_shard);
    }
    if (b->read_only || replica_levels_usable(own) == FEATURE_LEVEL_CURRENT) return true;
    const char *refusal = replica_levels_refusal(own, level_needed(b, b->shard_count));
    if (refusal) buf_append_str(error, refusal);
    return refusal == NULL;
}

/* --- sizes --- */

bool batch_fits_links(struct batch *b, struct buf *error) {
    for (size_t i = 0; i < b->shard_count; i++) {
        size_t room = b->shards[i].link->message_max;
        if (likely(room == SIZE_MAX)) continue;
        FOR_WORKS(r, b) {
            if (part_at(r, i) == NULL || work_limit_writes(r->work, r->shards[i].part, &room)) continue;
            buf_printf(error, LINK_TOO_LARGE_ERROR ". Nothing was executed", b->shards[i].link->group);
            return false;
        }
    }
    return true;
}

/* --- commit records --- */

/* They are in the works and in the batch. The commit record books its own copy. */
static void exempt_writes(struct batch *b) {
    size_t bytes = key_list_memory(&b->own_keys);
    for (size_t i = 0; i < b->shard_count; i++) {
        bytes += buf_memory(&b->shards[i].writes);
        FOR_WORKS(r, b)
        bytes +=
            part_at(r, i) ? buf_memory(&part_at(r, i)->writes) + buf_memory(&part_at(r, i)->questions) : 0;
    }
    FOR_WORKS(r, b) bytes += work_kept_bytes(r->work);
    budget_book(b->parts->keyspace->budget, ACCOUNT_QUERIES, &b->foreign_bytes, bytes);
}

static uint64_t next_trace_number(const struct batch *b, struct slice group) {
    const struct txn_tally *tally = traces_tally(b->parts->traces, txn_id_origin(buf_slice(&b->id)), group);
    return tally ? tally->highest + 1 : 1;
}

/* Leaves out the keys that `hidden` confines, unless that is NULL. */
static void put_trace_keys(const struct work_part *part, const struct confinement *hidden, struct buf *keys) {
    for (size_t i = 0; i < part->key_count; i++)
        if (hidden == NULL || !confinement_excluding(hidden, NULL, part->keys[i].db, part->keys[i].name))
            key_fields_put(keys, &part->keys[i], 1);
}

/* `shard` is shard_count for the coordinator. */
static void put_trace_part(const struct batch *b, size_t shard, const struct confinement *hidden,
                           struct buf *parts) {
    bool is_own = shard == b->shard_count;
    struct slice group = slice_of(is_own ? b->parts->guard->group->name : b->shards[shard].link->group);
    uint64_t number = is_own || b->shards[shard].keeps_traces ? next_trace_number(b, group) : 0;
    struct buf keys = {0};
    FOR_WORKS(r, b) {
        const struct work_part *part = is_own ? work_part(r->work, 0) : part_at(r, shard);
        if (part && !r->skipped) put_trace_keys(part, hidden, &keys);
    }
    trace_put_part(parts, &(struct trace_part){group, number, buf_slice(&keys)});
    buf_deinit(&keys);
}

static struct slice put_trace_parts(const struct batch *b, const struct confinement *hidden,
                                    struct buf *parts) {
    buf_clear(parts);
    for (size_t i = 0; i <= b->shard_count; i++)
        put_trace_part(b, i, hidden, parts);
    return buf_slice(parts);
}

/* Appends the trace to the writes of each participant, without the names of confined keys, and journals it
 * here. */
static void write_traces(struct batch *b) {
    const struct cluster_homes *homes = cluster_homes(b->parts->cluster);
    const struct confinement *hidden = homes->site[0] ? &homes->confinement : NULL;
    struct buf parts = {0}, message = {0};
    struct txn_trace trace = {
        .id = buf_slice(&b->id), .time_ms = b->time_ms, .parts = put_trace_parts(b, hidden, &parts)};
    for (size_t i = 0; i < b->shard_count; i++) {
        trace_put_message(&message, &trace, i);
        if (b->shards[i].keeps_traces) fields_put_bytes(&b->shards[i].writes, buf_slice(&message));
        buf_clear(&message);
    }
    if (hidden) trace.parts = put_trace_parts(b, NULL, &parts);
    trace_put_message(&message, &trace, b->shard_count);
    traces_add(b->parts->traces, buf_slice(&message));
    buf_deinit(&parts);
    buf_deinit(&message);
}

static void write_record(struct batch *b) {
    struct buf payload = {0};
    must(b->parts->keyspace->unit.in_exec); /* so the record and the writes reach the journal together */
    if (b->parts->guard->record.standby[0]) write_traces(b);
    fields_put_number(&payload, b->shard_count);
    for (size_t i = 0; i < b->shard_count; i++) {
        fields_put_bytes(&payload, slice_of(b->shards[i].link->group));
        fields_put_number(&payload, b->shards[i].vote_epoch);
        fields_put_bytes(&payload, buf_slice(&b->shards[i].writes));
    }
    txn_commit(b->parts->keyspace, buf_slice(&b->id), buf_slice(&payload));
    buf_deinit(&payload);
}

struct batch *batch_of_record(const struct transaction_parts *parts, struct links *links,
                              const struct txn_record *record) {
    struct fields in = {.rest = record->payload};
    uint64_t count = fields_number(&in, UINT64_MAX);
    if (in.damaged || count > SLOT_MAP_SHARDS_MAX) return NULL;
    struct batch *b = allocate(parts, count);
    buf_append_slice(&b->id, record->id);
    for (size_t i = 0; i < count && !in.damaged; i++) {
        struct slice group = fields_bytes(&in);
        b->shards[i].vote_epoch = fields_number(&in, UINT64_MAX);
        buf_append_slice(&b->shards[i].writes, fields_bytes(&in));
        in.damaged |= !record_is_name(group);
        if (!in.damaged) b->shards[i].link = links_to(links, group);
    }
    exempt_writes(b);
    if (!in.damaged) return b;
    batch_destroy(b);
    return NULL;
}

/* --- events and messages --- */

static void begin_bundle(struct batch *b) {
    uint64_t clock = 0;
    for (size_t i = 0; i < b->shard_count; i++)
        if (b->shards[i].bundles_clock > clock) clock = b->shards[i].bundles_clock;
    bundle_begin(b->parts->pubsub, &b->bundle, clock);
    if (clock || b->bundle.has_part) work_unit_track_position(b->parts->work, &b->bundle.position, SLICE(""));
}

void batch_publish(struct batch *b) {
    for (size_t i = 0; i < b->shard_count; i++)
        if (b->shards[i].bundles_clock) bundle_add_participant(&b->bundle, b->shards[i].link->group);
    bundle_end(b->parts->pubsub, &b->bundle);
}

void batch_put_bundle(const struct batch *b, size_t shard, struct buf *body) {
    fields_put_bytes(body, buf_slice(&b->bundle.parts));
    fields_put_bytes(body, buf_slice(&b->shards[shard].positions));
}

/* --- execution --- */

void batch_collect_own_keys(struct batch *b) {
    b->own_values = needed_values(b);
    int64_t used = b->parts->keyspace->account->used;
    FOR_WORKS(r, b) {
        put_keys(r->work, 0, b->own_values, &b->own_keys.fields);
        watchers_put_keys(b->parts, buf_slice(&r->watchers), &b->own_keys.fields);
    }
    bool valid = key_list_index(&b->own_keys, b->parts->keyspace);
    must(valid);
    exempt_growth(b, used);
}

enum work_progress batch_load_step(struct batch *b) {
    struct keyspace *ks = b->parts->keyspace;
    int64_t now_ms = ks->now_ms, used = ks->account->used;
    ks->now_ms = b->time_ms;
    enum work_progress progress = work_step(batch_request_after(b, NULL)->work);
    ks->now_ms = now_ms;
    exempt_growth(b, used);
    return progress;
}

/* In a batch of several, each request must see what the one before has written, so none is loaded ahead. */
static void execute_request(const struct batch *b, struct txn_request *r) {
    enum work_progress progress = b->loaded ? WORK_DONE : WORK_AGAIN;
    while (r->session && progress == WORK_AGAIN)
        progress = work_step(r->work);
    if (progress == WORK_FAILED) request_fail(r, slice_of(work_error(r->work)));
    r->skipped = r->session == NULL;
    if (!r->skipped) work_execute(r->work, r->session);
}

/* No element is taken for a client that is gone. */
static void execute_pops(const struct batch *b, struct txn_request *first) {
    const struct session *any = NULL;
    size_t repetition = 0;
    BATCH_FOR_REQUESTS(r, b) {
        if (r->session)
            any = r->session;
        else
            work_cancel_repetition(first->work, repetition);
        repetition++;
    }
    first->skipped = any == NULL;
    if (any) work_execute(first->work, any);
}

bool batch_execute(struct batch *b) {
    must(b->stage == BATCH_EXECUTING && b->voted == b->shard_count);
    struct keyspace *ks = b->parts->keyspace;
    int64_t now_ms = ks->now_ms, stamp_s = b->read_only ? 0 : history_clock_read(ks);
    history_clock_fix(ks, stamp_s);
    work_unit_begin(b->parts->work);
    begin_bundle(b);
    unsigned extra_us = ks->now_extra_us;
    ks->now_ms = b->time_ms;
    ks->now_extra_us = b->time_extra_us;
    FOR_WORKS(r, b) {
        tail_name_request(b->parts->pubsub, (struct receipt_name){b->pops ? 0 : r->name.id, r->name.number});
        if (b->pops)
            execute_pops(b, r);
        else
            execute_request(b, r);
        for (size_t i = 0; i < b->shard_count; i++) {
            const struct work_part *part = r->skipped ? NULL : part_at(r, i);
            struct slice writes = part ? buf_slice(&part->writes) : SLICE("");
            if (unlikely(stamp_s) && b->shards[i].writes.len == 0)
                work_put_stamped_writes(&b->shards[i].writes, stamp_s, writes);
            else
                fields_put_bytes(&b->shards[i].writes, writes);
            if (part && part->positions.len)
                buf_append_slice(&b->shards[i].positions, buf_slice(&part->positions));
        }
    }
    bundles_pause(b->parts->pubsub);
    ks->now_ms = now_ms;
    ks->now_extra_us = extra_us;
    bool is_undone = work_was_undone(batch_request_after(b, NULL)->work);
    must(!is_undone || b->request_count == 1);
    if (!b->read_only && b->shard_count && !is_undone) write_record(b);
    if (!b->read_only && !is_undone) batch_receipts_write(b);
    exempt_writes(b);
    work_unit_end(b->parts->work);
    return !is_undone;
}

void batch_reply(struct batch *b) {
    size_t repetition = 0;
    must(b->stage == BATCH_COMMITTING);
    for (size_t i = 0; i < b->shard_count; i++)
        must(b->shards[i].confirmed);
    BATCH_FOR_REQUESTS(r, b) {
        if (b->pops)
            request_succeed(r, batch_request_after(b, NULL)->work, repetition++);
        else
            request_succeed(r, r->work, 0);
    }
}
