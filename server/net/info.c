/* INFO clients, the connection part of INFO stats, and what happens ten times a second: rates, idle clients,
 * soft limits. */
#include "common/base/num.h"
#include "common/io/io_shm.h"
#include "server/keyspace/request/watch.h"
#include "server/net/net_int.h"
#include "server/pubsub/pubsub.h"

#define ACTIVE_MS       512  /* active_clients counts those that sent something within this time */
#define RESTING_CLIENTS 1000 /* so many can be looked at in one tick */

/* --- ten times a second --- */

/* Peaks are kept by second, for the last eight of them. */
void net_note_peaks(struct net *net, size_t in, size_t out) {
    unsigned at = net->recent_at;
    if (in > net->recent_max_in[at]) net->recent_max_in[at] = in;
    if (out > net->recent_max_out[at]) net->recent_max_out[at] = out;
}

static void next_second(struct net *net, int64_t now_ms) {
    if (now_ms / 1000 == net->recent_second) return;
    net->recent_second = now_ms / 1000;
    net->recent_at = (net->recent_at + 1) % 8;
    net->recent_max_in[net->recent_at] = net->recent_max_out[net->recent_at] = 0;
    net_memory_next_second(net);
}

static bool is_idle(const struct net *net, const struct client *c, int64_t now_ms) {
    uint64_t exempt =
        SESSION_BLOCKED | SESSION_SUBSCRIBED | SESSION_REPLICA | SESSION_PRIMARY | SESSION_MONITOR;
    return net->conf.timeout_s && !(c->session.flags & exempt) && !c->is_kept_alive &&
           !pubsub_reports_counts(&c->session) && now_ms - c->active_ms > (int64_t)net->conf.timeout_s * 1000;
}

/* Looks at a tenth of the clients for each of `ticks`, so that each is seen once a second and no turn is
 * long. */
static void look_at_some(struct net *net, int64_t ticks, int64_t now_ms) {
    size_t count = (net->live_count / 10 + 5) * (net->live_count > RESTING_CLIENTS ? 1 : (size_t)ticks);
    if (count > net->live_count) count = net->live_count;
    while (count-- > 0 && !list_empty(&net->clients)) {
        struct client *c = LIST_OWNER(net->clients.next, struct client, all);
        list_remove(&c->all);
        list_append(&net->clients, &c->all);
        net_note_peaks(net, client_query_bytes(c), client_output_bytes(c));
        if ((c->session.flags & SESSION_BLOCKED) && (c->state & CLIENT_HAS_SEG))
            client_input_ready(c); /* copies it */
        client_memory_note(c);
        if (unlikely(net->memory.is_short)) client_tell_of_replies(c);
        if (is_idle(net, c, now_ms)) client_close_soon(c, "Closing idle client");
        if (c->soft_since_ms) client_check_output_limit(c);
        if (c->state & CLIENT_CLOGGED) client_check_login_stall(c);
        /* Who waits and has sent too much ahead is read from now and then all the same: behind it may be the
         * end of the connection. */
        bool has_room = !client_is_shared(c) || client_query_bytes(c) < net->conf.query_limit / 2;
        if ((c->session.flags & SESSION_BLOCKED) && has_room) io_stream_recv_resume(&c->stream);
    }
}

bool net_needs_ticks(void *self) {
    const struct net *net = self;
    return net->live_count > RESTING_CLIENTS || !list_empty(&net->gated) || !list_empty(&net->postponing);
}

void net_tick(void *self, struct loop *loop) {
    struct net *net = self;
    struct io_stats io;
    int64_t now_us = io_now_us(net->io), ticks = now_us / NET_TICK_US - net->ticked_us / NET_TICK_US;
    net->ticked_us = now_us;
    io_stats(net->io, &io);
    rate_sample(&net->net_in, now_us, io.recv_bytes - net->in_base);
    rate_sample(&net->net_out, now_us, io.send_bytes - net->out_base);
    net_durability_check(net);
    next_second(net, net_now_ms(net));
    look_at_some(net, ticks, net_now_ms(net));
}

/* --- INFO --- */

