/* The replies of SENTINEL MASTER, REPLICAS and SENTINELS. Field names are Redis Sentinel's; client
 * libraries read `ip`, `port` and `flags`. Times are in milliseconds. */
#include "sentinel/commands/commands.h"
#include "sentinel/health/health.h"
#include <stdio.h>

struct fields {
    struct command_context *context;
    struct resp_writer *reply;
    struct resp_deferred head;
    size_t count;
};

static struct fields begin(struct command_context *ctx, struct resp_writer *reply) {
    return (struct fields){.context = ctx, .reply = reply, .head = resp_deferred(reply)};
}
static void end(struct fields *f) {
    resp_deferred_fill(f->reply, f->head, RESP_MAP, f->count);
}
static void text(struct fields *f, const char *name, const char *value) {
    resp_bulk_cstr(f->reply, name);
    resp_bulk_cstr(f->reply, value);
    f->count++;
}
static void number(struct fields *f, const char *name, int64_t value) {
    resp_bulk_cstr(f->reply, name);
    resp_bulk_int(f->reply, value);
    f->count++;
}
/* Milliseconds since `then_us`, or 0 if that time is unset. */
static int64_t age_ms(const struct command_context *ctx, int64_t then_us) {
    return then_us ? (watch_now_us(&ctx->monitored->watch) - then_us) / 1000 : 0;
}

static void server_flags(const struct command_context *ctx, const struct server *s, bool primary,
                         struct buf *out) {
    buf_append_str(out, primary ? "master" : "slave");
    if (s->id[0] && controller_is_sdown(ctx->controller, s->id)) buf_append_str(out, ",s_down");
    if (primary && controller_is_odown(ctx->controller, s->group->name)) buf_append_str(out, ",o_down");
    bool ping_fails = s->reply_us > s->ok_us; /* for example, a wrong password */
    if (!server_is_up(s) || ping_fails) buf_append_str(out, ",disconnected");
    if (primary && controller_in_failover(ctx->controller, s->group->name))
        buf_append_str(out, ",failover_in_progress");
}

static void common_fields(struct fields *f, const struct server *s, bool primary) {
    struct buf flags = {0};
    char host[IO_ADDR_TEXT_MAX];
    server_flags(f->context, s, primary, &flags);
    text(f, "ip", server_announced_host(s, host));
    number(f, "port", s->port);
    text(f, "runid", s->info.run_id);
    text(f, "flags", buf_cstr(&flags));
    number(f, "link-pending-commands", s->commands.count);
    number(f, "link-refcount", 1);
    number(f, "last-ping-sent", age_ms(f->context, s->asked_us));
    number(f, "last-ok-ping-reply", age_ms(f->context, s->ok_us));
    number(f, "last-ping-reply", age_ms(f->context, s->reply_us));
    if (s->id[0] && controller_is_sdown(f->context->controller, s->id))
        number(f, "s-down-time", age_ms(f->context, s->ok_us ? s->ok_us : s->since_us));
    number(f, "down-after-milliseconds", settings_down_after_ms(s->group));
    number(f, "info-refresh", age_ms(f->context, s->info_us));
    text(f, "role-reported",
         s->info.role == ROLE_UNKNOWN ? server_role_name(primary ? ROLE_PRIMARY : ROLE_REPLICA)
                                      : server_role_name(s->info.role));
    number(f, "role-reported-time", age_ms(f->context, s->info.role_us ? s->info.role_us : s->since_us));
    const char *condition = health_member_condition(s, controller_record(f->context->controller));
    if (condition) text(f, "condition", condition);
    buf_deinit(&flags);
}

/* Prefers the heartbeat's offset, which is more recent than INFO's. */
static int64_t offset_of(const struct server *s) {
    return (int64_t)(s->beat_us ? s->beat.offset : s->info.offset);
}

/* The primary that was last announced to clients. It lags behind the record while a promoted Redis server
 * has not yet executed REPLICAOF NO ONE. */
static const struct server *announced_primary(const struct command_context *ctx,
                                              const struct group_settings *g) {
    const struct server *s = monitored_find_at(ctx->monitored, g, g->host, g->port);
    return s && s->id[0] ? s : monitored_primary(ctx->monitored, g);
}

static bool is_replica(const struct command_context *ctx, const struct group_settings *g,
                       const struct server *s) {
    return s->id[0] && s->info.announced && s != announced_primary(ctx, g);
}

