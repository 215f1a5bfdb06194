/* Command dispatch, the commands that a sentinel shares with a server, and PEER, which carries messages
 * between sentinels.
 *
 * command_run first tries SENTINEL and PEER, which servers do not have, and then the table near the end of
 * this file. Every other server command is unknown here, as in Redis Sentinel. */
#include "sentinel/commands/commands.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/commands/describe.h"
#include "common/connection/login.h"
#include "common/service/restart.h"
#include "common/service/restart_check.h"
#include "common/service/shutdown_halt.h"
#include "sentinel/clients/client.h"
#include "sentinel/members/invitation.h"

#define ERR_SYNTAX "ERR syntax error"

/* --- PING, QUIT, RESET, ROLE, SHUTDOWN --- */

static void cmd_ping(struct call *call) {
    struct client *c = call->client;
    struct slice text = call->argc == 2 ? call->argv[1] : SLICE("");
    if (call->argc > 2) {
        resp_error(call->reply, "ERR wrong number of arguments for 'ping' command");
    } else if (client_is_subscribed(c) && call->reply->proto == 2) {
        resp_array(call->reply, 2);
        resp_bulk_cstr(call->reply, "pong");
        resp_bulk_slice(call->reply, text);
    } else if (call->argc == 2) {
        resp_bulk_slice(call->reply, text);
    } else {
        resp_simple(call->reply, "PONG");
    }
}

static void cmd_quit(struct call *call) {
    resp_ok(call->reply);
    client_close(call->client, true);
}

static void cmd_reset(struct call *call) {
    struct client *c = call->client;
    client_unsubscribe_all(c, false);
    client_unsubscribe_all(c, true);
    c->flags &= ~(uint32_t)(CLIENT_REPLY_OFF | CLIENT_REPLY_SKIP);
    client_reset_user(c);
    call->reply->proto = 2;
    resp_simple(call->reply, "RESET");
}

static void cmd_role(struct call *call) {
    struct command_context *ctx = context_of(call);
    resp_array(call->reply, 2);
    resp_bulk_cstr(call->reply, "sentinel");
    resp_array(call->reply, settings_count_visible(ctx->settings));
    LIST_EACH(const struct group_settings, g, &ctx->settings->groups, link) {
        if (g->watching != GROUP_WITHDRAWN) resp_bulk_cstr(call->reply, g->name);
    }
}

static void on_restart_checked(struct restart_check *check, void *owner, uint64_t client) {
    struct command_context *ctx = owner;
    struct client *c = ctx->clients ? clients_find(ctx->clients, client) : NULL;
    restart_check_finish(check, c ? &c->out.writer : NULL);
    if (c) client_unblock(c);
}

static void check_restart(struct call *call) {
    struct command_context *ctx = context_of(call);
    struct restart_check *check = restart_check_create();
    restart_check_add_changes(check, ctx->conf, ctx->clients->users, NULL, NULL);
    client_block(call->client);
    restart_check_start(check, ctx->io, on_restart_checked, ctx, call->client->id);
}

static void cmd_shutdown(struct call *call) {
    static const char *const words[] = {"nosave", "save", "now", "force", "abort", "safe", "failover"};
    enum restart_command restart =
        restart_take_command(call->argv, call->argc, conf_file(context_of(call)->conf), call->reply);
    if (restart == RESTART_CHECK) check_restart(call);
    if (restart == RESTART_ANSWERED || restart == RESTART_CHECK) return;
    enum shutdown_halt_command halt = shutdown_halt_take_command(call->argv, call->argc, call->reply);
    if (halt == HALT_ANSWERED) return;
    if (halt == HALT_ACCEPTED) resp_ok(call->reply);
    for (int i = 1; i < call->argc && restart == RESTART_ABSENT && halt == HALT_ABSENT; i++) {
        bool known = false;
        for (unsigned k = 0; k < sizeof(words) / sizeof(words[0]); k++)
            known |= slice_is(call->argv[i], words[k]);
        if (!known) {
            resp_error(call->reply, ERR_SYNTAX);
            return;
        }
    }
    log_warning(context_of(call)->log, "User requested shutdown...");
    restart_request(restart == RESTART_ACCEPTED);
    context_of(call)->shutdown_requested = true;
    client_close(call->client, true);
}

