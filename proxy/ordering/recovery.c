/* An inquiry goes to the shard that got the request, wherever its keys are by now. It is repeated with
 * backoff (retry.c) until a primary answers, for as long as outage.h allows. The answer waits for replicas,
 * so inquiries have a connection of their own. */
#include "proxy/ordering/recovery.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "proxy/core/retry.h"
#include "proxy/ordering/blocked.h"
#include "proxy/ordering/detour.h"
#include "proxy/ordering/old_receipts.h"
#include "proxy/ordering/outage.h"
#include "proxy/servers/script_errors.h"
#include <inttypes.h>
#include <stdio.h>

#define COLLECTED_BYTES 16384 /* a longer reply is worth passing on without a copy */

struct inquiry {
    struct retry retry;
    struct link doubt; /* in backend.doubts, after UNCONFIRMED */
    struct thread *thread;
    struct recovery of;
    struct buf error; /* the reply if the outcome stays unknown */
    int64_t since_us;
    uint64_t epoch;                       /* of the shard that is being asked */
    char old_name[OLD_RECEIPTS_NAME_MAX]; /* empty unless the request was sent to release 0.5.0 */
    unsigned tries;
    bool was_lost, is_across;
};

bool recovery_may_be_passed(const struct request *r) {
    const struct client *c = request_whole(r)->client;
    if (c == NULL || !(c->order.flight.effects & (EFFECTS_WRITES | EFFECT(PROGRAM)))) return false;
    for (const struct request *later = request_whole(r)->next; later; later = later->next) {
        if (later->spec == NULL || later->spec->flags & COMMAND_READONLY) continue;
        if (later->place == r->place || later->place == REQUEST_NO_PLACE || later->spans || r->spans ||
            (later->flags | r->flags) & REQUEST_RUNS_SCRIPT)
            return true;
    }
    return false;
}

/* Such a reply has a receipt of any size, because it may be the only copy of a job. */
static bool may_take_data(const struct request *r) {
    return r->spec &&
           (command_takes_data(r->spec) || r->spec->id == CMD_EXEC || r->flags & REQUEST_RUNS_SCRIPT);
}

/* Whether to collect a reply before passing it on. If a server fails after the client has got half a reply,
 * the proxy must close that client, and its other requests fail too. */
bool recovery_collects(const struct backend *b, const struct request *r) {
    if (!b->understands[VERB_SENDER] || r->client == NULL || r->flags & REQUEST_PASSING) return false;
    bool has_effects = r->client->order.flight.effects & (EFFECTS_WRITES | EFFECT(PROGRAM) | EFFECT(MESSAGE));
    return b->reply_bytes < (has_effects ? RECEIPT_BYTES_MAX : COLLECTED_BYTES) ||
           (has_effects && may_take_data(r));
}

/* --- the answer --- */

static void finish(struct inquiry *q, bool may_resend) {
    list_remove(&q->doubt);
    if (q->old_name[0]) {
        mem_free(q->of.request->name);
        q->of.request->name = NULL;
        q->of.request->flags &= (uint16_t)~REQUEST_NAMED;
    }
    request_set_state(q->of.whole, REQUEST_AWAITS_REPLY);
    q->of.done(q->thread, q->of.request, may_resend, q->of.arg);
    buf_deinit(&q->error);
    mem_free_sized(q, sizeof(*q));
}

static void give_up(struct inquiry *q) {
    buf_append_slice(&q->of.request->reply, buf_slice(&q->error));
    if (q->was_lost) q->of.request->flags |= REQUEST_FAILED;
    finish(q, false);
}

