/* See operator.h. */
#include "tests/sim/failover/operator.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/slots/slots.h"
#include "tests/sim/failover/client.h"
#include <stdio.h>

#define MOVES_MAX 256
#define PAUSE_US  50000

/* The shard gets these ranges in addition to those that it has. */
struct assignment {
    int shard;
    unsigned ranges; /* a bit for each */
};

struct operator_client {
    struct client client;
    char tags[RANGES_MAX][16];
    struct assignment moves[MOVES_MAX];
    unsigned confirmed, sent, queued; /* counts of moves, in rising order */
};

unsigned operator_first_slot(const struct world *w, int range) {
    return (unsigned)(SLOTS_COUNT * range / operator_range_count(w));
}

/* The range's owner after the first `count` moves; -1 if it has none yet. */
static int owner_after(const struct operator_client *op, int range, unsigned count) {
    while (count-- > 0)
        if (op->moves[count].ranges >> range & 1) return op->moves[count].shard;
    return -1;
}

int operator_owner(const struct world *w, int range, unsigned tenure) {
    const struct operator_client *op = w->operator_client;
    for (unsigned i = 0; i < op->sent; i++)
        if ((op->moves[i].ranges >> range & 1) && tenure-- == 0) return op->moves[i].shard;
    return -1;
}

int operator_latest_owner(const struct world *w, int range) {
    return owner_after(w->operator_client, range, w->operator_client->sent);
}

bool operator_is_idle(const struct world *w) {
    return w->operator_client->confirmed == w->operator_client->queued;
}

const char *operator_hash_tag(const struct world *w, int range) {
    return w->operator_client->tags[range];
}

/* --- queueing moves --- */

static void queue_move(struct operator_client *op, int shard, unsigned ranges) {
    must(op->queued < MOVES_MAX);
    if (ranges) op->moves[op->queued++] = (struct assignment){shard, ranges};
}

void operator_move_range(struct world *w, int range, int shard) {
    struct operator_client *op = w->operator_client;
    must(range >= w->config.shards - 1 && range < operator_range_count(w));
    if (owner_after(op, range, op->queued) != shard) queue_move(op, shard, 1u << range);
}

void operator_note_owner(struct world *w, int range, int shard) {
    struct operator_client *op = w->operator_client;
    must(operator_is_idle(w));
    operator_move_range(w, range, shard);
    op->confirmed = op->sent = op->queued;
}

void operator_empty_last_shard(struct world *w, int shard) {
    struct operator_client *op = w->operator_client;
    int last = w->config.shards - 1;
    unsigned ranges = 0;
    must(shard < last);
    for (int range = 0; range < operator_range_count(w); range++)
        if (owner_after(op, range, op->queued) == last) ranges |= 1u << range;
    queue_move(op, shard, ranges);
}

void operator_restore_home_ranges(struct world *w) {
    operator_move_range(w, w->config.shards - 1, w->config.shards - 1);
}

void operator_repeat_assignment(struct world *w) {
    struct operator_client *op = w->operator_client;
    unsigned ranges[SHARDS_MAX] = {0};
    for (int range = 0; range < operator_range_count(w); range++)
        ranges[owner_after(op, range, op->queued)] |= 1u << range;
    for (int shard = 0; shard < w->config.shards; shard++)
        queue_move(op, shard, ranges[shard]);
}

/* --- sending them --- */

static void choose_target(struct client *c) {
    client_target_sentinel(c, (int)rng_below(&c->world->rng, SENTINELS));
}

static unsigned write_batch(struct client *c) {
    const struct world *w = c->world;
    struct operator_client *op = w->operator_client;
    if (operator_is_idle(w)) return 0;
    int shard = op->moves[op->confirmed].shard;
    const char *separator = " ";
    op->sent = op->confirmed + 1;
    buf_printf(&c->out, "SENTINEL SLOTS %s", world_group_name(shard));
    for (int range = 0; range < operator_range_count(w); range++) {
        if (operator_latest_owner(w, range) != shard) continue;
        buf_printf(&c->out, "%s%u-%u", separator, operator_first_slot(w, range),
                   operator_first_slot(w, range + 1) - 1);
        separator = ",";
    }
    world_log(w, "the operator sends %s to sentinel %d", buf_cstr(&c->out), c->port);
    buf_append_str(&c->out, "\r\n");
    return 1;
}

static void on_reply(struct client *c, const struct resp_token *reply) {
    world_log(c->world, "the operator gets %.*s", (int)reply->text.len, reply->text.ptr);
    if (reply->type == '+') c->world->operator_client->confirmed++;
    client_disconnect(c); /* like torc-ctl, it connects anew for each command */
}

static const struct client_ops ops = {choose_target, write_batch, on_reply, NULL};

static void find_hash_tag(const struct world *w, int range, char *tag, size_t size) {
    for (unsigned n = 0;; n++) {
        snprintf(tag, size, "{%u}", n);
        unsigned slot = slots_of_key(slice_of(tag));
        if (slot >= operator_first_slot(w, range) && slot < operator_first_slot(w, range + 1)) return;
    }
}

void operator_start(struct world *w) {
    struct operator_client *op = w->operator_client = mem_zalloc(sizeof(*op));
    unsigned ranges[SHARDS_MAX] = {0};
    for (int range = 0; range < operator_range_count(w); range++) {
        find_hash_tag(w, range, op->tags[range], sizeof(op->tags[range]));
        ranges[range % w->config.shards] |= 1u << range;
    }
    for (int shard = 0; shard < w->config.shards; shard++)
        queue_move(op, shard, ranges[shard]);
    client_start(&op->client, w, &ops, PAUSE_US);
}

void operator_destroy(struct world *w) {
    mem_free(w->operator_client);
}
