/* A channel leads to one database of one shard, over a private connection. It has several senders, each with
 * one batch under way, so that a long round trip does not limit the throughput.
 *
 *      batch ─► sent ─┬─ reply ───────────────────────────────► its keys get the owner's values
 *                ▲    ├─ refused, at the first attempt ───────► its keys are routed anew
 *                └────┼─ no reply: the same again                        ▲ no
 *                     └─ refused, after that ─► withdrawn: had it run? ──┘
 *
 * A batch stays with its shard until its outcome is known, wherever its keys are by then. Only that shard
 * knows the sender's number. Connections are never touched under the table's lock, because they call back. */
#include "proxy/regional/settler.h"
#include "common/base/mem.h"
#include "proxy/ordering/redirect.h"
#include "proxy/regional/batch.h"
#include <stdio.h>

#define SENDERS_MAX     32 /* of a channel */
#define RETRY_US        50000
#define REFUSAL_US      2000000  /* how long full memory sends commands on their usual route */
#define REMOVED_US      60000000 /* how long a shard that has left the map is asked for outcomes */
#define WARN_AGAIN_US   10000000
#define LOGGED_LOST_MAX 100

struct sender {
    struct channel *channel;
    struct regional_batch batch;
    int64_t number, origin, begun_us;
    bool awaits_reply, may_have_run, withdraws;
};

struct channel {
    struct settler *settler;
    struct link all;
    struct link queue;                                            /* keys, under the table's lock */
    char shard[TOPOLOGY_TEXT_MAX + 1], at[TOPOLOGY_TEXT_MAX + 1]; /* its name, and its latest primary */
    uint16_t shard_number;                                        /* TOPOLOGY_NONE: it has left the map */
    int db;
    unsigned id;
    bool lacks_settle;    /* by the latest reply of its shard, for any database */
    struct backend *conn; /* may be NULL */
    int64_t origin;       /* of the latest reply; 0: there was none, so no batch can run */
    int64_t mapped_us, next_send_us, silent_since_us;
    struct sender senders[SENDERS_MAX];
};

struct settler {
    struct clients *clients;
    struct thread *thread;
    struct regional_table *table;
    void (*wake)(struct thread *t, unsigned thread);
    struct io_timer timer;
    struct link channels;
    struct map by_number; /* shard number and database ─► channel, under the map of `epoch` */
    unsigned channel_count;
    uint64_t epoch;
    int64_t interval; /* the number of the current one */
    int64_t next_warning_us;
    bool has_news; /* for waiting clients */
};

void settler_schedule(struct settler *s) {
    if (!s->thread->closing) io_timer_set(s->thread->io, &s->timer, io_now_us(s->thread->io));
}

static bool may_warn(struct settler *s) {
    if (io_now_us(s->thread->io) < s->next_warning_us) return false;
    s->next_warning_us = io_now_us(s->thread->io) + WARN_AGAIN_US;
    return true;
}

/* --- routing keys, under the lock --- */

static struct channel *channel_named(struct settler *s, uint16_t shard, int db) {
    const char *name = s->clients->servers->map->shards[shard].name;
    LIST_EACH(struct channel, known, &s->channels, all) {
        if (known->db == db && known->shard_number == shard) return known;
    }
    struct channel *ch = mem_alloc(sizeof(*ch));
    *ch = (struct channel){.settler = s, .shard_number = shard, .db = db, .id = s->channel_count++};
    (void)snprintf(ch->shard, sizeof(ch->shard), "%s", name);
    list_init(&ch->queue);
    list_append(&s->channels, &ch->all);
    for (int i = 0; i < SENDERS_MAX; i++)
        ch->senders[i] = (struct sender){.channel = ch, .batch = {.table = s->table, .thread = s->thread}};
    return ch;
}

