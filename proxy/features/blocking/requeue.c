/* The blocked connection is taken over as an orphan, and CLIENT UNBLOCK is sent for it. UNBLOCK travels on
 * another connection and may overtake the blocking command, so it is repeated with backoff (retry.c) until
 * that command is answered. */
#include "proxy/features/blocking/requeue.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/resp/resp_reply.h"
#include "proxy/core/retry.h"
#include "proxy/ordering/redirect.h"
#include "proxy/servers/backend.h"

#define TRIES_MAX 100 /* about six seconds */

/* A blocked connection whose client has left. It is reused only when `refs` is 0, because a late UNBLOCK
 * would otherwise hit the next client's command. */
struct orphan {
    struct retry retry;
    struct link link; /* in clients.orphans */
    struct thread *thread;
    struct backend *backend; /* NULL: the connection broke */
    uint16_t command;
    bool from_left, answered;
    bool watches; /* the client's watches are still on the connection */
    unsigned tries;
    unsigned refs; /* pending requests and retries that point to the orphan */
};

static void broken(struct backend *b) {
    const struct clients *c = b->upstream->thread->members[CREW_CLIENTS];
    LIST_EACH(struct orphan, o, &c->orphans, link) {
        if (o->backend == b) o->backend = NULL;
    }
}

static void orphan_release(struct orphan *o) {
    must(o->refs > 0);
    if (--o->refs) return;
    struct backend *b = o->backend;
    list_remove(&o->link);
    if (b && o->watches)
        backend_close(b, "its client went away");
    else if (b)
        backend_give_back(b);
    mem_free_sized(o, sizeof(*o));
}

/* --- putting popped elements back --- */

/* Builds the command that undoes the pop whose reply starts at `at`. Elements are pushed in reverse, which
 * restores their order. NX lets a member that was added again meanwhile keep its new score. Returns false
 * if nothing was popped. */
static bool build_requeue(uint16_t command, bool from_left, const char *at, const char *end,
                          struct slice *words, int max, int *count) {
    struct resp_token head, key, one, score;
    bool scored = command == CMD_BZPOPMIN || command == CMD_BZPOPMAX || command == CMD_BZMPOP;
    bool many = command == CMD_BLMPOP || command == CMD_BZMPOP;
    int64_t elements = 1;
    if (!resp_token_next(&at, end, &head) || head.type != '*' || head.null || head.count < 2) return false;
    if (!resp_token_next(&at, end, &key)) return false;
    if (many) {
        if (!resp_token_next(&at, end, &head) || head.type != '*') return false;
        elements = head.count;
    }
    words[0] = scored ? SLICE("ZADD") : from_left ? SLICE("LPUSH") : SLICE("RPUSH");
    words[1] = key.text;
    *count = 2;
    if (scored) words[(*count)++] = SLICE("NX");
    int from = *count, per = scored ? 2 : 1;
    if (elements * per + from > max) return false;
    for (int64_t i = 0; i < elements; i++) {
        struct slice *to = words + from + (elements - 1 - i) * per;
        if (scored && many && (!resp_token_next(&at, end, &head) || head.type != '*')) return false;
        if (!resp_token_next(&at, end, &one)) return false;
        to[per - 1] = one.text;
        if (scored && !resp_token_next(&at, end, &score)) return false;
        if (scored) to[0] = score.text;
        *count += per;
    }
    return true;
}

/* The command that puts elements back, kept until a server has taken it. */
struct push {
    struct retry retry;
    struct thread *thread;
    struct orphan *orphan; /* refcounted during the first try; may be NULL */
    struct slice *words;   /* owned */
    int count, db;
    unsigned tries;
};

static struct clients *clients_of(const struct thread *t) {
    return t->members[CREW_CLIENTS];
}

bool requeue_is_pending(const struct clients *c) {
    return c->requeue_count || !list_empty(&c->orphans);
}

/* Returns NULL if nothing was popped. */
static struct push *push_new(struct thread *t, int db, uint16_t command, bool from_left, struct slice reply) {
    int capacity = (int)(reply.len / 4) + 8, count = 0; /* each word takes at least 4 reply bytes */
    struct slice *words = mem_alloc((size_t)capacity * sizeof(*words));
    struct push *p = NULL;
    if (build_requeue(command, from_left, reply.ptr, reply.ptr + reply.len, words, capacity, &count)) {
        p = mem_alloc(sizeof(*p));
        *p = (struct push){.thread = t, .words = slices_copy(words, count), .count = count, .db = db};
        clients_of(t)->requeue_count++;
    }
    mem_free(words);
    return p;
}

static void push_end(struct push *p, struct slice reply) {
    bool failed = reply.len == 0 || reply.ptr[0] == '-';
    if (failed)
        log_warning(p->thread->log, "Failed to requeue elements popped for a disconnected client: %.*s",
                    (int)(reply.len < 200 ? reply.len : 200), reply.ptr ? reply.ptr : "");
    p->thread->stats.given_back += !failed;
    clients_of(p->thread)->requeue_count--;
    mem_free(p->words);
    mem_free_sized(p, sizeof(*p));
}

/* These errors prove that the push has not run, and their causes pass. */
static bool is_refused_for_now(const struct request *r) {
    enum error_kind kind = error_kind_of(buf_slice(&r->reply));
    return kind != ERROR_KIND_FINAL && kind != ERROR_KIND_IN_DOUBT;
}

static void on_pushed(struct request *r);

static void push_to_owner(struct thread *t, struct retry *retry) {
    struct push *p = LIST_OWNER(retry, struct push, retry);
    if (t->closing)
        push_end(p, SLICE("-ERR the proxy is stopping"));
    else
        redirect_send(clients_of(t), request_new(t, NULL, on_pushed, p), p->db, 0, p->words, p->count);
}

