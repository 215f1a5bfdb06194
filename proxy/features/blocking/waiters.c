/* A timeout ends the wait only after the keys were found empty, by a check or by a try. So even the shortest
 * wait sees what was there before the command. */
#include "proxy/features/blocking/waiters.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/resp/resp_reply.h"
#include "proxy/clients/deferred.h"
#include "proxy/clients/private.h"
#include "proxy/core/retry.h"
#include "proxy/features/blocking/departure.h"
#include "proxy/features/blocking/requeue.h"
#include "proxy/features/transactions/across.h"
#include "proxy/features/transactions/tally.h"
#include "proxy/ordering/blocked.h"
#include "proxy/ordering/redirect.h"

#define RECHECK_US 100000

struct waiter {
    struct clients *clients;
    struct request *whole; /* its client is NULL once that has left */
    struct buf text;       /* the command as it came */
    struct slice *argv;    /* owned; the words of a try, which point into `text` and `last_ids` */
    int argc, db;
    struct blocking_command command;
    struct buf *last_ids;  /* owned; for each key of an XREAD, what `$` stands for */
    struct ticket *ticket; /* NULL until it enters the queues */
    struct io_timer timeout;
    struct retry retry;
    uint64_t lost_shards; /* that this try leaves out (wait_queues.h) */
    unsigned lookups;     /* unanswered requests for the meaning of `$` */
    bool is_busy;         /* a try, a pause before one, or the lookups are in progress */
    bool has_tried, needs_all_keys;
    bool lacks_ids;   /* a `$` is left, because its shard is unavailable. So it polls, outside the queues */
    bool is_orphan;   /* its client has left, or was answered, while it was busy */
    bool has_blocked; /* its keys were found empty */
    bool is_over;     /* it has timed out or was unblocked */
    bool with_error;  /* by CLIENT UNBLOCK … ERROR */
};

static void start_try(struct waiter *w);
static void begin(struct waiter *w);

static uint32_t place_of_key(const struct waiter *w, int key) {
    return router_key_place(&w->clients->servers->router, w->db, w->argv[w->command.first_key + key]);
}

static struct upstream *shard_of_key(const struct waiter *w, int key) {
    return servers_owner(w->clients->servers, place_of_key(w, key));
}

static const struct upstream *unavailable_shard(const struct waiter *w) {
    for (int i = 0; i < blocking_command_all_keys(&w->command); i++)
        if (upstream_is_unavailable(shard_of_key(w, i))) return shard_of_key(w, i);
    return NULL;
}

/* --- ending --- */

static void destroy(struct waiter *w) {
    w->clients->requeue_count -= w->is_orphan;
    io_timer_cancel(w->clients->thread->io, &w->timeout);
    if (w->ticket) wait_queues_leave(&w->ticket, false);
    for (int i = 0; w->last_ids && i < w->command.key_count; i++)
        buf_deinit(&w->last_ids[i]);
    mem_free(w->last_ids);
    mem_free(w->argv);
    buf_deinit(&w->text);
    mem_free_sized(w, sizeof(*w));
}

static void release_client(struct client *c) {
    c->waiter = NULL;
    c->flags &= ~(uint32_t)CLIENT_WAITS;
}

/* The reply is in w->whole. */
static void finish(struct waiter *w) {
    if (w->whole->client) release_client(w->whole->client);
    deferred_finish(w->clients->thread, w->whole);
    destroy(w);
}

static void finish_unserved(struct waiter *w) {
    struct resp_writer *reply = deferred_begin(w->clients->thread, w->whole);
    if (w->with_error)
        resp_error(reply, "UNBLOCKED client unblocked via CLIENT UNBLOCK");
    else
        resp_null_array(reply);
    deferred_end(w->clients->thread, w->whole);
    departure_hide_unblock(w->whole);
    finish(w);
}

static bool has_ended(const struct waiter *w) {
    return w->is_over || w->whole->client == NULL;
}

/* A try that waits for a failover goes on without its client, and puts back what it has popped. What a move
 * has taken could not be put back. A command that stalls from the start gets the error of its try. */
