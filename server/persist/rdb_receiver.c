/* See rdb_receiver.h.
 *
 * The window holds what arrived and was not read yet. A string needs to be there in one piece, so when
 * reading comes to its end (RDB_SHORT) nothing is tried again before as many bytes are there as it wants. */
#include "server/persist/rdb_receiver.h"
#include "common/base/buf.h"
#include "common/base/crc.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "server/keyspace/access.h"
#include "server/keyspace/database.h"
#include "server/persist/rdb_format.h"
#include "server/persist/rdb_records.h"
#include "server/persist/script_store.h"
#include "server/types/value.h"
#include <stdio.h>

#define WINDOW_FULL ((size_t)4 << 20)
#define STEP_BUDGET 64 /* keys or elements */

struct rdb_receiver {
    struct rdb_receiver_conf conf;
    struct shadow *shadow; /* owned */
    struct buf window;
    size_t read;     /* of the window */
    uint64_t wanted; /* bytes needed from there on */
    uint64_t crc;    /* of all before that */
    size_t summed;   /* of the window */
    struct rdb_rules rules;
    struct rdb_sink sink;
    struct rdb_records records;
    uint64_t keys, used_mem;
    int64_t rest_until_us;
    bool ended;
    struct stream_point point;
    char error[256];
};

/* --- what the records tell --- */

static bool sink_database(void *owner, uint64_t index, struct rdb_in *in) {
    struct rdb_receiver *a = owner;
    if (shadow_database(a->shadow, index > INT32_MAX ? -1 : (int64_t)index)) return true;
    return rdb_fail(in, "the data has a database %llu: `databases` is too low here",
                    (unsigned long long)index);
}

static bool sink_key(void *owner, const struct rdb_key *key, struct rdb_in *in) {
    struct rdb_receiver *a = owner;
    struct keyspace *ks = a->conf.keyspace;
    struct database *db = shadow_database(a->shadow, key->db_index);
    struct slice name = entry_key(key->entry);
    uint64_t hash = hash_slice(&ks->secret, name);
    if (database_find(db, name, hash).entry) {
        rdb_fail(in, "a key is there twice: '%.*s'", name.len < 64 ? (int)name.len : 64, name.ptr);
        value_free(key->entry);
        return false;
    }
    access_init_entry(ks, key->entry);
    access_set(ks, key->entry, key->idle_s, key->frequency);
    database_insert(db, hash, key->entry);
    a->keys++;
    return true;
}

static void sink_empty_key(void *owner, struct slice key) {
    const struct rdb_receiver *a = owner;
    log_notice(a->conf.log, "Loading RDB: skipping empty key: %.*s", key.len < 256 ? (int)key.len : 256,
               key.ptr);
}

static void sink_aux(void *owner, struct slice name, struct slice value) {
    struct rdb_receiver *a = owner;
    int64_t number = 0;
    bool is_number = num_parse_int64(value.ptr, value.len, &number);
    if (slice_is(name, "used-mem") && is_number && number > 0) a->used_mem = (uint64_t)number;
    stream_point_read(&a->point, name, value);
    script_store_read(a->conf.scripts, name, value);
}

static bool sink_function(void *owner, struct slice library, struct rdb_in *in) {
    struct rdb_receiver *a = owner;
    a->conf.function(a->conf.owner, library);
    return true;
}

/* --- life --- */

struct rdb_receiver *rdb_receiver_create(const struct rdb_receiver_conf *conf) {
    struct rdb_receiver *a = mem_zalloc(sizeof(*a));
    a->conf = *conf;
    a->shadow = shadow_create(conf->keyspace);
    shadow_database(a->shadow, 0); /* where records without a database go */
    a->wanted = 1;
    a->rules = rdb_rules_of(conf->keyspace);
    a->sink = (struct rdb_sink){.owner = a,
                                .database = sink_database,
                                .key = sink_key,
                                .empty_key = sink_empty_key,
                                .aux = sink_aux,
                                .function = sink_function};
    rdb_records_init(&a->records, &a->rules, &a->sink);
    return a;
}

void rdb_receiver_destroy(struct rdb_receiver **a) {
    rdb_records_deinit(&(*a)->records);
    if ((*a)->shadow) shadow_discard(&(*a)->shadow);
    buf_deinit(&(*a)->window);
    mem_free(*a);
    *a = NULL;
}

