/* See transfer_scenarios.h. With two shards, the first is the participant and the second the coordinator. */
#include "tests/sim/failover/transfer_scenarios.h"
#include "server/exec/trials.h"
#include "server/keyspace/state/txn_records.h"
#include "tests/sim/failover/client.h"
#include "tests/sim/failover/losses.h"
#include "tests/sim/failover/operator.h"
#include "tests/sim/failover/planted_transactions.h"
#include "tests/sim/failover/transfers.h"
#include <stdio.h>

#define PARTICIPANT 0
#define COORDINATOR 1
#define DISTANCE_US 3000 /* between shards, in each direction */
#define FAILOVER_US 5000000

#define FOR_SERVERS_OF(i, shard) for (int i = (shard) * SHARD_SERVERS; world_shard_of(i) == (shard); i++)

static void delay_shard(struct world *w, int from, int to, uint32_t delay_us) {
    FOR_SERVERS_OF(i, from) {
        FOR_SERVERS_OF(k, to) sim_link_delay(w->sim, w->servers[i].host, w->servers[k].host, delay_us);
    }
}

static void cut_shard(struct world *w, int from, int to) {
    FOR_SERVERS_OF(i, from) {
        FOR_SERVERS_OF(k, to) world_cut(w, w->servers[i].host, w->servers[k].host);
    }
}

static struct world *create(uint64_t seed, int safeguards, int shards, bool migrations) {
    struct world *w =
        world_create(seed, (struct world_config){(enum safeguards)safeguards, shards, true, migrations});
    transfers_begin(w);
    for (int from = 0; from < shards; from++)
        for (int to = 0; to < shards; to++)
            if (from != to) delay_shard(w, from, to, DISTANCE_US);
    return w;
}

/* Only transfers between the first account of each shard, and nothing is in flight yet. */
static struct world *create_pair(uint64_t seed, int safeguards) {
    struct world *w = create(seed, safeguards, 2, false);
    transfers_restrict(w, 1u << PAY_IN_MULTI, 1u << PARTICIPANT | 1u << COORDINATOR);
    return w;
}

static void finish(struct world *w, struct world_result *result) {
    world_heal(w);
    transfers_settle(w);
    world_recover(w);
    world_destroy(w, result->failure);
}

static void await_stage(struct world *w, enum batch_stage stage) {
    int coordinator;
    if (transfers_await(w, stage, &coordinator) == NULL)
        world_fail(w, "no transaction reaches stage %d", stage);
}

/* Returns the successor, or `former` after failing the world. */
static int await_successor(struct world *w, int former) {
    for (int64_t us = 0; us < FAILOVER_US; us += 10000) {
        int primary = world_primary(w, world_shard_of(former));
        if (primary >= 0 && primary != former) return primary;
        world_run(w, 10000);
    }
    world_fail(w, "server %d is not replaced", w->servers[former].port);
    return former;
}

static void kill_primary(struct world *w, int shard) {
    int primary = world_primary(w, shard);
    if (primary < 0) return;
    world_stop_server(w, primary, END_KILLED);
    await_successor(w, primary);
}

/* --- without faults --- */

static void run_without_errors(struct world *w, int64_t us) {
    w->no_crashes = w->no_errors = true;
    for (; us > 0 && w->failure[0] == 0; us -= 100000)
        world_run(w, 100000);
}

void scenario_undisturbed_transfers(uint64_t seed, int safeguards, struct world_result *result) {
    struct world *w = create(seed, safeguards, 3, false);
    run_without_errors(w, 2000000);
    transfers_restrict(w, 1u << PAY_IN_MULTI | 1u << MOVE_COIN, 1u << 0 | 1u << 1);
    for (int i = 0; i < 50 && !transfers_have_shared_batches(w); i++)
        run_without_errors(w, 100000);
    if (!transfers_have_shared_batches(w)) world_fail(w, "requests do not share batches");
    finish(w, result);
}

void scenario_hot_accounts(uint64_t seed, int safeguards, struct world_result *result) {
    struct world *w = create(seed, safeguards, 2, false);
    transfers_restrict(w, 1u << PAY_IN_SCRIPT | 1u << READ_ONE, 1u << PARTICIPANT | 1u << COORDINATOR);
    delay_shard(w, COORDINATOR, PARTICIPANT, 40000);
    run_without_errors(w, 1000000);
    finish(w, result);
}

