/* See relay.h. Replies do not wait for a queue that is *late*: its owner cannot be reached, or has taken
 * nothing for LATE_US. So the failure of one shard does not stop the scripts of the others. */
#include "server/cluster/relay.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/net/tls.h"
#include "common/resp/resp_reply.h"
#include "common/sites/channels.h"
#include "server/pubsub/ordering.h"
#include "server/pubsub/tail.h"

#define RETRY_US      2000
#define SLOW_RETRY_US 50000
#define LATE_US       2000000
#define FAILOVER_US   4000000  /* less than a coordinator waits for its transaction */
#define STEP_MAX_US   100000   /* a longer pause is this server's own, and does not make a queue late */
#define EXPIRED_US    30000000 /* without progress, after which entries are dropped */
#define IDLE_US       60000000 /* after which a link is no longer trusted */
#define BYTES_MAX     ((size_t)64 << 20)

struct relay_link {
    struct link link;
    struct resp_client *client; /* owned */
    struct slot_map_member to;
    int64_t used_us, failed_us;
    /* The format that the server accepts. Release 0.3.0 accepts no batches, and its downlinks get the copies
     * from the bus. */
    enum { TAKES_IDS, TAKES_BATCHES, TAKES_COMMANDS } takes;
};

struct batch {
    struct buf bytes;
    uint64_t first_number, count;
    uint64_t journal_position; /* of the writes that its messages may announce; UINT64_MAX: not noted yet */
};

struct queue {
    struct link link;
    struct relay *relay;
    unsigned slot;
    struct batch current, next; /* new entries join `next` */
    struct relay_link *sent_on; /* NULL unless `current` is in flight */
    int64_t age_us;             /* since the last batch ended */
    int64_t checked_us, retry_us;
    bool is_late, has_sent_ids;
};

static int64_t now_us(const struct relay *r) {
    return io_now_us(r->parts.bus->io);
}

/* --- links --- */

static void on_link_up(void *owner) {
    ((struct relay_link *)owner)->failed_us = 0;
}

static void on_link_down(void *owner, const char *why, int error) {
    struct relay_link *l = owner;
    l->failed_us = io_now_us(l->client->io);
}

static void link_destroy(struct relay *r, struct relay_link *l) {
    resp_client_close(l->client); /* ends the batches in flight */
    resp_client_destroy(&l->client, &r->parts.bus->closing);
    list_remove(&l->link);
    mem_free_sized(l, sizeof(*l));
}

static bool leads_to(const struct relay_link *l, const struct slot_map_member *m) {
    return m && l->to.port == m->port && strcmp(l->to.host, m->host) == 0;
}

static bool is_outdated(const struct relay *r, const struct relay_link *l) {
    if (l->failed_us) return now_us(r) - l->failed_us >= SLOW_RETRY_US;
    if (!resp_client_is_up(l->client)) return now_us(r) - l->client->began_us > LATE_US;
    return l->client->count == 0 &&
           (now_us(r) - l->used_us > IDLE_US || (l->client->tls != NULL) != r->parts.bus->tls->conf.cluster);
}

static struct relay_link *link_to(struct relay *r, const struct slot_map_member *m) {
    static const struct resp_client_ops ops = {.up = on_link_up, .down = on_link_down};
    LIST_EACH(struct relay_link, l, &r->links, link) {
        if (is_outdated(r, l))
            link_destroy(r, l);
        else if (leads_to(l, m))
            return l;
    }
    struct relay_link *l = mem_alloc(sizeof(*l));
    *l = (struct relay_link){.to = *m, .used_us = now_us(r)};
    list_append(&r->links, &l->link);
    l->client = resp_client_create(r->parts.bus->io, r->parts.bus->pool, &ops, l);
    resp_client_open(l->client, m->host, m->port, true, NULL, tls_to_cluster(r->parts.bus->tls));
    if (!l->failed_us) resp_client_log_in_with(l->client, r->parts.bus->credentials, r->parts.bus->owner);
    return l;
}

