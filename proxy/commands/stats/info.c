/* INFO of the proxy, as of one server that has the data of all shards and this proxy's clients. The proxy's
 * own numbers are those of all threads, gathered by a call that goes round the crew.
 *
 *      INFO ─┬─ a section with numbers of the servers ─► shards: INFO … ─► shard_info ─┐
 *            └─ others ────────────────────────────────────────────────────────────────┴─► crew ─► reply
 *
 * A server that is down adds nothing.
 *
 * Some libraries send INFO on each new connection, so thousands can arrive at once. Only a few ask the shards
 * at a time. The others wait, and then those for the same sections share one text. No figure is older than
 * its request. */
#include "proxy/commands/stats/info.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/commands/builtin_modules.h"
#include "common/slots/slots.h"
#include "proxy/clients/deferred.h"
#include "proxy/commands/fanout/copies.h"
#include "proxy/commands/fanout/gather.h"
#include "proxy/commands/stats/balance.h"
#include "proxy/commands/stats/figures.h"
#include "proxy/commands/stats/heat.h"
#include "proxy/commands/stats/process_info.h"
#include "proxy/commands/stats/shard_info.h"
#include "proxy/ordering/order.h"
#include "proxy/servers/health.h"
#include "proxy/servers/hints.h"
#include "proxy/users/access.h"

#define RUNNING_MAX 4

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
    unsigned long long unlisted = s->error_replies;
    for (unsigned i = 0; i < s->code_count; i++) {
        buf_printf(out, "errorstat_%s:count=%llu\r\n", s->codes[i].code,
                   (unsigned long long)s->codes[i].count);
        unlisted -= s->codes[i].count;
    }
    if (unlisted) buf_printf(out, "errorstat_ERRORSTATS_OVERFLOW:count=%llu\r\n", unlisted);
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

static void write_heat(const struct page *p, struct buf *out) {
    heat_write_info(p->of->servers, p->t, p->names_keys, out);
}

/* How far a request must go for a section. */
enum source { FROM_THREAD, FROM_CREW, FROM_SHARDS };

static const struct section {
    const char *name, *title;
    bool usual; /* part of INFO without names */
    void (*write)(const struct page *p, struct buf *out);
    /* The alternative to `write`. A section with neither comes from the servers, or from figures.c. */
    void (*of_process)(const struct thread *thread, const struct metrics_totals *t, struct buf *out);
    enum source source;
} sections[] = {{"server", "Server", true, NULL, process_info_server, FROM_THREAD},
                {"clients", "Clients", true, NULL, process_info_clients, FROM_SHARDS},
                {"memory", "Memory", true, NULL, process_info_memory, FROM_SHARDS},
                {"persistence", "Persistence", true, NULL, NULL, FROM_SHARDS},
                {"stats", "Stats", true, NULL, process_info_stats, FROM_SHARDS},
                {"replication", "Replication", true, NULL, process_info_replication, FROM_THREAD},
                {"cpu", "CPU", true, NULL, process_info_cpu, FROM_SHARDS},
                {"modules", "Modules", true, write_modules, NULL, FROM_THREAD},
                {"search", "Search", false, NULL, NULL, FROM_SHARDS},
                {"commandstats", "Commandstats", false, write_commandstats, NULL, FROM_CREW},
                {"latencystats", "Latencystats", false, write_latencystats, NULL, FROM_CREW},
                {"errorstats", "Errorstats", true, write_errorstats, NULL, FROM_CREW},
                {"cluster", "Cluster", true, write_cluster, NULL, FROM_THREAD},
                {"keyspace", "Keyspace", true, NULL, NULL, FROM_SHARDS},
                {"shards", "Shards", true, write_shards, NULL, FROM_CREW},
                {"transactions", "Transactions", true, NULL, NULL, FROM_CREW},
                {"hotcache", "Hotcache", true, NULL, NULL, FROM_CREW},
                {"regional", "Regional", true, NULL, NULL, FROM_CREW},
                {"reads", "Reads", true, NULL, NULL, FROM_CREW},
                {"pool", "Pool", true, write_pool, NULL, FROM_CREW},
                {"heat", "Heat", false, write_heat, NULL, FROM_CREW}};

