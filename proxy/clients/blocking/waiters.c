/* No wake-up is lost, because a waiter sleeps only while none of its keys has a check that is newer than the
 * start of its last try and that found data. Any later change causes another check.
 *
 * A list or sorted set wakes its oldest waiter, and the next one after that try. A stream wakes all. */
#include "proxy/clients/blocking/waiters.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/commands/keys.h"
#include "common/resp/resp_reply.h"
#include "proxy/clients/blocking/requeue.h"
#include "proxy/clients/deferred.h"
#include "proxy/clients/routing/blocked.h"
#include "proxy/clients/routing/redirect.h"
#include "proxy/clients/transactions/across.h"
#include "proxy/clients/transactions/tally.h"
#include "proxy/core/retry.h"

/* One key of a waiter. */
struct waiter_key {
    struct link link; /* in key->waiters */
    struct waiter *waiter;
    struct awaited_key *key; /* NULL until the first try has found nothing */
    int position;            /* in argv */
    struct buf last_id;      /* what `$` stands for in an XREAD */
};

struct waiter {
    struct clients *clients;
    struct request *whole; /* its client is NULL once that has left */
    struct buf text;       /* the command as it came */
    struct slice *argv;    /* owned; the words of a try, which point into `text` and `keys` */
    int argc, db;
    struct waiter_key *keys; /* owned */
    int key_count;
    enum awaited_type type;
    struct io_timer timeout;
    struct retry retry;
    uint64_t tried_at; /* when the last try began (awaited_keys_now); 0: there was none */
    unsigned lookups;  /* unanswered requests for the meaning of `$` */
    bool is_busy;      /* a try, a pause before one, or the lookups are in progress */
    bool is_over;      /* it has timed out or was unblocked while it was busy */
    bool with_error;   /* by CLIENT UNBLOCK … ERROR */
};

static void start_try(struct waiter *w);

/* --- waking --- */

static bool has_news(const struct waiter *w, const struct awaited_key *key) {
    if (w->type != AWAITED_STREAM) return key->type == w->type && key->checked_at > w->tried_at;
    /* XREADGROUP also ends, with an error, when its stream is deleted. */
    return key->changed_at > w->tried_at &&
           (key->type == AWAITED_STREAM || w->whole->spec->id == CMD_XREADGROUP);
}

void waiters_wake(struct awaited_key *key) {
    LIST_FOR(at, next, &key->waiters) {
        struct waiter *w = LIST_OWNER(at, struct waiter_key, link)->waiter;
        if (key->woken || w->clients->thread->closing) return;
        if (w->is_busy || !has_news(w, key)) continue;
        if (w->type != AWAITED_STREAM) key->woken = w;
        start_try(w);
    }
}

/* After a try, the keys may have news for this waiter or the next. The key that caused the try is checked
 * first, since it has probably lost its element. */
static void pass_turn(const struct waiter *w) {
    for (int i = 0; i < w->key_count; i++) {
        struct awaited_key *key = w->keys[i].key;
        if (key == NULL || key->woken != w) continue;
        key->woken = NULL;
        awaited_key_recheck(key);
    }
    for (int i = 0; i < w->key_count; i++)
        if (w->keys[i].key && awaited_key_is_current(w->keys[i].key)) waiters_wake(w->keys[i].key);
}

static void fall_asleep(struct waiter *w) {
    if (w->keys[0].key == NULL) w->clients->thread->stats.across_waits++;
    for (int i = 0; i < w->key_count; i++) {
        struct waiter_key *k = &w->keys[i];
        if (k->key == NULL)
            k->key = awaited_keys_join(w->clients->awaited_keys, w->db, w->argv[k->position], &k->link);
    }
    w->is_busy = false;
    pass_turn(w);
}

/* --- ending --- */

static void destroy(struct waiter *w) {
    io_timer_cancel(w->clients->thread->io, &w->timeout);
    for (int i = 0; i < w->key_count; i++) {
        list_remove(&w->keys[i].link);
        buf_deinit(&w->keys[i].last_id);
    }
    pass_turn(w);
    mem_free(w->keys);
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
    finish(w);
}

static bool has_ended(const struct waiter *w) {
    return w->is_over || w->whole->client == NULL;
}

static void stop_waiting(struct waiter *w) {
    w->is_over = true;
    if (!w->is_busy) finish_unserved(w);
}

static void on_timeout(struct io_timer *timer) {
    stop_waiting(LIST_OWNER(timer, struct waiter, timeout));
}

void waiters_unblock(struct client *c, bool with_error) {
    c->waiter->with_error = with_error;
    stop_waiting(c->waiter);
}

bool waiters_has_blocked(const struct client *c) {
    return c->waiter && c->waiter->keys[0].key;
}

void waiters_leave(struct client *c) {
    struct waiter *w = c->waiter;
    if (w == NULL) return;
    release_client(c);
    if (w->is_busy) return;
    w->whole->flags &= (uint16_t)~REQUEST_PARTS; /* the client's queue frees it */
    destroy(w);
}

/* --- tries --- */

static bool is_null(struct slice reply) {
    return reply.ptr[0] == '_' || ((reply.ptr[0] == '*' || reply.ptr[0] == '$') && reply.ptr[1] == '-');
}

