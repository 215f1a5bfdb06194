/* Large arguments are reference-counted: the client holds one reference while it dispatches the command,
 * and each outlet that borrows the bytes holds another. They never cross threads. */
#include "proxy/core/large_arg.h"
#include "common/base/mem.h"

struct large_arg *large_arg_create(size_t len) {
    struct large_arg *c = mem_try_alloc(sizeof(*c) + len);
    if (c) *c = (struct large_arg){.holders = 1, .len = len};
    return c;
}

static void large_arg_return(struct large_arg *c) {
    must(c->holders > 0);
    if (--c->holders == 0) mem_free_sized(c, sizeof(*c) + c->len);
}

void large_arg_return_all(struct large_arg **list) {
    while (*list) {
        struct large_arg *c = *list;
        *list = c->next;
        large_arg_return(c);
    }
}

static void hold(void *owner) {
    ((struct large_arg *)owner)->holders++;
}

static void release(void *owner) {
    large_arg_return(owner);
}

static const struct resp_lender lender = {hold, release};

void large_arg_write(struct large_arg *list, struct resp_writer *w, struct slice s) {
    while (list && list->bytes != s.ptr)
        list = list->next;
    if (list)
        resp_bulk_lend(w, s.ptr, s.len, &lender, list);
    else
        resp_bulk_slice(w, s);
}
