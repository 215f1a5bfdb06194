/* A map is a 32 KiB array of slot owners and a short array of shards. Finding a shard by name or address
 * is a linear search, unless the index has it. That happens when a map is built, a server is connected or a
 * redirect names one, but not for ordinary commands. */
#include "proxy/topology/topology.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/slots/slot_map.h"
#include <stdio.h>

/* --- lifecycle --- */

struct topology *topology_create(void) {
    struct topology *t = mem_zalloc(sizeof(*t));
    t->holders = 1;
    t->epoch = 1;
    memset(t->owner, 0xff, sizeof(t->owner));
    return t;
}

static void free_members(struct topology_shard *s) {
    mem_free(s->primary.at);
    for (unsigned i = 0; i < s->replica_count; i++)
        mem_free(s->replica[i].at);
}

static void free_shard(struct topology_shard *s) {
    mem_free(s->name);
    mem_free(s->group);
    free_members(s);
    *s = (struct topology_shard){0};
}

static struct topology_server copy_server(const struct topology_server *from) {
    struct topology_server copy = *from;
    copy.at = mem_strdup(from->at);
    return copy;
}

static void copy_members(struct topology_shard *to, const struct topology_shard *from) {
    to->primary = copy_server(&from->primary);
    to->replica_count = from->replica_count;
    to->epoch = from->epoch;
    to->has_acks = from->has_acks;
    memcpy(to->run, from->run, sizeof(to->run));
    for (unsigned i = 0; i < from->replica_count; i++)
        to->replica[i] = copy_server(&from->replica[i]);
}

struct topology *topology_copy(const struct topology *from) {
    struct topology *t = mem_alloc(sizeof(*t));
    *t = *from;
    t->holders = 1;
    colocation_copy(&t->colocation, &from->colocation);
    t->shards = mem_zalloc((from->shard_count + 1) * sizeof(*t->shards));
    TOPOLOGY_FOR(i, from) {
        const struct topology_shard *s = &from->shards[i];
        t->shards[i].name = mem_strdup(s->name);
        t->shards[i].group = s->group ? mem_strdup(s->group) : NULL;
        copy_members(&t->shards[i], s);
    }
    t->index = (struct map){0};
    if (from->index.count) topology_index(t);
    return t;
}

const struct topology *topology_hold(const struct topology *t) {
    unsigned holders = __atomic_add_fetch(&((struct topology *)(uintptr_t)t)->holders, 1, __ATOMIC_RELAXED);
    must(holders > 1);
    return t;
}

void topology_return(const struct topology **topology) {
    struct topology *t = (struct topology *)(uintptr_t)*topology;
    *topology = NULL;
    if (t == NULL || __atomic_sub_fetch(&t->holders, 1, __ATOMIC_ACQ_REL)) return;
    for (unsigned i = 0; i < t->shard_count; i++)
        free_shard(&t->shards[i]);
    mem_free(t->shards);
    map_deinit(&t->index);
    colocation_deinit(&t->colocation);
    mem_free_sized(t, sizeof(*t));
}

void topology_set_colocation(struct topology *t, const struct colocation *colocation) {
    static_assert(COLOCATION_SLOTS_MAX / 2 < UINT8_MAX, "a set's number fits");
    must(!colocation_is_on(&t->colocation));
    colocation_copy(&t->colocation, colocation);
    COLOCATION_FOR(set, colocation) {
        SLOT_LIST_FOR(slot, &set->slots) {
            t->set_of[*slot] = (uint8_t)(set - colocation->sets + 1);
        }
    }
}

/* --- queries --- */

void topology_index(struct topology *t) {
    map_deinit(&t->index);
    TOPOLOGY_FOR(i, t) {
        const struct topology_shard *s = &t->shards[i];
        void *entry = (void *)(i + (uintptr_t)1);
        map_put(&t->index, slice_of(s->name), entry);
        map_put(&t->index, slice_of(s->primary.at), entry);
        for (unsigned k = 0; k < s->replica_count; k++)
            map_put(&t->index, slice_of(s->replica[k].at), entry);
    }
}

/* The shard that the index names, or NULL. The map may have changed since, so the caller checks it. */
static const struct topology_shard *indexed(const struct topology *t, struct slice key) {
    uintptr_t number = (uintptr_t)map_get(&t->index, key) - 1;
    return topology_has_shard(t, number) ? &t->shards[number] : NULL;
}

