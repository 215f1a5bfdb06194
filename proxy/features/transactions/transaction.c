/* While it is queued, a transaction is its client's; from EXEC on it belongs to the request that answers
 * EXEC, so that a client may pipeline several. What the server says to the queued commands is not passed on,
 * since the client was told QUEUED long ago; the first error among them becomes the reply to EXEC.
 */
#include "proxy/features/transactions/transaction.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/commands/key_search.h"
#include "common/connection/fieldsets.h"
#include "proxy/clients/deferred.h"
#include "proxy/clients/monitor.h"
#include "proxy/clients/private.h"
#include "proxy/features/tracking/tracking.h"
#include "proxy/features/transactions/batch.h"
#include "proxy/features/transactions/exec_errors.h"
#include "proxy/features/transactions/watches.h"
#include "proxy/ordering/detour.h"
#include "proxy/ordering/old_receipts.h"
#include "proxy/ordering/outage.h"
#include "proxy/ordering/probe.h"
#include "proxy/ordering/recovery.h"
#include "proxy/ordering/redirect.h"
#include "proxy/ordering/scripts.h"
#include "proxy/ordering/signal_queue.h"
#include "proxy/ordering/skipped_requests.h"
#include "proxy/servers/tracking/tracking_conns.h"

#define CROSSING_US 60000000 /* see scripts_may_cross */
#define TRIES_MAX   3        /* of a transaction whose slot keeps moving, without a pause between them */

struct transaction {
    struct clients *clients;
    bool queues, spoiled, watches, writes, selects;
    bool has_doubted_null;          /* see doubts_null */
    bool moved;                     /* a queued command was answered with MOVED */
    bool parted;                    /* by the server's map, its keys are on several shards */
    char at[TOPOLOGY_TEXT_MAX + 1]; /* the owner that MOVED named; "": none did */
    bool has_scripts, follows_links, reads_unnamed_keys, needs_only_shard;
    bool cannot_cross; /* it needs the only shard, and a coordinator is no substitute */
    bool has_handlers, runs_before, sets_before; /* said of its queued commands (phases.h) */
    struct places places;                        /* of the watched keys and the queued commands */
    uint64_t epoch;        /* of the map at its start; `places` may be wrong for a later one */
    int64_t channel_place; /* of its first PUBLISH that may run on any shard, or PLACE_NONE */
    struct buf crossslot;  /* the reply to EXEC if the server has refused a queued command for its slots */
    struct buf refusal;    /* the server's first error for a queued command */
    struct amendments *amendments; /* owned, from EXEC on; NULL: none */
    struct watches *watched;       /* owned; NULL: none, or no sentinels and all on client.own */
    struct fieldsets *fieldsets;   /* owned; see transaction_fieldsets */
    int db;
    uint8_t proto;
    uint64_t conns_id;
    struct credentials *as; /* refcounted; the server judges again what EXEC runs */
    size_t watched_keys;    /* as WATCH has named them, also twice */
    unsigned count, needless_selects, tries;
    struct buf texts, queued; /* the commands' bytes, and of each a struct queued */
    struct buf exec;          /* the bytes of an EXEC with conditions; empty: it has none */
    struct request *whole;    /* EXEC's, while it is under way */
    struct retry retry;
    int64_t begun_us; /* when EXEC came */
};

static struct transaction *transaction_of(struct client *c) {
    if (c->transaction == NULL) {
        c->transaction = mem_zalloc(sizeof(*c->transaction));
        c->transaction->clients = c->clients;
        c->transaction->epoch = c->servers->epoch;
        c->transaction->places.first = c->transaction->channel_place = PLACE_NONE;
    }
    return c->transaction;
}

static void transaction_free(struct transaction *t) {
    buf_deinit(&t->texts);
    buf_deinit(&t->queued);
    buf_deinit(&t->exec);
    buf_deinit(&t->crossslot);
    buf_deinit(&t->refusal);
    amendments_destroy(&t->amendments);
    watches_destroy(&t->watched);
    fieldsets_destroy(&t->fieldsets);
    credentials_return(&t->as);
    mem_free_sized(t, sizeof(*t));
}

void transaction_drop(struct client *c) {
    struct transaction *t = c->transaction;
    c->transaction = NULL;
    if (t == NULL) return;
    if (t->watches) private_drop(c);
    c->flags &= ~(uint32_t)CLIENT_LOST;
    transaction_free(t);
}

/* For a client that stays. The connection on which it has watched is used again. */
static void discard(struct client *c) {
    if (transaction_watches(c) && c->own && c->first == NULL) watches_take_own(&c->transaction->watched, c);
    transaction_drop(c);
}

bool transaction_queues(const struct client *c) {
    return c->transaction && c->transaction->queues;
}

bool transaction_watches(const struct client *c) {
    return c->transaction && c->transaction->watches;
}

size_t transaction_watched_keys(const struct client *c) {
    return c->transaction ? c->transaction->watched_keys : 0;
}

int transaction_length(const struct client *c) {
    return transaction_queues(c) ? (int)c->transaction->count : -1;
}

struct fieldsets **transaction_fieldsets(struct client *c) {
    return &c->transaction->fieldsets;
}

void transaction_spoil(struct client *c) {
    c->transaction->spoiled = true;
}

