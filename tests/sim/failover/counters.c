/* See counters.h. */
#include "tests/sim/failover/counters.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "server/keyspace/database.h"
#include "server/types/string/string.h"
#include "tests/sim/failover/client.h"
#include "tests/sim/failover/operator.h"
#include <stdio.h>
#include <stdlib.h>

#define PROXY_WRITERS  3
#define WRITERS_MAX    (SERVERS_MAX + PROXY_WRITERS)
#define PAUSE_US       15000 /* with one shard; more shards share this load */
#define PIPELINE_MAX   3
#define SERVICE_WRITES 10 /* acknowledged increments that prove a writer is served */
#define KEY_MAX        48
#define VIA_PROXY      (-1)

/* What a writer knows about one key, in increments. */
struct counter {
    int64_t acknowledged; /* the last reply */
    int64_t highest;      /* of all replies: without acks, a former primary may return with more */
    int64_t unknown;      /* further increments that may have run */
};

struct writer {
    struct client client;
    int number, shard;
    int server;           /* or VIA_PROXY */
    struct counter *keys; /* owned; the last one is in use */
    unsigned key_count;
    unsigned first_checked; /* earlier keys may have been lost in a way that the record admits */
    uint64_t min_epoch;     /* the shard's latest answering epoch when the batch was sent */
    unsigned recent_acks;
};

struct reader {
    struct client client;
    int server;
    int64_t min_count;
    uint64_t min_epoch;
};

struct counters {
    struct writer writers[WRITERS_MAX]; /* one direct writer per server, then the proxy writers */
    int writer_count;
    struct reader readers[SERVERS_MAX];
    uint64_t epochs[SHARDS_MAX];      /* the latest in which a primary has answered */
    uint64_t loss_epochs[SHARDS_MAX]; /* the latest that began with an admitted loss */
    bool was_read[SHARDS_MAX];
};

static struct counter *current_counter(const struct writer *writer) {
    return &writer->keys[writer->key_count - 1];
}

static int64_t step_of(const struct writer *writer) {
    return 1000003 + writer->number;
}

static void take_new_key(struct writer *writer) {
    writer->keys = mem_realloc(writer->keys, (writer->key_count + 1) * sizeof(*writer->keys));
    writer->keys[writer->key_count++] = (struct counter){0};
}

static const char *key_name(const struct writer *writer, unsigned key, char out[KEY_MAX]) {
    const struct world *w = writer->client.world;
    snprintf(out, KEY_MAX, "%sc%d:%u", w->config.cluster ? operator_hash_tag(w, writer->shard) : "",
             writer->number, key);
    return out;
}

/* Finds the server by its port, because servers may have swapped addresses while the client connected. */
static void check_epoch(const struct client *c, uint64_t min_epoch) {
    struct world *w = c->world;
    for (int i = 0; i < w->server_count; i++) {
        const struct server *s = w->servers[i].server;
        if (w->servers[i].port != c->port || s == NULL || s->guard.epoch == 0) continue;
        uint64_t epoch = s->guard.epoch, *latest = &w->counters->epochs[world_shard_of(i)];
        if (epoch < min_epoch && w->leases)
            world_fail(w, "server %d answers in epoch %llu after the primary of epoch %llu has answered",
                       c->port, (unsigned long long)epoch, (unsigned long long)min_epoch);
        if (epoch > *latest) *latest = epoch;
    }
}

static void restart_checks(struct world *w, int shard) {
    for (int i = 0; i < w->counters->writer_count; i++) {
        struct writer *writer = &w->counters->writers[i];
        if (writer->shard != shard) continue;
        client_disconnect(&writer->client);
        take_new_key(writer);
        writer->first_checked = writer->key_count - 1;
    }
    for (int i = shard * SHARD_SERVERS; world_shard_of(i) == shard; i++)
        client_disconnect(&w->counters->readers[i].client);
    w->counters->epochs[shard] = 0;
}

/* With appendfsync everysec, crashes of more than `acks` servers may destroy every copy of a write. When a
 * record first admits that, the shard's checks start again. Returns true if the caller's reply is void then.
 */
static bool accept_admitted_loss(struct world *w, int shard) {
    if (w->fsync_always || w->crashes[shard] <= w->acks) return false;
    for (int i = shard * SHARD_SERVERS; world_shard_of(i) == shard; i++) {
        const struct record_group *g = w->servers[i].server ? w->servers[i].server->guard.group : NULL;
        const char *note = g ? record_setting(g, RECORD_POSSIBLE_LOSS) : NULL;
        uint64_t epoch = note ? strtoull(note, NULL, 10) : 0;
        if (epoch <= w->counters->loss_epochs[shard]) continue;
        w->counters->loss_epochs[shard] = epoch;
        restart_checks(w, shard);
        return true;
    }
    return false;
}

