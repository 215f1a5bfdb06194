/* Each attempt parses the request anew and asks the current map for the coordinator. A request is repeated
 * only if the server has said that it did not run, also in an inquiry (ordering/recovery.h), or if none of
 * its bytes were sent.
 *
 * The coordinator tracks no keys for a caching client. So the proxy first reads each key with EXISTS on the
 * client's tracking connections: from then on the key's owner reports every change. */
#include "proxy/features/transactions/across.h"
#include "common/base/mem.h"
#include "common/commands/across.h"
#include "common/commands/feature_level.h"
#include "common/commands/key_search.h"
#include "common/resp/resp_reply.h"
#include "proxy/clients/deferred.h"
#include "proxy/clients/walk.h"
#include "proxy/core/retry.h"
#include "proxy/features/transactions/exec_errors.h"
#include "proxy/features/transactions/tally.h"
#include "proxy/features/transactions/watches.h"
#include "proxy/ordering/old_receipts.h"
#include "proxy/ordering/outage.h"
#include "proxy/ordering/recovery.h"
#include "proxy/ordering/redirect.h"
#include "proxy/ordering/scripts.h"
#include "proxy/servers/map/crossings.h"

#define TRYAGAIN_US      1500000 /* an earlier TRYAGAIN is not about a lock that was waited for */
#define EXTRA_MS_MAX     3600000
#define MAJORITY_LEAD    4  /* keys that a shard must have more than all others together */
#define OWNER_CHECKS_MAX 64 /* keys whose owner is looked for after a server has disagreed with the map */

#define SHARD_DOWN_REPLY "-CLUSTERDOWN a shard of these keys is down. Nothing was executed\r\n"

struct across {
    struct across_request request; /* without its text */
    struct clients *clients;
    struct buf text;
    struct buf lengths; /* a size_t for each command in `text` */
    struct buf error;   /* the reply if there is no further attempt */
    struct retry retry;
    struct backend *backend; /* of the attempt in flight, or NULL */
    int64_t begun_us;
    int64_t extra_us; /* the latest backend.extra_us */
    unsigned tries, tracked_reads, owner_checks;
    bool was_sent, has_searched_script, is_script, searches_keys, may_write;
    struct request *named; /* owned; keeps the name from one attempt to the next */
    bool has_inquired;
    bool has_newer_command; /* one that is above the base feature level */
    bool has_home_slot;     /* a server has found an undeclared key that is confined, */
    uint16_t home_slot;     /* in this slot */
    /* Of the current attempt: */
    const char *home; /* the site of its confined keys, or NULL; borrowed from the map while it is routed */
    uint16_t coordinator;
    uint32_t place; /* of a key at the coordinator */
    struct {
        uint32_t place; /* of a key at the shard that leads in a Boyer-Moore vote */
        int lead;
        bool is_chosen; /* instead of the last shard */
    } majority;
    uint64_t written;       /* upstream.bit of the shards that it may write to */
    struct slot_list slots; /* of its keys; empty while colocation is off */
    bool is_apart;          /* those slots are on several shards */
    struct upstream *down;  /* see down_shard */
    struct buf
        unreached; /* the name of a shard that its coordinator has missed, perhaps for an undeclared key */
};

/* --- the keys of a request --- */

typedef void key_visitor(void *across, const struct command_spec *spec, struct slice key);

static struct client *client_of(const struct across *a) {
    return a->request.whole->client;
}

static uint32_t place_of(const struct across *a, const struct command_spec *spec, struct slice key) {
    return router_command_place(&a->clients->servers->router, client_of(a)->db, spec, key);
}

struct visit {
    struct across *across;
    key_visitor *key;
};

static void visit_command(void *owner, const struct command_words *command, size_t len) {
    const struct visit *v = owner;
    buf_append(&v->across->lengths, &len, sizeof(len));
    v->across->searches_keys |= command_searches_keys(command->spec);
    v->across->may_write |=
        command->spec->flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE) || scripts_runs(command->spec);
    v->across->has_newer_command |= command->spec->feature_level != FEATURE_LEVEL_BASE;
    walk_keys(command, v->key, v->across);
}