/* A key without an owner stays due. */
static void route_keys(struct settler *s, struct link *keys) {
    const struct router *router = &s->clients->servers->router;
    LIST_EACH(struct regional_key, key, keys, queue) {
        uint16_t shard = router_owner(router, router_key_place(router, key->db, regional_name(key)));
        if (shard == TOPOLOGY_NONE) continue;
        const int numbers[] = {shard, key->db};
        struct slice id = {(const char *)numbers, sizeof(numbers)};
        struct channel *ch = map_get(&s->by_number, id);
        if (ch == NULL) map_put(&s->by_number, id, ch = channel_named(s, shard, key->db));
        key->urgency = REGIONAL_ROUTED;
        list_remove(&key->queue);
        list_append(&ch->queue, &key->queue);
    }
}

static void follow_map(struct settler *s) {
    const struct servers *servers = s->clients->servers;
    if (s->epoch == servers->epoch) return;
    s->epoch = servers->epoch;
    map_deinit(&s->by_number);
    map_init(&s->by_number, 0);
    memset(s->table->shards, 0, sizeof(s->table->shards));
    LIST_EACH(struct channel, ch, &s->channels, all) {
        ch->shard_number = topology_shard_named(servers->map, slice_of(ch->shard));
        if (ch->lacks_settle && ch->shard_number != TOPOLOGY_NONE)
            s->table->shards[ch->shard_number].lacks_settle = true;
        LIST_FOR(queued, next_queued, &ch->queue) {
            list_remove(queued);
            list_append(&s->table->urgent, queued);
        }
    }
}

static bool is_busy(const struct channel *ch) {
    for (int i = 0; i < SENDERS_MAX; i++)
        if (ch->senders[i].batch.count) return true;
    return !list_empty(&ch->queue);
}

static void publish_silence(struct settler *s, int64_t now_us) {
    for (unsigned i = 0; i < s->clients->servers->map->shard_count; i++)
        s->table->shards[i].silent_since_us = 0;
    LIST_EACH(struct channel, ch, &s->channels, all) {
        if (!is_busy(ch) || ch->shard_number == TOPOLOGY_NONE) {
            ch->silent_since_us = 0;
            continue;
        }
        int64_t *since_us = &s->table->shards[ch->shard_number].silent_since_us;
        if (ch->silent_since_us == 0) ch->silent_since_us = now_us;
        if (*since_us == 0 || ch->silent_since_us < *since_us) *since_us = ch->silent_since_us;
    }
}

/* --- replies --- */

struct reply_head {
    int64_t applied, rejected, now_ms, is_full, origin, stamp;
    bool hides_names;
};

/* Leaves the items in `reply`. */
static bool read_head(struct slice *reply, struct reply_head *head) {
    const char *at = reply->ptr, *end = at + reply->len;
    int64_t numbers[SETTLE_REPLY_HEAD];
    struct resp_token token;
    if (!resp_token_next(&at, end, &token) || token.type != '*') return false;
    bool hides_names = (token.count - SETTLE_REPLY_HEAD) % SETTLE_REPLY_ITEM != 0;
    for (int i = 0; i < SETTLE_REPLY_HEAD; i++) {
        if (!resp_token_next(&at, end, &token) || token.type != ':' || token.count < 0) return false;
        numbers[i] = token.count;
    }
    *head = (struct reply_head){numbers[0], numbers[1], numbers[2], numbers[3],
                                numbers[4], numbers[5], hides_names};
    *reply = (struct slice){at, (size_t)(end - at)};
    return true;
}

/* Keys that return are routed at once, so that their channel does not seem to be at rest. */
static void end_batch(struct sender *sender, enum regional_outcome outcome) {
    struct regional_table *table = sender->batch.table;
    io_lock_acquire(&table->lock);
    regional_batch_end(&sender->batch, outcome);
    table->hurries_all = true;
    io_lock_release(&table->lock);
}

/* A batch whose outcome no server can tell any more is not repeated, so that it cannot count twice. */
static void give_up(struct sender *sender) {
    struct thread *t = sender->batch.thread;
    log_warning(t->log, "Shard '%s' has never confirmed %u changes of regional keys, which may be lost",
                sender->channel->shard, sender->batch.count);
    t->stats.regional_lost += sender->batch.count;
    end_batch(sender, REGIONAL_GIVEN_UP);
}

