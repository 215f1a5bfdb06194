/* INFO of the proxy, as of one server that has the data of all shards and this proxy's clients. The proxy's
 * own numbers are those of all threads, gathered by a call that goes round the crew.
 *
 *      INFO ─┬─ a section with numbers of the servers ─► shards: INFO … ─► shard_info ─┐
 *            └─ others ────────────────────────────────────────────────────────────────┴─► crew ─► reply
 *
 * A server that is down adds nothing. */
#include "proxy/commands/stats/info.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/commands/builtin_modules.h"
#include "common/slots/slots.h"
#include "proxy/clients/deferred.h"
#include "proxy/commands/fanout/copies.h"
#include "proxy/commands/fanout/gather.h"
#include "proxy/commands/stats/across_stats.h"
#include "proxy/commands/stats/balance.h"
#include "proxy/commands/stats/cache_stats.h"
#include "proxy/commands/stats/heat.h"
#include "proxy/commands/stats/process_info.h"
#include "proxy/commands/stats/reads_stats.h"
#include "proxy/commands/stats/shard_info.h"
#include "proxy/servers/health.h"
#include "proxy/servers/hints.h"
#include "proxy/users/access.h"

struct page {
    const struct commands *of;
    const struct thread *thread;
    struct metrics_totals *t;
    const struct shard_info *servers;
    bool names_keys; /* the client may see the names of keys */
};

static void write_cluster(const struct page *p, struct buf *out) {
    buf_append_str(out, "cluster_enabled:0\r\n");
}

static const char *state_of(const struct servers *s) {
    unsigned served = health_slots_served(s);
    if (served == 0) return "fail";
    return served < SLOTS_COUNT ? "partial" : "ok";
}

/* The map is the asking thread's. */
static void write_shards(const struct page *p, struct buf *out) {
    const struct topology *map = p->of->servers->map;
    buf_printf(out, "proxy_map_epoch:%llu\r\nproxy_slots_owned:%u\r\nproxy_shards:%u\r\n",
               (unsigned long long)map->epoch, topology_slots_owned(map), topology_shards(map));
    if (p->thread->conf->sentinels) buf_printf(out, "proxy_state:%s\r\n", state_of(p->of->servers));
    if (map->deployment) buf_printf(out, "proxy_deployment:%016llx\r\n", (unsigned long long)map->deployment);
    for (unsigned i = 0; i < p->t->server_count; i++) {
        const struct server_total *s = &p->t->servers[i];
        buf_printf(out, "%s%u:name=%s,addr=%s,slots=%u,state=%s,", s->is_replica ? "replica" : "shard", i,
                   s->shard, s->at, s->slots,
                   s->ejected ? "ejected"
                   : s->down  ? "down"
                   : s->used  ? "up"
                              : "idle");
        const struct {
            const char *name;
            uint64_t value;
        } rows[] = {{"requests", s->requests},       {"errors", s->errors},       {"timeouts", s->timeouts},
                    {"outstanding", s->outstanding}, {"connects", s->connects},   {"ejections", s->ejections},
                    {"latency_us", s->latency_us},   {"bytes_out", s->bytes_out}, {"bytes_in", s->bytes_in}};
        for (size_t k = 0; k < sizeof(rows) / sizeof(rows[0]); k++)
            buf_printf(out, "%s%s=%llu", k ? "," : "", rows[k].name, (unsigned long long)rows[k].value);
        buf_append_str(out, "\r\n");
    }
}

/* How servers lie on the ring, and keys and load on the servers. */
static void write_pool(const struct page *p, struct buf *out) {
    const struct proxy_options *conf = p->thread->conf;
    const struct router *router = &p->of->servers->router;
    unsigned in = 0;
    for (unsigned i = 0; i < p->t->server_count; i++)
        in += !p->t->servers[i].is_replica && !p->t->servers[i].is_out;
    buf_printf(out, "pool_distribution:%s\r\n", conf->pool_distribution == RING_KETAMA ? "ketama" : "ring");
    buf_printf(out, "pool_hash:%s\r\n", proxy_options_hash_name(conf));
    buf_printf(out, "pool_hash_tag:%s\r\n", conf->pool_hash_tag ? conf->pool_hash_tag : "");
    buf_printf(out, "pool_copies:%u\r\npool_points:%u\r\npool_servers:%u\r\npool_servers_in:%u\r\n",
               router->copies, router->ring.live_count, topology_shards(p->of->servers->map), in);
    copies_write_info(p->of->servers, out);
    for (enum balance_measure m = 0; m < BALANCE_MEASURES; m++)
        buf_printf(out, "pool_%s_unevenness:%.4f\r\n", balance_name(m), balance_unevenness(p->t, m));
    for (unsigned i = 0, k = 0; i < p->t->server_count; i++) {
        const struct server_total *s = &p->t->servers[i];
        if (s->is_replica) continue;
        struct hints_status hints = hints_status(p->of->servers->thread, hints_server_id(s->shard));
        buf_printf(out,
                   "pool%u:name=%s,addr=%s,weight=%u,state=%s,fair_share=%.6f,ring_share=%.6f,keys=%lld,"
                   "requests=%llu,ejections=%llu,hints=%llu,trusted=%d\r\n",
                   k++, s->shard, s->at, s->weight,
                   s->is_out               ? "out"
                   : s->ejected || s->down ? "down"
                                           : "in",
                   balance_fair_share(p->t, s), s->ring_share, s->counted ? (long long)s->keys : -1LL,
                   (unsigned long long)s->load, (unsigned long long)s->ejections,
                   (unsigned long long)hints.count, !hints.untrusted);
    }
}

