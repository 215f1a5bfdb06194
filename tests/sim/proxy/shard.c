/* A request is answered in the turn in which it came. Who waits in BLPOP is found by walking over all
 * connections: there are few. */
#include "tests/sim/proxy/shard.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include <stdarg.h>
#include <stdio.h>

struct entry {
    uint64_t version;
    bool is_list;
    struct buf text; /* of a list: its items, each with a size_t before it */
};

struct watched {
    struct watched *next;
    uint64_t version;
    size_t len;
    char key[];
};

struct connection {
    struct io_stream stream;
    struct shard *shard;
    struct link link;
    struct resp_parser parser;
    struct buf in, out, sending;
    struct map channels; /* c, p or s and the name, to the connection itself */
    struct watched *watched;
    struct buf queued;  /* of MULTI: commands as they came */
    struct buf blocked; /* key that it waits for; empty: it does not */
    size_t in_at;
    int64_t id;
    uint8_t proto, db;
    bool in_multi, spoiled, asking, closed, executing;
};

/* --- the cluster --- */

void cluster_complain(struct cluster *cluster, const char *fmt, ...) {
    va_list args;
    if (cluster->complaint[0]) return;
    va_start(args, fmt);
    vsnprintf(cluster->complaint, sizeof(cluster->complaint), fmt, args);
    va_end(args);
}

static struct connection *connection_at(struct link *at) {
    return LIST_OWNER(at, struct connection, link);
}

bool cluster_executed(const struct cluster *cluster, struct slice value) {
    return map_get(&cluster->executed, value) != NULL;
}

static void note_write(struct cluster *cluster, struct slice value) {
    if (cluster->remembers && map_put(&cluster->executed, value, cluster))
        cluster_complain(cluster, "'%.*s' was written twice", (int)(value.len < 60 ? value.len : 60),
                         value.ptr);
}

unsigned cluster_blocked(const struct cluster *cluster) {
    unsigned count = 0;
    for (unsigned i = 0; i < cluster->count; i++) {
        LIST_FOR(at, next, &cluster->shards[i]->connections) count += connection_at(at)->blocked.len > 0;
    }
    return count;
}

unsigned cluster_keys(const struct cluster *cluster) {
    return (unsigned)cluster->values.count;
}

static struct entry *entry_of(struct cluster *cluster, struct slice key) {
    struct entry *e = map_get(&cluster->values, key);
    if (e == NULL) {
        e = mem_zalloc(sizeof(*e));
        map_put(&cluster->values, key, e);
    }
    e->version = ++cluster->versions;
    return e;
}

static bool forget(struct cluster *cluster, struct slice key) {
    struct entry *e = map_remove(&cluster->values, key);
    if (e == NULL) return false;
    buf_deinit(&e->text);
    mem_free_sized(e, sizeof(*e));
    return true;
}

static void forget_all(struct cluster *cluster, const struct shard *of) {
    size_t cursor = 0;
    struct slice key;
    void *value;
    while (map_next(&cluster->values, &cursor, &key, &value))
        if (of == NULL || cluster->owner[slots_of_key(key)] == of->index) forget(cluster, key);
}

/* --- replies --- */

static void bulk(struct connection *c, struct slice text) {
    buf_printf(&c->out, "$%zu\r\n", text.len);
    buf_append_slice(&c->out, text);
    buf_append_str(&c->out, "\r\n");
}
static void null(struct connection *c) {
    buf_append_str(&c->out, c->proto == 3 ? "_\r\n" : "$-1\r\n");
}
static void number(struct connection *c, int64_t n) {
    buf_printf(&c->out, ":%lld\r\n", (long long)n);
}
static void ok(struct connection *c) {
    buf_append_str(&c->out, "+OK\r\n");
}
static void fail(struct connection *c, const char *text) {
    buf_printf(&c->out, "-%s\r\n", text);
}
static void array(struct connection *c, size_t count) {
    buf_printf(&c->out, "*%zu\r\n", count);
}

/* --- ownership --- */

