/* The requests of a turn, taken in groups of 32.
 *
 *      third group:   names looked up, keys hashed ─► tables of their slots ─► buckets
 *      second group:  entries
 *      first group:   members of large values ─► commands run
 *
 * Each step prefetches for a whole group what the next step reads, so one core has some dozens of cache
 * misses under way instead of one. Only hashes and slots survive from the first step to the last: an earlier
 * command may move anything. */
#include "common/base/clock.h"
#include "common/commands/keys.h"
#include "common/slots/slots.h"
#include "server/exec/exec_int.h"
#include "server/keyspace/database.h"

#define GROUP_FULL 48  /* keys from which a group takes no further request */
#define SLOW_US    200 /* for fetching what a group needs, which mostly takes 3 */

/* Requests that are prepared together. */
struct group {
    size_t count;
    struct prepared prepared[GROUP];
    unsigned key_count;
    uint64_t hashes[GROUP_KEYS]; /* of the keys at fixed places, one request's behind the other's */
    uint16_t slots[GROUP_KEYS];  /* where there are slots */
    struct searches searches;    /* the same, without what repeats the one before */
};

/* What was prepared last: clients mostly send the same command again, and often to the same key. */
struct latest {
    struct slice name, key;
    const struct command_spec *spec;
    const struct database *db;
    uint64_t hash; /* of the key */
    uint16_t slot; /* of it, where there are slots */
};

static inline const struct command_spec *look_up(const struct exec *x, const struct exec_request *r,
                                                 struct latest *latest) {
    struct slice name = r->argv[0];
    if (slice_eq_short(name, latest->name)) return latest->spec;
    latest->name = name;
    return latest->spec = exec_lookup(x, name, r->session->flags & SESSION_PRIMARY ? CALL_REPLAYED : 0);
}

static inline void prepare_key(const struct exec *x, struct group *g, const struct exec_request *r, int arg,
                               struct latest *latest) {
    struct slice key = r->argv[arg];
    if (!slice_eq_short(key, latest->key) || latest->db != r->session->db) {
        latest->key = key;
        latest->db = r->session->db;
        latest->hash = hash_slice(&x->keyspace->secret, key);
        if (x->keyspace->conf.slotted) latest->slot = database_slot(latest->db, key);
        searches_add(&g->searches, &latest->db->tables[latest->slot].table, latest->hash);
    }
    g->slots[g->key_count] = latest->slot;
    g->hashes[g->key_count++] = latest->hash;
}

/* For commands whose arguments tell where the keys are, such as EVALSHA. These keys are only prefetched. */
static __attribute__((noinline)) void prepare_movable_keys(const struct exec *x, struct group *g,
                                                           const struct exec_request *r,
                                                           struct latest *latest) {
    struct key_refs keys;
    key_refs_init(&keys);
    command_keys(latest->spec, r->argv, r->argc, &keys);
    for (int i = 0; i < keys.count && g->key_count < GROUP_KEYS; i++)
        prepare_key(x, g, r, keys.refs[i].pos, latest);
    key_refs_deinit(&keys);
}

/* Looks up the command of the next request and hashes its keys at fixed places, as far as there is room (at
 * least for one). */
static void prepare(const struct exec *x, struct group *g, const struct exec_request *r,
                    struct latest *latest) {
    struct prepared *p = &g->prepared[g->count++];
    unsigned begin = g->key_count;
    bool slots_hold = x->keyspace->conf.slotted && x->keyspace->pins.count == 0;
    p->hashes = (struct key_hashes){g->hashes + begin, 0, 1, 0, slots_hold ? g->slots + begin : NULL};
    p->spec = NULL;
    if (unlikely(r->session == NULL)) return;
    const struct command_spec *spec = p->spec = look_up(x, r, latest);
    if (unlikely(spec == NULL)) return;
    if (unlikely(spec->first_key <= 0)) {
        if (spec->key_spec_count) prepare_movable_keys(x, g, r, latest);
        return;
    }
    int first = spec->first_key, last = spec->last_key < 0 ? r->argc + spec->last_key : spec->last_key;
    if (last >= r->argc) last = r->argc - 1;
    if (unlikely(first > last)) return;
    prepare_key(x, g, r, first, latest);
    for (int at = first + spec->key_step; unlikely(at <= last) && g->key_count < GROUP_KEYS;
         at += spec->key_step)
        prepare_key(x, g, r, at, latest);
    p->hashes.first = (uint16_t)spec->first_key;
    p->hashes.step = (uint16_t)spec->key_step;
    p->hashes.count = (uint16_t)(g->key_count - begin);
}

/* Takes the next requests, at most `count`, and sends for their tables: a group ends early when its keys are
 * many. */
static void group_look_up(const struct exec *x, struct group *g, const struct exec_request *requests,
                          size_t count) {
    struct latest latest = {0};
    g->count = g->key_count = g->searches.count = 0;
    while (g->count < count && g->count < GROUP && g->key_count < GROUP_FULL)
        prepare(x, g, &requests[g->count], &latest);
    if (x->keyspace->conf.slotted) searches_prefetch_tables(&g->searches);
}

/* Runs them until that moment, and one in any case; returns how many. */
static size_t group_run(struct exec *x, const struct group *g, struct exec_request *requests,
                        uint64_t until) {
    for (size_t i = 0; i < g->count; i++) {
        requests[i].done = requests[i].session == NULL;
        if (likely(!requests[i].done)) exec_run_request(x, &requests[i], &g->prepared[i]);
        if (unlikely(x->cycles > until)) return i + 1; /* which knows what the last one took */
    }
    return g->count;
}

/* Where memory is so slow that fetching took long, and the time is over, commands would double it: they are
 * left to the next turn, which finds most of it at hand. Not twice in a row. */
static bool put_off(struct exec *x, uint64_t since, uint64_t until) {
    x->cycles = clock_cycles();
    x->put_off = unlikely(x->cycles > until) && !x->put_off && x->cycles - since > SLOW_US * x->cycles_per_us;
    return x->put_off;
}

size_t exec_batch(struct exec *x, struct exec_request *requests, size_t count, uint64_t until) {
    struct group groups[3], *first = &groups[0], *second = &groups[1], *third = &groups[2];
    exec_look_at_switches(x);
    size_t at = 0;
    x->cycles = clock_cycles();
    group_look_up(x, first, requests, count);
    searches_prefetch_buckets(&first->searches);
    group_look_up(x, second, requests + first->count, count - first->count);
    searches_fetch_entries(&first->searches, until);
    searches_prefetch_buckets(&second->searches);
    while (first->count) {
        uint64_t since = x->cycles;
        size_t behind = at + first->count + second->count;
        group_look_up(x, third, requests + behind, count - behind);
        members_prefetch(x, requests + at, first->prepared, first->count, until);
        searches_fetch_entries(&second->searches, until);
        searches_prefetch_buckets(&third->searches);
        if (put_off(x, since, until)) break;
        at += group_run(x, first, requests + at, until);
        if (x->cycles > until) break;
        struct group *done = first;
        first = second;
        second = third;
        third = done;
    }
    return at;
}
