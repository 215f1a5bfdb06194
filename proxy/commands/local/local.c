/* What concerns the connection is the proxy's: who the client is, its database and protocol. So is what
 * describes commands, which is the same declaration that the servers read. */
#include "proxy/commands/local/local.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/version.h"
#include "common/commands/builtin_modules.h"
#include "common/commands/describe.h"
#include "common/connection/client_args.h"
#include "common/connection/fieldsets.h"
#include "proxy/clients/monitor.h"
#include "proxy/commands/local/acl_command.h"
#include "proxy/commands/local/client_command.h"
#include "proxy/commands/local/himport_command.h"
#include "proxy/commands/local/login.h"
#include "proxy/commands/local/restart_command.h"
#include "proxy/commands/local/tracking_command.h"
#include "proxy/commands/snapshot/sync_command.h"
#include "proxy/commands/stats/heat.h"
#include "proxy/commands/stats/info.h"
#include "proxy/commands/stats/process_info.h"
#include "proxy/features/pubsub/subscriptions.h"
#include "proxy/features/tracking/tracking.h"
#include "proxy/features/transactions/transaction.h"
#include "proxy/regional/regional.h"
#include "proxy/users/access.h"

typedef void local_handler(struct local_call *call);

/* --- connection --- */

static void local_ping(struct local_call *call) {
    if (call->argc > 2)
        resp_error(call->reply, "ERR wrong number of arguments for 'ping' command");
    else if (subscriptions_bind(call->client)) {
        resp_array(call->reply, 2);
        resp_bulk_cstr(call->reply, "pong");
        resp_bulk_slice(call->reply, call->argc > 1 ? call->argv[1] : SLICE(""));
    } else if (unlikely(call->client->servers->unavailable) &&
               !regional_serves_offline(call->client->clients))
        resp_error(call->reply,
                   "CLUSTERDOWN the proxy reaches no primary that serves clients; run 'torc-ctl check'");
    else if (call->argc == 1)
        resp_simple(call->reply, "PONG");
    else
        resp_bulk_slice(call->reply, call->argv[1]);
}

static void local_echo(struct local_call *call) {
    resp_bulk_slice(call->reply, call->argv[1]);
}

static void local_quit(struct local_call *call) {
    resp_ok(call->reply);
    client_close(call->client, true);
}

static void local_select(struct local_call *call) {
    int64_t db;
    if (!num_parse_int64(call->argv[1].ptr, call->argv[1].len, &db)) {
        resp_error(call->reply, "ERR value is not an integer or out of range");
    } else if (db != (int32_t)db) {
        resp_error(call->reply, "ERR value is out of range, value must between -2147483648 and 2147483647");
    } else if (db < 0 || db >= call->client->thread->conf->databases) {
        resp_error(call->reply, "ERR DB index is out of range");
    } else {
        call->client->db = (int)db;
        resp_ok(call->reply);
    }
}

static void local_reset(struct local_call *call) {
    struct client *c = call->client;
    transaction_drop(c);
    subscriptions_reset(c);
    tracking_drop(c);
    fieldsets_destroy(&c->fieldsets);
    c->db = 0;
    c->flags &= ~(uint32_t)(CLIENT_READONLY | CLIENT_READWRITE);
    access_reset_client(c);
    c->flags &= ~(uint32_t)(CLIENT_MUTE | CLIENT_SKIPS | CLIENT_NO_EVICT | CLIENT_NO_TOUCH);
    c->conns_id = 0;
    monitor_leave(c);
    client_name_set(&c->names, SLICE(""));
    resp_simple(call->reply, "RESET");
}

static void local_readonly(struct local_call *call) {
    call->client->flags = (call->client->flags & ~(uint32_t)CLIENT_READWRITE) | CLIENT_READONLY;
    resp_ok(call->reply);
}
static void local_readwrite(struct local_call *call) {
    call->client->flags = (call->client->flags & ~(uint32_t)CLIENT_READONLY) | CLIENT_READWRITE;
    resp_ok(call->reply);
}

/* --- CLIENT --- */

static void local_client_id(struct local_call *call) {
    resp_int(call->reply, (int64_t)call->client->id);
}

static void local_client_getname(struct local_call *call) {
    client_run_getname(&call->client->names, call->reply);
}

static void local_client_setname(struct local_call *call) {
    client_run_setname(&call->client->names, call->argv, call->reply);
}

static void local_client_setinfo(struct local_call *call) {
    client_run_setinfo(&call->client->names, call->argv, call->reply);
}