uint16_t topology_shard_named(const struct topology *t, struct slice name) {
    const struct topology_shard *s = indexed(t, name);
    if (s && slice_eq(name, slice_of(s->name))) return (uint16_t)(s - t->shards);
    TOPOLOGY_FOR(i, t)
    if (slice_eq(name, slice_of(t->shards[i].name))) return i;
    return TOPOLOGY_NONE;
}

/* Returns the index of the replica at this address, or replica_count if there is none. */
static unsigned replica_at(const struct topology_shard *s, const char *at) {
    unsigned i = 0;
    while (i < s->replica_count && strcmp(s->replica[i].at, at) != 0)
        i++;
    return i;
}

static bool has_server(const struct topology_shard *s, const char *at) {
    return strcmp(s->primary.at, at) == 0 || replica_at(s, at) < s->replica_count;
}

uint16_t topology_shard_at(const struct topology *t, const char *at) {
    const struct topology_shard *s = indexed(t, slice_of(at));
    if (s && has_server(s, at)) return (uint16_t)(s - t->shards);
    TOPOLOGY_FOR(i, t)
    if (has_server(&t->shards[i], at)) return i;
    return TOPOLOGY_NONE;
}

unsigned topology_shards(const struct topology *t) {
    unsigned count = 0;
    TOPOLOGY_FOR(i, t) count++;
    return count;
}

unsigned topology_slots_of(const struct topology *t, uint16_t shard) {
    unsigned count = 0;
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        count += t->owner[slot] == shard;
    return count;
}

unsigned topology_slots_owned(const struct topology *t) {
    return SLOTS_COUNT - topology_slots_of(t, TOPOLOGY_NONE);
}

bool topology_has_groups(const struct topology *t) {
    TOPOLOGY_FOR(i, t)
    if (t->shards[i].group) return true;
    return false;
}

/* --- addresses and slots as text --- */

/* Redis writes IPv6 addresses in MOVED without brackets; the last colon then precedes the port. */
bool topology_split_address(struct slice text, char *host, uint16_t *port) {
    if (text.len > TOPOLOGY_TEXT_MAX) return false;
    if (slot_map_parse_address(text, host, port)) return true;
    const char *colon = text.len ? memrchr(text.ptr, ':', text.len) : NULL;
    int64_t number;
    if (colon == NULL || memchr(text.ptr, ':', (size_t)(colon - text.ptr)) == NULL) return false;
    if (!num_parse_int64(colon + 1, (size_t)(text.ptr + text.len - colon - 1), &number)) return false;
    if (number < 1 || number > UINT16_MAX || text.ptr[0] == '[') return false;
    snprintf(host, TOPOLOGY_TEXT_MAX + 1, "%.*s", (int)(colon - text.ptr), text.ptr);
    *port = (uint16_t)number;
    return true;
}

static bool check_address(struct slice text, struct conf_error *err) {
    char host[TOPOLOGY_TEXT_MAX + 1];
    uint16_t port;
    return topology_split_address(text, host, &port) ||
           conf_fail(err, "'%.*s' is not host:port", (int)(text.len < 300 ? text.len : 300), text.ptr);
}

static bool take_slots(struct topology *t, uint16_t shard, struct slice slots, struct conf_error *err) {
    unsigned first, last;
    for (struct slice rest = slots; rest.len;) {
        if (!slots_next_range(&rest, &first, &last))
            return conf_fail(err, "'%.*s' are not slots such as 0-5460,9000", (int)slots.len, slots.ptr);
        for (unsigned slot = first; slot <= last; slot++) {
            if (t->owner[slot] != TOPOLOGY_NONE)
                return conf_fail(err, "slot %u belongs to shard '%s' already", slot,
                                 t->shards[t->owner[slot]].name);
            t->owner[slot] = shard;
        }
    }
    return true;
}

/* --- adding shards and replicas --- */

/* Appends while numbers are left, so that the number of a removed shard is not reused soon. */
static uint16_t free_number(struct topology *t) {
    unsigned i = t->shard_count;
    if (i == TOPOLOGY_SHARDS_MAX)
        for (i = 0; i < t->shard_count && t->shards[i].name; i++) {
        }
    if (i == TOPOLOGY_SHARDS_MAX) return TOPOLOGY_NONE;
    if (i == t->shard_count) {
        t->shards = mem_realloc(t->shards, (i + 1) * sizeof(*t->shards));
        t->shards[t->shard_count++] = (struct topology_shard){0};
    }
    return (uint16_t)i;
}

