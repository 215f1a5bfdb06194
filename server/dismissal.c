/* Which connections a change of role closes:
 *
 *                                              promotion    demotion in       demotion without
 *                                                           cluster mode      cluster mode
 *      an application's                        closed       closed            closed
 *      one that only listens                                closed            closed
 *      a proxy's that listens, unordered                                      closed
 *      a tool's with a long operation                                         closed
 *      a proxy's other ones, and a peer's
 *      a tool's that stops servers
 *
 * A sentinel that lags can send a library back to the former primary, where it might stay for good. So that
 * server later closes connections once more: those that a promotion would close, if they name a library.
 *
 * With several shards nothing is closed, because all direct clients follow MOVED. */
#include "server/dismissal.h"
#include "commands/command_ids.h"
#include "common/protocol/libraries.h"
#include "server/cluster/cluster.h"
#include "server/cluster/only_shard.h"
#include "server/coordination/transfer/operation_locks.h"
#include "server/durability/commit_gate.h"
#include "server/keyspace/request/proxy_session.h"
#include "server/net/net.h"
#include "server/pubsub/pubsub.h"
#include "server/repl/repl.h"

#define REPEAT_US 10000000 /* about when Redis Sentinel disconnects the clients of a former primary */

/* During its handshake, a sentinel, proxy or replica may not have its flag yet. */
static bool is_peer(const struct session *s) {
    return s->flags & (SESSION_REPLICA | SESSION_PEER) || s->replica || s->last_command->parent == CMD_GUARD;
}

static bool stops_processes(const struct session *s) {
    return strcmp(net_session_library(s), LIBRARY_OF_STOPS) == 0;
}

static bool listens(const struct session *s) {
    return s->flags & (SESSION_SUBSCRIBED | SESSION_MONITOR);
}

static bool only_listens(const struct session *s) {
    return listens(s) && s->reply.proto == 2;
}

static bool must_leave(const struct dismissal_parts *p, const struct session *s, bool is_demotion) {
    if (s->last_command == NULL || is_peer(s)) return false; /* a new client has not been told the old role */
    if (stops_processes(s)) return false;
    if (pubsub_is_ordered_downlink(p->pubsub, s)) return false; /* it is told of the new role */
    if (is_demotion && !cluster_enabled(p->cluster)) return listens(s) || !(s->flags & SESSION_PROXY);
    if (proxy_session_is(s) || operation_locks_has(p->locks, s)) return false;
    return is_demotion || !only_listens(s);
}

static void visit(void *parts, struct session *s) {
    const struct dismissal_parts *p = parts;
    if (must_leave(p, s, repl_is_replica(p->repl))) net_session_dismiss(s);
}

static void visit_again(void *parts, struct session *s) {
    if (net_session_library(s)[0] && must_leave(parts, s, false)) net_session_dismiss(s);
}

static void on_repeat(struct io_timer *timer) {
    struct dismissal_parts *p = &LIST_OWNER(timer, struct dismissal, repeat)->parts;
    if (repl_is_replica(p->repl) && cluster_serves_sentinel_mode(p->cluster))
        net_each_session(p->net, visit_again, p);
}

void dismissal_init(struct dismissal *d, const struct dismissal_parts *parts) {
    d->parts = *parts;
    io_timer_init(&d->repeat, on_repeat);
}

void dismissal_deinit(struct dismissal *d) {
    if (d->parts.io) io_timer_cancel(d->parts.io, &d->repeat);
}

void dismissal_run(struct dismissal *d) {
    struct dismissal_parts *p = &d->parts;
    if (!cluster_serves_sentinel_mode(p->cluster)) return;
    net_each_session(p->net, visit, p);
    if (repl_is_replica(p->repl)) io_timer_set(p->io, &d->repeat, io_now_us(p->io) + REPEAT_US);
}

static void visit_waiting(void *gate, struct session *s) {
    bool waits = s->wait || s->durability_wait || listens(s) || !commit_gate_open(gate, s);
    if (!waits || (s->last_command && (is_peer(s) || stops_processes(s))) || proxy_session_is(s)) return;
    session_close(s, false);
}

void dismissal_of_waiting(struct dismissal *d, struct commit_gate *gate) {
    net_each_session(d->parts.net, visit_waiting, gate);
}

static void visit_after_mode_change(void *cluster, struct session *s) {
    if (cluster_client_detects_mode(cluster, s) && !only_listens(s)) net_session_dismiss(s);
}

void dismissal_after_mode_change(struct net *net, struct cluster *cluster) {
    net_each_session(net, visit_after_mode_change, cluster);
}
