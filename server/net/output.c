/* From replies to sends.
 *
 *      session.reply (writer) ── collect ─► out_first ─► chunk ─► chunk ─► … ─► out_last
 *                                           └ given to the stream ┘└ waits: for on_sent, or for the commit
 * gate
 *
 * A client is on net.output when it has something to say, was told to close once it has said it, or ended its
 * own sending. net_flush takes them all, once per turn: one send each. While a send is under way the rest
 * waits for on_sent, which puts the client back on the list.
 *
 * The commit gate holds parts of the chain: a mark names the first chunk that needs the journal to be safe up
 * to a position. What lies before the first mark may leave, what lies behind it waits, even when it needs
 * nothing itself: the order of a connection is kept. Only a proxy's shared connection may
 * change that order (postponed_replies.c). */
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/connection/login.h"
#include "common/resp/resp_reply.h"
#include "server/exec/connection_halt.h"
#include "server/keyspace/request/replies.h"
#include "server/memory/budget/rules.h"
#include "server/net/net_int.h"
#include "server/receipts/core/numbered.h"
#include "server/repl/primary/replicas.h"
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#define PUSH_DELAY_US     200
#define SHARED_LIMITS_MAX 32 /* a proxy's downlink may use the output limit so many times */

/* Of one send. What the kernel takes at once it copies within the turn, into pages that a virtual machine may
 * have to find first: 4 MiB, as much as a socket holds, can take 15 ms. */
#define SEND_BYTES_MAX (256 * 1024)

#define REPLICA_DEFAULT_BYTES ((size_t)256 << 20) /* the default of client-output-buffer-limit */
#define SILENT_REPLICA_TICKS  10                  /* of seconds; a replica acknowledges in each */
#define SILENT_REPLICA_BYTES  ((size_t)16 << 20)  /* may wait for a silent replica, */
#define SILENT_MACHINE_SHARE  4                   /* or this part of a small container, */
#define SILENT_REPLICA_SHARE  8                   /* and this part of maxmemory */

/* Output that no limit counts, as in Redis, which has so much room of each client's own before its list of
 * replies begins. Without it a limit of a few bytes would keep out whoever wants to correct it. */
#define OUTPUT_FREE_BYTES (16 * 1024)

static bool is_downlink(const struct client *c) {
    const uint64_t flags = SESSION_PROXY | SESSION_SUBSCRIBED;
    return (c->session.flags & flags) == flags;
}

/* A proxy's subscribers stay connected through a crash, and no file has their messages. So a downlink's
 * output leaves before the replies that acknowledge those messages. */
void client_output_ready(struct client *c) {
    if (c->state & CLIENT_CLOSED) return;
    if (unlikely(c->state & CLIENT_DELAYED)) {
        c->state &= ~(uint32_t)CLIENT_DELAYED;
        list_remove(&c->output);
    }
    if (list_linked(&c->output)) return;
    if (unlikely(is_downlink(c)))
        list_prepend(&c->net->output, &c->output);
    else
        list_append(&c->net->output, &c->output);
}

/* Messages to subscribers cost the kernel far more to send than the server to write, so those of several busy
 * turns go out together. A downlink's messages cannot wait, because their replies would overtake them. */
void client_push_ready(struct client *c) {
    struct net *net = c->net;
    if (unlikely(is_downlink(c))) {
        const struct session *publisher = exec_running_session(net->exec);
        if (publisher && net_session_is_client(publisher)) client_of(publisher)->state |= CLIENT_PUBLISHED;
        client_output_ready(c);
    }
    if (list_linked(&c->output)) return;
    if (list_empty(&net->pushes)) net->pushes_since_us = io_now_us(net->io);
    c->state |= CLIENT_DELAYED;
    list_append(&net->pushes, &c->output);
}

size_t client_output_bytes(const struct client *c) {
    return c->session.unsent_bytes + resp_writer_bytes(&c->session.reply);
}

/* --- limits --- */

enum conf_client_class client_class(const struct client *c) {
    if ((c->session.flags & (SESSION_REPLICA | SESSION_MONITOR)) == SESSION_REPLICA)
        return CONF_CLIENT_REPLICA;
    return c->session.flags & SESSION_SUBSCRIBED ? CONF_CLIENT_PUBSUB : CONF_CLIENT_NORMAL;
}

/* A watcher gets what others do, as a subscriber does: without a limit for it as the normal client that it
 * is, the subscribers' counts. */