static void note_full_memory(const struct channel *ch) {
    const struct settler *s = ch->settler;
    if (ch->shard_number == TOPOLOGY_NONE) return;
    io_lock_acquire(&s->table->lock);
    s->table->shards[ch->shard_number].refuses_until_us = io_now_us(s->thread->io) + REFUSAL_US;
    io_lock_release(&s->table->lock);
}

/* Unlike full memory, this outlasts an outage. Only this thread writes it, so it may read without the lock.
 */
static void note_support(const struct channel *ch, bool lacks_settle) {
    const struct settler *s = ch->settler;
    if (ch->shard_number == TOPOLOGY_NONE || s->table->shards[ch->shard_number].lacks_settle == lacks_settle)
        return;
    LIST_EACH(struct channel, each, &s->channels, all) {
        if (each->shard_number == ch->shard_number) each->lacks_settle = lacks_settle;
    }
    io_lock_acquire(&s->table->lock);
    s->table->shards[ch->shard_number].lacks_settle = lacks_settle;
    io_lock_release(&s->table->lock);
}

static void take_answer(struct sender *sender, const struct reply_head *head, struct slice items) {
    struct channel *ch = sender->channel;
    struct settler *s = ch->settler;
    struct regional_batch *b = &sender->batch;
    ch->silent_since_us = 0;
    if (head->is_full) note_full_memory(ch);
    note_support(ch, false);
    ch->origin = head->origin;
    s->table->has_heard_owner = true;
    s->table->owner_hides_names |= head->hides_names;
    if (sender->may_have_run && sender->origin != head->origin && !head->applied) {
        give_up(sender);
    } else if (sender->withdraws || (b->has_changes && !head->applied)) {
        end_batch(sender, head->applied ? REGIONAL_APPLIED : REGIONAL_POSTPONED);
    } else {
        io_lock_acquire(&s->table->lock);
        regional_batch_take_reply(b, items, head->now_ms, head->stamp);
        io_lock_release(&s->table->lock);
    }
    s->thread->stats.regional_batches++;
    s->thread->stats.regional_lost += (uint64_t)head->rejected;
    if (head->rejected && may_warn(s))
        log_warning(s->thread->log,
                    "Shard '%s' has rejected %lld changes of regional keys, which are lost. %s", ch->shard,
                    (long long)head->rejected, buf_cstr(&b->problem));
    buf_deinit(&b->problem);
}

/* Any error but those named here may come after the batch has run. */
static void take_error(struct sender *sender, struct slice error) {
    struct channel *ch = sender->channel;
    struct settler *s = ch->settler;
    struct regional_batch *b = &sender->batch;
    bool has_moved = resp_is_error(error, ERROR_MOVED) || resp_is_error(error, ERROR_ASK) ||
                     resp_is_error(error, ERROR_CROSSSLOT);
    bool is_down = resp_is_error(error, ERROR_READONLY) || resp_is_error(error, ERROR_CLUSTERDOWN);
    bool refuses = resp_is_error(error, ERROR_UNKNOWN_COMMAND) || resp_is_error(error, ERROR_NOPERM) ||
                   resp_is_error(error, ERROR_OOM);
    ch->next_send_us = io_now_us(s->thread->io) + RETRY_US;
    s->thread->stats.regional_retries++;
    if (refuses) note_support(ch, true);
    if (!has_moved && may_warn(s)) {
        struct slice text = resp_first_token(error).text;
        const char *quote = text.len ? memchr(text.ptr, '\'', text.len) : NULL; /* keys may follow */
        if (quote && !regional_logs_names(s->table)) text.len = (size_t)(quote - text.ptr);
        log_warning(s->thread->log, "Shard '%s' does not settle regional keys now: %.*s", ch->shard,
                    slice_shown(text), text.ptr);
    }
    for (unsigned i = 0; has_moved && i < b->count; i++)
        redirect_find_key_owner(s->clients, ch->db, regional_name(regional_batch_key(b, i)));

    sender->may_have_run |= b->has_changes && sender->origin && !has_moved && !is_down && !refuses;
    if (sender->may_have_run)
        sender->withdraws |= has_moved || refuses;
    else
        end_batch(sender, refuses ? REGIONAL_REFUSED : REGIONAL_POSTPONED);
}