/* A watch is gone for good: EXEC answers null, as if a key had changed. */
static bool is_lost(const struct client *c) {
    const struct transaction *t = c->transaction;
    if (t->watches && t->watched == NULL && t->places.first == PLACE_CROSS) return true; /* by a reload */
    return t->watches && (t->watched ? watches_have_failed(t->watched) : (c->flags & CLIENT_LOST) != 0);
}

void transaction_check_watch(struct client *c) {
    const struct transaction *t = c->transaction;
    if (t == NULL || !t->watches || c->own == NULL || t->places.first < 0) return;
    if (servers_owner(c->servers, (uint32_t)t->places.first) == c->own->upstream) return;
    private_drop(c);
    c->flags |= CLIENT_LOST;
}

static struct places sum_of(const struct router *r, struct places all, struct places more) {
    all.spans |= more.spans;
    if (more.first >= 0) router_add_place(r, &all, (uint32_t)more.first);
    if (more.first == PLACE_CROSS) all.first = PLACE_CROSS;
    return all;
}

void transaction_set_conditions(struct client *c, const struct slice *argv, int argc, struct places places) {
    struct transaction *t = c->transaction;
    if (!transaction_queues(c)) return;
    t->places = sum_of(&c->servers->router, t->places, places);
    if (t->exec.len == 0) backend_append_words(&t->exec, argv, argc);
}

static struct slice exec_text(const struct transaction *t) {
    return t->exec.len ? buf_slice(&t->exec) : PLAIN_EXEC;
}

/* Whether EXEC may reply null, and run nothing. */
static bool is_conditional(const struct transaction *t) {
    return t->watches || t->exec.len;
}

/* Adds a command's places to `all`. Returns false, after replying, if they cannot be used together. */
static bool add_places(struct client *c, struct places *all, struct places more) {
    const struct router *r = &c->servers->router;
    struct places sum = sum_of(r, *all, more);
    if (sum.first == PLACE_CROSS && !across_is_possible(c)) {
        client_reply_error(c, r->kind->apart);
        return false;
    }
    *all = sum;
    return true;
}

/* In cluster mode, Torc passes a message on to the subscribers at all shards. */
static bool publishes_anywhere(struct client *c, const struct command_spec *spec, int64_t place) {
    if (likely(spec->id != CMD_PUBLISH) || place < 0) return false;
    const struct upstream *u = servers_owner(c->servers, (uint32_t)place);
    return u && u->identity.in_cluster;
}

void transaction_need_only_shard(struct client *c, bool can_cross) {
    c->transaction->needs_only_shard = true;
    c->transaction->cannot_cross |= !can_cross;
}

/* An EXEC whose script was undone has to renew its watches, which a server of an older release answers with
 * null. So for a while all transactions with watches and scripts go to a coordinator at once. */
static bool scripts_may_cross(const struct client *c, const struct transaction *t) {
    return t->watches && (t->has_scripts || t->follows_links) &&
           io_now_us(c->thread->io) < c->clients->watched_scripts_cross_until_us && !t->needs_only_shard &&
           across_is_possible(c);
}

bool transaction_runs_alone(const struct client *c) {
    const struct transaction *t = c->transaction;
    if (t == NULL) return false;
    if (t->watched || t->has_handlers || t->needs_only_shard || t->channel_place >= 0) return true;
    if (t->epoch != c->servers->epoch || scripts_may_cross(c, t)) return true;
    const struct credentials *as = c->flags & CLIENT_RESTRICTED ? c->credentials : NULL;
    return t->places.spans && (t->watches || !detour_is_possible(c, t->places.first, as));
}

bool transaction_fits_batch(const struct client *c) {
    const struct transaction *t = c->transaction;
    if (t == NULL || is_conditional(t) || t->has_handlers || t->has_scripts || t->needs_only_shard)
        return false;
    if (t->needless_selects && t->needless_selects == t->count) return false;
    return !t->reads_unnamed_keys && batch_has_room(c, t->places.first, t->texts.len);
}

bool transaction_may_be_queued(const struct client *c) {
    const struct transaction *t = c->transaction;
    return t && t->places.first >= 0 && !t->places.spans && !t->watches;
}

int64_t transaction_place(const struct client *c) {
    return c->transaction ? c->transaction->places.first : PLACE_NONE;
}

bool transaction_writes(const struct client *c) {
    return c->transaction && c->transaction->writes;
}

static void keep(struct transaction *t, const struct command_spec *spec, struct slice text) {
    t->has_scripts |= (spec->acl & ACL_SCRIPTING) != 0;
    t->reads_unnamed_keys |= command_searches_keys(spec) || spec->across->has_patterns;
    t->follows_links |= command_follows_links(spec);
    t->writes |= (spec->flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)) != 0;
    buf_append_slice(&t->texts, text);
    buf_append(&t->queued, &(struct queued){.spec = spec, .len = text.len}, sizeof(struct queued));
    t->count++;
}

/* Replies to a command that is being queued, and returns whether it will run. */
static bool accept_command(struct client *c, struct slice text) {
    struct transaction *t = c->transaction;
    if (t->texts.len + text.len > c->thread->conf->query_limit) {
        t->spoiled = true;
        client_reply_error(c, "ERR the transaction is larger than client-query-buffer-limit");
        return false;
    }
    resp_simple(client_reply_begin(c), "QUEUED");
    client_reply_end(c);
    return !t->spoiled;
}

static struct queued *queued_of(const struct transaction *t) {
    return (struct queued *)(void *)t->queued.ptr;
}

