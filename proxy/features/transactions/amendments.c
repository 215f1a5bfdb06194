/* The reply is built from left to right: the server's elements are copied up to the next amendment, whose
 * handler appends its own. The client gets nothing before all of it is there. */
#include "proxy/features/transactions/amendments.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/connection/client_args.h"
#include "common/resp/resp_reply.h"
#include "proxy/clients/deferred.h"
#include "proxy/core/retry.h"
#include "proxy/features/tracking/tracking.h"

struct amendment {
    struct link link;
    unsigned index;
    amendment_handler *handler;
    struct slice *argv; /* owned, with their bytes */
    int argc;
    const struct command_spec *spec;
    enum exec_phase phase;
    struct buf reply; /* for EXEC_BEFORE */
};

struct amendments {
    struct link all;   /* in the order of their commands */
    struct link *next; /* the first that was not applied */
    struct thread *thread;
    struct request *whole;
    struct buf reply;     /* the server's */
    const char *at;       /* its element number `index` */
    const char *replaced; /* the element before that */
    unsigned index, count, inserted;
    size_t muted_at; /* the length of the reply at CLIENT REPLY OFF, or 0 */
    struct amendment *running;
    struct request *awaited; /* its request in the client's queue, behind `whole` */
    struct retry retry;
    unsigned tries;
    bool is_in_handler, has_changed;
    struct slice refusal;                                   /* the reply that has ended EXEC_BEFORE early */
    void (*before_done)(void *owner, struct slice refusal); /* not NULL during EXEC_BEFORE */
    void *owner;
};

void amendments_add(struct amendments **a, unsigned index, enum exec_phase phase, amendment_handler *handler,
                    const struct command_words *words) {
    if (*a == NULL) {
        *a = mem_zalloc(sizeof(**a));
        list_init(&(*a)->all);
    }
    struct amendment *one = mem_alloc(sizeof(*one));
    *one = (struct amendment){.index = index,
                              .handler = handler,
                              .argv = slices_copy(words->argv, words->argc),
                              .argc = words->argc,
                              .spec = words->spec,
                              .phase = phase};
    list_append(&(*a)->all, &one->link);
    (*a)->inserted += phase != EXEC_INSIDE;
}

void amendments_destroy(struct amendments **a) {
    if (*a == NULL) return;
    LIST_EACH(struct amendment, one, &(*a)->all, link) {
        buf_deinit(&one->reply);
        mem_free(one->argv);
        mem_free(one);
    }
    buf_deinit(&(*a)->reply);
    mem_free(*a);
    *a = NULL;
}

/* Returns the amendment of this element, if it has one. */
static struct amendment *take(struct amendments *a, unsigned index) {
    struct amendment *one = a->next == &a->all ? NULL : LIST_OWNER(a->next, struct amendment, link);
    if (one == NULL || one->index != index) return NULL;
    a->next = a->next->next;
    return one;
}

/* Returns whether the handler has ended at once. The caller then goes on, so that the stack does not grow. */
static bool run(struct amendments *a, struct amendment *one) {
    a->running = one;
    a->is_in_handler = true;
    one->handler(a, a->whole, one->argv, one->argc);
    a->is_in_handler = false;
    return a->running == NULL;
}

static void continue_before(struct amendments *a) {
    while (a->next != &a->all && a->refusal.len == 0 && a->whole->client && !a->thread->closing) {
        struct amendment *one = LIST_OWNER(a->next, struct amendment, link);
        a->next = a->next->next;
        if (one->phase == EXEC_BEFORE && !run(a, one)) return;
    }
    void (*done)(void *owner, struct slice refusal) = a->before_done;
    a->before_done = NULL;
    done(a->owner, a->refusal);
}

static void continue_reply(struct amendments *a) {
    const char *end = a->reply.ptr + a->reply.len;
    while (a->whole->client && !a->thread->closing) {
        struct amendment *one = take(a, a->index);
        if (one && one->phase != EXEC_INSIDE) {
            if (one->phase == EXEC_BEFORE)
                buf_append_slice(&a->whole->reply, buf_slice(&one->reply));
            else if (!run(a, one))
                return;
            continue;
        }
        if (a->index++ == a->count) break;
        const char *element = a->replaced = a->at;
        if (!resp_value_skip(&a->at, end)) {
            a->muted_at = 0;
            buf_clear(&a->whole->reply);
            buf_append_str(&a->whole->reply, "-ERR the server's reply to EXEC has too few elements\r\n");
            break;
        }
        if (one == NULL || element[0] == '-')
            buf_append(&a->whole->reply, element, (size_t)(a->at - element));
        else if (!run(a, one))
            return;
    }
    if (a->muted_at) a->whole->reply.len = a->muted_at;
    if (a->whole->client && a->whole->client->tracker) tracking_end_caching(a->whole->client);
    deferred_finish(a->thread, a->whole);
    amendments_destroy(&a);
}

