/* What the proxy tells a server on a connection, apart from the requests of clients.
 *
 * The handshake ("greeting") is sent as one batch. The outlet holds back the requests behind it until all of
 * it is accepted, so after a rejection none of them has run. A change of database, protocol or watches on a
 * private connection is another such batch.
 *
 * The share (tell_share) is told before the first request that depends on it, and again when it changes. */
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/io/io_shm.h"
#include "common/protocol/libraries.h"
#include "common/protocol/pool_copies.h"
#include "proxy/core/resources.h"
#include "proxy/servers/backend_int.h"
#include "proxy/servers/hints.h"
#include "proxy/servers/identity.h"
#include <inttypes.h>
#include <stdio.h>

#define ASK_AGAIN_US   1000000 /* pause before a server that cannot coordinate is asked again */
#define SHARED_RESERVE 16      /* private connections leave rings for so many shared ones */

#define UNCHECKED_ERROR                                                                                      \
    "ERR Nothing was run, because the proxy has require-script-checks yes and this shard's server cannot "   \
    "check "                                                                                                 \
    "that a script stays within its shard. Upgrade the server to the proxy's release of Torc, or set the "   \
    "option to no"

/* --- offers: verbs that requests do not wait for, because the connection also works without them --- */

/* The answer to a verb between requests waits with their replies, and may become UNCONFIRMED with them. */
static bool is_accepted(const struct backend *b, enum verb verb, struct slice reply) {
    return verb_is_answered(verb, reply) ||
           (b->understands[VERB_SENDER] && resp_is_error(reply, ERROR_UNCONFIRMED));
}

static void on_offer_answered(struct request *r) {
    struct backend *b = r->owner;
    b->understands[r->part] = is_accepted(b, r->part, buf_slice(&r->reply));
    if (!(r->flags & REQUEST_FAILED) && r->reply.len && r->reply.ptr[0] == '-')
        b->upstream->errors--; /* a refusal, as from Redis, is no fault */
    if (r->part == VERB_HALT && b->credentials == NULL && !(r->flags & REQUEST_FAILED))
        b->upstream->declines_halts = !b->understands[VERB_HALT];
    if (r->part == VERB_WATCHER && b->understands[VERB_WATCHER])
        buf_append(&b->watch_token, r->reply.ptr + 1, r->reply.len - 3);
    if ((r->part == VERB_HALT || r->part == VERB_MEMORY) && b->state == BACKEND_UP)
        io_shm_confirm(&b->stream, slice_eq(buf_slice(&r->reply), SLICE("+" VERB_SHARES_MEMORY "\r\n")));
    if (r->part == VERB_SENDER && !(r->flags & REQUEST_FAILED))
        b->has_refused_repeat |= b->has_repeat && !b->understands[VERB_SENDER];
    if (r->part == VERB_MEMORY) backend_give_back(b);
}

static bool has_copies(const struct upstream *u) {
    return u->in_pool && u->thread->conf->pool_copies > 1;
}

static bool offers_halt(const struct backend *b) {
    return b->kind == BACKEND_SHARED && !b->upstream->is_sentinel && !has_copies(b->upstream);
}

/* The server looks for this offer at VERB_HALT, so it needs no request of its own. A tracking connection can
 * get a push at any time, and so has no safe moment to switch. */
void backend_offer_memory(struct backend *b) {
    const struct thread *t = b->upstream->thread;
    if (t->conf->shared_memory && offers_halt(b) && b->conns_id == 0 && resources_allow_rings(t, 1))
        io_shm_offer(&b->stream);
}

static void offer(struct backend *b, enum verb verb) {
    backend_ask(b, on_offer_answered, b, verb,
                VERB_ARGV(verb, slice_of(verb == VERB_HALT ? VERB_HALT_WAITS : "")), VERB_ARGC);
}

/* No client's request is sent behind the offer, so its timeout cannot end a pop. A client's user may lack the
 * right to the verb. If no shared connection has got shared memory, this one will not either. */
bool backend_offer_memory_when_idle(struct backend *b) {
    const struct thread *t = b->upstream->thread;
    if (b->credentials || io_shm_streams(t->io) == 0 || !io_shm_has_few_links(t->io) ||
        !resources_allow_rings(t, 1 + SHARED_RESERVE) || !io_shm_offer(&b->stream))
        return false;
    offer(b, VERB_MEMORY);
    return true;
}

/* --- the share --- */

static bool refuses_scripts(const struct backend *b) {
    return b->ignores_share && b->upstream->thread->conf->require_script_checks &&
           topology_shards(*b->upstream->traffic->map) > 1;
}