/* Where the keys of a command stand: first, last (from the end if negative) and step. */
static const struct {
    const char *name;
    int first, last, step;
} keyed[] = {{"get", 1, 1, 1},   {"set", 1, 1, 1},     {"append", 1, 1, 1},  {"incr", 1, 1, 1},
             {"del", 1, -1, 1},  {"unlink", 1, -1, 1}, {"exists", 1, -1, 1}, {"touch", 1, -1, 1},
             {"mget", 1, -1, 1}, {"mset", 1, -1, 2},   {"msetnx", 1, -1, 2}, {"rpush", 1, 1, 1},
             {"llen", 1, 1, 1},  {"blpop", 1, -2, 1},  {"watch", 1, -1, 1},  {"strlen", 1, 1, 1},
             {"type", 1, 1, 1},  {"getset", 1, 1, 1}};

/* True: the keys are somebody else's, which was replied. */
static bool moved(struct connection *c, const struct slice *argv, int argc) {
    struct cluster *cluster = c->shard->cluster;
    bool asking = c->asking;
    c->asking = false;
    for (size_t i = 0; i < sizeof(keyed) / sizeof(keyed[0]); i++) {
        if (!slice_is(argv[0], keyed[i].name)) continue;
        int last = keyed[i].last < 0 ? argc + keyed[i].last : keyed[i].last;
        for (int k = keyed[i].first; k <= last && k < argc; k += keyed[i].step) {
            uint16_t slot = slots_of_key(argv[k]);
            const struct shard *owner = cluster->shards[cluster->owner[slot]];
            if (owner == c->shard || asking) continue;
            buf_printf(&c->out, "-MOVED %u %s\r\n", slot, owner->text);
            return true;
        }
    }
    return false;
}

/* --- lists, and who waits for them --- */

static bool list_pop(struct cluster *cluster, struct slice key, struct buf *out) {
    struct entry *e = map_get(&cluster->values, key);
    size_t len;
    if (e == NULL || !e->is_list) return false;
    memcpy(&len, e->text.ptr, sizeof(len));
    buf_clear(out);
    buf_append(out, e->text.ptr + sizeof(len), len);
    e->text.len -= sizeof(len) + len;
    memmove(e->text.ptr, e->text.ptr + sizeof(len) + len, e->text.len);
    e->version = ++cluster->versions;
    if (e->text.len == 0) forget(cluster, key);
    return true;
}

static void flush(struct connection *c);
static void take(struct connection *c);

static void answer_pop(struct connection *c, struct slice key, const struct buf *item) {
    array(c, 2);
    bulk(c, key);
    bulk(c, buf_slice(item));
}

static void serve_waiting(struct cluster *cluster, struct slice key) {
    struct buf item = {0};
    for (unsigned i = 0; i < cluster->count; i++) {
        LIST_FOR(at, next, &cluster->shards[i]->connections) {
            struct connection *c = connection_at(at);
            if (c->closed || !c->blocked.len || !slice_eq(buf_slice(&c->blocked), key)) continue;
            if (!list_pop(cluster, key, &item)) break;
            answer_pop(c, key, &item);
            buf_clear(&c->blocked);
            flush(c);
        }
    }
    buf_deinit(&item);
}

void cluster_move(struct cluster *cluster, uint16_t slot, unsigned to) {
    cluster->owner[slot] = (uint8_t)to;
    for (unsigned i = 0; i < cluster->count; i++) {
        LIST_FOR(at, next, &cluster->shards[i]->connections) {
            struct connection *c = connection_at(at);
            if (!c->blocked.len || slots_of_key(buf_slice(&c->blocked)) != slot || i == to || c->closed)
                continue;
            buf_printf(&c->out, "-MOVED %u %s\r\n", slot, cluster->shards[to]->text);
            buf_clear(&c->blocked);
            flush(c);
        }
    }
}

/* --- messages --- */