/* A receipt holds all of the server's output for the request, so pushes before the reply are skipped. */
static void take_reply(struct inquiry *q, struct slice receipt) {
    struct request *r = q->of.request;
    const char *at = receipt.ptr, *end = at + receipt.len, *start;
    do {
        start = at;
        if (at == end || !resp_value_skip(&at, end)) {
            give_up(q);
            return;
        }
    } while (*start == '>');
    q->thread->stats.replies_recovered++;
    buf_append(&r->reply, start, (size_t)(at - start));
    if (*start == '-') r->may_have_run = script_errors_take_mark(&r->reply, true);
    finish(q, false);
}

static void ask(struct thread *t, struct retry *retry);

/* A server of release 0.5.0 proves only that the named request has not run, and nothing about later ones. */
static bool has_not_run(const struct inquiry *q, struct slice reply) {
    const struct request *r = q->of.request;
    if (r->losses >= REQUEST_LOSSES_MAX) return false;
    if (q->old_name[0])
        return old_receipts_prove_absence(reply, request_name_age_ms(q->thread, r->name)) &&
               !r->name->precedes_write;
    return verb_is_answered(VERB_OUTCOME, reply) &&
           !(slice_eq(reply, SLICE("+" VERB_ABSENT_PASSED "\r\n")) && r->name->precedes_write);
}

static void on_answer(struct request *answer) {
    struct inquiry *q = answer->owner;
    struct request *r = q->of.request;
    struct slice reply = buf_slice(&answer->reply);
    r->name->precedes_write = recovery_may_be_passed(r);
    if (reply.ptr[0] == '$') {
        take_reply(q, resp_first_token(reply).text);
    } else if (has_not_run(q, reply)) {
        q->thread->stats.writes_resent++;
        r->name->absent_epoch = q->epoch;
        finish(q, true);
    } else if (reply.ptr[0] == '-' && !resp_is_error(reply, ERROR_NOPERM) && !q->thread->closing) {
        retry_after(q->thread, &q->retry, q->tries++, ask);
    } else {
        give_up(q);
    }
}

/* --- asking --- */

/* A pop is answered at its own timeout, while the inquiry continues. Any other blocking command may have
 * moved an element that cannot be put back, so its client waits for the outcome. */
static void tend_blocked_client(struct inquiry *q) {
    struct request *r = q->of.request;
    if (r->client && outage_drops(r)) client_close(r->client, false);
    if (r->client == NULL || io_now_us(q->thread->io) < q->of.timeout_at_us) return;
    if (!blocked_pops(r->spec) || r->client->tracker || r->client->first != r) return;
    q->since_us = io_now_us(q->thread->io);
    blocked_time_out(q->thread, r);
    buf_clear(&r->reply);
}

/* A blocking command across shards has its timeout in waiters.h. */
static bool goes_on(struct inquiry *q, const struct upstream *u) {
    struct thread *t = q->thread;
    struct outage_case k = {
        .whole = q->of.whole, q->of.text, u, &q->since_us, OUTAGE_IN_DOUBT, .needs_others = q->is_across};
    if (q->of.timeout_at_us && t->conf->set_timeout_ms == 0 && !t->closing) tend_blocked_client(q);
    k.blocks = q->of.timeout_at_us || (q->is_across && q->of.whole->spec->flags & COMMAND_BLOCKING);
    return outage_judge(t, &k) == OUTAGE_INQUIRES;
}

static void name_state(struct inquiry *q, const struct upstream *u) {
    q->of.whole->state = REQUEST_AWAITS_INQUIRY;
    q->of.whole->awaited_shard = u->number;
}

