/* Servers are added up by their addresses, since the threads' maps may differ for a moment. */
#include "proxy/commands/stats/metrics.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/io/io_shm.h"
#include "proxy/features/blocking/waiters.h"
#include "proxy/features/transactions/transaction.h"
#include <stdio.h>

static struct server_total *server_of(struct metrics_totals *t, const char *at) {
    for (unsigned i = 0; i < t->server_count; i++)
        if (strcmp(t->servers[i].at, at) == 0) return &t->servers[i];
    t->servers = mem_realloc(t->servers, (t->server_count + 1) * sizeof(*t->servers));
    struct server_total *s = &t->servers[t->server_count++];
    *s = (struct server_total){0};
    snprintf(s->at, sizeof(s->at), "%s", at);
    return s;
}

static void add_server(const struct upstream *u, struct server_total *s) {
    s->used |= u->connects > 0;
    s->down |= u->failures > 0;
    s->ejected |= u->ejected;
    s->requests += u->requests;
    s->load += u->requests - u->own_requests;
    s->errors += u->errors;
    s->connects += u->connects;
    s->timeouts += u->timeouts;
    s->outstanding += u->outstanding;
    s->ejections += u->ejections;
    if (u->latency_us > s->latency_us) s->latency_us = u->latency_us;
    s->bytes_out += u->requests_bytes;
    s->bytes_in += u->replies_bytes;
}

static void add_servers(const struct servers *servers, struct metrics_totals *t) {
    const struct topology *map = servers->map;
    double *shares = map->is_pool ? mem_alloc(map->shard_count * sizeof(*shares)) : NULL;
    if (shares) ring_shares(&servers->router.ring, shares);
    TOPOLOGY_FOR(i, map) {
        const struct topology_shard *shard = &map->shards[i];
        const struct upstream *u = i < servers->count ? servers->of[i] : NULL;
        struct server_total *s = server_of(t, shard->primary.at);
        snprintf(s->shard, sizeof(s->shard), "%s", shard->name);
        s->slots = map->is_pool ? 0 : topology_slots_of(map, i);
        s->weight = shard->primary.weight;
        s->ring_share = shares ? shares[i] : 0;
        s->is_out |= map->is_pool && u && u->ejected && servers->thread->conf->pool_auto_eject;
        if (u && u->counted) {
            s->counted = true;
            s->keys = u->keys;
        }
        if (u) add_server(u, s);
        for (unsigned k = 0; k < shard->replica_count; k++) {
            s = server_of(t, shard->replica[k].at);
            snprintf(s->shard, sizeof(s->shard), "%s", shard->name);
            s->is_replica = true;
            if (u && k < u->replica_count) add_server(u->replicas[k], s);
        }
    }
    mem_free(shares);
}

/* A call in flight may yet be rejected, and a counter must not fall. So such calls are left out of the
 * totals, and survive a reset. */
static void add_calls_in_flight(const struct clients *clients, struct call_stats *stats, int sign) {
    LIST_EACH(const struct client, c, &clients->all, all) {
        for (const struct request *r = c->first; r; r = r->next)
            if (r->spec && (sign > 0 || stats->of[r->spec->id].calls))
                stats->of[r->spec->id].calls += (uint64_t)sign;
    }
}

static void add_clients(const struct clients *clients, struct metrics_totals *t) {
    LIST_EACH(const struct client, c, &clients->all, all) {
        t->clients++;
        t->blocked += client_blocks(c) || client_is_paused(c);
        waits_count(c, t->waits);
        t->subscribers += c->listens > 0;
        t->monitors += (c->flags & CLIENT_MONITORS) != 0;
        t->client_bytes += client_bytes(c);
        t->watchers += transaction_watches(c);
        t->timed_waiters += waiters_has_timeout(c);
        if (c->tail_cap > t->input_bytes_max) t->input_bytes_max = c->tail_cap;
        if (outlet_waiting(&c->out) > t->output_bytes_max) t->output_bytes_max = outlet_waiting(&c->out);
    }
    t->awaited_keys += wait_queues_key_count(clients->wait_queues);
    call_stats_add(t->calls, clients->calls);
    add_calls_in_flight(clients, t->calls, -1);
    tracking_count(clients->tracking, &t->tracking);
    hot_cache_count(clients, &t->hot_cache);
    regional_count(clients, &t->regional);
}

static void add_pace(const struct commands *c, struct pace *sum) {
    sum->commands += rate_per_s(&c->rates.commands);
    sum->bytes_in += rate_per_s(&c->rates.bytes_in);
    sum->bytes_out += rate_per_s(&c->rates.bytes_out);
    sum->startup += c->memory_startup;
    sum->peak += c->memory_peak;
}

static void add_heat(const struct commands *c, struct metrics_totals *t) {
    int64_t now_us = io_now_us(c->thread->io);
    slot_heat_add(&c->servers->traffic.heat, now_us, t->heat);
    hot_keys_add(&t->hot_keys, &c->hot_keys, now_us / 1000);
}

