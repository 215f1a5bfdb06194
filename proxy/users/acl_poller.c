/* Keeps each shard's latest reply to ACL LIST, and builds a new user table when a reply or the map has
 * changed. A shard that is down or late counts with its previous reply. A shard that refuses, because it
 * has no ACLs or the proxy lacks permission, counts as having no users.
 *
 * A round first asks for the version of the shard's users (acl_users_version in INFO), and for the list only
 * if that has changed. A server that gives no version, such as Redis, is asked for the list in every round.
 */
#include "proxy/users/acl_poller.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/metrics/info_text.h"
#include "proxy/servers/backend.h"
#include "proxy/users/access.h"
#include "proxy/users/user_table.h"

#define ROUND_EVERY_US  1000000
#define FAILED_EVERY_US 100000  /* minimum interval of rounds caused by failed logins */
#define ROUND_MAX_US    500000  /* a stalled server delays a login this long, if users are known */
#define DISPUTE_US      3000000 /* shards may disagree this long unlogged, while a change spreads */

/* The latest reply of one shard. */
struct answer {
    struct buf users; /* its reply to ACL LIST */
    bool received, refused;
    unsigned lists_pending; /* unanswered ACL LIST requests */
    struct backend *conn;   /* private, so that ACL LIST never queues behind clients; may be NULL */
    /* These three describe the server at the other end of `conn`, and are reset with it. */
    uint64_t version;       /* of `users`; 0: unknown */
    uint64_t asked_version; /* its version just before the latest ACL LIST */
    bool unversioned;       /* it gives no version */
};

struct acl_poller {
    struct clients *clients;
    struct answer *of; /* indexed by shard number */
    unsigned count;
    const struct user_table *user_table; /* refcounted; the latest table, or NULL before the first */
    struct link queued, in_round;        /* waiters for the next round, and for the running one */
    bool polling, publishing;            /* the two phases of a round; at most one is true */
    bool active; /* set when the users are first needed; polling continues from then on */
    uint16_t round;
    unsigned left; /* replies outstanding in this round; 0 unless `polling` */
    int64_t began_us;
    uint64_t epoch;      /* of the map for which the latest table was built */
    bool changed;        /* some shard's reply has changed since then */
    bool refusal_logged; /* a shard's refusal to list its users has been logged */
    int64_t disputed_us; /* since when shards disagree; 0: they do not */
    bool dispute_logged; /* the disagreement has been logged */
    bool bypass_logged;  /* it has been logged that clients bypass the servers' default user */
};

struct publication {
    struct crew_call call;
    struct acl_poller *acl_poller;
    const struct user_table *user_table; /* refcounted */
};

static struct thread *thread_of(const struct acl_poller *c) {
    return c->clients->thread;
}

/* --- the end of a round --- */

static void answer_all(struct acl_poller *c) {
    LIST_DRAIN(struct acl_poller_wait, w, &c->in_round, link) {
        crew_go_on(thread_of(c), &w->call);
    }
}

static void finish(struct acl_poller *c) {
    answer_all(c);
    if (!list_empty(&c->queued)) acl_poller_tend(c->clients, io_now_us(thread_of(c)->io));
}

static bool take(void *member, struct crew_call *call) {
    struct clients *clients = member;
    if (!clients->thread->closing)
        access_take(clients, LIST_OWNER(call, struct publication, call)->user_table);
    return true;
}

/* After all threads have stopped, calls cannot continue; acl_poller_destroy completes the waiters instead. */
static void taken(struct crew_call *call) {
    struct publication *t = LIST_OWNER(call, struct publication, call);
    struct acl_poller *c = t->acl_poller;
    user_table_return(&t->user_table);
    mem_free_sized(t, sizeof(*t));
    if (thread_of(c)->ended) return;
    must(c->publishing);
    c->publishing = false;
    finish(c);
}

static void publish(struct acl_poller *c) {
    struct publication *t = mem_zalloc(sizeof(*t));
    t->acl_poller = c;
    t->user_table = user_table_hold(c->user_table);
    c->publishing = true;
    crew_visit_all(thread_of(c), &t->call, CREW_CLIENTS, take, taken);
}

