/* Incremental RDB loading from a connection (see rdb_receiver.h).
 *
 * The window buffers bytes that were received but not yet parsed. A string must be in the window in one
 * piece, so when the parser runs out of input (RDB_SHORT), it is not called again until as many bytes as it
 * asked for have arrived.
 *
 * Invariants: `read` never exceeds the window's length. With checksums on, `summed` equals `read` between
 * steps. The shadow is handed out only after a complete and valid file. */
#include "server/persist/snapshot/rdb_receiver.h"
#include "common/base/buf.h"
#include "common/base/crc.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "server/keyspace/access.h"
#include "server/keyspace/arrival.h"
#include "server/memory/budget/rules.h"
#include "server/rdb/rdb_format.h"
#include "server/rdb/rdb_version.h"
#include "server/search/schema/redis_format.h"
#include "server/value/rdb_records.h"
#include "server/value/value.h"
#include <stdio.h>
#include <sys/param.h>

#define WINDOW_FULL  ((size_t)4 << 20)
#define WINDOW_SHARE 32 /* in a small container, the window is this fraction of the server's memory */
#define STEP_BUDGET  64 /* keys or elements */

struct rdb_receiver {
    struct rdb_receiver_conf conf;
    struct shadow *shadow; /* owned */
    struct buf window;
    size_t read;     /* bytes of the window that were parsed */
    uint64_t wanted; /* bytes needed after `read` before parsing can continue */
    uint64_t crc;    /* checksum of all input before `summed` */
    size_t summed;   /* bytes of the window that `crc` covers */
    struct value_rules rules;
    struct rdb_sink sink;
    struct rdb_records records;
    uint64_t keys, used_mem;
    int64_t rest_until_us;
    struct io_timer rest;
    bool ended;
    struct stream_point point;
    enum rdb_cause cause;
    char error[256];
};

/* --- callbacks of the parser --- */

static bool sink_database(void *owner, uint64_t index, struct rdb_in *in) {
    struct rdb_receiver *r = owner;
    if (shadow_database(r->shadow, index > INT32_MAX ? -1 : (int64_t)index)) return true;
    return rdb_refuse(in, RDB_MISFIT, "the data has a database %llu: `databases` is too low here",
                      (unsigned long long)index);
}

static bool sink_key(void *owner, const struct rdb_key *key, struct rdb_in *in) {
    struct rdb_receiver *r = owner;
    struct keyspace *ks = r->conf.keyspace;
    struct database *db = shadow_database(r->shadow, key->db_index);
    struct slice name = entry_key(key->entry);
    uint64_t hash = hash_slice(&ks->secret, name);
    if (database_find(db, name, hash).entry) {
        name = log_user_data(r->conf.log, name);
        rdb_fail(in, "a key is there twice: '%.*s'", name.len < 64 ? (int)name.len : 64, name.ptr);
        value_free(key->entry);
        return false;
    }
    access_init_entry(ks, key->entry);
    access_set(ks, key->entry, key->idle_s, key->frequency);
    keyspace_arrive(db, hash, ENTRY_ABSENT, key->entry, ARRIVAL_LOADED);
    r->keys++;
    return true;
}

static void sink_empty_key(void *owner, struct slice key) {
    const struct rdb_receiver *r = owner;
    key = log_user_data(r->conf.log, key);
    log_notice(r->conf.log, "Loading RDB: skipping empty key: %.*s", key.len < 256 ? (int)key.len : 256,
               key.ptr);
}

static void sink_aux(void *owner, struct slice name, struct slice value) {
    struct rdb_receiver *r = owner;
    int64_t number = 0;
    bool is_number = num_parse_int64(value.ptr, value.len, &number);
    if (slice_is(name, "used-mem") && is_number && number > 0) r->used_mem = (uint64_t)number;
    stream_point_read(&r->point, name, value);
    shadow_add_state(r->shadow, state_of_aux(r->conf.keyspace, name), value);
}

static bool sink_function(void *owner, struct slice library, struct rdb_in *in) {
    struct rdb_receiver *r = owner;
    shadow_add_state(r->shadow, state_of_rdb_function(r->conf.keyspace), library);
    return true;
}

/* --- create and destroy --- */

static void rested(struct io_timer *timer) {
    /* The timer only wakes the loop. */
}

struct rdb_receiver *rdb_receiver_create(const struct rdb_receiver_conf *conf) {
    struct rdb_receiver *r = mem_zalloc(sizeof(*r));
    r->conf = *conf;
    r->shadow = shadow_create(conf->keyspace);
    shadow_database(r->shadow, 0); /* for keys that precede any SELECTDB opcode */
    r->wanted = 1;
    r->rules = keyspace_file_rules(conf->keyspace);
    r->sink = (struct rdb_sink){.owner = r,
                                .database = sink_database,
                                .key = sink_key,
                                .empty_key = sink_empty_key,
                                .aux = sink_aux,
                                .function = sink_function,
                                .translator = &search_redis_translator};
    io_timer_init(&r->rest, rested);
    rdb_records_init(&r->records, &r->rules, &r->sink);
    return r;
}