/* --- writers --- */

static struct writer *writer_of(struct client *c) {
    return LIST_OWNER(c, struct writer, client);
}

static void writer_choose_target(struct client *c) {
    if (writer_of(c)->server == VIA_PROXY)
        client_target_proxy(c);
    else
        client_target_server(c, writer_of(c)->server);
}

static unsigned writer_write_batch(struct client *c) {
    struct writer *writer = writer_of(c);
    char key[KEY_MAX];
    if (current_counter(writer)->unknown) take_new_key(writer);
    key_name(writer, writer->key_count - 1, key);
    unsigned count = writer->server == VIA_PROXY ? 1 + (unsigned)rng_below(&c->world->rng, PIPELINE_MAX) : 1;
    for (unsigned i = 0; i < count; i++)
        buf_printf(&c->out, "INCRBY %s %lld\r\n", key, (long long)step_of(writer));
    writer->min_epoch = c->world->counters->epochs[writer->shard];
    return count;
}

static void check_increment(struct writer *writer, int64_t value) {
    struct world *w = writer->client.world;
    struct counter *counter = current_counter(writer);
    int64_t count = value / step_of(writer), most = counter->highest + 1 + counter->unknown;
    if (value % step_of(writer))
        world_fail(w, "writer %d gets %lld, which is another writer's value", writer->number,
                   (long long)value);
    else if (count > most)
        world_fail(w, "writer %d gets count %lld after at most %lld increments", writer->number,
                   (long long)count, (long long)most);
    else if (count <= counter->acknowledged && (w->acks || w->no_crashes))
        world_fail(w, "writer %d gets count %lld after count %lld was acknowledged", writer->number,
                   (long long)count, (long long)counter->acknowledged);
    if (count > counter->highest) {
        counter->unknown -= count - counter->highest - 1;
        counter->highest = count;
    }
    counter->acknowledged = count;
}

static void writer_on_reply(struct client *c, const struct resp_token *reply) {
    struct writer *writer = writer_of(c);
    struct world *w = c->world;
    if (reply->type == '-') {
        if (client_outcome_is_unknown(reply->text)) current_counter(writer)->unknown++;
        if (writer->server != VIA_PROXY) client_disconnect(c); /* to try the shard's next server */
        return;
    }
    if (accept_admitted_loss(w, writer->shard)) return;
    check_epoch(c, writer->min_epoch);
    check_increment(writer, reply->count);
    writer->recent_acks++;
    int64_t now_us = sim_now_us(w->sim);
    if (now_us - w->last_ack_us > w->longest_gap_us) w->longest_gap_us = now_us - w->last_ack_us;
    w->last_ack_us = now_us;
}

static void writer_on_closed(struct client *c) {
    struct writer *writer = writer_of(c);
    current_counter(writer)->unknown += c->pending;
    if (writer->server != VIA_PROXY) writer->server = world_next_in_shard(writer->server);
}

static const struct client_ops writer_ops = {writer_choose_target, writer_write_batch, writer_on_reply,
                                             writer_on_closed};

bool counters_write_is_pending(const struct world *w, int server) {
    for (int i = 0; i < w->counters->writer_count; i++)
        if (w->counters->writers[i].server == server && w->counters->writers[i].client.pending) return true;
    return false;
}

/* --- readers --- */

static struct reader *reader_of(struct client *c) {
    return LIST_OWNER(c, struct reader, client);
}

static const struct writer *watched_writer(const struct reader *reader) {
    return &reader->client.world->counters->writers[reader->server - reader->server % SHARD_SERVERS];
}

static void reader_choose_target(struct client *c) {
    client_target_server(c, reader_of(c)->server);
}

static unsigned reader_write_batch(struct client *c) {
    struct reader *reader = reader_of(c);
    const struct writer *writer = watched_writer(reader);
    char key[KEY_MAX];
    reader->min_count = current_counter(writer)->acknowledged;
    reader->min_epoch = c->world->counters->epochs[writer->shard];
    buf_printf(&c->out, "GETEX %s PERSIST\r\n", key_name(writer, writer->key_count - 1, key));
    return 1;
}

static void reader_on_reply(struct client *c, const struct resp_token *reply) {
    const struct reader *reader = reader_of(c);
    struct world *w = c->world;
    int64_t value = 0;
    if (reply->type == '-' || accept_admitted_loss(w, world_shard_of(reader->server))) return;
    check_epoch(c, reader->min_epoch);
    if (!reply->null && !num_parse_int64(reply->text.ptr, reply->text.len, &value))
        world_fail(w, "server %d returns a value that is not a number", c->port);
    int64_t count = value / step_of(watched_writer(reader));
    if (count < reader->min_count && w->acks && w->leases)
        world_fail(w, "server %d returns count %lld after count %lld was acknowledged", c->port,
                   (long long)count, (long long)reader->min_count);
    w->counters->was_read[world_shard_of(reader->server)] = true;
}