static bool subscribed(const struct connection *c, char mark, struct slice channel) {
    struct buf key = {0};
    buf_append_char(&key, mark);
    buf_append_slice(&key, channel);
    bool is = map_get(&c->channels, buf_slice(&key)) != NULL;
    buf_deinit(&key);
    return is;
}

static void begin_message(struct connection *c, unsigned words, const char *kind) {
    buf_printf(&c->out, "%c%u\r\n", c->proto == 3 ? '>' : '*', words);
    bulk(c, slice_of(kind));
}

/* Patterns are beginnings with a star behind. */
static int64_t publish_to_patterns(struct connection *c, struct slice channel, struct slice text) {
    int64_t count = 0;
    size_t cursor = 0;
    struct slice name;
    void *value;
    while (map_next(&c->channels, &cursor, &name, &value)) {
        if (name.ptr[0] != 'p' || name.len < 2 || channel.len < name.len - 2) continue;
        if (memcmp(name.ptr + 1, channel.ptr, name.len - 2) != 0) continue;
        begin_message(c, 4, "pmessage");
        bulk(c, (struct slice){name.ptr + 1, name.len - 1});
        bulk(c, channel);
        bulk(c, text);
        count++;
    }
    return count;
}

static void publish(struct connection *from, struct slice channel, struct slice text, char mark) {
    int64_t count = 0;
    note_write(from->shard->cluster, text);
    LIST_FOR(at, next, &from->shard->connections) {
        struct connection *c = connection_at(at);
        if (c->closed) continue;
        if (subscribed(c, mark, channel)) {
            begin_message(c, 3, mark == 's' ? "smessage" : "message");
            bulk(c, channel);
            bulk(c, text);
            count++;
        }
        if (mark == 'c') count += publish_to_patterns(c, channel, text);
        if (c != from) flush(c);
    }
    number(from, count);
}

static void subscribe(struct connection *c, const struct slice *argv, int argc, char mark, bool joins) {
    for (int i = 1; i < argc; i++) {
        struct buf key = {0};
        buf_append_char(&key, mark);
        buf_append_slice(&key, argv[i]);
        if (joins)
            map_put(&c->channels, buf_slice(&key), c);
        else
            map_remove(&c->channels, buf_slice(&key));
        buf_deinit(&key);
        buf_printf(&c->out, "%c3\r\n", c->proto == 3 ? '>' : '*');
        bulk(c, argv[0]);
        bulk(c, argv[i]);
        number(c, (int64_t)c->channels.count);
    }
}

/* --- transactions --- */

static void unwatch(struct connection *c) {
    while (c->watched) {
        struct watched *next = c->watched->next;
        mem_free(c->watched);
        c->watched = next;
    }
}

static uint64_t version_of(const struct cluster *cluster, struct slice key) {
    const struct entry *e = map_get(&cluster->values, key);
    return e ? e->version : 0;
}

static void watch(struct connection *c, struct slice key) {
    struct watched *w = mem_alloc(sizeof(*w) + key.len);
    w->next = c->watched;
    w->version = version_of(c->shard->cluster, key);
    w->len = key.len;
    memcpy(w->key, key.ptr, key.len);
    c->watched = w;
}

static void run(struct connection *c, const struct slice *argv, int argc);

/* A slot that moved since its command was queued: EXEC as a whole is answered with MOVED, and nothing is
 * done. */
static bool queued_moved(struct connection *c) {
    struct resp_parser parser;
    struct resp_command command;
    size_t at = 0, used = 0;
    bool is = false;
    resp_parser_init(&parser);
    while (!is && at < c->queued.len &&
           resp_parse(&parser, &c->shard->arena, c->queued.ptr + at, c->queued.len - at, &used, &command) ==
               RESP_OK) {
        at += used;
        is = moved(c, command.argv, (int)command.argc);
    }
    resp_parser_deinit(&parser);
    return is;
}

