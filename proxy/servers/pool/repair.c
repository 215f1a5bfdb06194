/* A hint is replayed by copying the key from a current copy:
 *
 *      source: PTTL, DUMP ─► target: RESTORE REPLACE, or DEL ─► the hint goes, unless a write came between
 *
 * A payload lacks the key's blessing. If the source answers BLESS GET, BLESS SET or CLEAR follows the
 * RESTORE.
 *
 * A write to a time series also changes its compacted series, which the proxy does not see. So if the payload
 * is a series, TS.INFO names its links, and the key is read again. Its compacted series get hints, and writes
 * to the series that feeds it count as its own.
 *
 * Each target has one round in flight at a time: a batch of hints, or a step of its rebuild. A round that has
 * achieved something starts the next at once; otherwise the timer does.
 *
 * A write that has timed out can still run, and would undo a repair. So a server is neither source nor target
 * while a connection holds such a write. If that connection was closed, the write may still be in the
 * server's socket, so the server must also have been answering for SETTLE_US. */
#include "proxy/servers/pool/repair.h"
#include "common/base/map.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/resp/resp_reply.h"
#include "proxy/servers/backend.h"
#include "proxy/servers/pool/rebuild.h"

#define BATCH     64
#define SETTLE_US 250000
#define WARN_US   60000000 /* interval between warnings about one server's errors */
#define SERIES_PAYLOAD                                                                                       \
    "\x07\x81\x4d\x20\xc1\xf9\x36\x0f" /* how the RDB type of the module TSDB-TYPE begins */

struct replay {
    struct target *source; /* NULL: no current copy is ready */
    struct slice keys[2];  /* the hinted one, and the series that feeds it, if any */
    uint64_t version;
    int64_t ttl_ms;
    bool has_ttl, knows_blessing, is_blessed, knows_links;
    struct homes homes;
    unsigned given_up; /* homes whose value is dropped, because they stay away */
};

struct target {
    struct repair *repair;
    struct rebuild rebuild; /* has the servers, and this server's id */
    uint16_t shard;         /* valid if the map has that id there */
    unsigned pending;       /* requests or replays of the round in flight */
    bool advanced;          /* the round has achieved something */
    bool rebuild_failed;    /* the next round is a replay */
    bool pinging, reported;
    uint64_t late_pinged, late_settled; /* hints_status.late_ended at the last PING, and at the last PONG */
    int64_t settled_us, warned_us;
    struct buf keys[BATCH], feeding_keys[BATCH];
    struct replay replays[BATCH];
};

struct repair {
    struct servers *servers;
    struct map targets; /* by hints_server_id */
    void (*wake)(struct thread *t);
    bool had_copies;
    bool is_awaited; /* repair_hurry */
};

static void start_round(struct target *target);

static struct thread *thread_of(const struct target *target) {
    return target->rebuild.servers->thread;
}

/* NULL: the server has left the pool, or the proxy is stopping. */
static struct upstream *upstream_of(const struct target *target) {
    struct servers *s = target->rebuild.servers;
    const char *name = target->shard < s->map->shard_count ? s->map->shards[target->shard].name : NULL;
    if (s->thread->closing || name == NULL || hints_server_id(name) != target->rebuild.server) return NULL;
    return servers_upstream(s, target->shard);
}

static bool ask(struct upstream *u, int db, struct target *target, unsigned part,
                void (*done)(struct request *r), const struct slice *words, int count) {
    struct backend *b = u ? backend_shared(u, db, 2) : NULL;
    if (b) backend_ask(b, done, target, part, words, count);
    return b != NULL;
}

static void report_error(struct target *target, struct slice reply) {
    struct thread *t = thread_of(target);
    const struct upstream *u = upstream_of(target);
    int64_t now_us = io_now_us(t->io);
    hints_count(t, HINTS_REPAIR_ERRORS);
    if (u == NULL || reply.len < 3 || (target->warned_us && now_us - target->warned_us < WARN_US)) return;
    target->warned_us = now_us;
    log_warning(t->log, "The repair of server '%s' at %s has failed, and will be tried again: %.*s", u->shard,
                u->at, (int)(reply.len > 200 ? 200 : reply.len - 3), reply.ptr + 1);
}

