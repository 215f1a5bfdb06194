/* The reply is built from left to right: the server's elements are copied up to the next amendment, whose
 * handler appends its own. The client gets nothing before all of it is there. */
#include "proxy/clients/transactions/amendments.h"
#include "common/base/mem.h"
#include "common/resp/resp_reply.h"
#include "proxy/clients/deferred.h"

struct amendment {
    struct link link;
    unsigned index;
    amendment_handler *handler;
    struct slice *argv; /* owned, with their bytes */
    int argc;
    bool is_inserted;
};

struct amendments {
    struct link all;   /* in the order of their commands */
    struct link *next; /* the first that was not applied */
    struct thread *thread;
    struct request *whole;
    struct buf reply; /* the server's */
    const char *at;   /* its element number `index` */
    unsigned index, count, inserted;
};

void amendments_add(struct amendments **a, unsigned index, amendment_handler *handler,
                    const struct slice *argv, int argc) {
    if (*a == NULL) {
        *a = mem_zalloc(sizeof(**a));
        list_init(&(*a)->all);
    }
    struct amendment *one = mem_alloc(sizeof(*one));
    *one =
        (struct amendment){.index = index, .handler = handler, .argv = slices_copy(argv, argc), .argc = argc};
    list_init(&one->link);
    list_append(&(*a)->all, &one->link);
}

void amendments_insert(struct amendments **a, unsigned index, amendment_handler *handler,
                       const struct slice *argv, int argc) {
    amendments_add(a, index, handler, argv, argc);
    LIST_OWNER((*a)->all.prev, struct amendment, link)->is_inserted = true;
    (*a)->inserted++;
}

void amendments_destroy(struct amendments **a) {
    if (*a == NULL) return;
    LIST_EACH(struct amendment, one, &(*a)->all, link) {
        mem_free(one->argv);
        mem_free(one);
    }
    buf_deinit(&(*a)->reply);
    mem_free(*a);
    *a = NULL;
}

/* Returns the amendment of this element, if it has one. */
static const struct amendment *take(struct amendments *a, unsigned index) {
    const struct amendment *one = a->next == &a->all ? NULL : LIST_OWNER(a->next, struct amendment, link);
    if (one == NULL || one->index != index) return NULL;
    a->next = a->next->next;
    return one;
}

void amendments_continue(struct amendments *a) {
    const char *end = a->reply.ptr + a->reply.len;
    while (a->whole->client && !a->thread->closing) {
        const struct amendment *one = take(a, a->index);
        if (one && one->is_inserted) {
            one->handler(a, a->whole, one->argv, one->argc);
            return;
        }
        if (a->index++ == a->count) break;
        const char *element = a->at;
        if (!resp_value_skip(&a->at, end)) {
            buf_clear(&a->whole->reply);
            buf_append_str(&a->whole->reply, "-ERR the server's reply to EXEC has too few elements\r\n");
            break;
        }
        if (one && element[0] != '-') {
            one->handler(a, a->whole, one->argv, one->argc);
            return;
        }
        buf_append(&a->whole->reply, element, (size_t)(a->at - element));
    }
    deferred_finish(a->thread, a->whole);
    amendments_destroy(&a);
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
    amendments_continue(a);
}