static void exec(struct connection *c) {
    bool changed = false;
    for (struct watched *w = c->watched; w; w = w->next)
        changed |= version_of(c->shard->cluster, (struct slice){w->key, w->len}) != w->version;
    unwatch(c);
    c->in_multi = false;
    if (c->spoiled) {
        fail(c, "EXECABORT Transaction discarded because of previous errors.");
    } else if (changed) {
        buf_append_str(&c->out, c->proto == 3 ? "_\r\n" : "*-1\r\n");
    } else if (!queued_moved(c)) {
        struct resp_parser parser;
        struct resp_command command;
        size_t at = 0, used = 0, head = c->out.len, count = 0;
        struct buf replies = c->out, text = c->queued;
        c->queued = c->out = (struct buf){0};
        c->executing = true;
        resp_parser_init(&parser);
        while (at < text.len && resp_parse(&parser, &c->shard->arena, text.ptr + at, text.len - at, &used,
                                           &command) == RESP_OK) {
            at += used;
            count++;
            run(c, command.argv, (int)command.argc);
        }
        resp_parser_deinit(&parser);
        c->executing = false;
        buf_deinit(&text);
        must(replies.len == head);
        buf_printf(&replies, "*%zu\r\n", count);
        buf_append_slice(&replies, buf_slice(&c->out));
        buf_deinit(&c->out);
        c->out = replies;
    }
    buf_clear(&c->queued);
}

/* True: the command is part of a transaction. */
static bool enqueue(struct connection *c, const struct slice *argv, int argc) {
    if (!c->in_multi || slice_is(argv[0], "exec") || slice_is(argv[0], "discard")) return false;
    if (moved(c, argv, argc)) {
        c->spoiled = true;
        return true;
    }
    buf_printf(&c->queued, "*%d\r\n", argc);
    for (int i = 0; i < argc; i++) {
        buf_printf(&c->queued, "$%zu\r\n", argv[i].len);
        buf_append_slice(&c->queued, argv[i]);
        buf_append_str(&c->queued, "\r\n");
    }
    buf_append_str(&c->out, "+QUEUED\r\n");
    return true;
}

/* --- commands --- */

static void set(struct connection *c, struct slice key, struct slice value) {
    struct entry *e = entry_of(c->shard->cluster, key);
    note_write(c->shard->cluster, value);
    e->is_list = false;
    buf_clear(&e->text);
    buf_append_slice(&e->text, value);
}

static void get(struct connection *c, struct slice key) {
    const struct entry *e = map_get(&c->shard->cluster->values, key);
    if (e && !e->is_list)
        bulk(c, buf_slice(&e->text));
    else
        null(c);
}

static void incr(struct connection *c, struct slice key) {
    struct entry *e = entry_of(c->shard->cluster, key);
    int64_t n = 0;
    if (e->text.len && (e->is_list || !num_parse_int64(e->text.ptr, e->text.len, &n))) {
        fail(c, "ERR value is not an integer or out of range");
        return;
    }
    buf_clear(&e->text);
    buf_printf(&e->text, "%lld", (long long)(n + 1));
    number(c, n + 1);
}

static void push(struct connection *c, const struct slice *argv, int argc) {
    struct entry *e = entry_of(c->shard->cluster, argv[1]);
    if (!e->is_list) buf_clear(&e->text);
    e->is_list = true;
    for (int i = 2; i < argc; i++) {
        note_write(c->shard->cluster, argv[i]);
        buf_append(&e->text, &argv[i].len, sizeof(argv[i].len));
        buf_append_slice(&e->text, argv[i]);
    }
    number(c, argc - 2);
    serve_waiting(c->shard->cluster, argv[1]);
}

static void pop(struct connection *c, const struct slice *argv, int argc) {
    struct buf item = {0};
    if (list_pop(c->shard->cluster, argv[1], &item))
        answer_pop(c, argv[1], &item);
    else if (c->executing)
        null(c);
    else
        buf_append_slice(&c->blocked, argv[1].len ? argv[1] : SLICE("?"));
    buf_deinit(&item);
}

