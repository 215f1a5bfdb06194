/* One reference-counted allocation holds the struct, the name and the password, so one wipe erases them
 * all. */
#include "proxy/core/credentials.h"
#include "common/base/mem.h"

struct credentials *credentials_create(struct slice user, struct slice password) {
    struct credentials *c = mem_alloc(sizeof(*c) + user.len + password.len);
    char *bytes = (char *)(c + 1);
    memcpy(bytes, user.ptr, user.len);
    if (password.len) memcpy(bytes + user.len, password.ptr, password.len);
    *c = (struct credentials){1, {bytes, user.len}, {bytes + user.len, password.len}};
    return c;
}

struct credentials *credentials_hold(struct credentials *c) {
    if (c) c->holders++;
    return c;
}

void credentials_return(struct credentials **credentials) {
    struct credentials *c = *credentials;
    *credentials = NULL;
    if (c == NULL) return;
    must(c->holders > 0);
    if (--c->holders) return;
    size_t len = sizeof(*c) + c->user.len + c->password.len;
    explicit_bzero(c, len);
    mem_free_sized(c, len);
}

bool credentials_same(const struct credentials *a, const struct credentials *b) {
    if (a == b) return true;
    return a && b && slice_eq(a->user, b->user) && slice_eq(a->password, b->password);
}