static void amend_last(struct transaction *t, enum queued_kind kind, amendment_handler *handler) {
    queued_of(t)[t->count - 1].kind = kind;
    queued_of(t)[t->count - 1].handler = handler;
    t->has_handlers = true;
}

void transaction_queue(struct client *c, const struct command_spec *spec, struct slice text,
                       struct places places) {
    struct transaction *t = transaction_of(c);
    if (publishes_anywhere(c, spec, places.first)) {
        if (t->channel_place < 0) t->channel_place = places.first;
    } else if (!add_places(c, &t->places, places)) {
        t->spoiled = true;
        return;
    }
    if (!accept_command(c, text)) return;
    keep(t, spec, text);
    if (unlikely(c->names.misread_fields != 0) && c->names.misread_fields & added_fields_of(spec->id))
        amend_last(t, QUEUED_ORDINARY, amendments_remove_misread_fields);
}

void transaction_queue_amended(struct client *c, const struct command_spec *spec, struct slice text,
                               enum queued_kind kind, amendment_handler *handler) {
    struct transaction *t = c->transaction;
    if (!accept_command(c, text)) return;
    keep(t, spec, text);
    amend_last(t, kind, handler);
}

/* One that changes nothing reaches no server, and its transaction is still pipelined and batched. */
void transaction_queue_select(struct client *c, const struct command_spec *spec, struct slice text, int db) {
    struct transaction *t = c->transaction;
    if (!accept_command(c, text)) return;
    keep(t, spec, text);
    t->selects |= db != c->db;
    if (t->selects) {
        amend_last(t, QUEUED_ORDINARY, amendments_select);
        return;
    }
    queued_of(t)[t->count - 1] = (struct queued){spec, text.len, amendments_select, QUEUED_LOCAL, EXEC_AFTER};
    t->needless_selects++;
}

/* --- EXEC --- */

static void send_all(struct transaction *t, struct backend *b);

/* Commands without keys go where those of the first slot go. */
static uint32_t goes_to(const struct transaction *t) {
    return t->places.first < 0 ? 0 : (uint32_t)t->places.first;
}

/* Others wait until it has found the owner. */
static bool is_probe(const struct transaction *t) {
    return probe_is(t->clients, goes_to(t), t->retry.serial);
}

static const struct command_spec *spec_at(const void *transaction, unsigned index) {
    return queued_of(transaction)[index].spec;
}

/* An error cannot tell the client that its connection has changed, so that connection ends. */
static void finish(struct transaction *t, struct slice reply) {
    if (unlikely(t->sets_before) && reply.ptr[0] == '-' && t->whole->client)
        client_close(t->whole->client, true);
    call_stats_count_exec(t->clients->calls, reply, t->count, spec_at, t);
    if (unlikely(t->amendments != NULL) && reply.ptr[0] == '*' && reply.ptr[1] != '-') {
        amendments_apply(&t->amendments, t->clients->thread, t->whole, reply, t->count);
    } else {
        buf_append_slice(&t->whole->reply, reply);
        if (unlikely(t->runs_before) && reply.ptr[0] == '-' && amendments_have_changed(t->amendments)) {
            t->whole->reply.len -= 2;
            buf_append_str(&t->whole->reply,
                           " (but changes of indexes or functions have run before the transaction)\r\n");
        }
        deferred_finish(t->clients->thread, t->whole);
    }
    probe_end(t->clients, goes_to(t), t->retry.serial, reply.ptr[0] == '*');
    transaction_free(t);
}

/* Sentinel names another primary soon. */
static bool may_wait(const struct transaction *t) {
    return !t->clients->thread->closing && redirect_may_wait(t->clients->servers, goes_to(t));
}

static enum outage_verdict judge(struct transaction *t) {
    const struct upstream *owner = servers_owner(t->clients->servers, goes_to(t));
    return outage_judge(t->clients->thread,
                        &(struct outage_case){.whole = t->whole, buf_slice(&t->texts), owner, &t->begun_us});
}

static void exec_done(struct request *r);

/* A recovered reply does not come from the address that a probe was trying. */
static bool part_lost(struct backend *b, struct request *r) {
    struct transaction *t = r->owner;
    if (r->done != exec_done || !recovery_take_part(b, r, t->whole, t->whole, buf_slice(&t->texts)))
        return false;
    probe_end(t->clients, goes_to(t), t->retry.serial, false);
    return true;
}

/* Parts do not follow MOVED one by one. */
static bool part_refused(struct backend *b, struct request *r) {
    struct transaction *t = r->owner;
    if (request_has_error(r, ERROR_UNCONFIRMED)) return part_lost(b, r);
    if (backend_refused_as_replica(b, r) && may_wait(t)) {
        t->at[0] = '\0';
        t->moved = true;
        return false;
    }
    const struct servers *s = t->clients->servers;
    uint16_t slot;
    if (s->map->is_pool || t->crossslot.len || (t->moved && t->places.spans)) return false;
    t->parted |= request_has_error(r, ERROR_SEVERAL_SHARDS);
    if (redirect_explain_crossslot(s, &r->reply)) {
        buf_append_slice(&t->crossslot, buf_slice(&r->reply));
    } else if (redirect_read(b, &r->reply, &slot, t->at)) {
        /* A server that checks each queued command has accepted the first slot, but not this one. */
        bool parted = t->places.spans && r->done != exec_done && slot != goes_to(t);
        if (parted) buf_printf(&t->crossslot, "-%s\r\n", s->router.kind->apart);
        t->moved = !parted;
    }
    return false;
}