static void on_reply(struct request *r) {
    struct sender *sender = r->owner;
    struct settler *s = sender->channel->settler;
    struct slice reply = buf_slice(&r->reply);
    struct reply_head head;
    sender->awaits_reply = false;
    if (s->thread->closing) return;
    if (read_head(&reply, &head))
        take_answer(sender, &head, reply);
    else
        take_error(sender, reply);
    s->has_news = true;
    settler_schedule(s);
}

/* --- sending --- */

static void on_broken(struct backend *b) {
    ((struct channel *)b->owner)->conn = NULL;
}

static bool connect_channel(struct channel *ch) {
    struct servers *servers = ch->settler->clients->servers;
    struct upstream *u = ch->shard_number == TOPOLOGY_NONE ? servers_at(servers, ch->at)
                                                           : servers_upstream(servers, ch->shard_number);
    if (ch->conn && ch->conn->upstream != u) backend_close(ch->conn, "it was replaced");
    if (ch->conn || u == NULL) return ch->conn != NULL;
    ch->conn = backend_private(u, ch->db, 2, NULL, NULL, on_broken);
    if (ch->conn == NULL) return false;
    ch->conn->owner = ch;
    memcpy(ch->at, u->at, sizeof(ch->at));
    return true;
}

static void send_batch(struct sender *sender) {
    struct channel *ch = sender->channel;
    struct thread *t = ch->settler->thread;
    const struct regional_batch *b = &sender->batch;
    char name[SETTLE_SENDER_MAX];
    struct buf text = {0};
    (void)snprintf(name, sizeof(name), "%s-%u-%d", t->crew->run_id, ch->id, (int)(sender - ch->senders));
    sender->withdraws |= ch->shard_number == TOPOLOGY_NONE;
    settle_append_head(&text, slice_of(name), b->has_changes ? sender->number : 0, sender->origin,
                       sender->withdraws ? 0 : b->count);
    if (!sender->withdraws) buf_append_slice(&text, buf_slice(&b->text));

    struct request *r = request_new(t, NULL, on_reply, sender);
    r->flags |= REQUEST_NEEDS_SHARE;
    sender->awaits_reply = true;
    ch->conn->upstream->own_requests++;
    backend_send(ch->conn, r, text.ptr, text.len);
    buf_deinit(&text);
}

/* Fills a new batch, unless the sender has one to repeat. */
static void prepare_batch(struct sender *sender) {
    struct link *queue = &sender->channel->queue;
    struct regional_batch *b = &sender->batch;
    io_lock_acquire(&b->table->lock);
    b->asked = regional_moment(b->table, b->thread);
    if (b->count == 0) {
        while (!list_empty(queue) && b->count < REGIONAL_BATCH_FULL)
            regional_batch_add(b, LIST_OWNER(queue->next, struct regional_key, queue));
        sender->number += b->has_changes;
        sender->origin = sender->channel->origin;
        sender->begun_us = io_elapsed_us(b->thread->io);
        sender->may_have_run = sender->withdraws = false;
    }
    io_lock_release(&b->table->lock);
}

static void give_up_old_batches(struct channel *ch, int64_t now_us) {
    struct thread *t = ch->settler->thread;
    if (ch->shard_number != TOPOLOGY_NONE) ch->mapped_us = now_us;
    for (struct sender *sender = ch->senders; sender < ch->senders + SENDERS_MAX; sender++) {
        if (sender->batch.count == 0 || sender->awaits_reply) continue;
        if (now_us - ch->mapped_us >= REMOVED_US ||
            io_elapsed_us(t->io) - sender->begun_us >= SETTLE_RETRY_MS * 1000)
            give_up(sender);
    }
}

/* Returns when to go on, or INT64_MAX. Batches are spread over a round trip, so that a sender is free when a
 * client waits. Only this thread changes the queue, so it may look at its head without the lock. */