static bool visit(void *member, struct crew_call *call) {
    const struct commands *c = member;
    const struct command_stat *commands = c->clients->commands;
    struct metrics_totals *t = LIST_OWNER(call, struct metrics_totals, call);
    const uint64_t *from = (const uint64_t *)&c->thread->stats;
    uint64_t *to = (uint64_t *)&t->stats;
    for (size_t i = 0; i < sizeof(t->stats) / sizeof(*to); i++)
        to[i] += from[i];
    for (unsigned id = 0; id < CMD_COUNT; id++) {
        if (commands[id].calls == 0) continue;
        t->commands[id].calls += commands[id].calls;
        t->commands[id].failed += commands[id].failed;
        t->commands[id].usec += commands[id].usec;
        histogram_merge(&t->commands[id].took, &commands[id].took);
    }
    hot_keys_add(&t->across_prefixes, &c->clients->across_prefixes, io_now_us(c->thread->io) / 1000);
    t->working_bytes += c->thread->working.bytes;
    t->working_peak_bytes += c->thread->working.peak_bytes;
    t->working_refusals += c->thread->working.refusals;
    t->shared_memory_connections += io_shm_streams(c->thread->io);
    add_pace(c, &t->pace);
    add_clients(c->clients, t);
    add_servers(c->servers, t);
    if (t->heat) add_heat(c, t);
    return true;
}

static void done(struct crew_call *call) {
    struct metrics_totals *t = LIST_OWNER(call, struct metrics_totals, call);
    t->ready(t);
}

void metrics_collect(struct thread *thread, bool with_heat, void (*ready)(struct metrics_totals *t),
                     void *owner) {
    struct metrics_totals *t = mem_zalloc(sizeof(*t));
    t->ready = ready;
    t->owner = owner;
    t->commands = mem_zalloc(CMD_COUNT * sizeof(*t->commands));
    t->calls = call_stats_create();
    if (with_heat) t->heat = mem_zalloc(SLOTS_COUNT * sizeof(*t->heat));
    crew_visit_all(thread, &t->call, CREW_COMMANDS, visit, done);
}

void metrics_totals_free(struct metrics_totals **totals) {
    struct metrics_totals *t = *totals;
    *totals = NULL;
    for (unsigned id = 0; id < CMD_COUNT; id++)
        histogram_deinit(&t->commands[id].took);
    mem_free(t->commands);
    mem_free(t->calls);
    mem_free(t->servers);
    mem_free(t->heat);
    hot_keys_deinit(&t->hot_keys);
    hot_keys_deinit(&t->across_prefixes);
    mem_free_sized(t, sizeof(*t));
}

static void reset_server(struct upstream *u) {
    u->own_requests = u->requests = u->errors = u->timeouts = u->requests_bytes = u->replies_bytes = 0;
}

void metrics_reset(struct commands *c) {
    c->thread->stats = (struct thread_stats){0};
    c->thread->working.peak_bytes = c->thread->working.bytes;
    c->thread->working.refusals = 0;
    call_stats_reset(c->clients->calls);
    add_calls_in_flight(c->clients, c->clients->calls, 1);
    rate_reset(&c->rates.commands);
    rate_reset(&c->rates.bytes_in);
    rate_reset(&c->rates.bytes_out);
    slot_heat_reset(&c->servers->traffic.heat, io_now_us(c->thread->io));
    hot_keys_deinit(&c->hot_keys);
    hot_keys_deinit(&c->clients->across_prefixes);
    for (unsigned id = 0; id < CMD_COUNT; id++) {
        histogram_deinit(&c->clients->commands[id].took);
        c->clients->commands[id] = (struct command_stat){0};
    }
    for (unsigned i = 0; i < c->servers->count; i++) {
        struct upstream *u = c->servers->of[i];
        if (u == NULL) continue;
        reset_server(u);
        for (unsigned k = 0; k < u->replica_count; k++)
            reset_server(u->replicas[k]);
    }
}

/* --- LATENCY HISTOGRAM --- */

static void write_histogram(const struct command_stat *s, struct resp_writer *reply) {
    int cursor = 0;
    size_t pairs = 0;
    uint64_t bound_us, below;
    resp_map(reply, 2);
    resp_bulk_cstr(reply, "calls");
    resp_int(reply, (int64_t)s->calls);
    resp_bulk_cstr(reply, "histogram_usec");
    struct resp_deferred room = resp_deferred(reply);
    while (histogram_next_power(&s->took, &cursor, &bound_us, &below)) {
        resp_int(reply, (int64_t)bound_us);
        resp_int(reply, (int64_t)below);
        pairs++;
    }
    resp_deferred_fill(reply, room, RESP_MAP, pairs);
}

static bool wanted(const struct command_spec *spec, const struct slice *names, int count) {
    if (count == 0) return true;
    for (int i = 0; i < count; i++) {
        if (slice_is(names[i], spec->name)) return true;
        if (spec->parent != COMMAND_NO_PARENT && slice_is(names[i], command_by_id(spec->parent)->name))
            return true;
    }
    return false;
}

void metrics_histograms(const struct metrics_totals *t, const struct slice *names, int count,
                        struct resp_writer *reply) {
    size_t pairs = 0;
    struct resp_deferred room = resp_deferred(reply);
    for (unsigned id = 0; id < CMD_COUNT; id++) {
        const struct command_spec *spec = command_by_id(id);
        if (t->commands[id].took.total == 0 || !wanted(spec, names, count)) continue;
        resp_bulk_cstr(reply, spec->name);
        write_histogram(&t->commands[id], reply);
        pairs++;
    }
    resp_deferred_fill(reply, room, RESP_MAP, pairs);
}