static const struct request_ops part_ops = {.refused = part_refused, .lost = part_lost};

static void send_again(struct thread *thread, struct retry *retry);

static void await_primary(struct transaction *t) {
    struct clients *c = t->clients;
    bool probes = !outage_has_extended(t->whole);
    const struct upstream *owner = servers_owner(c->servers, goes_to(t));
    outage_begin_wait(t->whole, owner);
    if (probes && probe_is_older(c, goes_to(t), t->retry.serial)) {
        probe_wait(c, goes_to(t), &t->retry, send_again);
        return;
    }
    if (probes && !is_probe(t)) probe_begin(c, goes_to(t), t->retry.serial, "");
    outage_retry(c->thread, &t->retry, t->tries++, owner, send_again);
}

/* Its timeout starts anew, as that of a command that waited in its client's input. */
static void send_aside(struct transaction *t) {
    t->whole->place = goes_to(t); /* for the rest of its run */
    t->conns_id = detour_side(t->whole, t->conns_id, goes_to(t));
    t->begun_us = io_now_us(t->clients->thread->io);
    t->tries = 0;
    send_again(t->clients->thread, &t->retry);
}

static void on_detour_turn(struct thread *thread, struct retry *retry) {
    struct transaction *t = LIST_OWNER(retry, struct transaction, retry);
    if (t->whole->client)
        send_aside(t);
    else
        finish(t, SLICE("-ERR the client has disconnected\r\n"));
}

static void finish_as_busy(struct transaction *t, const struct upstream *u) {
    buf_clear(&t->refusal);
    buf_printf(&t->refusal, "-%s\r\n", u->busy_error);
    finish(t, buf_slice(&t->refusal));
}

/* To the place's owner of now. */
static void send_to_owner(struct transaction *t) {
    struct thread *thread = t->clients->thread;
    struct servers *s = t->clients->servers;
    enum outage_verdict verdict = judge(t);
    if (verdict == OUTAGE_EXTENDS || verdict == OUTAGE_DEFERS)
        probe_end(t->clients, goes_to(t), t->retry.serial, false);
    if (verdict == OUTAGE_DEFERS) {
        detour_wait(t->whole, &t->retry, on_detour_turn);
        return;
    }
    bool late = !thread->closing && verdict == OUTAGE_FAILS;
    if (late && !may_wait(t)) {
        finish(t, SLICE("-TRYAGAIN the slot of the transaction's keys has no owner: its servers point at "
                        "each other\r\n"));
        return;
    }
    struct upstream *u = NULL;
    if (!thread->closing && !late)
        u = is_probe(t) && t->at[0] ? servers_at(s, t->at) : servers_owner(s, goes_to(t));
    struct backend *b = u ? backend_for_client(u, t->db, t->proto, t->conns_id, t->as) : NULL;
    if (b)
        send_all(t, b);
    else if (u && u->busy_conn)
        finish_as_busy(t, u);
    else if (u && may_wait(t))
        await_primary(t);
    else
        finish(t, SLICE("-CLUSTERDOWN the shard of the transaction's keys is down\r\n"));
}

static void send_again(struct thread *thread, struct retry *retry) {
    struct transaction *t = LIST_OWNER(retry, struct transaction, retry);
    if (!detour_applies(t->whole, t->conns_id)) {
        send_to_owner(t);
        return;
    }
    detour_wait(t->whole, retry, on_detour_turn);
    if (t->at[0] == '\0') probe_end(t->clients, goes_to(t), t->retry.serial, false);
}

/* It joins no detour, because the requests that are released with it take the shared connection. */
static void on_released(void *transaction, const char *error) {
    struct transaction *t = transaction;
    if (error) {
        buf_printf(&t->refusal, "-EXECABORT Transaction discarded because of: %s\r\n", error);
        finish(t, buf_slice(&t->refusal));
        return;
    }
    t->begun_us = io_now_us(t->clients->thread->io);
    send_to_owner(t);
}

static void lead(struct transaction *t) {
    struct thread *thread = t->clients->thread;
    probe_begin(t->clients, goes_to(t), t->retry.serial, t->at);
    if (t->tries < TRIES_MAX)
        send_again(thread, &t->retry);
    else
        retry_after(thread, &t->retry, t->tries - TRIES_MAX, send_again);
}

static bool doubts_null(struct transaction *t, struct slice reply);

static void on_across_done(void *owner, struct buf *reply) {
    if (!doubts_null(owner, buf_slice(reply))) finish(owner, buf_slice(reply));
}

static struct across_request across_request_of(struct transaction *t) {
    return (struct across_request){.whole = t->whole,
                                   .text = buf_slice(&t->texts),
                                   .is_multi = true,
                                   .exec = buf_slice(&t->exec),
                                   .watches = t->watched,
                                   .done = on_across_done,
                                   .owner = t};
}

static void send_across(struct transaction *t) {
    struct across_request request = across_request_of(t);
    probe_end(t->clients, goes_to(t), t->retry.serial, false);
    across_start(&request);
}

static struct slice null_reply(const struct transaction *t) {
    return t->proto == 3 ? SLICE("_\r\n") : SLICE("*-1\r\n");
}

static void finish_as_changed(struct transaction *t) {
    finish(t, null_reply(t));
}

