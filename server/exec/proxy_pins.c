/* The pins that a proxy with a static map has announced on a connection. A server without cluster mode has
 * none of its own, and needs them to check the keys of scripts. Few sessions have any, so they are kept in a
 * map by session id. A pool has no pins, and announces its hash tag instead if that is not {}. */
#include "common/base/mem.h"
#include "common/protocol/pool_copies.h"
#include "common/slots/pins.h"
#include "server/exec/exec_int.h"

struct placement {
    struct pins pins;
    char pool_tag[2];
    bool has_pool_tag, has_copies;
};

static struct slice key_of(const struct session *s) {
    return (struct slice){(const char *)&s->id, sizeof(s->id)};
}

void exec_set_proxy_pins(struct exec *x, const struct session *s, struct slice text) {
    mem_free(map_remove(&x->proxy_pins, key_of(s)));
    if (text.len == 0) return;
    struct placement *p = mem_zalloc(sizeof(*p));
    struct buf why = {0};
    struct slice mark = SLICE(POOL_COPIES_MARK);
    p->has_copies = text.len >= mark.len && memcmp(text.ptr, mark.ptr, mark.len) == 0;
    if (p->has_copies) text = (struct slice){text.ptr + mark.len, text.len - mark.len};
    bool is_pool = s->key_share == KEY_SHARE_BY_NAME;
    p->has_pool_tag = is_pool && text.len == sizeof(p->pool_tag);
    if (p->has_pool_tag) memcpy(p->pool_tag, text.ptr, text.len);
    if (is_pool || pins_parse(&p->pins, text, &why))
        map_put(&x->proxy_pins, key_of(s), p);
    else
        mem_free(p);
    buf_deinit(&why);
}

const struct pins *exec_proxy_pins(const struct exec *x, const struct session *s) {
    const struct placement *p = x->proxy_pins.count ? map_get(&x->proxy_pins, key_of(s)) : NULL;
    return p && p->pins.count ? &p->pins : NULL;
}

bool exec_proxy_has_copies(const struct exec *x, const struct session *s) {
    const struct placement *p = map_get(&x->proxy_pins, key_of(s));
    return p && p->has_copies;
}

static struct slice hashed_part(struct slice key, const char tag[2]) {
    const char *start = memchr(key.ptr, tag[0], key.len);
    const char *end = start ? memchr(start + 1, tag[1], (size_t)(key.ptr + key.len - start - 1)) : NULL;
    return end && end > start + 1 ? (struct slice){start + 1, (size_t)(end - start - 1)} : key;
}

bool exec_proxy_keeps_together(const struct exec *x, const struct session *s, int db, struct slice a,
                               struct slice b) {
    if (s->key_share == KEY_SHARE_UNKNOWN || s->key_share == KEY_SHARE_ALL) return true;
    const struct placement *p = map_get(&x->proxy_pins, key_of(s));
    if (s->key_share == KEY_SHARE_BY_NAME) /* a proxy of 0.3.0 does not announce its tag */
        return p == NULL ||
               (p->has_pool_tag && slice_eq(hashed_part(a, p->pool_tag), hashed_part(b, p->pool_tag)));
    return p && p->pins.count ? pins_slot(&p->pins, db, a) == pins_slot(&p->pins, db, b)
                              : slice_eq(slots_tag(a), slots_tag(b));
}