/* --- queues --- */

static struct slice key_of(const unsigned *slot) {
    return (struct slice){(const char *)slot, sizeof(*slot)};
}

/* The common slot may be in another site. Messages that have a home do not wait for it. */
static unsigned line_of(const struct queue *q) {
    return q->slot != CHANNELS_COMMON_SLOT;
}

static void batch_clear(struct relay *r, struct batch *b) {
    r->bytes -= b->bytes.len;
    buf_deinit(&b->bytes);
    *b = (struct batch){0};
}

static void queue_destroy(struct relay *r, struct queue *q) {
    must(q->sent_on == NULL);
    batch_clear(r, &q->current);
    batch_clear(r, &q->next);
    map_remove(&r->by_slot, key_of(&q->slot));
    list_remove(&q->link);
    mem_free_sized(q, sizeof(*q));
}

static bool is_ordered_here(const struct relay *r, unsigned slot) {
    return r->parts.orders_slot(r->parts.owner, slot);
}

bool relay_is_needed(const struct relay *r, unsigned slot) {
    return !is_ordered_here(r, slot) || (r->by_slot.count && map_get(&r->by_slot, key_of(&slot)));
}

static void drop_entry(struct relay *r, const struct relay_entry *e) {
    r->parts.bus->dropped++;
    ordering_report_loss(r->parts.pubsub, e, false);
}

void relay_add(struct relay *r, unsigned slot, const struct relay_entry *e, struct durability_wait *wait) {
    struct queue *q = map_get(&r->by_slot, key_of(&slot));
    if (r->is_stopped || (q && r->bytes > BYTES_MAX && q->next.bytes.len > BYTES_MAX / r->by_slot.count)) {
        drop_entry(r, e);
        tail_note_relayed(r->parts.pubsub, e);
        return;
    }
    if (q == NULL) {
        q = mem_alloc(sizeof(*q));
        *q = (struct queue){.relay = r, .slot = slot, .checked_us = now_us(r)};
        list_append(&r->queues, &q->link);
        map_put(&r->by_slot, key_of(&slot), q);
        io_timer_set(r->parts.bus->io, &r->timer, now_us(r));
    }
    r->last_number++;
    r->bytes -= q->next.bytes.len;
    if (q->next.count++ == 0) {
        q->next.first_number = r->last_number;
        fields_put_number(&q->next.bytes, RELAY_HAS_IDS + slot);
    }
    relay_entry_put(&q->next.bytes, e, true);
    q->next.journal_position = UINT64_MAX; /* the running script may still write */
    r->bytes += q->next.bytes.len;
    if (wait && !q->is_late) wait->positions[PROMISE_LINES + line_of(q)] = r->last_number;
}

/* --- sending --- */

static struct fields entries_of(const struct queue *q) {
    struct fields in = {.rest = buf_slice(&q->current.bytes)};
    fields_number(&in, UINT64_MAX);
    return in;
}

static void finish_batch(struct queue *q, bool is_delivered) {
    struct relay_entry e;
    if (is_delivered) q->is_late = false;
    for (struct fields in = entries_of(q); relay_entry_next(&in, &e, true);) {
        if (!is_delivered) drop_entry(q->relay, &e);
        tail_note_relayed(q->relay->parts.pubsub, &e);
    }
    q->age_us = 0;
    batch_clear(q->relay, &q->current);
}

/* On a downlink that has two parts of a bundle, the second would overtake the messages between them. So these
 * messages leave their bundles. */
static void deliver_here(struct queue *q) {
    struct relay_entry e;
    for (struct fields in = entries_of(q); relay_entry_next(&in, &e, true);) {
        if (e.kind != RELAY_END) e.stamp = 0;
        bundle_take_entry(q->relay->parts.pubsub, &e, NULL);
    }
    finish_batch(q, true);
}

