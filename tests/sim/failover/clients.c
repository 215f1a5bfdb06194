/* See clients.h. */
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/resp/resp_reply.h"
#include "server/guard/guard_int.h"
#include "server/keyspace/database.h"
#include "server/types/string.h"
#include "tests/sim/failover/world.h"
#include "tests/unit/support/test.h"
#include <stdio.h>

#define GUEST_PATIENCE_US 3000000
#define PAUSE_US          15000 /* between two questions, at most */
#define AT_ONCE           3     /* questions of a guest */

static struct client *client_of(struct io_stream *s) {
    return LIST_OWNER(s, struct client, stream);
}

static struct tally *tally_of(const struct client *c) {
    return &c->keys[c->key_count - 1];
}

static int64_t step_of(const struct client *c) {
    static const int64_t steps[] = {1000003, 1000033, 1000037, 1000039, 1000081, 1000099};
    return steps[c->number];
}

static void take_key(struct client *c) {
    c->keys = mem_realloc(c->keys, (c->key_count + 1) * sizeof(*c->keys));
    c->keys[c->key_count++] = (struct tally){0};
}

static void put_key(const struct client *c, unsigned key, char out[32]) {
    snprintf(out, 32, "c%d:%u", c->number, key);
}

/* --- asking --- */

static void ask_to_count(struct client *c) {
    char key[32];
    if (tally_of(c)->open) take_key(c);
    put_key(c, c->key_count - 1, key);
    c->asked = c->kind == CLIENT_IS_GUEST ? 1 + (unsigned)rng_below(&c->world->rng, AT_ONCE) : 1;
    for (unsigned i = 0; i < c->asked; i++)
        buf_printf(&c->out, "INCRBY %s %lld\r\n", key, (long long)step_of(c));
}

static void ask_to_read(struct client *c) {
    const struct client *writer = &c->world->clients[0];
    char key[32];
    put_key(writer, writer->key_count - 1, key);
    c->least = tally_of(writer)->heard;
    c->asked = 1;
    buf_printf(&c->out, "GETEX %s PERSIST\r\n", key);
}

static void ask(struct client *c) {
    int64_t now_us = sim_now_us(c->world->sim);
    if (c->world->quiet || c->asked || !c->up || io_stream_closing(&c->stream) ||
        io_stream_sending(&c->stream))
        return;
    if (now_us < c->next_us) return;
    buf_clear(&c->out);
    if (c->kind == CLIENT_READS)
        ask_to_read(c);
    else
        ask_to_count(c);
    c->said_us = now_us;
    c->next_us = now_us + (int64_t)rng_below(&c->world->rng, PAUSE_US);
    c->least_epoch = c->world->epoch;
    io_stream_send(&c->stream, &(struct iovec){c->out.ptr, c->out.len}, 1);
}

/* --- hearing --- */

/* By its port: servers may have changed places while it connected. NULL: the proxy, or nobody any more. */
static const struct server *server_of(const struct client *c) {
    for (int i = 0; i < SERVERS; i++)
        if (c->world->machines[i].port == c->port) return c->world->machines[i].server;
    return NULL;
}

/* A primary of an earlier epoch is none any more, once a later one has answered anybody. */
static void look_at_epoch(const struct client *c) {
    struct world *w = c->world;
    const struct server *s = server_of(c);
    uint64_t epoch = s ? s->guard.epoch : 0;
    if (epoch == 0) return;
    if (epoch < c->least_epoch && w->leased)
        world_blame(w, "server %d answers in epoch %llu, after the primary of epoch %llu has", c->server,
                    (unsigned long long)epoch, (unsigned long long)c->least_epoch);
    if (epoch > w->epoch) w->epoch = epoch;
}

static void hear_count(struct client *c, int64_t value) {
    struct world *w = c->world;
    struct tally *t = tally_of(c);
    int64_t count = value / step_of(c), most = t->highest + 1 + t->open;
    if (value % step_of(c))
        world_blame(w, "client %d hears %lld, which is somebody else's", c->number, (long long)value);
    else if (count > most)
        world_blame(w, "client %d hears %lld increments, where at most %lld were made", c->number,
                    (long long)count, (long long)most);
    else if (count <= t->heard && (w->acks || w->careful))
        world_blame(w, "client %d hears %lld increments after %lld", c->number, (long long)count,
                    (long long)t->heard);
    if (count > t->highest) {
        t->open -= count - t->highest - 1;
        t->highest = count;
    }
    t->heard = count;
    world_note_answer(w);
}

static void hear_read(struct client *c, const struct resp_token *token) {
    int64_t value = 0;
    if (!token->null && !num_parse_int64(token->text.ptr, token->text.len, &value))
        world_blame(c->world, "a reader hears what is no number");
    value /= step_of(&c->world->clients[0]);
    if (value < c->least && c->world->acks && c->world->leased)
        world_blame(c->world, "server %d tells %lld, where a client has heard %lld", c->server,
                    (long long)value, (long long)c->least);
    c->world->reads++;
}

/* Whether it may have been done all the same. */
static bool is_doubtful(struct slice error) {
    static const char *const words[] = {"UNCONFIRMED", "may have happened"};
    for (int i = 0; i < 2; i++)
        if (memmem(error.ptr, error.len, words[i], strlen(words[i]))) return true;
    return false;
}

static void hear(struct client *c, const struct resp_token *token) {
    c->asked--;
    if (token->type == '-') {
        if (c->kind != CLIENT_READS && is_doubtful(token->text)) tally_of(c)->open++;
        if (c->kind == CLIENT_WRITES) io_stream_close(&c->stream); /* somebody else is primary */
        return;
    }
    c->answers++;
    look_at_epoch(c);
    if (c->kind == CLIENT_READS)
        hear_read(c, token);
    else
        hear_count(c, token->count);
}