static void end_one(struct target *target) {
    must(target->pending > 0);
    if (--target->pending || !target->advanced) return;
    struct repair *r = target->repair;
    if (r->is_awaited && !thread_of(target)->closing) {
        r->is_awaited = false;
        r->wake(thread_of(target));
    }
    start_round(target);
}

static void on_rebuild_step(struct rebuild *rebuild, struct slice error) {
    struct target *target = LIST_OWNER(rebuild, struct target, rebuild);
    if (error.len) report_error(target, error);
    target->advanced = error.len == 0;
    target->rebuild_failed = error.len != 0;
    end_one(target);
}

static struct target *target_of(struct repair *r, uint16_t shard) {
    uint64_t server = hints_server_id(r->servers->map->shards[shard].name);
    struct slice id = number_key(&server);
    struct target *target = map_get(&r->targets, id);
    if (target == NULL) {
        target = mem_zalloc(sizeof(*target));
        target->repair = r;
        target->rebuild =
            (struct rebuild){.servers = r->servers, .server = server, .stepped = on_rebuild_step};
        map_put(&r->targets, id, target);
    }
    target->shard = shard;
    return target;
}

/* --- readiness --- */

static void on_pong(struct request *r) {
    struct target *target = r->owner;
    target->pinging = false;
    if (r->reply.ptr[0] != '+') return;
    target->late_settled = target->late_pinged;
    target->settled_us = io_now_us(thread_of(target)->io) + SETTLE_US;
}

static bool is_ready(struct target *target) {
    struct upstream *u = upstream_of(target);
    if (u == NULL || upstream_is_down(u) || u->checks_failed) return false;
    struct hints_status status = hints_status(u->thread, target->rebuild.server);
    if (status.late || status.same_as) return false;
    if (status.late_ended == target->late_settled) return io_now_us(u->thread->io) >= target->settled_us;
    if (!target->pinging) {
        target->late_pinged = status.late_ended;
        target->pinging = ask(u, 0, target, 0, on_pong, &SLICE("PING"), 1);
    }
    return false;
}

/* --- one hint --- */

static bool read_key(struct target *target, unsigned index);

static struct hint_keys keys_of(struct replay *replay) {
    return (struct hint_keys){replay->keys, replay->keys[1].len ? 2 : 1};
}

static void end_replay(struct request *r, bool has_failed) {
    struct target *target = r->owner;
    struct thread *t = thread_of(target);
    struct replay *replay = &target->replays[r->part];
    uint64_t server = target->rebuild.server;
    if (r->flags & REQUEST_FAILED) { /* it may still run, so the server has to settle */
        hints_note_late(t, server, true);
        hints_note_late(t, server, false);
    }
    if (has_failed) {
        report_error(target, buf_slice(&r->reply));
    } else if (hints_resolve(t, server, keys_of(replay), replay->version, &replay->homes, replay->given_up)) {
        hints_count(t, replay->given_up ? HINTS_KEYS_DROPPED : HINTS_REPLAYED);
        target->advanced = true;
    } else {
        hints_note_conflict(t, server, keys_of(replay));
    }
    end_one(target);
}

/* Whether a reply to BLESS says that the key can have no blessing that the proxy could copy. */
static bool rules_out_blessing(const struct request *r) {
    struct slice reply = buf_slice(&r->reply);
    return resp_is_error(reply, ERROR_ERR) || resp_is_error(reply, ERROR_NOPERM) ||
           resp_is_error(reply, ERROR_UPGRADE);
}

static void on_blessed(struct request *r) {
    const struct replay *replay = &((struct target *)r->owner)->replays[r->part];
    end_replay(r, r->reply.ptr[0] == '-' &&
                      (replay->is_blessed || r->flags & REQUEST_FAILED || !rules_out_blessing(r)));
}