/* --- EXEC after WATCH --- */

/* The places of a transaction that has waited may be on several shards by now. */
static bool watched_needs_coordinator(const struct client *c, const struct transaction *t) {
    if (t->places.first == PLACE_CROSS || watches_count(t->watched) || scripts_may_cross(c, t)) return true;
    bool may_span = t->places.spans || t->epoch != c->servers->epoch; /* a pin may have gone */
    return may_span && watches_have_moved(t->watched) && topology_shards(c->servers->map) > 1;
}

static void send_watched(struct thread *thread, void *transaction, struct slice error) {
    struct transaction *t = transaction;
    struct client *c = t->whole->client;
    bool has_failed = c == NULL || watches_have_failed(t->watched);
    if (!has_failed && !watched_needs_coordinator(c, t)) {
        send_all(t, private_take(c, c->own->upstream));
        return;
    }
    if (c) watches_take_own(&t->watched, c);
    if (has_failed || !across_is_possible(c) || (t->cannot_cross && topology_shards(c->servers->map) != 1))
        finish_as_changed(t);
    else
        send_across(t);
}

static void renew_watches(struct thread *thread, struct retry *retry) {
    struct transaction *t = LIST_OWNER(retry, struct transaction, retry);
    struct outage_case k = {.whole = t->whole, .since_us = &t->begun_us, .cause = OUTAGE_REDIRECTED};
    if (t->whole->client == NULL || outage_judge(thread, &k) == OUTAGE_FAILS)
        finish_as_changed(t);
    else
        watches_send(t->watched, t->whole, send_watched, t);
}

/* An EXEC that has not run has still ended the watches of its connection, but its server has kept them. */
static void repeat_watched(struct transaction *t) {
    struct client *c = t->whole->client;
    if (c == NULL || c->thread->closing) {
        finish_as_changed(t);
        return;
    }
    private_drop(c);
    c->flags |= CLIENT_LOST;
    if (t->tries <= 1) t->begun_us = io_now_us(c->thread->io); /* it may have waited long for a lock */
    retry_after(c->thread, &t->retry, t->tries, renew_watches);
}

/* A server also replies null if it has lost a watched key. Returns true if the new owner will be asked. */
static bool doubts_null(struct transaction *t, struct slice reply) {
    if (likely(t->watched == NULL) || t->has_doubted_null || t->whole->client == NULL) return false;
    if (!slice_eq(reply, null_reply(t)) || !watches_suspect_move(t->watched, t->whole->client)) return false;
    t->has_doubted_null = true;
    repeat_watched(t);
    return true;
}

/* --- the reply to EXEC --- */

/* The slots have parted in a move. The refused EXEC has ended the watches, if there were any. */
static void go_on_parted(struct transaction *t) {
    if (t->watches)
        finish_as_changed(t);
    else if (t->cannot_cross)
        finish(t, SLICE("-EXECABORT Transaction discarded because there are several shards now\r\n"));
    else
        send_across(t);
}

/* After an error of the proxy: EXEC has not run, or it only reads. */
static bool may_repeat(struct transaction *t, const struct request *exec) {
    if (!may_wait(t)) return false;
    if (request_has_error(exec, ERROR_CLUSTERDOWN)) {
        outage_note(t->whole->client);
        if (exec->name) t->begun_us = io_now_us(t->clients->thread->io);
        return true;
    }
    if (!request_has_error(exec, ERROR_MAY_HAVE_RUN) || t->writes || t->has_scripts || t->tries > 1)
        return false;
    /* The transaction is judged now, so that its error does not report a slow server as down. */
    if (t->whole->client == NULL || t->whole->next || judge(t) == OUTAGE_FAILS) return false;
    detour_begin(t->whole);
    return true;
}

/* A queued command, or EXEC itself, met a slot that is somewhere else: the server did nothing. */
static void exec_done(struct request *r) {
    struct transaction *t = r->owner;
    bool moved = t->moved && (request_has_error(r, ERROR_MOVED) || request_has_error(r, ERROR_ASK) ||
                              request_has_error(r, ERROR_EXECABORT));
    if (moved) outage_excuse_hold(t->clients->thread, r, &t->begun_us);
    if (r->flags & REQUEST_FAILED && may_repeat(t, r)) {
        t->at[0] = '\0';
        moved = true;
    }
    if (doubts_null(t, buf_slice(&r->reply))) return;
    bool awaits_lock =
        exec_errors_has(&r->reply, ERROR_LOCKED) && outage_waits_for_lock(r, buf_slice(&t->texts));
    bool is_not_local = request_has_error(r, ERROR_NOTLOCAL);
    if (is_not_local && t->watches)
        t->clients->watched_scripts_cross_until_us = io_now_us(t->clients->thread->io) + CROSSING_US;
    if (t->watched && (moved || t->parted || awaits_lock || (is_not_local && !t->needs_only_shard))) {
        repeat_watched(t);
        return;
    }
    if (awaits_lock) {
        probe_end(t->clients, goes_to(t), t->retry.serial, false);
        outage_await_lock(t->whole, &t->retry, on_detour_turn);
        return;
    }
    bool parted = (is_not_local || t->parted) && t->whole->client && across_is_possible(t->whole->client);
    bool awaits_turn = parted && !t->watches && !(t->whole->flags & REQUEST_RUNS_ALONE);
    if (awaits_turn)
        detour_begin(t->whole);
    else if (moved || parted)
        detour_begin_if_spanning(t->whole);
    if (skipped_request_has_left(r) && t->whole->client == NULL)
        send_aside(t);
    else if (skipped_request_has_left(r) || awaits_turn)
        detour_wait(t->whole, &t->retry, on_detour_turn);
    else if (parted)
        go_on_parted(t);
    else if (t->crossslot.len && request_has_error(r, ERROR_EXECABORT))
        finish(t, buf_slice(&t->crossslot));
    else if (!moved)
        finish(t, exec_errors_name_cause(&r->reply, &t->refusal));
    else if (t->watches)
        finish_as_changed(t);
    else if (outage_has_extended(t->whole) || probe_is_older(t->clients, goes_to(t), t->retry.serial))
        await_primary(t);
    else
        lead(t);
}