/* Scripts that were queued during the handshake cannot be taken out of the outlet. Nothing has been sent yet,
 * so all its requests fail. */
static void refuse_queued_scripts(struct backend *b) {
    const struct request *r = b->first;
    while (r && !(r->flags & REQUEST_RUNS_SCRIPT))
        r = r->behind;
    if (r) backend_end(b, "it does not check scripts", UNCHECKED_ERROR);
}

static void on_share_told(struct request *r) {
    struct backend *b = r->owner;
    struct upstream *u = b->upstream;
    char title[UPSTREAM_TITLE_MAX];
    struct slice reply = buf_slice(&r->reply);
    if (r->flags & REQUEST_FAILED) return;
    b->ignores_share = !is_accepted(b, VERB_ONLY_SHARD, reply); /* all three have one answer */
    if (b->greetings && refuses_scripts(b)) refuse_queued_scripts(b);
    if (u->share_warned || !b->ignores_share) return;
    bool denied = resp_is_error(reply, ERROR_NOPERM);
    if (!denied && topology_shards(*u->traffic->map) == 1) return;
    u->share_warned = true;
    log_warning(
        u->thread->log,
        "%s does not check scripts: their undeclared keys, PUBLISH, KEYS and the like may reach only this "
        "shard, without an error. %s",
        upstream_title(u, title),
        denied ? "If it is a Torc server, give 'server-user' the permission +client|capa"
               : "A Torc server of the proxy's release checks them, and 'require-script-checks yes' refuses "
                 "them");
}

/* Tells the server that this is a proxy, its pins, and whether there are other shards (enum key_share in
 * server/keyspace/request/session.h). Only requests that depend on it cause this. Other servers ignore or
 * reject it.
 */
static void tell_share(struct backend *b) {
    struct upstream *u = b->upstream;
    const struct topology *map = *u->traffic->map;
    if (b->share_hash && b->share_epoch == map->epoch) return;
    const char *tag = u->thread->conf->pool_hash_tag;
    enum verb share = topology_shards(map) == 1                          ? VERB_ONLY_SHARD
                      : !map->is_pool || (tag && strcmp(tag, "{}") == 0) ? VERB_SHARD_BY_TAG
                                                                         : VERB_SHARD_BY_NAME;
    struct buf pins = {0};
    if (map->is_pool && u->thread->conf->pool_copies > 1) buf_append_str(&pins, POOL_COPIES_MARK);
    pins_print(&map->pins, &pins);
    if (share == VERB_SHARD_BY_NAME) buf_append_str(&pins, tag && tag[0] ? tag : "-");
    const struct slice *words = VERB_ARGV(share, slice_of(buf_cstr(&pins)));
    uint64_t hash = (upstream_hash(words[2]) + 31 * upstream_hash(words[3])) | 1;
    if (b->share_hash == 0) offer(b, VERB_SCRIPT_ERRORS);
    if (hash != b->share_hash) backend_send_own(b, words, VERB_ARGC, on_share_told);
    b->share_epoch = map->epoch;
    b->share_hash = hash;
    buf_deinit(&pins);
}

static bool prepare_share(struct backend *b, struct request *r) {
    tell_share(b);
    if (!(r->flags & REQUEST_RUNS_SCRIPT) || likely(!refuses_scripts(b))) return true;
    r->flags &= (uint16_t)~REQUEST_RUNS_SCRIPT;
    backend_send_words(
        b, r,
        (struct slice[]){SLICE("EVAL"), SLICE("return {err=ARGV[1]}"), SLICE("0"), SLICE(UNCHECKED_ERROR)},
        4);
    return false;
}

/* --- receipts --- */

static __attribute__((format(printf, 4, 5))) void send_verb(struct backend *b, struct request *r,
                                                            enum verb verb, const char *format, ...) {
    char text[80];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    r->part = verb;
    b->upstream->own_requests++;
    backend_send_words(b, r, VERB_ARGV(verb, slice_of(text)), VERB_ARGC);
}

static void offer_sender(struct backend *b) {
    struct thread *t = b->upstream->thread;
    char seed[80];
    snprintf(seed, sizeof(seed), "%s %u %" PRIu64, t->crew->sender_id, t->index, ++t->senders);
    b->sender = upstream_hash(slice_of(seed)) >> 2 | 1;
    send_verb(b, request_new(t, NULL, on_offer_answered, b), VERB_SENDER, "%" PRIu64 " %" PRIu64, b->sender,
              b->requests + 1);
}