/* All keys in one go, or none and a cursor to come back with. */
static void scan(struct connection *c, const struct slice *argv, bool is_keys) {
    struct cluster *cluster = c->shard->cluster;
    size_t cursor = 0, count = 0, from = 0, stop = SIZE_MAX;
    struct slice key;
    void *value;
    struct buf keys = {0};
    if (!is_keys) {
        uint64_t given = 0;
        if (!num_parse_uint64(argv[1].ptr, argv[1].len, &given)) {
            fail(c, "ERR invalid cursor");
            return;
        }
        from = (size_t)given;
        stop = from + 100;
    }
    while (map_next(&cluster->values, &cursor, &key, &value)) {
        if (cluster->owner[slots_of_key(key)] != c->shard->index) continue;
        /* a place that stays while other keys come and go: the slot */
        size_t place = slots_of_key(key);
        if (place / 16 < from || place / 16 >= stop) continue;
        buf_printf(&keys, "$%zu\r\n", key.len);
        buf_append_slice(&keys, key);
        buf_append_str(&keys, "\r\n");
        count++;
    }
    if (!is_keys) {
        char text[NUM_INT64_CHARS_MAX];
        array(c, 2);
        bulk(c, (struct slice){text, num_format_uint64(text, stop * 16 >= SLOTS_COUNT ? 0 : stop)});
    }
    array(c, count);
    buf_append_slice(&c->out, buf_slice(&keys));
    buf_deinit(&keys);
}

static void dbsize(struct connection *c) {
    const struct cluster *cluster = c->shard->cluster;
    size_t cursor = 0;
    int64_t count = 0;
    struct slice key;
    void *value;
    while (map_next(&cluster->values, &cursor, &key, &value))
        count += cluster->owner[slots_of_key(key)] == c->shard->index;
    number(c, count);
}

static void unblock(struct connection *c, struct slice id) {
    int64_t wanted = 0, count = 0;
    num_parse_int64(id.ptr, id.len, &wanted);
    LIST_FOR(at, next, &c->shard->connections) {
        struct connection *other = connection_at(at);
        if (other->id != wanted || !other->blocked.len || other->closed) continue;
        buf_append_str(&other->out, other->proto == 3 ? "_\r\n" : "*-1\r\n");
        buf_clear(&other->blocked);
        flush(other);
        count++;
    }
    number(c, count);
}

static void run_keys(struct connection *c, const struct slice *argv, int argc) {
    struct cluster *cluster = c->shard->cluster;
    int64_t count = 0;
    bool deletes = slice_is(argv[0], "del") || slice_is(argv[0], "unlink");
    for (int i = 1; i < argc; i++)
        count += deletes ? forget(cluster, argv[i]) : map_get(&cluster->values, argv[i]) != NULL;
    number(c, count);
}

static void hello(struct connection *c, const struct slice *argv, int argc) {
    if (argc > 1) c->proto = slice_is(argv[1], "3") ? 3 : 2;
    buf_append_str(&c->out, c->proto == 3 ? "%1\r\n$5\r\nproto\r\n:3\r\n" : "*2\r\n$5\r\nproto\r\n:2\r\n");
}

/* One user may do everything, the other all that matters here: it is judged all the same. */
static void list_users(struct connection *c) {
    static const char *const users[] = {"user default on nopass ~* &* +@all",
                                        "user shop on nopass ~* &* +@all -debug"};
    array(c, 2);
    for (int i = 0; i < 2; i++)
        buf_printf(&c->out, "$%zu\r\n%s\r\n", strlen(users[i]), users[i]);
}