static void on_queued(struct request *r) {
    exec_errors_note(&((struct transaction *)r->owner)->refusal, buf_slice(&r->reply));
}

static struct request *part_new(struct transaction *t, void (*done)(struct request *r)) {
    struct request *r = request_new(t->clients->thread, NULL, done, t);
    if (t->places.first >= 0) r->place = (uint32_t)t->places.first;
    r->whole = t->whole;
    r->ops = &part_ops;
    return r;
}

static void send_all(struct transaction *t, struct backend *b) {
    static const char multi[] = "*1\r\n$5\r\nMULTI\r\n";
    const struct queued *queued = queued_of(t);
    const char *text = t->texts.ptr;
    request_set_state(t->whole, REQUEST_AWAITS_REPLY);
    t->tries++;
    t->moved = t->parted = false;
    buf_clear(&t->crossslot);
    buf_clear(&t->refusal);
    if (t->writes && t->whole->client) client_note_write(t->whole->client, t->whole, b->upstream->bit);
    struct request *first = part_new(t, request_ignore);
    /* Where pins can change, the keys of one slot may have parted when they arrive. */
    if (t->places.spans || t->has_scripts || t->follows_links || t->clients->servers->map->can_migrate)
        first->flags |= REQUEST_NEEDS_SHARE;
    first->begins_whole = true;
    backend_send(b, first, multi, sizeof(multi) - 1);
    for (unsigned i = 0; i < t->count; text += queued[i++].len) {
        struct request *r = part_new(t, on_queued);
        if (unlikely(t->has_scripts) && scripts_runs(queued[i].spec))
            r->flags |= REQUEST_NEEDS_SHARE | REQUEST_RUNS_SCRIPT;
        backend_send(b, r, text, queued[i].len);
    }
    if (t->selects)
        backend_send(b, part_new(t, request_ignore), text, (size_t)(t->texts.ptr + t->texts.len - text));
    struct request *last = part_new(t, exec_done);
    request_copy_name(last, t->whole);
    backend_send(b, last, exec_text(t).ptr, exec_text(t).len);
    old_receipts_extend(last, first);
}

static const struct command_words *parse_queued(const struct transaction *t, struct buf *room,
                                                size_t *count) {
    const struct queued *queued = queued_of(t);
    const char *text = t->texts.ptr;
    struct resp_parser parser;
    struct resp_command command;
    size_t consumed;
    buf_recycle(room);
    resp_parser_init(&parser);
    parser.bulk_len_max = INT64_MAX; /* it has passed */
    for (unsigned i = 0; i < t->count; text += queued[i++].len)
        if (resp_parse(&parser, &t->clients->thread->arena, text, queued[i].len, &consumed, &command) ==
            RESP_OK)
            buf_append(room,
                       &(struct command_words){
                           .spec = queued[i].spec, .argv = command.argv, .argc = (int)command.argc},
                       sizeof(struct command_words));
    resp_parser_deinit(&parser);
    *count = room->len / sizeof(struct command_words);
    return (const struct command_words *)(const void *)room->ptr;
}

const struct command_words *transaction_commands(const struct client *c, struct buf *room, size_t *count) {
    return parse_queued(c->transaction, room, count);
}

bool transaction_is_plain(const struct client *c) {
    return !c->transaction->spoiled && !is_conditional(c->transaction) && !c->transaction->has_handlers;
}

/* Shows the queued commands as they run to who watches them, or remembers what they read. */
static void show_queued(const struct client *c, const struct transaction *t,
                        void (*show)(const struct client *c, const struct command_spec *spec,
                                     const struct slice *argv, int argc)) {
    struct buf room = {0};
    size_t count;
    const struct command_words *commands = parse_queued(t, &room, &count);
    for (size_t i = 0; i < count; i++)
        show(c, commands[i].spec, commands[i].argv, commands[i].argc);
    buf_deinit(&room);
}

static bool changes_connection(const struct queued *q) {
    return q->kind == QUEUED_SETTING || q->kind == QUEUED_SUBSCRIPTION;
}

