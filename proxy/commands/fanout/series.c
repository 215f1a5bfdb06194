/* See series.h. The only shard of a fixed map gets the command as it is, so it may be a Redis. */
#include "proxy/commands/fanout/series.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/resp/resp_reply.h"
#include "common/timeseries/results.h"
#include "proxy/clients/deferred.h"
#include "proxy/commands/fanout/all_slots.h"
#include "proxy/servers/backend.h"

#define SLICE_ROWS   16384 /* about a millisecond */
#define SERIES_BYTES 128   /* to list and sort one */

struct merging {
    struct long_reply reply;
    struct ts_results results; /* they point into its parts */
};

static void destroy(struct long_reply *reply) {
    struct merging *m = LIST_OWNER(reply, struct merging, reply);
    ts_results_deinit(&m->results);
    mem_free(m);
}

static bool write_slice(struct long_reply *reply) {
    struct merging *m = LIST_OWNER(reply, struct merging, reply);
    struct thread *t = reply->whole->client->thread;
    bool is_done = ts_results_reply(&m->results, deferred_begin(t, reply->whole), SLICE_ROWS);
    deferred_end(t, reply->whole);
    return is_done;
}

static bool add_part(struct ts_results *results, const struct buf *reply) {
    struct resp_token bulk = resp_first_token(buf_slice(reply));
    return bulk.type == '$' && ts_results_add(results, bulk.text);
}

static void write_error(const struct gather *g, const struct merge_part *part) {
    const struct topology *map = g->clients->servers->map;
    const char *shard = part->first < map->shard_count ? map->shards[part->first].name : NULL;
    struct buf *out = &g->whole->reply;
    if (shard && resp_is_error(buf_slice(&part->reply), ERROR_UNKNOWN_COMMAND))
        buf_printf(
            out,
            "-UPGRADE A query by label needs all shards, but '%s' lacks the command. Upgrade its servers\r\n",
            shard);
    else if (merge_is_error(&part->reply))
        buf_append_slice(out, buf_slice(&part->reply));
    else
        buf_append_str(out, "-ERR a shard has sent results that this proxy cannot read\r\n");
}

/* A group can have as many rows as all its series together. */
static size_t merge_bytes(const struct gather *g) {
    size_t bytes = 0;
    for (unsigned i = 0; i < g->part_count; i++) {
        struct slice rest = resp_first_token(buf_slice(&g->parts[i].reply)).text, shape;
        if (!ts_texts_next(&rest, &shape) || shape.len != sizeof(struct ts_shape)) continue;
        bytes += ts_texts_count(rest) / 3 * SERIES_BYTES +
                 (shape.ptr[offsetof(struct ts_shape, reducer)] ? rest.len : 0);
    }
    return bytes;
}

static struct long_reply *merge_create(struct gather *g) {
    struct merging *m = mem_zalloc(sizeof(*m));
    m->reply = (struct long_reply){.write = write_slice, .destroy = destroy};
    for (unsigned i = 0; i < g->part_count; i++) {
        if (add_part(&m->results, &g->parts[i].reply)) continue;
        unsigned failed = i;
        while (failed + 1 < g->part_count && !merge_is_error(&g->parts[failed].reply))
            failed++;
        write_error(g, &g->parts[failed]);
        destroy(&m->reply);
        return NULL;
    }
    return &m->reply;
}

static const struct all_slots_merger merger = {merge_bytes, merge_create};

static bool is_grouped(const struct slice *argv, int argc) {
    return argc > 8 && slice_is(argv[argc - 4], "groupby") &&
           (slice_is(argv[0], "ts.mrange") || slice_is(argv[0], "ts.mrevrange"));
}

void series_run(struct amendments *a, struct request *whole, const struct slice *argv, int argc) {
    const struct client *c = whole->client;
    bool merges = a || c->servers->map->can_migrate || topology_shards(c->servers->map) > 1;
    struct slice *words = mem_alloc(((size_t)argc + 2) * sizeof(*words));
    struct buf text = {0};
    memcpy(words, argv, (size_t)argc * sizeof(*words));
    /* Outside a cluster, two servers may have the same key. */
    if (c->servers->map->can_migrate && is_grouped(argv, argc)) {
        memcpy(words + 4, argv + 3, (size_t)(argc - 3) * sizeof(*words));
        words[3] = SLICE(TS_REDUCED);
        argc++;
    }
    bool lists_labels = slice_is(argv[0], "ts.querylabels") && (argc > 2 || slice_is(argv[1], "labels"));
    if (merges && !c->servers->map->can_migrate && lists_labels) words[argc++] = SLICE(TS_EACH);
    words[argc] = SLICE(TS_PARTIAL);
    backend_append_words(&text, words, argc + merges);
    all_slots_run(whole, a, buf_slice(&text), merges ? &merger : NULL);
    buf_deinit(&text);
    mem_free(words);
}

/* --- TS.MADD --- */

bool series_needs_one_time(const struct command_spec *spec, const struct slice *argv, int argc) {
    int count = 0;
    for (int i = 2; spec->id == CMD_TS_MADD && i < argc && count < 2; i += 3)
        count += slice_eq(argv[i], SLICE("*"));
    return count == 2;
}

struct slice *series_set_time(const struct slice *argv, int argc, int64_t now_ms) {
    struct slice *words = mem_alloc((size_t)argc * sizeof(*words) + NUM_INT64_CHARS_MAX);
    char *digits = (char *)(words + argc);
    struct slice now = {digits, num_format_int64(digits, now_ms)};
    for (int i = 0; i < argc; i++)
        words[i] = i % 3 == 2 && slice_eq(argv[i], SLICE("*")) ? now : argv[i];
    return words;
}
