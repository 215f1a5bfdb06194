/* A transaction runs on one server. So besides commands with keys it may hold those that any server answers
 * alike, those whose reply the proxy replaces (amendments.h), and, if there is only one shard, those for the
 * whole data set. A coordinator of several shards can also search for keys and run queries. Changes of
 * indexes and functions, and commands for the connection, run before or after the transaction (phases.h). */
#include "proxy/commands/enqueue.h"
#include "commands/command_ids.h"
#include "common/commands/databases.h"
#include "common/commands/key_search.h"
#include "proxy/commands/fanout/gather.h"
#include "proxy/commands/fanout/publish.h"
#include "proxy/commands/fanout/series.h"
#include "proxy/commands/local/himport_command.h"
#include "proxy/commands/local/local.h"
#include "proxy/commands/search/route.h"
#include "proxy/commands/stats/info.h"
#include "proxy/features/pubsub/subscriptions.h"
#include "proxy/features/transactions/transaction.h"
#include "proxy/ordering/scripts.h"
#include "proxy/users/access.h"

static bool is_routed_by_keys(const struct command_spec *spec) {
    return spec->route == ROUTE_ONE_SLOT || spec->route == ROUTE_SPLIT ||
           (spec->route == ROUTE_PRIVATE && spec->route_kind != ROUTE_KIND_SUBSCRIPTION &&
            spec->route_kind != ROUTE_KIND_MONITOR);
}

static bool runs_anywhere(unsigned id, const struct slice *argv) {
    return id == CMD_PING || id == CMD_ECHO || id == CMD_TIME || id == CMD_JSON_DEBUG_HELP ||
           id == CMD_HIMPORT_HELP || (id == CMD_DEBUG && slice_is(argv[1], "sleep"));
}

static bool needs_only_shard(unsigned id) {
    switch (id) {
    case CMD_KEYS:
    case CMD_DBSIZE:
    case CMD_RANDOMKEY:
    case CMD_FLUSHALL:
    case CMD_FLUSHDB:
    case CMD_SWAPDB:
    case CMD_SCRIPT_LOAD:
    case CMD_SCRIPT_EXISTS:
    case CMD_SCRIPT_FLUSH: return true;
    default: return false;
    }
}

static void refuse(struct client *c, const struct command_spec *spec, const char *advice) {
    transaction_spoil(c);
    resp_errorf(client_reply_begin(c), "ERR '%s' inside MULTI is not possible through the proxy%s",
                spec->name, advice);
    client_reply_end(c);
}

static void enqueue_for_only_shard(struct client *c, const struct command_spec *spec, struct slice text) {
    if (topology_shards(c->servers->map) != 1) {
        refuse(c, spec, " with several shards. Send it outside the transaction");
        return;
    }
    transaction_need_only_shard(c, command_searches_keys(spec) && c->servers->map->can_migrate);
    transaction_queue(c, spec, text, (struct places){PLACE_NONE, false});
}

static bool on_function_replies(struct gather *g) {
    struct merge merge = {.spec = amendments_spec(g->owner), .parts = g->parts, .part_count = g->part_count};
    merge_replies(&merge, &g->whole->reply);
    amendments_continue(g->owner);
    return false;
}

static void function_in_exec(struct amendments *a, struct request *whole, const struct slice *argv,
                             int argc) {
    gather_all_as(whole, amendments_spec(a), argv, argc, on_function_replies, a);
}

/* How the proxy runs a command for all shards beside a transaction. NULL: it does not. */
static amendment_handler *handler_of(const struct command_spec *spec) {
    if (spec->route != ROUTE_ALL_SHARDS || spec->flags & COMMAND_ADMIN) return NULL;
    if (search_route_applies(spec)) return search_route_in_exec;
    if (spec->route_kind == ROUTE_KIND_SERIES) return series_run;
    return spec->parent == CMD_FUNCTION ? function_in_exec : NULL;
}

static enum queued_kind kind_of(const struct client *c, const struct command_spec *spec,
                                const struct slice *argv, int argc) {
    if (command_queries_index(spec)) return c->servers->map->can_migrate ? QUEUED_QUERY : QUEUED_PROXY_QUERY;
    bool has_option = argc > 2 && argv[2].len; /* DD or KEEPDOCS */
    if (spec->id == CMD_FT_DROPINDEX) return has_option ? QUEUED_DELETION : QUEUED_DROP;
    if (spec->id == CMD_FT_DROP) return has_option ? QUEUED_DEFINITION : QUEUED_DELETION;
    return QUEUED_DEFINITION;
}