/* Returns false, after replying, if the commands cannot run in their order. */
static bool plan_phases(struct client *c, struct transaction *t) {
    const struct queued *misfit = phases_assign(queued_of(t), t->count, is_conditional(t));
    if (misfit) {
        resp_errorf(client_reply_begin(c),
                    "EXECABORT Transaction discarded because of: %s, '%s' cannot run %s. "
                    "Send it outside the transaction",
                    changes_connection(misfit) ? "through the proxy" : "with several shards",
                    misfit->spec->name,
                    t->watches    ? "here after WATCH"
                    : t->exec.len ? "here with conditions"
                                  : "between these commands");
        client_reply_end(c);
        return false;
    }
    for (const struct queued *q = queued_of(t); q < queued_of(t) + t->count; q++) {
        if (q->kind == QUEUED_QUERY && q->phase == EXEC_INSIDE)
            t->places = (struct places){PLACE_CROSS, true};
        if (q->phase == EXEC_BEFORE) *(changes_connection(q) ? &t->sets_before : &t->runs_before) = true;
    }
    if (!t->runs_before || !t->selects) return true;
    client_reply_error(
        c, "EXECABORT Transaction discarded because of: with several shards, SELECT cannot run with this "
           "change of an index or function. Send it outside the transaction");
    return false;
}

/* Other clients use the connection too, so a last command, which is not counted, returns to their database.
 */
static void select_again(const struct transaction *t, struct buf *texts) {
    char digits[NUM_INT64_CHARS_MAX];
    backend_append_words(texts, (struct slice[]){SLICE("SELECT"), {digits, num_format_int64(digits, t->db)}},
                         2);
}

/* Leaves only the commands that the server gets. */
static void make_amendments(struct transaction *t) {
    struct buf room = {0}, texts = {0};
    size_t count;
    const struct command_words *commands = parse_queued(t, &room, &count);
    const char *text = t->texts.ptr;
    struct queued *queued = queued_of(t);
    must(count == t->count);
    t->count = 0;
    for (size_t i = 0; i < count; text += queued[i++].len) {
        if (queued[i].handler)
            amendments_add(&t->amendments, t->count, queued[i].phase, queued[i].handler, &commands[i]);
        if (queued[i].phase != EXEC_INSIDE) {
            t->clients->calls->of[queued[i].spec->id].calls++;
            continue;
        }
        buf_append(&texts, text, queued[i].len);
        queued[t->count++] = queued[i];
    }
    if (t->selects) select_again(t, &texts);
    buf_deinit(&room);
    buf_deinit(&t->texts);
    t->texts = texts;
}

static void take_settings(struct transaction *t, struct client *c) {
    if (c->tracker) {
        tracking_prepare_reads(c);
        show_queued(c, t, tracking_read);
    }
    t->proto = c->out.writer.proto;
    t->conns_id = c->conns_id;
}

static void on_ran_before(void *transaction, struct slice refusal) {
    struct transaction *t = transaction;
    struct thread *thread = t->clients->thread;
    t->begun_us = io_now_us(thread->io);
    if (t->sets_before && t->whole->client) take_settings(t, t->whole->client);
    if (t->whole->client == NULL || thread->closing)
        finish(t, SLICE("-ERR the connection is closing\r\n"));
    else if (refusal.len)
        finish(t, refusal);
    else if (t->places.first == PLACE_CROSS)
        send_across(t);
    else
        send_again(thread, &t->retry);
}

/* Most clients send a whole transaction at once. Its OK and QUEUEDs then leave with the reply to EXEC, which
 * saves a send and a wake-up of the client. */
static void delay_acknowledgements(struct client *c, const struct transaction *t) {
    if (c->first) return;
    if (outlet_position(&c->out) - c->out.given == strlen("+OK\r\n") + t->count * strlen("+QUEUED\r\n"))
        list_remove(&c->dirty);
}

/* Hands the transaction from the client to the request that answers EXEC. */
static void begin_exec(struct client *c, const struct command_spec *spec) {
    struct transaction *t = c->transaction;
    bool alone = transaction_runs_alone(c);
    delay_acknowledgements(c, t);
    c->transaction = NULL;
    t->db = c->db;
    t->proto = c->out.writer.proto;
    t->conns_id = c->conns_id;
    t->as = credentials_hold(client_credentials(c));
    t->whole = client_request(c, spec);
    t->whole->flags |=
        REQUEST_PARTS | (alone ? REQUEST_RUNS_ALONE : 0) | (t->has_scripts ? REQUEST_RUNS_SCRIPT : 0);
    t->whole->spans = t->places.spans;
    t->retry.serial = t->whole->serial;
    t->begun_us = io_now_us(c->thread->io);
    client_queue(c, t->whole, t->texts.len + t->exec.len);
    if (unlikely(monitor_watched(c->clients->monitor))) show_queued(c, t, monitor_show);
    if (unlikely(c->tracker != NULL)) show_queued(c, t, tracking_read);
    if (unlikely(t->has_handlers || t->needless_selects)) make_amendments(t);
}

