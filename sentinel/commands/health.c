/* SENTINEL HEALTH and SENTINEL CKQUORUM. Both answer from fresh evidence:
 *
 *      command ─► probe the voters and the servers ─► all have answered, or WAIT_US passed ─► checks ─► reply */
#include "sentinel/health/health.h"
#include "common/base/mem.h"
#include "common/sites/standby.h"
#include "sentinel/commands/commands.h"
#include "sentinel/control/controller.h"
#include <stdio.h>

#define WAIT_US 1000000

/* A blocked client. It may leave, and its group may be removed, so both are held by name. */
struct health_request {
    struct link link;
    uint64_t client;
    int64_t since_us;
    char group[GROUP_NAME_MAX + 1]; /* of CKQUORUM; "": this is SENTINEL HEALTH */
};

static bool concerns(const struct health_request *request, const struct server *s) {
    return request->group[0] == '\0' || strcmp(request->group, s->group->name) == 0;
}

static void begin(struct call *call, const char *group) {
    struct command_context *ctx = call->owner;
    struct health_request *request = mem_zalloc(sizeof(*request));
    request->client = call->client->id;
    request->since_us = watch_now_us(&ctx->monitored->watch);
    snprintf(request->group, sizeof(request->group), "%s", group);
    list_init(&request->link);
    list_append(&ctx->health_requests, &request->link);
    client_block(call->client);
    controller_probe(ctx->controller, true, request->since_us);
    LIST_EACH(struct server, s, &ctx->monitored->servers, link) {
        if (concerns(request, s)) server_probe(s);
    }
}

void health_command(struct call *call) {
    begin(call, "");
}

void health_ckquorum(struct call *call) {
    const struct group_settings *g =
        settings_find(((struct command_context *)call->owner)->settings, call->argv[2]);
    if (g)
        begin(call, g->name);
    else
        resp_error(call->reply, "ERR No such master with that name");
}

/* The texts about the sentinels are Redis Sentinel's. */
static void reply_ckquorum(const struct health *h, const struct group_settings *g,
                           struct resp_writer *reply) {
    struct findings found = {0};
    struct buf text = {0};
    unsigned usable = health_usable_voters(h);
    bool quorum = usable >= standby_limit_quorum(h->record, g->quorum),
         majority = usable > h->record->sentinel_count / 2;
    health_check_group(h, g, &found);
    const struct finding *obstacle = findings_first(&found, FINDING_NOT_SERVING);
    if (obstacle == NULL) obstacle = findings_first(&found, FINDING_NO_FAILOVER);
    bool ok = quorum && majority && obstacle == NULL;
    buf_printf(&text, "%s %u usable Sentinels. ", ok ? "OK" : "NOQUORUM", usable);
    if (ok) buf_append_str(&text, "Quorum and failover authorization can be reached");
    if (!quorum)
        buf_append_str(&text, "Not enough available Sentinels to reach the specified quorum for this master");
    if (!quorum && !majority) buf_append_str(&text, ". ");
    if (!majority)
        buf_append_str(&text,
                       "Not enough available Sentinels to reach the majority and authorize a failover");
    if (quorum && majority && obstacle) buf_printf(&text, "%s %s", obstacle->text, obstacle->fix);
    if (ok)
        resp_simple(reply, buf_cstr(&text));
    else
        resp_error(reply, buf_cstr(&text));
    buf_deinit(&text);
    findings_deinit(&found);
}

static void reply(const struct health *h, const struct health_request *request, struct resp_writer *w) {
    const struct group_settings *g = settings_find(h->monitored->settings, slice_of(request->group));
    struct findings found = {0};
    if (request->group[0] == '\0') {
        health_check_all(h, &found);
        findings_write(&found, w);
        findings_deinit(&found);
    } else if (g) {
        reply_ckquorum(h, g, w);
    } else {
        resp_error(w, "ERR No such master with that name");
    }
}

static bool awaits_servers(const struct command_context *ctx, const struct health_request *request) {
    LIST_EACH(const struct server, s, &ctx->monitored->servers, link) {
        if (concerns(request, s) && server_is_probing(s) && !controller_is_sdown(ctx->controller, s->id))
            return true;
    }
    return false;
}

static void request_free(struct health_request *request) {
    list_remove(&request->link);
    mem_free_sized(request, sizeof(*request));
}

void health_requests_tick(struct command_context *ctx) {
    LIST_EACH(struct health_request, request, &ctx->health_requests, link) {
        struct health h = health_of(ctx->monitored, ctx->peers);
        struct client *c = clients_find(ctx->clients, request->client);
        h.since_us = request->since_us;
        if (c && h.now_us - h.since_us < WAIT_US &&
            (health_awaits_voters(&h) || awaits_servers(ctx, request)))
            continue;
        if (c) reply(&h, request, &c->out.writer);
        request_free(request);
        if (c) client_unblock(c);
    }
}

void health_requests_deinit(struct command_context *ctx) {
    LIST_FOR(at, next, &ctx->health_requests)
    request_free(LIST_OWNER(at, struct health_request, link));
}
