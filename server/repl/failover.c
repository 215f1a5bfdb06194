/* FAILOVER, as in Redis.
 *
 *      FAILOVER ─► WAITING: writes are paused until the target has the whole stream, or the timeout passes
 *               ─► IN_PROGRESS: this server replicates from the target and sends it PSYNC … FAILOVER
 *                     ├─ accepted: the roles are exchanged
 *                     └─ rejected: this server is the primary again
 *
 * On a managed server only the sentinels may change the primary, so the request is forwarded to them. */
#include "server/repl/failover.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include <stdio.h>

const char *failover_state_name(enum failover_state state) {
    switch (state) {
    case FAILOVER_NONE: return "no-failover";
    case FAILOVER_WAITING: return "waiting-for-sync";
    case FAILOVER_IN_PROGRESS: return "failover-in-progress";
    }
    return "";
}

static void end(struct failover *f) {
    failover_deinit(f);
    f->state = FAILOVER_NONE;
    exec_unpause(f->parts.exec);
}

void failover_deinit(struct failover *f) {
    mem_free(f->host);
    f->host = NULL;
}

void failover_abort(struct failover *f, const char *why) {
    if (f->state == FAILOVER_NONE) return;
    log_notice(f->parts.log, "Aborting failover: %s", why);
    bool demoted = f->state == FAILOVER_IN_PROGRESS;
    if (demoted) f->parts.follow(f->parts.owner, NULL, 0);
    end(f);
}

static bool is_at(const struct failover *f, const struct replica *replica, const char *host, int port) {
    char text[IO_ADDR_TEXT_MAX];
    return replica->port == port && strcmp(replica_host(f->parts.replicas, replica, text), host) == 0;
}

static struct replica *find(struct failover *f, const char *host, int port) {
    LIST_EACH(struct replica, replica, &f->parts.replicas->all, link) {
        if (replica_is_server(replica) && is_at(f, replica, host, port)) return replica;
    }
    return NULL;
}

static void hand_over(struct failover *f, const char *host, int port) {
    log_notice(f->parts.log, "Failover target is synced, failing over.");
    f->state = FAILOVER_IN_PROGRESS;
    f->parts.follow(f->parts.owner, host, port);
    f->parts.uplink->failover_requested = true;
}

static void wait_for_target(struct failover *f) {
    char host[IO_ADDR_TEXT_MAX];
    if (f->until_ms && f->parts.keyspace->now_ms >= f->until_ms) {
        if (f->forced) {
            log_notice(f->parts.log, "Failover to %s:%d time out exceeded, failing over.", f->host, f->port);
            snprintf(host, sizeof(host), "%s", f->host);
            hand_over(f, host, f->port);
        } else {
            failover_abort(f, "Replica never caught up before timeout");
        }
        return;
    }
    LIST_EACH(const struct replica, replica, &f->parts.replicas->all, link) {
        if (!replica_is_online_server(replica) || replica->acked != f->parts.stream->applied) continue;
        if (f->host && !is_at(f, replica, f->host, f->port)) continue;
        replica_host(f->parts.replicas, replica, host);
        hand_over(f, host, replica->port);
        return;
    }
    replicas_request_acks(f->parts.replicas);
}

void failover_turn(struct failover *f) {
    if (f->state == FAILOVER_WAITING) {
        wait_for_target(f);
    } else if (f->parts.uplink->failover_rejected) {
        failover_abort(f, "Failover target rejected psync request");
    } else if (f->parts.uplink->state == UPLINK_UP || f->parts.uplink->state == UPLINK_LOADING) {
        f->parts.uplink->failover_requested = false;
        log_notice(f->parts.log, "Failover finished: this server is a replica now");
        end(f);
    }
}

/* --- the command --- */

struct request {
    const struct slice *host;
    int64_t port, timeout_ms;
    bool abort, force;
};

