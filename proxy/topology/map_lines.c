/* A CONFIG value is split into lines by its addresses, the only words that contain a colon or start with
 * '@':
 *
 *      one a:1 0-99 two b:2 three c:3 100-199
 *      └───┬──────┘ └─┬───┘ └────┬──────────┘   a third word belongs to the line unless an address follows it
 *
 * Options are applied in the order that a file requires. An option that is not being set keeps its lines,
 * which are printed from the current map. */
#include "proxy/topology/map_lines.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "proxy/hashing/ring.h"

#define WORDS_MAX          (3 * (size_t)TOPOLOGY_SHARDS_MAX * (TOPOLOGY_REPLICAS_MAX + 1))
#define REPLICA_WEIGHT_MAX 1000

/* --- one line --- */

static bool take_weight(const struct slice *words, int count, int64_t max, int64_t *weight,
                        struct conf_error *err) {
    *weight = 1;
    if (count < 3) return true;
    if (num_parse_int64(words[2].ptr, words[2].len, weight) && *weight >= 0 && *weight <= max) return true;
    return conf_fail(err, "'%.*s' is not a weight from 0 to %lld", (int)words[2].len, words[2].ptr,
                     (long long)max);
}

/* shard <name> <host:port> [slots] */
static bool take_shard(struct topology *t, const struct slice *words, int count, struct conf_error *err) {
    return topology_add_shard(t, words[0], words[1], count > 2 ? words[2] : SLICE(""), err);
}

/* pool <name> <host:port> [weight] */
static bool take_node(struct topology *t, const struct slice *words, int count, struct conf_error *err) {
    int64_t weight;
    return take_weight(words, count, RING_WEIGHT_MAX, &weight, err) &&
           topology_add_node(t, words[0], words[1], weight, err);
}

/* replica <shard> <host:port> [weight] */
static bool take_replica(struct topology *t, const struct slice *words, int count, struct conf_error *err) {
    int64_t weight;
    return take_weight(words, count, REPLICA_WEIGHT_MAX, &weight, err) &&
           topology_add_replica(t, words[0], words[1], weight, err);
}

/* pin <prefix*|db2> */
static bool take_pin(struct topology *t, const struct slice *words, int count, struct conf_error *err) {
    struct pin pin;
    struct buf why = {0};
    bool ok = (pin_parse(&pin, words[0], &why) && pins_add(&t->pins, &pin, &why)) ||
              conf_fail(err, "%s", buf_cstr(&why));
    buf_deinit(&why);
    return ok;
}

static bool is_pin(const char *name) {
    return strcmp(name, "pin") == 0;
}

static const struct {
    const char *name;
    bool (*take)(struct topology *t, const struct slice *words, int count, struct conf_error *err);
} lines[] = {{"shard", take_shard}, {"pool", take_node}, {"replica", take_replica}, {"pin", take_pin}};
enum { LINES = sizeof(lines) / sizeof(lines[0]) };

const char *map_lines_name(size_t i) {
    return i < LINES ? lines[i].name : NULL;
}

bool map_lines_known(struct slice name) {
    for (size_t i = 0; i < LINES; i++)
        if (slice_is(name, lines[i].name)) return true;
    return false;
}

bool map_lines_take(struct topology *t, const char *name, const struct slice *words, int count,
                    struct conf_error *err) {
    size_t i = 0;
    while (i < LINES && strcmp(lines[i].name, name) != 0)
        i++;
    if (i == LINES) return conf_fail(err, "there is no such option");
    if (is_pin(name) ? count != 1 : count < 2 || count > 3) return conf_fail(err, "wrong number of words");
    return lines[i].take(t, words, count, err);
}

/* --- printing --- */

static void print_slots(const struct topology *map, uint16_t shard, struct buf *out) {
    char before = ' ';
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) {
        unsigned first = slot;
        if (map->owner[slot] != shard) continue;
        while (slot + 1 < SLOTS_COUNT && map->owner[slot + 1] == shard)
            slot++;
        buf_printf(out, first == slot ? "%c%u" : "%c%u-%u", before, first, slot);
        before = ',';
    }
}

void map_lines_print(const struct topology *map, const char *name, const char *before, const char *after,
                     struct buf *out) {
    bool replicas = strcmp(name, "replica") == 0, nodes = strcmp(name, "pool") == 0;
    for (unsigned i = 0; is_pin(name) && i < map->pins.count; i++)
        buf_printf(out, "%s%s%s", before, map->pins.all[i].name, after);
    if (is_pin(name) || (!replicas && nodes != map->is_pool)) return;
    TOPOLOGY_FOR(i, map) {
        const struct topology_shard *s = &map->shards[i];
        for (unsigned k = 0; k < (replicas ? s->replica_count : 1); k++) {
            const struct topology_server *at = replicas ? &s->replica[k] : &s->primary;
            buf_printf(out, "%s%s %s", before, s->name, at->at);
            if (!replicas && !nodes)
                print_slots(map, i, out);
            else if (at->weight != 1)
                buf_printf(out, " %u", at->weight);
            buf_append_str(out, after);
        }
    }
}

/* --- CONFIG values --- */

static int split(struct slice value, struct slice *words, size_t max) {
    size_t count = 0;
    const char *at = value.ptr, *end = value.ptr + value.len;
    while (at < end) {
        const char *from = at;
        while (at < end && !strchr(" \t\r\n", *at))
            at++;
        if (at > from && count == max) return -1;
        if (at > from) words[count++] = (struct slice){from, (size_t)(at - from)};
        at += at < end;
    }
    return (int)count;
}

static bool is_address(struct slice word) {
    return word.ptr[0] == '@' || memchr(word.ptr, ':', word.len) != NULL;
}

static bool take_value(struct topology *t, const char *name, struct slice value, struct conf_error *err) {
    struct slice *words = mem_alloc(WORDS_MAX * sizeof(*words));
    int count = split(value, words, WORDS_MAX);
    bool ok = count >= 0 || conf_fail(err, "more words than a map can have");
    for (int i = 0; ok && i < count;) {
        int left = count - i, take = left < 3 ? left : 3;
        if (left > 3 && is_address(words[i + 3])) take = 2;
        if (is_pin(name)) take = 1;
        ok = take >= 2 || is_pin(name)
                 ? map_lines_take(t, name, words + i, take, err)
                 : conf_fail(err, "'%.*s' has no address", (int)words[i].len, words[i].ptr);
        i += take;
    }
    mem_free(words);
    return ok;
}

struct topology *map_lines_set(const struct topology *now, const struct slice *pairs, int count,
                               struct slice *about, struct conf_error *err) {
    struct topology *fresh = topology_create();
    bool ok = true;
    for (size_t i = 0; ok && i < LINES; i++) {
        struct buf kept = {0};
        const struct slice *given = NULL;
        for (int k = 0; k < count; k += 2)
            if (slice_is(pairs[k], lines[i].name)) given = &pairs[k + 1];
        *about = given ? slice_of(lines[i].name) : pairs[0];
        if (given == NULL) map_lines_print(now, lines[i].name, "", " ", &kept);
        ok = take_value(fresh, lines[i].name, given ? *given : buf_slice(&kept), err);
        buf_deinit(&kept);
    }
    if (ok && fresh->is_pool != now->is_pool && fresh->shard_count)
        ok = conf_fail(err, "switching between slots and a pool needs a restart");
    const struct topology *failed = fresh;
    if (!ok) topology_return(&failed);
    return ok ? fresh : NULL;
}