/* The proxy follows failovers itself, so it never has to redirect a client. */
static void local_client_capa(struct local_call *call) {
    call->client->flags =
        (uint32_t)client_run_capa(call->client->flags, CLIENT_REDIRECTS, call->argv, call->argc, call->reply);
}

/* --- what is the same everywhere --- */

static void local_time(struct local_call *call) {
    io_wall_advance(call->client->thread->io, 1);
    int64_t now_us = io_wall_us(call->client->thread->io);
    resp_array(call->reply, 2);
    resp_bulk_int(call->reply, now_us / 1000000);
    resp_bulk_int(call->reply, now_us % 1000000);
}

static void local_command(struct local_call *call) {
    describe_commands(call->reply, NULL);
}
static void local_command_count(struct local_call *call) {
    describe_count(call->reply, NULL);
}
static void local_command_info(struct local_call *call) {
    describe_info(call->reply, NULL, call->argv + 2, call->argc - 2);
}
static void local_command_docs(struct local_call *call) {
    describe_docs(call->reply, NULL, call->argv + 2, call->argc - 2);
}
static void local_command_list(struct local_call *call) {
    describe_list(call->reply, NULL, call->argv + 2, call->argc - 2);
}
static void local_command_getkeys(struct local_call *call) {
    describe_getkeys(call->reply, NULL, call->argv + 2, call->argc - 2);
}
static void local_command_getkeysandflags(struct local_call *call) {
    describe_getkeysandflags(call->reply, NULL, call->argv + 2, call->argc - 2);
}

static void local_cluster_keyslot(struct local_call *call) {
    resp_int(call->reply, pins_slot(&call->client->servers->map->pins, call->client->db, call->argv[2]));
}

static void local_lolwut(struct local_call *call) {
    static const char text[] = "Torc proxy ver. " TORC_VERSION "\n";
    resp_verbatim(call->reply, text, sizeof(text) - 1, "txt");
}

static void append_text(void *out, const char *text) {
    buf_append_str(out, text);
}

static void local_memory_malloc_stats(struct local_call *call) {
    struct buf text = {0};
    mem_allocator_report(append_text, &text);
    resp_verbatim(call->reply, buf_cstr(&text), text.len, "txt");
    buf_deinit(&text);
}

/* Of the proxy's process; a server tells its own. */
static void local_module_list(struct local_call *call) {
    builtin_modules_reply(call->reply);
}

static void local_role(struct local_call *call) {
    resp_array(call->reply, 3);
    resp_bulk_cstr(call->reply, "master");
    resp_int(call->reply, 0);
    resp_array(call->reply, 0);
}

/* --- the table --- */

enum {
    WAITS = 1,          /* see local_waits */
    DEFERS = 2,         /* replies by a request of its own, or not at all: `reply` is NULL */
    FOLLOWS_PUSHES = 4, /* its reply follows the messages and invalidations that are on their way */
};