unsigned count_replicas(const struct command_context *ctx, const struct group_settings *g) {
    unsigned count = 0;
    LIST_FOR(at, next, (struct link *)(uintptr_t)&g->servers)
    count += is_replica(ctx, g, LIST_OWNER(at, struct server, group_link));
    return count;
}

void describe_primary(struct command_context *ctx, struct group_settings *g, struct resp_writer *reply) {
    const struct record_group *recorded = record_group(controller_record(ctx->controller), slice_of(g->name));
    const struct server *s = announced_primary(ctx, g);
    bool switches = s != monitored_primary(ctx->monitored, g);
    struct fields f = begin(ctx, reply);
    text(&f, "name", g->name);
    if (s) common_fields(&f, s, true);
    number(&f, "config-epoch", recorded ? (int64_t)recorded->epoch - switches : 0);
    number(&f, "num-slaves", count_replicas(ctx, g));
    number(&f, "num-other-sentinels", ctx->peers->count);
    number(&f, "quorum", g->quorum);
    number(&f, "failover-timeout", g->failover_timeout_ms);
    number(&f, "parallel-syncs", g->parallel_syncs);
    if (recorded) number(&f, "min-replicas-ack", recorded->acks);
    if (s) number(&f, "master-repl-offset", offset_of(s));
    if (s && server_rejects_login(s)) text(&f, "login-error", s->ping_error);
    if (s && s->beat_us) number(&f, "turn-milliseconds", s->beat.turn_ms);
    if (s && s->beat_us) text(&f, "guard-state", s->beat.state);
    end(&f);
}

static void describe_replica(struct command_context *ctx, const struct server *s, struct resp_writer *reply) {
    struct fields f = begin(ctx, reply);
    char name[LOOKUP_HOST_MAX + 8];
    snprintf(name, sizeof(name), "%s:%u", s->host, s->port);
    text(&f, "name", name);
    common_fields(&f, s, false);
    number(&f, "master-link-down-time", s->info.link_down_ms);
    text(&f, "master-link-status", s->info.link_up ? "ok" : "err");
    text(&f, "master-host", s->info.primary.host[0] ? s->info.primary.host : "?");
    number(&f, "master-port", s->info.primary.port);
    if (s->info.syncs) number(&f, "master-sync-in-progress", 1);
    number(&f, "slave-priority", s->info.priority);
    number(&f, "slave-repl-offset", offset_of(s));
    number(&f, "replica-announced", s->info.announced);
    end(&f);
}

void describe_replicas(struct command_context *ctx, const struct group_settings *g,
                       struct resp_writer *reply) {
    resp_array(reply, count_replicas(ctx, g));
    LIST_EACH(const struct server, s, &g->servers, group_link) {
        if (is_replica(ctx, g, s)) describe_replica(ctx, s, reply);
    }
}

static void describe_sentinel(struct command_context *ctx, const struct peer *p, struct resp_writer *reply) {
    struct fields f = begin(ctx, reply);
    int64_t now_us = io_now_us(ctx->io), heard_ms = p->heard_us ? (now_us - p->heard_us) / 1000 : 0;
    bool up = resp_client_is_up(&p->conn);
    text(&f, "name", p->id);
    text(&f, "ip", p->host);
    number(&f, "port", p->port);
    text(&f, "runid", p->id);
    text(&f, "flags",
         p->down ? up ? "s_down,sentinel" : "s_down,sentinel,disconnected"
         : up    ? "sentinel"
                 : "sentinel,disconnected");
    number(&f, "link-pending-commands", p->conn.count);
    number(&f, "link-refcount", 1);
    number(&f, "last-ping-sent", p->asked_us ? (now_us - p->asked_us) / 1000 : 0);
    number(&f, "last-ok-ping-reply", heard_ms);
    number(&f, "last-ping-reply", heard_ms);
    number(&f, "last-hello-message", heard_ms);
    text(&f, "voted-leader", "?");
    number(&f, "voted-leader-epoch", 0);
    end(&f);
}

void describe_sentinels(struct command_context *ctx, struct resp_writer *reply) {
    resp_array(reply, ctx->peers->count);
    LIST_EACH(const struct peer, p, &ctx->peers->all, link) {
        if (p->id[0] && !p->leaving) describe_sentinel(ctx, p, reply);
    }
}