static void on_written(struct request *r) {
    struct target *target = r->owner;
    const struct replay *replay = &target->replays[r->part];
    struct slice key = buf_slice(&target->keys[r->part]);
    int db;
    const struct slice bless[] = {SLICE("BLESS"), slice_of(replay->is_blessed ? "SET" : "CLEAR"),
                                  hints_decode_key(key, &db), SLICE("NO-EVICT")};
    for (unsigned i = 0; i < replay->homes.count; i++)
        if (replay->homes.server[i] == target->rebuild.server)
            hints_note_repair(thread_of(target), key, i,
                              r->reply.ptr[0] == ':' ? HINTS_DELETED : HINTS_RESTORED);
    if (r->reply.ptr[0] != '+' || !replay->knows_blessing)
        end_replay(r, r->reply.ptr[0] == '-');
    else if (!ask(upstream_of(target), db, target, r->part, on_blessed, bless, 4))
        end_one(target);
}

/* Without a payload the key is deleted. */
static bool write_key(struct target *target, unsigned index, struct slice payload) {
    int db;
    struct slice name = hints_decode_key(buf_slice(&target->keys[index]), &db);
    struct upstream *u = upstream_of(target);
    if (payload.len == 0)
        return ask(u, db, target, index, on_written, (struct slice[]){SLICE("DEL"), name}, 2);
    char digits[NUM_INT64_CHARS_MAX];
    int64_t ttl_ms = target->replays[index].ttl_ms;
    struct slice ttl = {digits, num_format_int64(digits, ttl_ms < 0 ? 0 : ttl_ms)};
    return ask(u, db, target, index, on_written,
               (struct slice[]){SLICE("RESTORE"), name, ttl, payload, SLICE("REPLACE")}, 5);
}

static void on_ttl(struct request *r) {
    struct target *target = r->owner;
    struct replay *replay = &target->replays[r->part];
    replay->has_ttl = r->reply.ptr[0] == ':';
    if (replay->has_ttl)
        replay->ttl_ms = resp_first_token(buf_slice(&r->reply)).count;
    else
        report_error(target, buf_slice(&r->reply));
}

static void on_blessing(struct request *r) {
    struct replay *replay = &((struct target *)r->owner)->replays[r->part];
    replay->knows_blessing = r->reply.ptr[0] == '*';
    replay->is_blessed = replay->knows_blessing && resp_first_token(buf_slice(&r->reply)).count > 0;
    replay->has_ttl &= replay->knows_blessing || rules_out_blessing(r);
}

static void hint_compacted_series(struct target *target, int db, struct slice rules) {
    const struct router *router = &target->rebuild.servers->router;
    struct buf key = {0};
    for (struct slice rule = {0}; rules.len && resp_next_element(rules, &rule);) {
        struct slice name = {0};
        struct homes homes;
        if (!resp_next_element(rule, &name)) continue;
        name = resp_first_token(name).text;
        buf_clear(&key);
        hints_encode_key(&key, db, name);
        hints_homes(router, router_place(router, name), &homes);
        for (unsigned i = 0; i < homes.count; i++)
            if (homes.server[i] == target->rebuild.server)
                hints_add_linked(thread_of(target), &homes, i, buf_slice(&key));
    }
    buf_deinit(&key);
}

/* Takes a reply to TS.INFO. Returns false if a write has disturbed the replay. */
static bool take_links(struct target *target, unsigned index, struct slice info) {
    struct thread *t = thread_of(target);
    struct replay *replay = &target->replays[index];
    struct resp_token feeding = resp_field(info, "sourceKey");
    int db;
    hints_decode_key(replay->keys[0], &db);
    hint_compacted_series(target, db, resp_field_value(info, "rules"));
    if (feeding.null) return true;

    buf_clear(&target->feeding_keys[index]);
    hints_encode_key(&target->feeding_keys[index], db, feeding.text);
    replay->keys[1] = buf_slice(&target->feeding_keys[index]);
    uint64_t own_version = replay->version;
    replay->version = hints_version(t, keys_of(replay));
    return hints_version_is_idle(replay->version) &&
           hints_version(t, (struct hint_keys){replay->keys, 1}) == own_version;
}

/* A user without the right to TS.INFO still gets the series itself repaired. */
static void on_links(struct request *r) {
    struct target *target = r->owner;
    struct replay *replay = &target->replays[r->part];
    struct slice reply = buf_slice(&r->reply);
    replay->knows_links = true;
    if (reply.ptr[0] == '-' && !resp_is_error(reply, ERROR_NOPERM))
        report_error(target, reply);
    else if (reply.ptr[0] == '*' && upstream_of(target) && !take_links(target, r->part, reply))
        hints_note_conflict(thread_of(target), target->rebuild.server, keys_of(replay));
    else if (is_ready(target) && is_ready(replay->source) && read_key(target, r->part))
        return;
    end_one(target);
}