static const struct conf_output_limit *limit_of(const struct client *c) {
    const struct conf_output_limit *limits = c->net->conf.output_limits.class;
    const struct conf_output_limit *limit = &limits[client_class(c)];
    bool none = limit->hard_bytes == 0 && limit->soft_bytes == 0;
    return none && c->session.flags & SESSION_MONITOR ? &limits[CONF_CLIENT_PUBSUB] : limit;
}

/* A proxy subscribes for many clients, and applies the limit to each itself. So here each of its
 * subscriptions gets the limit, unless a stalled proxy would then take the memory of the data. */
static size_t bytes_per_subscription(const struct client *c, size_t bytes) {
    const struct keyspace *ks = c->net->keyspace;
    size_t count = 0;
    if ((ks->conf.maxmemory && bytes > ks->conf.maxmemory / 4) || !replies_may_grow(ks, 0, bytes))
        return bytes;
    for (int kind = 0; kind < PUBSUB_KINDS; kind++)
        count += pubsub_session_count(&c->session, kind);
    return bytes / MIN(MAX(count, 1), SHARED_LIMITS_MAX);
}

static void close_for_output(struct client *c) {
    if (c->session.flags & SESSION_CLOSE_NOW) return;
    struct buf line = {0};
    client_describe(c, &line);
    log_warning(c->net->log, "Client %s scheduled to be closed ASAP for overcoming of output buffer limits.",
                buf_cstr(&line));
    buf_deinit(&line);
    c->net->stats.output_limit_closed++;
    client_close_soon(c, NULL);
}

/* The default limit would take a small server past its sizing rule, or any server past its machine's memory.
 * A replica that has never answered is loading its snapshot, and always keeps that limit. */
static bool has_outgrown_silence(const struct client *c, const struct conf_output_limit *limit,
                                 size_t bytes) {
    const struct replica *replica = c->session.replica;
    const struct keyspace *ks = c->net->keyspace;
    if (bytes == 0) return false;
    uint64_t memory_limit = budget_limit(ks->budget),
             base_bytes = MIN(SILENT_REPLICA_BYTES, budget_machine_part(ks->budget, SILENT_MACHINE_SHARE));
    return bytes > base_bytes + memory_limit / SILENT_REPLICA_SHARE &&
           limit->hard_bytes == REPLICA_DEFAULT_BYTES && replica->state == REPLICA_ONLINE && !replica->far &&
           replica->has_acked &&
           ((memory_limit && replica->silent_ticks >= SILENT_REPLICA_TICKS) ||
            budget_machine_is_full(ks->budget, ks->replies.bytes));
}

void client_check_output_limit(struct client *c) {
    struct net *net = c->net;
    const struct conf_output_limit *limit = limit_of(c);
    if (likely(limit->hard_bytes == 0 && limit->soft_bytes == 0) || client_is_unlimited(c)) return;
    size_t bytes = client_output_bytes(c);
    if (bytes <= OUTPUT_FREE_BYTES) bytes = 0;
    if (bytes && is_downlink(c)) bytes = bytes_per_subscription(c, bytes);
    if (unlikely(c->session.replica != NULL)) {
        bytes += c->session.replica->owed;
        if (bytes <= *net->parts.backlog_size) bytes = 0; /* it could go on from there anyway */
    }
    bool over = (limit->hard_bytes && bytes >= limit->hard_bytes) ||
                (unlikely(c->session.replica != NULL) && has_outgrown_silence(c, limit, bytes));
    if (limit->soft_bytes && bytes >= limit->soft_bytes) {
        int64_t now_ms = net_now_ms(net);
        if (c->soft_since_ms == 0) c->soft_since_ms = now_ms;
        over |= now_ms - c->soft_since_ms > limit->soft_seconds * 1000;
    } else {
        c->soft_since_ms = 0;
    }
    if (unlikely(over)) close_for_output(c);
}

void client_check_login_stall(struct client *c) {
    if (client_never_logged_in(c) && io_stream_sending(&c->stream) &&
        net_now_ms(c->net) - c->active_ms > LOGIN_STALL_US / 1000)
        close_for_output(c);
}