static const struct local_entry {
    uint16_t id;
    uint8_t flags;
    local_handler *run;
} entries[] = {
    {CMD_PING, FOLLOWS_PUSHES, local_ping},
    {CMD_ECHO, 0, local_echo},
    {CMD_QUIT, FOLLOWS_PUSHES, local_quit},
    {CMD_SELECT, 0, local_select},
    {CMD_AUTH, WAITS | DEFERS, login_auth},
    {CMD_HELLO, WAITS | DEFERS, login_hello},
    {CMD_RESET, WAITS | FOLLOWS_PUSHES, local_reset},
    {CMD_READONLY, WAITS, local_readonly},
    {CMD_READWRITE, WAITS, local_readwrite},
    {CMD_CLIENT_ID, 0, local_client_id},
    {CMD_CLIENT_GETNAME, 0, local_client_getname},
    {CMD_CLIENT_SETNAME, 0, local_client_setname},
    {CMD_CLIENT_SETINFO, 0, local_client_setinfo},
    {CMD_CLIENT_CAPA, 0, local_client_capa},
    {CMD_TIME, WAITS, local_time},
    {CMD_COMMAND, 0, local_command},
    {CMD_COMMAND_COUNT, 0, local_command_count},
    {CMD_COMMAND_INFO, 0, local_command_info},
    {CMD_COMMAND_DOCS, 0, local_command_docs},
    {CMD_COMMAND_LIST, 0, local_command_list},
    {CMD_COMMAND_GETKEYS, 0, local_command_getkeys},
    {CMD_COMMAND_GETKEYSANDFLAGS, 0, local_command_getkeysandflags},
    {CMD_CLUSTER_KEYSLOT, 0, local_cluster_keyslot},
    {CMD_INFO, DEFERS, proxy_info},
    {CMD_LATENCY_HISTOGRAM, DEFERS, proxy_latency_histogram},
    {CMD_LOLWUT, 0, local_lolwut},
    {CMD_MEMORY_MALLOC_STATS, 0, local_memory_malloc_stats},
    {CMD_MEMORY_STATS, DEFERS, process_memory_stats},
    {CMD_CLIENT_INFO, 0, client_command_info},
    {CMD_CLIENT_LIST, DEFERS, client_command_filter},
    {CMD_CLIENT_KILL, DEFERS, client_command_filter},
    {CMD_CLIENT_PAUSE, DEFERS, client_command_pause},
    {CMD_CLIENT_UNPAUSE, DEFERS, client_command_pause},
    {CMD_CLIENT_UNBLOCK, DEFERS, client_command_unblock},
    {CMD_CLIENT_REPLY, DEFERS, client_command_reply},
    {CMD_CLIENT_TRACKING, DEFERS | WAITS, tracking_command},
    {CMD_CLIENT_CACHING, 0, tracking_command_caching},
    {CMD_CLIENT_GETREDIR, 0, tracking_command_getredir},
    {CMD_CLIENT_TRACKINGINFO, 0, tracking_command_info},
    {CMD_CLIENT_NO_EVICT, 0, client_command_switch},
    {CMD_CLIENT_NO_TOUCH, WAITS, client_command_switch},
    {CMD_HIMPORT_PREPARE, 0, himport_command_run},
    {CMD_HIMPORT_DISCARD, 0, himport_command_run},
    {CMD_HIMPORT_DISCARDALL, 0, himport_command_run},
    {CMD_ROLE, 0, local_role},
    {CMD_REPLCONF, 0, sync_command_replconf},
    {CMD_SYNC, WAITS | DEFERS, sync_command_run},
    {CMD_SHUTDOWN, DEFERS, restart_command},
    {CMD_ACL_CAT, 0, acl_command_answer},
    {CMD_ACL_DIGEST, DEFERS, acl_command_ask},
    {CMD_ACL_DRYRUN, DEFERS, acl_command_ask},
    {CMD_ACL_GENPASS, 0, acl_command_answer},
    {CMD_ACL_GETROLE, DEFERS, acl_command_ask},
    {CMD_ACL_GETUSER, DEFERS, acl_command_ask},
    {CMD_ACL_LIST, DEFERS, acl_command_ask},
    {CMD_ACL_LOG, DEFERS, acl_command_log},
    {CMD_ACL_ROLES, DEFERS, acl_command_ask},
    {CMD_ACL_USERS, DEFERS, acl_command_ask},
    {CMD_ACL_WHOAMI, 0, acl_command_whoami},
    {CMD_MODULE_LIST, 0, local_module_list},
    {CMD_CLUSTER_SLOT_STATS, DEFERS, heat_slot_stats},
    {CMD_MEMORY_HOTKEYS, DEFERS, heat_hotkeys},
};

static const struct local_entry *find(const struct command_spec *spec) {
    for (size_t i = 0; i < sizeof(entries) / sizeof(entries[0]); i++)
        if (entries[i].id == spec->id) return &entries[i];
    return NULL;
}

static bool follows_pushes(const struct client *c, const struct local_entry *entry) {
    return unlikely(c->listens || c->tracker) && entry && entry->flags & FOLLOWS_PUSHES;
}

bool local_waits(const struct client *c, const struct command_spec *spec) {
    const struct local_entry *entry = find(spec);
    return (entry && entry->flags & WAITS) || follows_pushes(c, entry);
}

static bool is_help(const struct command_spec *spec) {
    size_t len = strlen(spec->name);
    return spec->parent != COMMAND_NO_PARENT && len > 5 && strcmp(spec->name + len - 5, "|help") == 0;
}

void local_run(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc) {
    const struct local_entry *entry = find(spec);
    struct local_call call = {c, commands_of(c), spec, argv, argc, NULL};
    c->thread->stats.local++;
    if (entry && entry->flags & DEFERS) {
        entry->run(&call);
        return;
    }
    if (follows_pushes(c, entry)) {
        order_run_alone(c);
        subscriptions_catch_up(c, spec->id == CMD_RESET);
        if (c->tracker && spec->id == CMD_PING) tracking_catch_up(c);
    }
    c->clients->commands[spec->id].calls++;
    call.reply = client_reply_begin(c);
    if (entry)
        entry->run(&call);
    else if (is_help(spec))
        describe_help(call.reply, argv[0], command_by_id(spec->parent));
    else
        resp_errorf(call.reply, "ERR '%s' is known to Torc but not built yet", spec->name);
    client_reply_end(c);
}
