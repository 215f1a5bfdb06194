/* The servers, writers, checks and faults of the replication simulation (world.h). There are no sentinels:
 * the test itself promotes the replica with the highest offset. */
#include "tests/sim/replication/world.h"
#include "common/base/mem.h"
#include "common/resp/resp_reply.h"
#include "server/keyspace/database.h"
#include "server/observe/digest.h"
#include "server/types/string/string.h"
#include "tests/sim/replication/planted.h"
#include "tests/unit/support/test.h"
#include <stdio.h>
#include <stdlib.h>

/* --- servers --- */

bool world_catches_up;

static void start(struct world *w, int i) {
    const char *const options[] = {"--appendfsync",
                                   w->acks ? "everysec" : "always",
                                   "--min-replicas-ack",
                                   w->acks == 0   ? "0"
                                   : w->acks == 1 ? "1"
                                                  : "2",
                                   "--repl-backlog-size",
                                   "16384",
                                   "--repl-catch-up-min-keys",
                                   world_catches_up ? "1" : "0",
                                   NULL};
    const struct machine *upstream = i == w->primary ? NULL : &w->nodes[world_followed(w, i)];
    machine_start(&w->nodes[i], rng_next(&w->rng), upstream, options);
}

struct repl *world_repl(struct world *w, int node) {
    return &w->nodes[node].server->repl;
}

int world_followed(const struct world *w, int node) {
    return node == w->tail ? w->middle : w->primary;
}

/* The tail replicates from another replica, and is never promoted. */
static void choose_tail(struct world *w) {
    w->tail = (w->primary + 1 + (int)rng_below(&w->rng, NODES - 1)) % NODES;
    do
        w->middle = (int)rng_below(&w->rng, NODES);
    while (w->middle == w->primary || w->middle == w->tail);
    planted_middle = w->nodes[w->middle].port;
}

/* --- writers --- */

static void send_next(struct writer *wr);

static struct writer *writer_of(struct io_stream *s) {
    return LIST_OWNER(s, struct writer, stream);
}

static void on_connected(struct io_stream *s, int error) {
    struct writer *wr = writer_of(s);
    wr->up = error == 0;
    if (error)
        io_stream_close(s);
    else
        send_next(wr);
}

/* The reply to the write itself, after those to SELECT, MULTI and queued commands; NULL if it is
 * incomplete. */
static const char *answer_of(const struct writer *wr) {
    int replies = wr->number == TRANSACTIONS ? 7 : 2;
    const char *at = wr->in.ptr, *end = at + wr->in.len, *last = NULL;
    for (int i = 0; i < replies; i++) {
        last = at;
        if (at == end || !resp_value_skip(&at, end)) return NULL;
    }
    assert_true(at == end);
    return last;
}

static void on_recv(struct io_stream *s, struct io_buf bytes) {
    struct writer *wr = writer_of(s);
    buf_append(&wr->in, bytes.bytes, bytes.len);
    io_buf_return(s->io, bytes);
    const char *answer = answer_of(wr);
    if (answer == NULL) return;
    if (*answer != '-') wr->acked = wr->next;
    wr->busy = false;
    buf_clear(&wr->in);
    if (!io_stream_closing(s)) send_next(wr);
}

static void on_eof(struct io_stream *s, int error) {
    io_stream_close(s);
}

static void on_closed(struct io_stream *s) {
    struct writer *wr = writer_of(s);
    wr->open = wr->up = wr->busy = false;
    buf_clear(&wr->in);
}

static const struct io_stream_ops writer_ops = {
    .on_connected = on_connected, .on_recv = on_recv, .on_eof = on_eof, .on_closed = on_closed};

static void send_next(struct writer *wr) {
    if (wr->world->quiet || wr->busy || io_stream_sending(&wr->stream) || io_stream_closing(&wr->stream))
        return;
    buf_clear(&wr->out);
    int n = wr->number, value = ++wr->next;
    if (n == TRANSACTIONS)
        buf_printf(&wr->out,
                   "SELECT %d\r\nMULTI\r\nSET w%d %d\r\nINCR count\r\nINCR count\r\nINCR count\r\nEXEC\r\n",
                   n, n, value);
    else
        buf_printf(&wr->out, "SELECT %d\r\nSET w%d %d\r\n", n, n, value);
    wr->busy = true;
    io_stream_send(&wr->stream, &(struct iovec){wr->out.ptr, wr->out.len}, 1);
}