/* See server/net/proxies.h. The id is a secret, so that no client can speak for this proxy. */
static void offer_proxy_id(struct backend *b) {
    struct thread *t = b->upstream->thread;
    send_verb(b, request_new(t, NULL, on_offer_answered, b), VERB_PROXY, "%" PRIx64,
              upstream_hash(slice_of(t->crew->sender_id)));
}

/* Requests are queued before the handshake ends, so the server's previous answer counts until then. */
static void decide_on_names(struct backend *b) {
    const struct upstream *u = b->upstream;
    b->names_requests = b->sender && u->identity.keeps_receipts && !u->identity.numbers_requests;
}

/* The confirmation is sent before a request, not behind the last one, which may block. */
static void confirm_replies(struct backend *b, void (*done)(struct request *r)) {
    struct thread *t = b->upstream->thread;
    uint64_t first = b->first ? b->first->number : b->requests + 1;
    if (b->first_postponed && b->first_postponed->number < first) first = b->first_postponed->number;
    b->owes_confirmation = false;
    b->confirmed_requests = b->requests;
    b->received_bytes = 0;
    b->unconfirmed_us = first > b->requests && list_empty(&b->doubts) ? 0 : io_now_us(t->io);
    if (list_empty(&b->doubts))
        send_verb(b, request_new(t, NULL, done, b), VERB_RECEIVED, "%" PRIu64, first - 1);
}

static void give_back(struct request *r) {
    backend_give_back(r->owner);
}

bool backend_confirm_when_idle(struct backend *b) {
    bool is_spare = list_linked(&b->spare);
    if (b->unconfirmed_us == 0 || !b->understands[VERB_SENDER] || !list_empty(&b->doubts)) return false;
    if (b->first || (backend_is_private(b) && !is_spare)) {
        b->owes_confirmation = true;
        return false;
    }
    list_remove(&b->spare);
    b->upstream->spare_count -= is_spare;
    confirm_replies(b, is_spare ? give_back : request_ignore);
    return true;
}

/* Another shard has no receipt of the earlier attempt, so it may get the request only while the primary that
 * lacked that attempt still leads. */
static bool may_repeat_at(const struct backend *b, const struct request_name *name) {
    const struct topology *map = *b->upstream->traffic->map;
    uint16_t shard = topology_shard_named(map, slice_of(name->shard));
    if (b->sender == 0 || (b->greetings == 0 && !b->understands[VERB_SENDER])) return false;
    return shard == TOPOLOGY_NONE || map->shards[shard].epoch == name->absent_epoch ||
           strcmp(name->shard, b->upstream->shard) == 0;
}

/* The verb counts as a part of `r`, so that a halt never puts it before another request
 * (ordering/skipped_requests.c).
 */
static void tell_name(struct backend *b, struct request *r) {
    struct thread *t = b->upstream->thread;
    struct request *verb = request_new(t, NULL, request_ignore, NULL);
    verb->whole = r->whole ? r->whole : r;
    verb->place = r->place;
    b->has_repeat = true;
    b->has_refused_repeat |= !may_repeat_at(b, r->name);
    send_verb(b, verb, VERB_REPEAT, "%s%" PRIu64 " %" PRIu64 " %" PRId64,
              r->name->precedes_write ? VERB_REPEAT_PRECEDES_WRITE : "", r->name->sender, r->name->number,
              request_name_age_ms(t, r->name));
}

bool backend_prepare(struct backend *b, struct request *r) {
    if (b->owes_confirmation) confirm_replies(b, request_ignore);
    if (r->flags & REQUEST_NEEDS_SHARE && !prepare_share(b, r)) return false;
    if (r->name) tell_name(b, r);
    if (b->names_requests) b->upstream->traffic->names_request(b, r);
    return true;
}

/* --- the handshake --- */

enum greeting {
    GREETING_AUTH,
    GREETING_PROTO,
    GREETING_DB,
    GREETING_USER,
    GREETING_IDENTITY,
    GREETING_RUN_ID,
    GREETING_COORDINATE,
    GREETING_PAUSE, /* only makes requests wait for the replies before it */
};

/* A rejected proxy password marks the server as down, because all connections use it. Other rejections
 * concern only this connection. */