void scenario_moving_accounts(uint64_t seed, int safeguards, struct world_result *result) {
    struct world *w = create(seed, safeguards, 2, true);
    run_without_errors(w, 3000000);
    finish(w, result);
}

/* --- what only a primary has is lost --- */

static void cut_from_replicas(struct world *w, int server) {
    FOR_SERVERS_OF(i, world_shard_of(server)) world_cut(w, w->servers[server].host, w->servers[i].host);
}

static void lose_last_writes(struct world *w, int shard, struct world_result *result) {
    if (w->failure[0] == 0) cut_from_replicas(w, world_primary(w, shard));
    world_run(w, 90000);
    kill_primary(w, shard);
    finish(w, result);
}

void scenario_lost_lock(uint64_t seed, int safeguards, struct world_result *result) {
    lose_last_writes(create_pair(seed, safeguards), PARTICIPANT, result);
}

void scenario_lost_apply(uint64_t seed, int safeguards, struct world_result *result) {
    struct world *w = create_pair(seed, safeguards);
    await_stage(w, BATCH_COMMITTING);
    lose_last_writes(w, PARTICIPANT, result);
}

void scenario_lost_commit_record(uint64_t seed, int safeguards, struct world_result *result) {
    lose_last_writes(create_pair(seed, safeguards), COORDINATOR, result);
}

void scenario_lost_confirmation(uint64_t seed, int safeguards, struct world_result *result) {
    struct world *w = create_pair(seed, safeguards);
    await_stage(w, BATCH_COMMITTING);
    world_cut(w, w->servers[world_primary(w, PARTICIPANT)].host,
              w->servers[world_primary(w, COORDINATOR)].host);
    world_run(w, 50000);
    kill_primary(w, COORDINATOR);
    finish(w, result);
}

/* With appendfsync always, so that the first coordinator can prove that its data is complete. */
void scenario_returning_commit_record(uint64_t seed, int safeguards, struct world_result *result) {
    struct world *w = create_pair(seed | 1, safeguards);
    int first = world_primary(w, COORDINATOR);
    FOR_SERVERS_OF(i, COORDINATOR) cut_from_replicas(w, i);
    await_stage(w, BATCH_SECURING);
    world_run(w, 20000);
    world_stop_server(w, first, END_KILLED);
    int successor = await_successor(w, first);
    world_run(w, 500000);
    world_stop_server(w, successor, END_KILLED);
    world_start_server(w, first);
    await_successor(w, successor);
    finish(w, result);
}

void scenario_lock_in_full_sync(uint64_t seed, int safeguards, struct world_result *result) {
    struct world *w = create_pair(seed, safeguards);
    int primary = world_primary(w, PARTICIPANT);
    await_stage(w, BATCH_SECURING);
    cut_shard(w, COORDINATOR, PARTICIPANT);
    for (int i = world_next_in_shard(primary); i != primary; i = world_next_in_shard(i)) {
        world_stop_server(w, i, END_WIPED);
        world_start_server(w, i);
        for (int64_t us = 0; us < 2 * FAILOVER_US && w->losses.wiped[i]; us += 50000) {
            world_run(w, 50000);
            losses_update(w);
        }
        if (w->losses.wiped[i]) world_fail(w, "server %d gets no full sync", w->servers[i].port);
    }
    kill_primary(w, PARTICIPANT);
    finish(w, result);
}

/* --- slow shards --- */

void scenario_slow_participant(uint64_t seed, int safeguards, struct world_result *result) {
    struct world *w = create(seed, safeguards, 3, false);
    transfers_restrict(w, 1u << PAY_IN_SCRIPT, 1u << 0 | 1u << 1 | 1u << 2);
    delay_shard(w, 2, 1, 200000);
    world_run(w, 1500000);
    finish(w, result);
}

