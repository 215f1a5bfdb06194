/* A map listener marks each new shard as pending. The timer copies the functions to one pending shard at a
 * time, round-robin, so that a shard that is down does not hold up the others. */
#include "proxy/servers/map/function_sync.h"
#include "common/base/mem.h"
#include "proxy/servers/backend.h"

#define DUMP_EMPTY 10 /* bytes of a dump without functions: version and checksum */

struct function_sync {
    struct map_listener listener;
    struct servers *servers;
    bool pending[TOPOLOGY_SHARDS_MAX]; /* by shard number: it still needs the functions */
    bool busy;                         /* a dump or restore is in flight */
    uint16_t shard;                    /* the shard that it is for */
};

static void map_changed(struct map_listener *l, const struct topology *old, const struct topology *now) {
    struct function_sync *n = LIST_OWNER(l, struct function_sync, listener);
    if (now->is_pool || old->is_pool || topology_shards(old) == 0) return;
    for (uint16_t i = 0; i < TOPOLOGY_SHARDS_MAX; i++)
        n->pending[i] = topology_has_shard(now, i) && (n->pending[i] || !topology_has_shard(old, i));
}

static void give_up(struct function_sync *n, const struct buf *reply) {
    const struct servers *s = n->servers;
    const char *name = n->shard < s->map->shard_count ? s->map->shards[n->shard].name : NULL;
    log_warning(s->thread->log, "The new shard '%s' did not get the functions of the others: %.*s",
                name ? name : "", reply->len > 2 ? (int)(reply->len < 200 ? reply->len : 200) - 2 : 0,
                reply->ptr);
}

static void restored(struct request *r) {
    struct function_sync *n = r->owner;
    n->busy = false;
    if (r->flags & REQUEST_FAILED) return; /* no server has replied, so the copy is tried again later */
    if (r->reply.ptr[0] == '-') give_up(n, &r->reply);
    n->pending[n->shard] = false;
}

static void dumped(struct request *r) {
    struct function_sync *n = r->owner;
    struct servers *s = n->servers;
    struct resp_token payload = resp_first_token(buf_slice(&r->reply));
    n->busy = false;
    if (r->flags & REQUEST_FAILED) return;
    if (payload.type != '$' || payload.text.len <= DUMP_EMPTY) {
        n->pending[n->shard] = false; /* there are no functions, as on servers before 7.0 */
        return;
    }
    struct backend *b = n->pending[n->shard] && !s->thread->closing
                            ? backend_shared(servers_upstream(s, n->shard), 0, 2)
                            : NULL;
    n->busy = b != NULL;
    if (b)
        backend_send_words(
            b, request_new(s->thread, NULL, restored, n),
            (struct slice[]){SLICE("FUNCTION"), SLICE("RESTORE"), payload.text, SLICE("REPLACE")}, 4);
}

/* Returns a connection to any shard that is not itself waiting for the functions. */
static struct backend *source_backend(struct function_sync *n) {
    TOPOLOGY_FOR(i, n->servers->map) {
        struct backend *b = n->pending[i] ? NULL : backend_shared(servers_upstream(n->servers, i), 0, 2);
        if (b) return b;
    }
    return NULL;
}

void function_sync_tend(struct function_sync *n) {
    if (n == NULL || n->busy || n->servers->thread->closing || !memchr(n->pending, true, sizeof(n->pending)))
        return;
    do
        n->shard = (uint16_t)((n->shard + 1) % TOPOLOGY_SHARDS_MAX);
    while (!n->pending[n->shard]);
    struct backend *b = source_backend(n);
    if (b == NULL) return;
    n->busy = true;
    backend_send_words(b, request_new(n->servers->thread, NULL, dumped, n),
                       (struct slice[]){SLICE("FUNCTION"), SLICE("DUMP")}, 2);
}

struct function_sync *function_sync_create(struct servers *s) {
    struct function_sync *n = mem_zalloc(sizeof(*n));
    n->servers = s;
    n->listener.changed = map_changed;
    servers_listen(s, &n->listener);
    return n;
}

void function_sync_destroy(struct function_sync **n) {
    if (*n == NULL) return;
    list_remove(&(*n)->listener.link);
    mem_free_sized(*n, sizeof(**n));
    *n = NULL;
}
