/* Splits a command with several keys into parts. A part has the keys of one group (router.h), so that it
 * never has two owners.
 *
 * In a deployment that would make nearly every key of an MGET a request of its own, so MGET is split by
 * shard. Such a part spans slots, and its server halts at it if they have moved (ordering/detour.h):
 *
 *      MGET a c ─► halt ─► detour ─► MOVED or CROSSSLOT ─┬─► MGET a ─┬─► the reply of the part
 *                                                        └─► MGET c ─┘ */
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "proxy/clients/routing/reads.h"
#include "proxy/commands/fanout/copy_request.h"
#include "proxy/commands/fanout/gather_int.h"
#include "proxy/ordering/detour.h"
#include "proxy/ordering/fresh_reads.h"
#include "proxy/ordering/probe.h"
#include "proxy/ordering/redirect.h"
#include "proxy/ordering/signal_queue.h"
#include <stdlib.h>

#define FEW_KEYS          32
#define BY_SHARD_KEYS_MAX 256 /* a server runs a part in one turn */

struct split {
    struct client *client;
    const struct slice *argv;
    int argc;
    struct split_keys keys;
    const uint32_t *places;
    uint64_t *order; /* of each key, its group or shard << 32 | its index; sorted */
    bool by_shard;
    const struct request *parted;   /* the part that is split again, or NULL */
    const struct footprint *queued; /* NULL: the parts are sent at once */
};

/* A key of an MGET that is split by shard. */
struct key_use {
    uint32_t place, bytes;
};

static bool spanning_part_refused(struct backend *b, struct request *r);
static const struct request_ops spanning_ops = {
    .refused = spanning_part_refused, .lost = redirect_lost, .probe_done = redirect_probe_done};

/* --- which keys make a part --- */

static int compare(const void *a, const void *b) {
    uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;
    return (left > right) - (left < right);
}

/* The values are distinct, so counting the smaller ones sorts a few without a mispredicted branch. */
static void sort(uint64_t *values, unsigned count) {
    uint64_t unsorted[FEW_KEYS];
    if (count > FEW_KEYS) {
        qsort(values, count, sizeof(*values), compare);
        return;
    }
    memcpy(unsorted, values, count * sizeof(*values));
    for (unsigned i = 0; i < count; i++) {
        unsigned rank = 0;
        for (unsigned k = 0; k < count; k++)
            rank += unsorted[k] < unsorted[i];
        values[rank] = unsorted[i];
    }
}

static uint32_t place_at(const struct split *s, unsigned at) {
    return s->places[(uint32_t)s->order[at]];
}

/* A group's part cannot be split again if a pin is removed meanwhile, so each pinned key has its own. */
static bool begins_part(const struct split *s, unsigned at) {
    return at == 0 || s->order[at] >> 32 != s->order[at - 1] >> 32 ||
           (!s->by_shard && router_may_part(&s->client->servers->router, place_at(s, at)));
}

/* Returns the number of parts, or 0 if a shard cannot take several slots. */
static unsigned order_keys(struct split *s) {
    const struct router *router = &s->client->servers->router;
    unsigned part_count = 0;
    for (unsigned i = 0; i < s->keys.count; i++) {
        uint64_t group =
            s->by_shard ? router_owner(router, s->places[i]) : router_group(router, s->places[i]);
        s->order[i] = group << 32 | i;
    }
    sort(s->order, s->keys.count);
    for (unsigned at = 0; at < s->keys.count; at++) {
        if (!begins_part(s, at)) continue;
        if (s->by_shard && !detour_is_possible(s->client, place_at(s, at), client_credentials(s->client)))
            return 0;
        part_count++;
    }
    return part_count;
}

/* Replicas do not halt. */
static bool suits_shards(const struct client *c, const struct command_spec *spec, unsigned key_count) {
    return spec->id == CMD_MGET && key_count <= BY_SHARD_KEYS_MAX &&
           topology_is_deployment(c->servers->map) && c->thread->conf->read_policy == READ_PRIMARY &&
           !(c->flags & CLIENT_READONLY) && !c->tracker;
}

/* --- sending --- */

/* A part reserves serials for those that may replace it. Otherwise they could wait for the probe of a later
 * request of their client, which waits for them. */
static struct request *create_part(const struct split *s, struct gather *g, unsigned index) {
    const struct merge_part *keys = &g->parts[index];
    struct request *r = gather_part(g, index, place_at(s, keys->first));
    r->skips_heat = s->by_shard || s->parted;
    if (unlikely(s->parted != NULL)) r->serial = s->parted->serial + 1 + index;
    if (s->by_shard && keys->count > 1) {
        r->spans = g->whole->spans = true;
        r->flags |= REQUEST_NEEDS_SHARE;
        r->ops = &spanning_ops;
        s->client->thread->requests_made += keys->count;
    }
    return r;
}

static void send_part(const struct split *s, struct request *r, const struct slice *words, int count) {
    struct client *c = s->client;
    struct upstream *u;
    if (unlikely(s->queued != NULL)) {
        struct buf text = {0};
        backend_append_words(&text, words, count);
        signal_queue_add_part(r, s->queued, buf_slice(&text));
        buf_deinit(&text);
        return;
    }
    if (unlikely(c->servers->router.copies > 1) && copy_request_is_needed(c, r->spec, r->place)) {
        copy_request_run(c, r, words, count);
        return;
    }
    bool is_fresh = fresh_reads_apply(c) && !s->parted; /* whose whole began under another policy */
    struct backend *b =
        is_fresh ? fresh_reads_route(r->whole, r, &u) : reads_backend(c, r->spec, r->place, &u);
    gather_send_part(c, r, b, u, words, count);
}