/* These errors are about a shard's state, in which one server would run none of the transaction. */
static bool is_refusal(struct slice reply) {
    return error_kind_of(reply) & ~ERROR_KIND_OTHER_ROUTE || resp_is_error(reply, ERROR_UPGRADE);
}

static void keep_reply(struct amendments *a, struct amendment *one) {
    buf_append_slice(&one->reply, buf_slice(&a->whole->reply));
    buf_clear(&a->whole->reply);
    struct slice reply = buf_slice(&one->reply);
    if (is_refusal(reply)) a->refusal = reply;
    a->has_changed |= one->spec->flags & COMMAND_WRITE && reply.len && reply.ptr[0] != '-';
}

bool amendments_have_changed(const struct amendments *a) {
    return a->has_changed;
}

void amendments_continue(struct amendments *a) {
    if (a->before_done) keep_reply(a, a->running);
    a->running = NULL;
    if (!a->is_in_handler) (a->before_done ? continue_before : continue_reply)(a);
}

/* The emptied request stays in the queue, so that the messages of a new subscription follow EXEC's reply. */
static void take_reply(struct thread *t, struct retry *retry) {
    struct amendments *a = LIST_OWNER(retry, struct amendments, retry);
    if (a->whole->client && !t->closing) {
        if (!(a->awaited->flags & REQUEST_ANSWERED)) {
            retry_after(t, retry, a->tries++, take_reply);
            return;
        }
        buf_append_slice(&a->whole->reply, buf_slice(&a->awaited->reply));
        buf_clear(&a->awaited->reply);
    }
    amendments_continue(a);
}

void amendments_await_reply(struct amendments *a, const struct request *last) {
    struct request *r = a->whole->client ? last->next : NULL;
    while (r && r->next && r->spec == NULL && r->reply.len == 0)
        r = r->next;
    must(r || a->whole->client == NULL);
    a->awaited = r;
    a->tries = 0;
    take_reply(a->thread, &a->retry);
}

void amendments_finish(struct amendments *a, struct thread *t, struct request *whole) {
    if (a)
        amendments_continue(a);
    else
        deferred_finish(t, whole);
}

const struct command_spec *amendments_spec(const struct amendments *a) {
    return a->running->spec;
}

void amendments_remove_misread_fields(struct amendments *a, struct request *whole, const struct slice *argv,
                                      int argc) {
    added_fields_remove(&whole->reply, (struct slice){a->replaced, (size_t)(a->at - a->replaced)},
                        whole->client->names.misread_fields & added_fields_of(a->running->spec->id));
    amendments_continue(a);
}

void amendments_select(struct amendments *a, struct request *whole, const struct slice *argv, int argc) {
    whole->client->db = command_database_number(argv[1]);
    buf_append_str(&whole->reply, "+OK\r\n");
    amendments_continue(a);
}

void amendments_set_reply_mode(struct amendments *a, struct request *whole, const struct slice *argv,
                               int argc) {
    struct client *c = whole->client;
    enum reply_mode mode;
    if (!client_parse_reply(&mode, argv, deferred_begin(a->thread, whole))) {
        deferred_end(a->thread, whole);
    } else if (mode == REPLY_MODE_ON) {
        if (a->muted_at) whole->reply.len = a->muted_at;
        if (whole->flags & REQUEST_MUTE) buf_clear(&whole->reply);
        a->muted_at = 0;
        whole->flags &= (uint16_t)~REQUEST_MUTE;
        c->flags &= ~(uint32_t)CLIENT_MUTE;
        buf_append_str(&whole->reply, "+OK\r\n");
    } else if (!(c->flags & CLIENT_MUTE)) {
        c->flags |= mode == REPLY_MODE_OFF ? CLIENT_MUTE : CLIENT_SKIPS;
        if (mode == REPLY_MODE_OFF) a->muted_at = whole->reply.len;
    }
    amendments_continue(a);
}

void amendments_run_before(struct amendments *a, struct request *whole,
                           void (*done)(void *owner, struct slice refusal), void *owner) {
    a->thread = whole->client->thread;
    a->whole = whole;
    a->next = a->all.next;
    a->before_done = done;
    a->owner = owner;
    continue_before(a);
}

void amendments_apply(struct amendments **from, struct thread *t, struct request *whole, struct slice reply,
                      unsigned count) {
    struct amendments *a = *from;
    struct resp_token head;
    *from = NULL;
    a->thread = t;
    a->whole = whole;
    a->count = count;
    a->next = a->all.next;
    buf_append_slice(&a->reply, reply);
    a->at = a->reply.ptr;
    resp_token_next(&a->at, a->reply.ptr + a->reply.len, &head);
    buf_printf(&whole->reply, "*%u\r\n", count + a->inserted);
    continue_reply(a);
}
