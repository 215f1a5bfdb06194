/* See series.h. The only shard of a fixed map gets the command as it is, so it may be a Redis. */
#include "proxy/commands/fanout/series.h"
#include "common/base/mem.h"
#include "common/resp/resp_reply.h"
#include "common/timeseries/results.h"
#include "proxy/commands/fanout/all_slots.h"
#include "proxy/servers/backend.h"

static bool add_part(struct ts_results *results, const struct buf *reply) {
    const char *at = reply->ptr;
    struct resp_token bulk;
    return resp_token_next(&at, reply->ptr + reply->len, &bulk) && bulk.type == '$' &&
           ts_results_add(results, bulk.text);
}

static bool merge_series(struct gather *g) {
    struct request *whole = g->whole;
    struct ts_results results = {0};
    unsigned added = 0;
    while (added < g->part_count && add_part(&results, &g->parts[added].reply))
        added++;
    if (added < g->part_count) {
        const struct buf *reply = &g->parts[added].reply;
        buf_append_slice(&whole->reply,
                         merge_is_error(reply)
                             ? buf_slice(reply)
                             : SLICE("-ERR a shard has sent results that this proxy cannot read\r\n"));
    } else if (whole->client) {
        struct resp_writer w;
        resp_writer_init(&w, &g->clients->thread->pool);
        w.proto = whole->client->out.writer.proto;
        ts_results_reply(&results, &w, SIZE_MAX);
        resp_writer_move(&w, &whole->reply);
        resp_writer_deinit(&w);
    }
    ts_results_deinit(&results);
    return true;
}

void series_run(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc) {
    bool merges = c->servers->map->can_migrate || topology_shards(c->servers->map) > 1;
    struct slice *words = mem_alloc(((size_t)argc + 1) * sizeof(*words));
    struct buf text = {0};
    memcpy(words, argv, (size_t)argc * sizeof(*words));
    words[argc] = SLICE(TS_PARTIAL);
    backend_append_words(&text, words, argc + merges);
    all_slots_run(c, spec, buf_slice(&text), merges ? merge_series : NULL);
    buf_deinit(&text);
    mem_free(words);
}