/* Also sets a->lengths. */
static void each_key(struct across *a, key_visitor *visit) {
    if (a->request.exec.len)
        walk_commands(client_of(a), a->request.exec, visit_command, &(struct visit){a, visit});
    buf_clear(&a->lengths);
    walk_commands(client_of(a), buf_slice(&a->text), visit_command, &(struct visit){a, visit});
}

/* --- choosing the coordinator --- */

static bool add_shard(struct across *a, uint16_t shard) {
    const struct topology_shard *shards = a->clients->servers->map->shards;
    if (shard == TOPOLOGY_NONE || shard == a->coordinator) return false;
    if (a->coordinator != TOPOLOGY_NONE && strcmp(shards[shard].name, shards[a->coordinator].name) < 0)
        return false;
    a->coordinator = shard;
    return true;
}

static void add_key(void *across, const struct command_spec *spec, struct slice key) {
    struct across *a = across;
    struct servers *s = a->clients->servers;
    uint32_t place = place_of(a, spec, key);
    uint16_t shard = router_owner(&s->router, place);
    if (add_shard(a, shard)) a->place = place;
    if (shard != TOPOLOGY_NONE && spec->flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE))
        a->written |= servers_upstream(s, shard)->bit;
    if (crossings_are_counted(s)) slot_list_add(&a->slots, place);
}

static void count_vote(void *across, const struct command_spec *spec, struct slice key) {
    struct across *a = across;
    struct router *router = &a->clients->servers->router;
    a->majority.lead +=
        router_owner(router, place_of(a, spec, key)) == router_owner(router, a->majority.place) ? 1 : -1;
}

static void take_vote(void *across, const struct command_spec *spec, struct slice key) {
    struct across *a = across;
    if (a->majority.lead == 0) a->majority.place = place_of(a, spec, key);
    count_vote(a, spec, key);
}

/* A queue's script should run at the queue, and not at one job's key. That shard may refuse, so only the
 * first attempt goes there. The home of confined keys never refuses, so the script could starve there. */
static void prefer_majority(struct across *a) {
    a->majority.is_chosen = false;
    a->majority.lead = 0;
    if (!a->is_script || a->tries || confinement_is_used(&a->clients->servers->map->confinement)) return;
    each_key(a, take_vote);
    uint16_t shard = a->majority.lead < MAJORITY_LEAD
                         ? TOPOLOGY_NONE
                         : router_owner(&a->clients->servers->router, a->majority.place);
    if (shard == TOPOLOGY_NONE || shard == a->coordinator) return;
    a->majority.lead = 0;
    each_key(a, count_vote);
    if (a->majority.lead < MAJORITY_LEAD) return;
    a->majority.is_chosen = true;
    a->coordinator = shard;
    a->place = a->majority.place;
}

static void add_confined_key(void *across, const struct command_spec *spec, struct slice key) {
    struct across *a = across;
    const struct topology *map = a->clients->servers->map;
    const struct pin *pin = confinement_excluding(&map->confinement, NULL, client_of(a)->db, key);
    if (pin == NULL || command_has_slot_without_key(spec) || a->error.len) return;
    const char *site = confinement_site(&map->confinement, pin);
    if (a->home && strcmp(a->home, site) != 0) {
        buf_append_char(&a->error, '-');
        confinement_print_refusal(&map->confinement, pin, &a->error);
        buf_append_str(&a->error, "\r\n");
        return;
    }
    if (a->home == NULL) a->coordinator = TOPOLOGY_NONE;
    a->home = site;
    if (add_shard(a, map->owner[pin->slot])) a->place = pin->slot;
}

/* The coordinator gets the whole request, so confined keys decide. Those of two sites set a->error. */
static void prefer_home(struct across *a) {
    const struct topology *map = a->clients->servers->map;
    a->home = NULL;
    if (unlikely(confinement_is_used(&map->confinement))) each_key(a, add_confined_key);
    if (a->home || !a->has_home_slot) return;
    a->place = a->home_slot;
    a->coordinator = map->owner[a->home_slot];
}

