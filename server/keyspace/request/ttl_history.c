/* A key's hash selects a set of records, which has the most recently used first. */
#include "server/keyspace/request/ttl_history.h"
#include "common/base/mem.h"
#include "server/keyspace/database.h"
#include "server/keyspace/request/call.h"

#define SETS          8192
#define WAYS          16
#define STAMPS_PER_MS 100000

static uint64_t id_of(const struct call *call, struct slice key) {
    return (hash_slice(&call->keyspace->secret, key) + (uint64_t)call->db->number) & INT64_MAX;
}

static struct ttl_record *set_of(const struct ttl_history *h, uint64_t id) {
    return h->records + id % SETS * WAYS;
}

static struct ttl_record *find_or_oldest(const struct ttl_history *h, uint64_t id) {
    struct ttl_record *set = set_of(h, id), *record = set;
    while (record->id != id && record < set + WAYS - 1)
        record++;
    return record;
}

int64_t ttl_history_stamp(struct ttl_history *h, int64_t now_ms) {
    if (h->stamp < now_ms * STAMPS_PER_MS) h->stamp = now_ms * STAMPS_PER_MS;
    return ++h->stamp;
}

struct ttl_record *ttl_history_use(struct ttl_history *h, const struct call *call, struct slice key) {
    if (h->records == NULL) h->records = mem_zalloc(sizeof(*h->records) * SETS * WAYS);
    uint64_t id = id_of(call, key);
    struct ttl_record *set = set_of(h, id), *found = find_or_oldest(h, id);
    struct ttl_record record = found->id == id ? *found : (struct ttl_record){.id = id & INT64_MAX};
    memmove(set + 1, set, (size_t)(found - set) * sizeof(*set));
    *set = record;
    return set;
}

void ttl_history_note_expire(struct ttl_history *h, const struct call *call, struct slice key,
                             int64_t deadline_ms) {
    if (h->records == NULL) return;
    uint64_t id = id_of(call, key);
    struct ttl_record *record = find_or_oldest(h, id);
    if (record->id != id) return;
    record->is_permanent = false;
    record->stamp = ttl_history_stamp(h, call->now_ms);
    record->deadline_ms = deadline_ms;
}

void ttl_history_deinit(struct ttl_history *h) {
    mem_free(h->records);
    h->records = NULL;
}