static void on_pause_over(struct thread *t, struct retry *retry) {
    struct waiter *w = LIST_OWNER(retry, struct waiter, retry);
    if (has_ended(w))
        finish_unserved(w);
    else
        start_try(w);
}

static void on_tried(void *owner, struct buf *reply) {
    struct waiter *w = owner;
    struct slice text = buf_slice(reply);
    if (is_null(text) && has_ended(w)) {
        finish_unserved(w);
    } else if (is_null(text)) {
        fall_asleep(w);
    } else if (resp_is_error(text, "TRYAGAIN") && !has_ended(w)) {
        retry_after(w->clients->thread, &w->retry, UINT8_MAX, on_pause_over);
    } else {
        if (w->whole->client)
            buf_append_slice(&w->whole->reply, text);
        else if (requeue_applies(w->whole->spec))
            requeue_reply(w->clients, w->db, w->whole->spec, buf_slice(&w->text), text);
        finish(w);
    }
}

static void start_try(struct waiter *w) {
    struct buf text = {0};
    struct across_request request = {
        .whole = w->whole, .is_repeat = w->tried_at != 0, .done = on_tried, .owner = w};
    w->is_busy = true;
    w->tried_at = awaited_keys_now(w->clients->awaited_keys);
    backend_append_words(&text, w->argv, w->argc);
    request.text = buf_slice(&text);
    across_start(&request);
    buf_deinit(&text);
}

/* --- `$` in XREAD: it must mean the same id in every try --- */

static void on_last_entry(struct request *r) {
    struct waiter *w = r->owner;
    struct waiter_key *k = &w->keys[r->part];
    const char *at = r->reply.ptr, *end = at + r->reply.len;
    struct resp_token token;
    bool has_entry = at[0] == '*';
    if (!has_entry && w->whole->reply.len == 0) buf_append_slice(&w->whole->reply, buf_slice(&r->reply));
    for (int i = 0; i < 3 && has_entry; i++) /* the headers of the reply and of its entry, then the id */
        has_entry = resp_token_next(&at, end, &token);
    buf_append_slice(&k->last_id, has_entry ? token.text : SLICE("0-0"));
    w->argv[k->position + w->key_count] = buf_slice(&k->last_id);
    if (--w->lookups) return;
    if (w->whole->reply.len || w->whole->client == NULL)
        finish(w);
    else
        start_try(w);
}

static void look_up_last_ids(struct waiter *w) {
    for (int i = 0; i < w->key_count; i++) {
        int at = w->keys[i].position;
        if (at + w->key_count >= w->argc || !slice_eq(w->argv[at + w->key_count], SLICE("$"))) continue;
        struct request *r = request_new(w->clients->thread, NULL, on_last_entry, w);
        r->part = (uint32_t)i;
        w->lookups++;
        redirect_send(w->clients, r, w->db, 0,
                      (struct slice[]){SLICE("XREVRANGE"), w->argv[at], SLICE("+"), SLICE("-"),
                                       SLICE("COUNT"), SLICE("1")},
                      6);
    }
}

/* --- starting --- */

static enum awaited_type awaited_type_of(const struct command_spec *spec) {
    if (spec->acl & ACL_STREAM) return AWAITED_STREAM;
    return spec->acl & ACL_SORTEDSET ? AWAITED_ZSET : AWAITED_LIST;
}

/* A move waits for its source only. Without valid keys the first try ends with the server's error. */
static void find_keys(struct waiter *w) {
    const struct command_spec *spec = w->whole->spec;
    bool pops_or_reads = requeue_applies(spec) || w->type == AWAITED_STREAM;
    struct key_refs refs;
    key_refs_init(&refs);
    bool has_all = pops_or_reads && command_keys(spec, w->argv, w->argc, &refs) == KEYS_OK && refs.count > 0;
    w->key_count = has_all ? refs.count : 1;
    w->keys = mem_zalloc((size_t)w->key_count * sizeof(*w->keys));
    for (int i = 0; i < w->key_count; i++) {
        w->keys[i].waiter = w;
        w->keys[i].position = has_all ? refs.refs[i].pos : 1;
        list_init(&w->keys[i].link);
    }
    key_refs_deinit(&refs);
}

void waiters_block(struct request *whole, struct slice text) {
    struct client *c = whole->client;
    tally_wait(c, text);
    struct waiter *w = mem_zalloc(sizeof(*w));
    w->clients = c->clients;
    w->whole = whole;
    w->db = c->db;
    w->type = awaited_type_of(whole->spec);
    w->is_busy = true;
    buf_append_slice(&w->text, text);
    w->argv = blocked_split_words(buf_slice(&w->text), &w->argc);
    must(w->argv != NULL);
    find_keys(w);
    c->waiter = w;
    c->flags |= CLIENT_WAITS;
    io_timer_init(&w->timeout, on_timeout);
    int64_t timeout_ms = blocked_take_timeout(whole->spec, w->argv, w->argc);
    if (timeout_ms) io_timer_set(c->thread->io, &w->timeout, io_now_us(c->thread->io) + timeout_ms * 1000);
    if (whole->spec->id == CMD_XREAD) look_up_last_ids(w);
    if (w->lookups == 0) start_try(w);
}
