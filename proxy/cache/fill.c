/* A server invalidates an expired key only when it removes it, which can be much later. So each fill also
 * asks for the TTLs, and counts them from the time of sending, which errs on the early side. They are asked
 * before the read: whatever expires in between then has a TTL that has already passed. Only the fields of
 * HGETALL and HKEYS are asked afterwards, and there a missing field means the same. */
#include "proxy/cache/fill.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "proxy/clients/deferred.h"
#include "proxy/ordering/redirect.h"

#define TTL_MISSING (-2)
#define TTL_MAX_MS  86400000 /* longer than any hot-key-max-age */
#define HPTTL_WORDS 4        /* before the fields */

enum read_kind { READ_KIND_NONE, READ_KIND_KEY, READ_KIND_NAMED_FIELDS, READ_KIND_ALL_FIELDS };

struct cache_fill {
    struct cache_read read;
    struct slice *words; /* owned; read.argv */
    struct buf id;       /* of its entry; empty: it has none */
    struct buf reply;
    struct request *first, *last; /* waiters, linked by `behind` */
    uint64_t serial;
    int64_t asked_us, expires_us;
    unsigned unanswered;
    bool was_redirected; /* its requests may have run on different servers, or in another order */
};

static enum read_kind kind_of(const struct command_spec *spec) {
    switch (spec->id) {
    case CMD_GET:
    case CMD_MGET:
    case CMD_GETRANGE:
    case CMD_STRLEN:
    case CMD_GETBIT:
    case CMD_BITCOUNT:
    case CMD_LINDEX:
    case CMD_LLEN:
    case CMD_LRANGE:
    case CMD_SCARD:
    case CMD_SISMEMBER:
    case CMD_SMISMEMBER:
    case CMD_SMEMBERS:
    case CMD_ZCARD:
    case CMD_ZCOUNT:
    case CMD_ZSCORE:
    case CMD_ZMSCORE:
    case CMD_ZRANK:
    case CMD_ZREVRANK:
    case CMD_ZRANGE:
    case CMD_ZREVRANGE:
    case CMD_ZRANGEBYSCORE:
    case CMD_ZREVRANGEBYSCORE: return READ_KIND_KEY;
    case CMD_HGET:
    case CMD_HMGET:
    case CMD_HEXISTS:
    case CMD_HSTRLEN: return READ_KIND_NAMED_FIELDS;
    case CMD_HGETALL:
    case CMD_HKEYS: return READ_KIND_ALL_FIELDS;
    default: return READ_KIND_NONE;
    }
}

bool cache_fill_supports(const struct command_spec *spec, int argc) {
    return kind_of(spec) != READ_KIND_NONE && (spec->id != CMD_MGET || argc == 2);
}

int cache_fill_extra_commands(const struct command_spec *spec) {
    return kind_of(spec) == READ_KIND_KEY ? 1 : 2;
}

void cache_fill_join(struct cache_fill *fill, struct request *waiter) {
    waiter->behind = NULL;
    *(fill->last ? &fill->last->behind : &fill->first) = waiter;
    fill->last = waiter;
}

/* --- the end of a fill --- */

static struct cache_fill *create(const struct cache_read *read);
static void ask_for_read(struct cache_fill *fill);

static bool has_failed(const struct cache_fill *fill) {
    return fill->reply.ptr[0] == '-';
}

static void update_entry(const struct cache_fill *fill) {
    struct cache_store *store = fill->read.store;
    struct cache_entry *e = fill->id.len ? cache_store_find(store, buf_slice(&fill->id)) : NULL;
    if (e == NULL || e->fill != fill) return;
    e->fill = NULL;
    e->expires_us = fill->expires_us;
    if (has_failed(fill) || fill->was_redirected)
        cache_store_drop(store, e);
    else if (cache_store_accepts(store, fill->reply.len))
        cache_store_keep(store, e, buf_slice(&fill->reply));
    else
        e->is_too_large = true;
}

/* A waiter that joined after the key may have expired needs a newer reply. */
static bool came_too_late(const struct cache_fill *fill, const struct request *waiter) {
    return waiter->client && waiter->serial > fill->serial && waiter->sent_us >= fill->expires_us &&
           !has_failed(fill) && !fill->read.clients->thread->closing;
}

static void finish(struct cache_fill *fill) {
    struct cache_fill *again = NULL;
    update_entry(fill);
    for (struct request *waiter = fill->first, *next; waiter; waiter = next) {
        next = waiter->behind;
        if (came_too_late(fill, waiter)) {
            if (again == NULL) again = create(&fill->read);
            cache_fill_join(again, waiter);
            continue;
        }
        if (waiter->client) buf_append_slice(&waiter->reply, buf_slice(&fill->reply));
        deferred_finish(fill->read.clients->thread, waiter);
    }
    if (again) ask_for_read(again);
    buf_deinit(&fill->id);
    buf_deinit(&fill->reply);
    mem_free(fill->words);
    mem_free_sized(fill, sizeof(*fill));
}