static void make_user_table(struct acl_poller *c) {
    const struct topology *map = c->clients->servers->map;
    struct slice *replies = mem_alloc((c->count + 1) * sizeof(*replies));
    unsigned count = 0;
    TOPOLOGY_FOR(i, map)
    if (i < c->count && c->of[i].received)
        replies[count++] = c->of[i].refused ? SLICE("*0\r\n") : buf_slice(&c->of[i].users);
    user_table_return(&c->user_table);
    c->user_table = user_table_create(replies, count);
    c->epoch = map->epoch;
    mem_free(replies);
}

/* Logs a lasting disagreement between shards, once. */
static void log_dispute(struct acl_poller *c) {
    bool proxy_rules = thread_of(c)->conf->default_user == DEFAULT_USER_PROXY;
    const struct user_entry *m =
        c->user_table ? user_table_disputed(c->user_table, proxy_rules ? "default" : "") : NULL;
    int64_t now_us = io_now_us(thread_of(c)->io);
    if (m == NULL || c->refusal_logged) {
        c->disputed_us = 0;
        c->dispute_logged = false;
        return;
    }
    if (c->disputed_us == 0) c->disputed_us = now_us;
    if (c->dispute_logged || now_us - c->disputed_us < DISPUTE_US) return;
    c->dispute_logged = true;
    log_warning(
        thread_of(c)->log,
        "The shards do not agree about the user '%s': through the proxy it may do what all of them allow",
        m->name);
}

/* Whether clients that do not log in get the rights of a named server-user. */
static bool shares_server_user(const struct acl_poller *c) {
    const struct proxy_options *conf = thread_of(c)->conf;
    return conf->default_user == DEFAULT_USER_PROXY && conf->requirepass == NULL && conf->server_user;
}

/* Warns, once, if those clients would be refused or restricted by the servers. */
static void log_bypass(struct acl_poller *c) {
    const struct user_entry *user = c->user_table ? user_table_find(c->user_table, SLICE("default")) : NULL;
    bool bypassed =
        shares_server_user(c) && user && !(user->unrestricted && user_entry_needs_no_password(user));
    if (bypassed && !c->bypass_logged)
        log_warning(
            thread_of(c)->log,
            "The servers disable or restrict the user 'default', but this proxy serves clients without a "
            "login, with all rights of the user '%s'. Set 'default-user servers' or 'requirepass'",
            thread_of(c)->conf->server_user);
    c->bypass_logged = bypassed;
}

static void end_round(struct acl_poller *c) {
    must(c->polling && !c->publishing);
    c->polling = false;
    c->left = 0;
    if (thread_of(c)->closing) return;
    bool changed = c->changed || c->user_table == NULL || c->epoch != c->clients->servers->map->epoch;
    c->changed = false;
    if (changed) make_user_table(c);
    log_dispute(c);
    log_bypass(c);
    if (changed)
        publish(c);
    else
        finish(c);
}

/* --- replies --- */

/* Other errors, such as BUSY, are temporary. */
static bool is_refusal(const struct buf *reply) {
    return resp_is_error(buf_slice(reply), ERROR_ERR) || resp_is_error(buf_slice(reply), ERROR_NOPERM) ||
           resp_is_error(buf_slice(reply), ERROR_NOAUTH);
}

static void log_refusal(struct acl_poller *c, unsigned shard, const struct buf *reply) {
    const struct topology_shard *of = &c->clients->servers->map->shards[shard];
    if (c->refusal_logged) return;
    c->refusal_logged = true;
    log_warning(thread_of(c)->log,
                "Shard '%s' at %s does not list its users: clients log in as the default user alone, by the "
                "proxy's requirepass. Its reply: %.*s",
                of->name, of->primary.at, (int)(reply->len - 3 < 200 ? reply->len - 3 : 200), reply->ptr + 1);
}