static void on_timeout(struct io_timer *timer) {
    struct waiter *w = LIST_OWNER(timer, struct waiter, timeout);
    struct client *c = w->whole->client;
    bool may_leave = (blocked_pops(w->whole->spec) || w->command.kind == BLOCKING_STREAM) &&
                     (w->has_blocked || !w->needs_all_keys);
    w->is_over = true;
    if (w->has_blocked && !w->is_busy) {
        finish_unserved(w);
    } else if (c && w->is_busy && may_leave && !c->tracker && (c->outage.since_us || unavailable_shard(w))) {
        waiters_leave(c);
        blocked_time_out(c->thread, w->whole);
    } else if (c) {
        io_timer_set(c->thread->io, timer, io_now_us(c->thread->io) + RECHECK_US);
    }
}

void waiters_unblock(struct client *c, bool with_error) {
    struct waiter *w = c->waiter;
    w->with_error = with_error;
    w->is_over = true;
    if (!w->is_busy) finish_unserved(w);
}

bool waiters_has_timeout(const struct client *c) {
    return c->waiter && io_timer_is_set(&c->waiter->timeout);
}

void waiters_leave(struct client *c) {
    struct waiter *w = c->waiter;
    if (w == NULL) return;
    release_client(c);
    w->is_orphan = w->is_busy;
    w->clients->requeue_count += w->is_orphan;
    if (w->is_orphan) return;
    w->whole->flags &= (uint16_t)~REQUEST_PARTS; /* the client's queue frees it */
    destroy(w);
}

/* --- waiting --- */

static void enter_queues(struct waiter *w) {
    w->is_busy = false;
    wait_queues_enter(w->clients->wait_queues, &w->ticket, w, w->db, &w->command, w->argv, w->argc);
}

static void note_blocked(struct waiter *w) {
    w->clients->thread->stats.across_waits += !w->has_blocked;
    w->has_blocked = true;
    if (w->whole->client) departure_note_blocked(w->whole->client);
}

/* XREADGROUP creates its consumer, or resets its idle time, even if it gets nothing. So does this read of the
 * consumer's history behind the greatest id, which writes only if the consumer is new. It goes ahead of the
 * client's next commands. */
static void announce_consumer(const struct waiter *w) {
    const struct client *c = w->whole->client;
    const struct slice *group = &w->argv[w->command.group];
    for (int i = 0; i < w->command.key_count; i++) {
        struct slice key = w->argv[w->command.first_key + i];
        struct request *r = request_new(c->thread, NULL, request_ignore, NULL);
        r->place = place_of_key(w, i);
        redirect_send_in(w->clients, r, w->db, c->out.writer.proto, c->conns_id,
                         (struct slice[]){SLICE("XREADGROUP"), SLICE("GROUP"), group[0], group[1],
                                          SLICE("STREAMS"), key,
                                          SLICE("18446744073709551615-18446744073709551614")},
                         7);
    }
}

/* If its slots have come together, the command blocks at their server, like those that arrive from now on.
 * Otherwise these would always be served first. */
static void move_to_server(struct waiter *w) {
    struct request *r = w->whole;
    struct client *c = r->client;
    struct places places = {PLACE_NONE, false};
    for (int i = 0; i < blocking_command_all_keys(&w->command); i++)
        router_add_place(&c->servers->router, &places, place_of_key(w, i));
    struct upstream *u =
        places.first < 0 || c->own ? NULL : servers_owner(c->servers, (uint32_t)places.first);
    struct backend *b = u ? private_take(c, u) : NULL;
    if (b == NULL) return;
    char room[BLOCKED_TIMEOUT_CHARS];
    int64_t left_ms = (w->timeout.due_us - io_now_us(c->thread->io)) / 1000;
    blocked_set_timeout(r->spec, w->argv, w->argc,
                        !io_timer_is_set(&w->timeout) ? 0
                        : left_ms > 0                 ? left_ms
                                                      : 1,
                        room);
    r->flags = (uint16_t)((r->flags & ~REQUEST_PARTS) | REQUEST_NEEDS_SHARE);
    r->place = (uint32_t)places.first;
    r->spans = places.spans;
    if (blocked_pops(r->spec)) r->piece = NULL;
    release_client(c);
    backend_send_words(b, r, w->argv, w->argc);
    destroy(w);
}

