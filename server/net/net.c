/* The life of the net, and its place in the loop.
 *
 *      turn n:  io_turn ─► on_recv (client.c) puts clients on `input`
 *               net_run ─► input.c fills a batch from all of them, exec runs it, until nothing is left or
 *                          the time is up ─► net_flush
 *               net_flush ─► output.c gives each client's replies to its stream, client.c buries the dead
 *      turn n+1: io_turn submits the sends with the same system call that waits
 */
#include "server/net/net.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/net/net_int.h"

struct net *net_create(struct logger *log) {
    struct net *net = mem_zalloc(sizeof(*net));
    net->log = log;
    net->next_id = 1;
    list_init(&net->clients);
    list_init(&net->input);
    list_init(&net->output);
    list_init(&net->pushes);
    list_init(&net->gated);
    list_init(&net->postponing);
    list_init(&net->dying);
    listeners_init(&net->listeners, NULL, log, net_accept, net);
    net->listeners.logs_as_redis = true;
    net_memory_init(net);
    return net;
}

bool net_start(struct net *net, const struct net_parts *parts) {
    net->parts = *parts;
    net->io = net->listeners.io = parts->io;
    net->exec = parts->exec;
    net->keyspace = parts->keyspace;
    net->gate = exec_commit_gate(parts->exec);
    net->gate->opened = net_gate_opened;
    net->gate->failed = net_gate_failed;
    net->gate->owner = net;
    net->durability = exec_durability(parts->exec);
    net->durability->opened = net_gate_opened;
    net->durability->shared_request_begins = postponed_begin_request;
    net->durability->failed = net_durability_failed;
    net->durability->owner = net;
    resp_parser_init(&net->parser);
    resp_arena_init(&net->arena);
    net->requests = mem_alloc(NET_BATCH_MAX * sizeof(*net->requests));
    net->ends = mem_alloc(NET_BATCH_MAX * sizeof(*net->ends));
    net->runs = mem_alloc(NET_BATCH_MAX * sizeof(*net->runs));
    map_init(&net->proxies.by_name, 0);
    net->ticked_us = io_now_us(net->io);
    net->memory.limited = net->conf.maxmemory_clients != 0;
    net->started = true;
    return net_raise_descriptor_limit(net);
}

bool net_close(struct net *net) {
    if (net->started) {
        net->gate->opened = NULL;
        net->gate->failed = NULL;
        net->durability->opened = NULL;
        net->durability->failed = NULL;
    }
    if (!net->started) return true;
    net->closing = true;
    net_stop_listening(net);
    LIST_FOR(it, tmp, &net->clients) {
        client_close_soon(LIST_OWNER(it, struct client, all), NULL);
    }
    clients_bury(net);
    return net->client_count == 0 && listeners_drained(&net->listeners);
}

void net_destroy(struct net **netp) {
    struct net *net = *netp;
    if (net->started) {
        must(net->client_count == 0 && listeners_drained(&net->listeners));
        resp_parser_deinit(&net->parser);
        resp_arena_deinit(&net->arena);
        mem_free(net->requests);
        mem_free(net->ends);
        mem_free(net->runs);
        mem_free(net->by_id.clients);
        map_deinit(&net->proxies.by_name);
    }
    mem_free(net->bound.item);
    mem_free_sized(net, sizeof(*net));
    *netp = NULL;
}

bool net_has_work(const struct net *net) {
    return !list_empty(&net->input) || !list_empty(&net->dying) || !list_empty(&net->pushes) ||
           net->memory.unfinished;
}

uint64_t net_replica_output_max(const struct net *net) {
    return net->conf.output_limits.class[CONF_CLIENT_REPLICA].hard_bytes;
}

int net_tls_port(const struct net *net) {
    return net->conf.tls_port;
}

int net_port(const struct net *net) {
    return net->conf.port;
}

const struct listeners *net_listeners(const struct net *net) {
    return &net->listeners;
}

const bool *net_protected_mode(const struct net *net) {
    return &net->conf.protected_mode;
}

size_t net_client_count(const struct net *net) {
    return net->live_count;
}

/* --- clients behind sessions --- */

bool net_session_is_client(const struct session *s) {
    return s->ops == &client_session_ops;
}

char *net_session_addr(const struct session *s, char *out) {
    return client_addr(client_of(s), true, out);
}

void net_session_keepalive(struct session *s, unsigned idle_s) {
    client_of(s)->is_kept_alive = true;
    io_stream_keepalive(&client_of(s)->stream, idle_s);
}

size_t net_session_unsent(const struct session *s) {
    return client_output_bytes(client_of(s));
}

size_t net_session_memory(const struct session *s) {
    return client_bytes(client_of(s));
}

void net_session_lift_limits(struct session *s) {
    client_of(s)->state |= CLIENT_UNLIMITED;
}

const char *net_session_name(const struct session *s) {
    return client_name_text(client_names_shown(client_of(s))->name);
}

const char *net_session_library(const struct session *s) {
    return net_session_is_client(s) ? client_name_text(client_names_shown(client_of(s))->lib_name) : "";
}

void net_session_describe(const struct session *s, struct buf *out) {
    client_describe(client_of(s), out);
}

size_t net_clients_bytes(struct net *net) {
    net_memory_note_all(net);
    const size_t *sums = net->memory.sums;
    return sums[KIND_NORMAL] + sums[KIND_PUBSUB] + sums[KIND_PRIMARY];
}

size_t net_replicas_bytes(const struct net *net) {
    return net->memory.sums[KIND_REPLICA];
}

/* --- the module --- */

static void bind_commands(void *self, struct exec *exec) {
    exec_bind(exec, net_bindings, self);
}

const struct module net_module = {
    .options = net_register_options,
    .bind = bind_commands,
    .info = net_register_info,
    .reset_stats = net_reset_stats,
    .needs_ticks = net_needs_ticks,
    .step[STAGE_TICK] = net_tick,
};
