/* Requests are allocated for every command, so each thread keeps freed ones in a list for reuse. */
#include "proxy/core/request.h"
#include "common/base/mem.h"

#define MAGIC            0x7e9ae571u
#define SPARES_MAX       65536
#define REPLIES_KEPT     1024 /* this many spare requests keep their reply buffer */
#define REPLY_KEPT_BYTES 4096 /* larger reply buffers are freed */

struct request *request_new(struct thread *t, const struct command_spec *spec,
                            void (*done)(struct request *r), void *owner) {
    struct request *r = t->spare_requests;
    struct buf reply = {0};
    if (likely(r != NULL)) {
        must_slow(r->magic == 0);
        t->spare_requests = r->next;
        t->spare_count--;
        reply = r->reply;
        t->spare_replies -= reply.cap != 0;
        request_prefetch(r->next);
    } else {
        r = mem_alloc(sizeof(*r));
    }
    *r = (struct request){.magic = MAGIC,
                          .serial = ++t->requests_made,
                          .spec = spec,
                          .reply = {reply.ptr, 0, reply.cap},
                          .done = done,
                          .owner = owner,
                          .place = REQUEST_NO_PLACE};
    return r;
}

void request_free(struct thread *t, struct request *r) {
    must(r->magic == MAGIC);
    must(!(r->flags & (REQUEST_QUEUED | REQUEST_SENT | REQUEST_PARTS)));
    r->magic = 0;
    if (unlikely((uintptr_t)r->position_wait | (uintptr_t)r->postponement | (uintptr_t)r->name)) {
        mem_free(r->position_wait);
        mem_free(r->postponement);
        mem_free(r->name);
    }
    if (r->reply.cap && (r->reply.cap > REPLY_KEPT_BYTES || t->spare_replies >= REPLIES_KEPT))
        buf_deinit(&r->reply);
    if (unlikely(t->spare_count == SPARES_MAX)) {
        buf_deinit(&r->reply);
        mem_free_sized(r, sizeof(*r));
        return;
    }
    r->next = t->spare_requests;
    t->spare_requests = r;
    t->spare_count++;
    t->spare_replies += r->reply.cap != 0;
}

void requests_deinit(struct thread *t) {
    while (t->spare_requests) {
        struct request *r = t->spare_requests;
        t->spare_requests = r->next;
        buf_deinit(&r->reply);
        mem_free_sized(r, sizeof(*r));
    }
    t->spare_count = t->spare_replies = 0;
}

void request_answer(struct thread *t, struct request *r) {
    must(r->magic == MAGIC);
    if (r->flags & REQUEST_ANSWERED) return;
    r->flags |= REQUEST_ANSWERED;
    if (unlikely(r->flags & (REQUEST_PROBES | REQUEST_LEARNS_OWNER))) r->ops->probe_done(t, r);
    if (likely(r->done != NULL)) r->done(r);
}

void request_copy_name(struct request *to, const struct request *from) {
    if (from->name == NULL) return;
    if (to->name == NULL) to->name = mem_alloc(sizeof(*to->name));
    *to->name = *from->name;
    to->losses = from->losses;
    to->flags |= REQUEST_NAMED;
}

void request_forget_name(struct request *r) {
    mem_free(r->name);
    r->name = NULL;
    r->losses = 0;
    r->flags &= (uint16_t)~REQUEST_NAMED;
}

void request_ignore(struct request *r) {}

void request_fail(struct thread *t, struct request *r, const char *fmt, ...) {
    va_list args;
    if (r->flags & REQUEST_ANSWERED) return;
    buf_clear(&r->reply);
    buf_append_char(&r->reply, '-');
    va_start(args, fmt);
    buf_vprintf(&r->reply, fmt, args);
    va_end(args);
    buf_append_str(&r->reply, "\r\n");
    r->flags |= REQUEST_FAILED;
    request_answer(t, r);
}

struct slice *slices_copy(const struct slice *words, int count) {
    size_t bytes = (size_t)count * sizeof(*words);
    for (int i = 0; i < count; i++)
        bytes += words[i].len;
    struct slice *copy = mem_alloc(bytes ? bytes : 1);
    char *at = (char *)(copy + count);
    for (int i = 0; i < count; i++) {
        if (words[i].len) memcpy(at, words[i].ptr, words[i].len);
        copy[i] = (struct slice){at, words[i].len};
        at += words[i].len;
    }
    return copy;
}
