/* See series.h. The only shard of a fixed map gets the command as it is, so it may be a Redis. */
#include "proxy/commands/fanout/series.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/resp/resp_reply.h"
#include "common/timeseries/results.h"
#include "proxy/commands/fanout/all_slots.h"
#include "proxy/core/retry.h"
#include "proxy/servers/backend.h"

#define SLICE_ROWS 16384 /* about a millisecond */

/* A reply that is being written, while other clients run between its slices. */
struct merging {
    struct retry retry;
    struct request *whole;
    struct amendments *exec;
    int proto;
    struct ts_results results;
    unsigned part_count;
    struct buf parts[]; /* owned; the results point into them */
};

static void finish(struct thread *t, struct merging *m) {
    struct request *whole = m->whole;
    struct amendments *exec = m->exec;
    ts_results_deinit(&m->results);
    for (unsigned i = 0; i < m->part_count; i++)
        buf_deinit(&m->parts[i]);
    mem_free(m);
    amendments_finish(exec, t, whole);
}

static void write_slice(struct thread *t, struct retry *retry) {
    struct merging *m = LIST_OWNER(retry, struct merging, retry);
    struct resp_writer w;
    resp_writer_init(&w, &t->pool);
    w.proto = m->proto;
    bool is_done =
        m->whole->client == NULL || ts_results_reply(&m->results, &w, t->closing ? SIZE_MAX : SLICE_ROWS);
    resp_writer_move(&w, &m->whole->reply);
    resp_writer_deinit(&w);
    if (is_done)
        finish(t, m);
    else
        retry_after(t, &m->retry, 0, write_slice);
}

static bool add_part(struct ts_results *results, const struct buf *reply) {
    const char *at = reply->ptr;
    struct resp_token bulk;
    return resp_token_next(&at, reply->ptr + reply->len, &bulk) && bulk.type == '$' &&
           ts_results_add(results, bulk.text);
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

static bool merge_series(struct gather *g) {
    if (g->whole->client == NULL) {
        amendments_finish(g->owner, g->clients->thread, g->whole);
        return false;
    }
    struct merging *m = mem_zalloc(sizeof(*m) + g->part_count * sizeof(*m->parts));
    m->whole = g->whole;
    m->exec = g->owner;
    m->proto = g->whole->client->out.writer.proto;
    for (; m->part_count < g->part_count; m->part_count++) {
        struct buf *reply = &g->parts[m->part_count].reply;
        if (!add_part(&m->results, reply)) {
            unsigned failed = m->part_count;
            while (failed + 1 < g->part_count && !merge_is_error(&g->parts[failed].reply))
                failed++;
            write_error(g, &g->parts[failed]);
            finish(g->clients->thread, m);
            return false;
        }
        m->parts[m->part_count] = *reply;
        *reply = (struct buf){0};
    }
    write_slice(g->clients->thread, &m->retry);
    return false;
}

void series_run(struct amendments *a, struct request *whole, const struct slice *argv, int argc) {
    const struct client *c = whole->client;
    bool merges = a || c->servers->map->can_migrate || topology_shards(c->servers->map) > 1;
    struct slice *words = mem_alloc(((size_t)argc + 1) * sizeof(*words));
    struct buf text = {0};
    memcpy(words, argv, (size_t)argc * sizeof(*words));
    words[argc] = SLICE(TS_PARTIAL);
    backend_append_words(&text, words, argc + merges);
    all_slots_run(whole, a, buf_slice(&text), merges ? merge_series : NULL);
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