/* If no key has an owner, any server can say so. NULL: there is no shard. */
static struct upstream *choose_coordinator(struct across *a) {
    struct servers *s = a->clients->servers;
    const struct watches *w = a->request.watches;
    a->coordinator = TOPOLOGY_NONE;
    each_key(a, add_key);
    a->is_apart = colocation_owner(&a->slots, s->map->owner) == SLOT_MAP_NONE;
    for (unsigned i = 0; w && i < watches_count(w); i++)
        add_shard(a, watches_shard(w, i, s->map));
    prefer_majority(a);
    prefer_home(a);
    if (a->coordinator == TOPOLOGY_NONE) a->coordinator = topology_next(s->map, 0);
    return a->coordinator < s->map->shard_count ? servers_upstream(s, a->coordinator) : NULL;
}

/* --- ending and repeating --- */

/* After an error, `whole` takes the name: an attempt whose reply was lost may yet come back. */
static void finish(struct across *a, struct buf *reply) {
    if (reply->len && reply->ptr[0] == '-') request_copy_name(a->request.whole, a->named);
    a->request.done(a->request.owner, reply);
    buf_deinit(&a->text);
    request_free(a->clients->thread, a->named);
    buf_deinit(&a->lengths);
    buf_deinit(&a->unreached);
    buf_deinit(&a->error);
    mem_free_sized(a, sizeof(*a));
}

static void set_error(struct across *a, struct slice reply) {
    buf_clear(&a->error);
    buf_append_slice(&a->error, reply);
}

static void check_shard(void *across, const struct command_spec *spec, struct slice key) {
    struct across *a = across;
    struct upstream *u = servers_owner(a->clients->servers, place_of(a, spec, key));
    if (upstream_is_unavailable(u) && !upstream_is_lost(a->down)) a->down = u;
}

/* The primary that the coordinator could not reach, or NULL. */
static struct upstream *unreached_shard(const struct across *a) {
    struct servers *s = a->clients->servers;
    uint16_t shard = topology_shard_named(s->map, buf_slice(&a->unreached));
    return shard == TOPOLOGY_NONE ? NULL : servers_upstream(s, shard);
}

/* A primary of its keys that is unavailable, a lost one if there is any; or NULL. */
static struct upstream *down_shard(struct across *a) {
    a->down = NULL;
    if (client_of(a) == NULL || servers_unavailable(a->clients->servers) == NULL) return NULL;
    if (upstream_is_unavailable(unreached_shard(a))) a->down = unreached_shard(a);
    each_key(a, check_shard);
    return a->down;
}

static void on_ended_early(struct thread *t, struct retry *retry) {
    struct across *a = LIST_OWNER(retry, struct across, retry);
    finish(a, &a->error);
}

static void end_early(struct across *a) {
    outage_retry(a->clients->thread, &a->retry, 0, down_shard(a), on_ended_early);
}

static void attempt(struct across *a);
static void retry_because_down(struct across *a, const struct upstream *u);

/* While all its shards are available, it may be waiting for a lock whose holder needs any other. */
static void on_retry_due(struct thread *t, struct retry *retry) {
    struct across *a = LIST_OWNER(retry, struct across, retry);
    struct client *c = client_of(a);
    int64_t since_us = a->begun_us + a->extra_us;
    struct outage_case k = {.whole = a->request.whole, buf_slice(&a->text), down_shard(a), &since_us};
    k.needs_others = k.shard == NULL;
    if (exec_errors_has(&a->error, ERROR_LOCKED)) {
        outage_note(c);
        k.cause = OUTAGE_LOCKED;
    }
    if (c == NULL || !across_is_possible(c) || outage_judge(t, &k) == OUTAGE_FAILS) {
        finish(a, &a->error);
        return;
    }
    a->begun_us = since_us - a->extra_us;
    struct upstream *suspect = a->down ? a->down : unreached_shard(a);
    if (suspect) backends_probe(suspect); /* this thread may have no other request for it */
    if (a->down) {
        retry_because_down(a, a->down);
    } else {
        t->stats.across_retries++;
        attempt(a);
    }
}