static void run_exec(struct client *c, const struct command_spec *spec, const struct footprint *queued) {
    struct transaction *t = c->transaction;
    if (t == NULL || !t->queues) {
        client_reply_error(c, "ERR EXEC without MULTI");
        return;
    }
    if (t->needs_only_shard && topology_shards(c->servers->map) != 1) {
        t->spoiled |= t->cannot_cross || !across_is_possible(c);
        t->places = (struct places){PLACE_CROSS, true};
    }
    if (t->places.first == PLACE_NONE) t->places.first = t->channel_place;
    if (t->spoiled || is_lost(c) || (t->count == 0 && !is_conditional(t))) {
        struct resp_writer *reply = client_reply_begin(c);
        if (t->spoiled)
            resp_error(reply, "EXECABORT Transaction discarded because of previous errors.");
        else if (is_lost(c))
            resp_null_array(reply);
        else
            resp_array(reply, 0);
        client_reply_end(c);
        transaction_drop(c);
        return;
    }
    if (unlikely(t->exec.len != 0) && !add_places(c, &t->places, t->places)) {
        transaction_drop(c);
        return;
    }
    if (unlikely(t->has_handlers) && !plan_phases(c, t)) {
        transaction_drop(c);
        return;
    }
    if (queued) {
        begin_exec(c, spec);
        signal_queue_add_owned(t->whole, queued, on_released, t);
        return;
    }
    if (unlikely(t->runs_before || t->sets_before)) {
        begin_exec(c, spec);
        amendments_run_before(t->amendments, t->whole, on_ran_before, t);
        return;
    }
    if (unlikely(c->batch != NULL) ||
        (unlikely(t->places.first == PLACE_CROSS) && transaction_fits_batch(c))) {
        begin_exec(c, spec);
        struct across_request request = across_request_of(t);
        batch_start(&request, t->places.first == PLACE_CROSS);
        return;
    }
    if (unlikely(t->places.first == PLACE_CROSS || t->watched)) {
        begin_exec(c, spec);
        if (t->watched)
            watches_send(t->watched, t->whole, send_watched, t);
        else
            send_across(t);
        return;
    }
    struct upstream *u = servers_owner(c->servers, goes_to(t));
    struct backend *b =
        t->watches ? private_take(c, c->own->upstream)
        : u        ? backend_for_client(u, c->db, c->out.writer.proto, c->conns_id, client_credentials(c))
                   : NULL;
    if (b == NULL && (t->watches || u == NULL || !may_wait(t))) {
        client_reply_error(c, u && u->busy_conn ? u->busy_error
                                                : "CLUSTERDOWN the shard of the transaction's keys is down");
        transaction_drop(c);
        return;
    }
    begin_exec(c, spec);
    if (b)
        send_all(t, b);
    else
        await_primary(t);
}

/* --- the others --- */

static void on_watched(struct thread *thread, void *request, struct slice error) {
    struct request *whole = request;
    buf_append_slice(&whole->reply, error.len ? error : SLICE("+OK\r\n"));
    deferred_finish(thread, whole);
}

/* Clients send no UNWATCH after an error. */
static void on_first_watched(struct thread *thread, void *request, struct slice error) {
    struct client *c = ((struct request *)request)->client;
    if (error.len && c) transaction_drop(c);
    on_watched(thread, request, error);
}

static void on_renewed(struct thread *thread, void *request, struct slice error) {
    deferred_finish(thread, request);
}

void transaction_tend(struct client *c) {
    struct watches *w = c->transaction->watched;
    if (w == NULL || !watches_predate_map(w, c) || watches_have_failed(w)) return;
    if (c->flags & CLIENT_RESTRICTED) c->flags |= CLIENT_OWN_CREDENTIALS; /* as for WATCH */
    struct request *whole = deferred_create(c, NULL);
    whole->flags |= REQUEST_RUNS_ALONE;
    watches_send(w, whole, on_renewed, whole);
}

static void run_watch(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc,
                      struct places places) {
    if (transaction_queues(c)) {
        client_reply_error(c, "ERR WATCH inside MULTI is not allowed");
        return;
    }
    struct places all = transaction_of(c)->places;
    if (!add_places(c, &all, places)) return;
    if (!c->transaction->watches) c->flags &= ~(uint32_t)CLIENT_LOST;
    struct transaction *t = c->transaction;
    bool is_first = !t->watches;
    if (is_first ? c->thread->conf->sentinels != NULL : t->watched != NULL) {
        struct request *whole = deferred_create(c, spec);
        whole->flags |= REQUEST_RUNS_ALONE;
        t->watches = true;
        t->watched_keys += (size_t)argc - 1;
        t->places = all;
        watches_add(&t->watched, c, argv + 1, argc - 1);
        watches_send(t->watched, whole, is_first ? on_first_watched : on_watched, whole);
        return;
    }
    struct upstream *u = places.first < 0 ? NULL : servers_owner(c->servers, (uint32_t)places.first);
    struct backend *b = u ? private_take(c, u) : NULL;
    if (b == NULL) {
        client_reply_error(c, u && u->busy_conn ? u->busy_error
                                                : "CLUSTERDOWN the shard of the watched keys is down");
        if (is_first) transaction_drop(c);
        return;
    }
    t->watches = true;
    t->watched_keys += (size_t)argc - 1;
    t->places = all;
    struct request *r = client_request(c, spec);
    r->place = (uint32_t)places.first;
    if (places.spans) r->flags |= REQUEST_NEEDS_SHARE;
    client_queue(c, r, 0);
    backend_send_words(b, r, argv, argc);
}

void transaction_run(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc,
                     struct places places, const struct footprint *queued) {
    switch (spec->id) {
    case CMD_MULTI:
        if (transaction_queues(c)) {
            client_reply_error(c, "ERR MULTI calls can not be nested");
            return;
        }
        transaction_of(c)->queues = true;
        client_reply_ok(c);
        break;
    case CMD_DISCARD:
        if (!transaction_queues(c)) {
            client_reply_error(c, "ERR DISCARD without MULTI");
            return;
        }
        discard(c);
        client_reply_ok(c);
        break;
    case CMD_EXEC: run_exec(c, spec, queued); break;
    case CMD_WATCH: run_watch(c, spec, argv, argc, places); break;
    default: discard(c); client_reply_ok(c);
    }
}
