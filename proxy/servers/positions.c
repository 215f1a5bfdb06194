/* Replies come in order, so each answer to a question settles exactly the requests that are unsettled then.
 */
#include "proxy/servers/positions.h"
#include "common/base/num.h"
#include "common/base/split.h"
#include "common/resp/resp_reply.h"
#include "proxy/servers/replica_lag.h"

#define ASK_AGAIN_US 10000000 /* pause before a server that does not know the question is asked again */

static const struct position unknown;

static bool next_number(struct slice *rest, uint64_t *number) {
    struct slice word = slice_take_until(rest, ' ');
    return num_parse_uint64(word.ptr, word.len, number);
}

static struct position parse(struct slice reply) {
    if (!verb_is_answered(VERB_POSITION, reply)) return unknown;
    size_t start = 1 + strlen(verb_specs[VERB_POSITION].answer);
    struct slice rest = {reply.ptr + start, reply.len - start - 2};
    struct position p = {.is_primary = slice_eq(slice_take_until(&rest, ' '), SLICE("primary"))};
    p.stream = upstream_hash(slice_take_until(&rest, ' ')) | 1;
    return next_number(&rest, &p.offset) && next_number(&rest, &p.map_epoch) ? p : unknown;
}

/* Redis replies with an error, and Valkey with OK. */
static void note_refusal(struct upstream *u, struct slice reply) {
    char title[UPSTREAM_TITLE_MAX];
    bool denied = resp_is_error(reply, ERROR_NOPERM);
    if (!denied && !resp_is_error(reply, ERROR_ERR) && !slice_eq(reply, SLICE("+OK\r\n"))) return;
    if (u->progress.silent_until_us == 0)
        log_warning(u->thread->log,
                    "%s does not tell its replication offset, so reads go to the primary instead of %s. %s",
                    upstream_title(u, title), u->primary ? "this replica" : "its replicas",
                    denied
                        ? "If it is a Torc server, give 'server-user' the permission +client|capa"
                        : "'read-policy fresh' and 'read-max-lag' need Torc servers of the proxy's release");
    u->progress.silent_until_us = io_now_us(u->thread->io) + ASK_AGAIN_US;
}

bool positions_are_told(const struct upstream *u) {
    return u->progress.silent_until_us <= io_now_us(u->thread->io);
}

static void settle_all(struct backend *b, const struct position *after) {
    struct position before = b->position;
    b->position = *after;
    while (b->first_unsettled) {
        struct request *r = b->first_unsettled;
        b->first_unsettled = r->behind;
        r->position_wait->settle(b, r, &before, after);
    }
}

static void on_position(struct request *r) {
    struct backend *b = r->owner;
    struct upstream *u = b->upstream;
    bool failed = r->flags & REQUEST_FAILED;
    struct position told = failed ? unknown : parse(buf_slice(&r->reply));
    if (!failed && told.stream == 0) note_refusal(u, buf_slice(&r->reply));
    u->progress.latest = told;
    u->progress.questions--;
    if (!failed) u->progress.is_stalled = false;
    replica_lag_note(u, r->sent_us);
    settle_all(b, &told);
    if (!failed && b->state != BACKEND_CLOSING) outlet_done(&b->out, r->text_at + r->text_len);
}

void positions_ask(struct backend *b, bool unless_asked) {
    static const char question[] = VERB_POSITION_REQUEST;
    struct upstream *u = b->upstream;
    if (unless_asked && b->question_end > b->out.given) return;
    u->own_requests++;
    u->progress.questions++;
    backend_send(b, request_new(u->thread, NULL, on_position, b), question, sizeof(question) - 1);
    b->question_end = outlet_position(&b->out);
    b->owes_question = false;
}

void positions_on_send(struct backend *b, struct request *r) {
    const struct upstream *u = b->upstream;
    struct position_wait *wait = r->position_wait;
    wait->is_asked =
        !backend_is_private(b) && (wait->at_replica || (u->replica_count && positions_are_told(u)));
    b->owes_question |= wait->is_asked;
}

void positions_on_reply(struct backend *b, struct request *r) {
    /* The answer to its question may have overtaken a postponed reply. */
    if (r->postponement || (!r->position_wait->is_asked && b->first_unsettled == NULL)) {
        r->position_wait->settle(b, r, &unknown, &unknown);
        return;
    }
    r->behind = NULL;
    if (b->first_unsettled)
        b->last_unsettled->behind = r;
    else
        b->first_unsettled = r;
    b->last_unsettled = r;
}

void positions_on_close(struct backend *b) {
    settle_all(b, &unknown);
}

void positions_on_lost(struct backend *b, struct request *r) {
    r->position_wait->settle(b, r, &unknown, &unknown);
}