static void drive_writer(struct writer *wr) {
    struct io_addr addr;
    char host[32];
    struct world *w = wr->world;
    if (wr->open) {
        if (wr->up) send_next(wr);
        return;
    }
    if (w->quiet) return;
    snprintf(host, sizeof(host), "127.0.0.%u", w->nodes[w->primary].host);
    assert_true(io_addr_parse(&addr, host, (uint16_t)w->nodes[w->primary].port));
    wr->open = true;
    io_stream_connect(w->io, &wr->stream, &writer_ops, &addr, NULL);
}

static void writers_turn(void *owner) {
    struct world *w = owner;
    io_turn(w->io, 2000);
    for (int i = 0; i < WRITERS; i++)
        drive_writer(&w->writers[i]);
}

/* --- checks --- */

/* Whether the server's data is loaded and has a stream offset. */
static bool is_settled(const struct repl *r) {
    return r->stream.active && !r->parts.persist->loading;
}

struct cached_digest {
    bool taken;
    unsigned char digest[DIGEST_BYTES];
};

static const unsigned char *digest_of(struct world *w, int node, struct cached_digest *p) {
    if (!p->taken) digest_keyspace(&w->nodes[node].server->keyspace, p->digest);
    p->taken = true;
    return p->digest;
}

static void compare(struct world *w) {
    struct cached_digest digests[NODES] = {0};
    for (int a = 0; a < NODES; a++) {
        for (int b = a + 1; b < NODES; b++) {
            if (w->nodes[a].server == NULL || w->nodes[b].server == NULL) continue;
            struct repl *x = world_repl(w, a), *y = world_repl(w, b);
            if (!is_settled(x) || !is_settled(y) || x->stream.applied != y->stream.applied ||
                strcmp(x->stream.id, y->stream.id) != 0)
                continue;
            w->compared++;
            if (memcmp(digest_of(w, a, &digests[a]), digest_of(w, b, &digests[b]), DIGEST_BYTES) != 0 &&
                w->failure[0] == 0)
                snprintf(w->failure, sizeof(w->failure), "%d and %d differ at offset %llu of %s",
                         x->parts.port(x->parts.net), y->parts.port(y->parts.net),
                         (unsigned long long)x->stream.applied, x->stream.id);
        }
    }
}

void world_run(struct world *w, int64_t us) {
    int64_t until_us = sim_now_us(w->sim) + us;
    while (sim_now_us(w->sim) < until_us && sim_step(w->sim)) {
        if (rng_below(&w->rng, 100) == 0) compare(w);
    }
}

static bool all_follow(struct world *w) {
    const struct repl *primary = world_repl(w, w->primary);
    for (int i = 0; i < NODES; i++) {
        const struct repl *r = world_repl(w, i);
        if (i == w->primary) continue;
        if (r->uplink.state != UPLINK_UP || r->stream.applied != primary->stream.applied) return false;
    }
    return primary->parts.persist->loading == false;
}

/* Waits until all replicas have caught up. The writers pause, because under load two servers are rarely at
 * the same offset. */
static void settle(struct world *w) {
    w->quiet = true;
    for (int i = 0; i < 6000 && !all_follow(w); i++)
        world_run(w, 10000);
    if (!all_follow(w) && w->failure[0] == 0)
        snprintf(w->failure, sizeof(w->failure), "they do not come together");
    w->quiet = false;
}

static int value_of(struct world *w, int writer, const char *name) {
    struct slice key = slice_of(name);
    struct keyspace *ks = &w->nodes[w->primary].server->keyspace;
    const struct entry *e = machine_find(ks, writer, key);
    int64_t value = 0;
    if (e) assert_true(string_int64(e, &value));
    return (int)value;
}