/* FAILOVER [TO host port [FORCE]] [ABORT] [TIMEOUT ms] */
static bool parse(struct call *call, struct request *q) {
    for (int i = 1; i < call->argc; i++) {
        int left = call->argc - i - 1;
        if (slice_is(call->argv[i], "timeout") && left >= 1 && q->timeout_ms == 0) {
            if (!call_int64(call, ++i, &q->timeout_ms)) return false;
            if (q->timeout_ms <= 0) return call_fail(call, "ERR FAILOVER timeout must be greater than 0");
        } else if (slice_is(call->argv[i], "to") && left >= 2 && q->host == NULL) {
            q->host = &call->argv[i + 1];
            if (!call_int64(call, i + 2, &q->port)) return false;
            i += 2;
        } else if (slice_is(call->argv[i], "abort") && call->argc == 2) {
            q->abort = true;
        } else if (slice_is(call->argv[i], "force")) {
            q->force = true;
        } else {
            return call_fail(call, ERR_SYNTAX);
        }
    }
    return true;
}

static const char *check_request(struct failover *f, const struct request *q, const char *host) {
    if (f->state != FAILOVER_NONE) return "ERR FAILOVER already in progress.";
    if (f->parts.keyspace->follows) return "ERR FAILOVER is not valid when server is a replica.";
    if (replicas_count_servers(f->parts.replicas) == 0) return "ERR FAILOVER requires connected replicas.";
    if (q->force && (q->timeout_ms == 0 || q->host == NULL))
        return "ERR FAILOVER with force option requires both a timeout and target HOST and IP.";
    if (q->host == NULL) return NULL;
    const struct replica *target = find(f, host, (int)q->port);
    if (target == NULL) return "ERR FAILOVER target HOST and PORT is not a replica.";
    if (target->state != REPLICA_ONLINE) return "ERR FAILOVER target replica is not online.";
    return NULL;
}

/* Forwards the request to the sentinels. They wait for the replica themselves, so TIMEOUT is ignored. */
static void forward_to_sentinels(struct call *call, const struct request *q, const char *host) {
    const struct repl_membership *membership = ((struct failover *)call->module)->parts.membership;
    if (membership->handover_would_end && !q->abort && !q->force) {
        resp_errorf(call->reply,
                    "CONFLICT %s is running, and a handover would end it. Wait for its end, or add FORCE",
                    membership->handover_would_end);
        return;
    }
    const char *error =
        q->abort ? membership->cancel_handover(membership->owner)
                 : membership->request_handover(membership->owner, q->host ? host : NULL, (int)q->port);
    if (error)
        resp_error(call->reply, error);
    else
        resp_ok(call->reply);
}

static void cmd_failover(struct call *call) {
    struct failover *f = call->module;
    struct request q = {0};
    char host[IO_ADDR_TEXT_MAX] = "";
    if (repl_is_managed(f->parts.membership)) {
        if (!parse(call, &q)) return;
        if (q.host) snprintf(host, sizeof(host), "%.*s", (int)q.host->len, q.host->ptr);
        forward_to_sentinels(call, &q, host);
        return;
    }
    if (f->parts.clustered) {
        resp_error(call->reply, "ERR FAILOVER not allowed in cluster mode.");
        return;
    }
    if (!parse(call, &q)) return;
    if (q.abort) {
        if (f->state == FAILOVER_NONE) {
            resp_error(call->reply, "ERR No failover in progress.");
            return;
        }
        failover_abort(f, "Failover manually aborted");
        resp_ok(call->reply);
        return;
    }
    if (q.host) snprintf(host, sizeof(host), "%.*s", (int)q.host->len, q.host->ptr);
    const char *error = check_request(f, &q, host);
    if (error) {
        resp_error(call->reply, error);
        return;
    }
    log_notice(f->parts.log, "FAILOVER requested to %s.", q.host ? host : "any replica");
    f->state = FAILOVER_WAITING;
    f->host = q.host ? mem_strdup(host) : NULL;
    f->port = (int)q.port;
    f->forced = q.force;
    f->until_ms = q.timeout_ms ? call->now_ms + q.timeout_ms : 0;
    exec_pause(f->parts.exec, false, INT64_MAX);
    resp_ok(call->reply);
}

const struct command_binding failover_bindings[] = {{CMD_FAILOVER, cmd_failover}, COMMAND_BINDINGS_END};
