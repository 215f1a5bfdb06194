/* Decides whether a command, or all commands of an EXEC, are answered here, wait, or take their usual route.
 *
 * A command on the usual route must see all changes that were made before it came, so it waits for them. Its
 * keys are noted until it is answered: its client's counter commands on them wait for that, and if it may
 * have written, the keys' values are asked for again. A waiting command stays in its client's input. */
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "proxy/clients/monitor.h"
#include "proxy/core/retry.h"
#include "proxy/features/transactions/transaction.h"
#include "proxy/ordering/fresh_reads.h"
#include "proxy/regional/regional_int.h"
#include "proxy/users/access.h"
#include <sys/param.h>

#define ALL_KEYS (-1) /* as a database */

/* A regional key of a request on the usual route. */
struct passed_key {
    struct link link;
    uint64_t after_serial; /* the request is its client's first with a higher serial */
    int db;
    bool is_written;
    size_t len;
    char name[];
};

/* From the best case to the worst. A request has the worst of its keys. */
enum readiness { READY, READY_OFFLINE, AWAITS_OWNER, AWAITS_OWN_REQUEST, NOT_LOCAL };

struct admission {
    struct regional *regional;
    struct client *client;
    const struct command_words *commands;
    size_t count;
    bool is_exec;
    const struct slice *names; /* of its regional keys */
    size_t name_count;
    bool concerns_all, writes;
    int64_t silent_us; /* the longest silence of a shard that it waits for */
    int64_t slow_us;   /* the latest time at which such a shard was failing over or restarting */
};

/* --- a client's state --- */

static void create_state(struct client *c) {
    c->regional = mem_zalloc(sizeof(*c->regional));
    c->regional->client = c;
    list_init(&c->regional->waiting);
    list_init(&c->regional->passed);
}

void regional_end_wait(struct client *c) {
    list_remove(&c->regional->waiting);
    c->regional->since.tick = 0;
    c->regional->has_looked_ahead = false;
}

static void note_passed(const struct admission *a, int db, struct slice name) {
    struct passed_key *p = mem_alloc(sizeof(*p) + name.len);
    *p = (struct passed_key){
        .after_serial = a->client->thread->requests_made, .db = db, .is_written = a->writes, .len = name.len};
    memcpy(p->name, name.ptr, name.len);
    list_append(&a->client->regional->passed, &p->link);
}

static bool has_passed(const struct client *c, struct slice name) {
    LIST_EACH(const struct passed_key, p, &c->regional->passed, link) {
        if (p->db == ALL_KEYS || slice_eq(name, (struct slice){p->name, p->len})) return true;
    }
    return false;
}

static void outdate(struct regional_table *table, const struct passed_key *p) {
    io_lock_acquire(&table->lock);
    struct regional_key *key = regional_find(table, p->db, (struct slice){p->name, p->len});
    if (key) key->overwritten_tick = ++table->tick;
    if (p->db == ALL_KEYS) table->overwritten_tick = ++table->tick;
    io_lock_release(&table->lock);
}

static void end_passed(struct client *c, uint64_t answered_serial) {
    LIST_EACH(struct passed_key, p, &c->regional->passed, link) {
        if (p->after_serial >= answered_serial) return;
        if (p->is_written) outdate(c->clients->regional->table, p);
        list_remove(&p->link);
        mem_free(p);
    }
}

void regional_replied(struct client *c, const struct request *r) {
    end_passed(c, r->serial);
}

void regional_leave(struct client *c) {
    end_passed(c, UINT64_MAX);
    regional_end_wait(c);
    mem_free(c->regional);
    c->regional = NULL;
}

/* --- a request's keys --- */