/* Checks that the primary has the writer's last acknowledged value. */
static void check_acked_write(struct world *w, const struct writer *wr) {
    char name[16];
    snprintf(name, sizeof(name), "w%d", wr->number);
    int there = value_of(w, wr->number, name);
    if (w->failure[0]) return;
    if (there < wr->acked)
        snprintf(w->failure, sizeof(w->failure), "writer %d was told that %d is kept, and %d is there",
                 wr->number, wr->acked, there);
}

/* --- faults --- */

static void promote(struct world *w, int primary) {
    w->primary = primary;
    choose_tail(w);
    repl_set_primary(world_repl(w, primary), NULL, 0, true);
    for (int i = 0; i < NODES; i++) {
        const struct machine *upstream = &w->nodes[world_followed(w, i)];
        char host[32];
        snprintf(host, sizeof(host), "127.0.0.%u", upstream->host);
        if (i != primary) repl_set_primary(world_repl(w, i), host, upstream->port, true);
    }
    for (int i = 0; i < WRITERS; i++)
        if (w->writers[i].open && !io_stream_closing(&w->writers[i].stream))
            io_stream_close(&w->writers[i].stream);
}

static int best_candidate(struct world *w) {
    int best = -1;
    for (int i = 0; i < NODES; i++) {
        if (i == w->primary || i == w->tail || w->nodes[i].server == NULL) continue;
        if (best < 0 || world_repl(w, i)->stream.applied > world_repl(w, best)->stream.applied) best = i;
    }
    return best;
}

/* Wipes `acks` servers, the primary among them, and promotes the replica with the highest offset. It must
 * have every acknowledged write. */
static void lose_primary(struct world *w) {
    int lost = w->primary, other = -1;
    /* Sometimes the replicas hang first. No write may be acknowledged on their behalf meanwhile. */
    bool hang = rng_below(&w->rng, 2);
    for (int i = 0; i < NODES && hang; i++) /* with acks 2, the middle and the tail keep running */
        if (i != lost && !(w->acks == 2 && (i == w->middle || i == w->tail)))
            machine_pause(&w->nodes[i], true);
    if (hang) world_run(w, 20000);
    machine_stop(&w->nodes[lost], END_WIPED);
    if (w->acks == 2) machine_stop(&w->nodes[other = w->middle], END_WIPED);
    for (int i = 0; i < NODES; i++)
        machine_pause(&w->nodes[i], false);
    w->primary = best_candidate(w);
    w->tail = -1;
    start(w, lost);
    if (other >= 0) start(w, other);
    promote(w, w->primary);
    for (int i = 0; i < WRITERS; i++)
        check_acked_write(w, &w->writers[i]);
}

static void restart(struct world *w, int i, enum machine_end how) {
    machine_stop(&w->nodes[i], how);
    world_run(w, (int64_t)rng_below(&w->rng, 200000));
    start(w, i);
}

/* Cuts or delays the link between two random locations, which may include the writers'. */
static void disturb_link(struct world *w) {
    unsigned from = 1 + (unsigned)rng_below(&w->rng, PLACES), to = 1 + (unsigned)rng_below(&w->rng, PLACES);
    if (from == to) return;
    if (rng_below(&w->rng, 4) == 0) {
        sim_link_delay(w->sim, from, to, (uint32_t)rng_below(&w->rng, 200000));
        return;
    }
    sim_link_cut(w->sim, from, to, true);
    if (rng_below(&w->rng, 2)) sim_link_cut(w->sim, to, from, true);
    if (rng_below(&w->rng, 4) == 0) world_run(w, 4000000); /* long enough for a timeout */
}

static void repair_links(struct world *w) {
    for (unsigned from = 1; from <= PLACES; from++) {
        for (unsigned to = 1; to <= PLACES; to++) {
            if (from == to) continue;
            sim_link_cut(w->sim, from, to, false);
            sim_link_delay(w->sim, from, to, 0);
        }
    }
}

