/* Shards are ordered by the names of their groups, and the last one of a request coordinates it. Every
 * transaction thus waits for its locks in the same order, and none can deadlock. A request with confined keys
 * is coordinated at their home instead, which then does not wait for its own locks. Nor does the shard with
 * most of a script's keys, which the proxy tries first. */
#include "server/coordination/transaction/request.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/cluster/homes.h"
#include "server/coordination/transaction/admission.h"
#include "server/exec/inner.h"
#include "server/keyspace/database.h"
#include "server/memory/budget/budget.h"

#define EXECUTE_US    2000000
#define CONFLICTS_MAX 4
/* A longer transaction, as a proxy makes of a pipeline, shares no batch: a batch is executed in one turn. */
#define SHARING_COMMANDS_MAX 64

/* --- replies --- */

static void forget_session(struct wait *w) {
    ((struct txn_request *)w->owner)->session = NULL;
}

static void write_error(const struct transaction_parts *parts, struct session *s, struct slice error) {
    resp_error_slice(&s->reply,
                     error.len ? error : SLICE("ERR A shard refused the transaction without a reason"));
    exec_count_error(parts->exec, s->reply.error_code);
}

static void resume_session(struct txn_request *r, struct resp_mark before, bool rejected) {
    struct session *s = r->session;
    struct call call = {.session = s, .reply = &s->reply, .keyspace = r->parts->keyspace, .db = s->db};
    work_name_call(r->work, &call);
    exec_count_taken_over(r->parts->exec, &call, io_now_us(r->parts->io) - r->begun_us, rejected);
    if (r->is_exec) exec_session_discard(r->parts->exec, s);
    s->wait_position = r->parts->keyspace->unit.journal_position;
    s->stream_position = r->parts->keyspace->unit.stream_position;
    wait_answered(s->wait, before);
}

/* For colocation, a push before the reply tells the proxy what it cannot know: how many bytes were borrowed,
 * and the slots of all keys, including those that a script did not declare. Older proxies ignore it. */
static void push_crossing(const struct txn_request *r) {
    struct slot_list slots = {0};
    struct buf text = {0}, push = {0};
    if (!(r->session->flags & SESSION_COORDINATES)) return;
    if (!colocation_is_on(&r->parts->guard->record.colocation) || r->is_pop ||
        (!work_borrows(r->work) && !work_runs_scripts(r->work)))
        return;
    for (size_t i = 0; i < work_part_count(r->work); i++) {
        const struct work_part *part = work_part(r->work, i);
        for (size_t k = 0; k < part->key_count && !slots.overflows; k++)
            slot_list_add(&slots, database_slot(keyspace_database(r->parts->keyspace, part->keys[k].db),
                                                part->keys[k].name));
    }
    if (slots.count < 2 || slots.overflows) return;
    slot_list_print(&slots, &text);
    buf_printf(&push, ">4\r\n+slots\r\n+%s\r\n+borrowed\r\n:%llu\r\n", buf_cstr(&text),
               (unsigned long long)work_borrowed_bytes(r->work));
    resp_raw(&r->session->reply, push.ptr, push.len);
    buf_deinit(&text);
    buf_deinit(&push);
}

/* Older proxies ignore this push too. */
void request_extend_timeout(struct txn_request *r, int64_t extra_us) {
    if (extra_us <= r->extra_us) return;
    r->extra_us = extra_us;
    if (r->session == NULL || !(r->session->flags & SESSION_COORDINATES)) return;
    struct buf push = {0};
    buf_printf(&push, ">2\r\n+extra-ms\r\n:%lld\r\n", (long long)(extra_us / 1000));
    resp_raw(&r->session->reply, push.ptr, push.len);
    session_output_pending(r->session);
    buf_deinit(&push);
}

static void answer_error(struct txn_request *r, struct slice error, uint64_t *counter) {
    if (r->session == NULL) return;
    if (counter == &r->parts->stats->failed) push_crossing(r);
    struct resp_mark before = resp_mark(&r->session->reply);
    write_error(r->parts, r->session, error);
    ++*counter;
    resume_session(r, before, counter == &r->parts->stats->failed);
}

void request_fail(struct txn_request *r, struct slice error) {
    answer_error(r, error, &r->parts->stats->failed);
}

void request_fail_watch(struct txn_request *r) {
    if (r->session == NULL) return;
    struct resp_mark before = resp_mark(&r->session->reply);
    resp_null_array(&r->session->reply);
    r->parts->stats->failed++;
    resume_session(r, before, false);
}