static void send_as_commands(struct queue *q, struct relay_link *l) {
    struct relay_entry e;
    for (struct fields in = entries_of(q); relay_entry_next(&in, &e, true);)
        if (e.kind == RELAY_FOREIGN && !e.is_resent)
            resp_client_send_argv(l->client, (struct slice[]){SLICE("SPUBLISH"), e.channel, e.text}, 3, NULL,
                                  NULL);
    finish_batch(q, true);
}

/* The proxies may have finished the bundles of this batch, so the messages are resent outside any bundle. */
static void prepare_resend(struct queue *q) {
    struct relay_entry e;
    struct buf again = {0};
    fields_put_number(&again, RELAY_HAS_IDS + q->slot);
    for (struct fields in = entries_of(q); relay_entry_next(&in, &e, true);) {
        if (e.kind == RELAY_END) continue;
        if (!e.is_resent) ordering_report_loss(q->relay->parts.pubsub, &e, true);
        e.stamp = 0;
        e.is_resent = true;
        relay_entry_put(&again, &e, true);
    }
    q->relay->bytes += again.len - q->current.bytes.len;
    buf_deinit(&q->current.bytes);
    q->current.bytes = again;
    if (entries_of(q).rest.len == 0) finish_batch(q, true);
}

static void on_reply(void *owner, struct slice reply) {
    struct queue *q = owner;
    struct relay_link *l = q->sent_on;
    q->sent_on = NULL;
    if (reply.ptr == NULL && q->has_sent_ids)
        prepare_resend(q);
    else if (reply.ptr == NULL || slice_eq(reply, SLICE(":1\r\n")))
        finish_batch(q, reply.ptr != NULL);
    else if (resp_is_error(reply, ERROR_NOAUTH) || resp_is_error(reply, ERROR_NOPERM))
        l->failed_us = now_us(q->relay); /* the bus logs it; the next link logs in anew */
    else if (resp_is_error(reply, ERROR_ERR))
        l->takes = q->has_sent_ids ? TAKES_BATCHES : TAKES_COMMANDS;
    else
        q->retry_us = now_us(q->relay) + (q->is_late ? SLOW_RETRY_US : RETRY_US);
}

static void send_bytes(struct queue *q, struct relay_link *l, struct slice batch) {
    q->sent_on = l;
    q->has_sent_ids = l->takes == TAKES_IDS;
    resp_client_send_argv(l->client, (struct slice[]){SLICE("CLUSTER"), SLICE("DELIVER"), batch}, 3, on_reply,
                          q);
}

static void send_without_ids(struct queue *q, struct relay_link *l) {
    struct relay_entry e;
    struct buf batch = {0};
    fields_put_number(&batch, q->slot);
    size_t empty = batch.len;
    for (struct fields in = entries_of(q); relay_entry_next(&in, &e, true);)
        if (!e.is_resent) relay_entry_put(&batch, &e, false);
    if (batch.len > empty)
        send_bytes(q, l, buf_slice(&batch));
    else
        finish_batch(q, true);
    buf_deinit(&batch);
}

static const struct slot_map_member *owner_of(const struct relay *r, unsigned slot) {
    uint16_t shard = r->parts.map->owner[slot];
    return shard == SLOT_MAP_NONE ? NULL : &r->parts.map->members[r->parts.map->shards[shard].primary];
}

/* A later message could overtake a message whose reply has been sent. So with `acks`, replies wait long
 * enough for a failover. */
static void check_lateness(const struct relay *r, struct queue *q, int64_t late_us) {
    const struct slot_map *map = r->parts.map;
    const struct slot_map_member *owner = owner_of(r, q->slot);
    bool has_replica =
        owner && owner + 1 < map->members + map->member_count && owner[1].shard == owner->shard;
    q->is_late |= q->age_us > (has_replica && exec_durability(r->parts.exec)->all ? FAILOVER_US : late_us);
}