static void on_recv(struct io_stream *s, struct io_buf bytes) {
    struct client *c = client_of(s);
    buf_append(&c->in, bytes.bytes, bytes.len);
    io_buf_return(s->io, bytes);
    while (c->in.len && c->asked && !io_stream_closing(s)) {
        struct resp_scan scan = {0};
        struct resp_token token;
        size_t len = 0;
        const char *at = c->in.ptr;
        if (resp_scan(&scan, c->in.ptr, c->in.len, &len) != RESP_OK) break;
        assert_true(resp_token_next(&at, c->in.ptr + len, &token));
        hear(c, &token);
        memmove(c->in.ptr, c->in.ptr + len, c->in.len - len);
        c->in.len -= len;
    }
    if (c->in.len && c->asked == 0 && !io_stream_closing(s))
        world_blame(c->world, "client %d hears what it did not ask for", c->number);
}

/* --- connections --- */

static void on_connected(struct io_stream *s, int error) {
    client_of(s)->up = error == 0;
    if (error) io_stream_close(s);
}

static void on_eof(struct io_stream *s, int error) {
    io_stream_close(s);
}

static void on_closed(struct io_stream *s) {
    struct client *c = client_of(s);
    if (c->kind != CLIENT_READS) tally_of(c)->open += c->asked;
    if (c->kind == CLIENT_WRITES) c->server = (c->server + 1) % SERVERS;
    c->asked = 0;
    c->open = c->up = false;
    buf_clear(&c->in);
}

static const struct io_stream_ops ops = {
    .on_connected = on_connected, .on_recv = on_recv, .on_eof = on_eof, .on_closed = on_closed};

static void look_after(struct client *c) {
    struct world *w = c->world;
    struct io_addr addr;
    char host[32];
    int64_t patience_us = c->kind == CLIENT_IS_GUEST ? GUEST_PATIENCE_US : w->patience_us;
    if (c->open) {
        bool late = sim_now_us(w->sim) > c->said_us + patience_us;
        if (late && (c->asked || !c->up) && !io_stream_closing(&c->stream)) io_stream_close(&c->stream);
        ask(c);
        return;
    }
    if (w->quiet) return;
    bool guest = c->kind == CLIENT_IS_GUEST;
    snprintf(host, sizeof(host), "127.0.0.%u", guest ? PLACE_PROXY : w->machines[c->server].place);
    c->port = guest ? PROXY_PORT : w->machines[c->server].port;
    assert_true(io_addr_parse(&addr, host, (uint16_t)c->port));
    c->open = true;
    c->said_us = sim_now_us(w->sim);
    io_stream_connect(w->io, &c->stream, &ops, &addr, NULL);
}

void clients_turn(struct world *w) {
    for (int i = 0; i < CLIENTS; i++)
        look_after(&w->clients[i]);
}

/* --- all of them --- */

void clients_init(struct world *w) {
    for (int i = 0; i < CLIENTS; i++) {
        enum client_kind kind = i < WRITERS            ? CLIENT_WRITES
                                : i < WRITERS + GUESTS ? CLIENT_IS_GUEST
                                                       : CLIENT_READS;
        w->clients[i] = (struct client){.world = w, .kind = kind, .number = i, .server = i % SERVERS};
        take_key(&w->clients[i]);
    }
}

void clients_forgive(struct world *w) {
    for (int i = 0; i < CLIENTS; i++) {
        struct client *c = &w->clients[i];
        if (c->open && !io_stream_closing(&c->stream)) io_stream_close(&c->stream);
        take_key(c);
        c->key_first = c->key_count - 1;
    }
    w->epoch = 0;
}

void clients_note(const struct world *w, uint64_t before[CLIENTS]) {
    for (int i = 0; i < CLIENTS; i++)
        before[i] = w->clients[i].answers;
}

bool clients_are_answered(const struct world *w, const uint64_t before[CLIENTS], uint64_t more) {
    for (int i = 0; i < WRITERS + GUESTS; i++)
        if (w->clients[i].answers < before[i] + more) return false;
    return true;
}

static int64_t value_of(struct keyspace *ks, const char *name) {
    struct slice key = slice_of(name);
    const struct entry *e = database_find(keyspace_database(ks, 0), key, hash_slice(&ks->secret, key)).entry;
    int64_t value = 0;
    if (e) assert_true(string_int64(e, &value));
    return value;
}

void clients_check(struct world *w) {
    int primary = world_primary(w);
    if (primary < 0 || (w->acks == 0 && !w->careful)) return;
    for (int i = 0; i < WRITERS + GUESTS; i++) {
        const struct client *c = &w->clients[i];
        for (unsigned key = c->key_first; key < c->key_count; key++) {
            char name[32];
            put_key(c, key, name);
            int64_t there = value_of(&w->machines[primary].server->keyspace, name) / step_of(c);
            int64_t least = c->keys[key].heard, most = least + c->keys[key].open;
            if (key == c->key_count - 1) most += c->asked;
            if (there < least || there > most)
                world_blame(w, "%s holds %lld increments in the end, and not %lld to %lld", name,
                            (long long)there, (long long)least, (long long)most);
        }
    }
}

void clients_close(struct world *w) {
    for (int i = 0; i < CLIENTS; i++)
        if (w->clients[i].open && !io_stream_closing(&w->clients[i].stream))
            io_stream_close(&w->clients[i].stream);
    for (int i = 0; i < CLIENTS; i++) {
        while (w->clients[i].open)
            sim_step(w->sim);
        buf_deinit(&w->clients[i].in);
        buf_deinit(&w->clients[i].out);
        mem_free(w->clients[i].keys);
    }
}