/* --- AUTH, HELLO --- */

static bool authenticate(struct call *call, const struct login_args *args) {
    if (client_authenticate(call->client, call->argv[0], args->user, args->password)) return true;
    resp_error(call->reply, ERR_WRONG_PASSWORD);
    return false;
}

static void cmd_auth(struct call *call) {
    struct login_args args;
    bool no_password = call->client->clients->users->first->any_password;
    if (auth_parse(&args, call->argv, call->argc, no_password, call->reply) && authenticate(call, &args))
        resp_ok(call->reply);
}

static void cmd_hello(struct call *call) {
    struct client *c = call->client;
    struct login_args args;
    if (!hello_parse(&args, call->argv, call->argc, call->reply)) return;
    if (args.has_login && !authenticate(call, &args)) return;
    if (!(c->flags & CLIENT_AUTHENTICATED)) {
        resp_error(call->reply, ERR_HELLO_NEEDS_AUTH);
        return;
    }
    if (args.has_name) client_name_set(&c->names, args.name);
    call->reply->proto = args.proto;
    hello_reply(call->reply, c->id, "sentinel", "sentinel", NULL);
}

/* --- subscriptions --- */

static void reply_subscription(struct call *call, const char *kind, const struct slice *name) {
    resp_push(call->reply, 3);
    resp_bulk_cstr(call->reply, kind);
    if (name)
        resp_bulk_slice(call->reply, *name);
    else
        resp_null(call->reply);
    resp_int(call->reply, call->client->channel_count + call->client->pattern_count);
}

static void subscribe(struct call *call, bool pattern) {
    for (int i = 1; i < call->argc; i++) {
        client_subscribe(call->client, call->argv[i], pattern);
        reply_subscription(call, pattern ? "psubscribe" : "subscribe", &call->argv[i]);
    }
}

static void unsubscribe(struct call *call, bool pattern) {
    struct client *c = call->client;
    const char *kind = pattern ? "punsubscribe" : "unsubscribe";
    for (int i = 1; i < call->argc; i++) {
        client_unsubscribe(c, call->argv[i], pattern);
        reply_subscription(call, kind, &call->argv[i]);
    }
    if (call->argc > 1) return;
    struct buf *names = pattern ? &c->patterns : &c->channels;
    if (names->len == 0) reply_subscription(call, kind, NULL);
    while (names->len) {
        char *first = mem_strdup(names->ptr);
        struct slice name = slice_of(first);
        client_unsubscribe(c, name, pattern);
        reply_subscription(call, kind, &name);
        mem_free(first);
    }
}

static void cmd_subscribe(struct call *call) {
    subscribe(call, false);
}
static void cmd_psubscribe(struct call *call) {
    subscribe(call, true);
}
static void cmd_unsubscribe(struct call *call) {
    unsubscribe(call, false);
}
static void cmd_punsubscribe(struct call *call) {
    unsubscribe(call, true);
}

/* Redis sentinels send each other hellos with PUBLISH. Torc acknowledges and ignores them: the two kinds
 * use different protocols, so they must not count each other as voters. */
static void cmd_publish(struct call *call) {
    if (slice_eq(call->argv[1], SLICE("__sentinel__:hello")))
        resp_int(call->reply, 1);
    else
        resp_error(call->reply, "ERR Only HELLO messages are accepted by Sentinel instances.");
}

/* --- COMMAND, INFO, ACL --- */

