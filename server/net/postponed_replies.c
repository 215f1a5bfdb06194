/* Postponed replies: on a proxy's shared connection, other replies overtake one that waits long for
 * durability.
 *
 *      requests   SET a 1      GET b
 *      replies    >postponed   b       … a is safe, or has timed out …   >due 0   OK or UNCONFIRMED
 *
 * A mark (output.c) holds the output of a whole turn. Its spans say which bytes wait, and for what. They are
 * used only if the mark grows old or fails. A postponed reply stays here until it is safe, so the proxy
 * cannot acknowledge a write too early. */
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/protocol/verbs.h"
#include "common/resp/resp_reply.h"
#include "server/exec/connection_halt.h"
#include "server/net/net_int.h"
#include "server/receipts/core/numbered.h"

struct needs {
    uint64_t position; /* at the commit gate */
    struct durability_wait wait;
};

struct span {
    size_t start, end; /* offsets in the turn's output */
    struct needs needs;
    uint64_t read; /* the request's number if it has changed nothing (numbered.h), or 0 */
};

struct postponed_reply {
    struct link link;
    int64_t number, since_ms;
    struct needs needs;
    uint64_t read; /* as in its span */
    struct buf bytes;
};

struct postponed {
    struct client *client;
    struct link link;    /* in net.postponing, while it has replies */
    struct link replies; /* oldest first */
    int64_t next_number, first_unvisited;
    /* Of the output that is still in the session's writer: */
    struct buf spans;
    size_t span_start;
    struct needs highest;
};

static bool is_safe(const struct net *net, const struct needs *n) {
    return n->position <= net->gate->safe && durability_reached(net->durability, &n->wait);
}

/* --- spans --- */

static void raise_to(uint64_t *position, uint64_t other) {
    if (other > *position) *position = other;
}

/* A blocked request keeps its needs, because its reply is still to come. */
static void end_span(struct postponed *p, struct session *s) {
    struct span span = {p->span_start, resp_writer_bytes(&s->reply), .needs.position = s->gate_position};
    p->span_start = span.end;
    if (s->durability_wait) span.needs.wait = *s->durability_wait;
    uint64_t any = span.needs.position;
    for (unsigned i = 0; i < WAIT_LINES; i++)
        any |= span.needs.wait.positions[i];
    if (!any) return;
    if (!(s->flags & SESSION_BLOCKED)) {
        s->gate_position = 0;
        if (s->durability_wait) *s->durability_wait = (struct durability_wait){0};
    }
    if (span.start == span.end) return;
    if (s->numbering) span.read = numbered_read_since(s->numbering, span.start);
    buf_append(&p->spans, &span, sizeof(span));
    raise_to(&p->highest.position, span.needs.position);
    for (unsigned i = 0; i < WAIT_LINES; i++)
        raise_to(&p->highest.wait.positions[i], span.needs.wait.positions[i]);
}

void postponed_begin_request(struct session *s) {
    if (s->flags & SESSION_PRIMARY) return; /* the replication stream has no client */
    struct client *c = client_of(s);
    if (c->postponed == NULL) {
        c->postponed = mem_zalloc(sizeof(*c->postponed));
        c->postponed->client = c;
        list_init(&c->postponed->link);
        list_init(&c->postponed->replies);
    }
    end_span(c->postponed, s);
}

bool postponed_end_turn(struct client *c) {
    struct postponed *p = c->postponed;
    end_span(p, &c->session);
    p->span_start = 0;
    if (!c->net->gate->promised || c->net->gate->suspended) p->highest.position = 0;
    if (!is_safe(c->net, &p->highest)) return true;
    buf_clear(&p->spans);
    p->highest = (struct needs){0};
    return false;
}

void postponed_fill_mark(struct postponed *p, struct gate_mark *mark) {
    raise_to(&mark->position, p->highest.position);
    mark->durability_wait = mem_alloc(sizeof(*mark->durability_wait));
    *mark->durability_wait = p->highest.wait;
    mark->has_spans = true;
    mark->spans = p->spans;
    p->spans = (struct buf){0};
    p->highest = (struct needs){0};
}

/* --- postponing --- */

/* While an old reply waits, new ones need not age. Beyond the limit, marks stay and so stop the input. */
bool postponed_wait_is_long(const struct client *c) {
    if (client_output_memory(c) > NET_UNREAD_MAX) return false;
    const struct link *replies = &c->postponed->replies;
    int64_t since_ms = list_empty(replies)
                           ? c->marks->marks[c->marks->first].since_ms
                           : LIST_OWNER(replies->next, struct postponed_reply, link)->since_ms;
    return net_now_ms(c->net) - since_ms >= HALT_AFTER_MS;
}