void scenario_expired_read_lock(uint64_t seed, int safeguards, struct world_result *result) {
    struct world *w = create(seed, safeguards, 3, false);
    const struct keyspace *first = &w->servers[world_primary(w, 0)].server->keyspace;
    transfers_restrict(w, 1u << READ_IN_SCRIPT, ALL_ACCOUNTS);
    world_run(w, 100000); /* until the links are up */
    transfers_restrict(w, 0, ALL_ACCOUNTS);
    world_run(w, 100000);
    delay_shard(w, 2, 1, 1700000);
    transfers_restrict(w, 1u << READ_IN_SCRIPT, ALL_ACCOUNTS);
    for (int i = 0; i < 1000 && txn_record_count(first, TXN_LOCK) == 0; i++)
        world_run(w, 500);
    transfers_restrict(w, 1u << PAY_IN_MULTI, 1u << 0 | 1u << 1);
    world_run(w, 20000);
    delay_shard(w, 2, 1, DISTANCE_US);
    world_run(w, 2000000);
    finish(w, result);
}

/* --- deposed primaries --- */

static void isolate_from(struct world *w, int server, unsigned first_host, unsigned last_host) {
    for (unsigned host = first_host; host <= last_host; host++)
        world_cut_both(w, w->servers[server].host, host);
}

/* Returns the world once the successor serves. The former primary has written nothing since its replicas last
 * acknowledged, so its journal is safe. Only the other shard still reaches it. */
static struct world *depose(uint64_t seed, int safeguards, int shard, int *former) {
    struct world *w = create(seed, safeguards, 2, false);
    int primary = *former = world_primary(w, shard);
    struct repl *repl = &w->servers[primary].server->repl;
    transfers_restrict(w, 0, ALL_ACCOUNTS);
    repl->conf.ping_period_s = repl->conf.timeout_s = 3600;
    isolate_from(w, primary, HOST_CLIENTS, HOST_PROXY);
    world_run(w, 1300000); /* its keys expire, and the replicas acknowledge that */
    isolate_from(w, primary, 1, SENTINELS);
    isolate_from(w, primary, w->servers[shard * SHARD_SERVERS].host,
                 w->servers[shard * SHARD_SERVERS + SHARD_SERVERS - 1].host);
    await_successor(w, primary);
    world_run(w, 500000);
    transfers_restrict(w, 1u << PAY_IN_MULTI, 1u << PARTICIPANT | 1u << COORDINATOR);
    return w;
}

static void misdirect_links(struct world *w, int former, int64_t us) {
    const struct machine *m = &w->servers[former];
    planted_misdirect_links(m, w->servers[world_primary(w, world_shard_of(former))].port);
    world_run(w, us);
    planted_misdirect_links(NULL, 0);
    if (m->server->transactions.parts.guard->state != GUARD_PRIMARY)
        world_fail(w, "server %d has learned that it was replaced", m->port);
    m->server->repl.conf.ping_period_s = 1;
    m->server->repl.conf.timeout_s = 3;
}

void scenario_commit_at_deposed_primary(uint64_t seed, int safeguards, struct world_result *result) {
    int former;
    struct world *w = depose(seed, safeguards, PARTICIPANT, &former);
    await_stage(w, BATCH_SECURING);
    /* The connection that has carried the vote breaks. */
    peers_close(&w->servers[world_primary(w, PARTICIPANT)].server->transactions.peers);
    misdirect_links(w, former, 400000);
    finish(w, result);
}

void scenario_inquiry_at_deposed_primary(uint64_t seed, int safeguards, struct world_result *result) {
    int former;
    struct world *w = depose(seed, safeguards, COORDINATOR, &former);
    unsigned participant = w->servers[world_primary(w, PARTICIPANT)].host;
    await_stage(w, BATCH_SECURING);
    sim_link_delay(w->sim, w->servers[world_primary(w, COORDINATOR)].host, participant, 300000);
    misdirect_links(w, former, 400000);
    finish(w, result);
}

/* --- a blocked client --- */

/* A client of the proxy that sends one command. */
struct single_command {
    struct client client;
    char text[400];
    int64_t number;
    bool may_have_run;
    char reply_type; /* 0: it has no reply yet; '_' for any null */
};

static unsigned write_single_command(struct client *c) {
    struct single_command *command = LIST_OWNER(c, struct single_command, client);
    if (command->text[0] == 0) return 0;
    buf_printf(&c->out, "%s\r\n", command->text);
    command->text[0] = 0;
    return 1;
}

static void on_single_reply(struct client *c, const struct resp_token *reply) {
    struct single_command *command = LIST_OWNER(c, struct single_command, client);
    command->reply_type = reply->null ? '_' : reply->type;
    command->number = reply->count;
    command->may_have_run = reply->type != '-' || client_outcome_is_unknown(reply->text);
}