static void keep(struct acl_poller *c, unsigned shard, struct buf *reply) {
    struct answer *a = &c->of[shard];
    bool refused = is_refusal(reply);
    if (!refused && reply->ptr[0] != '*') return;
    if (refused) log_refusal(c, shard, reply);
    a->version = refused || a->lists_pending ? 0 : a->asked_version;
    if (a->received && a->refused == refused && (refused || slice_eq(buf_slice(&a->users), buf_slice(reply))))
        return;
    a->received = c->changed = true;
    a->refused = refused;
    buf_deinit(&a->users);
    if (refused) return;
    a->users = *reply;
    *reply = (struct buf){0};
}

static bool any_refused(const struct acl_poller *c) {
    TOPOLOGY_FOR(i, c->clients->servers->map)
    if (i < c->count && c->of[i].refused) return true;
    return false;
}

/* A request's `part` holds its round and its shard. */
static unsigned shard_of(const struct request *r) {
    return r->part & UINT16_MAX;
}

static bool is_usable(const struct acl_poller *c, const struct request *r) {
    const struct topology *map = c->clients->servers->map;
    unsigned shard = shard_of(r);
    bool known = shard < c->count && topology_has_shard(map, shard);
    return !(r->flags & REQUEST_FAILED) && r->reply.len > 3 && known && !thread_of(c)->closing;
}

static void count_reply(struct acl_poller *c, const struct request *r) {
    if (!c->polling || r->part >> 16 != c->round || --c->left) return;
    if (c->refusal_logged && !any_refused(c)) c->refusal_logged = false;
    end_round(c);
}

/* A reply that arrives after its round has ended is kept for the next round. */
static void on_acl_list(struct request *r) {
    struct acl_poller *c = r->owner;
    c->of[shard_of(r)].lists_pending--;
    if (is_usable(c, r)) keep(c, shard_of(r), &r->reply);
    count_reply(c, r);
}

static void ask_for_list(struct acl_poller *c, uint32_t part, uint64_t version) {
    struct answer *a = &c->of[part & UINT16_MAX];
    a->asked_version = version;
    a->lists_pending++;
    backend_ask(a->conn, on_acl_list, c, part, (struct slice[]){SLICE("ACL"), SLICE("LIST")}, 2);
}

/* Returns 0 if the reply to INFO has no version. */
static uint64_t version_in(const struct buf *reply) {
    struct slice value = info_text_field(buf_slice(reply), "acl_users_version");
    uint64_t version;
    return num_parse_uint64(value.ptr, value.len, &version) ? version : 0;
}

static void on_info(struct request *r) {
    struct acl_poller *c = r->owner;
    struct answer *a = &c->of[shard_of(r)];
    if (is_usable(c, r) && a->conn) {
        uint64_t version = version_in(&r->reply);
        a->unversioned = version == 0 && (r->reply.ptr[0] != '-' || is_refusal(&r->reply));
        if (version == 0 || version != a->version) {
            ask_for_list(c, r->part, version);
            return;
        }
    }
    count_reply(c, r);
}

/* --- the start of a round --- */

static void grow(struct acl_poller *c) {
    unsigned count = c->clients->servers->map->shard_count;
    if (count <= c->count) return;
    c->of = mem_realloc(c->of, count * sizeof(*c->of));
    memset(c->of + c->count, 0, (count - c->count) * sizeof(*c->of));
    c->count = count;
}

/* A shard's number may be given to another shard later. */
static void forget_removed_shards(struct acl_poller *c) {
    const struct topology *map = c->clients->servers->map;
    for (unsigned i = 0; i < c->count; i++) {
        if (topology_has_shard(map, i)) continue;
        c->of[i].received = false;
        c->of[i].version = 0;
    }
}

static void broken(struct backend *b) {
    const struct acl_poller *c = ((struct clients *)b->upstream->thread->members[CREW_CLIENTS])->acl_poller;
    for (unsigned i = 0; i < c->count; i++)
        if (c->of[i].conn == b) c->of[i].conn = NULL;
}

/* Returns the connection to the shard's current primary, replacing one to an earlier primary. */
static struct backend *conn_to(struct answer *a, struct upstream *u) {
    if (a->conn && a->conn->upstream != u) backend_close(a->conn, "the shard has a new primary");
    if (a->conn) return a->conn;
    a->version = 0;
    a->unversioned = false;
    a->conn = backend_private(u, 0, 2, NULL, NULL, broken);
    return a->conn;
}