static void refused(struct backend *b, enum greeting what, const struct buf *reply) {
    struct upstream *u = b->upstream;
    char why[96], text[1024];
    snprintf(why, sizeof(why), "%.*s", (int)(reply->len - 3), reply->ptr + 1);
    if (what == GREETING_AUTH) {
        upstream_note_down(u, why);
        snprintf(text, sizeof(text), "CLUSTERDOWN shard '%s' at %s does not take the proxy's password: %s",
                 u->shard, u->at, why);
    } else if (what == GREETING_PROTO) {
        u->resp3 = RESP3_REFUSED;
        snprintf(text, sizeof(text), "NOPROTO shard '%s' at %s does not speak RESP3; say HELLO 2: %s",
                 u->shard, u->at, why);
    } else if (what == GREETING_USER) {
        snprintf(
            text, sizeof(text),
            "NOPERM shard '%s' at %s does not take the name and password of this client any more; log in "
            "again: %s",
            u->shard, u->at, why);
    } else if (resp_is_error(buf_slice(reply), ERROR_BUSY)) {
        snprintf(text, sizeof(text), "%.*s", (int)(reply->len - 3), reply->ptr + 1);
    } else {
        snprintf(text, sizeof(text), "ERR shard '%s' at %s does not serve database %d: %s", u->shard, u->at,
                 b->db, why);
    }
    backend_end(b, why, text);
}

/* Nothing but the handshake has been sent, so after a failure the requests can wait for another server. */
static bool passes_identity_check(struct backend *b, struct slice reply) {
    struct upstream *u = b->upstream;
    const char *why = NULL;
    enum identity_result result = identity_check(*u->traffic->map, u, reply, &why);
    if (result == IDENTITY_PASSED) {
        if (b->sender) u->identity.numbers_requests = b->understands[VERB_SENDER];
        decide_on_names(b);
        upstream_note_up(u);
        return true;
    }
    (result == IDENTITY_OTHER_ROLE ? upstream_note_lacks_role : upstream_note_down)(u, why);
    backend_close(b, why);
    return false;
}

/* The waiting requests may have been routed before the restart was known, so they must not be sent. */
static bool passes_restart_check(struct backend *b, struct slice reply) {
    struct upstream *u = b->upstream;
    hints_note_run_id(u, reply);
    struct hints_status status = hints_status(u->thread, hints_server_id(u->shard));
    u->restarts = status.restarts;
    if (u->restarts == b->restarts) return true;
    backend_close(b, status.same_as ? "it is listed twice in the pool" : "it has restarted");
    return false;
}

static void refuse_coordination(struct backend *b) {
    struct upstream *u = b->upstream;
    struct buf text = {0};
    u->uncoordinated_until_us = io_now_us(u->thread->io) + ASK_AGAIN_US;
    upstream_explain_crossslot(u, &text);
    backend_end(b, "it runs no transactions across shards", buf_cstr(&text));
    buf_deinit(&text);
}

static void greeted(struct request *r) {
    struct backend *b = r->owner;
    if (b->state == BACKEND_CLOSING) return;
    bool error = r->reply.len > 3 && r->reply.ptr[0] == '-';
    if (r->part == GREETING_IDENTITY) {
        if (!passes_identity_check(b, buf_slice(&r->reply))) return;
    } else if (r->part == GREETING_RUN_ID) {
        if (r->flags & REQUEST_FAILED || !passes_restart_check(b, buf_slice(&r->reply))) return;
    } else if (r->part == GREETING_COORDINATE) {
        if (!verb_is_answered(VERB_COORDINATE, buf_slice(&r->reply))) {
            refuse_coordination(b);
            return;
        }
    } else if (error && r->part != GREETING_PAUSE &&
               !(r->part == GREETING_AUTH && request_has_error(r, ERROR_NO_PASSWORD))) {
        refused(b, r->part, &r->reply);
        return;
    }
    must(b->greetings > 0);
    if (--b->greetings == 0) {
        outlet_open(&b->out);
        backend_touch(b);
    }
}

static void greet(struct backend *b, enum greeting what, const struct slice *words, int count) {
    struct request *r = request_new(b->upstream->thread, NULL, greeted, b);
    r->part = what;
    b->greetings++;
    backend_send_words(b, r, words, count);
}

static void greet_proto(struct backend *b) {
    greet(b, GREETING_PROTO, (struct slice[]){SLICE("HELLO"), b->proto == 3 ? SLICE("3") : SLICE("2")}, 2);
}

static void greet_db(struct backend *b) {
    char text[NUM_INT64_CHARS_MAX];
    struct slice db = {text, num_format_int64(text, b->db)};
    greet(b, GREETING_DB, (struct slice[]){SLICE("SELECT"), db}, 2);
}

void backend_turn_to(struct backend *b, int db, uint8_t proto) {
    bool other_db = b->db != db, other_proto = b->proto != proto;
    b->db = db;
    b->proto = proto;
    if (other_proto) greet_proto(b);
    if (other_db) greet_db(b);
    if (other_proto || other_db) outlet_hold(&b->out);
}

