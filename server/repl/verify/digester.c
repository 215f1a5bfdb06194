/* The digest of a key covers its database, name, type, deadline and value. A small value arrives whole and a
 * large one element by element, and both ways must give the same result:
 *
 *      ordered:    chain = hash(element, seed: chain)      a string, a list's elements, a stream's entries
 *      unordered:  sum += hash(element)                    fields, members, a stream's head and groups
 *
 * Left out is what servers legitimately disagree on: access times, the times at which a stream's consumers
 * were last seen, idempotent ids (each server forgets them by its own clock), and the cached cardinality of a
 * HyperLogLog. */
#include "server/repl/verify/digester.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/ds/pack.h"
#include "server/types/hash/hash_deadlines.h"
#include "server/types/list/list.h"
#include "server/types/set/set.h"
#include "server/types/stream/stream_group.h"
#include "server/types/string/string.h"
#include "server/types/zset/zset.h"

#define HLL_CACHE_AT   8
#define HLL_HEADER_END 16

struct value_digest {
    uint64_t seed, chain, sum;
    bool has_bytes; /* a piece of a long string has arrived */
};

static uint64_t mix(uint64_t seed, struct slice bytes) {
    return XXH3_64bits_withSeed(bytes.ptr, bytes.len, seed);
}

#define MIX_NUMBERS(seed, ...)                                                                               \
    XXH3_64bits_withSeed((const uint64_t[]){__VA_ARGS__}, sizeof((const uint64_t[]){__VA_ARGS__}), seed)

/* --- elements --- */

static void add_field(void *arg, struct slice field, struct slice value, int64_t deadline_ms) {
    struct value_digest *v = arg;
    v->sum += MIX_NUMBERS(v->seed, mix(v->seed, field), mix(v->seed, value), (uint64_t)deadline_ms);
}

static void add_member(struct value_digest *v, struct slice member) {
    v->sum += mix(v->seed, member);
}

static void add_scored(void *arg, struct slice member, double score) {
    struct value_digest *v = arg;
    uint64_t bits = 0; /* a small sorted set may store -0 as 0 */
    if (score != 0) memcpy(&bits, &score, sizeof(bits));
    v->sum += MIX_NUMBERS(v->seed, mix(v->seed, member), bits);
}

static bool add_in_order(void *arg, struct slice element) {
    struct value_digest *v = arg;
    v->chain = MIX_NUMBERS(v->seed, v->chain, mix(v->seed, element));
    return true;
}

/* --- streams --- */

static void add_node(struct value_digest *v, const struct value_element *element) {
    struct stream_node node;
    struct stream_entry entry;
    stream_node_open(&node, element->name.ptr, element->id);
    for (bool more = stream_node_first(&node, &entry); more; more = stream_node_next(&node, &entry)) {
        struct stream_pairs pairs;
        struct slice field, value;
        if (entry.flags & STREAM_ENTRY_DELETED) continue;
        v->chain = MIX_NUMBERS(v->seed, v->chain, entry.id.ms, entry.id.seq);
        for (stream_pairs_begin(&pairs, &node, &entry); stream_pairs_next(&pairs, &field, &value);) {
            add_in_order(v, field);
            add_in_order(v, value);
        }
    }
}

static void add_group(struct value_digest *v, const struct stream_group *g) {
    struct id_cursor at;
    struct name_cursor names;
    uint64_t pending = 0, consumers = 0;
    for (bool more = id_cursor_seek(&at, &g->pending, STREAM_ID_MIN); more; more = id_cursor_next(&at)) {
        const struct stream_nack *nack = at.value;
        uint64_t owner = nack->consumer ? mix(v->seed, stream_nack_owner(nack)) : 0;
        pending +=
            MIX_NUMBERS(v->seed, at.id.ms, at.id.seq, owner, nack->deliveries, (uint64_t)nack->delivered_ms);
    }
    name_cursor_begin(&names, &g->consumers);
    for (const struct stream_consumer *c; (c = name_cursor_next(&names)) != NULL;)
        consumers += mix(v->seed, stream_consumer_name(c));
    v->sum += MIX_NUMBERS(v->seed, mix(v->seed, stream_group_name(g)), g->last_id.ms, g->last_id.seq,
                          (uint64_t)g->entries_read, pending, consumers);
}

static void add_idmp_settings(struct value_digest *v, struct stream_idmp_settings s) {
    if (s.duration_s != STREAM_IDMP_DURATION_DEFAULT || s.size_max != STREAM_IDMP_SIZE_DEFAULT)
        v->sum += MIX_NUMBERS(v->seed, s.duration_s, s.size_max);
}

static void add_stream_part(struct value_digest *v, const struct value_element *element) {
    const struct stream_head *h = element->head;
    if (element->group)
        add_group(v, element->group);
    else if (h)
        v->sum += MIX_NUMBERS(v->seed, h->entries_added, h->last_id.ms, h->last_id.seq, h->max_deleted_id.ms,
                              h->max_deleted_id.seq);
    else if (element->idmp == NULL)
        add_node(v, element);
    else if (element->idmp->kind == STREAM_IDMP_BEGIN)
        add_idmp_settings(v, element->idmp->summary.settings);
}

/* --- strings --- */

