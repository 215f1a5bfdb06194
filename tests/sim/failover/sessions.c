/* See sessions.h. */
#include "tests/sim/failover/sessions.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "server/keyspace/state/move_mark.h"
#include "tests/sim/failover/client.h"
#include "tests/sim/failover/operator.h"
#include "tests/sim/failover/plans.h"
#include <stdio.h>

#define CLIENTS      6
#define KEYS         6 /* the first two stay in their shards, and the others move */
#define PIPELINE_MAX 5
#define PAUSE_US     12000
#define SERVICE_US   10000000
#define READ_KINDS   7 /* the first entries of `kinds` are plain reads */

enum step_kind { GET, GET_BOTH, GET_IN_SCRIPT, INCREMENT, INCREMENT_BOTH };

struct step {
    enum step_kind kind;
    int keys[2];
};

struct reader {
    struct client client;
    struct sessions *all;
    int number;
    int64_t floors[KEYS]; /* the least that it may read */
    struct step steps[PIPELINE_MAX];
    unsigned step_count;
};

struct sessions {
    struct world *world;
    struct reader readers[CLIENTS];
    char keys[KEYS][32];
    bool share_floors, read_only;
    int64_t highest[KEYS]; /* that any client has had */
};

static struct reader *reader_of(struct client *c) {
    return LIST_OWNER(c, struct reader, client);
}

static void write_step(const struct sessions *all, const struct step *step, struct buf *out) {
    const char *one = all->keys[step->keys[0]], *other = all->keys[step->keys[1]];
    switch (step->kind) {
    case GET: buf_printf(out, "GET %s\r\n", one); break;
    case GET_BOTH: buf_printf(out, "MGET %s %s\r\n", one, other); break;
    case GET_IN_SCRIPT: buf_printf(out, "EVAL \"return redis.call('GET', KEYS[1])\" 1 %s\r\n", one); break;
    case INCREMENT: buf_printf(out, "INCR %s\r\n", one); break;
    case INCREMENT_BOTH:
        buf_printf(out,
                   "EVAL \"return {redis.call('INCR', KEYS[1]), redis.call('INCR', KEYS[2])}\" 2 %s %s\r\n",
                   one, other);
        break;
    }
}

static unsigned write_batch(struct client *c) {
    static const enum step_kind kinds[] = {GET,      GET,           GET,       GET,       GET,           GET,
                                           GET_BOTH, GET_IN_SCRIPT, INCREMENT, INCREMENT, INCREMENT_BOTH};
    struct reader *reader = reader_of(c);
    struct rng *rng = &c->world->rng;
    size_t choices =
        reader->number % 2 || reader->all->read_only ? READ_KINDS : sizeof(kinds) / sizeof(*kinds);
    int key = (int)rng_below(rng, KEYS);
    if (reader->all->share_floors) memcpy(reader->floors, reader->all->highest, sizeof(reader->floors));
    reader->step_count = rng_below(rng, 2) ? 1 : 1 + (unsigned)rng_below(rng, PIPELINE_MAX);
    for (unsigned i = 0; i < reader->step_count; i++) {
        if (rng_below(rng, 2)) key = (int)rng_below(rng, KEYS);
        int other = (key + 1 + (int)rng_below(rng, KEYS - 1)) % KEYS;
        reader->steps[i] = (struct step){kinds[rng_below(rng, choices)], {key, other}};
        write_step(reader->all, &reader->steps[i], &c->out);
    }
    return reader->step_count;
}

static void check(struct reader *reader, const struct step *step, int key, const struct resp_token *reply) {
    struct world *w = reader->client.world;
    int64_t value = reply->type == ':' ? reply->count : 0;
    if (reply->type == '$' && !reply->null) num_parse_int64(reply->text.ptr, reply->text.len, &value);
    if (value < reader->floors[key] + (step->kind >= INCREMENT) && plans_must_keep_writes(w))
        world_fail(w, "client %d gets %lld for %s after %lld, in a step of kind %d", reader->number,
                   (long long)value, reader->all->keys[key], (long long)reader->floors[key], step->kind);
    reader->floors[key] = value;
    if (value > reader->all->highest[key]) reader->all->highest[key] = value;
}

static void on_reply(struct client *c, const struct resp_token *reply) {
    struct reader *reader = reader_of(c);
    const struct step *step = &reader->steps[reader->step_count - c->pending - 1];
    if (reply->type == '-') return;
    if (reply->type != '*') {
        check(reader, step, step->keys[0], reply);
        return;
    }
    const char *at = c->in.ptr, *end = at + c->in.len;
    struct resp_token element;
    must(resp_token_next(&at, end, &element) && element.count == 2);
    for (int i = 0; i < 2 && resp_token_next(&at, end, &element); i++)
        check(reader, step, step->keys[i], &element);
}

/* The next connection is another client to the proxy. */
static void on_closed(struct client *c) {
    memset(reader_of(c)->floors, 0, sizeof(reader_of(c)->floors));
}

static const struct client_ops ops = {client_target_proxy, write_batch, on_reply, on_closed};

struct sessions *sessions_begin(struct world *w, bool share_floors) {
    struct sessions *all = mem_zalloc(sizeof(*all));
    all->world = w;
    all->share_floors = share_floors;
    for (int i = 0; i < KEYS; i++)
        snprintf(all->keys[i], sizeof(all->keys[i]), "%sfresh%d",
                 i < 2 ? operator_hash_tag(w, i) : plans_hash_tag(w, i), i);
    for (int i = 0; i < CLIENTS; i++) {
        all->readers[i].all = all;
        all->readers[i].number = i;
        client_start(&all->readers[i].client, w, &ops, PAUSE_US);
    }
    return all;
}

void sessions_read_only(struct sessions *all) {
    all->read_only = true;
}

void sessions_expect_replica_reads(struct sessions *all) {
    struct world *w = all->world;
    uint64_t goal = sim_proxy_replica_reads(w->proxy) + 100;
    for (int64_t us = 0; us < SERVICE_US && sim_proxy_replica_reads(w->proxy) < goal; us += 50000)
        world_run(w, 50000);
    if (sim_proxy_replica_reads(w->proxy) < goal) world_fail(w, "replicas serve too few reads");
}

void sessions_destroy(struct sessions **all) {
    mem_free_sized(*all, sizeof(**all));
    *all = NULL;
}

/* --- a planted bug of the servers --- */

enum reads_plant reads_planted;

void __real_move_mark_write(struct keyspace *ks, const struct move_mark *mark);
void __wrap_move_mark_write(struct keyspace *ks, const struct move_mark *mark);
void __wrap_move_mark_write(struct keyspace *ks, const struct move_mark *mark) {
    struct move_mark written = *mark;
    if (reads_planted == READS_PLANT_OLD_RECORD) written.record_version = 0;
    __real_move_mark_write(ks, &written);
}
