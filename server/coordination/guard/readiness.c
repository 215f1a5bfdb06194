/* What a managed server tells clients and monitors when it cannot serve them as the primary.
 *
 * - PING fails while data commands fail or have been held for long, so that readiness probes see it.
 * - But a server that waits for its sentinels fails PING only while their decision is to be expected. A
 *   program that waits for PONG then finds the data, and a script that waits for PONG before it starts the
 *   sentinels, or another member that they wait for, goes on in the end.
 * - After such a PONG, it holds data commands for a while instead of refusing them, so that the program still
 *   finds the data if the sentinels start late.
 * - CLUSTER NODES, SHARDS and INFO, and INFO's guard_serving, report the same.
 * - A demoted primary disconnects its clients, but not the proxy, which could not tell whether its writes in
 *   flight had run. A replica instead refuses a proxy's data commands unless the connection has sent
 * READONLY. */
#include "commands/command_ids.h"
#include "server/cluster/only_shard.h"
#include "server/coordination/guard/guard_int.h"
#include "server/exec/hold.h"

#define LONG_HOLD_US 3000000  /* longer than a failover, during which clients only wait */
#define CONTACT_US   5000000  /* for a sentinel that starts at about the same time */
#define DECISION_US  20000000 /* enough for a rebuild of the register */
#define PATIENCE_US  60000000 /* from the first PONG, for sentinels that start late, and their decision */

static bool has_waited_in_vain(const struct guard *g) {
    return g->waiting_since_us &&
           io_now_us(g->parts.io) - g->waiting_since_us >= (g->expects_decision ? DECISION_US : CONTACT_US);
}

/* A late sentinel must not make PING fail again, because the start scripts of the other sentinels may not
 * have seen PONG yet. */
void readiness_note_sentinel(struct guard *g) {
    if (!has_waited_in_vain(g)) g->expects_decision = true;
}

void readiness_extend_wait(struct guard *g) {
    if (g->waiting_since_us && !has_waited_in_vain(g)) readiness_begin_wait(g);
}

static bool says_pong(const struct guard *g) {
    bool catches_up = g->parts.repl->uplink.state >= UPLINK_PSYNC;
    return has_waited_in_vain(g) && !catches_up;
}

/* A proxy gets no PONG, because it would take the server for a replica that can serve reads. */
bool readiness_allows_while_waiting(const struct guard *g, const struct call *call) {
    if (call->spec->id != CMD_PING) return call->command_flags & COMMAND_LOADING;
    if (call->session->flags & SESSION_SUBSCRIBED) return true;
    return !(call->session->flags & SESSION_PROXY) && says_pong(g);
}

static bool is_waiting(const struct guard *g) {
    return g->state == GUARD_FENCED_REPLICA || stale_data_awaits_first_record(g);
}

static bool may_hold_after_pong(void *owner) {
    const struct guard *g = owner;
    return is_waiting(g) &&
           (g->first_pong_us == 0 || io_now_us(g->parts.io) - g->first_pong_us < PATIENCE_US);
}

/* Proxies and other members have their own ways to wait, and share their connections. */
static struct exec_verdict hold_after_pong(void *owner, struct call *call) {
    struct guard *g = owner;
    if (call->session->flags & (SESSION_PROXY | SESSION_PEER | SESSION_INTERNAL)) return EXEC_PASS;
    if (call_is_never_held(call) || (call->flags & CALL_AGAIN)) return EXEC_PASS;
    if (g->first_pong_us && call->spec->acl & ACL_SCRIPTING && !(call->command_flags & COMMAND_LOADING))
        return EXEC_HOLD;
    if (g->first_pong_us) return exec_hold_data_access(owner, call);
    if (call->spec->id == CMD_PING && says_pong(g)) g->first_pong_us = io_now_us(g->parts.io);
    return EXEC_PASS;
}

/* The hook is added late, so that it costs nothing on a server without sentinels. */
void readiness_begin_wait(struct guard *g) {
    g->waiting_since_us = io_now_us(g->parts.io);
    g->expects_decision = BOARD_GET(g->heartbeat.board.watchers) > 0;
    if (!is_waiting(g) || g->has_pong_hook) return;
    g->has_pong_hook = true;
    exec_add_hook(g->parts.exec,
                  &(struct exec_hook){HOOK_AWAITED_ROLE, g, may_hold_after_pong, .admit = hold_after_pong});
}

void readiness_update(struct guard *g) {
    int64_t now_us = io_now_us(g->parts.io);
    if (!is_waiting(g)) g->first_pong_us = 0;
    if (likely(!guard_state_holds_commands(g->state)))
        g->holding_since_us = 0;
    else if (g->holding_since_us == 0)
        g->holding_since_us = now_us;
    bool held_long = g->holding_since_us && now_us - g->holding_since_us >= LONG_HOLD_US;
    g->unavailable = held_long || g->state == GUARD_FENCED_REPLICA;
    cluster_set_unavailable(g->parts.cluster, g->unavailable);
    bool is_replica = g->state == GUARD_JOINING || g->state == GUARD_FOLLOWING;
    cluster_set_readable(g->parts.cluster, is_replica && !g->replaced_us && !io_timer_is_set(&g->dismissal));
    cluster_set_dismissed(g->parts.cluster, io_timer_is_set(&g->dismissal) ? g->first_replica_session : 0);
}

static bool is_active(void *owner) {
    const struct guard *g = owner;
    return guard_state_is_managed(g->state) && (g->unavailable || repl_is_replica(g->parts.repl));
}

/* Sentinels of every release, and Redis's, take MASTERDOWN for a sign of life. */
static const char *check_ping(const struct guard *g, const struct call *call) {
    bool probes = !(call->session->flags & (SESSION_SUBSCRIBED | SESSION_MULTI | SESSION_REPLICA));
    if (!probes || !g->unavailable || !guard_state_holds_commands(g->state)) return NULL;
    return "MASTERDOWN this server holds all commands until its sentinels or replicas confirm its role";
}

static struct exec_verdict check(void *owner, struct call *call) {
    const struct guard *g = owner;
    if (call->spec->id == CMD_PING) return exec_refusal(check_ping(g, call));
    bool for_primary = (call->session->flags & (SESSION_PROXY | SESSION_READONLY)) == SESSION_PROXY;
    if (likely(!for_primary) || !repl_is_replica(g->parts.repl) || cluster_enabled(g->parts.cluster))
        return EXEC_PASS;
    bool uses_data = call->command_flags & (COMMAND_READONLY | COMMAND_WRITE | COMMAND_MAY_REPLICATE);
    if (!uses_data || (call->spec->flags & COMMAND_PUBSUB) || (call->flags & CALL_AGAIN)) return EXEC_PASS;
    return exec_refusal("READONLY this server is not the primary");
}

void readiness_add_gate(struct guard *g) {
    exec_add_hook(g->parts.exec, &(struct exec_hook){HOOK_READINESS, g, is_active, .admit = check});
}