static size_t greatest(const size_t *values) {
    size_t max = 0;
    for (int i = 0; i < 8; i++)
        if (values[i] > max) max = values[i];
    return max;
}

static void write_clients(struct buf *out, void *module) {
    struct net *net = module;
    const struct waiting *waiting = &net->keyspace->waiting;
    size_t blocked = 0, plaintext = 0, subscribed = 0, watching = 0, active = 0, waits[WAIT_KINDS] = {0};
    int64_t longest_ms[WAIT_KINDS] = {0};
    LIST_FOR(it, tmp, &net->clients) {
        const struct client *c = LIST_OWNER(it, struct client, all);
        blocked += (c->session.flags & SESSION_BLOCKED) != 0;
        const struct wait *w = c->session.wait;
        if (w) {
            waits[w->kind]++;
            longest_ms[w->kind] =
                num_clamp(net->keyspace->now_ms - w->since_ms, longest_ms[w->kind], INT64_MAX);
        }
        subscribed += (c->session.flags & SESSION_SUBSCRIBED) != 0;
        watching += !list_empty(&c->session.watches);
        active += net_now_ms(net) - c->active_ms <= ACTIVE_MS;
        plaintext += !(c->state & CLIENT_CLOSED) && !(c->session.flags & SESSION_UNIX) &&
                     !io_stream_is_tls(&c->stream);
        net_note_peaks(net, c->run_bytes ? c->run_bytes : client_query_bytes(c), client_output_bytes(c));
    }
    buf_printf(out, "connected_clients:%zu\r\n", net->live_count - *net->parts.replica_count);
    buf_printf(out, "maxclients:%lld\r\n", (long long)net->conf.maxclients);
    buf_printf(out, "client_recent_max_input_buffer:%zu\r\n", greatest(net->recent_max_in));
    buf_printf(out, "client_recent_max_output_buffer:%zu\r\n", greatest(net->recent_max_out));
    buf_printf(out, "blocked_clients:%zu\r\n", blocked);
    buf_printf(out, "tracking_clients:%zu\r\n", tracking_clients(net->parts.tracking));
    buf_printf(out, "pubsub_clients:%zu\r\nwatching_clients:%zu\r\nactive_clients:%zu\r\n", subscribed,
               watching, active);
    buf_printf(out, "total_watched_keys:%zu\r\n", watch_key_count(net->keyspace));
    buf_printf(out, "clients_in_timeout_table:%u\r\n", waiting->timeout_count);
    buf_printf(out, "total_blocking_keys:%zu\r\n", waiting->key_count);
    buf_printf(out, "total_blocking_keys_on_nokey:%zu\r\n", waiting->when_gone_count);
    buf_printf(out, "shared_memory_connections:%u\r\n", io_shm_streams(net->io));
    buf_printf(out, "silent_proxies:%zu\r\n", net->proxies.silent_count);
    if (net->conf.tls_port) buf_printf(out, "plaintext_connections:%zu\r\n", plaintext);
    for (int kind = 0; kind < WAIT_KINDS; kind++)
        if (waits[kind])
            buf_printf(out, "waiting_for_%s:clients=%zu,longest_ms=%lld\r\n", wait_kind_names[kind],
                       waits[kind], (long long)longest_ms[kind]);
}

/* The head of the section. */
static void write_traffic(struct buf *out, void *module) {
    struct net *net = module;
    struct io_stats io;
    io_stats(net->io, &io);
    buf_printf(out, "total_connections_received:%llu\r\n", (unsigned long long)net->stats.connections);
    buf_printf(out, "total_net_input_bytes:%llu\r\n", (unsigned long long)(io.recv_bytes - net->in_base));
    buf_printf(out, "total_net_output_bytes:%llu\r\n", (unsigned long long)(io.send_bytes - net->out_base));
    buf_printf(out, "instantaneous_input_kbps:%.2f\r\n", (double)rate_per_s(&net->net_in) / 1024);
    buf_printf(out, "instantaneous_output_kbps:%.2f\r\n", (double)rate_per_s(&net->net_out) / 1024);
    buf_printf(out, "rejected_connections:%llu\r\n", (unsigned long long)net->stats.rejected);
}