/* --- reading --- */

void rdb_receiver_add(struct rdb_receiver *a, const char *bytes, size_t len) {
    if (a->read && a->window.cap - a->window.len < len) {
        memmove(a->window.ptr, a->window.ptr + a->read, a->window.len - a->read);
        a->window.len -= a->read;
        a->summed -= a->read;
        a->read = 0;
    }
    buf_append(&a->window, bytes, len);
}

static size_t unread(const struct rdb_receiver *a) {
    return a->window.len - a->read;
}

bool rdb_receiver_is_full(const struct rdb_receiver *a) {
    return !a->ended && unread(a) >= WINDOW_FULL && unread(a) >= a->wanted;
}

/* The checksum covers all but itself, which are the last bytes that were read. */
static void sum(struct rdb_receiver *a, size_t end) {
    if (!a->conf.checksum || end <= a->summed) return;
    a->crc = crc64(a->crc, a->window.ptr + a->summed, end - a->summed);
    a->summed = end;
}

static enum rdb_receiver_state finish(struct rdb_receiver *a) {
    a->ended = true;
    uint64_t told = a->records.checksum;
    if (a->records.version < RDB_VERSION_CHECKSUM || told == 0 || !a->conf.checksum) return RDB_RECEIVER_DONE;
    sum(a, a->read - RDB_CHECKSUM_LEN);
    if (told == a->crc) return RDB_RECEIVER_DONE;
    snprintf(a->error, sizeof(a->error), "the checksum is wrong: expected %llx, got %llx",
             (unsigned long long)told, (unsigned long long)a->crc);
    return RDB_RECEIVER_FAILED;
}

enum rdb_receiver_state rdb_receiver_step(struct rdb_receiver *a, int64_t now_us) {
    if (a->ended) return a->error[0] ? RDB_RECEIVER_FAILED : RDB_RECEIVER_DONE;
    if (now_us < a->rest_until_us) return RDB_RECEIVER_MORE;
    if (unread(a) < a->wanted) return RDB_RECEIVER_STARVED;
    struct rdb_in in;
    rdb_in_init(&in, (struct slice){a->window.ptr + a->read, unread(a)}, RDB_ENDLESS);
    bool slowed = *a->conf.key_delay_us > 0;
    uint64_t keys = a->keys;
    enum rdb_status status = rdb_records_step(&a->records, &in, slowed ? 1 : STEP_BUDGET);
    a->read = (size_t)((const char *)in.at - a->window.ptr);
    a->wanted = 1;
    if (slowed && a->keys != keys) a->rest_until_us = now_us + *a->conf.key_delay_us;
    if (status == RDB_DONE) return finish(a);
    sum(a, a->read);
    if (status == RDB_AGAIN) return RDB_RECEIVER_MORE;
    if (status == RDB_SHORT) {
        a->wanted = in.wanted > unread(a) ? in.wanted : unread(a) + 1;
        return RDB_RECEIVER_STARVED;
    }
    struct slice key = rdb_records_key(&a->records);
    if (key.len)
        snprintf(a->error, sizeof(a->error), "key '%.*s': %s", key.len < 64 ? (int)key.len : 64, key.ptr,
                 in.error);
    else
        snprintf(a->error, sizeof(a->error), "%s", in.error);
    a->ended = true;
    return RDB_RECEIVER_FAILED;
}

/* --- asking --- */

const char *rdb_receiver_error(const struct rdb_receiver *a) {
    return a->error;
}

struct slice rdb_receiver_rest(const struct rdb_receiver *a) {
    return (struct slice){a->window.ptr + a->read, unread(a)};
}

struct shadow *rdb_receiver_take(struct rdb_receiver *a) {
    struct shadow *shadow = a->shadow;
    a->shadow = NULL;
    return shadow;
}

uint64_t rdb_receiver_keys(const struct rdb_receiver *a) {
    return a->keys;
}

uint64_t rdb_receiver_used_mem(const struct rdb_receiver *a) {
    return a->used_mem;
}

const struct stream_point *rdb_receiver_point(const struct rdb_receiver *a) {
    return &a->point;
}