static void inject_fault(struct world *w) {
    int any = rng_below(&w->rng, 3) ? (int)rng_below(&w->rng, NODES) : w->primary;
    bool is_primary = any == w->primary;
    switch (rng_below(&w->rng, 8)) {
    case 0: uplink_drop(&world_repl(w, any)->uplink, NULL); break;
    case 1:
        if (!is_primary && world_repl(w, any)->uplink.state == UPLINK_UP)
            replicas_disconnect(&world_repl(w, any)->replicas);
        break;
    case 2: restart(w, any, END_CLEAN); break;
    case 3: restart(w, any, END_KILLED); break;
    case 4: /* with `everysec`, a power cut may legitimately lose the primary's writes */
        if (!is_primary || w->acks == 0) restart(w, any, END_POWER);
        break;
    case 5: disturb_link(w); break;
    case 6: repair_links(w); break;
    default:
        repair_links(w);
        settle(w);
        world_run(w, (int64_t)rng_below(&w->rng, 50000));
        if (w->acks)
            lose_primary(w);
        else
            promote(w, any);
    }
}

void world_drop_link_within_transaction(struct world *w) {
    struct repl *replica = world_repl(w, w->middle);
    world_run(w, 200000);
    settle(w);
    for (int i = 0; i < 1000000 && sim_step(w->sim); i++) {
        if (!(replica->apply.session.flags & SESSION_MULTI)) continue;
        uplink_drop(&replica->uplink, NULL);
        return;
    }
    snprintf(w->failure, sizeof(w->failure), "no transaction arrived in parts");
}

/* --- a run --- */

struct world *world_begin(uint64_t seed, unsigned acks) {
    struct world *w = mem_zalloc(sizeof(*w));
    char error[160];
    rng_seed(&w->rng, seed);
    w->acks = acks;
    /* With odd seeds, transactions arrive in several segments. */
    w->sim = sim_create(
        &(struct sim_config){.seed = seed, .job_max_us = 500, .segment_bytes_max = seed % 2 ? 100 : 0});
    for (int i = 0; i < NODES; i++) {
        machine_init(&w->nodes[i], w->sim, (unsigned)i + 1, 7000 + i);
        w->nodes[i].spills = machine_spills_with(seed);
    }
    choose_tail(w);
    for (int i = 0; i < NODES; i++)
        start(w, i);
    sim_place(w->sim, PLACES);
    w->io = io_create(&(struct io_config){.engine = IO_ENGINE_SIM, .world = w->sim}, error);
    for (int i = 0; i < WRITERS; i++)
        w->writers[i] = (struct writer){.world = w, .number = i};
    sim_set_turn(w->io, writers_turn, w);
    return w;
}

void world_inject_faults(struct world *w) {
    for (int i = 0; i < EVENTS && w->failure[0] == 0; i++) {
        world_run(w, 50000 + (int64_t)rng_below(&w->rng, 800000));
        inject_fault(w);
    }
}

void world_end(struct world *w, char *failure) {
    repair_links(w);
    settle(w);
    world_run(w, 500000); /* a last round of writes */
    settle(w);
    w->quiet = true;
    compare(w);
    for (int i = 0; i < WRITERS; i++)
        check_acked_write(w, &w->writers[i]);

    for (int i = 0; i < WRITERS; i++)
        if (w->writers[i].open && !io_stream_closing(&w->writers[i].stream))
            io_stream_close(&w->writers[i].stream);
    for (int i = 0; i < NODES; i++)
        machine_stop(&w->nodes[i], END_CLEAN);
    while (w->writers[0].open || w->writers[1].open || w->writers[2].open)
        sim_step(w->sim);
    for (int i = 0; i < WRITERS; i++) {
        buf_deinit(&w->writers[i].in);
        buf_deinit(&w->writers[i].out);
    }
    for (int i = 0; i < NODES; i++)
        machine_deinit(&w->nodes[i]);
    io_destroy(&w->io);
    sim_destroy(&w->sim);
    if (w->compared == 0 && w->failure[0] == 0)
        snprintf(w->failure, sizeof(w->failure), "nothing was compared");
    memcpy(failure, w->failure, sizeof(w->failure));
    mem_free(w);
}
