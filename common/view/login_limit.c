/* A small table that is searched from the start. An entry is free once its window has ended. */
#include "common/view/login_limit.h"
#include <string.h>

static struct login_failures *entry_of(struct login_limit *limit, const struct io_addr *peer,
                                       int64_t now_us) {
    struct io_addr_short address = io_addr_shorten(peer);
    struct login_failures *unused = NULL;
    for (struct login_failures *f = limit->all; f < limit->all + LOGIN_ADDRESSES; f++)
        if (f->count == 0 || f->until_us <= now_us)
            unused = f;
        else if (memcmp(f->ip, address.ip, sizeof(f->ip)) == 0)
            return f;
    if (unused == NULL) return NULL;
    *unused = (struct login_failures){.until_us = now_us + LOGIN_WINDOW_US};
    memcpy(unused->ip, address.ip, sizeof(unused->ip));
    return unused;
}

bool login_limit_try(struct login_limit *limit, const struct io_addr *peer, int64_t now_us) {
    struct login_failures *f = entry_of(limit, peer, now_us);
    if (f == NULL || f->count == LOGIN_FAILURES_MAX) return false;
    f->count++;
    return true;
}

void login_limit_succeed(struct login_limit *limit, const struct io_addr *peer, int64_t now_us) {
    struct login_failures *f = entry_of(limit, peer, now_us);
    if (f && f->count) f->count--;
}