/* Joined requests that have a name stay together, because a receipt of that name would be for all. */
static bool may_be_separated(const struct across *a) {
    return a->request.may_have_run && a->named->name == NULL;
}

static void retry_later(struct across *a) {
    if (may_be_separated(a))
        end_early(a);
    else
        outage_retry(a->clients->thread, &a->retry, a->tries++, down_shard(a), on_retry_due);
}

static void retry_because_down(struct across *a, const struct upstream *u) {
    char text[UPSTREAM_REFUSAL_MAX];
    buf_clear(&a->error);
    buf_printf(&a->error, "-%s\r\n", upstream_refusal(u, text));
    outage_begin_wait(a->request.whole, u);
    (u && u->busy_conn ? end_early : retry_later)(a);
}

static void check_owner(void *across, const struct command_spec *spec, struct slice key) {
    struct across *a = across;
    if (a->owner_checks++ < OWNER_CHECKS_MAX && !command_has_slot_without_key(spec))
        redirect_find_key_owner(a->clients, client_of(a)->db, key);
}

/* The sentinels usually bring the new map in a moment. Asking the servers works without them too. */
static void retry_because_moved(struct across *a) {
    set_error(a, SLICE("-TRYAGAIN the proxy and the servers disagree about the shards of these keys. Nothing "
                       "was executed\r\n"));
    a->owner_checks = 0;
    if (!a->majority.is_chosen) each_key(a, check_owner);
    retry_later(a);
}

/* The request is too large to cross shards, so it waits until one shard has all its keys. */
static void await_colocation(struct thread *t, struct retry *retry) {
    struct across *a = LIST_OWNER(retry, struct across, retry);
    struct outage_case k = {.whole = a->request.whole, .since_us = &a->begun_us, .cause = OUTAGE_REDIRECTED};
    bool gives_up = client_of(a) == NULL || outage_judge(t, &k) == OUTAGE_FAILS;
    switch (gives_up ? CROSSINGS_APART : crossings_await(a->clients->servers, &a->slots)) {
    case CROSSINGS_TOGETHER: retry_later(a); break;
    case CROSSINGS_PENDING: retry_after(t, retry, a->tries++, await_colocation); break;
    case CROSSINGS_APART: finish(a, &a->error); break;
    }
}

/* --- the coordinator's reply --- */

/* Nothing has changed, and the cause should pass soon: a failover, or a new record that not all servers have.
 */
static bool is_passing_error(const struct across *a, const struct request *r) {
    if (r->flags & REQUEST_FAILED && request_has_error(r, ERROR_MAY_HAVE_RUN))
        return !a->may_write && a->tries == 0;
    if (exec_errors_has(&r->reply, ERROR_TRYAGAIN))
        return outage_may_hold_locks(a->clients->servers) || client_of(a)->waiter ||
               io_now_us(a->clients->thread->io) - a->begun_us < TRYAGAIN_US;
    return exec_errors_has(&r->reply, ERROR_READONLY) || (exec_errors_has(&r->reply, ERROR_CLUSTERDOWN) &&
                                                          !exec_errors_has(&r->reply, ERROR_SLOT_UNSERVED));
}

/* If the server has refused MULTI itself, it runs the commands. */
static void on_queued(struct request *r) {
    struct across *a = r->owner;
    exec_errors_note(&a->error, buf_slice(&r->reply));
    if (a->request.may_have_run && r->reply.ptr[0] != '-')
        *a->request.may_have_run |= !slice_eq(buf_slice(&r->reply), SLICE("+QUEUED\r\n"));
}

/* Of the proxy's own errors, only those for a request that was sent begin with ERR, or they apply to any
 * request. The connection is closing then, so the owner is told later, when it can take another. */
static void end_joined(struct across *a, const struct request *r) {
    enum error_code unknown = r->flags & REQUEST_FAILED ? ERROR_ERR : ERROR_UNCONFIRMED;
    *a->request.may_have_run |= request_has_error(r, unknown);
    set_error(a, buf_slice(&r->reply));
    end_early(a);
}