void request_unconfirmed(struct txn_request *r, const char *error) {
    answer_error(r, slice_of(error), &r->parts->stats->unconfirmed);
}

void request_succeed(struct txn_request *r, struct work *work, size_t repetition) {
    if (r->session == NULL) return;
    push_crossing(r);
    struct resp_mark before = resp_mark(&r->session->reply);
    if (!work_reply_repetition(work, repetition, r->session)) {
        request_unconfirmed(r, "UNCONFIRMED The transaction was executed, but a shard's replies were lost");
        return;
    }
    r->parts->stats->committed++;
    resume_session(r, before, false);
}

/* --- shards --- */

static int shard_of_slot(const void *map, unsigned slot) {
    uint16_t owner = ((const struct slot_map *)map)->owner[slot];
    return owner == SLOT_MAP_NONE ? -1 : owner;
}

static void add_shard(struct txn_request *r, struct shard_link *link, size_t part) {
    size_t at = 0;
    while (at < r->shard_count && strcmp(r->shards[at].link->group, link->group) < 0)
        at++;
    if (at < r->shard_count && r->shards[at].link == link) {
        if (part) r->shards[at].part = part;
        return;
    }
    r->shards = mem_realloc(r->shards, (r->shard_count + 1) * sizeof(*r->shards));
    memmove(r->shards + at + 1, r->shards + at, (r->shard_count++ - at) * sizeof(*r->shards));
    r->shards[at] = (struct request_shard){link, part};
}

/* Returns false if a watch is lost, because its group is gone. */
static bool add_watching_shards(struct txn_request *r, struct links *links) {
    const struct guard *g = r->parts->guard;
    for (struct slice tokens = buf_slice(&r->watchers), token; watcher_next(&tokens, &token);) {
        const struct record_group *group = record_group(&g->record, watcher_group(token));
        if (group == NULL) return false;
        if (group != g->group) add_shard(r, links_to(links, slice_of(group->name)), 0);
    }
    return true;
}

static bool comes_last(const struct txn_request *r, const char *own_group) {
    return r->shard_count == 0 || strcmp(r->shards[r->shard_count - 1].link->group, own_group) < 0;
}

static bool keys_belong_to(const struct txn_request *r, size_t part_index, const char *group) {
    uint16_t own_shard;
    const struct slot_map *map = cluster_map(r->parts->cluster, &own_shard);
    const struct work_part *part = work_part(r->work, part_index);
    for (size_t i = 0; i < part->key_count; i++) {
        const struct database *db = keyspace_database(r->parts->keyspace, part->keys[i].db);
        int shard = shard_of_slot(map, database_slot(db, part->keys[i].name));
        if (shard < 0 || strcmp(map->shards[shard].name, group) != 0) return false;
    }
    return true;
}

bool request_plan_holds(const struct txn_request *r) {
    const struct record_group *own = r->parts->guard->group;
    uint16_t own_shard;
    if (work_searches(r->work) && cluster_map(r->parts->cluster, &own_shard)->epoch != r->map_epoch)
        return false;
    for (size_t i = 0; i < r->shard_count; i++)
        if (r->shards[i].part && !keys_belong_to(r, r->shards[i].part, r->shards[i].link->group))
            return false;
    return own->slots && keys_belong_to(r, 0, own->name);
}

static void add_parts(struct txn_request *r, struct links *links, const struct slot_map *map) {
    for (size_t i = 1; i < work_part_count(r->work); i++)
        add_shard(r, links_to(links, slice_of(map->shards[work_part(r->work, i)->shard].name)), i);
    r->map_epoch = map->epoch;
}

/* Returns the error, which is in r->error, or NULL. */
static const char *check_homes(struct txn_request *r) {
    if (likely(!confinement_is_used(&cluster_homes(r->parts->cluster)->confinement))) return NULL;
    if (cluster_homes(r->parts->cluster)->site[0]) work_forbid_lookups(r->work);
    for (size_t i = 1; i < work_part_count(r->work); i++) {
        const struct work_part *part = work_part(r->work, i);
        if (!admission_may_coordinate(r->parts, r->parts->guard->group, part->keys, part->key_count,
                                      &r->error))
            return buf_cstr(&r->error);
    }
    return NULL;
}

/* Many changes of the record give the map a new epoch, but leave the request's keys and shards as they are.
 */