/* Returns NULL if the span's reply is safe. */
static struct postponed_reply *postpone(struct client *c, const struct gate_mark *mark,
                                        const struct span *span) {
    struct postponed *p = c->postponed;
    struct needs needs = span->needs;
    if (mark->position == 0) needs.position = 0; /* the gate was suspended */
    if (is_safe(c->net, &needs)) return NULL;
    struct postponed_reply *r = mem_alloc(sizeof(*r));
    *r = (struct postponed_reply){
        .number = p->next_number++, .since_ms = mark->since_ms, .needs = needs, .read = span->read};
    if (r->read) c->session.numbering->has_postponed_reads = true;
    list_init(&r->link);
    list_append(&p->replies, &r->link);
    if (!list_linked(&p->link)) list_append(&c->net->postponing, &p->link);
    c->session.unsent_memory += sizeof(*r);
    return r;
}

void postponed_take(struct client *c, const struct gate_mark *mark, const struct resp_chunk *end,
                    struct resp_writer *rest) {
    const struct span *spans = (const void *)mark->spans.ptr;
    size_t count = mark->spans.len / sizeof(*spans), i = 0, offset = 0;
    struct postponed_reply *r = NULL;
    struct resp_scan scan = {0};
    enum resp_result result = RESP_OK;
    for (const struct resp_chunk *chunk = mark->chunk; chunk != end; chunk = chunk->next) {
        for (size_t at = 0, used; at < chunk->len; at += used, offset += used) {
            const char *bytes = resp_chunk_bytes(chunk) + at;
            if (result == RESP_OK) { /* a reply or a push begins */
                while (i < count && spans[i].end <= offset)
                    i++;
                bool waits = i < count && spans[i].start <= offset && bytes[0] != '>';
                r = waits ? postpone(c, mark, &spans[i]) : NULL;
                if (r) resp_raw(rest, PUSH_POSTPONED, strlen(PUSH_POSTPONED));
            }
            result = resp_scan(&scan, bytes, chunk->len - at, &used);
            must(result != RESP_ERR);
            if (r) {
                buf_append(&r->bytes, bytes, used);
                c->session.unsent_memory += used;
            } else {
                resp_raw(rest, bytes, used);
            }
        }
    }
}

void postponed_visit_reads(struct session *s,
                           void (*visit)(struct session *s, uint64_t number, struct slice reply)) {
    struct postponed *p = client_of(s)->postponed;
    for (struct link *at = p->replies.prev; at != &p->replies; at = at->prev) {
        const struct postponed_reply *r = LIST_OWNER(at, struct postponed_reply, link);
        if (r->number < p->first_unvisited) break;
        if (r->read) visit(s, r->read, buf_slice(&r->bytes));
    }
    p->first_unvisited = p->next_number;
}

/* --- the end of a wait --- */

static void free_reply(struct postponed *p, struct postponed_reply *r) {
    p->client->session.unsent_memory -= sizeof(*r) + r->bytes.len;
    list_remove(&r->link);
    buf_deinit(&r->bytes);
    mem_free(r);
    if (list_empty(&p->replies)) list_remove(&p->link);
}

void postponed_settle(struct net *net, const char *error, int64_t until_ms, bool only_replicas) {
    LIST_FOR(it, tmp, &net->postponing) {
        struct postponed *p = LIST_OWNER(it, struct postponed, link);
        struct resp_writer w;
        resp_writer_init(&w, net->parts.resp_pool);
        LIST_FOR(at, next, &p->replies) {
            struct postponed_reply *r = LIST_OWNER(at, struct postponed_reply, link);
            bool fails = error && r->since_ms <= until_ms &&
                         (!only_replicas || durability_awaits_replicas(net->durability, &r->needs.wait));
            if (!fails && !is_safe(net, &r->needs)) continue;
            resp_raw(&w, PUSH_DUE, strlen(PUSH_DUE));
            resp_int(&w, r->number);
            if (fails) {
                resp_error(&w, error);
                exec_count_error(net->exec, w.error_code);
            } else {
                resp_raw(&w, r->bytes.ptr, r->bytes.len);
            }
            free_reply(p, r);
        }
        if (w.first) client_output_overtake(p->client, &w);
        resp_writer_deinit(&w);
    }
}

void postponed_destroy(struct postponed **p) {
    if (*p == NULL) return;
    LIST_FOR(at, next, &(*p)->replies) {
        free_reply(*p, LIST_OWNER(at, struct postponed_reply, link));
    }
    buf_deinit(&(*p)->spans);
    mem_free(*p);
    *p = NULL;
}
