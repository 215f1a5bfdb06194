/* An inquiry goes to the shard that got the request, wherever its keys are by now. It is repeated with
 * backoff (retry.c) until a primary answers, for at most request-timeout. The answer waits for replicas, so
 * it takes a side connection and not the one that all clients share. */
#include "proxy/ordering/recovery.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "proxy/core/retry.h"
#include "proxy/servers/tracking/tracking_conns.h"

#define DRIFT_DIVISOR 32 /* as for leases, a server's clock may run about 3 % faster than the proxy's */

struct inquiry {
    struct retry retry;
    struct thread *thread;
    struct request *request; /* in no backend's queue, but it keeps REQUEST_SENT so that it is not freed */
    void (*done)(struct thread *t, struct request *r, bool may_resend, void *arg);
    void *arg;
    struct buf error; /* the reply if the outcome stays unknown */
    int64_t begun_us;
    unsigned tries;
    bool keeps_order, was_lost;
    char shard[TOPOLOGY_TEXT_MAX + 1];
};

/* --- which requests are protected --- */

void recovery_note_command(struct client *c, const struct command_spec *spec) {
    c->awaits_jobs |= spec->route == ROUTE_PRIVATE;
    switch (spec->id) {
    case CMD_LPOP:
    case CMD_RPOP:
    case CMD_LMPOP:
    case CMD_LMOVE:
    case CMD_LMOVEM:
    case CMD_RPOPLPUSH:
    case CMD_ZPOPMIN:
    case CMD_ZPOPMAX:
    case CMD_ZMPOP: c->flags |= CLIENT_WORKER; break;
    default:
        if (spec->route == ROUTE_PRIVATE) c->flags |= CLIENT_WORKER; /* their blocking forms */
    }
}

/* An XREAD that blocks could not be resent, because only its server knew what `$` meant. */
static bool suits(const struct command_spec *spec) {
    if (spec->id == CMD_EXEC) return true;
    if (spec->acl & ACL_SCRIPTING || spec->route_kind == ROUTE_KIND_BLOCK_OPTION) return false;
    return spec->flags & (COMMAND_WRITE | COMMAND_READONLY);
}

/* Without `acks` a crash may lose any write, so receipts are worth their cost only to keep workers running.
 */
static bool needs_receipts(const struct client *c) {
    return c->servers->map->has_acks || (c->awaits_jobs && c->servers->map->has_replicas);
}

void recovery_protect(struct request *whole) {
    const struct client *c = whole->client;
    if (!needs_receipts(c) || c->first != whole || !suits(whole->spec)) return;
    whole->flags |= REQUEST_PROTECTED;
    whole->piece = NULL; /* half a reply could not be taken back */
    if (!(whole->spec->flags & COMMAND_READONLY)) whole->sender = c->id;
}

bool recovery_keeps_order(struct request *whole) {
    if (whole->client == NULL) return false;
    if (whole->next == NULL && whole->client->first == whole) whole->flags |= REQUEST_RUNS_ALONE;
    return whole->flags & REQUEST_RUNS_ALONE;
}

/* --- inquiries --- */

static void finish(struct inquiry *q, bool may_resend) {
    q->done(q->thread, q->request, may_resend, q->arg);
    buf_deinit(&q->error);
    mem_free_sized(q, sizeof(*q));
}

static void give_up(struct inquiry *q) {
    buf_append_slice(&q->request->reply, buf_slice(&q->error));
    if (q->was_lost) q->request->flags |= REQUEST_FAILED;
    finish(q, false);
}

/* The server says for how long it has kept every receipt. A name's number is the time at which it was given.
 */
static bool has_never_run(const struct inquiry *q, struct slice reply) {
    size_t start = 1 + strlen(verb_specs[VERB_RECEIPT].answer);
    int64_t complete_us, age_us = io_elapsed_us(q->thread->io) - (int64_t)q->request->name;
    if (!verb_is_answered(VERB_RECEIPT, reply)) return false;
    return num_parse_int64(reply.ptr + start, reply.len - start - 2, &complete_us) &&
           complete_us > age_us + age_us / DRIFT_DIVISOR;
}

static void ask(struct thread *t, struct retry *retry);

static void on_answer(struct request *answer) {
    struct inquiry *q = answer->owner;
    struct thread *t = q->thread;
    struct slice reply = buf_slice(&answer->reply);
    struct resp_token token = resp_first_token(reply);
    if (token.type == '$' && token.text.len) {
        t->stats.replies_recovered++;
        buf_append_slice(&q->request->reply, token.text);
        finish(q, false);
    } else if (q->keeps_order && has_never_run(q, reply)) {
        t->stats.writes_resent++;
        finish(q, true);
    } else if (reply.ptr[0] == '-' && !resp_is_error(reply, ERROR_NOPERM) && !t->closing) {
        retry_after(t, &q->retry, q->tries++, ask);
    } else {
        give_up(q);
    }
}

static void ask(struct thread *t, struct retry *retry) {
    struct inquiry *q = LIST_OWNER(retry, struct inquiry, retry);
    struct servers *s = t->members[CREW_SERVERS];
    uint16_t shard = topology_shard_named(s->map, slice_of(q->shard));
    if (shard == TOPOLOGY_NONE || retry_is_over(t, q->begun_us)) {
        give_up(q);
        return;
    }
    struct backend *b = backend_for_client(servers_upstream(s, shard), 0, 2, conns_side(0, 0), NULL);
    if (b)
        backend_send_name(b, request_new(t, NULL, on_answer, q), VERB_RECEIPT, q->request);
    else
        retry_after(t, retry, q->tries++, ask);
}

bool recovery_is_possible(const struct backend *b, const struct request *r) {
    return r->name && b->keeps_receipts && r->text_at < b->out.given && !b->upstream->thread->closing;
}

void recovery_begin(struct backend *b, struct request *r, struct request *whole,
                    void (*done)(struct thread *t, struct request *r, bool may_resend, void *arg),
                    void *arg) {
    const struct upstream *u = b->upstream;
    struct inquiry *q = mem_alloc(sizeof(*q));
    *q = (struct inquiry){.thread = u->thread,
                          .request = r,
                          .done = done,
                          .arg = arg,
                          .begun_us = io_now_us(u->thread->io),
                          .keeps_order = recovery_keeps_order(whole),
                          .was_lost = b->state == BACKEND_CLOSING};
    memcpy(q->shard, u->shard, sizeof(q->shard));
    if (q->was_lost)
        buf_printf(
            &q->error,
            "-ERR shard '%s' at %s did not reply, and no receipt tells the outcome; if it was a write it "
            "may have happened\r\n",
            u->shard, u->at);
    else
        buf_append_slice(&q->error, buf_slice(&r->reply));
    buf_clear(&r->reply);
    retry_after(q->thread, &q->retry, 0, ask);
}

static void answer_part(struct thread *t, struct request *r, bool may_resend, void *arg) {
    if (may_resend)
        request_fail(t, r, "CLUSTERDOWN the shard's primary has failed. Nothing was executed");
    else
        request_answer(t, r);
    request_let_go(t, r);
}

bool recovery_take_part(struct backend *b, struct request *r, struct request *whole) {
    if (!recovery_is_possible(b, r)) return false;
    recovery_begin(b, r, whole, answer_part, NULL);
    return true;
}
