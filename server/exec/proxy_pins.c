/* The pins that a proxy with a static map has announced on a connection. A server without cluster mode has
 * none of its own, and needs them to check the keys of scripts. Few sessions have any, so they are kept in a
 * map by session id. */
#include "common/base/mem.h"
#include "common/slots/pins.h"
#include "server/exec/exec_int.h"

static struct slice key_of(const struct session *s) {
    return (struct slice){(const char *)&s->id, sizeof(s->id)};
}

void exec_set_proxy_pins(struct exec *x, const struct session *s, struct slice text) {
    mem_free(map_remove(&x->proxy_pins, key_of(s)));
    if (text.len == 0) return;
    struct pins *pins = mem_zalloc(sizeof(*pins));
    struct buf why = {0};
    if (pins_parse(pins, text, &why))
        map_put(&x->proxy_pins, key_of(s), pins);
    else
        mem_free(pins);
    buf_deinit(&why);
}

const struct pins *exec_proxy_pins(const struct exec *x, const struct session *s) {
    return x->proxy_pins.count ? map_get(&x->proxy_pins, key_of(s)) : NULL;
}