static bool take_payload(struct target *target, unsigned index, struct slice payload) {
    const struct replay *replay = &target->replays[index];
    struct slice series = SLICE(SERIES_PAYLOAD);
    if (replay->knows_links || payload.len < series.len || memcmp(payload.ptr, series.ptr, series.len) != 0)
        return write_key(target, index, payload);
    int db;
    const struct slice words[] = {SLICE("TS.INFO"), hints_decode_key(replay->keys[0], &db)};
    return ask(upstream_of(replay->source), db, target, index, on_links, words, 2);
}

static void on_dump(struct request *r) {
    struct target *target = r->owner;
    const struct replay *replay = &target->replays[r->part];
    if (replay->has_ttl && r->reply.ptr[0] == '$') {
        struct resp_token dump = resp_first_token(buf_slice(&r->reply));
        bool exists = !dump.null && (replay->ttl_ms > 0 || replay->ttl_ms == -1);
        if (take_payload(target, r->part, exists ? dump.text : SLICE(""))) return;
    } else if (replay->has_ttl) {
        report_error(target, buf_slice(&r->reply));
    }
    end_one(target);
}

static bool read_key(struct target *target, unsigned index) {
    struct upstream *source = upstream_of(target->replays[index].source);
    int db;
    struct slice name = hints_decode_key(buf_slice(&target->keys[index]), &db);
    return ask(source, db, target, index, on_ttl, (struct slice[]){SLICE("PTTL"), name}, 2) &&
           ask(source, db, target, index, on_blessing, (struct slice[]){SLICE("BLESS"), SLICE("GET"), name},
               3) &&
           ask(source, db, target, index, on_dump, (struct slice[]){SLICE("DUMP"), name}, 2);
}

/* A cache prefers a miss to errors that last as long as the outage. With a write quorum, the value is kept.
 */
static bool stay_away(struct servers *s, const struct homes *homes, unsigned mask) {
    const struct proxy_options *conf = s->thread->conf;
    int64_t since_us = io_now_us(s->thread->io) - (int64_t)conf->pool_retry_ms * 1000;
    for (unsigned i = 0; i < homes->count; i++)
        if (mask >> i & 1 && (!servers_left_out(s, homes->shard[i]) ||
                              servers_upstream(s, homes->shard[i])->ejected_us > since_us))
            return false;
    return conf->pool_write_quorum == 1;
}

/* Returns true if the replay is in flight. The version is read before any readiness: a write reports itself
 * as late before it ends. */
static bool start_replay(struct target *target, unsigned index) {
    struct servers *s = target->rebuild.servers;
    struct replay *replay = &target->replays[index];
    struct slice key = buf_slice(&target->keys[index]);
    int db;
    struct slice name = hints_decode_key(key, &db);
    *replay =
        (struct replay){.keys = {key}, .version = hints_version(s->thread, (struct hint_keys){&key, 1})};
    const struct homes *homes = &replay->homes;
    hints_homes(&s->router, router_place(&s->router, name), &replay->homes);
    unsigned current = hints_current(s->thread, homes, (struct hint_keys){&key, 1});
    bool is_home = false, has_home = false;
    for (unsigned i = 0; i < homes->count; i++) {
        is_home |= homes->shard[i] == target->shard;
        has_home |= !servers_left_out(s, homes->shard[i]);
        if (replay->source == NULL && current >> i & 1 &&
            is_ready(target_of(target->repair, homes->shard[i])))
            replay->source = target_of(target->repair, homes->shard[i]);
    }
    if (!has_home || !is_ready(target)) return false; /* without a home, the target stands in for one */
    if (is_home && current && replay->source == NULL) {
        /* A rebuild drops nothing, or the first server back after a power failure would empty the pool. */
        if (!stay_away(s, homes, current) || hints_is_from_rebuild(s->thread, target->rebuild.server, key))
            return false;
        replay->given_up = current;
    }
    if (!hints_version_is_idle(replay->version)) {
        hints_note_conflict(s->thread, target->rebuild.server, keys_of(replay));
        return false;
    }
    if (!is_home || replay->source == NULL) return write_key(target, index, SLICE(""));
    return read_key(target, index);
}