/* Gives back the chunks from `chunk` up to `end`. */
static inline void release_chunks(struct client *c, struct resp_chunk *chunk, const struct resp_chunk *end) {
    for (struct resp_chunk *next; chunk != end; chunk = next) {
        next = chunk->next;
        c->session.unsent_bytes -= chunk->len;
        c->session.unsent_memory -= resp_chunk_own_memory(chunk);
        chunk->next = NULL;
        resp_chunks_return(c->net->parts.resp_pool, chunk);
    }
}

/* Call after the output has shrunk. */
static inline void resume_input(struct client *c) {
    if (likely(!(c->state & CLIENT_CLOGGED)) || client_is_clogged(c) || c->state & CLIENT_CLOSED) return;
    c->state &= ~(uint32_t)CLIENT_CLOGGED;
    io_stream_recv_resume(&c->stream);
    if (c->query || client_has_input(c)) client_input_ready(c);
}

/* --- the commit gate --- */

/* Takes what the session waits for besides. */
static void add_mark(struct client *c, struct resp_chunk *chunk, uint64_t position, uint64_t push_position,
                     bool withheld) {
    struct gate_marks *m = c->marks;
    if (m == NULL) {
        m = c->marks = mem_zalloc(sizeof(*m));
        m->client = c;
        m->marks = m->own;
        m->cap = sizeof(m->own) / sizeof(*m->own);
        list_append(&c->net->gated, &m->link);
        c->session.flags |= SESSION_GATED;
    }
    if (m->count == m->cap) {
        if (m->first) memmove(m->marks, m->marks + m->first, (m->count - m->first) * sizeof(*m->marks));
        m->count -= m->first;
        m->first = 0;
        if (m->count * 2 >= m->cap) {
            struct gate_mark *more = mem_alloc(2 * m->cap * sizeof(*more));
            memcpy(more, m->marks, m->count * sizeof(*more));
            if (m->marks != m->own) mem_free(m->marks);
            m->marks = more;
            m->cap *= 2;
        }
    }
    struct gate_mark *mark = &m->marks[m->count++];
    *mark = (struct gate_mark){position, push_position, chunk, .withheld = withheld,
                               .since_ms = net_now_ms(c->net)};
    if (c->postponed) {
        postponed_fill_mark(c->postponed, mark);
    } else {
        mark->durability_wait = c->session.durability_wait;
        c->session.durability_wait = NULL;
    }
    if (mark->position > c->net->gate->safe) commit_gate_note_wait(c->net->gate);
}

static void pop_mark(struct gate_marks *m) {
    mem_free(m->marks[m->first].durability_wait);
    buf_deinit(&m->marks[m->first++].spans);
}

static void free_marks(struct client *c) {
    if (c->marks == NULL) return;
    list_remove(&c->marks->link);
    while (c->marks->first < c->marks->count)
        pop_mark(c->marks);
    if (c->marks->marks != c->marks->own) mem_free(c->marks->marks);
    mem_free_sized(c->marks, sizeof(*c->marks));
    c->marks = NULL;
    c->session.flags &= ~(uint64_t)SESSION_GATED;
}

/* A downlink's pushes wait for the writes before them, and a crash loses what waits. So the publisher's
 * replies wait as long, unless the disk has stalled: Redis answers PUBLISH then. */
static bool waits_for_pushes(const struct net *net, uint64_t push_position) {
    return push_position > net->gate->safe && net->late_position <= net->gate->safe && !net->gate->suspended;
}

static bool may_leave(const struct net *net, const struct gate_mark *mark) {
    if (unlikely(mark->withheld && net->withheld) || waits_for_pushes(net, mark->push_position)) return false;
    return mark->position <= net->gate->safe && durability_reached(net->durability, mark->durability_wait);
}

void net_gate_opened(void *owner) {
    struct net *net = owner;
    LIST_FOR(it, tmp, &net->gated) {
        struct gate_marks *m = LIST_OWNER(it, struct gate_marks, link);
        struct client *c = m->client;
        uint32_t before = m->first;
        while (m->first < m->count && may_leave(net, &m->marks[m->first]))
            pop_mark(m);
        if (m->first != before) client_output_ready(c);
        if (m->first == m->count) free_marks(c);
    }
    postponed_settle(net, NULL, 0, false);
}