static void cmd_command(struct call *call) {
    const struct command_names *names = &context_of(call)->names;
    const struct slice *rest = call->argv + 2;
    int count = call->argc - 2;
    struct resp_writer *w = call->reply;
    if (call->argc == 1)
        describe_commands(w, names);
    else if (slice_is(call->argv[1], "count"))
        describe_count(w, names);
    else if (slice_is(call->argv[1], "info"))
        describe_info(w, names, rest, count);
    else if (slice_is(call->argv[1], "docs"))
        describe_docs(w, names, rest, count);
    else if (slice_is(call->argv[1], "list"))
        describe_list(w, names, rest, count);
    else if (slice_is(call->argv[1], "help"))
        describe_help(w, call->argv[0], command_by_id(CMD_COMMAND));
    else
        resp_errorf(w, "ERR unknown subcommand '%.*s'. Try COMMAND HELP.", slice_shown(call->argv[1]),
                    call->argv[1].ptr);
}

static void cmd_info(struct call *call) {
    struct buf text = {0};
    info_write(&context_of(call)->info, call->argv + 1, (size_t)call->argc - 1, &text);
    resp_bulk_slice(call->reply, buf_slice(&text));
    buf_deinit(&text);
}

static void run_acl(struct call *call, const struct command_spec *sub) {
    struct command_context *ctx = context_of(call);
    struct acl_registry *users = call->client->clients->users;
    if (sub->id == CMD_ACL_WHOAMI) {
        resp_bulk_cstr(call->reply, call->client->user->name);
        return;
    }
    acl_registry_run(users, &(struct acl_request){.spec = sub,
                                                  .argv = call->argv,
                                                  .argc = call->argc,
                                                  .reply = call->reply,
                                                  .now_ms = io_wall_us(ctx->io) / 1000,
                                                  .by = call->client});
    if (users->conf.file == NULL && (sub->id == CMD_ACL_SETUSER || sub->id == CMD_ACL_DELUSER ||
                                     sub->id == CMD_ACL_SETROLE || sub->id == CMD_ACL_DELROLE))
        ctx->config_dirty = true;
}

/* --- messages from other sentinels: PEER <id> <host> <port> <message> --- */

static void cmd_peer(struct call *call) {
    struct command_context *ctx = context_of(call);
    int64_t port = 0;
    num_parse_int64(call->argv[3].ptr, call->argv[3].len, &port);
    struct slice id = call->argv[1], host = call->argv[2], message = call->argv[4];
    if (port < 1 || port > 65535 || !record_is_id(id) || slice_is(id, ctx->peers->id) || host.len == 0) {
        resp_error(call->reply,
                   "ERR PEER is for messages between sentinels: PEER <id> <host> <port> <message>");
        return;
    }
    char sender[SENTINEL_ID_LEN + 1] = {0};
    memcpy(sender, id.ptr, id.len);
    /* Clients must not be told of a sentinel that only mistakes this one for a dead peer. */
    if (peers_find(ctx->peers, id) || controller_is_addressed(ctx->controller, message))
        peers_learn(ctx->peers, id, host, (uint16_t)port)->heard_us = io_now_us(ctx->io);
    call->client->flags |= CLIENT_IS_PEER;
    resp_ok(call->reply);
    if (controller_record(ctx->controller)->version == 0)
        invitation_consider(ctx->monitored, ctx->peers, host, (uint16_t)port);
    controller_receive(ctx->controller, sender, message, watch_now_us(&ctx->monitored->watch));
}

/* --- dispatch --- */

static const struct {
    unsigned id; /* enum command_id */
    void (*run)(struct call *call);
    bool no_auth; /* allowed before login */
} table[] = {{CMD_PING, cmd_ping, false},
             {CMD_QUIT, cmd_quit, true},
             {CMD_RESET, cmd_reset, true},
             {CMD_ROLE, cmd_role, false},
             {CMD_SHUTDOWN, cmd_shutdown, false},
             {CMD_AUTH, cmd_auth, true},
             {CMD_HELLO, cmd_hello, true},
             {CMD_SUBSCRIBE, cmd_subscribe, false},
             {CMD_PSUBSCRIBE, cmd_psubscribe, false},
             {CMD_UNSUBSCRIBE, cmd_unsubscribe, false},
             {CMD_PUNSUBSCRIBE, cmd_punsubscribe, false},
             {CMD_PUBLISH, cmd_publish, false},
             {CMD_COMMAND, cmd_command, false},
             {CMD_INFO, cmd_info, false},
             {CMD_ACL, NULL, false},
             {CMD_CLIENT, NULL, false}};