/* Returns the bytes without the header of a HyperLogLog, of which it adds all but the cache. */
static struct slice add_string_start(struct value_digest *v, struct slice bytes) {
    static const char dense[HLL_CACHE_AT] = "HYLL", sparse[HLL_CACHE_AT] = "HYLL\1";
    if (bytes.len <= HLL_HEADER_END ||
        (memcmp(bytes.ptr, dense, HLL_CACHE_AT) != 0 && memcmp(bytes.ptr, sparse, HLL_CACHE_AT) != 0))
        return bytes;
    v->sum = mix(v->seed, (struct slice){bytes.ptr, HLL_CACHE_AT});
    return (struct slice){bytes.ptr + HLL_HEADER_END, bytes.len - HLL_HEADER_END};
}

static XXH3_state_t *string_state(struct digester *d) {
    return (XXH3_state_t *)(void *)(d->string_state + -(uintptr_t)d->string_state % _Alignof(XXH3_state_t));
}

static void add_string_piece(struct digester *d, struct value_digest *v, struct slice piece) {
    if (!v->has_bytes) piece = add_string_start(v, piece);
    v->has_bytes = true;
    XXH3_64bits_update(string_state(d), piece.ptr, piece.len);
}

/* --- the sink --- */

static void report(const struct digester *d, int db_index, struct slice name, unsigned type,
                   int64_t deadline_ms, const struct value_digest *v) {
    struct digested_key key = {db_index, name, digester_place(db_index, name), 0};
    key.digest = MIX_NUMBERS(d->seed, mix(d->seed, name), (uint64_t)db_index << 8 | type,
                             (uint64_t)deadline_ms, v->chain, v->sum);
    d->key(d->owner, &key);
}

static void add_members(struct value_digest *v, const struct entry *e) {
    struct set_walk walk;
    struct set_group g;
    for (set_walk_begin(&walk, e); set_walk_next(&walk, &g);)
        for (size_t i = 0; i < g.count; i++)
            add_member(v, g.member[i]);
}

static void on_entry(void *owner, int db_index, const struct entry *e) {
    const struct digester *d = owner;
    struct value_digest v = {.seed = d->seed};
    char scratch[STRING_VIEW_CHARS];
    switch (entry_type(e)) {
    case VALUE_STRING: v.chain = mix(v.seed, add_string_start(&v, string_view(e, scratch))); break;
    case VALUE_LIST: list_range(e, 0, SIZE_MAX, false, add_in_order, &v); break;
    case VALUE_SET: add_members(&v, e); break;
    case VALUE_ZSET: zset_range(e, 0, SIZE_MAX, false, add_scored, &v); break;
    case VALUE_HASH: hash_each_deadline(e, add_field, &v); break;
    default: panic("a value of type %d is not walked in pieces", (int)entry_type(e));
    }
    report(d, db_index, entry_key(e), entry_type(e), entry_deadline(e), &v);
}

static void on_found(void *owner, struct walk_value *value, const struct entry *e) {
    struct value_digest *v = value->sink_data = mem_zalloc(sizeof(*v));
    v->seed = ((const struct digester *)owner)->seed;
}

static void on_begin(void *owner, struct walk_value *value) {
    struct digester *d = owner;
    if (value->type == VALUE_STRING) XXH3_64bits_reset_withSeed(string_state(d), d->seed);
}

static void on_element(void *owner, struct walk_value *value, const struct value_element *element) {
    struct value_digest *v = value->sink_data;
    switch (value->type) {
    case VALUE_STRING: add_string_piece(owner, v, element->name); break;
    case VALUE_LIST: pack_range(element->pack, 0, element->pack->count, false, add_in_order, v); break;
    case VALUE_SET: add_member(v, element->name); break;
    case VALUE_ZSET: add_scored(v, element->name, element->score); break;
    case VALUE_HASH: add_field(v, element->name, element->value, element->deadline_ms); break;
    case VALUE_STREAM: add_stream_part(v, element); break;
    default: panic("no digest for values of type %d", value->type);
    }
}

static void on_forget(void *owner, struct walk_value *value) {
    mem_free(value->sink_data);
    value->sink_data = NULL;
}

static void on_finish(void *owner, struct walk_value *value) {
    struct value_digest *v = value->sink_data;
    if (value->type == VALUE_STRING) v->chain = XXH3_64bits_digest(string_state(owner));
    report(owner, value->db_index, value->key, value->type, value->deadline_ms, v);
    on_forget(owner, value);
}

static void on_end(void *owner, const char *aborted) {
    struct digester *d = owner;
    d->walking = false;
    if (d->end) d->end(d->owner, aborted);
}

void digester_prepare(struct digester *d) {
    memset(d->string_state, 0, sizeof(d->string_state));
    d->sink = (struct walk_sink){.owner = d,
                                 .pieces = WALK_ALL,
                                 .entry = on_entry,
                                 .found = on_found,
                                 .begin = on_begin,
                                 .element = on_element,
                                 .finish = on_finish,
                                 .forget = on_forget,
                                 .end = on_end};
}

void digester_begin(struct digester *d, struct keyspace *ks) {
    digester_prepare(d);
    d->walking = walk_begin(ks, &d->sink);
    must(d->walking);
}

void digester_abort(struct digester *d, struct keyspace *ks, const char *reason) {
    if (d->walking) walk_abort(ks, reason);
}