/* Writes what `chain` holds again: messages as they are, each reply as the error. */
static void write_failed(struct exec *x, struct resp_writer *w, const struct resp_chunk *chain,
                         const struct resp_chunk *end, const char *error) {
    struct resp_scan scan = {0};
    struct buf element = {0};
    for (; chain != end; chain = chain->next) {
        for (size_t at = 0, used; at < chain->len; at += used) {
            const char *bytes = resp_chunk_bytes(chain) + at;
            enum resp_result result = resp_scan(&scan, bytes, chain->len - at, &used);
            must(result != RESP_ERR);
            if (scan.type == '>') buf_append(&element, bytes, used);
            if (result == RESP_MORE) continue;
            if (scan.type == '>') {
                resp_raw(w, element.ptr, element.len);
            } else {
                resp_error(w, error);
                exec_count_error(x, w->error_code);
            }
            buf_clear(&element);
        }
    }
    buf_deinit(&element);
}

/* Replaces the unsent chunks from `first` up to `end` with what `w` holds, which is not empty. */
static void replace_part(struct client *c, struct resp_chunk *first, struct resp_chunk *end,
                         struct resp_writer *w) {
    struct resp_chunk *before = NULL, *last = w->last;
    for (struct resp_chunk *at = c->out_first; at != first; at = at->next)
        before = at;
    if (c->session.numbering) c->session.numbering->rewritten = c->session.numbering->collected;
    c->session.unsent_bytes += resp_writer_bytes(w);
    c->session.unsent_memory += resp_writer_memory(w);
    struct resp_chunk *chain = resp_writer_take(w);
    last->next = end;
    *(before ? &before->next : &c->out_first) = chain;
    if (end == NULL) c->out_last = last;
    if (c->out_unsent == first) c->out_unsent = chain;
    release_chunks(c, first, end);
    resume_input(c);
}

void client_output_overtake(struct client *c, struct resp_writer *w) {
    struct resp_chunk *gated = c->marks ? c->marks->marks[c->marks->first].chunk : NULL;
    replace_part(c, gated, gated, w);
    client_output_ready(c);
}

/* Removes the oldest mark. Its replies become `error`; without one, those that must wait are postponed.
 * Subscribers of RESP2 get messages only, which may leave. */
static void rewrite_first(struct client *c, const char *error) {
    struct gate_marks *m = c->marks;
    const struct gate_mark *mark = &m->marks[m->first];
    struct resp_chunk *end = m->first + 1 < m->count ? mark[1].chunk : NULL;
    struct resp_writer w;
    resp_writer_init(&w, c->net->parts.resp_pool);
    if (error == NULL)
        postponed_take(c, mark, end, &w);
    else if (c->session.reply.proto != 2 || !(c->session.flags & SESSION_SUBSCRIBED))
        write_failed(c->net->exec, &w, mark->chunk, end, error);
    if (w.first) replace_part(c, mark->chunk, end, &w);
    resp_writer_deinit(&w);
    pop_mark(m);
    if (m->first == m->count) free_marks(c);
    client_output_ready(c);
}

/* Also called before replies fail, so that the error reaches only those that wait. */
static void postpone_marks(struct client *c) {
    while (c->marks && exec_may_halt(&c->session)) {
        const struct gate_mark *mark = &c->marks->marks[c->marks->first];
        if (!mark->has_spans || (mark->withheld && c->net->withheld)) return;
        rewrite_first(c, NULL);
    }
}

void net_gate_failed(void *owner, const char *error) {
    struct net *net = owner;
    net_gate_opened(net); /* for the replies that only wait for pushes */
    LIST_FOR(it, tmp, &net->gated) {
        struct client *c = LIST_OWNER(it, struct gate_marks, link)->client;
        postpone_marks(c);
        while (c->marks)
            rewrite_first(c, error);
    }
    postponed_settle(net, error, INT64_MAX, false);
}

#define UNCONFIRMED                                                                                          \
    "UNCONFIRMED not enough replicas have acknowledged this in time: the write stays here, and may survive"

void net_durability_check(struct net *net) {
    if (likely(list_empty(&net->gated) && list_empty(&net->postponing))) return;
    int64_t late_ms = net_now_ms(net) - *net->parts.ack_timeout_ms;
    LIST_FOR(it, tmp, &net->gated) {
        struct client *c = LIST_OWNER(it, struct gate_marks, link)->client;
        const struct gate_mark *oldest = &c->marks->marks[c->marks->first];
        if (net_now_ms(net) - oldest->since_ms >= HALT_AFTER_MS)
            net->late_position = MAX(net->late_position, MAX(oldest->position, oldest->push_position));
        if (c->postponed && (postponed_wait_is_long(c) || oldest->since_ms <= late_ms)) postpone_marks(c);
        while (c->marks) {
            const struct gate_mark *mark = &c->marks->marks[c->marks->first];
            if (!durability_awaits_replicas(net->durability, mark->durability_wait)) break;
            if (mark->since_ms > late_ms) break;
            rewrite_first(c, UNCONFIRMED);
        }
    }
    postponed_settle(net, UNCONFIRMED, late_ms, true);
    net_gate_opened(net); /* safe replies may have waited behind the failed ones */
}