static const unsigned subcommands[] = {
    CMD_CLIENT_GETNAME, CMD_CLIENT_ID,      CMD_CLIENT_INFO,    CMD_CLIENT_KILL,     CMD_CLIENT_LIST,
    CMD_CLIENT_REPLY,   CMD_CLIENT_SETINFO, CMD_CLIENT_SETNAME, CMD_CLIENT_NO_EVICT, CMD_CLIENT_HELP,
    CMD_COMMAND_COUNT,  CMD_COMMAND_DOCS,   CMD_COMMAND_INFO,   CMD_COMMAND_LIST,    CMD_COMMAND_HELP,
    CMD_ACL_CAT,        CMD_ACL_DELUSER,    CMD_ACL_DRYRUN,     CMD_ACL_GENPASS,     CMD_ACL_GETUSER,
    CMD_ACL_HELP,       CMD_ACL_LIST,       CMD_ACL_LOAD,       CMD_ACL_LOG,         CMD_ACL_SAVE,
    CMD_ACL_SETUSER,    CMD_ACL_USERS,      CMD_ACL_WHOAMI,     CMD_CLIENT_CAPA,     CMD_ACL_DELROLE,
    CMD_ACL_DIGEST,     CMD_ACL_GETROLE,    CMD_ACL_ROLES,      CMD_ACL_SETROLE,     CMD_CLIENT_TRACKING,
    CMD_CLIENT_NO_TOUCH};

static bool may_in_subscription(unsigned id) {
    return id == CMD_PING || id == CMD_QUIT || id == CMD_RESET || id == CMD_SUBSCRIBE ||
           id == CMD_PSUBSCRIBE || id == CMD_UNSUBSCRIBE || id == CMD_PUNSUBSCRIBE;
}

static void reply_wrong_arity(struct call *call, const char *name) {
    resp_errorf(call->reply, "ERR wrong number of arguments for '%s' command", name);
}

/* If the client's user may not run the command, replies with the error and returns true. */
static bool deny_by_acl(struct call *call, const struct command_spec *spec) {
    const struct command_spec *sub =
        call->argc > 1 ? command_lookup_sub(spec, call->argv[1].ptr, call->argv[1].len) : NULL;
    const char *error = client_check_acl(call->client, sub ? sub : spec, call->argv, call->argc);
    if (error) resp_error(call->reply, error);
    return error != NULL;
}

/* Runs SENTINEL or PEER. Returns false for any other command. */
static bool run_sentinel_only(struct call *call) {
    bool sentinel = slice_is(call->argv[0], "sentinel"), peer = slice_is(call->argv[0], "peer");
    if (!sentinel && !peer) return false;
    if (!(call->client->flags & CLIENT_AUTHENTICATED))
        resp_error(call->reply, "NOAUTH Authentication required.");
    else if (deny_by_acl(call, command_lookup(call->argv[0].ptr, call->argv[0].len)))
        return true;
    else if (sentinel && call->argc < 2)
        reply_wrong_arity(call, "sentinel");
    else if (peer && call->argc != 5)
        reply_wrong_arity(call, "peer");
    else if (sentinel)
        sentinel_run(call);
    else
        cmd_peer(call);
    return true;
}