static void find_names(struct admission *a, const struct command_words *command) {
    struct regional *r = a->regional;
    unsigned id = command->spec->id;
    size_t before = r->names.len;
    if (command_keys(command->spec, command->argv, command->argc, &r->keys) == KEYS_OK) {
        for (int i = 0; i < r->keys.count; i++) {
            const struct slice *name = &command->argv[r->keys.refs[i].pos];
            if (r->has_former_keys || regional_matches(r, *name)) buf_append(&r->names, name, sizeof(*name));
        }
    }
    bool has_names = r->names.len != before;
    bool writes_any = id == CMD_FLUSHALL || id == CMD_FLUSHDB || id == CMD_SWAPDB ||
                      (id == CMD_SELECT && a->is_exec) || (has_names && (id == CMD_MOVE || id == CMD_COPY));
    a->concerns_all |= writes_any || ((id == CMD_WAIT || id == CMD_WAITAOF) && a->client->regional);
    a->writes |= writes_any || (has_names && !(command->spec->flags & COMMAND_READONLY) && id != CMD_WATCH &&
                                id != CMD_EXEC);
}

static uint16_t shard_of(const struct client *c, struct slice name) {
    return router_owner(&c->servers->router, router_key_place(&c->servers->router, c->db, name));
}

static int64_t silent_us(const struct admission *a, uint16_t shard) {
    int64_t since_us = shard == TOPOLOGY_NONE ? 0 : a->regional->table->shards[shard].silent_since_us;
    return since_us ? io_now_us(a->client->thread->io) - since_us : 0;
}

static void await_key(struct admission *a, struct regional_key *key, uint16_t shard) {
    regional_want_key(a->regional->table, key, REGIONAL_URGENT);
    if (silent_us(a, shard) > a->silent_us) a->silent_us = silent_us(a, shard);
    if (shard != TOPOLOGY_NONE)
        a->slow_us = upstream_wait_start_us(servers_upstream(a->client->servers, shard), a->slow_us);
}

/* --- answering here --- */

/* Whether an earlier command of the transaction gives the key another TTL, which this one might shorten. */
static bool repeats_expire(const struct admission *a, size_t index) {
    const struct command_words *command = &a->commands[index];
    struct operation op;
    for (const struct command_words *earlier = a->commands; earlier < command; earlier++)
        if (slice_eq(earlier->argv[1], command->argv[1]) && operation_read(&op, earlier) &&
            op.type == OPERATION_EXPIRE &&
            (earlier->spec != command->spec || !slice_eq(earlier->argv[2], command->argv[2])))
            return true;
    return false;
}

/* Leaves the last command in `op`. After WATCH an old value would let EXEC overwrite a change, and a client
 * with tracking would keep it for good. Rights may have changed since a command was queued. */
static bool may_be_local(const struct admission *a, struct operation *op) {
    struct client *c = a->client;
    if (a->count == 0 || a->count > OPERATIONS_MAX || c->servers->map->is_pool) return false;
    if (c->transaction && !(a->is_exec && transaction_is_plain(c))) return false;
    for (size_t i = 0; i < a->count; i++) {
        const struct command_words *command = &a->commands[i];
        if (!regional_parse(c, op, command)) return false;
        if (command->spec->flags & COMMAND_READONLY && (c->tracker || c->flags & CLIENT_READWRITE))
            return false;
        if (op->type == OPERATION_EXPIRE && repeats_expire(a, i)) return false;
        if (a->is_exec && c->flags & CLIENT_RESTRICTED &&
            access_refusal(c, command->spec, command->argv, command->argc, true))
            return false;
    }
    return true;
}

static enum readiness readiness_of(struct admission *a, const struct operation_target *target) {
    struct client *c = a->client;
    uint16_t shard = shard_of(c, target->name);
    if (shard == TOPOLOGY_NONE || a->regional->table->shards[shard].lacks_settle ||
        a->regional->table->shards[shard].refuses_until_us > io_now_us(c->thread->io))
        return NOT_LOCAL;
    if (a->writes) c->wrote |= UINT64_C(1) << shard % 64;
    if (has_passed(c, target->name)) return AWAITS_OWN_REQUEST;
    if (regional_is_recent(a->regional, target, c->regional->since.tick)) return READY;
    int64_t offline_us = (int64_t)c->thread->conf->regional_offline_after_ms * 1000;
    if (offline_us && silent_us(a, shard) >= offline_us) return READY_OFFLINE;
    await_key(a, target->key, shard);
    return AWAITS_OWNER;
}