#define SECTION_COUNT (sizeof(sections) / sizeof(sections[0]))
#define SECTION_HEAT  (1u << (SECTION_COUNT - 1))
_Static_assert(SECTION_COUNT <= 32, "a request has a bit for each section");

static bool wanted(const struct section *s, const struct slice *names, int count) {
    if (count == 0) return s->usual;
    for (int i = 0; i < count; i++)
        if (slice_is(names[i], s->name) || (s->usual && slice_is(names[i], "default")) ||
            slice_is(names[i], "all") || slice_is(names[i], "everything"))
            return true;
    return false;
}

/* --- a request and its reply --- */

struct info_request {
    struct commands *of;
    struct request *whole;
    struct amendments *exec; /* NULL unless the reply is an element of EXEC's */
    uint32_t sections;       /* a bit for each */
    enum source source;      /* the farthest of these sections */
    bool names_keys;
    bool is_counted;            /* RUNNING_MAX applies to it */
    struct shard_info *servers; /* owned */
    struct link link;           /* in commands.info.queued, or among the sharers of another request */
    struct link sharers;        /* owned; they get the same text */
};

static struct info_request *create_request(struct request *whole, const struct slice *argv, int argc) {
    struct info_request *r = mem_alloc(sizeof(*r));
    *r = (struct info_request){
        .of = commands_of(whole->client), .whole = whole, .names_keys = access_may_list_keys(whole->client)};
    list_init(&r->link);
    list_init(&r->sharers);
    for (unsigned i = 0; i < SECTION_COUNT; i++) {
        if (!wanted(&sections[i], argv + 1, argc - 1)) continue;
        r->sections |= 1u << i;
        if (sections[i].source > r->source) r->source = sections[i].source;
    }
    return r;
}

/* Frees the request. */
static void reply(struct info_request *r, struct slice text) {
    struct thread *t = r->of->thread;
    list_remove(&r->link);
    resp_verbatim(deferred_begin(t, r->whole), text.ptr, text.len, "txt");
    deferred_end(t, r->whole);
    amendments_finish(r->exec, t, r->whole);
    shard_info_destroy(&r->servers);
    mem_free_sized(r, sizeof(*r));
}

/* `totals` is NULL for FROM_THREAD. */
static void finish(struct info_request *r, struct metrics_totals *totals) {
    struct page page = {r->of, r->of->thread, totals, r->servers, r->names_keys};
    struct buf text = {0};
    if (r->servers) process_info_add_share(totals, r->servers);
    for (unsigned i = 0; i < SECTION_COUNT; i++) {
        if (!(r->sections >> i & 1)) continue;
        if (sections[i].write == write_pool && !page.of->servers->map->is_pool) continue;
        if (text.len) buf_append_str(&text, "\r\n");
        buf_printf(&text, "# %s\r\n", sections[i].title);
        if (sections[i].source == FROM_SHARDS) shard_info_write(page.servers, sections[i].name, &text);
        figures_write_info(sections[i].name, totals, r->names_keys, &text);
        if (sections[i].write) sections[i].write(&page, &text);
        if (sections[i].of_process) sections[i].of_process(page.thread, totals, &text);
    }
    struct slice whole_text = {buf_cstr(&text), text.len};
    LIST_FOR(at, next, &r->sharers) reply(LIST_OWNER(at, struct info_request, link), whole_text);
    reply(r, whole_text);
    buf_deinit(&text);
}

/* --- collecting --- */

static void start_queued(struct commands *c);

static void on_totals(struct metrics_totals *totals) {
    struct info_request *r = totals->owner;
    struct commands *c = r->of;
    c->info.running -= r->is_counted;
    finish(r, totals);
    metrics_totals_free(&totals);
    start_queued(c);
}

static void ask_crew(void *request, struct shard_info *servers) {
    struct info_request *r = request;
    r->servers = servers;
    metrics_collect(r->of->thread, r->sections & SECTION_HEAT, on_totals, r);
}

