/* Indexes stay with their databases' numbers, so a swap may bring more documents back from disk than a shard
 * has memory for. All shards are asked first, because either all or none must swap. A server that does not
 * know the question has no values on disk. */
#include "proxy/commands/fanout/swap.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/resp/resp_reply.h"
#include "proxy/clients/deferred.h"
#include "proxy/commands/fanout/gather.h"
#include "proxy/servers/backend.h"

#define QUESTION_WORDS 4

static void ask_all(struct request *whole, const struct slice *words, int count,
                    bool (*finished)(struct gather *g), void *owner) {
    struct buf text = {0};
    backend_append_words(&text, words, count);
    gather_all_more(whole, buf_slice(&text), finished, owner);
    buf_deinit(&text);
}

static bool on_checked(struct gather *g) {
    struct slice *question = g->owner;
    const struct client *c = g->whole->client;
    bool swaps = c && !(c->flags & CLIENT_CLOSED) && !g->clients->thread->closing;
    for (unsigned i = 0; swaps && i < g->part_count; i++) {
        const struct buf *reply = &g->parts[i].reply;
        swaps = !resp_is_error(buf_slice(reply), ERROR_OOM) && !merge_is_outage(reply);
        if (!swaps) buf_append_slice(&g->whole->reply, buf_slice(reply));
    }
    if (swaps) ask_all(g->whole, question + 1, QUESTION_WORDS - 1, NULL, NULL);
    mem_free(question);
    return !swaps;
}

bool swap_take(struct client *c, const struct command_spec *spec, const struct slice *argv) {
    if (spec->id != CMD_SWAPDB || topology_shards(c->servers->map) == 1) return false;
    const struct slice question[QUESTION_WORDS] = {SLICE("_FT.PARTIAL"), argv[0], argv[1], argv[2]};
    ask_all(deferred_create(c, spec), question, QUESTION_WORDS, on_checked,
            slices_copy(question, QUESTION_WORDS));
    return true;
}