static bool plan_fits_map(const struct txn_request *r, const struct slot_map *map, uint16_t own_shard) {
    if (map->epoch == r->map_epoch) return true;
    for (const struct request_shard *s = r->shards; s < r->shards + r->shard_count; s++) {
        if (s->part == 0) continue;
        unsigned shard = (unsigned)work_part(r->work, s->part)->shard;
        if (shard >= map->shard_count || strcmp(map->shards[shard].name, s->link->group) != 0) return false;
    }
    return work_part(r->work, 0)->shard == own_shard && request_plan_holds(r);
}

const char *request_add_missed_keys(struct txn_request *r, struct links *links) {
    uint16_t own_shard;
    const struct slot_map *map = cluster_map(r->parts->cluster, &own_shard);
    if (!plan_fits_map(r, map, own_shard)) return CLUSTER_PARTED_ERROR;
    const char *error = work_add_missed_keys(r->work, &(struct work_map){map, shard_of_slot, own_shard});
    if (error) return error;
    add_parts(r, links, map);
    r->is_out_of_order = !comes_last(r, r->parts->guard->group->name);
    return check_homes(r);
}

/* --- life --- */

static const char watch_failed[] = "the reply is nil";

/* Returns NULL, an error, or `watch_failed`. */
static const char *plan(struct txn_request *r, struct links *links, const struct call *call,
                        uint64_t bytes_max) {
    const struct guard *g = r->parts->guard;
    uint16_t own_shard;
    const struct slot_map *map = cluster_map(r->parts->cluster, &own_shard);
    const char *error;
    if (!guard_is_primary(g) || own_shard == SLOT_MAP_NONE) return CLUSTER_PARTED_ERROR;
    r->work =
        work_plan(r->parts->work, call, &(struct work_map){map, shard_of_slot, own_shard}, bytes_max, &error);
    if (r->work == NULL) return error;
    add_parts(r, links, map);
    if (r->is_exec && !list_empty(&call->session->watches)) {
        buf_append_char(&r->watchers, ' ');
        watcher_token_put(&r->watchers, g, call->session);
    }
    if (!add_watching_shards(r, links)) return watch_failed;
    r->is_pop = work_is_pop(r->work);
    r->user = call->session->user;
    r->alone = r->watchers.len || (work_borrows(r->work) && !r->is_pop) || work_runs_scripts(r->work);
    r->alone |= work_script_group(r->work) != 0;
    r->alone |= session_multi_count(call->session) > SHARING_COMMANDS_MAX;
    r->is_out_of_order = !comes_last(r, g->group->name);
    if (r->is_out_of_order && cluster_homes(r->parts->cluster)->site[0] == '\0') {
        if (r->is_exec || !work_runs_scripts(r->work)) return CLUSTER_PARTED_ERROR;
        r->conflicts_left = CONFLICTS_MAX;
    }
    return check_homes(r);
}

struct txn_request *request_create(const struct transaction_parts *parts, struct links *links,
                                   struct call *call, struct slice watchers, uint64_t bytes_max) {
    struct txn_request *r = mem_zalloc(sizeof(*r));
    list_init(&r->link);
    list_init(&r->in_line);
    r->parts = parts;
    r->is_exec = call->spec->id == CMD_EXEC;
    r->name = receipts_name_of(parts->receipts, call->session);
    r->begun_us = io_now_us(parts->io);
    r->deadline_us = r->begun_us + EXECUTE_US;
    if (watchers.len) buf_append_slice(&r->watchers, watchers);
    const struct mem_account *account = parts->keyspace->account;
    int64_t used = account->used;
    const char *error = plan(r, links, call, bytes_max);
    if (account->used > used)
        budget_book(parts->keyspace->budget, ACCOUNT_QUERIES, &r->planned_bytes,
                    (size_t)(account->used - used));
    if (error) {
        if (error == watch_failed)
            resp_null_array(&call->session->reply);
        else
            write_error(parts, call->session, slice_of(error));
        if (r->is_exec) exec_session_discard(parts->exec, call->session);
        parts->stats->failed++;
        request_destroy(r);
        return NULL;
    }
    r->session = call->session;
    wait_begin(parts->keyspace, r->session,
               (struct wait){WAIT_FOR_SERVERS, .owner = r, .ended = forget_session});
    return r;
}

void request_destroy(struct txn_request *r) {
    must(r->session == NULL);
    list_remove(&r->link);
    list_remove(&r->in_line);
    if (r->work) work_destroy(&r->work);
    buf_deinit(&r->watchers);
    buf_deinit(&r->error);
    mem_free(r->shards);
    budget_book(r->parts->keyspace->budget, ACCOUNT_QUERIES, &r->planned_bytes, 0);
    mem_free_sized(r, sizeof(*r));
}
