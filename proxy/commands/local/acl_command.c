/* Subcommands that read or change users first refresh the user table (users/acl_poller.h), so their
 * replies are deferred. ACL LOG visits all threads and merges their logs. */
#include "proxy/commands/local/acl_command.h"
#include "commands/command_ids.h"
#include "common/acl/queries.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/commands/describe.h"
#include "proxy/clients/deferred.h"
#include "proxy/commands/fanout/shared_change.h"
#include "proxy/servers/backend.h"
#include "proxy/users/access.h"
#include "proxy/users/acl_poller.h"
#include "proxy/users/internal_login.h"

#define LOG_COUNT 10 /* entries that ACL LOG returns by default */

void acl_command_whoami(struct local_call *call) {
    resp_bulk_cstr(call->reply, call->client->user_name);
}

/* --- queries about users --- */

/* If the servers do not list their users, clients of the proxy see only the default user. */
static void answer(const struct client *c, const struct command_spec *spec, const struct slice *argv,
                   int argc, struct resp_writer *w) {
    const struct users *users = access_users(c->clients);
    struct users alone = {0};
    if (users == NULL) {
        const char *secret = c->thread->conf->requirepass;
        users_import(&alone, SLICE("user default on ~* &* +@all"));
        acl_user_set_password(alone.list[0], secret ? slice_of(secret) : SLICE(""));
        users = &alone;
    } else if (internal_login_is_hidden(c)) {
        internal_login_hide_users(c->thread->conf, users, &alone);
        users = &alone;
    }
    acl_run_query(users, spec, argv, argc, c->db, w);
    users_clear(&alone);
}

void acl_command_answer(struct local_call *call) {
    answer(call->client, call->spec, call->argv, call->argc, call->reply);
}

struct pending_query {
    struct acl_poller_wait wait;
    struct request *whole;
    struct slice *argv; /* owned, bytes included; NULL: the reply is already written */
    int argc;
};

static void known(struct acl_poller_wait *wait) {
    struct pending_query *q = LIST_OWNER(wait, struct pending_query, wait);
    struct thread *t = wait->call.origin;
    if (q->argv && q->whole->client) {
        answer(q->whole->client, q->whole->spec, q->argv, q->argc, deferred_begin(t, q->whole));
        deferred_end(t, q->whole);
    }
    deferred_finish(t, q->whole);
    mem_free(q->argv);
    mem_free_sized(q, sizeof(*q));
}

static void ask(struct clients *clients, struct request *whole, struct slice *argv, int argc,
                void (*then)(struct acl_poller_wait *wait)) {
    struct pending_query *q = mem_zalloc(sizeof(*q));
    q->whole = whole;
    q->argv = argv;
    q->argc = argc;
    q->wait.why = ACL_POLLER_CHANGED;
    q->wait.known = then;
    acl_poller_refresh(clients, &q->wait);
}

void acl_command_ask(struct local_call *call) {
    ask(call->client->clients, deferred_create(call->client, call->spec), slices_copy(call->argv, call->argc),
        call->argc, known);
}

/* --- changes --- */

/* All shards have replied. The client's reply waits until every thread has the resulting user table. */
static bool changed(struct gather *g) {
    struct buf *reply = &g->whole->reply;
    unsigned refused = 0;
    for (unsigned i = 0; i < g->part_count; i++)
        refused += merge_is_error(&g->parts[i].reply);
    gather_merge(g, reply);
    if (refused && refused < g->part_count) {
        reply->len -= 2;
        buf_printf(reply, " (%u of %u shards have done it)\r\n", g->part_count - refused, g->part_count);
    }
    if (g->clients->thread->closing) return true;
    ask(g->clients, g->whole, NULL, 0, known);
    return false;
}

/* What ACL SETUSER results in depends on the user's present rules. */
static void judge_change(struct acl_poller_wait *wait) {
    struct pending_query *q = LIST_OWNER(wait, struct pending_query, wait);
    struct thread *t = wait->call.origin;
    struct client *c = q->whole->client;
    struct buf text = {0};
    const char *error = c && !t->closing ? internal_login_judge_user(c, q->argv, q->argc) : ERR_USERS_UNKNOWN;
    if (error) {
        resp_error(deferred_begin(t, q->whole), error);
        deferred_end(t, q->whole);
        deferred_finish(t, q->whole);
    } else {
        backend_append_words(&text, q->argv, q->argc);
        shared_change_continue(q->whole, buf_slice(&text), false, changed, NULL);
    }
    buf_deinit(&text);
    mem_free(q->argv);
    mem_free_sized(q, sizeof(*q));
}

void acl_command_change(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc,
                        struct slice text) {
    order_run_alone(c);
    if ((spec->id == CMD_ACL_SETUSER || spec->id == CMD_ACL_SETROLE) &&
        internal_login_judges_user(c, argv[2]))
        ask(c->clients, deferred_create(c, spec), slices_copy(argv, argc), argc, judge_change);
    else
        shared_change_send(c, spec, text, false, changed, NULL);
}

/* --- LOG --- */

struct log_call {
    struct crew_call call;
    struct request *whole;
    struct acl_log all;
    size_t count;
    bool resets;
};

static bool visit(void *member, struct crew_call *call) {
    struct acl_log *of_thread = &((struct clients *)member)->access->refusals;
    struct log_call *l = LIST_OWNER(call, struct log_call, call);
    if (l->resets)
        acl_log_clear(of_thread);
    else
        acl_log_merge(&l->all, of_thread);
    return true;
}

static void done(struct crew_call *call) {
    struct log_call *l = LIST_OWNER(call, struct log_call, call);
    struct thread *t = call->origin;
    struct resp_writer *w = deferred_begin(t, l->whole);
    if (l->resets)
        resp_ok(w);
    else
        acl_log_reply(&l->all, w, l->count, io_wall_us(t->io) / 1000);
    deferred_end(t, l->whole);
    deferred_finish(t, l->whole);
    acl_log_clear(&l->all);
    mem_free_sized(l, sizeof(*l));
}

void acl_command_log(struct local_call *call) {
    int64_t count = LOG_COUNT;
    bool resets = call->argc == 3 && slice_is(call->argv[2], "reset");
    if (call->argc > 3) {
        struct buf text = {0};
        describe_wrong_use(&text, call->argv);
        client_reply_error(call->client, buf_cstr(&text));
        buf_deinit(&text);
        return;
    }
    if (call->argc == 3 && !resets && !num_parse_int64(call->argv[2].ptr, call->argv[2].len, &count)) {
        client_reply_error(call->client, "ERR value is not an integer or out of range");
        return;
    }
    struct log_call *l = mem_zalloc(sizeof(*l));
    l->whole = deferred_create(call->client, call->spec);
    acl_log_init(&l->all);
    l->count = count > 0 ? (size_t)count : 0;
    l->resets = resets;
    crew_visit_all(call->client->thread, &l->call, CREW_CLIENTS, visit, done);
}