void waiters_wake(struct waiter *w, enum wait_event event, uint64_t lost_shards) {
    must(!w->is_busy);
    switch (event) {
    case WAIT_BLOCKS:
        note_blocked(w);
        if (w->command.group) announce_consumer(w);
        if (w->is_over) finish_unserved(w);
        break;
    case WAIT_TRY:
    case WAIT_STALLS:
        w->needs_all_keys = event == WAIT_STALLS;
        w->lost_shards = lost_shards;
        start_try(w);
        break;
    case WAIT_GATHERED: move_to_server(w); break;
    }
}

/* --- tries --- */

static bool is_null(struct slice reply) {
    return reply.ptr[0] == '_' || ((reply.ptr[0] == '*' || reply.ptr[0] == '$') && reply.ptr[1] == '-');
}

static void on_pause_over(struct thread *t, struct retry *retry) {
    struct waiter *w = LIST_OWNER(retry, struct waiter, retry);
    w->needs_all_keys = false; /* its shard may be lost by now */
    w->lost_shards = 0;        /* or be back */
    if (has_ended(w))
        finish_unserved(w);
    else
        (w->lacks_ids ? begin : start_try)(w);
}

static void sleep_again(struct waiter *w) {
    note_blocked(w);
    w->is_busy = false;
    if (w->ticket)
        wait_queues_found_nothing(w->ticket);
    else
        enter_queues(w);
}

/* As on one shard, the command outlasts a failure. A try that may have popped is not repeated. */
static bool has_met_failure(const struct waiter *w, struct slice reply) {
    if (w->clients->thread->closing || w->clients->thread->conf->set_timeout_ms) return false;
    return (resp_is_error(reply, ERROR_CLUSTERDOWN) && !resp_is_error(reply, ERROR_SLOT_UNSERVED)) ||
           resp_is_error(reply, ERROR_TRYAGAIN) ||
           (w->command.kind == BLOCKING_STREAM && resp_is_error(reply, ERROR_MAY_HAVE_RUN));
}

static void on_tried(void *owner, struct buf *reply) {
    struct waiter *w = owner;
    struct slice text = buf_slice(reply);
    if (text.ptr[0] != '-') request_forget_name(w->whole); /* the next try is another request */
    if (is_null(text) && has_ended(w)) {
        finish_unserved(w);
    } else if (is_null(text) && !w->lacks_ids) {
        sleep_again(w);
    } else if (is_null(text) || has_met_failure(w, text) ||
               (resp_is_error(text, ERROR_TRYAGAIN) && !has_ended(w))) {
        retry_after(w->clients->thread, &w->retry, UINT8_MAX, on_pause_over);
    } else {
        if (w->whole->client) departure_check(w->whole->client, text);
        if (w->ticket) wait_queues_leave(&w->ticket, text.ptr[0] != '-' && w->whole->client);
        if (w->whole->client)
            buf_append_slice(&w->whole->reply, text);
        else
            requeue_reply(w->clients, w->db, w->whole->spec, buf_slice(&w->text), text);
        finish(w);
    }
}

/* Leaves out the keys of lost shards, and returns false if that is impossible. A try whose reply was lost has
 * a name, under which only the same command may be sent. */
static bool append_for_other_shards(const struct waiter *w, struct buf *text) {
    const struct blocking_command *c = &w->command;
    if (!blocking_command_may_omit_keys(c) || w->needs_all_keys || w->whole->name) return false;
    int words_per_key = c->kind == BLOCKING_STREAM || c->kind == BLOCKING_GROUP ? 2 : 1, count = 0;
    struct slice *words = mem_alloc((size_t)w->argc * sizeof(*words));
    for (int i = 0, at = -c->first_key; i < w->argc; i++, at++) {
        bool is_of_key = at >= 0 && at < words_per_key * c->key_count;
        struct upstream *u = is_of_key ? shard_of_key(w, at % c->key_count) : NULL;
        if (upstream_is_lost(u) || (u && u->bit & w->lost_shards))
            backends_probe(u);
        else
            words[count++] = w->argv[i];
    }
    char number[NUM_INT64_CHARS_MAX];
    int keys = c->key_count - (w->argc - count) / words_per_key;
    if (c->key_count_at) words[c->key_count_at] = (struct slice){number, num_format_int64(number, keys)};
    if (keys) backend_append_words(text, words, count);
    mem_free(words);
    return keys;
}