/* Further down in the section. */
static void write_limits(struct buf *out, void *module) {
    struct net *net = module;
    struct io_stats io;
    io_stats(net->io, &io);
    buf_printf(out, "total_reads_processed:%llu\r\n", (unsigned long long)(io.recv_ops - net->reads_base));
    buf_printf(out, "total_writes_processed:%llu\r\n", (unsigned long long)(io.send_ops - net->writes_base));
    buf_printf(out, "client_query_buffer_limit_disconnections:%llu\r\n",
               (unsigned long long)net->stats.query_limit_closed);
    buf_printf(out, "client_output_buffer_limit_disconnections:%llu\r\n",
               (unsigned long long)net->stats.output_limit_closed);
    buf_printf(out, "evicted_clients:%llu\r\n", (unsigned long long)net->stats.evicted);
    unsigned long long runs = net->stats.runs, commands = net->stats.run_commands;
    buf_printf(out, "eventloop_cycles_with_clients_processing:%llu\r\n",
               (unsigned long long)net->stats.turns_with_requests);
    buf_printf(out, "total_client_processing_events:%llu\r\n", runs);
    buf_printf(out,
               "avg_pipeline_length_sum:%llu\r\navg_pipeline_length_cnt:%llu\r\navg_pipeline_length:%.2f\r\n",
               commands, runs, runs ? (double)commands / (double)runs : 0.0);
}

/* One thread does all I/O. */
static void write_threads(struct buf *out, void *module) {
    struct net *net = module;
    struct io_stats io;
    io_stats(net->io, &io);
    buf_printf(out, "io_thread_0:clients=%zu,reads=%llu,writes=%llu\r\n", net->live_count,
               (unsigned long long)(io.recv_ops - net->reads_base),
               (unsigned long long)(io.send_ops - net->writes_base));
}

/* "listenerN:name=tcp,bind=A,bind=B,port=P", a line for each kind. */
static void write_port(struct buf *out, const struct net *net, int line, const char *kind, int port) {
    buf_printf(out, "listener%d:name=%s", line, kind);
    for (int i = 0; i < net->bound.count; i++)
        buf_printf(out, ",bind=%s", net->bound.item[i]);
    buf_printf(out, ",port=%d\r\n", port);
}

static void write_server(struct buf *out, void *module) {
    const struct net *net = module;
    int line = 0;
    buf_printf(out, "clients_hz:%d\r\n", 1000000 / NET_TICK_US);
    if (net->bound_port) write_port(out, net, line++, "tcp", net->bound_port);
    if (net->conf.unixsocket)
        buf_printf(out, "listener%d:name=unix,bind=%s\r\n", line++, net->conf.unixsocket);
    if (net->bound_tls_port) write_port(out, net, line, "tls", net->bound_tls_port);
}

static const struct info_section sections[] = {
    {"server", "Server", INFO_DEFAULT, INFO_RANK_SERVER + 50, write_server},
    {"clients", "Clients", INFO_DEFAULT, INFO_RANK_CLIENTS, write_clients},
    {"threads", "Threads", INFO_ALL, INFO_RANK_PERSISTENCE + 90, write_threads},
    {"stats", "Stats", INFO_DEFAULT, INFO_RANK_STATS, write_traffic},
    {"stats", "Stats", INFO_DEFAULT, INFO_RANK_STATS + 80, write_limits},
};

void net_register_info(void *net, struct info_registry *registry) {
    for (size_t i = 0; i < sizeof(sections) / sizeof(sections[0]); i++)
        info_register(registry, &sections[i], net);
}

void net_reset_stats(void *self) {
    struct net *net = self;
    struct io_stats io;
    io_stats(net->io, &io);
    net->in_base = io.recv_bytes;
    net->out_base = io.send_bytes;
    net->reads_base = io.recv_ops;
    net->writes_base = io.send_ops;
    net->stats = (struct net_stats){0};
    rate_reset(&net->net_in);
    rate_reset(&net->net_out);
}