static void run_subcommand(struct call *call, const struct command_spec *container) {
    struct command_context *ctx = context_of(call);
    const struct command_spec *sub = command_lookup_sub(container, call->argv[1].ptr, call->argv[1].len);
    if (sub == NULL || ctx->names.disabled[sub->id])
        resp_errorf(call->reply, "ERR unknown subcommand '%.*s'. Try %s HELP.", slice_shown(call->argv[1]),
                    call->argv[1].ptr, container->id == CMD_ACL ? "ACL" : "CLIENT");
    else if (!command_arity_ok(sub, call->argc))
        reply_wrong_arity(call, sub->name);
    else if (container->id == CMD_ACL)
        run_acl(call, sub);
    else
        client_command_run(call, sub);
}

void command_run(struct call *call) {
    struct command_context *ctx = context_of(call);
    if (run_sentinel_only(call)) return;
    const struct command_spec *spec = command_names_lookup(&ctx->names, call->argv[0]);
    unsigned at = 0;
    while (spec && at < sizeof(table) / sizeof(table[0]) && table[at].id != spec->id)
        at++;
    if (spec == NULL || at == sizeof(table) / sizeof(table[0])) {
        struct buf text = {0};
        describe_unknown(&text, call->argv, call->argc);
        resp_error_slice(call->reply, buf_slice(&text));
        buf_deinit(&text);
    } else if (!table[at].no_auth && !(call->client->flags & CLIENT_AUTHENTICATED)) {
        resp_error(call->reply, "NOAUTH Authentication required.");
    } else if (!command_arity_ok(spec, call->argc)) {
        reply_wrong_arity(call, spec->name);
    } else if (client_is_subscribed(call->client) && call->reply->proto == 2 &&
               !may_in_subscription(spec->id)) {
        resp_errorf(call->reply,
                    "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET "
                    "are allowed in this context",
                    spec->name);
    } else if (!table[at].no_auth && deny_by_acl(call, spec)) {
        return;
    } else if (table[at].run) {
        table[at].run(call);
    } else {
        run_subcommand(call, spec);
    }
}

/* --- the configuration file --- */

bool commands_rewrite_config(struct command_context *ctx) {
    struct resp_writer reply;
    struct buf text = {0};
    ctx->config_dirty = false;
    if (conf_file(ctx->conf) == NULL) return logins_save(&ctx->monitored->logins, ctx->settings);
    resp_writer_init(&reply, &ctx->clients->pool);
    conf_rewrite(ctx->conf, ctx->files, false, &reply);
    resp_writer_move(&reply, &text);
    bool ok = text.len == 0 || text.ptr[0] != '-';
    if (!ok)
        log_warning(ctx->log, "%s cannot be rewritten: %.*s", conf_file(ctx->conf), (int)text.len - 3,
                    text.ptr + 1);
    resp_writer_deinit(&reply);
    buf_deinit(&text);
    return ok;
}

/* --- start and stop --- */

void commands_init(struct command_context *ctx) {
    list_init(&ctx->health_requests);
    for (unsigned id = 0; id < command_count_all(); id++)
        ctx->names.disabled[id] = ctx->names.moved[id] = true;
    for (unsigned i = 0; i < sizeof(table) / sizeof(table[0]); i++)
        ctx->names.disabled[table[i].id] = ctx->names.moved[table[i].id] = false;
    for (unsigned i = 0; i < sizeof(subcommands) / sizeof(subcommands[0]); i++)
        ctx->names.disabled[subcommands[i]] = false;
    ctx->names.disabled_count = command_count() - sizeof(table) / sizeof(table[0]);
    ctx->names.disabled_subcount =
        command_count_all() - command_count() - sizeof(subcommands) / sizeof(subcommands[0]);
    info_registry_init(&ctx->info);
    info_register_sections(ctx);
}

void commands_deinit(struct command_context *ctx) {
    if (ctx->health_requests.next) health_requests_deinit(ctx);
    ctx->clients = NULL; /* a check of a restart may still end */
    info_registry_deinit(&ctx->info);
    command_names_deinit(&ctx->names);
}