static const struct client_ops reader_ops = {reader_choose_target, reader_write_batch, reader_on_reply, NULL};

/* --- the checker --- */

static void start(struct world *w) {
    struct counters *all = w->counters = mem_zalloc(sizeof(*all));
    int64_t pause_us = (int64_t)PAUSE_US * w->config.shards;
    int stable_shards = w->config.shards > 1 ? w->config.shards - 1 : 1;
    all->writer_count = w->server_count + PROXY_WRITERS;
    for (int i = 0; i < all->writer_count; i++) {
        struct writer *writer = &all->writers[i];
        bool direct = i < w->server_count;
        writer->number = i;
        writer->server = direct ? i : VIA_PROXY;
        writer->shard = direct ? world_shard_of(i) : i % stable_shards;
        take_new_key(writer);
        client_start(&writer->client, w, &writer_ops, pause_us);
    }
    for (int i = 0; i < w->server_count; i++) {
        all->readers[i].server = i;
        client_start(&all->readers[i].client, w, &reader_ops, pause_us);
    }
}

static void expect_service(struct world *w) {
    for (int i = 0; i < w->counters->writer_count; i++)
        w->counters->writers[i].recent_acks = 0;
    memset(w->counters->was_read, 0, sizeof(w->counters->was_read));
}

static const char *missing_service(const struct world *w) {
    for (int i = 0; i < w->counters->writer_count; i++) {
        const struct writer *writer = &w->counters->writers[i];
        if (writer->recent_acks < SERVICE_WRITES)
            return writer->server == VIA_PROXY ? "a proxy writer is not served"
                                               : "a direct writer is not served";
        if (!w->counters->was_read[writer->shard]) return "no reader of a shard is served";
    }
    return NULL;
}

static int64_t stored_value(struct keyspace *ks, const char *name) {
    struct slice key = slice_of(name);
    const struct entry *e = machine_find(ks, 0, key);
    int64_t value = 0;
    if (e) must(string_int64(e, &value));
    return value;
}

void counters_expect_only(struct world *w, int first, int count) {
    for (int i = 0; i < w->counters->writer_count; i++) {
        struct writer *writer = &w->counters->writers[i];
        current_counter(writer)->unknown += writer->client.pending;
        for (unsigned key = writer->first_checked; key < writer->key_count; key++) {
            struct counter *counter = &writer->keys[key];
            char name[KEY_MAX];
            int64_t kept = 0;
            for (const struct machine *m = w->servers + first; m < w->servers + first + count; m++) {
                int64_t stored =
                    stored_value(&m->server->keyspace, key_name(writer, key, name)) / step_of(writer);
                if (stored > kept) kept = stored;
            }
            if (kept < counter->acknowledged) counter->acknowledged = kept;
        }
        client_disconnect(&writer->client);
        take_new_key(writer);
    }
    for (int i = 0; i < w->server_count; i++)
        client_disconnect(&w->counters->readers[i].client);
}

static void check_stored_keys(struct world *w, const struct writer *writer, struct keyspace *ks) {
    for (unsigned key = writer->first_checked; key < writer->key_count; key++) {
        char name[KEY_MAX];
        int64_t stored = stored_value(ks, key_name(writer, key, name)) / step_of(writer);
        int64_t least = writer->keys[key].acknowledged, most = least + writer->keys[key].unknown;
        if (key == writer->key_count - 1) most += writer->client.pending;
        if (stored < least || stored > most)
            world_fail(w, "%s ends at count %lld; expected %lld to %lld", name, (long long)stored,
                       (long long)least, (long long)most);
    }
}

static void check_final_state(struct world *w) {
    if (w->acks == 0 && !w->no_crashes) return;
    for (int i = 0; i < w->counters->writer_count; i++) {
        const struct writer *writer = &w->counters->writers[i];
        int primary = world_primary(w, writer->shard);
        if (primary >= 0) check_stored_keys(w, writer, &w->servers[primary].server->keyspace);
    }
}

static void destroy(struct world *w) {
    for (int i = 0; i < w->counters->writer_count; i++)
        mem_free(w->counters->writers[i].keys);
    mem_free(w->counters);
}

const struct checker counters_checker = {.start = start,
                                         .expect_service = expect_service,
                                         .missing_service = missing_service,
                                         .check_final_state = check_final_state,
                                         .destroy = destroy};
