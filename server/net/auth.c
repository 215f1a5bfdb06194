/* Who a client is: AUTH, HELLO and RESET. Users are server/acl's. */
#include "server/keyspace/call.h"
#include "server/net/net_int.h"
#include <string.h>

#define WRONGPASS "WRONGPASS invalid username-password pair or user is disabled."
#define NO_PASSWORD                                                                                          \
    "ERR AUTH <password> called without any password configured for the default user. Are you sure your "    \
    "configuration is correct?"

struct slice net_password(const struct net *net) {
    return (struct slice){net->conf.requirepass.bytes, net->conf.requirepass.len};
}

/* False: refused, and replied. */
static bool authenticate(struct call *call, struct slice user, struct slice password) {
    const struct net *net = call->module;
    if (acl_login(net->parts.acl, call, user, password)) return true;
    resp_error(call->reply, WRONGPASS);
    return false;
}

void cmd_auth(struct call *call) {
    const struct net *net = call->module;
    if (call->argc > 3) {
        resp_error(call->reply, ERR_SYNTAX);
        return;
    }
    if (call->argc == 2 && acl_needs_no_password(net->parts.acl)) {
        resp_error(call->reply, NO_PASSWORD);
        return;
    }
    struct slice user = call->argc == 3 ? call->argv[1] : SLICE("default");
    if (authenticate(call, user, call->argv[call->argc - 1])) resp_ok(call->reply);
}

/* --- HELLO --- */

static void reply_hello(struct call *call) {
    struct net *net = call->module;
    struct resp_writer *w = call->reply;
    resp_map(w, 7);
    resp_bulk_cstr(w, "server");
    resp_bulk_cstr(w, "redis");
    resp_bulk_cstr(w, "version");
    resp_bulk_cstr(w, net->parts.redis_version);
    resp_bulk_cstr(w, "proto");
    resp_int(w, w->proto);
    resp_bulk_cstr(w, "id");
    resp_int(w, (int64_t)call->session->id);
    resp_bulk_cstr(w, "mode");
    resp_bulk_cstr(w, net->keyspace->conf.slotted ? "cluster" : "standalone");
    resp_bulk_cstr(w, "role");
    resp_bulk_cstr(w, net->parts.role ? net->parts.role(net->parts.role_owner) : "master");
    resp_bulk_cstr(w, "modules");
    resp_array(w, 0);
}

struct hello {
    const struct slice *user, *password, *name;
};

static bool parse_hello(struct call *call, struct hello *hello) {
    for (int i = 2; i < call->argc; i++) {
        int left = call->argc - 1 - i;
        if (slice_is(call->argv[i], "auth") && left >= 2) {
            hello->user = &call->argv[i + 1];
            hello->password = &call->argv[i + 2];
            i += 2;
        } else if (slice_is(call->argv[i], "setname") && left >= 1) {
            hello->name = &call->argv[++i];
            if (!client_text_ok(call, SLICE("Client names"), *hello->name)) return false;
        } else {
            resp_errorf(call->reply, "ERR Syntax error in HELLO option '%.*s'", (int)call->argv[i].len,
                        call->argv[i].ptr);
            return false;
        }
    }
    return true;
}

void cmd_hello(struct call *call) {
    struct session *s = call->session;
    int64_t proto = 0;
    struct hello hello = {0};
    if (call->argc > 1) {
        if (!call_int64_msg(call, 1, &proto, "ERR Protocol version is not an integer or out of range"))
            return;
        if (proto < 2 || proto > 3) {
            resp_error(call->reply, "NOPROTO unsupported protocol version");
            return;
        }
        if (!parse_hello(call, &hello)) return;
    }
    if (hello.user && !authenticate(call, *hello.user, *hello.password)) return;
    if (s->flags & SESSION_NEEDS_AUTH) {
        resp_error(call->reply,
                   "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO "
                   "<proto> AUTH <user> <pass> option can be used to authenticate the client and select the "
                   "RESP protocol version at the same time");
        return;
    }
    if (hello.name) {
        struct client *c = client_of(s);
        client_set_name(&client_names_of(c)->name, *hello.name);
    }
    if (proto) s->reply.proto = call->reply->proto = (uint8_t)proto;
    reply_hello(call);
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
    s->flags &= ~(uint32_t)(SESSION_MONITOR | SESSION_REPLY_OFF | SESSION_REPLY_SKIP_NEXT | SESSION_NO_EVICT |
                            SESSION_NO_TOUCH | SESSION_READONLY);
    acl_reset_session(net->parts.acl, s);
    s->db = keyspace_database(net->keyspace, 0);
    s->db_index = 0;
    s->reply.proto = 2;
    if (c->names) client_set_name(&c->names->name, (struct slice){0});
    resp_simple(call->reply, "RESET");
}