/* The proxy closes the connection of a script whose outcome it does not know. */
static void on_single_closed(struct client *c) {
    struct single_command *command = LIST_OWNER(c, struct single_command, client);
    if (c->pending == 0 || sim_now_us(c->world->sim) > c->sent_us + PROXY_TIMEOUT_US) return;
    command->reply_type = '-';
    command->may_have_run = true;
}

static const struct client_ops single_ops = {client_target_proxy, write_single_command, on_single_reply,
                                             on_single_closed};

void scenario_blocked_during_handover(uint64_t seed, int safeguards, struct world_result *result) {
    struct world *w = create_pair(seed, safeguards);
    const char *first = operator_hash_tag(w, PARTICIPANT), *second = operator_hash_tag(w, COORDINATOR);
    struct single_command pop = {0}, push = {0};
    snprintf(pop.text, sizeof(pop.text), "BLPOP %sjobs %sjobs 0", first, second);
    snprintf(push.text, sizeof(push.text), "RPUSH %sjobs job", first);
    client_start(&pop.client, w, &single_ops, 1000);
    world_run(w, 200000);
    int former = world_primary(w, PARTICIPANT);
    sim_sentinel_planned_failover(w->sentinels[0].process, world_group_name(PARTICIPANT));
    await_successor(w, former);
    world_run(w, 200000);
    if (pop.reply_type) world_fail(w, "a blocked client gets a reply while its lists are empty");
    client_start(&push.client, w, &single_ops, 1000);
    world_run(w, 300000);
    if (pop.reply_type != '*') world_fail(w, "a blocked client does not get a new element");
    finish(w, result);
}

/* --- calls on other shards --- */

/* The second call on each list depends on the first, and so takes another round. */
#define APPEND_SCRIPT                                                                                        \
    "for _, k in ipairs{KEYS[1], ARGV[1]} do redis.call('RPUSH', k, 100 * redis.call('RPUSH', k, ARGV[2])) " \
    "end return 1"
/* The sum of the scripts' numbers, or -1 if the lists differ. */
#define COMPARE_SCRIPT                                                                                       \
    "local a, b, sum = redis.call('LRANGE', KEYS[1], 1, -1), redis.call('LRANGE', KEYS[2], 1, -1), 0 "       \
    "for _, n in ipairs(a) do sum = sum + n % 100 end return table.concat(a) == table.concat(b) and sum or " \
    "-1"

static void await_reply(struct world *w, const struct single_command *command) {
    for (int64_t us = 0; us < 2 * FAILOVER_US && !command->reply_type; us += 10000)
        world_run(w, 10000);
    if (!command->reply_type) world_fail(w, "a script gets no reply");
}

static void run_on_both_lists(struct world *w, struct single_command *command, const char *script) {
    snprintf(command->text, sizeof(command->text), "EVAL \"%s\" 2 %slist %slist", script,
             operator_hash_tag(w, 0), operator_hash_tag(w, 1));
    command->reply_type = 0;
    await_reply(w, command);
}

/* It changes with each step of a transaction: a stage, a lock, a commit record, a run or an answer. */
static uint64_t progress_of(const struct world *w) {
    uint64_t hash = 0;
    for (int shard = 0; shard < 2; shard++) {
        const struct server *s = w->servers[world_primary(w, shard)].server;
        hash = hash * 31 + exec_trial_stats(s->transactions.parts.exec).begun;
        for (enum txn_record_kind kind = 0; kind < TXN_RECORD_KINDS; kind++)
            hash = hash * 31 + txn_record_count(&s->keyspace, kind);
        LIST_FOR(at, next, &s->transactions.coordinator.running) {
            hash = hash * 31 + LIST_OWNER(at, struct batch, link)->stage;
        }
    }
    return hash;
}

/* Returns false if both scripts are answered before that step. */
static bool run_steps(struct world *w, const struct single_command scripts[2], uint64_t steps) {
    for (int64_t us = 0; steps && us < FAILOVER_US; us += 50) {
        if (scripts[0].reply_type && scripts[1].reply_type) return false;
        uint64_t before = progress_of(w);
        world_run(w, 50);
        steps -= progress_of(w) != before;
    }
    return true;
}