/* Another proxy may have begun the count, so the owner must see such an EXPIRE. */
static bool expires_missing_key(const struct admission *a, size_t index, const struct operation *op) {
    struct operation earlier;
    if (op->type != OPERATION_EXPIRE || op->targets[0].key->exists) return false;
    for (size_t i = 0; i < index; i++)
        if (slice_eq(a->commands[i].argv[1], op->targets[0].name) &&
            operation_read(&earlier, &a->commands[i]) && earlier.type == OPERATION_ADD)
            return false;
    return true;
}

static enum readiness prepare(struct admission *a, struct operation *op) {
    struct client *c = a->client;
    enum readiness worst = a->regional->table->is_stopping ? NOT_LOCAL : READY;
    for (size_t i = 0; i < a->count && worst != NOT_LOCAL; i++) {
        if (a->is_exec) operation_read(op, &a->commands[i]);
        if (!operation_open(op, a->regional->table, c->thread, c->db) || !operation_is_local(op, c->thread) ||
            expires_missing_key(a, i, op))
            return NOT_LOCAL;
        for (int k = 0; k < op->target_count; k++) {
            enum readiness readiness = readiness_of(a, &op->targets[k]);
            if (readiness > worst) worst = readiness;
        }
    }
    return worst;
}

static void answer(const struct admission *a, struct operation *op) {
    struct client *c = a->client;
    struct resp_writer *reply = client_reply_begin(c);
    if (a->is_exec) resp_array(reply, a->count);
    for (size_t i = 0; i < a->count; i++) {
        bool is_open = !a->is_exec || (operation_read(op, &a->commands[i]) &&
                                       operation_open(op, a->regional->table, c->thread, c->db));
        must(is_open);
        operation_run(op, a->regional->table, c->thread, reply);
    }
}

static void finish_answer(const struct admission *a, const struct command_spec *spec,
                          enum readiness readiness) {
    struct client *c = a->client;
    struct command_stat *stat = &c->clients->commands[spec->id];
    uint64_t took_us =
        c->regional->since.tick ? (uint64_t)(io_now_us(c->thread->io) - c->regional->since.at_us) : 0;
    stat->calls++;
    stat->usec += took_us;
    histogram_record(&stat->took, took_us);
    c->thread->stats.regional_answers++;
    c->thread->stats.regional_offline_answers += readiness == READY_OFFLINE;
    for (size_t i = 0; a->is_exec && i < a->count; i++)
        c->clients->calls->of[a->commands[i].spec->id].calls++;
    for (size_t i = 0; a->is_exec && monitor_watched(c->clients->monitor) && i < a->count; i++)
        monitor_show(c, a->commands[i].spec, a->commands[i].argv, a->commands[i].argc);
}

/* --- the usual route --- */

static bool awaits_changes(struct admission *a) {
    struct regional_table *table = a->regional->table;
    const struct client *c = a->client;
    uint64_t tick = c->regional->since.tick ? c->regional->since.tick : table->tick;
    bool waits = a->concerns_all && regional_oldest_change(table, NULL).tick <= tick;
    table->hurries_all |= waits;
    if (waits) a->slow_us = servers_wait_start_us(c->servers, a->slow_us);
    for (size_t i = 0; i < a->name_count; i++) {
        struct regional_key *key = regional_find(table, c->db, a->names[i]);
        if (key == NULL || regional_oldest_change(table, key).tick > tick) continue;
        uint16_t shard = shard_of(c, a->names[i]);
        if (shard != TOPOLOGY_NONE && table->shards[shard].lacks_settle) continue;
        await_key(a, key, shard);
        waits = true;
    }
    return waits;
}