static int64_t serve_channel(struct channel *ch, int64_t now_us) {
    give_up_old_batches(ch, now_us);
    if (!is_busy(ch)) return INT64_MAX;
    if (now_us < ch->next_send_us) return ch->next_send_us;
    if (!connect_channel(ch)) return INT64_MAX;
    for (struct sender *sender = ch->senders; ch->conn && sender < ch->senders + SENDERS_MAX; sender++) {
        if (sender->awaits_reply || (sender->batch.count == 0 && list_empty(&ch->queue))) continue;
        ch->next_send_us = now_us + ch->conn->upstream->round_trip_us * 2 / SENDERS_MAX;
        prepare_batch(sender);
        send_batch(sender);
    }
    return INT64_MAX;
}

static void on_timer(struct io_timer *timer) {
    struct settler *s = LIST_OWNER(timer, struct settler, timer);
    struct regional_table *table = s->table;
    struct thread *t = s->thread;
    int64_t now_us = io_now_us(t->io), due_us = INT64_MAX;

    io_lock_acquire(&table->lock);
    follow_map(s);
    route_keys(s, &table->urgent);
    int64_t interval = now_us / ((int64_t)t->conf->regional_interval_ms * 1000);
    if (table->hurries_all || table->is_stopping || interval != s->interval) route_keys(s, &table->due);
    s->interval = interval;
    table->is_hurried = table->hurries_all = false;
    publish_silence(s, now_us);
    uint64_t woken = s->has_news ? table->waiting_threads : 0;
    table->waiting_threads &= ~woken;
    s->has_news = false;
    io_lock_release(&table->lock);

    for (; woken; woken &= woken - 1)
        s->wake(t, (unsigned)__builtin_ctzll(woken));
    LIST_EACH(struct channel, ch, &s->channels, all) {
        int64_t channel_due_us = serve_channel(ch, now_us);
        if (channel_due_us < due_us) due_us = channel_due_us;
    }
    if (due_us != INT64_MAX && !io_timer_is_set(timer)) io_timer_set(t->io, timer, due_us);
}

/* --- lifecycle --- */

struct settler *settler_create(struct clients *clients, struct regional_table *table,
                               void (*wake)(struct thread *t, unsigned thread)) {
    struct settler *s = mem_alloc(sizeof(*s));
    *s = (struct settler){.clients = clients, .thread = clients->thread, .table = table, .wake = wake};
    io_timer_init(&s->timer, on_timer);
    list_init(&s->channels);
    map_init(&s->by_number, 0);
    return s;
}

static void describe_lost(const struct regional_table *table, const struct regional_key *key,
                          struct buf *lines, unsigned *count) {
    LIST_EACH(const struct regional_cell, cell, &key->cells, in_key) {
        if (!(cell->pending.exists || cell->sent.exists) || ++*count > LOGGED_LOST_MAX) continue;
        buf_printf(lines, "Lost %+.19Lg, and perhaps %+.19Lg, in database %d for ", cell->pending.amount,
                   cell->sent.amount, key->db);
        regional_log_name(table, regional_name(key), lines);
        if (key->kind == SETTLE_FIELD) {
            buf_append_char(lines, ' ');
            regional_log_name(table, regional_field(cell), lines);
        }
        buf_append_char(lines, '\0');
    }
}

void settler_close(struct settler *s) {
    struct buf lines = {0};
    struct slice id;
    void *key;
    unsigned count = 0;
    io_timer_cancel(s->thread->io, &s->timer);
    io_lock_acquire(&s->table->lock);
    size_t keys = s->table->unsettled_keys;
    for (size_t cursor = 0; keys && map_next(&s->table->keys, &cursor, &id, &key);)
        describe_lost(s->table, key, &lines, &count);
    io_lock_release(&s->table->lock);
    if (keys)
        log_warning(s->thread->log, "The proxy stops, but %zu regional keys could not be settled", keys);
    for (size_t at = 0; at < lines.len; at += strlen(lines.ptr + at) + 1)
        log_warning(s->thread->log, "%s", lines.ptr + at);
    buf_deinit(&lines);
}

void settler_destroy(struct settler **s) {
    if (*s == NULL) return;
    LIST_EACH(struct channel, ch, &(*s)->channels, all) {
        for (int i = 0; i < SENDERS_MAX; i++)
            regional_batch_deinit(&ch->senders[i].batch);
        mem_free(ch);
    }
    map_deinit(&(*s)->by_number);
    mem_free(*s);
    *s = NULL;
}