static bool add_named(struct topology *t, struct slice name, struct slice address, bool of_pool,
                      uint16_t *number, struct conf_error *err) {
    bool of_group = address.len > 1 && address.ptr[0] == '@';
    if (t->shard_count && t->is_pool != of_pool)
        return conf_fail(err, "there are shards with slots, or a hashing pool, not both");
    if (name.len == 0 || name.len > TOPOLOGY_NAME_MAX)
        return conf_fail(err, "a shard's name has 1 to %d characters", TOPOLOGY_NAME_MAX);
    if (topology_shard_named(t, name) != TOPOLOGY_NONE)
        return conf_fail(err, "there is a shard '%.*s' already", (int)name.len, name.ptr);
    if (of_group && address.len > TOPOLOGY_NAME_MAX)
        return conf_fail(err, "'%.*s' is too long for a group's name", (int)address.len, address.ptr);
    if (!of_group && !check_address(address, err)) return false;
    TOPOLOGY_FOR(i, t)
    if (slice_eq(address, slice_of(t->shards[i].primary.at)))
        return conf_fail(err, "%s is shard '%s' already", t->shards[i].primary.at, t->shards[i].name);
    *number = free_number(t);
    if (*number == TOPOLOGY_NONE) return conf_fail(err, "more than %d shards", TOPOLOGY_SHARDS_MAX);
    t->shards[*number] = (struct topology_shard){
        .name = mem_strndup(name.ptr, name.len),
        .group = of_group ? mem_strndup(address.ptr + 1, address.len - 1) : NULL,
        .primary = {.at = mem_strndup(address.ptr, address.len), .weight = 1},
    };
    t->is_pool = of_pool;
    return true;
}

uint16_t topology_add_group(struct topology *t, const char *group) {
    char address[TOPOLOGY_NAME_MAX + 2];
    uint16_t number = free_number(t);
    snprintf(address, sizeof(address), "@%s", group);
    if (number != TOPOLOGY_NONE)
        t->shards[number] = (struct topology_shard){.name = mem_strdup(group),
                                                    .group = mem_strdup(group),
                                                    .primary = {.at = mem_strdup(address), .weight = 1}};
    return number;
}

bool topology_add_node(struct topology *t, struct slice name, struct slice address, int64_t weight,
                       struct conf_error *err) {
    uint16_t number;
    if (!add_named(t, name, address, true, &number, err)) return false;
    t->shards[number].primary.weight = (unsigned)weight;
    return true;
}

bool topology_add_shard(struct topology *t, struct slice name, struct slice address, struct slice slots,
                        struct conf_error *err) {
    uint16_t number;
    return add_named(t, name, address, false, &number, err) && take_slots(t, number, slots, err);
}

bool topology_add_replica(struct topology *t, struct slice name, struct slice address, int64_t weight,
                          struct conf_error *err) {
    uint16_t number = topology_shard_named(t, name);
    if (number == TOPOLOGY_NONE)
        return conf_fail(err, "there is no shard '%.*s'; its line comes first", (int)name.len, name.ptr);
    struct topology_shard *shard = &t->shards[number];
    if (shard->group) return conf_fail(err, "the replicas of shard '%s' come from Sentinel", shard->name);
    if (shard->replica_count == TOPOLOGY_REPLICAS_MAX)
        return conf_fail(err, "more than %d replicas of shard '%s'", TOPOLOGY_REPLICAS_MAX, shard->name);
    if (!check_address(address, err)) return false;
    shard->replica[shard->replica_count++] =
        (struct topology_server){.at = mem_strndup(address.ptr, address.len), .weight = (unsigned)weight};
    return true;
}

/* --- from one map to the next --- */

/* Other threads read a published map without locks, so only its sole holder may change a map. */
static bool is_unshared(const struct topology *t) {
    return __atomic_load_n(&t->holders, __ATOMIC_RELAXED) == 1;
}

/* Keeps the members that Sentinel reported for a group when the configuration is reloaded. */
static void keep_group(struct topology_shard *s, const struct topology_shard *was) {
    if (!s->group || !was->group || strcmp(s->group, was->group) != 0) return;
    unsigned weight = s->primary.weight;
    free_members(s);
    copy_members(s, was);
    s->primary.weight = weight;
}