/* The coordinator must know all commands of a request, also those for the keys of other shards. */
static void explain_unknown_command(const struct across *a, struct buf *reply) {
    if (!a->has_newer_command || !a->backend || !exec_errors_has(reply, ERROR_UNKNOWN_COMMAND)) return;
    buf_clear(reply);
    buf_printf(reply,
               "-UPGRADE Shard '%s' coordinates this request, but lacks one of its commands. Upgrade its "
               "servers. Nothing was executed\r\n",
               a->backend->upstream->shard);
}

static void note_unreached(struct across *a, const struct buf *reply) {
    if (!exec_errors_has(reply, ERROR_CLUSTERDOWN)) return;
    buf_clear(&a->unreached);
    buf_append_slice(&a->unreached, error_unreached_shard((struct slice){reply->ptr + 1, reply->len - 1}));
}

static void on_reply(struct request *r) {
    struct across *a = r->owner;
    exec_errors_name_cause(&r->reply, &a->error);
    explain_unknown_command(a, &r->reply);
    note_unreached(a, &r->reply);
    struct backend *b = a->backend;
    a->backend = NULL;
    if (a->has_inquired) request_copy_name(a->named, r);
    if (a->has_inquired) a->begun_us = io_now_us(a->clients->thread->io);
    a->has_inquired = false;
    if (b) b->pushed = NULL;
    if (b) b->caller = client_of(a);
    if (b) backend_give_back(b);
    if (r->may_have_run && client_of(a)) client_of(a)->first->may_have_run = true;
    if (may_be_separated(a) && r->reply.ptr[0] == '-') {
        end_joined(a, r);
    } else if (likely(r->reply.ptr[0] != '-') || r->may_have_run || client_of(a) == NULL ||
               a->clients->thread->closing) {
        finish(a, &r->reply);
    } else if (exec_errors_has(&r->reply, ERROR_SEVERAL_SHARDS) || exec_errors_has(&r->reply, ERROR_MOVED)) {
        outage_excuse_hold(a->clients->thread, r, &a->begun_us);
        retry_because_moved(a);
    } else if (!a->has_home_slot && confinement_parse_refusal(buf_slice(&r->reply), &a->home_slot)) {
        a->has_home_slot = true;
        set_error(a, buf_slice(&r->reply));
        retry_later(a);
    } else if (a->is_apart && exec_errors_has(&r->reply, ERROR_TOO_LARGE_TO_CROSS)) {
        set_error(a, buf_slice(&r->reply));
        await_colocation(a->clients->thread, &a->retry);
    } else if (exec_errors_has(&r->reply, ERROR_TRYAGAIN) && down_shard(a)) {
        /* The holder of the lock probably waits for that shard too. */
        set_error(a, SLICE(SHARD_DOWN_REPLY));
        retry_later(a);
    } else if (is_passing_error(a, r)) {
        set_error(a, buf_slice(&r->reply));
        retry_later(a);
    } else if (a->is_script && !a->has_searched_script && exec_errors_has(&r->reply, ERROR_NOSCRIPT) &&
               scripts_applies(a->request.whole->spec)) {
        a->has_searched_script = true;
        set_error(a, buf_slice(&r->reply));
        scripts_fetch(a->clients->thread, buf_slice(&a->text), a->place, &a->retry, on_retry_due);
    } else if (a->request.is_of_batch && r->flags & REQUEST_FAILED) { /* as in end_joined */
        set_error(a, buf_slice(&r->reply));
        end_early(a);
    } else {
        finish(a, &r->reply);
    }
}

/* --- sending --- */

/* The coordinator names the slots that the request turned out to use, and the bytes that it borrowed. The
 * slots of a batch belong to different requests. It asks for more time if it has found many keys. */
static void on_pushed(struct backend *b, struct slice message) {
    struct across *a = b->owner;
    struct servers *s = a->clients->servers;
    struct slot_list slots;
    int64_t extra_ms = resp_field(message, "extra-ms").count;
    if (extra_ms > 0 && extra_ms <= EXTRA_MS_MAX) a->extra_us = b->extra_us = extra_ms * 1000;
    if (a->request.may_have_run || !slot_list_parse(&slots, resp_field(message, "slots").text)) return;
    if (slots.count > a->slots.count) {
        a->slots = slots;
        a->is_apart = colocation_owner(&slots, s->map->owner) == SLOT_MAP_NONE;
        crossings_note(s, &slots, COLOCATION_CROSSING);
    }
    if (resp_field(message, "borrowed").count >= CROSSINGS_BORROWED_MIN)
        crossings_note(s, &slots, COLOCATION_BORROWING);
}