/* A subcommand is written "config|get", as Redis does. */
static void write_commandstats(const struct page *p, struct buf *out) {
    for (unsigned id = 0; id < CMD_COUNT; id++) {
        const struct call_counts *s = &p->t->calls->of[id];
        uint64_t usec = p->t->commands[id].usec;
        if (s->calls == 0 && s->rejected == 0 && s->failed == 0) continue;
        buf_printf(
            out,
            "cmdstat_%s:calls=%llu,usec=%llu,usec_per_call=%.2f,rejected_calls=%llu,failed_calls=%llu\r\n",
            command_by_id(id)->name, (unsigned long long)s->calls, (unsigned long long)usec,
            s->calls ? (double)usec / (double)s->calls : 0, (unsigned long long)s->rejected,
            (unsigned long long)s->failed);
    }
}

static void write_errorstats(const struct page *p, struct buf *out) {
    const struct call_stats *s = p->t->calls;
    for (unsigned i = 0; i < s->code_count; i++)
        buf_printf(out, "errorstat_%s:count=%llu\r\n", s->codes[i].code,
                   (unsigned long long)s->codes[i].count);
}

static void write_latencystats(const struct page *p, struct buf *out) {
    for (unsigned id = 0; id < CMD_COUNT; id++) {
        const struct histogram *h = &p->t->commands[id].took;
        if (h->total == 0) continue;
        buf_printf(out, "latency_percentiles_usec_%s:p50=%llu,p99=%llu,p99.9=%llu\r\n",
                   command_by_id(id)->name, (unsigned long long)histogram_percentile(h, 50),
                   (unsigned long long)histogram_percentile(h, 99),
                   (unsigned long long)histogram_percentile(h, 99.9));
    }
}

static void write_modules(const struct page *p, struct buf *out) {
    builtin_modules_info(out);
}

static void write_across(const struct page *p, struct buf *out) {
    across_stats_write_info(p->t, p->names_keys, out);
}

static void write_reads(const struct page *p, struct buf *out) {
    reads_stats_write_info(p->t, out);
}

static void write_heat(const struct page *p, struct buf *out) {
    heat_write_info(p->of->servers, p->t, p->names_keys, out);
}

static const struct section {
    const char *name, *title;
    bool usual; /* part of INFO without names */
    void (*write)(const struct page *p, struct buf *out);
    /* Or one of these; neither: it is all the servers'. */
    void (*of_process)(const struct thread *thread, const struct metrics_totals *t, struct buf *out);
    bool of_servers; /* they have lines in it */
} sections[] = {{"server", "Server", true, NULL, process_info_server, false},
                {"clients", "Clients", true, NULL, process_info_clients, true},
                {"memory", "Memory", true, NULL, process_info_memory, true},
                {"persistence", "Persistence", true, NULL, NULL, true},
                {"stats", "Stats", true, NULL, process_info_stats, true},
                {"replication", "Replication", true, NULL, process_info_replication, false},
                {"cpu", "CPU", true, NULL, process_info_cpu, true},
                {"modules", "Modules", true, write_modules, NULL, false},
                {"search", "Search", false, NULL, NULL, true},
                {"commandstats", "Commandstats", false, write_commandstats, NULL, false},
                {"latencystats", "Latencystats", false, write_latencystats, NULL, false},
                {"errorstats", "Errorstats", true, write_errorstats, NULL, false},
                {"cluster", "Cluster", true, write_cluster, NULL, false},
                {"keyspace", "Keyspace", true, NULL, NULL, true},
                {"shards", "Shards", true, write_shards, NULL, false},
                {"transactions", "Transactions", true, write_across, NULL, false},
                {"hotcache", "Hotcache", true, NULL, cache_stats_write_info, false},
                {"regional", "Regional", true, NULL, cache_stats_write_regional_info, false},
                {"reads", "Reads", true, write_reads, NULL, false},
                {"pool", "Pool", true, write_pool, NULL, false},
                {"heat", "Heat", false, write_heat, NULL, false}};

static bool wanted(const struct section *s, const struct slice *names, int count) {
    if (count == 0) return s->usual;
    for (int i = 0; i < count; i++)
        if (slice_is(names[i], s->name) || (s->usual && slice_is(names[i], "default")) ||
            slice_is(names[i], "all") || slice_is(names[i], "everything"))
            return true;
    return false;
}