void topology_follow(struct topology *fresh, const struct topology *old) {
    uint16_t number[TOPOLOGY_SHARDS_MAX];
    bool taken[TOPOLOGY_SHARDS_MAX] = {false};
    unsigned count = fresh->shard_count > old->shard_count ? fresh->shard_count : old->shard_count, next;
    TOPOLOGY_FOR(i, fresh) {
        number[i] = topology_shard_named(old, slice_of(fresh->shards[i].name));
        if (number[i] != TOPOLOGY_NONE) taken[number[i]] = true;
    }
    next = old->shard_count;
    TOPOLOGY_FOR(i, fresh) {
        if (number[i] != TOPOLOGY_NONE) continue;
        if (next >= TOPOLOGY_SHARDS_MAX) next = 0;
        while (taken[next])
            next = (next + 1) % TOPOLOGY_SHARDS_MAX;
        taken[next] = true;
        number[i] = (uint16_t)next++;
        if (number[i] >= count) count = number[i] + 1u;
    }
    struct topology_shard *shards = mem_zalloc(count * sizeof(*shards));
    TOPOLOGY_FOR(i, fresh) {
        shards[number[i]] = fresh->shards[i];
        if (topology_has_shard(old, number[i])) keep_group(&shards[number[i]], &old->shards[number[i]]);
    }
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (fresh->owner[slot] != TOPOLOGY_NONE) fresh->owner[slot] = number[fresh->owner[slot]];
    mem_free(fresh->shards);
    fresh->shards = shards;
    fresh->shard_count = count;
    while (fresh->shard_count && shards[fresh->shard_count - 1].name == NULL)
        fresh->shard_count--;
}

static void promote(struct topology_shard *s, unsigned replica) {
    struct topology_server was = s->primary;
    s->primary = s->replica[replica];
    s->replica[replica] = was;
}

bool topology_move(struct topology *t, uint16_t slot, const char *at) {
    must(is_unshared(t) && slot < SLOTS_COUNT);
    uint16_t was = t->owner[slot], to = topology_shard_at(t, at);
    if (to == TOPOLOGY_NONE) {
        to = free_number(t);
        if (to == TOPOLOGY_NONE) return false;
        t->shards[to] =
            (struct topology_shard){.name = mem_strdup(at), .primary = {.at = mem_strdup(at), .weight = 1}};
    }
    struct topology_shard *s = &t->shards[to];
    unsigned replica = replica_at(s, at);
    if (replica < s->replica_count && s->group == NULL) promote(s, replica);
    bool promoted = replica < s->replica_count && s->group == NULL;
    t->owner[slot] = to;
    if (was != to) slot_set_add(&t->redirected, slot);
    return promoted || was != to;
}

static bool same_members(const struct topology_shard *s, const char *primary, const char *const *replicas,
                         unsigned count) {
    if (strcmp(s->primary.at, primary) != 0 || s->replica_count != count) return false;
    for (unsigned i = 0; i < count; i++)
        if (replica_at(s, replicas[i]) == count) return false;
    return true;
}

bool topology_set_members(struct topology *t, uint16_t shard, const char *primary,
                          const char *const *replicas, unsigned count) {
    struct topology_shard *s = &t->shards[shard];
    must(is_unshared(t));
    if (count > TOPOLOGY_REPLICAS_MAX) count = TOPOLOGY_REPLICAS_MAX;
    if (same_members(s, primary, replicas, count)) return false;
    unsigned weight = s->primary.weight;
    free_members(s);
    s->primary = (struct topology_server){.at = mem_strdup(primary), .weight = weight};
    s->replica_count = count;
    for (unsigned k = 0; k < count; k++)
        s->replica[k] = (struct topology_server){.at = mem_strdup(replicas[k]), .weight = 1};
    return true;
}

bool topology_set_group(struct topology *t, const char *group, const char *primary,
                        const char *const *replicas, unsigned count) {
    bool changed = false;
    TOPOLOGY_FOR(i, t) {
        if (t->shards[i].group && strcmp(t->shards[i].group, group) == 0)
            changed |= topology_set_members(t, i, primary, replicas, count);
    }
    return changed;
}