static void on_broken(struct backend *b) {
    b->pushed = NULL;
    ((struct across *)b->owner)->backend = NULL;
}

static bool inquires(struct backend *b, struct request *r) {
    struct across *a = r->owner;
    a->has_inquired = recovery_take_part(b, r, a->request.whole, a->named, buf_slice(&a->text));
    return a->has_inquired;
}

static const struct request_ops reply_ops = {.refused = inquires, .lost = inquires};

static struct request *part_new(struct across *a, void (*done)(struct request *r)) {
    struct request *r = request_new(a->clients->thread, NULL, done, a);
    if (a->is_script) r->flags |= REQUEST_NEEDS_SHARE | REQUEST_RUNS_SCRIPT;
    if (done == on_reply) {
        r->ops = &reply_ops;
        request_copy_name(r, a->named);
    }
    return r;
}

static void send_part(struct across *a, struct request *r, struct slice text) {
    backend_send(a->backend, r, text.ptr, text.len);
}

/* Joined requests and scripts get no name of release 0.5.0. */
static struct request *send_first(struct across *a, struct slice text, void (*done)(struct request *r)) {
    struct request *r = part_new(a, done);
    const struct request *whole = a->request.whole;
    r->begins_whole = a->request.may_have_run == NULL && !(whole->flags & REQUEST_RUNS_SCRIPT) &&
                      (a->request.is_multi || whole->spec->flags & COMMAND_WRITE);
    send_part(a, r, text);
    return r;
}

static struct request *send_commands_and_exec(struct across *a) {
    const size_t *lengths = (const size_t *)(const void *)a->lengths.ptr;
    const char *text = a->text.ptr;
    for (size_t i = 0; i < a->lengths.len / sizeof(*lengths); text += lengths[i++])
        send_part(a, part_new(a, on_queued), (struct slice){text, lengths[i]});
    struct request *last = part_new(a, on_reply);
    send_part(a, last, a->request.exec.len ? a->request.exec : PLAIN_EXEC);
    return last;
}

/* No command has followed this MULTI yet, so a lost connection leaves no doubt. */
static void on_first_multi(struct request *r) {
    struct across *a = r->owner;
    if (r->flags & REQUEST_FAILED && request_has_error(r, ERROR_MAY_HAVE_RUN)) {
        buf_clear(&r->reply);
        buf_append_str(&r->reply, SHARD_DOWN_REPLY);
    }
    if (a->backend == NULL || r->reply.ptr[0] == '-') {
        on_reply(r);
        return;
    }
    a->backend->allows_multi = true;
    send_commands_and_exec(a);
}

/* A server coordinates any EXEC that has a list of watches, even a blank one. So one of release 0.3.0 refuses
 * a search, instead of answering for its own shard. */
static void demand_coordination(struct across *a) {
    backend_name_watches(a->backend, SLICE(" "));
}

/* Joined requests need not be transactions, so the server-user may lack the right to MULTI. */
static void send_multi(struct across *a) {
    bool asks_first = a->request.may_have_run && !a->backend->allows_multi;
    if (a->searches_keys) demand_coordination(a);
    if (a->request.watches) watches_announce(a->request.watches, a->backend);
    struct request *multi =
        send_first(a, SLICE("*1\r\n$5\r\nMULTI\r\n"), asks_first ? on_first_multi : request_ignore);
    if (!asks_first) old_receipts_extend(send_commands_and_exec(a), multi);
}