static void count_answer(struct cache_fill *fill, const struct request *r) {
    must(fill->unanswered > 0);
    fill->was_redirected |= r->redirects > 0;
    if (--fill->unanswered == 0) finish(fill);
}

/* --- requests --- */

static void ask(struct cache_fill *fill, unsigned command, const struct slice *words, int count,
                void (*done)(struct request *r)) {
    const struct cache_read *read = &fill->read;
    fill->unanswered++;
    redirect_send_in(read->clients, request_new(read->clients->thread, command_by_id(command), done, fill),
                     read->db, read->proto, read->conns_id, words, count);
}

/* Lowers expires_us to each TTL in the reply. */
static void take_ttls(struct cache_fill *fill, struct slice reply, bool must_exist) {
    const char *at = reply.ptr, *end = reply.ptr + reply.len;
    struct resp_token token;
    if (resp_is_error(reply, ERROR_UNKNOWN_HPTTL)) return; /* its fields have no TTLs */
    while (resp_token_next(&at, end, &token)) {
        if (token.type == '*' && !token.null) continue;
        bool is_unknown = token.type != ':' || (must_exist && token.count == TTL_MISSING);
        int64_t ttl_ms = is_unknown ? 0 : token.count;
        if (ttl_ms >= 0 && ttl_ms < TTL_MAX_MS && fill->asked_us + ttl_ms * 1000 < fill->expires_us)
            fill->expires_us = fill->asked_us + ttl_ms * 1000;
    }
}

static void on_ttls_before(struct request *r) {
    take_ttls(r->owner, buf_slice(&r->reply), false);
    count_answer(r->owner, r);
}

static void on_ttls_after(struct request *r) {
    take_ttls(r->owner, buf_slice(&r->reply), true);
    count_answer(r->owner, r);
}

static void ask_for_field_ttls(struct cache_fill *fill, const struct slice *fields, size_t count,
                               void (*done)(struct request *r)) {
    char digits[NUM_INT64_CHARS_MAX];
    struct slice *words = mem_alloc((HPTTL_WORDS + count) * sizeof(*words));
    words[0] = SLICE("HPTTL");
    words[1] = fill->words[1];
    words[2] = SLICE("FIELDS");
    words[3] = (struct slice){digits, num_format_uint64(digits, count)};
    memcpy(words + HPTTL_WORDS, fields, count * sizeof(*words));
    ask(fill, CMD_HPTTL, words, (int)(HPTTL_WORDS + count), done);
    mem_free(words);
}

static void ask_for_ttls_of_reply(struct cache_fill *fill) {
    const char *at = fill->reply.ptr, *end = at + fill->reply.len;
    struct resp_token head, token;
    size_t count = 0, step = fill->read.spec->id == CMD_HGETALL ? 2 : 1;
    if (!resp_token_next(&at, end, &head) || head.count <= 0) return;
    struct slice *fields = mem_alloc((size_t)head.count * sizeof(*fields));
    for (size_t i = 0; i < (size_t)head.count && resp_token_next(&at, end, &token); i++)
        if (i % step == 0) fields[count++] = token.text;
    ask_for_field_ttls(fill, fields, count, on_ttls_after);
    mem_free(fields);
}

static void on_read(struct request *r) {
    struct cache_fill *fill = r->owner;
    fill->reply = r->reply;
    r->reply = (struct buf){0};
    if (kind_of(fill->read.spec) == READ_KIND_ALL_FIELDS && fill->id.len && !has_failed(fill)) {
        if (cache_store_accepts(fill->read.store, fill->reply.len) && !fill->read.clients->thread->closing)
            ask_for_ttls_of_reply(fill);
        else
            fill->expires_us = fill->asked_us;
    }
    count_answer(fill, r);
}

static void ask_for_read(struct cache_fill *fill) {
    ask(fill, fill->read.spec->id, fill->words, fill->read.argc, on_read);
}

static struct cache_fill *create(const struct cache_read *read) {
    struct thread *t = read->clients->thread;
    struct cache_fill *fill = mem_zalloc(sizeof(*fill));
    fill->read = *read;
    fill->read.argv = fill->words = slices_copy(read->argv, read->argc);
    fill->serial = ++t->requests_made;
    fill->asked_us = io_now_us(t->io);
    fill->expires_us = INT64_MAX;
    t->stats.cache_fills++;
    return fill;
}

void cache_fill_start(const struct cache_read *read, struct cache_entry *e, struct request *waiter) {
    struct cache_fill *fill = create(read);
    buf_append_slice(&fill->id, buf_slice(&e->id));
    e->fill = fill;
    e->serial = fill->serial;
    e->asked_us = fill->asked_us;
    e->expires_us = fill->expires_us;
    cache_fill_join(fill, waiter);
    ask(fill, CMD_PTTL, (struct slice[]){SLICE("PTTL"), fill->words[1]}, 2, on_ttls_before);
    if (kind_of(read->spec) == READ_KIND_NAMED_FIELDS)
        ask_for_field_ttls(fill, fill->words + 2, (size_t)read->argc - 2, on_ttls_before);
    ask_for_read(fill);
}