/* True: the command is about the connection, or about all data. */
static bool run_general(struct connection *c, const struct slice *argv, int argc) {
    struct slice name = argv[0];
    if (slice_is(name, "ping"))
        buf_append_str(&c->out, "+PONG\r\n");
    else if (slice_is(name, "hello"))
        hello(c, argv, argc);
    else if (slice_is(name, "client") && argc > 1 && slice_is(argv[1], "id"))
        number(c, c->id);
    else if (slice_is(name, "client") && argc > 2 && slice_is(argv[1], "unblock"))
        unblock(c, argv[2]);
    else if (slice_is(name, "acl") && argc == 2 && slice_is(argv[1], "list"))
        list_users(c);
    else if (slice_is(name, "dbsize"))
        dbsize(c);
    else if (slice_is(name, "keys") || (slice_is(name, "scan") && argc > 1))
        scan(c, argv, slice_is(name, "keys"));
    else if (slice_is(name, "flushall") || slice_is(name, "flushdb")) {
        forget_all(c->shard->cluster, c->shard);
        ok(c);
    } else if (slice_is(name, "multi")) {
        c->in_multi = true;
        c->spoiled = false;
        ok(c);
    } else if (slice_is(name, "exec"))
        exec(c);
    else if (slice_is(name, "discard") || slice_is(name, "unwatch")) {
        c->in_multi = false;
        unwatch(c);
        buf_clear(&c->queued);
        ok(c);
    } else if (slice_is(name, "asking")) {
        c->asking = true;
        ok(c);
    } else if (slice_is(name, "subscribe") || slice_is(name, "unsubscribe"))
        subscribe(c, argv, argc, 'c', name.len == 9);
    else if (slice_is(name, "psubscribe") || slice_is(name, "punsubscribe"))
        subscribe(c, argv, argc, 'p', name.len == 10);
    else if (slice_is(name, "ssubscribe") || slice_is(name, "sunsubscribe"))
        subscribe(c, argv, argc, 's', name.len == 10);
    else if (slice_is(name, "publish") && argc == 3)
        publish(c, argv[1], argv[2], 'c');
    else if (slice_is(name, "spublish") && argc == 3)
        publish(c, argv[1], argv[2], 's');
    else
        return false;
    return true;
}

static void run(struct connection *c, const struct slice *argv, int argc) {
    struct slice name = argv[0];
    if (run_general(c, argv, argc) || moved(c, argv, argc)) return;
    if (slice_is(name, "get") && argc == 2)
        get(c, argv[1]);
    else if (slice_is(name, "set") && argc >= 3) {
        set(c, argv[1], argv[2]);
        ok(c);
    } else if (slice_is(name, "incr") && argc == 2)
        incr(c, argv[1]);
    else if (slice_is(name, "mget")) {
        array(c, (size_t)argc - 1);
        for (int i = 1; i < argc; i++)
            get(c, argv[i]);
    } else if (slice_is(name, "mset")) {
        for (int i = 1; i + 1 < argc; i += 2)
            set(c, argv[i], argv[i + 1]);
        ok(c);
    } else if (slice_is(name, "del") || slice_is(name, "unlink") || slice_is(name, "exists") ||
               slice_is(name, "touch"))
        run_keys(c, argv, argc);
    else if (slice_is(name, "rpush") && argc >= 3)
        push(c, argv, argc);
    else if (slice_is(name, "blpop") && argc >= 3)
        pop(c, argv, argc);
    else if (slice_is(name, "watch")) {
        for (int i = 1; i < argc; i++)
            watch(c, argv[i]);
        ok(c);
    } else
        ok(c);
}

/* --- connections --- */

static struct connection *connection_of(struct io_stream *s) {
    return LIST_OWNER(s, struct connection, stream);
}

static void close_connection(struct connection *c) {
    if (c->closed) return;
    c->closed = true;
    buf_clear(&c->blocked);
    io_stream_close(&c->stream);
}

static void flush(struct connection *c) {
    if (c->closed || c->sending.len || c->out.len == 0) return;
    struct buf empty = c->sending;
    c->sending = c->out;
    c->out = empty;
    struct iovec part = {c->sending.ptr, c->sending.len};
    io_stream_send(&c->stream, &part, 1);
}

