/* See world.h. */
#include "tests/sim/replication/world.h"
#include "common/base/mem.h"
#include "server/keyspace/database.h"
#include "server/observe/digest.h"
#include "server/types/string.h"
#include "tests/sim/replication/planted.h"
#include "tests/unit/support/test.h"
#include <stdio.h>
#include <stdlib.h>

/* --- servers --- */

static void start(struct world *w, int i) {
    const char *const options[] = {"--appendfsync",
                                   w->acks ? "everysec" : "always",
                                   "--min-replicas-ack",
                                   w->acks == 0   ? "0"
                                   : w->acks == 1 ? "1"
                                                  : "2",
                                   "--repl-backlog-size",
                                   "16384",
                                   NULL};
    const struct machine *primary = i == w->leader ? NULL : &w->nodes[world_followed(w, i)];
    machine_start(&w->nodes[i], rng_next(&w->rng), primary, options);
}

struct repl *world_repl(struct world *w, int node) {
    return &w->nodes[node].server->repl;
}

int world_followed(const struct world *w, int node) {
    return node == w->tail ? w->middle : w->leader;
}

/* The tail follows another replica, and is nobody's heir. */
static void choose_tail(struct world *w) {
    w->tail = (w->leader + 1 + (int)rng_below(&w->rng, NODES - 1)) % NODES;
    do
        w->middle = (int)rng_below(&w->rng, NODES);
    while (w->middle == w->leader || w->middle == w->tail);
    planted_middle = w->nodes[w->middle].port;
}

/* --- writers --- */

static void say_next(struct writer *wr);

static struct writer *writer_of(struct io_stream *s) {
    return LIST_OWNER(s, struct writer, stream);
}

static void on_connected(struct io_stream *s, int error) {
    struct writer *wr = writer_of(s);
    wr->up = error == 0;
    if (error)
        io_stream_close(s);
    else
        say_next(wr);
}