static void run_for_connection(struct amendments *a, struct request *whole, const struct slice *argv,
                               int argc) {
    struct client *c = whole->client;
    const struct command_spec *spec = c->last_command = amendments_spec(a);
    const struct request *last = c->last;
    /* The user's rights may have changed since the command was queued. */
    const char *error = c->flags & CLIENT_RESTRICTED ? access_refusal(c, spec, argv, argc, true) : NULL;
    if (error)
        client_reply_error(c, error);
    else
        (spec->route == ROUTE_LOCAL ? local_run : subscriptions_run)(c, spec, argv, argc);
    amendments_await_reply(a, last);
}

/* Only a pinned database gives its keys other slots, so the later commands are routed as without SELECT. */
static void enqueue_select(struct client *c, const struct command_spec *spec, const struct slice *argv,
                           int argc, struct slice text) {
    int db = command_database_number(argv[1]);
    if (db < 0 || db >= c->thread->conf->databases)
        transaction_queue_amended(c, spec, text, QUEUED_LOCAL, run_for_connection); /* for its error */
    else if (command_crossed_pin(&c->servers->map->pins, c->db, spec, argv, argc, true))
        refuse(c, spec, " into or out of a pinned database. Send it before the transaction");
    else
        transaction_queue_select(c, spec, text, db);
}

static enum queued_kind kind_for_connection(const struct command_spec *spec) {
    switch (spec->id) {
    case CMD_SUBSCRIBE:
    case CMD_PSUBSCRIBE:
    case CMD_SSUBSCRIBE: return QUEUED_SUBSCRIPTION;
    case CMD_HELLO:
    case CMD_CLIENT_TRACKING:
    case CMD_CLIENT_CACHING: return QUEUED_SETTING;
    default: return spec->route == ROUTE_LOCAL ? QUEUED_LOCAL : QUEUED_SETTING;
    }
}

static bool is_for_connection(const struct command_spec *spec) {
    if (spec->flags & COMMAND_NO_MULTI) return false;
    return spec->route == ROUTE_LOCAL ||
           (spec->route == ROUTE_PRIVATE && spec->route_kind == ROUTE_KIND_SUBSCRIPTION);
}

void enqueue(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc,
             struct slice text, struct places places) {
    if (likely(is_routed_by_keys(spec)) || runs_anywhere(spec->id, argv)) {
        transaction_queue(c, spec, text, places);
    } else if (spec->id == CMD_SELECT) {
        enqueue_select(c, spec, argv, argc, text);
    } else if (spec->id == CMD_CLIENT_REPLY) {
        transaction_queue_amended(c, spec, text, QUEUED_LOCAL, amendments_set_reply_mode);
    } else if (spec->parent == CMD_HIMPORT) {
        himport_command_queue(c, &(struct command_words){spec, argv, argc, c->db}, text);
    } else if (spec->id == CMD_INFO && !(argc > 1 && slice_is(argv[1], "shard"))) {
        transaction_queue_amended(c, spec, text, QUEUED_ORDINARY, proxy_info_in_exec);
    } else if (is_for_connection(spec)) {
        transaction_queue_amended(c, spec, text, kind_for_connection(spec), run_for_connection);
    } else if (spec->parent == CMD_PUBSUB && spec->route == ROUTE_ALL_SHARDS) {
        transaction_queue_amended(c, spec, text, QUEUED_ORDINARY, publish_query);
    } else if ((spec->id == CMD_SCRIPT_LOAD || spec->id == CMD_SCRIPT_EXISTS) &&
               scripts_are_shared(c->servers)) {
        transaction_queue(c, spec, text, places);
    } else if (handler_of(spec) && topology_shards(c->servers->map) > 1) {
        transaction_queue_amended(c, spec, text, kind_of(c, spec, argv, argc), handler_of(spec));
    } else if (command_searches_keys(spec) && c->servers->map->can_migrate &&
               (topology_shards(c->servers->map) > 1 || spec->route_kind == ROUTE_KIND_CURSOR)) {
        transaction_queue(c, spec, text, (struct places){PLACE_CROSS, true});
    } else if (needs_only_shard(spec->id) || handler_of(spec)) {
        enqueue_for_only_shard(c, spec, text);
    } else {
        refuse(c, spec, "");
    }
}