void rdb_receiver_destroy(struct rdb_receiver **r) {
    io_timer_cancel((*r)->conf.io, &(*r)->rest);
    rdb_records_deinit(&(*r)->records);
    if ((*r)->shadow) shadow_discard(&(*r)->shadow);
    buf_deinit(&(*r)->window);
    mem_free(*r);
    *r = NULL;
}

/* --- reading --- */

void rdb_receiver_add(struct rdb_receiver *r, const char *bytes, size_t len) {
    if (r->read && r->window.cap - r->window.len < len) {
        memmove(r->window.ptr, r->window.ptr + r->read, r->window.len - r->read);
        r->window.len -= r->read;
        r->summed -= r->read;
        r->read = 0;
    }
    buf_append(&r->window, bytes, len);
}

static size_t unread(const struct rdb_receiver *r) {
    return r->window.len - r->read;
}

bool rdb_receiver_is_full(const struct rdb_receiver *r) {
    size_t full = MIN(WINDOW_FULL, budget_machine_part(r->conf.keyspace->budget, WINDOW_SHARE));
    return !r->ended && unread(r) >= full && unread(r) >= r->wanted;
}

/* Extends the checksum up to offset `end` of the window. It covers the whole file except its own trailing
 * bytes. */
static void update_checksum(struct rdb_receiver *r, size_t end) {
    if (!r->conf.checksum || end <= r->summed) return;
    r->crc = crc64(r->crc, r->window.ptr + r->summed, end - r->summed);
    r->summed = end;
}

static enum rdb_receiver_state finish(struct rdb_receiver *r) {
    r->ended = true;
    if (r->records.newer_version) log_notice(r->conf.log, RDB_NEWER_NOTICE, r->records.newer_version);
    uint64_t expected = r->records.checksum;
    if (r->records.version < RDB_VERSION_CHECKSUM || expected == 0 || !r->conf.checksum)
        return RDB_RECEIVER_DONE;
    update_checksum(r, r->read - RDB_CHECKSUM_LEN);
    if (expected == r->crc) return RDB_RECEIVER_DONE;
    snprintf(r->error, sizeof(r->error), "the checksum is wrong: expected %llx, got %llx",
             (unsigned long long)expected, (unsigned long long)r->crc);
    return RDB_RECEIVER_FAILED;
}

bool rdb_receiver_rests(const struct rdb_receiver *r) {
    return io_now_us(r->conf.io) < r->rest_until_us;
}

enum rdb_receiver_state rdb_receiver_step(struct rdb_receiver *r) {
    if (r->ended) return r->error[0] ? RDB_RECEIVER_FAILED : RDB_RECEIVER_DONE;
    if (rdb_receiver_rests(r)) return RDB_RECEIVER_MORE;
    if (unread(r) < r->wanted) return RDB_RECEIVER_STARVED;
    struct rdb_in in;
    rdb_in_init(&in, (struct slice){r->window.ptr + r->read, unread(r)}, RDB_ENDLESS);
    bool slowed = *r->conf.key_delay_us > 0;
    uint64_t keys = r->keys;
    enum rdb_status status = rdb_records_step(&r->records, &in, slowed ? 1 : STEP_BUDGET);
    r->read = (size_t)((const char *)in.at - r->window.ptr);
    must(r->read <= r->window.len);
    r->wanted = 1;
    if (slowed && r->keys != keys) {
        r->rest_until_us = io_now_us(r->conf.io) + *r->conf.key_delay_us;
        io_timer_set(r->conf.io, &r->rest, r->rest_until_us);
    }
    if (status == RDB_DONE) return finish(r);
    update_checksum(r, r->read);
    if (status == RDB_AGAIN) return RDB_RECEIVER_MORE;
    if (status == RDB_SHORT) {
        r->wanted = in.wanted > unread(r) ? in.wanted : unread(r) + 1;
        return RDB_RECEIVER_STARVED;
    }
    struct slice key = log_user_data(r->conf.log, rdb_records_key(&r->records));
    if (key.len)
        snprintf(r->error, sizeof(r->error), "key '%.*s': %s", key.len < 64 ? (int)key.len : 64, key.ptr,
                 in.error);
    else
        snprintf(r->error, sizeof(r->error), "%s", in.error);
    r->cause = in.cause;
    r->ended = true;
    return RDB_RECEIVER_FAILED;
}

/* --- results --- */

const char *rdb_receiver_error(const struct rdb_receiver *r) {
    return r->error;
}

enum rdb_cause rdb_receiver_cause(const struct rdb_receiver *r) {
    return r->cause;
}

struct slice rdb_receiver_rest(const struct rdb_receiver *r) {
    return (struct slice){r->window.ptr + r->read, unread(r)};
}

struct shadow *rdb_receiver_take(struct rdb_receiver *r) {
    must(r->ended && !r->error[0] && r->shadow);
    struct shadow *shadow = r->shadow;
    r->shadow = NULL;
    return shadow;
}

uint64_t rdb_receiver_keys(const struct rdb_receiver *r) {
    return r->keys;
}

bool rdb_receiver_has_data(const struct rdb_receiver *r) {
    return r->keys || r->records.in_value;
}

uint64_t rdb_receiver_used_mem(const struct rdb_receiver *r) {
    return r->used_mem;
}

const struct stream_point *rdb_receiver_point(const struct rdb_receiver *r) {
    return &r->point;
}
