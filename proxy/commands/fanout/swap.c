/* Indexes stay with their databases' numbers, so a swap may bring more documents back from disk than a shard
 * has memory for. A slot move may also delay one shard for long. All shards are asked first, because either
 * all or none must swap. A server that does not know the question has no values on disk. */
#include "proxy/commands/fanout/swap.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/resp/resp_reply.h"
#include "proxy/clients/deferred.h"
#include "proxy/commands/fanout/gather.h"
#include "proxy/ordering/outage.h"

#define QUESTION_WORDS 4

struct swap {
    struct outage_wait wait;
    struct slice *question; /* owned */
};

static bool has_client(const struct thread *t, const struct swap *s) {
    return s->wait.whole->client && !(s->wait.whole->client->flags & CLIENT_CLOSED) && !t->closing;
}

static void destroy(struct swap *s) {
    mem_free(s->question);
    mem_free(s);
}

static bool on_checked(struct gather *g) {
    struct swap *s = g->owner;
    struct thread *t = g->clients->thread;
    bool swaps = has_client(t, s);
    for (unsigned i = 0; swaps && i < g->part_count; i++) {
        const struct buf *reply = &g->parts[i].reply;
        bool is_moving = resp_is_error(buf_slice(reply), ERROR_TRYAGAIN);
        if (is_moving && outage_repeats_for_all(t, &s->wait)) return false;
        swaps = !is_moving && !resp_is_error(buf_slice(reply), ERROR_OOM) && !merge_is_outage(reply);
        if (!swaps) buf_append_slice(&g->whole->reply, buf_slice(reply));
    }
    if (swaps) gather_all_as(g->whole, g->whole->spec, s->question + 1, QUESTION_WORDS - 1, NULL, NULL);
    destroy(s);
    return !swaps;
}

static void ask(struct thread *t, struct outage_wait *wait) {
    struct swap *s = LIST_OWNER(wait, struct swap, wait);
    if (has_client(t, s)) {
        gather_all_as(s->wait.whole, s->wait.whole->spec, s->question, QUESTION_WORDS, on_checked, s);
        return;
    }
    deferred_finish(t, s->wait.whole);
    destroy(s);
}

bool swap_take(struct client *c, const struct command_spec *spec, const struct slice *argv) {
    if (spec->id != CMD_SWAPDB || topology_shards(c->servers->map) == 1) return false;
    const struct slice question[QUESTION_WORDS] = {SLICE("_FT.PARTIAL"), argv[0], argv[1], argv[2]};
    struct swap *s = mem_alloc(sizeof(*s));
    *s = (struct swap){outage_wait_of(deferred_create(c, spec), ask), slices_copy(question, QUESTION_WORDS)};
    gather_all_as(s->wait.whole, s->wait.whole->spec, question, QUESTION_WORDS, on_checked, s);
    return true;
}