/* Answers what lies in its input, as far as it goes. */
static void take_some(struct connection *c, unsigned count) {
    struct resp_command command;
    size_t used;
    while (c->in.len && count-- && !c->closed && c->blocked.len == 0) {
        enum resp_result result = resp_parse(&c->parser, &c->shard->arena, c->in.ptr + c->in_at,
                                             c->in.len - c->in_at, &used, &command);
        if (result == RESP_OK || result == RESP_MORE) c->in_at += used;
        if (result == RESP_ERR) {
            cluster_complain(c->shard->cluster, "the proxy sent a server: %s", c->parser.error);
            close_connection(c);
        }
        if (result != RESP_OK) break;
        c->shard->cluster->commands++;
        if (!enqueue(c, command.argv, (int)command.argc)) run(c, command.argv, (int)command.argc);
    }
    if (c->in_at == c->in.len) c->in_at = c->in.len = 0;
    flush(c);
}

/* Even a mute shard answers the two offers that open a shared connection. */
static void take(struct connection *c) {
    static const char next[] = "\r\n*4\r\n$6\r\nCLIENT\r\n$4\r\nCAPA\r\n$9\r\ntorc-halt";
    const char *second = c->in.len ? memmem(c->in.ptr, c->in.len, "\r\n*", 3) : NULL;
    size_t left = second ? c->in.len - (size_t)(second - c->in.ptr) : 0, len = sizeof(next) - 1;
    if (c->shard->mute && c->in_at == 0 && left >= len && memcmp(second, next, len) == 0) take_some(c, 2);
    if (!c->shard->mute && c->in.len) take_some(c, UINT32_MAX);
}

static void on_recv(struct io_stream *s, struct io_buf buf) {
    struct connection *c = connection_of(s);
    buf_append(&c->in, buf.bytes, buf.len);
    io_buf_return(s->io, buf);
    take(c);
}

static void on_eof(struct io_stream *s, int error) {
    close_connection(connection_of(s));
}

static void on_sent(struct io_stream *s, size_t bytes, int error) {
    struct connection *c = connection_of(s);
    buf_clear(&c->sending);
    if (error)
        close_connection(c);
    else
        flush(c);
    if (!c->closed && c->blocked.len == 0) take(c);
}

static void on_closed(struct io_stream *s) {
    struct connection *c = connection_of(s);
    list_remove(&c->link);
    unwatch(c);
    map_deinit(&c->channels);
    resp_parser_deinit(&c->parser);
    buf_deinit(&c->in);
    buf_deinit(&c->out);
    buf_deinit(&c->sending);
    buf_deinit(&c->queued);
    buf_deinit(&c->blocked);
    mem_free_sized(c, sizeof(*c));
}

static const struct io_stream_ops connection_ops = {
    .on_recv = on_recv, .on_eof = on_eof, .on_sent = on_sent, .on_closed = on_closed};

static void on_accept(struct io_listener *l, int socket) {
    struct shard *s = LIST_OWNER(l, struct shard, listener);
    struct connection *c = mem_zalloc(sizeof(*c));
    c->shard = s;
    c->proto = 2;
    c->id = (int64_t)++s->accepted;
    map_init(&c->channels, 1);
    resp_parser_init(&c->parser);
    list_append(&s->connections, &c->link);
    io_stream_open(s->io, &c->stream, &connection_ops, socket, false);
}

static struct connection *connection_number(struct shard *s, unsigned which) {
    unsigned count = 0;
    LIST_FOR(at, next, &s->connections) count += !connection_at(at)->closed;
    if (count == 0) return NULL;
    which %= count;
    LIST_FOR(at, next, &s->connections) {
        if (!connection_at(at)->closed && which-- == 0) return connection_at(at);
    }
    return NULL;
}

/* --- shards --- */

static void shard_turn(void *shard) {
    struct shard *s = shard;
    io_turn(s->io, -1);
    /* who was served by somebody else's push goes on with what lies in its input */
    LIST_FOR(at, next, &s->connections) {
        struct connection *c = connection_at(at);
        if (!c->closed && c->blocked.len == 0 && c->in.len) take(c);
    }
    resp_arena_reset(&s->arena);
}

/* Something was done to the loop from outside: it takes a turn. */
static void nudge(struct shard *s) {
    sim_stop(s->io, false);
}