static void send_batch(struct relay *r, struct queue *q) {
    const struct slot_map_member *owner = owner_of(r, q->slot);
    if (now_us(r) < q->retry_us || (owner && owner - r->parts.map->members == *r->parts.self)) return;
    struct relay_link *l = owner ? link_to(r, owner) : NULL;
    if (l == NULL || l->failed_us) {
        /* A primary that hands over and stops may be gone before the new map is here. */
        check_lateness(r, q, LATE_US / 4);
        return;
    }
    if (!resp_client_is_up(l->client)) return;
    l->used_us = now_us(r);
    if (l->takes == TAKES_COMMANDS)
        send_as_commands(q, l);
    else if (l->takes == TAKES_BATCHES)
        send_without_ids(q, l);
    else
        send_bytes(q, l, buf_slice(&q->current.bytes));
}

static void check_age(struct relay *r, struct queue *q) {
    int64_t step_us = now_us(r) - q->checked_us;
    q->checked_us = now_us(r);
    q->age_us += step_us < STEP_MAX_US ? step_us : STEP_MAX_US;
    check_lateness(r, q, LATE_US);
    bool is_replaced = q->sent_on && !leads_to(q->sent_on, owner_of(r, q->slot)) &&
                       q->age_us > (q->has_sent_ids ? LATE_US / 4 : LATE_US);
    if (q->sent_on && (q->age_us > EXPIRED_US || is_replaced))
        link_destroy(r, q->sent_on);
    else if (q->age_us > EXPIRED_US)
        finish_batch(q, false);
}

/* Returns false if the queue is empty. A batch waits for the commit gate, as a message to a subscriber does.
 */
static bool advance(struct relay *r, struct queue *q) {
    const struct commit_gate *gate = exec_commit_gate(r->parts.exec);
    if (q->next.journal_position == UINT64_MAX) q->next.journal_position = gate->last;
    if (q->current.count) check_age(r, q);
    while (q->sent_on == NULL) {
        if (q->current.count == 0) {
            if (q->next.count == 0) return false;
            q->current = q->next;
            q->next = (struct batch){0};
        }
        if (is_ordered_here(r, q->slot))
            deliver_here(q);
        else if (!gate->promised || gate->suspended || q->current.journal_position <= gate->safe)
            send_batch(r, q);
        else
            commit_gate_note_wait(gate);
        if (q->current.count) break;
    }
    return true;
}

void relay_run(struct relay *r) {
    uint64_t done[MESSAGES_LINE] = {r->last_number, r->last_number};
    int64_t pause_us = SLOW_RETRY_US;
    LIST_EACH(struct queue, q, &r->queues, link) {
        if (!advance(r, q)) {
            queue_destroy(r, q);
        } else if (!q->is_late) {
            if (q->current.first_number <= done[line_of(q)]) done[line_of(q)] = q->current.first_number - 1;
            if (q->sent_on == NULL) pause_us = RETRY_US;
        }
    }
    io_timer_set(r->parts.bus->io, &r->timer, now_us(r) + pause_us);
    for (unsigned line = 0; line < MESSAGES_LINE; line++)
        durability_advance_relay(exec_durability(r->parts.exec), line, done[line]);
}

/* --- life --- */

/* It only wakes the loop, whose turn calls relay_run. */
static void on_timer(struct io_timer *timer) {}

void relay_init(struct relay *r) {
    list_init(&r->queues);
    list_init(&r->links);
    map_init(&r->by_slot, 1);
    io_timer_init(&r->timer, on_timer);
}

void relay_stop(struct relay *r) {
    r->is_stopped = true;
    io_timer_cancel(r->parts.bus->io, &r->timer);
    LIST_EACH(struct relay_link, each, &r->links, link) {
        link_destroy(r, each);
    }
    LIST_EACH(struct queue, each, &r->queues, link) {
        queue_destroy(r, each);
    }
}

void relay_deinit(struct relay *r) {
    map_deinit(&r->by_slot);
}