static void send_parts(const struct split *s, struct gather *g) {
    struct split_keys keys = s->keys;
    struct slice few[FEW_KEYS],
        *words = s->argc <= FEW_KEYS ? few : mem_alloc((size_t)s->argc * sizeof(*words));
    memcpy(words, s->argv, keys.first * sizeof(*words));
    g->positions = mem_alloc(keys.count * sizeof(*g->positions));
    for (unsigned at = 0, part = 0; at < keys.count; part++) {
        int count = (int)keys.first;
        g->parts[part].first = at;
        do {
            unsigned key = g->positions[at] = (uint32_t)s->order[at];
            for (unsigned i = 0; i < keys.step; i++)
                words[count++] = s->argv[keys.first + key * keys.step + i];
        } while (++at < keys.count && !begins_part(s, at));
        g->parts[part].count = at - g->parts[part].first;
        char digits[NUM_INT64_CHARS_MAX];
        if (keys.counted) words[1] = (struct slice){digits, num_format_uint64(digits, g->parts[part].count)};
        for (unsigned i = keys.first + keys.count * keys.step; i < (unsigned)s->argc; i++)
            words[count++] = s->argv[i];
        send_part(s, create_part(s, g, part), words, count);
    }
    if (words != few) mem_free(words);
}

/* --- a part whose slots have moved --- */

static bool answer_parted(struct gather *g) {
    struct request *r = g->owner;
    gather_merge(g, &r->reply);
    request_answer(g->clients->thread, r);
    request_let_go(g->clients->thread, r);
    return false;
}

static void split_again(struct backend *b, struct request *r) {
    struct client *c = r->whole->client;
    struct slice argv[1 + BY_SHARD_KEYS_MAX];
    uint32_t places[BY_SHARD_KEYS_MAX];
    uint64_t order[BY_SHARD_KEYS_MAX];
    struct split s = {c, argv, 0, {.first = 1, .step = 1}, places, order, .parted = r};
    struct buf text = {0};
    backend_read_back(b, r, &text);
    for (struct slice word = {0}; resp_next_element(buf_slice(&text), &word); s.argc++) {
        must(s.argc <= BY_SHARD_KEYS_MAX);
        argv[s.argc] = resp_first_token(word).text;
        if (s.argc) places[s.keys.count++] = router_key_place(&c->servers->router, c->db, argv[s.argc]);
    }
    if (r->flags & REQUEST_PROBES) probe_end(c->clients, r->place, r->serial, false);
    r->flags &= (uint16_t)~REQUEST_PROBES;
    buf_clear(&r->reply);
    struct gather *g = gather_for(c->clients, r->whole, order_keys(&s), answer_parted, r);
    send_parts(&s, g);
    buf_deinit(&text);
}

static bool spanning_part_refused(struct backend *b, struct request *r) {
    if (!request_has_error(r, ERROR_MOVED) && !request_has_error(r, ERROR_CROSSSLOT))
        return redirect_refused(b, r);
    if (r->whole->client == NULL) return false;
    if (r->whole->flags & REQUEST_RUNS_ALONE) {
        split_again(b, r);
    } else {
        detour_begin(r->whole);
        redirect_detour(b, r);
    }
    return true;
}

/* --- the whole command --- */

static bool merge_and_count_heat(struct gather *g) {
    struct slot_heat *heat = &g->clients->servers->traffic.heat;
    const struct key_use *uses = g->owner;
    const struct merge_part *last = &g->parts[g->part_count - 1];
    unsigned count = last->first + last->count;
    struct slice value = {0};
    for (unsigned i = 0; i < count; i++)
        slot_heat_prefetch(heat, uses[i].place);
    if (g->whole->client) gather_merge(g, &g->whole->reply);
    for (unsigned i = 0; i < count && resp_next_element(buf_slice(&g->whole->reply), &value); i++)
        slot_heat_count(heat, uses[i].place, uses[i].bytes, value.len);
    mem_free(g->owner);
    return true;
}

void gather_split(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc,
                  const uint32_t *places, struct split_keys keys, size_t cost,
                  const struct footprint *queued) {
    uint64_t few[FEW_KEYS], *order = keys.count <= FEW_KEYS ? few : mem_alloc(keys.count * sizeof(*order));
    struct split s = {c, argv, argc, keys, places, order, .queued = queued};
    s.by_shard = !queued && suits_shards(c, spec, keys.count); /* a queued request's slots may move */
    unsigned part_count = order_keys(&s);
    if (part_count == 0) {
        s.by_shard = false;
        part_count = order_keys(&s);
    }
    struct gather *g = gather_for(c->clients, gather_queue(c, spec, cost), part_count, NULL, NULL);
    if (fresh_reads_apply(c)) fresh_reads_split(g->whole);
    if (s.by_shard) {
        struct key_use *uses = g->owner = mem_alloc(keys.count * sizeof(*uses));
        for (unsigned i = 0; i < keys.count; i++)
            uses[i] = (struct key_use){places[i], (uint32_t)argv[1 + i].len};
        g->finished = merge_and_count_heat;
    }
    send_parts(&s, g);
    if (order != few) mem_free(order);
    c->thread->stats.split++;
}