static void open_listener(struct shard *s) {
    int failed = io_listen(s->io, &s->listener, &(struct io_listen_options){.addr = s->addr}, on_accept);
    must(failed == 0);
    s->listening = true;
}

static void on_listener_closed(struct io_listener *l) {
    struct shard *s = LIST_OWNER(l, struct shard, listener);
    s->listening = false;
    if (s->wanted) open_listener(s);
}

void shard_restart(struct shard *s) {
    if (s->wanted) return;
    s->wanted = true;
    if (!s->listening) open_listener(s);
    nudge(s);
}

void shard_kill(struct shard *s, bool silently) {
    if (s->wanted && s->listening) io_listener_close(&s->listener, on_listener_closed);
    s->wanted = false;
    LIST_FOR(at, next, &s->connections) {
        struct connection *c = connection_at(at);
        if (silently && !c->closed) sim_cut(&c->stream);
        close_connection(c);
    }
    nudge(s);
}

void shard_answer(struct shard *s, unsigned count) {
    LIST_FOR(at, next, &s->connections) take_some(connection_at(at), count);
    resp_arena_reset(&s->arena);
    nudge(s);
}

void shard_say(struct shard *s, unsigned which, const void *bytes, size_t len) {
    struct connection *c = connection_number(s, which);
    if (c == NULL) return;
    buf_append(&c->out, bytes, len);
    flush(c);
    nudge(s);
}

void shard_listen(struct shard *s, bool listens) {
    LIST_FOR(at, next, &s->connections) {
        struct connection *c = connection_at(at);
        if (c->closed) continue;
        if (listens)
            io_stream_recv_resume(&c->stream);
        else
            io_stream_recv_pause(&c->stream);
    }
    nudge(s);
}

void shard_hang_up(struct shard *s, unsigned which) {
    struct connection *c = connection_number(s, which);
    if (c) close_connection(c);
    nudge(s);
}

static struct shard *shard_create(struct cluster *cluster, unsigned index) {
    struct shard *s = mem_zalloc(sizeof(*s));
    struct io_config config = {.engine = IO_ENGINE_SIM, .world = cluster->sim, .recv_buf_bytes = 16384};
    char error[160];
    s->cluster = cluster;
    s->index = index;
    list_init(&s->connections);
    resp_arena_init(&s->arena);
    snprintf(s->text, sizeof(s->text), "127.0.0.1:%u", SHARD_FIRST_PORT + index);
    must(io_addr_parse(&s->addr, "127.0.0.1", (uint16_t)(SHARD_FIRST_PORT + index)));
    s->io = io_create(&config, error);
    must(s->io != NULL);
    sim_set_turn(s->io, shard_turn, s);
    shard_restart(s);
    return s;
}

struct cluster *cluster_create(struct sim_world *sim, unsigned shards) {
    struct cluster *cluster = mem_zalloc(sizeof(*cluster));
    must(shards <= SHARDS_MAX);
    cluster->sim = sim;
    map_init(&cluster->values, 1);
    map_init(&cluster->executed, 2);
    for (; cluster->count < shards; cluster->count++)
        cluster->shards[cluster->count] = shard_create(cluster, cluster->count);
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        cluster->owner[slot] = (uint8_t)(slot * shards / SLOTS_COUNT);
    return cluster;
}

void cluster_close(struct cluster *cluster) {
    for (unsigned i = 0; i < cluster->count; i++)
        shard_kill(cluster->shards[i], false);
}

void cluster_destroy(struct cluster **cluster_pointer) {
    struct cluster *cluster = *cluster_pointer;
    for (unsigned i = 0; i < cluster->count; i++) {
        struct shard *s = cluster->shards[i];
        must(list_empty(&s->connections));
        resp_arena_deinit(&s->arena);
        io_destroy(&s->io);
        mem_free_sized(s, sizeof(*s));
    }
    forget_all(cluster, NULL);
    map_deinit(&cluster->values);
    map_deinit(&cluster->executed);
    mem_free_sized(cluster, sizeof(*cluster));
    *cluster_pointer = NULL;
}