static bool asks_for_heat(const struct slice *names, int count) {
    const struct section *last = &sections[sizeof(sections) / sizeof(sections[0]) - 1];
    return wanted(last, names, count);
}

/* --- the reply, when the totals are there --- */

struct waiting {
    struct thread *thread;
    struct request *whole;
    int count;
    struct slice *names;        /* owned, with their bytes */
    struct shard_info *servers; /* owned */
    struct amendments *exec;    /* NULL unless the reply is an element of EXEC's */
    bool names_keys;
};

/* The names behind the first `skip` words. */
static struct waiting *waiting_new(struct local_call *call, int skip) {
    struct waiting *wait = mem_zalloc(sizeof(*wait));
    wait->thread = call->client->thread;
    wait->names_keys = access_may_list_keys(call->client);
    wait->count = call->argc - skip;
    wait->names = slices_copy(call->argv + skip, wait->count);
    return wait;
}

static void waiting_end(struct metrics_totals *t, struct waiting *wait) {
    deferred_end(t->call.origin, wait->whole);
    if (wait->exec)
        amendments_continue(wait->exec);
    else
        deferred_finish(t->call.origin, wait->whole);
    mem_free(wait->names);
    shard_info_destroy(&wait->servers);
    mem_free_sized(wait, sizeof(*wait));
    metrics_totals_free(&t);
}

static void info_ready(struct metrics_totals *t) {
    struct waiting *wait = t->owner;
    struct page page = {t->call.origin->members[CREW_COMMANDS], t->call.origin, t, wait->servers,
                        wait->names_keys};
    struct buf text = {0};
    process_info_add_share(t, wait->servers);
    for (size_t i = 0; i < sizeof(sections) / sizeof(sections[0]); i++) {
        if (!wanted(&sections[i], wait->names, wait->count)) continue;
        if (sections[i].write == write_pool && !page.of->servers->map->is_pool) continue;
        if (text.len) buf_append_str(&text, "\r\n");
        buf_printf(&text, "# %s\r\n", sections[i].title);
        if (sections[i].of_servers) shard_info_write(page.servers, sections[i].name, &text);
        if (sections[i].write) sections[i].write(&page, &text);
        if (sections[i].of_process) sections[i].of_process(page.thread, t, &text);
    }
    resp_verbatim(deferred_begin(t->call.origin, wait->whole), buf_cstr(&text), text.len, "txt");
    buf_deinit(&text);
    waiting_end(t, wait);
}

/* INFO SHARD name … → INFO … at that shard. */
static void info_of_shard(struct local_call *call) {
    const struct topology *map = call->client->servers->map;
    uint16_t shard = call->argc > 2 ? topology_shard_named(map, call->argv[2]) : TOPOLOGY_NONE;
    if (shard == TOPOLOGY_NONE) {
        local_fail(call, "ERR INFO SHARD wants the name of a shard; INFO shards lists them");
        return;
    }
    struct slice *words = mem_alloc((size_t)call->argc * sizeof(*words));
    words[0] = call->argv[0];
    for (int i = 3; i < call->argc; i++)
        words[i - 2] = call->argv[i];
    gather_one_shard(call->client, call->spec, shard, words, call->argc - 2);
    mem_free(words);
}

static void servers_answered(void *owner, struct shard_info *servers) {
    struct waiting *wait = owner;
    wait->servers = servers;
    metrics_collect(wait->thread, asks_for_heat(wait->names, wait->count), info_ready, wait);
}

static void collect(struct request *whole, struct waiting *wait) {
    struct slice asked[sizeof(sections) / sizeof(sections[0])];
    int count = 0;
    wait->whole = whole;
    for (size_t i = 0; i < sizeof(sections) / sizeof(sections[0]); i++)
        if (sections[i].of_servers && wanted(&sections[i], wait->names, wait->count))
            asked[count++] = slice_of(sections[i].name);
    shard_info_collect(whole, asked, count, servers_answered, wait);
}

void proxy_info(struct local_call *call) {
    if (call->argc > 1 && slice_is(call->argv[1], "shard"))
        info_of_shard(call);
    else
        collect(deferred_create(call->client, call->spec), waiting_new(call, 1));
}

void proxy_info_in_exec(struct amendments *a, struct request *whole, const struct slice *argv, int argc) {
    struct waiting *wait =
        waiting_new(&(struct local_call){.client = whole->client, .argv = argv, .argc = argc}, 1);
    wait->exec = a;
    collect(whole, wait);
}

static void histogram_ready(struct metrics_totals *t) {
    struct waiting *wait = t->owner;
    metrics_histograms(t, wait->names, wait->count, deferred_begin(t->call.origin, wait->whole));
    waiting_end(t, wait);
}

void proxy_latency_histogram(struct local_call *call) {
    struct waiting *wait = waiting_new(call, 2);
    wait->whole = deferred_create(call->client, call->spec);
    metrics_collect(call->client->thread, false, histogram_ready, wait);
}