static struct world *create_with_lists(uint64_t seed, int safeguards, struct single_command *checker,
                                       struct single_command scripts[2]) {
    struct world *w = create(seed, safeguards, 2, false);
    transfers_restrict(w, 0, ALL_ACCOUNTS);
    transfers_keep_values(w);
    client_start(&checker->client, w, &single_ops, 1000);
    run_on_both_lists(w, checker, "for i = 1, 2 do redis.call('RPUSH', KEYS[i], 'a-first-element') end");
    for (int i = 0; i < 2; i++)
        client_start(&scripts[i].client, w, &single_ops, 1000);
    return w;
}

/* The script declares the list of `shard`, and reaches for the other one. */
static void send_script(struct world *w, struct single_command scripts[2], int shard) {
    snprintf(scripts[shard].text, sizeof(scripts[shard].text), "EVAL \"%s\" 1 %slist %slist %d",
             APPEND_SCRIPT, operator_hash_tag(w, shard), operator_hash_tag(w, !shard), shard ? 10 : 1);
    scripts[shard].reply_type = 0;
}

void scenario_staggered_scripts(uint64_t seed, int safeguards, struct world_result *result) {
    struct single_command scripts[2] = {0}, checker = {0};
    struct world *w = create_with_lists(seed, safeguards, &checker, scripts);
    for (int first = 0; first < 2; first++) {
        bool overlaps = true;
        for (uint64_t steps = 0; overlaps && w->failure[0] == 0; steps++) {
            send_script(w, scripts, first);
            overlaps = run_steps(w, scripts, steps); /* the other one still has its last reply */
            send_script(w, scripts, !first);
            await_reply(w, &scripts[0]);
            await_reply(w, &scripts[1]);
            run_on_both_lists(w, &checker, COMPARE_SCRIPT);
            if (scripts[0].reply_type != ':' || scripts[1].reply_type != ':' || checker.number != 10 + 1)
                world_fail(w, "scripts that begin %d steps apart do not both run once", (int)steps);
            if (!overlaps && steps < 8) world_fail(w, "a script takes too few steps to have sent calls");
            run_on_both_lists(w, &checker, "for i = 1, 2 do redis.call('LTRIM', KEYS[i], 0, 0) end");
        }
    }
    world_destroy(w, result->failure);
}

static void restart_primary(struct world *w, int shard) {
    int primary = world_primary(w, shard);
    world_stop_server(w, primary, END_POWER);
    world_start_server(w, primary);
}

void scenario_crossed_scripts(uint64_t seed, int safeguards, struct world_result *result) {
    struct single_command scripts[2] = {0}, checker = {0};
    uint64_t pass = (seed - 1) / CROSSED_CASES;
    struct world *w = create_with_lists(1 + pass / 2, safeguards, &checker, scripts);
    uint64_t step = seed * 7 % CROSSED_CASES / 2 + 1; /* so that a few seeds reach far apart */
    send_script(w, scripts, 0);
    send_script(w, scripts, 1);
    if (run_steps(w, scripts, step)) {
        if (step == CROSSED_CASES / 2) world_fail(w, "the scripts take more steps than there are cases");
        (pass % 2 ? restart_primary : kill_primary)(w, (int)(seed % 2));
    } else if (scripts[0].reply_type != ':' || scripts[1].reply_type != ':' ||
               w->servers[world_primary(w, 0)].server->transactions.stats.rounds < 2) {
        world_fail(w, "without any fault, a script fails or sends no calls");
    }
    await_reply(w, &scripts[0]);
    await_reply(w, &scripts[1]);
    world_heal(w);
    transfers_settle(w);
    transfers_restrict(w, 0, ALL_ACCOUNTS);
    run_on_both_lists(w, &checker, COMPARE_SCRIPT);
    if (checker.reply_type != ':' || checker.number < 0) world_fail(w, "the lists differ");
    for (int i = 0; i < 2; i++) {
        int64_t runs = i ? checker.number / 10 : checker.number % 10;
        if (runs < (scripts[i].reply_type == ':') || runs > scripts[i].may_have_run)
            world_fail(w, "a script with the reply '%c' has run %d times", scripts[i].reply_type, (int)runs);
    }
    world_destroy(w, result->failure);
}
