/* Indexes stay with their databases' numbers, so a swap may bring more documents back from disk than a shard
 * has memory for. A slot move may also delay one shard for long. All shards are asked first, because either
 * all or none must swap. A server that does not know the question has no values on disk. */
#include "proxy/commands/fanout/swap.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/resp/resp_reply.h"
#include "proxy/clients/deferred.h"
#include "proxy/commands/fanout/gather.h"
#include "proxy/core/retry.h"
#include "proxy/servers/backend.h"

#define QUESTION_WORDS 4

struct swap {
    struct retry retry;
    struct request *whole;
    struct slice *question; /* owned */
    int64_t began_us;
    unsigned tries;
};

static void ask_all(struct request *whole, const struct slice *words, int count,
                    bool (*finished)(struct gather *g), void *owner) {
    struct buf text = {0};
    backend_append_words(&text, words, count);
    gather_all_more(whole, buf_slice(&text), finished, owner);
    buf_deinit(&text);
}

static bool has_client(const struct thread *t, const struct swap *s) {
    return s->whole->client && !(s->whole->client->flags & CLIENT_CLOSED) && !t->closing;
}

static void destroy(struct swap *s) {
    mem_free(s->question);
    mem_free(s);
}

static void ask(struct thread *t, struct retry *retry);

static bool on_checked(struct gather *g) {
    struct swap *s = g->owner;
    struct thread *t = g->clients->thread;
    bool swaps = has_client(t, s);
    for (unsigned i = 0; swaps && i < g->part_count; i++) {
        const struct buf *reply = &g->parts[i].reply;
        bool is_moving = resp_is_error(buf_slice(reply), ERROR_TRYAGAIN);
        if (is_moving && !retry_is_over(t, s->began_us)) {
            retry_after(t, &s->retry, s->tries++, ask);
            return false;
        }
        swaps = !is_moving && !resp_is_error(buf_slice(reply), ERROR_OOM) && !merge_is_outage(reply);
        if (!swaps) buf_append_slice(&g->whole->reply, buf_slice(reply));
    }
    if (swaps) ask_all(g->whole, s->question + 1, QUESTION_WORDS - 1, NULL, NULL);
    destroy(s);
    return !swaps;
}

static void ask(struct thread *t, struct retry *retry) {
    struct swap *s = LIST_OWNER(retry, struct swap, retry);
    if (has_client(t, s)) {
        ask_all(s->whole, s->question, QUESTION_WORDS, on_checked, s);
        return;
    }
    deferred_finish(t, s->whole);
    destroy(s);
}

bool swap_take(struct client *c, const struct command_spec *spec, const struct slice *argv) {
    if (spec->id != CMD_SWAPDB || topology_shards(c->servers->map) == 1) return false;
    const struct slice question[QUESTION_WORDS] = {SLICE("_FT.PARTIAL"), argv[0], argv[1], argv[2]};
    struct swap *s = mem_alloc(sizeof(*s));
    *s = (struct swap){.whole = deferred_create(c, spec),
                       .question = slices_copy(question, QUESTION_WORDS),
                       .began_us = io_now_us(c->thread->io)};
    ask_all(s->whole, question, QUESTION_WORDS, on_checked, s);
    return true;
}