static void send_to_coordinator(struct across *a) {
    struct client *c = client_of(a);
    buf_clear(&a->error);
    struct upstream *u = choose_coordinator(a);
    const struct watches *w = a->request.watches;
    const struct upstream *unable = u && upstream_cannot_coordinate(u) ? u : w ? watches_unnamed(w) : NULL;
    if (unable) {
        buf_clear(&a->error);
        buf_append_char(&a->error, '-');
        upstream_explain_crossslot(unable, &a->error);
        buf_append_str(&a->error, "\r\n");
    } else if (a->error.len == 0 && w && watches_are_lost(w)) {
        buf_append_str(&a->error, c->out.writer.proto == 3 ? "_\r\n" : "*-1\r\n");
    }
    if (a->error.len) {
        end_early(a);
        return;
    }
    if (down_shard(a)) { /* an attempt would only lock the keys on the other shards */
        retry_because_down(a, a->down);
        return;
    }
    struct credentials *as = a->request.is_of_batch ? a->request.as : client_credentials(c);
    a->backend = u ? backend_coordinating(u, c->db, c->out.writer.proto, as, on_broken) : NULL;
    if (a->backend == NULL) {
        retry_because_down(a, u);
        return;
    }
    a->backend->owner = a;
    a->backend->extra_us = 0;
    a->backend->pushed = on_pushed;
    if (a->written) client_note_write(c, a->request.whole, a->written);
    if (!a->was_sent && !a->request.is_repeat) tally_request(c, buf_slice(&a->text));
    a->was_sent = true;
    if (a->request.is_multi)
        send_multi(a);
    else
        send_first(a, buf_slice(&a->text), on_reply);
}

/* --- caching clients --- */

static void on_tracked(struct request *r) {
    struct across *a = r->owner;
    if (r->reply.ptr[0] == '-') set_error(a, buf_slice(&r->reply));
    if (--a->tracked_reads) return;
    if (client_of(a) == NULL) set_error(a, SLICE("-ERR the client has disconnected\r\n"));
    if (a->error.len)
        finish(a, &a->error);
    else
        send_to_coordinator(a);
}

static void track_key(void *across, const struct command_spec *spec, struct slice key) {
    struct across *a = across;
    const struct client *c = client_of(a);
    if (!(spec->flags & COMMAND_READONLY) && !(spec->acl & ACL_SCRIPTING)) return;
    struct request *r = request_new(c->thread, NULL, on_tracked, a);
    a->tracked_reads++;
    redirect_send(a->clients, r, c->db, c->conns_id, (struct slice[]){SLICE("EXISTS"), key}, 2);
}

static void attempt(struct across *a) {
    const struct client *c = client_of(a);
    buf_clear(&a->error);
    if (unlikely(c->conns_id != 0) && c->tracker && c->waiter == NULL && !down_shard(a))
        each_key(a, track_key);
    if (a->tracked_reads == 0) send_to_coordinator(a);
}

/* --- starting --- */

void across_start(const struct across_request *request) {
    struct across *a = mem_zalloc(sizeof(*a));
    must(request->whole->flags & REQUEST_RUNS_ALONE && request->whole->client->first == request->whole);
    a->request = *request;
    a->is_script = !request->is_multi && (request->whole->spec->acl & ACL_SCRIPTING);
    a->clients = request->whole->client->clients;
    a->named = request_new(a->clients->thread, NULL, NULL, NULL);
    request_copy_name(a->named, request->named ? request->named : request->whole);
    a->begun_us = io_now_us(a->clients->thread->io);
    buf_append_slice(&a->text, request->text);
    a->request.text = (struct slice){0};
    attempt(a);
}

struct run {
    struct thread *thread;
    struct request *whole;
};

static void on_run_done(void *owner, struct buf *reply) {
    struct run *run = owner;
    struct buf unused = run->whole->reply;
    run->whole->reply = *reply;
    *reply = unused;
    if (run->whole->whole) request_answer(run->thread, run->whole); /* a part has no client of its own */
    deferred_finish(run->thread, run->whole);
    mem_free_sized(run, sizeof(*run));
}

void across_run(struct request *whole, struct slice text) {
    struct run *run = mem_alloc(sizeof(*run));
    *run = (struct run){request_whole(whole)->client->thread, whole};
    across_start(&(struct across_request){.whole = whole->whole ? whole->whole : whole,
                                          .named = whole,
                                          .text = text,
                                          .done = on_run_done,
                                          .owner = run});
}
