/* Who a client is: AUTH, HELLO and RESET. Users are server/acl's. */
#include "common/connection/fieldsets.h"
#include "common/connection/login.h"
#include "server/keyspace/request/call.h"
#include "server/net/commands.h"
#include "server/net/net_int.h"

struct slice net_password(const struct net *net) {
    return (struct slice){net->conf.requirepass.bytes, net->conf.requirepass.len};
}

/* False: refused, and replied. */
static bool authenticate(struct call *call, const struct login_args *args) {
    const struct net *net = call->module;
    if (acl_login(net->parts.acl, call, args->user, args->password)) return true;
    return call_fail(call, ERR_WRONG_PASSWORD);
}

void cmd_auth(struct call *call) {
    const struct net *net = call->module;
    struct login_args args;
    if (!auth_parse(&args, call->argv, call->argc, acl_needs_no_password(net->parts.acl), call->reply))
        return;
    if (authenticate(call, &args)) resp_ok(call->reply);
}

void cmd_hello(struct call *call) {
    const struct net *net = call->module;
    struct session *s = call->session;
    struct login_args args;
    if (!hello_parse(&args, call->argv, call->argc, call->reply)) return;
    if (args.has_login && !authenticate(call, &args)) return;
    if (s->flags & SESSION_NEEDS_AUTH) {
        resp_error(call->reply, ERR_HELLO_NEEDS_AUTH);
        return;
    }
    if (args.has_name) client_name_set(client_names_of(client_of(s)), args.name);
    s->reply.proto = call->reply->proto = args.proto;
    hello_reply(call->reply, s->id, net->keyspace->conf.slotted ? "cluster" : "standalone",
                net->parts.role ? net->parts.role(net->parts.role_owner) : "master",
                net->parts.zone ? *net->parts.zone : NULL);
}

/* --- RESET --- */

/* The connection becomes as it was when it was new. */
void cmd_reset(struct call *call) {
    struct net *net = call->module;
    struct session *s = call->session;
    struct client *c = client_of(s);
    if (s->flags & SESSION_REPLICA) {
        resp_error(call->reply, "ERR can only reset normal client connections");
        return;
    }
    exec_session_discard(net->exec, s);
    pubsub_session_gone(net->parts.pubsub, s);
    tracking_stop(net->parts.tracking, s);
    fieldsets_destroy(&s->fieldsets);
    s->flags &= ~(uint64_t)(SESSION_MONITOR | SESSION_REPLY_OFF | SESSION_REPLY_SKIP_NEXT | SESSION_NO_EVICT |
                            SESSION_NO_TOUCH | SESSION_READONLY | SESSION_IMPORTS);
    if (!(s->flags & SESSION_NEEDS_AUTH)) c->state |= CLIENT_LOGGED_OUT;
    acl_reset_session(net->parts.acl, s);
    s->db = keyspace_database(net->keyspace, 0);
    s->db_index = 0;
    s->reply.proto = 2;
    if (c->identity) client_name_set(&c->identity->names, SLICE(""));
    resp_simple(call->reply, "RESET");
}