static void ask_shards(struct info_request *r) {
    struct slice asked[SECTION_COUNT];
    int count = 0;
    for (unsigned i = 0; i < SECTION_COUNT; i++)
        if (r->sections >> i & 1 && sections[i].source == FROM_SHARDS)
            asked[count++] = slice_of(sections[i].name);
    r->of->info.running += r->is_counted;
    shard_info_collect(r->whole, asked, count, ask_crew, r);
}

static void start(struct info_request *r) {
    switch (r->source) {
    case FROM_THREAD: finish(r, NULL); break;
    case FROM_CREW: ask_crew(r, NULL); break;
    case FROM_SHARDS: ask_shards(r); break;
    }
}

static void take_sharers(struct info_request *r) {
    LIST_FOR(at, next, &r->of->info.queued) {
        const struct info_request *other = LIST_OWNER(at, struct info_request, link);
        if (other->sections != r->sections || other->names_keys != r->names_keys) continue;
        list_remove(at);
        list_append(&r->sharers, at);
    }
}

static void start_queued(struct commands *c) {
    if (c->info.is_starting) return; /* a request has ended at once, because no shard is up */
    c->info.is_starting = true;
    while (c->info.running < RUNNING_MAX && !list_empty(&c->info.queued)) {
        struct info_request *r = LIST_OWNER(c->info.queued.next, struct info_request, link);
        list_remove(&r->link);
        if (r->whole->client) {
            take_sharers(r);
            start(r);
        } else {
            reply(r, SLICE(""));
        }
    }
    c->info.is_starting = false;
}

/* --- commands --- */

/* INFO SHARD name … → INFO … at that shard. */
static void info_of_shard(struct local_call *call) {
    const struct topology *map = call->client->servers->map;
    uint16_t shard = call->argc > 2 ? topology_shard_named(map, call->argv[2]) : TOPOLOGY_NONE;
    if (shard == TOPOLOGY_NONE) {
        client_reply_error(call->client, "ERR INFO SHARD wants the name of a shard; INFO shards lists them");
        return;
    }
    struct slice *words = mem_alloc((size_t)call->argc * sizeof(*words));
    words[0] = call->argv[0];
    for (int i = 3; i < call->argc; i++)
        words[i - 2] = call->argv[i];
    gather_one_more(deferred_create(call->client, call->spec), shard, words, call->argc - 2, NULL, NULL);
    mem_free(words);
}

/* A request behind others of its client must follow them on their connections, so it is never queued. */
void proxy_info(struct local_call *call) {
    struct client *c = call->client;
    if (call->argc > 1 && slice_is(call->argv[1], "shard")) {
        info_of_shard(call);
        return;
    }
    struct info_request *r = create_request(deferred_create(c, call->spec), call->argv, call->argc);
    r->is_counted = r->source == FROM_SHARDS && c->first == r->whole;
    if (r->is_counted && r->of->info.running >= RUNNING_MAX) {
        order_run_alone(c);
        list_append(&r->of->info.queued, &r->link);
    } else {
        start(r);
    }
}

void proxy_info_in_exec(struct amendments *a, struct request *whole, const struct slice *argv, int argc) {
    struct info_request *r = create_request(whole, argv, argc);
    r->exec = a;
    start(r);
}

struct histogram_request {
    struct request *whole;
    struct slice *names; /* owned, with their bytes */
    int count;
};

static void histogram_ready(struct metrics_totals *totals) {
    struct histogram_request *r = totals->owner;
    struct thread *t = totals->call.origin;
    metrics_histograms(totals, r->names, r->count, deferred_begin(t, r->whole));
    deferred_end(t, r->whole);
    deferred_finish(t, r->whole);
    mem_free(r->names);
    mem_free_sized(r, sizeof(*r));
    metrics_totals_free(&totals);
}

void proxy_latency_histogram(struct local_call *call) {
    struct histogram_request *r = mem_alloc(sizeof(*r));
    *r = (struct histogram_request){deferred_create(call->client, call->spec),
                                    slices_copy(call->argv + 2, call->argc - 2), call->argc - 2};
    metrics_collect(call->client->thread, false, histogram_ready, r);
}
