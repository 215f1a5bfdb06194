/* A login is attempted at most twice: first against the current user table and, if that fails, again after
 * the table has been refreshed. Only the last attempt replies with an error and is logged. While no server
 * of a deployment has listed its users, the refresh is repeated by the rules of an outage. */
#include "proxy/commands/local/login.h"
#include "common/base/mem.h"
#include "common/connection/login.h"
#include "proxy/clients/deferred.h"
#include "proxy/ordering/outage.h"
#include "proxy/users/access.h"
#include "proxy/users/acl_poller.h"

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

/* Ends an attempt whose login has failed. Clients give up after WRONGPASS, so that needs the servers' users.
 */
static bool refuse_login(const struct login *l, struct slice name, struct resp_writer *w) {
    if (access_asks_servers(l->client, name)) {
        if (!l->is_last) return false;
        if (!access_knows_users(l->client)) return refuse(w, ERR_USERS_UNKNOWN);
    }
    access_note_failed_login(l->client, l->argv[0], name);
    return refuse(w, ERR_WRONG_PASSWORD);
}

static bool auth(const struct login *l, struct resp_writer *w) {
    struct login_args args;
    if (!auth_parse(&args, l->argv, l->argc, access_needs_no_password(l->client), w)) return true;
    if (!access_login(l->client, args.user, args.password)) return refuse_login(l, args.user, w);
    resp_ok(w);
    return true;
}

static bool hello(const struct login *l, struct resp_writer *w) {
    struct client *c = l->client;
    struct login_args args;
    if (!hello_parse(&args, l->argv, l->argc, w)) return true;
    if (args.proto == 3 && servers_refuse_resp3(c->servers))
        return refuse(w, "NOPROTO unsupported protocol version: HELLO is an unknown command to the servers");
    if (args.has_login && !access_login(c, args.user, args.password)) return refuse_login(l, args.user, w);
    if (client_needs_auth(c)) return refuse(w, ERR_HELLO_NEEDS_AUTH);
    if (args.has_name) client_name_set(&c->names, args.name);
    c->out.writer.proto = w->proto = args.proto;
    hello_reply(w, c->id, "standalone", "master", NULL);
    return true;
}

/* --- retrying after a refresh of the user table --- */

struct pending {
    struct acl_poller_wait wait;
    struct outage_wait outage;
    struct slice *argv; /* owned, bytes included; wiped before it is freed */
    int argc;
    size_t bytes;
    attempt *run;
};

static void known(struct acl_poller_wait *wait) {
    struct pending *p = LIST_OWNER(wait, struct pending, wait);
    struct thread *t = wait->call.origin;
    struct request *whole = p->outage.whole;
    if (whole->client && !t->closing && t->conf->sentinels && !access_knows_users(whole->client) &&
        outage_repeats_for_all(t, &p->outage))
        return;
    struct client *c = whole->client;
    if (c) {
        struct login l = {c, p->argv, p->argc, true};
        (void)p->run(&l, deferred_begin(t, whole));
        deferred_end(t, whole);
    }
    deferred_finish(t, whole);
    explicit_bzero(p->argv, p->bytes);
    mem_free(p->argv);
    mem_free_sized(p, sizeof(*p));
}

static void refresh_again(struct thread *t, struct outage_wait *outage) {
    struct pending *p = LIST_OWNER(outage, struct pending, outage);
    if (t->closing)
        known(&p->wait);
    else
        acl_poller_refresh(t->members[CREW_CLIENTS], &p->wait);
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
    p->outage = outage_wait_of(deferred_create(c, call->spec), refresh_again);
    if (c->first == p->outage.whole) c->first->flags |= REQUEST_RUNS_ALONE; /* its wait needs no detour */
    p->argv = slices_copy(call->argv, call->argc);
    p->argc = call->argc;
    p->bytes = (size_t)call->argc * sizeof(*p->argv);
    for (int i = 0; i < call->argc; i++)
        p->bytes += call->argv[i].len;
    p->run = run;
    p->wait.why = ACL_POLLER_LOGIN_FAILED;
    p->wait.known = known;
    order_run_alone(c);
    acl_poller_refresh(c->clients, &p->wait);
}

void login_auth(struct local_call *call) {
    run_login(call, auth);
}

void login_hello(struct local_call *call) {
    run_login(call, hello);
}