/* The reply to what was written, behind those to what led up to it; NULL: not all of it is there. */
static const char *answer_of(const struct writer *wr) {
    int before = wr->number == TRANSACTIONS ? 6 : 1;
    const char *at = wr->in.ptr, *end = at + wr->in.len;
    for (int i = 0; i < before && at; i++)
        at = memchr(at, '\n', (size_t)(end - at)) ? (const char *)memchr(at, '\n', (size_t)(end - at)) + 1
                                                  : NULL;
    if (at == NULL || at == end || end[-1] != '\n') return NULL;
    return *at == '*' && end - at < (ptrdiff_t)strlen("*4\r\n+OK\r\n:1\r\n:2\r\n:3\r\n") ? NULL : at;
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
    if (!io_stream_closing(s)) say_next(wr);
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

static void say_next(struct writer *wr) {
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

static void look_after(struct writer *wr) {
    struct io_addr addr;
    char host[32];
    struct world *w = wr->world;
    if (wr->open) {
        if (wr->up) say_next(wr);
        return;
    }
    if (w->quiet) return;
    snprintf(host, sizeof(host), "127.0.0.%u", w->nodes[w->leader].place);
    assert_true(io_addr_parse(&addr, host, (uint16_t)w->nodes[w->leader].port));
    wr->open = true;
    io_stream_connect(w->io, &wr->stream, &writer_ops, &addr, NULL);
}

static void writers_turn(void *owner) {
    struct world *w = owner;
    io_turn(w->io, 2000);
    for (int i = 0; i < WRITERS; i++)
        look_after(&w->writers[i]);
}

/* --- what must be true --- */

/* Its data is all there, and has a place in a stream. */
static bool is_settled(const struct repl *r) {
    return r->stream.active && !r->parts.persist->loading;
}

struct picture {
    bool taken;
    unsigned char digest[DIGEST_BYTES];
};

static const unsigned char *picture_of(struct world *w, int node, struct picture *p) {
    if (!p->taken) digest_keyspace(&w->nodes[node].server->keyspace, p->digest);
    p->taken = true;
    return p->digest;
}

static void compare(struct world *w) {
    struct picture pictures[NODES] = {0};
    for (int a = 0; a < NODES; a++) {
        for (int b = a + 1; b < NODES; b++) {
            if (w->nodes[a].server == NULL || w->nodes[b].server == NULL) continue;
            struct repl *x = world_repl(w, a), *y = world_repl(w, b);
            if (!is_settled(x) || !is_settled(y) || x->stream.applied != y->stream.applied ||
                strcmp(x->stream.id, y->stream.id) != 0)
                continue;
            w->compared++;
            if (memcmp(picture_of(w, a, &pictures[a]), picture_of(w, b, &pictures[b]), DIGEST_BYTES) != 0 &&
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
    const struct repl *leader = world_repl(w, w->leader);
    for (int i = 0; i < NODES; i++) {
        const struct repl *r = world_repl(w, i);
        if (i == w->leader) continue;
        if (r->uplink.state != UPLINK_UP || r->stream.applied != leader->stream.applied) return false;
    }
    return leader->parts.persist->loading == false;
}

/* Writers rest meanwhile: under their load hardly ever two are at the same offset. */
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
    struct keyspace *ks = &w->nodes[w->leader].server->keyspace;
    const struct entry *e =
        database_find(keyspace_database(ks, writer), key, hash_slice(&ks->secret, key)).entry;
    int64_t value = 0;
    if (e) assert_true(string_int64(e, &value));
    return (int)value;
}

/* What was acknowledged is there. */
static void look_for(struct world *w, const struct writer *wr) {
    char name[16];
    snprintf(name, sizeof(name), "w%d", wr->number);
    int there = value_of(w, wr->number, name);
    if (w->failure[0]) return;
    if (there < wr->acked)
        snprintf(w->failure, sizeof(w->failure), "writer %d was told that %d is kept, and %d is there",
                 wr->number, wr->acked, there);
}

/* --- what happens --- */

static void follow(struct world *w, int leader) {
    w->leader = leader;
    choose_tail(w);
    repl_set_primary(world_repl(w, leader), NULL, 0, true);
    for (int i = 0; i < NODES; i++) {
        const struct machine *primary = &w->nodes[world_followed(w, i)];
        char host[32];
        snprintf(host, sizeof(host), "127.0.0.%u", primary->place);
        if (i != leader) repl_set_primary(world_repl(w, i), host, primary->port, true);
    }
    for (int i = 0; i < WRITERS; i++)
        if (w->writers[i].open && !io_stream_closing(&w->writers[i].stream))
            io_stream_close(&w->writers[i].stream);
}

static int heir_of(struct world *w) {
    int best = -1;
    for (int i = 0; i < NODES; i++) {
        if (i == w->leader || i == w->tail || w->nodes[i].server == NULL) continue;
        if (best < 0 || world_repl(w, i)->stream.applied > world_repl(w, best)->stream.applied) best = i;
    }
    return best;
}

/* As many servers as have to have each write are gone for good, the leader among them: who has most takes its
 * place, which is what acknowledgements are for. */
static void lose_leader(struct world *w) {
    int lost = w->leader, other = -1;
    bool hang = rng_below(&w->rng, 2); /* the others do, for a while: nothing may be promised in their name */
    for (int i = 0; i < NODES && hang; i++) /* but one of them, and who is behind it, may not */
        if (i != lost && !(w->acks == 2 && (i == w->middle || i == w->tail)))
            machine_pause(&w->nodes[i], true);
    if (hang) world_run(w, 20000);
    machine_stop(&w->nodes[lost], END_WIPED);
    if (w->acks == 2) machine_stop(&w->nodes[other = w->middle], END_WIPED);
    for (int i = 0; i < NODES; i++)
        machine_pause(&w->nodes[i], false);
    w->leader = heir_of(w);
    w->tail = -1;
    start(w, lost);
    if (other >= 0) start(w, other);
    follow(w, w->leader);
    for (int i = 0; i < WRITERS; i++)
        look_for(w, &w->writers[i]);
}

static void restart(struct world *w, int i, enum machine_end how) {
    machine_stop(&w->nodes[i], how);
    world_run(w, (int64_t)rng_below(&w->rng, 200000));
    start(w, i);
}

/* From one place to another, the writers' among them, nothing goes or all takes its time. */
static void trouble_a_link(struct world *w) {
    unsigned from = 1 + (unsigned)rng_below(&w->rng, PLACES), to = 1 + (unsigned)rng_below(&w->rng, PLACES);
    if (from == to) return;
    if (rng_below(&w->rng, 4) == 0) {
        sim_link_delay(w->sim, from, to, (uint32_t)rng_below(&w->rng, 200000));
        return;
    }
    sim_link_cut(w->sim, from, to, true);
    if (rng_below(&w->rng, 2)) sim_link_cut(w->sim, to, from, true);
    if (rng_below(&w->rng, 4) == 0) world_run(w, 4000000); /* until somebody gives up */
}

static void mend_links(struct world *w) {
    for (unsigned from = 1; from <= PLACES; from++) {
        for (unsigned to = 1; to <= PLACES; to++) {
            if (from == to) continue;
            sim_link_cut(w->sim, from, to, false);
            sim_link_delay(w->sim, from, to, 0);
        }
    }
}

static void something_happens(struct world *w) {
    int any = rng_below(&w->rng, 3) ? (int)rng_below(&w->rng, NODES) : w->leader;
    bool leads = any == w->leader;
    switch (rng_below(&w->rng, 8)) {
    case 0: uplink_drop(&world_repl(w, any)->uplink, NULL); break;
    case 1:
        if (!leads && world_repl(w, any)->uplink.state == UPLINK_UP)
            replicas_disconnect(&world_repl(w, any)->replicas);
        break;
    case 2: restart(w, any, END_CLEAN); break;
    case 3: restart(w, any, END_KILLED); break;
    case 4: /* with `everysec` a power cut may take what no disk was promised to have */
        if (!leads || w->acks == 0) restart(w, any, END_POWER);
        break;
    case 5: trouble_a_link(w); break;
    case 6: mend_links(w); break;
    default:
        mend_links(w);
        settle(w);
        world_run(w, (int64_t)rng_below(&w->rng, 50000));
        if (w->acks)
            lose_leader(w);
        else
            follow(w, any);
    }
}

/* --- a run --- */

struct world *world_begin(uint64_t seed, unsigned acks) {
    struct world *w = mem_zalloc(sizeof(*w));
    char error[160];
    rng_seed(&w->rng, seed);
    w->acks = acks;
    /* In every other world transactions arrive in pieces. */
    w->sim = sim_create(
        &(struct sim_config){.seed = seed, .job_max_us = 500, .segment_bytes_max = seed % 2 ? 100 : 0});
    for (int i = 0; i < NODES; i++)
        machine_init(&w->nodes[i], w->sim, (unsigned)i + 1, 7000 + i);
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

void world_suffer(struct world *w) {
    for (int i = 0; i < EVENTS && w->failure[0] == 0; i++) {
        world_run(w, 50000 + (int64_t)rng_below(&w->rng, 800000));
        something_happens(w);
    }
}

void world_end(struct world *w, char *failure) {
    mend_links(w);
    settle(w);
    world_run(w, 500000); /* writers write again, and stop for good */
    settle(w);
    w->quiet = true;
    compare(w);
    for (int i = 0; i < WRITERS; i++)
        look_for(w, &w->writers[i]);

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
