/* A rebuild first replays the flushes that the server has missed. Then it scans all servers, this one
 * included, and adds a hint for each key that belongs on it. Writes add their own hints meanwhile. So at the
 * end of the scan every stale key has a hint or has been repaired, and the server can be trusted.
 *
 * The scan waits while the replay is behind, which bounds its memory. It skips ejected servers: a key that
 * only they have is missing afterwards, but not old. */
#include "proxy/servers/pool/rebuild.h"
#include "common/metrics/info_text.h"
#include "common/resp/resp_reply.h"
#include "proxy/servers/backend.h"

#define AHEAD_MAX 512 /* the scan waits while this many of its hints are pending */

static bool ask(struct rebuild *r, struct upstream *u, int db, void (*done)(struct request *r),
                const struct slice *words, int count) {
    struct backend *b = backend_shared(u, db, 2);
    if (b) backend_ask(b, done, r, 0, words, count);
    return b != NULL;
}

/* Returns true, and ends the step, unless the reply has this type. */
static bool has_failed(const struct request *request, char type) {
    struct rebuild *r = request->owner;
    if (request->reply.ptr[0] == type) return false;
    r->stepped(r, buf_slice(&request->reply));
    return true;
}

/* --- flushes --- */

static void on_flushed(struct request *request) {
    struct rebuild *r = request->owner;
    if (has_failed(request, '+')) return;
    hints_flushed(r->servers->thread, r->server, r->flushing, r->generation);
    r->stepped(r, SLICE(""));
}

static bool flush(struct rebuild *r, struct upstream *u, const struct hints_status *status) {
    bool all = status->flushes == HINTS_ALL_DBS;
    int db = all ? 0 : __builtin_ctzll(status->flushes);
    r->flushing = all ? HINTS_ALL_DBS : hints_db_bit(db);
    return ask(r, u, db, on_flushed,
               (struct slice[]){all ? SLICE("FLUSHALL") : SLICE("FLUSHDB"), SLICE("ASYNC")}, 2);
}

/* --- the scan --- */

static void scan_from(struct rebuild *r, unsigned shard) {
    r->shard = topology_next(r->servers->map, shard);
    r->knows_dbs = false;
    buf_clear(&r->dbs);
    buf_clear(&r->cursor);
}

static int scanned_db(const struct rebuild *r) {
    int db;
    memcpy(&db, r->dbs.ptr + r->dbs.len - sizeof(db), sizeof(db));
    return db;
}

static void on_keyspace(struct request *request) {
    struct rebuild *r = request->owner;
    if (has_failed(request, '$')) return;
    struct slice rest = buf_slice(&request->reply), value;
    for (int db; info_text_next_database(&rest, &db, &value);)
        buf_append(&r->dbs, &db, sizeof(db));
    r->knows_dbs = true;
    r->stepped(r, SLICE(""));
}

static void add_hint(const struct rebuild *r, struct slice name, struct buf *key) {
    const struct router *router = &r->servers->router;
    struct homes homes;
    hints_homes(router, router_place(router, name), &homes);
    for (unsigned i = 0; i < homes.count; i++) {
        if (homes.server[i] != r->server) continue;
        buf_clear(key);
        hints_encode_key(key, scanned_db(r), name);
        hints_add_for_rebuild(r->servers->thread, &homes, i, buf_slice(key));
    }
}

static void on_page(struct request *request) {
    struct rebuild *r = request->owner;
    const char *at = request->reply.ptr, *end = at + request->reply.len;
    struct resp_token pair, cursor, names, name;
    struct buf key = {0};
    if (has_failed(request, '*')) return;
    if (!resp_token_next(&at, end, &pair) || !resp_token_next(&at, end, &cursor) ||
        !resp_token_next(&at, end, &names)) {
        r->stepped(r, SLICE("-ERR unexpected reply to SCAN\r\n"));
        return;
    }
    while (resp_token_next(&at, end, &name))
        add_hint(r, name.text, &key);
    buf_deinit(&key);
    buf_clear(&r->cursor);
    if (slice_is(cursor.text, "0"))
        r->dbs.len -= sizeof(int);
    else
        buf_append_slice(&r->cursor, cursor.text);
    r->stepped(r, SLICE(""));
}

static bool scan(struct rebuild *r, const struct upstream *u) {
    struct servers *s = r->servers;
    while (r->shard < s->map->shard_count &&
           (servers_left_out(s, r->shard) || (r->knows_dbs && r->dbs.len == 0)))
        scan_from(r, r->shard + 1u);
    if (r->shard >= s->map->shard_count) {
        if (!hints_trust(s->thread, r->server, r->generation)) return false;
        hints_count(s->thread, HINTS_REBUILDS);
        log_notice(s->thread->log, "Server '%s' at %s is rebuilt, and trusted again", u->shard, u->at);
        return false;
    }
    struct upstream *from = servers_upstream(s, r->shard);
    if (from->checks_failed) return false;
    if (!r->knows_dbs)
        return ask(r, from, 0, on_keyspace, (struct slice[]){SLICE("INFO"), SLICE("keyspace")}, 2);
    struct slice cursor = r->cursor.len ? buf_slice(&r->cursor) : SLICE("0");
    return ask(r, from, scanned_db(r), on_page,
               (struct slice[]){SLICE("SCAN"), cursor, SLICE("COUNT"), SLICE("256")}, 4);
}

bool rebuild_step(struct rebuild *r, struct upstream *u) {
    struct thread *t = r->servers->thread;
    struct hints_status status = hints_status(t, r->server);
    if (!status.untrusted) return false;
    if (r->generation != status.generation || r->map_epoch != r->servers->map->epoch) {
        /* Another overflow would void the scan, so the replay makes room first. */
        if (status.flushes == 0 && status.bytes > t->conf->pool_hints_size / 2) return false;
        r->generation = status.generation;
        r->map_epoch = r->servers->map->epoch;
        scan_from(r, 0);
    }
    if (status.flushes) return flush(r, u, &status);
    return status.from_rebuild < AHEAD_MAX && scan(r, u);
}

void rebuild_deinit(struct rebuild *r) {
    buf_deinit(&r->dbs);
    buf_deinit(&r->cursor);
}