/* --- rounds --- */

static void start_round(struct target *target) {
    if (target->pending || !is_ready(target)) return;
    bool rebuilds = !target->rebuild_failed;
    target->advanced = target->rebuild_failed = false;
    if (rebuilds && rebuild_step(&target->rebuild, upstream_of(target))) {
        target->pending = 1;
        return;
    }
    unsigned count = hints_next(thread_of(target), target->rebuild.server, target->keys, BATCH);
    for (unsigned i = 0; i < count; i++)
        target->pending += start_replay(target, i);
}

static void report_distrust(struct target *target, const struct upstream *u) {
    struct hints_status status = hints_status(u->thread, target->rebuild.server);
    if (status.untrusted && !target->reported)
        log_warning(u->thread->log, "Server '%s' at %s is not trusted until the proxy has rebuilt it%s",
                    u->shard, u->at,
                    status.overflowed     ? ": it has missed more writes than pool-hints-size holds"
                    : status.flushes      ? ": it has missed a flush"
                    : status.has_new_keys ? ": the new configuration gives it more keys"
                                          : "");
    target->reported = status.untrusted;
}

static void on_info(struct request *r) {
    const struct upstream *u = upstream_of(r->owner);
    if (u && !(r->flags & REQUEST_FAILED)) hints_note_run_id(u, buf_slice(&r->reply));
}

/* Connections that were opened before the pool had copies have not asked for them. */
static void ask_run_ids(struct repair *r) {
    TOPOLOGY_FOR(i, r->servers->map)
    ask(servers_upstream(r->servers, i), 0, target_of(r, i), 0, on_info,
        (struct slice[]){SLICE("INFO"), SLICE("server")}, 2);
}

void repair_tend(struct repair *r) {
    if (r == NULL || r->servers->thread->closing) return;
    struct servers *s = r->servers;
    if (s->router.copies > 1 && !r->had_copies) ask_run_ids(r);
    r->had_copies = s->router.copies > 1;
    if (hints_are_clear(s->thread)) return;
    hints_retain(s->thread, &s->router);
    TOPOLOGY_FOR(i, s->map) {
        if (hints_server_is_clear(s->thread, hints_server_id(s->map->shards[i].name))) continue;
        struct target *target = target_of(r, i);
        report_distrust(target, servers_upstream(s, i));
        start_round(target);
    }
}

void repair_hurry(struct repair *r) {
    if (r) r->is_awaited = true;
    repair_tend(r);
}

/* --- life --- */

struct repair *repair_create(struct servers *s, void (*wake)(struct thread *t)) {
    if (!s->map->is_pool) return NULL;
    struct repair *r = mem_zalloc(sizeof(*r));
    r->servers = s;
    r->wake = wake;
    r->had_copies = s->router.copies > 1;
    map_init(&r->targets, 0);
    return r;
}

void repair_destroy(struct repair **repair) {
    struct repair *r = *repair;
    struct slice id;
    void *value;
    if (r == NULL) return;
    struct thread *t = r->servers->thread;
    TOPOLOGY_FOR(i, r->servers->map) {
        const char *name = r->servers->map->shards[i].name;
        if (hints_server_is_clear(t, hints_server_id(name))) continue;
        log_warning(t->log,
                    "Server '%s' still has stale keys, and their hints end with this process. Send 'DEBUG "
                    "POOL-REBUILD %s' to the next proxy",
                    name, name);
    }
    for (size_t cursor = 0; map_next(&r->targets, &cursor, &id, &value);) {
        struct target *target = value;
        rebuild_deinit(&target->rebuild);
        for (unsigned i = 0; i < BATCH; i++) {
            buf_deinit(&target->keys[i]);
            buf_deinit(&target->feeding_keys[i]);
        }
        mem_free(target);
    }
    map_deinit(&r->targets);
    mem_free(r);
    *repair = NULL;
}