static void pass(const struct admission *a) {
    struct client *c = a->client;
    if (a->concerns_all) note_passed(a, ALL_KEYS, SLICE(""));
    for (size_t i = 0; i < a->name_count; i++)
        note_passed(a, c->db, a->names[i]);
    if (fresh_reads_apply(c)) fresh_reads_note_unseen_writes(c);
    c->thread->stats.regional_passed++;
}

/* --- waiting --- */

/* Called under the lock, so that no batch ends unnoticed. Returns false if the command has waited for too
 * long. A failover or restart extends the wait, but not for a client that has left and may have retried
 * elsewhere. */
static bool begin_wait(const struct admission *a) {
    struct regional *r = a->regional;
    struct client *c = a->client;
    struct thread *t = c->thread;
    if (c->regional->since.tick == 0) {
        c->regional->since = regional_moment(r->table, t);
        list_append(&r->waiting, &c->regional->waiting);
        io_timer_set(t->io, &r->look_ahead, io_now_us(t->io));
        t->stats.regional_waits++;
    }
    int64_t since_us = MIN(c->regional->since.at_us, io_now_us(t->io) - a->silent_us);
    if (retry_is_over(t, since_us) && (retry_is_over(t, a->slow_us) || client_has_left(c))) return false;
    r->table->waiting_threads |= UINT64_C(1) << t->index;
    c->wait = WAIT_REGIONAL;
    return true;
}

static enum regional_verdict admit(struct admission *a, const struct command_spec *spec) {
    struct client *c = a->client;
    struct operation op;
    bool is_counter = may_be_local(a, &op);

    io_lock_acquire(&a->regional->table->lock);
    enum readiness readiness = is_counter ? prepare(a, &op) : NOT_LOCAL;
    if (readiness == NOT_LOCAL && awaits_changes(a)) readiness = AWAITS_OWNER;
    if (readiness <= READY_OFFLINE) answer(a, &op);
    bool waits = readiness == AWAITS_OWN_REQUEST || (readiness == AWAITS_OWNER && begin_wait(a));
    regional_unlock(a->regional);

    if (waits) return REGIONAL_WAITS;
    if (readiness == NOT_LOCAL) {
        pass(a);
        return REGIONAL_PASSES;
    }
    if (readiness == AWAITS_OWNER)
        resp_error(
            client_reply_begin(c),
            "CLUSTERDOWN regional keys could not be settled with their shard in time. Nothing was executed");
    client_reply_end(c);
    if (readiness != AWAITS_OWNER) finish_answer(a, spec, readiness);
    if (a->is_exec) transaction_drop(c);
    return REGIONAL_ANSWERED;
}

enum regional_verdict regional_take(struct client *c, const struct command_spec *spec,
                                    const struct slice *argv, int argc) {
    struct regional *r = c->clients->regional;
    struct command_words command = {.spec = spec, .argv = argv, .argc = argc};
    struct admission a = {.regional = r, .client = c, .commands = &command, .count = 1};
    if (spec->id == CMD_EXEC && transaction_queues(c)) {
        a.is_exec = true;
        a.commands = transaction_commands(c, &r->commands, &a.count);
    }
    buf_recycle(&r->names);
    for (size_t i = 0; i < a.count; i++)
        find_names(&a, &a.commands[i]);
    if (a.is_exec) find_names(&a, &command);
    a.names = (const struct slice *)(const void *)r->names.ptr;
    a.name_count = r->names.len / sizeof(*a.names);

    enum regional_verdict verdict = REGIONAL_UNRELATED;
    if (a.name_count || a.concerns_all) {
        if (c->regional == NULL) create_state(c);
        if (c->first == NULL) end_passed(c, UINT64_MAX); /* the proxy has refused those requests */
        verdict = admit(&a, spec);
    }
    if (verdict != REGIONAL_WAITS && c->regional) regional_end_wait(c);
    return verdict;
}