static void on_client_id(struct request *r) {
    struct backend *b = r->owner;
    if (r->reply.len > 3 && r->reply.ptr[0] == ':')
        num_parse_int64(r->reply.ptr + 1, r->reply.len - 3, &b->server_id);
}

static void greet_coordinator(struct backend *b, struct slice tokens) {
    greet(b, GREETING_COORDINATE, VERB_ARGV(VERB_COORDINATE, tokens), VERB_ARGC);
}

static void greet_user(struct backend *b) {
    greet(b, GREETING_USER, (struct slice[]){SLICE("AUTH"), b->credentials->user, b->credentials->password},
          3);
}

/* A client's user may lack the right to CLIENT CAPA, so the proxy logs in as itself for that command. */
void backend_name_watches(struct backend *b, struct slice tokens) {
    const struct proxy_options *conf = b->upstream->thread->conf;
    must(b->kind == BACKEND_COORDINATING);
    if (b->credentials) {
        struct slice user =
            slice_of(conf->server_password && conf->server_user ? conf->server_user : "default");
        greet(b, GREETING_AUTH,
              (struct slice[]){SLICE("AUTH"), user,
                               slice_of(conf->server_password ? conf->server_password : "")},
              3);
    }
    greet_coordinator(b, tokens);
    if (b->credentials) greet_user(b);
    outlet_hold(&b->out);
}

/* AUTH with a password alone logs in as the default user, and is the only form before Redis 6.0. */
void backend_greet(struct backend *b) {
    const struct proxy_options *conf = b->upstream->thread->conf;
    bool sentinel = b->upstream->is_sentinel;
    const char *user = sentinel ? conf->sentinel_user : conf->server_user;
    const char *password = sentinel ? conf->sentinel_password : conf->server_password;
    if (password && user)
        greet(b, GREETING_AUTH, (struct slice[]){SLICE("AUTH"), slice_of(user), slice_of(password)}, 3);
    else if (password)
        greet(b, GREETING_AUTH, (struct slice[]){SLICE("AUTH"), slice_of(password)}, 2);
    b->identifies = identity_is_checked(*b->upstream->traffic->map, b->upstream);
    if (b->identifies && b->kind & BACKEND_SERVES_CLIENTS)
        offer_sender(b); /* answered before any request is sent */
    decide_on_names(b);
    if (b->identifies) greet(b, GREETING_IDENTITY, (struct slice[]){SLICE("GUARD"), SLICE("STATUS")}, 2);
    if (has_copies(b->upstream)) {
        b->restarts = b->upstream->restarts;
        greet(b, GREETING_RUN_ID, (struct slice[]){SLICE("INFO"), SLICE("server")}, 2);
    }
    if (!sentinel && !has_copies(b->upstream)) offer_proxy_id(b);
    if (b->proto == 3) greet_proto(b);
    if (b->db) greet_db(b);
    if (conf->sentinels && !sentinel) /* Torc does not disconnect a proxy when it is demoted */
        backend_send_own(
            b,
            (struct slice[]){SLICE("CLIENT"), SLICE("SETINFO"), SLICE("lib-name"), SLICE(LIBRARY_OF_PROXY)},
            4, request_ignore);
    if (b->upstream->primary) backend_send_own(b, &SLICE("READONLY"), 1, request_ignore);
    if (backend_is_private(b))
        backend_send_own(b, (struct slice[]){SLICE("CLIENT"), SLICE("ID")}, 2, on_client_id);
    if (offers_halt(b)) offer(b, VERB_HALT);
    bool in_deployment = !sentinel && topology_is_deployment(*b->upstream->traffic->map);
    if (in_deployment && !conf->spread_publish) offer(b, VERB_ORDER);
    if (in_deployment && b->kind & BACKEND_SERVES_CLIENTS) offer(b, VERB_CALLER);
    bool asks_for_checks = conf->require_script_checks && !sentinel;
    if (b->credentials || b->kind == BACKEND_COORDINATING || asks_for_checks)
        tell_share(b);
    else if (b->kind & BACKEND_CANCELS)
        offer(b, VERB_SCRIPT_ERRORS);
    if (asks_for_checks) greet(b, GREETING_PAUSE, &SLICE("PING"), 1);
    if (b->kind == BACKEND_COORDINATING)
        greet_coordinator(b, SLICE(""));
    else if (b->kind == BACKEND_CLIENT && in_deployment)
        offer(b, VERB_WATCHER);
    if (b->credentials) greet_user(b); /* comes last: this user may not be allowed the commands above */
    if (b->greetings) outlet_hold(&b->out);
}