static void on_pushed(struct request *r) {
    struct push *p = r->owner;
    struct orphan *o = p->orphan;
    p->orphan = NULL;
    bool repeats = is_refused_for_now(r) && !p->thread->closing;
    if (repeats && p->tries == 0)
        log_notice(p->thread->log,
                   "Elements popped for a disconnected client wait until their server takes them back");
    if (repeats)
        retry_after(p->thread, &p->retry, p->tries++, push_to_owner);
    else
        push_end(p, buf_slice(&r->reply));
    if (o) orphan_release(o);
}

/* The blocking command was answered with elements, a null or an error. */
static void on_pop_reply(struct request *r) {
    struct orphan *o = r->owner;
    struct backend *b = o->backend;
    must(!o->answered); /* or the elements would be put back twice */
    o->answered = true;
    struct push *p = b ? push_new(o->thread, b->db, o->command, o->from_left, buf_slice(&r->reply)) : NULL;
    /* The client's user may lack permission to push. */
    if (p && b->credentials) b = backend_shared(b->upstream, b->db, 2);
    if (p && b) {
        p->orphan = o;
        o->refs++;
        backend_send_words(b, request_new(o->thread, NULL, on_pushed, p), p->words, p->count);
    } else if (p) {
        push_to_owner(o->thread, &p->retry);
    }
    orphan_release(o);
}

/* --- unblocking the connection --- */

static void unblock(struct thread *t, struct retry *retry);

static void ask_again(struct orphan *o) {
    o->refs++;
    retry_after(o->thread, &o->retry, o->tries++, unblock);
}

/* If the command is still unanswered, UNBLOCK may have overtaken it and is repeated. If the server refuses
 * UNBLOCK, the connection is closed instead. */
static void unblocked(struct request *r) {
    struct orphan *o = r->owner;
    bool unknown = r->reply.len && r->reply.ptr[0] == '-';
    if (!o->answered && o->backend && unknown)
        backend_close(o->backend, "its client went away");
    else if (!o->answered && o->backend)
        ask_again(o);
    orphan_release(o);
}

static void unblock(struct thread *t, struct retry *retry) {
    struct orphan *o = LIST_OWNER(retry, struct orphan, retry);
    struct backend *b = o->answered ? NULL : o->backend, *shared = NULL;
    char id[NUM_INT64_CHARS_MAX];
    if (b && !t->closing && b->server_id) shared = backend_shared(b->upstream, 0, 2);
    if (shared) {
        struct slice words[] = {SLICE("CLIENT"), SLICE("UNBLOCK"), {id, num_format_int64(id, b->server_id)}};
        o->refs++;
        backend_send_words(shared, request_new(t, NULL, unblocked, o), words, 3);
    } else if (b && !t->closing && o->tries < TRIES_MAX) {
        ask_again(o); /* the connection's CLIENT ID is not known yet */
    } else if (b) {
        backend_close(b, "its client went away");
    }
    orphan_release(o);
}

/* --- taking over the connection --- */

/* True if the command pops from the left. The syntax of BLMPOP is: timeout numkeys key … LEFT|RIGHT … */
static bool pops_left(const struct command_spec *spec, struct slice text) {
    struct resp_token head, word = {0};
    int64_t keys = 0;
    if (spec->id != CMD_BLMPOP) return spec->id == CMD_BLPOP;
    const char *at = text.ptr, *end = at + text.len;
    if (!resp_token_next(&at, end, &head)) head.count = 0;
    for (int64_t i = 0; i < head.count && i <= keys + 3 && resp_token_next(&at, end, &word); i++)
        if (i == 2 && !num_parse_int64(word.text.ptr, word.text.len, &keys)) break;
    return slice_is(word.text, "left");
}

static bool is_in_flight(const struct backend *b, const struct request *r) {
    const struct request *at = b->first;
    while (at && at != r)
        at = at->behind;
    return at != NULL;
}

static bool is_final(struct backend *b, struct request *r) {
    return false;
}

/* A reply that is recovered comes through requeue_reply. */
static const struct request_ops orphan_ops = {.refused = is_final, .lost = redirect_lost};

bool requeue_take_over(struct client *c) {
    struct request *r = c->first;
    struct backend *b = c->own;
    if (b == NULL || r == NULL || r->spec == NULL || !blocked_pops(r->spec)) return false;
    if (b->state != BACKEND_UP || !is_in_flight(b, r) || r->flags & REQUEST_ANSWERED || c->thread->closing)
        return false;
    struct orphan *o = mem_zalloc(sizeof(*o));
    o->thread = c->thread;
    o->backend = b;
    o->command = r->spec->id;
    o->watches = c->transaction != NULL;
    struct buf text = {0};
    backend_read_back(b, r, &text);
    o->from_left = pops_left(r->spec, buf_slice(&text));
    buf_deinit(&text);
    o->refs = 2; /* one for the command's reply, one for the call of unblock below */
    list_append(&c->clients->orphans, &o->link);
    c->own = NULL;
    b->holder = NULL;
    b->broken = broken;
    c->first = r->next;
    r->flags &= (uint16_t)~(REQUEST_QUEUED | REQUEST_MUTE | REQUEST_LEARNS_OWNER);
    r->client = NULL;
    r->ops = &orphan_ops;
    r->done = on_pop_reply;
    r->owner = o;
    unblock(c->thread, &o->retry);
    return true;
}

/* --- pops across shards --- */

void requeue_reply(struct clients *c, int db, const struct command_spec *spec, struct slice text,
                   struct slice reply) {
    if (!blocked_pops(spec)) return;
    struct push *p = push_new(c->thread, db, spec->id, pops_left(spec, text), reply);
    if (p) push_to_owner(c->thread, &p->retry);
}