static bool awaits_replicas(const struct net *net, const struct gate_marks *m) {
    for (uint32_t i = m->first; i < m->count; i++)
        if (durability_awaits_replicas(net->durability, m->marks[i].durability_wait)) return true;
    return false;
}

static void collect(struct client *c);

/* No reply that waits for replicas may remain, because its positions count as safe afterwards. Those of this
 * turn have no mark yet. A session in the middle of a reply cannot get one, so its wait must time out. */
void net_durability_failed(void *owner, const char *error) {
    struct net *net = owner;
    LIST_FOR(it, tmp, &net->clients) {
        struct client *c = LIST_OWNER(it, struct client, all);
        struct session *s = &c->session;
        if (s->durability_wait == NULL || s->flags & SESSION_CLOSE_NOW) continue;
        if (s != exec_running_session(net->exec) && !exec_session_has_yielded(net->exec, s))
            collect(c);
        else if (durability_awaits_replicas(net->durability, s->durability_wait))
            s->durability_wait->positions[PROMISE_REPLICAS] = UINT64_MAX;
    }
    LIST_FOR(it, tmp, &net->gated) {
        struct client *c = LIST_OWNER(it, struct gate_marks, link)->client;
        postpone_marks(c);
        while (c->marks && awaits_replicas(net, c->marks))
            rewrite_first(c, error);
    }
    postponed_settle(net, error, INT64_MAX, true);
    net_gate_opened(net);
}

void net_withhold(struct net *net, enum net_withheld which) {
    if (net->withheld == which) return;
    net->withheld = which;
    if (which == NET_WITHHELD_NONE) net_gate_opened(net);
}

static bool has_withheld(const struct gate_marks *m) {
    for (uint32_t i = m->first; i < m->count; i++)
        if (m->marks[i].withheld) return true;
    return false;
}

/* All that waits of such a client: what comes later cannot overtake it. */
void net_withheld_failed(struct net *net, const char *error) {
    LIST_FOR(it, tmp, &net->gated) {
        struct client *c = LIST_OWNER(it, struct gate_marks, link)->client;
        if (!has_withheld(c->marks)) continue;
        postpone_marks(c);
        while (c->marks)
            rewrite_first(c, error);
    }
}

/* How far the journal must be safe before what the session has written may leave; 0: it may. Messages and
 * events from others may tell of the last write of all. */
static uint64_t needed_position(const struct client *c) {
    const struct net *net = c->net;
    if (likely(!net->gate->promised) || net->gate->suspended) return 0;
    if (c->session.flags & SESSION_REPLICA) return 0; /* what it gets is how writes become safe */
    uint64_t position = c->session.gate_position;
    if ((c->state & CLIENT_PUSHED) && net->keyspace->unit.journal_position > position)
        position = net->keyspace->unit.journal_position;
    return position > net->gate->safe ? position : 0;
}

static uint64_t needed_push_position(const struct client *c) {
    if (likely(!(c->state & CLIENT_PUBLISHED)) || !c->net->gate->promised) return 0;
    uint64_t position = c->net->keyspace->unit.journal_position;
    return waits_for_pushes(c->net, position) ? position : 0;
}

/* What is kept by now is forgotten. */
static bool waits_for_durability(struct client *c) {
    if (!durability_reached(c->net->durability, c->session.durability_wait)) return true;
    mem_free(c->session.durability_wait);
    c->session.durability_wait = NULL;
    return false;
}

/* --- sending --- */

/* Small outputs of many turns to a client that does not read share chunks: otherwise each would hold one.
 * True: the last one has taken it. */