static void ask(struct thread *t, struct retry *retry) {
    struct inquiry *q = LIST_OWNER(retry, struct inquiry, retry);
    struct servers *s = t->members[CREW_SERVERS];
    const struct request_name *name = q->of.request->name;
    uint16_t shard = topology_shard_named(s->map, slice_of(name->shard));
    if (shard == TOPOLOGY_NONE || !goes_on(q, servers_upstream(s, shard))) {
        give_up(q);
        return;
    }
    struct upstream *u = servers_upstream(s, shard);
    name_state(q, u);
    struct backend *b = backend_find_or_open(u, 0, 2, CONNS_INQUIRIES, NULL);
    if (b == NULL) {
        retry_after(t, retry, q->tries++, ask);
        return;
    }
    char text[96];
    snprintf(text, sizeof(text), "%" PRIu64 " %" PRIu64 " %" PRId64 " %" PRIu64, name->sender, name->number,
             request_name_age_ms(t, name), name->connection);
    q->epoch = s->map->shards[shard].epoch;
    enum verb verb = q->old_name[0] ? VERB_RECEIPT : VERB_OUTCOME;
    backend_ask(b, on_answer, q, 0, VERB_ARGV(verb, slice_of(q->old_name[0] ? q->old_name : text)),
                VERB_ARGC);
}

/* --- beginning --- */

/* Names `r` for the inquiry. Only a lost connection must be fenced: after UNCONFIRMED, the request has
 * already ended at the server. */
static void give_name(const struct backend *b, struct request *r) {
    const struct thread *t = b->upstream->thread;
    if (r->name == NULL) {
        r->name = mem_alloc(sizeof(*r->name));
        *r->name =
            (struct request_name){.sender = b->sender,
                                  .number = r->number,
                                  .first_sent_us = io_elapsed_us(t->io) - (io_now_us(t->io) - r->sent_us)};
        r->flags |= REQUEST_NAMED;
    }
    r->name->connection = b->state == BACKEND_CLOSING ? b->sender : 0;
    memcpy(r->name->shard, b->upstream->shard, sizeof(r->name->shard));
    r->losses++;
}

void recovery_begin(struct backend *b, const struct recovery *recovery) {
    const struct upstream *u = b->upstream;
    struct request *r = recovery->request;
    struct inquiry *q = mem_alloc(sizeof(*q));
    *q = (struct inquiry){.thread = u->thread, .of = *recovery, .was_lost = b->state == BACKEND_CLOSING};
    q->is_across = b->kind == BACKEND_COORDINATING;
    bool counts_from_send = (!q->was_lost && !q->is_across) || u->thread->conf->set_timeout_ms;
    q->since_us = counts_from_send && !recovery->timeout_at_us ? r->sent_us : io_now_us(u->thread->io);
    list_init(&q->doubt);
    if (backend_has_sent(b, r)) give_name(b, r);
    if (backend_has_sent(b, r) && !b->understands[VERB_SENDER])
        old_receipts_format(b, r, q->old_name);
    else if (b->has_refused_repeat && !b->understands[VERB_SENDER] && (b->received || b->sender == 0))
        r->losses = REQUEST_LOSSES_MAX;
    if (q->was_lost) {
        buf_printf(&q->error, "-" BACKEND_LOST_ERROR "\r\n", u->shard, u->at, b->why_closed);
        outage_note(recovery->whole->client);
    } else {
        buf_append_slice(&q->error, buf_slice(&r->reply));
        list_append(&b->doubts, &q->doubt);
    }
    buf_clear(&r->reply);
    name_state(q, u);
    if (!(recovery->whole->flags & REQUEST_RUNS_ALONE)) detour_begin_anew(recovery->whole);
    retry_after(q->thread, &q->retry, 0, ask);
}

static void answer_part(struct thread *t, struct request *r, bool may_resend, void *named) {
    if (may_resend) {
        if (named) request_copy_name(named, r);
        request_fail(t, r, "CLUSTERDOWN the shard's primary has failed. Nothing was executed");
    } else {
        request_answer(t, r);
    }
    request_let_go(t, r);
}

bool recovery_take_part(struct backend *b, struct request *r, struct request *whole, struct request *named,
                        struct slice text) {
    if (outage_judge(b->upstream->thread, &(struct outage_case){b, .attempt = r}) != OUTAGE_INQUIRES)
        return false;
    recovery_begin(b, &(struct recovery){r, whole, text, .done = answer_part, .arg = named});
    return true;
}