static void ask(struct acl_poller *c, uint16_t shard) {
    uint32_t part = (uint32_t)c->round << 16 | shard;
    if (conn_to(&c->of[shard], servers_upstream(c->clients->servers, shard)) == NULL) return;
    c->left++;
    if (c->of[shard].unversioned)
        ask_for_list(c, part, 0);
    else
        backend_ask(c->of[shard].conn, on_info, c, part, (struct slice[]){SLICE("INFO"), SLICE("stats")}, 2);
}

static void begin(struct acl_poller *c) {
    LIST_DRAIN(struct acl_poller_wait, w, &c->queued, link) {
        list_append(&c->in_round, &w->link);
    }
    grow(c);
    forget_removed_shards(c);
    c->began_us = io_now_us(thread_of(c)->io);
    must(!c->polling && !c->publishing);
    c->polling = true;
    c->round++;
    c->left = 1;
    TOPOLOGY_FOR(i, c->clients->servers->map) ask(c, i);
    if (--c->left == 0) end_round(c);
}

static bool is_due(const struct acl_poller *c, int64_t now_us) {
    int64_t since_us = now_us - c->began_us;
    if (since_us >= ROUND_EVERY_US || c->round == 0) return true;
    LIST_FOR(at, next, &c->queued)
    if (since_us >= FAILED_EVERY_US ||
        LIST_OWNER(at, struct acl_poller_wait, link)->why == ACL_POLLER_CHANGED)
        return true;
    return false;
}

/* Before the first reply every login would fail, so a round then waits as long as any request. */
static bool any_received(const struct acl_poller *c) {
    for (unsigned i = 0; i < c->count; i++)
        if (c->of[i].received) return true;
    return false;
}

void acl_poller_tend(struct clients *clients, int64_t now_us) {
    struct acl_poller *c = clients->acl_poller;
    if (c == NULL || !(c->active || shares_server_user(c)) || c->publishing || clients->thread->closing)
        return;
    int64_t way_us = UPSTREAM_FIRST_REPLY_TRIPS * clients->servers->map->round_trip_us;
    if (c->polling && now_us - c->began_us > ROUND_MAX_US + way_us && any_received(c))
        end_round(c);
    else if (!c->polling && is_due(c, now_us))
        begin(c);
}

/* --- waiters --- */

static bool visit(void *member, struct crew_call *call) {
    struct clients *clients = member;
    struct acl_poller *c = clients->acl_poller;
    if (clients->thread->closing) return true;
    c->active = true;
    list_append(&c->queued, &LIST_OWNER(call, struct acl_poller_wait, call)->link);
    acl_poller_tend(clients, io_now_us(clients->thread->io));
    return false;
}

static void done(struct crew_call *call) {
    struct acl_poller_wait *w = LIST_OWNER(call, struct acl_poller_wait, call);
    w->known(w);
}

void acl_poller_refresh(struct clients *clients, struct acl_poller_wait *w) {
    list_init(&w->link);
    crew_visit(clients->thread, 0, &w->call, CREW_CLIENTS, visit, done);
}

/* --- lifecycle --- */

void acl_poller_create(struct clients *clients) {
    struct acl_poller *c = mem_zalloc(sizeof(*c));
    c->clients = clients;
    list_init(&c->queued);
    list_init(&c->in_round);
    c->active = clients->thread->conf->default_user == DEFAULT_USER_SERVERS;
    clients->acl_poller = c;
}

static void end(struct link *waiting) {
    LIST_DRAIN(struct acl_poller_wait, w, waiting, link) {
        w->known(w);
    }
}

void acl_poller_destroy(struct clients *clients) {
    struct acl_poller *c = clients->acl_poller;
    clients->acl_poller = NULL;
    if (c == NULL) return;
    end(&c->in_round);
    end(&c->queued);
    for (unsigned i = 0; i < c->count; i++)
        buf_deinit(&c->of[i].users);
    mem_free(c->of);
    user_table_return(&c->user_table);
    mem_free_sized(c, sizeof(*c));
}
