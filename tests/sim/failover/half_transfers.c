/* See half_transfers.h. The clients send only requests that share no batch, so a finding is one transfer. */
#include "tests/sim/failover/half_transfers.h"
#include "common/sites/standby.h"
#include "server/keyspace/database.h"
#include "server/types/string/string.h"
#include "tests/sim/failover/ledger.h"
#include "tests/sim/failover/operator.h"
#include "tests/sim/failover/standby.h"
#include "tests/sim/failover/transfers.h"
#include <stdio.h>

#define STANDBY (SITE_SIZE - 1) /* its sentinel, and its server of each shard */

static int copy_of(int shard) {
    return shard * SITE_SIZE + STANDBY;
}

static int random_below(struct world *w, int limit) {
    return (int)rng_below(&w->rng, (uint64_t)limit);
}

/* --- the checker --- */

static bool has_receipt(const struct world *w, int account, unsigned number) {
    int shard = account % SHARDS_MAX;
    struct keyspace *ks = &w->servers[copy_of(shard)].server->keyspace;
    char name[64];
    snprintf(name, sizeof(name), "%sreceipts%d", operator_hash_tag(w, shard), account);
    struct slice key = slice_of(name);
    const struct entry *e = machine_find(ks, 0, key);
    char scratch[STRING_VIEW_CHARS];
    return e && ledger_receipt(string_view(e, scratch), number);
}

/* These two count by the set of accounts, which has a bit for each. */
static void count_half_transfers(const struct world *w, int holder, int lacker, int counts[1 << ACCOUNTS]) {
    const struct ledger *ledger = transfers_ledger(w);
    for (unsigned number = 0; number < ledger->count; number++) {
        unsigned accounts = 0;
        bool holds = false, lacks = false;
        for (int a = 0; a < ACCOUNTS; a++) {
            if (ledger->transfers[number].amounts[a] == 0) continue;
            accounts |= 1u << a;
            holds |= a % SHARDS_MAX == holder && has_receipt(w, a, number);
            lacks |= a % SHARDS_MAX == lacker && !has_receipt(w, a, number);
        }
        counts[accounts] += holds && lacks;
    }
}

static void count_findings(const struct world *w, int holder, int lacker, int counts[1 << ACCOUNTS]) {
    size_t cursor = 0;
    char words[32];
    snprintf(words, sizeof(words), "%s lacks", world_group_name(lacker));
    RESOLUTIONS_FOR(r, &w->servers[copy_of(holder)].server->transactions.stuck.resolutions, cursor) {
        unsigned accounts = 0;
        for (struct fields keys = {.rest = buf_slice(&r->keys)}; keys.rest.len;) {
            fields_number(&keys, 0);
            struct slice name = fields_bytes(&keys);
            if (name.len) accounts |= 1u << (name.ptr[name.len - 1] - '0');
        }
        counts[accounts] += strstr(buf_cstr(&r->finding), words) != NULL;
    }
}

static void check_findings(struct world *w, int holder, int lacker) {
    int half[1 << ACCOUNTS] = {0}, named[1 << ACCOUNTS] = {0};
    count_half_transfers(w, holder, lacker, half);
    count_findings(w, holder, lacker, named);
    for (unsigned accounts = 0; accounts < 1 << ACCOUNTS; accounts++) {
        if (half[accounts] != named[accounts])
            world_fail(w, "shard %d has %d transfers of the accounts %#x that shard %d lacks, but names %d",
                       holder, half[accounts], accounts, lacker, named[accounts]);
    }
}

/* --- the scenario --- */

static bool stands_by(struct world *w, int site) {
    if (sim_sentinel_record(w->sentinels[0].process)->standby[0] == '\0')
        sim_sentinel_name_standby(w->sentinels[0].process, world_site_name(site));
    for (int i = 0; i < w->server_count; i++) {
        const struct guard *g = &w->servers[i].server->guard;
        if (g->record.standby_sentinel_count == 0 || !standby_is_settled(&g->record, g->group)) return false;
    }
    return true;
}

static void delay_links_between_shards(struct world *w, int delay_max_us) {
    for (int from = 0; from < w->server_count; from++)
        for (int to = 0; to < w->server_count; to++)
            if (world_shard_of(from) != world_shard_of(to))
                sim_link_delay(w->sim, w->servers[from].host, w->servers[to].host,
                               (uint32_t)random_below(w, delay_max_us));
}

static void disturb(struct world *w) {
    int shard = random_below(w, SHARDS_MAX), fault = random_below(w, 4);
    if (fault == 0) sim_sentinel_planned_failover(w->sentinels[0].process, world_group_name(shard));
    if (fault != 1) return;
    world_stop_server(w, copy_of(shard), random_below(w, 2) ? END_POWER : END_KILLED);
    world_start_server(w, copy_of(shard));
}

static void lose_main_site(struct world *w) {
    int shard = random_below(w, SHARDS_MAX), step = 1 + random_below(w, 2);
    int gap_max_us = random_below(w, 2) ? 4000 : 500000;
    for (int i = 0; i < SHARDS_MAX; i++, shard = (shard + step) % SHARDS_MAX) {
        for (int server = shard * SITE_SIZE; server < copy_of(shard); server++)
            world_cut_both(w, w->servers[server].host, w->servers[copy_of(shard)].host);
        disturb(w);
        world_run(w, random_below(w, gap_max_us));
    }
    transfers_restrict(w, 0, ALL_ACCOUNTS);
    world_stop_proxy(w);
    for (int i = 0; i < w->server_count; i++)
        if (i % SITE_SIZE != STANDBY) world_stop_server(w, i, END_POWER);
    for (int i = 0; i < STANDBY; i++)
        world_stop_sentinel(w, &w->sentinels[i]);
}

static bool takes_over(struct world *w, int site) {
    return sim_sentinel_take_over(w->sentinels[STANDBY].process);
}

static bool has_audited(struct world *w, int site) {
    for (int shard = 0; shard < SHARDS_MAX; shard++) {
        const struct server *s = w->servers[copy_of(shard)].server;
        if (!guard_is_primary(&s->guard) || audit_is_due(&s->transactions.audit) ||
            txn_record_count(&s->keyspace, TXN_LOCK) || txn_record_count(&s->keyspace, TXN_COMMIT))
            return false;
    }
    return true;
}

void scenario_half_transfers(uint64_t seed, int unused, struct world_result *result) {
    struct world *w = world_create_with_small_standby(seed);
    standby_await(w, stands_by, 1, "the standby site cannot be named");
    transfers_begin(w);
    transfers_restrict(w, 1u << PAY_IN_SCRIPT | 1u << PAY_WITH_WATCH, ALL_ACCOUNTS);
    delay_links_between_shards(w, 6000);
    disturb(w);
    world_run(w, 500000 + random_below(w, 1000000));
    lose_main_site(w);
    delay_links_between_shards(w, 200000); /* so that an audit can overtake a COMMIT */
    standby_await(w, takes_over, 1, "the takeover does not end");
    standby_await(w, has_audited, 1, "the new primaries do not finish their audits");
    for (int holder = 0; holder < SHARDS_MAX; holder++)
        for (int lacker = 0; lacker < SHARDS_MAX; lacker++)
            check_findings(w, holder, lacker);
    world_destroy(w, result->failure);
}