static bool goes_into_last(struct client *c, const struct resp_chunk *chain, uint64_t position) {
    struct resp_chunk *last = c->out_last;
    if (unlikely(c->net->withheld) || (chain->next && chain->cap)) return false;
    const struct gate_marks *m = c->marks;
    if (io_stream_sending(&c->stream) && c->out_unsent == NULL) return false; /* it is on its way */
    if (position && !(m && m->marks[m->count - 1].position == position)) return false;
    if (last->cap == 0 || chain->cap == 0) return resp_loan_extend(last, chain);
    if (last->cap - last->len < chain->len) return false;
    memcpy(last->bytes + last->len, chain->bytes, chain->len);
    last->len += chain->len;
    return true;
}

/* What a replica gets are loans, one for each turn since it was last sent something, and behind each the
 * writer has an empty chunk for what might follow. */
static void join_loans(struct resp_chunk *chain, struct resp_chunk **last, size_t *memory,
                       struct resp_pool *pool) {
    struct resp_chunk *at = chain;
    if (likely(chain->cap != 0)) return;
    while (at->next) {
        struct resp_chunk *next = at->next;
        if (next->len && !resp_loan_extend(at, next)) {
            at = next;
            continue;
        }
        at->next = next->next;
        next->next = NULL;
        *memory -= resp_chunk_own_memory(next);
        resp_chunks_return(pool, next);
    }
    *last = at;
}

static void append_chain(struct client *c, struct resp_chunk *chain, struct resp_chunk *last) {
    if (c->out_last)
        c->out_last->next = chain;
    else
        c->out_first = chain;
    if (io_stream_sending(&c->stream) && c->out_unsent == NULL) c->out_unsent = chain;
    c->out_last = last; /* handed in: a KEYS of 200 MB has thirteen thousand chunks */
}

/* Moves what the session wrote behind what waits. */
static void collect(struct client *c) {
    struct resp_writer *w = &c->session.reply;
    struct resp_pool *pool = c->net->parts.resp_pool;
    size_t bytes = resp_writer_bytes(w);
    if (w->first == NULL) return;
    bool awaits_durability = unlikely(c->postponed != NULL)
                                 ? postponed_end_turn(c)
                                 : unlikely(c->session.durability_wait != NULL) && waits_for_durability(c);
    size_t memory = resp_writer_memory(w);
    struct resp_chunk *last = w->last, *chain = resp_writer_take(w);
    if (unlikely(bytes == 0)) { /* a silenced command wrote and took it back */
        resp_chunks_return(pool, chain);
        return;
    }
    join_loans(chain, &last, &memory, pool);
    c->session.unsent_bytes += bytes;
    if (c->session.numbering) c->session.numbering->collected += bytes;
    uint64_t position = needed_position(c), push_position = needed_push_position(c);
    bool withheld = unlikely(c->net->withheld == NET_WITHHELD_ALL) &&
                    !(c->session.flags & (SESSION_REPLICA | SESSION_PEER));
    if (unlikely(c->out_last) && !awaits_durability && !push_position && goes_into_last(c, chain, position)) {
        struct resp_chunk *rest = chain->next;
        memory -= resp_chunk_own_memory(chain);
        chain->next = NULL;
        resp_chunks_return(pool, chain);
        if (likely(rest == NULL)) return;
        chain = rest;
    }
    if (unlikely(position || push_position || awaits_durability || withheld))
        add_mark(c, chain, position, push_position, withheld);
    c->session.unsent_memory += memory;
    c->net->memory.fresh += memory > bytes ? memory : bytes;
    append_chain(c, chain, last);
}

/* Gives the stream what may leave. False: there is nothing. */
static bool send_some(struct client *c) {
    struct iovec parts[IO_SEND_PARTS_MAX];
    unsigned count = 0;
    const struct resp_chunk *stop = c->marks ? c->marks->marks[c->marks->first].chunk : NULL;
    struct resp_chunk *chunk = c->out_first;
    size_t bytes = 0;
    for (; chunk != stop && count < IO_SEND_PARTS_MAX && bytes < SEND_BYTES_MAX; chunk = chunk->next) {
        if (chunk->len == 0) continue;
        parts[count++] = (struct iovec){resp_chunk_bytes(chunk), chunk->len};
        bytes += chunk->len;
    }
    if (count == 0) return false;
    if (unlikely(is_downlink(c))) io_send_on_sockets_first(c->net->io);
    c->out_unsent = chunk;
    c->active_ms = net_now_ms(c->net); /* a client that has waited long for this reply is not idle */
    const uint64_t more = SESSION_CLOSE_AFTER_REPLY | SESSION_REPLICA; /* a full sync goes on from on_sent */
    bool last = chunk == NULL && !(c->session.flags & more) && !(c->state & (CLIENT_EOF | CLIENT_CLOGGED)) &&
                !client_is_clogged(c);
    if (likely(last)) /* nothing hangs on its end, so the loop need not be woken for it */
        io_stream_send_lazily(&c->stream, parts, count);
    else
        io_stream_send(&c->stream, parts, count);
    return true;
}