static void start_try(struct waiter *w) {
    struct buf text = {0};
    struct across_request request = {
        .whole = w->whole, .is_repeat = w->has_tried, .done = on_tried, .owner = w};
    w->is_busy = w->has_tried = true;
    bool is_outage = w->lost_shards || servers_unavailable(w->clients->servers);
    if (likely(!is_outage) || !append_for_other_shards(w, &text))
        backend_append_words(&text, w->argv, w->argc);
    request.text = buf_slice(&text);
    across_start(&request);
    buf_deinit(&text);
}

/* --- `$` in XREAD: it must mean the same id in every try --- */

static void end_lookup(struct waiter *w) {
    if (--w->lookups) return;
    if (w->whole->reply.len || w->whole->client == NULL)
        finish(w);
    else
        (w->command.is_ordinary && !w->lacks_ids ? enter_queues : start_try)(w);
}

static void on_last_entry(struct request *r) {
    struct waiter *w = r->owner;
    struct buf *id = &w->last_ids[r->part];
    const char *at = r->reply.ptr, *end = at + r->reply.len;
    struct resp_token token;
    bool has_entry = at[0] == '*';
    if (has_entry) {
        for (int i = 0; i < 3 && has_entry; i++) /* the headers of the reply and of its entry, then the id */
            has_entry = resp_token_next(&at, end, &token);
        buf_append_slice(id, has_entry ? token.text : SLICE("0-0"));
        w->argv[w->command.first_key + w->command.key_count + (int)r->part] = buf_slice(id);
    } else if (has_met_failure(w, buf_slice(&r->reply))) {
        w->lacks_ids = true;
    } else if (w->whole->reply.len == 0) {
        buf_append_slice(&w->whole->reply, buf_slice(&r->reply));
    }
    end_lookup(w);
}

static void begin(struct waiter *w) {
    int count = w->command.key_count;
    const struct slice *keys = &w->argv[w->command.first_key];
    w->lacks_ids = false;
    w->lookups = 1;
    for (int i = 0; w->last_ids && i < count; i++) {
        if (!slice_eq(keys[count + i], SLICE("$"))) continue;
        struct request *r = request_new(w->clients->thread, NULL, on_last_entry, w);
        r->part = (uint32_t)i;
        w->lookups++;
        redirect_send(
            w->clients, r, w->db, 0,
            (struct slice[]){SLICE("XREVRANGE"), keys[i], SLICE("+"), SLICE("-"), SLICE("COUNT"), SLICE("1")},
            6);
    }
    end_lookup(w);
}

/* --- starting --- */

void waiters_block(struct request *whole, struct slice text) {
    struct client *c = whole->client;
    tally_wait(c, text);
    struct waiter *w = mem_zalloc(sizeof(*w));
    w->clients = c->clients;
    w->whole = whole;
    w->db = c->db;
    w->is_busy = true;
    buf_append_slice(&w->text, text);
    w->argv = blocked_split_words(buf_slice(&w->text), &w->argc);
    must(w->argv != NULL);
    w->command = blocking_command_parse(whole->spec, w->argv, w->argc);
    c->waiter = w;
    c->flags |= CLIENT_WAITS;
    io_timer_init(&w->timeout, on_timeout);
    int64_t timeout_ms = blocked_take_timeout(whole->spec, w->argv, w->argc);
    w->command.is_ordinary &= timeout_ms >= 0;
    if (timeout_ms > 0)
        io_timer_set(c->thread->io, &w->timeout, io_now_us(c->thread->io) + timeout_ms * 1000);
    if (w->command.kind == BLOCKING_STREAM)
        w->last_ids = mem_zalloc((size_t)w->command.key_count * sizeof(*w->last_ids));
    begin(w);
}
