/* A login is attempted at most twice: first against the current user table and, if that fails, again after
 * the table has been refreshed. Only the last attempt replies with an error and is logged. */
#include "proxy/commands/login.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/version.h"
#include "proxy/clients/deferred.h"
#include "proxy/users/access.h"
#include "proxy/users/acl_poller.h"

#define WRONG_PASSWORD "WRONGPASS invalid username-password pair or user is disabled."

/* One attempt at AUTH or HELLO. */
struct login {
    struct client *client;
    const struct slice *argv;
    int argc;
    bool is_last; /* the user table has just been refreshed */
};

/* Replies and returns true, or returns false without any effect if the user table must be refreshed first. */
typedef bool attempt(const struct login *l, struct resp_writer *w);

static bool refuse(struct resp_writer *w, const char *error) {
    resp_error(w, error);
    return true;
}

/* Returns false if the login failed. *undecided is then set if a refreshed user table could still accept
 * it. */
static bool log_in(const struct login *l, struct slice name, struct slice password, bool *undecided) {
    if (access_login(l->client, name, password)) return true;
    *undecided = !l->is_last && access_asks_servers(l->client, name);
    if (!*undecided) access_note_failed_login(l->client, l->argv[0], name);
    return false;
}

static bool auth(const struct login *l, struct resp_writer *w) {
    bool undecided = false;
    if (l->argc > 3) return refuse(w, "ERR syntax error");
    if (l->argc == 2 && access_needs_no_password(l->client))
        return refuse(w, "ERR AUTH <password> called without any password configured for the default user. "
                         "Are you sure your configuration is correct?");
    struct slice name = l->argc == 3 ? l->argv[1] : SLICE("default");
    if (log_in(l, name, l->argv[l->argc - 1], &undecided))
        resp_ok(w);
    else if (!undecided)
        resp_error(w, WRONG_PASSWORD);
    return !undecided;
}

/* --- HELLO [protover [AUTH user password] [SETNAME name]] --- */

struct hello_args {
    int64_t proto;
    const struct slice *name, *password, *client_name; /* NULL: not given */
};

static bool reply_hello(const struct client *c, struct resp_writer *w) {
    resp_map(w, 7);
    resp_bulk_cstr(w, "server");
    resp_bulk_cstr(w, "redis");
    resp_bulk_cstr(w, "version");
    resp_bulk_cstr(w, version_announced());
    resp_bulk_cstr(w, "proto");
    resp_int(w, w->proto);
    resp_bulk_cstr(w, "id");
    resp_int(w, (int64_t)c->id);
    resp_bulk_cstr(w, "mode");
    resp_bulk_cstr(w, "standalone");
    resp_bulk_cstr(w, "role");
    resp_bulk_cstr(w, "master");
    resp_bulk_cstr(w, "modules");
    resp_array(w, 0);
    return true;
}

/* Returns false after replying with an error. */
static bool parse_hello(const struct login *l, struct hello_args *g, struct resp_writer *w) {
    const struct slice *argv = l->argv;
    if (l->argc > 1 && !num_parse_int64(argv[1].ptr, argv[1].len, &g->proto))
        return !refuse(w, "ERR Protocol version is not an integer or out of range");
    if (g->proto < 2 || g->proto > 3) return !refuse(w, "NOPROTO unsupported protocol version");
    if (g->proto == 3 && servers_refuse_resp3(l->client->servers))
        return !refuse(w, "NOPROTO unsupported protocol version: HELLO is an unknown command to the servers");
    for (int i = 2; i < l->argc; i++) {
        if (slice_is(argv[i], "AUTH") && i + 2 < l->argc) {
            g->name = &argv[i + 1];
            g->password = &argv[i + 2];
            i += 2;
        } else if (slice_is(argv[i], "SETNAME") && i + 1 < l->argc) {
            g->client_name = &argv[++i];
            if (!login_name_ok(*g->client_name)) return !refuse(w, LOGIN_NAME_ERROR);
        } else {
            resp_errorf(w, "ERR Syntax error in HELLO option '%.*s'", slice_shown(argv[i]), argv[i].ptr);
            return false;
        }
    }
    return true;
}

static bool hello(const struct login *l, struct resp_writer *w) {
    struct client *c = l->client;
    struct hello_args g = {.proto = c->out.writer.proto};
    bool undecided = false;
    if (!parse_hello(l, &g, w)) return true;
    if (g.name && !log_in(l, *g.name, *g.password, &undecided))
        return !undecided && refuse(w, WRONG_PASSWORD);
    if (client_needs_auth(c))
        return refuse(w, "NOAUTH HELLO must be called with the client already authenticated, otherwise the "
                         "HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and "
                         "select the RESP protocol version at the same time");
    if (g.client_name) login_set_word(&c->name, *g.client_name);
    c->out.writer.proto = w->proto = (uint8_t)g.proto;
    return reply_hello(c, w);
}

/* --- retrying after a refresh of the user table --- */

struct pending {
    struct acl_poller_wait wait;
    struct request *whole;
    struct slice *argv; /* owned, bytes included; wiped before it is freed */
    int argc;
    size_t bytes;
    attempt *run;
};

static void known(struct acl_poller_wait *wait) {
    struct pending *p = LIST_OWNER(wait, struct pending, wait);
    struct thread *t = wait->call.origin;
    struct client *c = p->whole->client;
    if (c) {
        struct login l = {c, p->argv, p->argc, true};
        c->flags &= ~(uint32_t)CLIENT_ACL_PENDING;
        (void)p->run(&l, deferred_begin(t, p->whole));
        deferred_end(t, p->whole);
    }
    deferred_finish(t, p->whole);
    explicit_bzero(p->argv, p->bytes);
    mem_free(p->argv);
    mem_free_sized(p, sizeof(*p));
}

static void run_login(struct local_call *call, attempt *run) {
    struct client *c = call->client;
    struct login l = {c, call->argv, call->argc, false};
    if (run(&l, client_reply_begin(c))) {
        c->clients->commands[call->spec->id].calls++;
        client_reply_end(c);
        return;
    }
    struct pending *p = mem_zalloc(sizeof(*p));
    p->whole = deferred_create(c, call->spec);
    p->argv = slices_copy(call->argv, call->argc);
    p->argc = call->argc;
    p->bytes = (size_t)call->argc * sizeof(*p->argv);
    for (int i = 0; i < call->argc; i++)
        p->bytes += call->argv[i].len;
    p->run = run;
    p->wait.why = ACL_POLLER_LOGIN_FAILED;
    p->wait.known = known;
    c->flags |= CLIENT_ACL_PENDING;
    acl_poller_refresh(c->clients, &p->wait);
}

void login_auth(struct local_call *call) {
    run_login(call, auth);
}

void login_hello(struct local_call *call) {
    run_login(call, hello);
}

/* --- client names --- */

bool login_name_ok(struct slice name) {
    for (size_t i = 0; i < name.len; i++)
        if (name.ptr[i] < '!' || name.ptr[i] > '~') return false;
    return true;
}

void login_set_word(char **word, struct slice value) {
    mem_free(*word);
    *word = value.len ? mem_strndup(value.ptr, value.len) : NULL;
}