/* The output before `end` has been sent, or is discarded. */
static inline void release_output(struct client *c, struct resp_chunk *end) {
    release_chunks(c, c->out_first, end);
    c->out_first = end;
    if (c->out_first == NULL) c->out_last = NULL;
    session_note_replies(c->net->keyspace, &c->session);
    client_memory_changed(c);
    c->active_ms = net_now_ms(c->net);
    resume_input(c);
}

static void flush(struct client *c) {
    if (unlikely(c->session.flags & SESSION_CLOSE_NOW)) return;
    if (unlikely(c->state & CLIENT_EOF)) {
        client_input_ended(c);
        if (!client_is_served(c)) c->session.flags |= SESSION_CLOSE_AFTER_REPLY;
        if (!(c->session.flags & SESSION_LEFT_IN_HOLD) && session_is_held(&c->session) &&
            client_is_held_briefly(c)) {
            c->session.flags |= SESSION_LEFT_IN_HOLD;
            if (hold_is_backpressure(c->net->exec, &c->session)) exec_resume_held(&c->session);
        }
    }
    if (likely(!exec_session_has_yielded(c->net->exec, &c->session)) || exec_is_listening(c->net->exec))
        collect(c); /* else it is still being written */
    c->state &= ~(uint32_t)(CLIENT_PUSHED | CLIENT_PUBLISHED);
    if (unlikely(c->marks != NULL) && c->postponed && postponed_wait_is_long(c)) postpone_marks(c);
    client_check_output_limit(c);
    session_note_replies(c->net->keyspace, &c->session);
    client_memory_changed(c);
    if (io_stream_sending(&c->stream) || (c->session.flags & SESSION_CLOSE_NOW)) return;
    if (unlikely(c->state & CLIENT_LOST))
        release_output(c, c->marks ? c->marks->marks[c->marks->first].chunk : NULL);
    else if (c->out_first && send_some(c))
        return;
    if (unlikely(c->session.flags & SESSION_CLOSE_AFTER_REPLY) && c->out_first == NULL) {
        if (c->state & CLIENT_HAS_HEIR) c->state |= CLIENT_LEAVES;
        client_close_soon(c, "Client closed connection");
    }
}

/* Messages wait while requests keep coming, at most PUSH_DELAY_US; a turn without any lets them go. */
static void release_pushes(struct net *net) {
    if (list_empty(&net->pushes)) return;
    if (net->ran && io_now_us(net->io) - net->pushes_since_us < PUSH_DELAY_US) return;
    LIST_FOR(at, next, &net->pushes) {
        struct client *c = LIST_OWNER(at, struct client, output);
        list_remove(at);
        c->state &= ~(uint32_t)CLIENT_DELAYED;
        client_output_ready(c);
    }
}

void net_flush(struct net *net) {
    clients_bury(net);
    release_pushes(net);
    while (!list_empty(&net->output)) {
        struct client *c = LIST_OWNER(net->output.next, struct client, output);
        list_remove(&c->output);
        flush(c);
    }
    if (unlikely(net->memory.limited)) net_memory_evict(net);
    clients_bury(net);
}

void client_sent(struct client *c, size_t bytes, int error) {
    c->traffic.sent_bytes += bytes;
    if (unlikely(error)) {
        char why[128];
        snprintf(why, sizeof(why), "Error writing to client: %s", strerror(error));
        client_failed(c, why);
        return;
    }
    release_output(c, c->out_unsent);
    if (unlikely(c->out_first || c->session.reply.first || (c->state & CLIENT_EOF) ||
                 (c->session.flags & SESSION_CLOSE_AFTER_REPLY)))
        client_output_ready(c);
    else
        c->soft_since_ms = 0;
}

void client_output_free(struct client *c) {
    postponed_destroy(&c->postponed);
    free_marks(c);
    resp_chunks_return(c->net->parts.resp_pool, c->out_first);
    c->out_first = c->out_last = NULL;
    c->session.unsent_bytes = c->session.unsent_memory = 0;
}
