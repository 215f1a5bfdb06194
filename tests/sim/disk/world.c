/* The servers, events and checks of the simulation of values on disk (world.h). A world is some rounds of
 * random events under load. After each round the faults end and the clients pause, and the servers must come
 * to rest with the model's data. */
#include "tests/sim/disk/world.h"
#include "common/io/io_file.h"
#include "server/keyspace/disk/fetch.h"
#include "server/keyspace/disk/room.h"
#include "server/memory/budget/budget.h"
#include "server/value/value_digest.h"
#include "tests/sim/disk/clients.h"
#include "tests/sim/disk/workload.h"
#include "tests/unit/support/test.h"
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define KB ((uint64_t)1024)

#define ROUNDS       3
#define EVENTS       8 /* in a round */
#define EVENT_MAX_US 200000
#define WARM_UP_US   50000
#define PATIENCE_US  60000000
#define EXCUSE_US    1500000 /* after a fault: a key's error is repeated for a second */
#define ROOM_BYTES                                                                                           \
    (500 * KB) /* of memory, above that of an empty server; the data takes three times more                  \
                */
#define EXCESS_BYTES   (256 * KB)  /* above maxmemory: the requests and replies of one turn */
#define EXEMPT_BYTES   (6144 * KB) /* what maxmemory does not count: buffers, claimed values, snapshots */
#define ENOUGH_MAXDISK (2048 * KB)
#define SMALL_MAXDISK  (640 * KB)

static void log_state(const struct world *w) {
    const struct server *s = w->primary.server;
    if (s == NULL || !getenv("TORC_TEST_LOG")) return;
    const struct disk *d = s->disk.disk;
    fprintf(stderr,
            "At %" PRId64 " us: %" PRIu64 " commands; %zu keys, %" PRId64 " cold; %" PRId64
            " bytes count, room %d; %" PRIu64 " on disk, %u of %u segments; %" PRIu64 " spilled, %" PRIu64
            " unwritten, %" PRIu64 " bytes cleaned, %" PRIu64 " read errors, %zu damaged keys\n",
            sim_now_us(w->sim), exec_stats(s->exec)->commands, keyspace_count(&s->keyspace),
            cold_read_totals(&d->file.totals).values, budget_used(s->keyspace.budget),
            s->keyspace.budget->offers[ROOM_DISK], segments_occupied(&d->file), d->file.count, d->file.limit,
            d->stats.spilled, d->stats.spilled_unwritten, d->stats.cleaned_bytes, d->stats.read_errors,
            d->damaged.count);
}

void world_fail(struct world *w, const char *format, ...) {
    if (w->failure[0]) return;
    log_state(w);
    va_list args;
    va_start(args, format);
    vsnprintf(w->failure, sizeof(w->failure), format, args);
    va_end(args);
}

static bool has_failed(const struct world *w) {
    return w->failure[0];
}

static uint64_t below(struct world *w, uint64_t end) {
    return rng_below(&w->rng, end);
}

/* A server that spills all values does not wait until a segment is full. */
static uint64_t ample_maxdisk(const struct world *w) {
    return ENOUGH_MAXDISK * (w->spills_all ? 64 : 2);
}

/* --- servers --- */

/* Runs a command between two turns, and returns whether it succeeded. */
__attribute__((format(printf, 2, 3))) static bool command(struct machine *m, const char *format, ...) {
    char line[100];
    va_list args;
    va_start(args, format);
    vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    struct server *s = m->server;
    struct slice argv[WORDS_MAX];
    struct session session;
    mem_account_enter(&s->account);
    session_init(&session, 0, keyspace_database(&s->keyspace, 0), &s->pool, NULL, SESSION_INTERNAL);
    exec_one(s->exec, &session, argv, workload_split(slice_of(line), argv), 0);
    bool succeeded = session.reply.error_count == 0;
    exec_session_gone(s->exec, &session);
    session_deinit(&session);
    mem_account_enter(m->test_account);
    sim_stop(s->io, false); /* gives it a turn */
    if (getenv("TORC_TEST_LOG")) fprintf(stderr, "%d< %s%s\n", m->port, line, succeeded ? "" : " is refused");
    return succeeded;
}

/* Collections have either encoding. */
#define COMMON_OPTIONS                                                                                       \
    "--enable-debug-command", "yes", "--latency-tracking", "no", "--hash-max-listpack-entries", "6",         \
        "--set-max-intset-entries", "6", "--zset-max-listpack-entries", "6", "--list-max-listpack-size", "8"

static void start_without_disk(struct world *w, struct machine *m) {
    machine_start(m, rng_next(&w->rng), NULL,
                  (const char *const[]){COMMON_OPTIONS, "--appendonly", "no", NULL});
}

static void start_with_disk(struct world *w, struct machine *m) {
    bool is_primary = m == &w->primary;
    char segment[24], maxdisk[24], maxmemory[24];
    snprintf(segment, sizeof(segment), "%" PRIu64, w->segment_bytes);
    snprintf(maxdisk, sizeof(maxdisk), "%" PRIu64, (is_primary ? w->maxdisk : ample_maxdisk(w)));
    snprintf(maxmemory, sizeof(maxmemory), "%" PRIu64, w->maxmemory);
    machine_start(m, rng_next(&w->rng), is_primary ? NULL : &w->primary,
                  (const char *const[]){COMMON_OPTIONS, "--disk-segment-bytes", segment, "--maxdisk", maxdisk,
                                        "--maxmemory", maxmemory, "--maxmemory-policy", w->policy,
                                        "--disk-spill-all", w->spills_all ? "yes" : "no",
                                        "--repl-backlog-size", "16384", "--repl-timeout", "60", NULL});
    if (is_primary) clients_observe_primary(w->clients);
}

/* --- what must hold at all times --- */

static bool was_lately(const struct world *w, int64_t at_us) {
    return at_us && sim_now_us(w->sim) - at_us < EXCUSE_US;
}

static bool is_full(const struct world *w) {
    const struct server *s = w->primary.server;
    const struct segments *file = &s->disk.disk->file;
    /* The cleaner cannot empty a segment that it cannot read. */
    if (sim_scratch_usage(s->io).bad_read_us && segments_run_short(file)) return true;
    return !segments_have_room(file, 2 * w->segment_bytes);
}

bool world_excuses(const struct world *w, const char *code) {
    struct sim_scratch_usage usage = sim_scratch_usage(w->primary.server->io);
    bool reads_fail = was_lately(w, usage.bad_read_us);
    bool lacks_room = is_full(w) || was_lately(w, w->full_us) || was_lately(w, usage.bad_write_us);
    if (strcmp(code, "IOERR") == 0) return reads_fail;
    if (strcmp(code, "OOM") == 0) return lacks_room;
    return strcmp(code, "EXECABORT") == 0 && (reads_fail || lacks_room);
}

static void check_limits(struct world *w, const struct machine *m, uint64_t file_bytes_max) {
    const struct server *s = m->server;
    if (s == NULL) return;
    int64_t limit = (int64_t)s->keyspace.conf.maxmemory, counted = budget_used(s->keyspace.budget);
    bool is_loading =
        s->persist.loading || s->persist.loading_shadow; /* its buffers count, and exceed the data */
    int64_t excess = (int64_t)EXCESS_BYTES * (m == &w->primary ? 1 : 3); /* a replica takes larger batches */
    /* Some values that were read leave again only with a write. */
    struct sim_scratch_usage usage = sim_scratch_usage(s->io);
    if (was_lately(w, usage.bad_write_us)) excess += (int64_t)disk_excess_bytes_max(&s->keyspace);
    /* While no value can leave, a replica warns and goes on. A simulated turn applies all that has arrived.
     */
    bool may_exceed = is_loading || (m == &w->replica && s->disk.has_outgrown);
    /* The last values of a sync need time to reach a slow disk. Until then the least use so far is the limit.
     */
    if (m == &w->replica) {
        w->synced_bytes = is_loading || counted < w->synced_bytes ? counted : w->synced_bytes;
        if (w->synced_bytes > limit) excess += w->synced_bytes - limit;
    }
    if ((counted > limit + excess && !may_exceed) || s->account.used > limit + (int64_t)EXEMPT_BYTES)
        world_fail(w, "%d uses %lld bytes, of which %lld count, with a maxmemory of %lld", m->port,
                   (long long)s->account.used, (long long)counted, (long long)limit);
    if (usage.size > file_bytes_max) world_fail(w, "the file of %d exceeds maxdisk", m->port);
    if (s->disk.disk->stats.blocking_reads && !(w->workload.may_block && m == &w->primary))
        world_fail(w, "%d has blocked for a read", m->port);
    if (s->keyspace.stats.evicted_keys) world_fail(w, "%d has evicted a key", m->port);
}

static void step(struct world *w) {
    assert_true(sim_step(w->sim));
    clients_update_model(w->clients);
    if (w->primary.server && is_full(w)) w->full_us = sim_now_us(w->sim);
    check_limits(w, &w->primary, w->file_bytes_max);
    check_limits(w, &w->replica, ample_maxdisk(w));
}

static void run(struct world *w, int64_t us) {
    for (int64_t end_us = sim_now_us(w->sim) + us; !has_failed(w) && sim_now_us(w->sim) < end_us;)
        step(w);
}

static void await(struct world *w, bool (*holds)(const struct world *w), const char *what) {
    for (int64_t end_us = sim_now_us(w->sim) + PATIENCE_US; !has_failed(w) && !holds(w); step(w))
        if (sim_now_us(w->sim) > end_us) world_fail(w, "it never happens that %s", what);
}

/* --- the data --- */

struct digest {
    unsigned char bytes[DIGEST_BYTES];
};

struct census {
    struct world *world;
    const struct keyspace *keyspace;
    struct digest digest;
    int db;
    int64_t cold_keys;
};

static void count_cold(void *census, void *entry) {
    ((struct census *)census)->cold_keys += entry_is_cold(entry);
}

static void add_to_digest(void *census, void *entry) {
    struct census *c = census;
    int64_t deadline_ms = entry_deadline(entry);
    if (deadline_ms != ENTRY_NO_DEADLINE && deadline_ms < c->keyspace->now_ms + 10 * SHORT_TTL_MS_MAX) return;
    struct entry *e = entry_is_cold(entry) ? fetch_copy_blocking(c->keyspace, entry) : entry;
    struct slice key = entry_key(entry);
    if (e == NULL) {
        world_fail(c->world, "the value of %.*s is lost", (int)key.len, key.ptr);
        return;
    }
    struct digest one = {0};
    redis_digest_chain_u32(one.bytes, (uint32_t)c->db);
    redis_digest_chain(one.bytes, key.ptr, key.len);
    redis_digest_chain(one.bytes, &deadline_ms, sizeof(deadline_ms));
    redis_digest_add_value(one.bytes, e);
    redis_digest_blend(c->digest.bytes, one.bytes, DIGEST_BYTES);
    if (e != entry) value_free(e);
}

static void visit_keys(struct census *c, void (*visit)(void *census, void *entry)) {
    for (c->db = 0; c->db < WORKLOAD_DATABASES; c->db++)
        if (c->keyspace->databases[c->db])
            table_each(&c->keyspace->databases[c->db]->single->table, visit, c);
}

/* Leaves out the keys with a short deadline, which servers delete at different times. */
static struct digest digest_of(struct world *w, struct machine *m) {
    struct census census = {.world = w, .keyspace = &m->server->keyspace};
    mem_account_enter(&m->server->account);
    visit_keys(&census, add_to_digest);
    mem_account_enter(m->test_account);
    return census.digest;
}

static void compare(struct world *w, struct machine *m, struct digest expected, const char *what) {
    if (!has_failed(w) && memcmp(digest_of(w, m).bytes, expected.bytes, DIGEST_BYTES) != 0)
        world_fail(w, "%s differs from the model", what);
}

/* --- states to wait for --- */

static bool clients_rest(const struct world *w) {
    return clients_are_idle(w->clients);
}

static bool primary_is_ready(const struct world *w) {
    return w->primary.server->ready;
}

static bool reader_is_ready(const struct world *w) {
    return w->reader.server->ready;
}

static bool no_walk_runs(const struct world *w) {
    const struct server *s = w->primary.server;
    return s->keyspace.walk == NULL && s->persist.snapshot == NULL && s->aof.rewrite == NULL;
}

static bool replica_follows(const struct world *w) {
    const struct repl *r = &w->replica.server->repl;
    return r->uplink.state == UPLINK_UP && r->stream.applied == w->primary.server->repl.stream.applied;
}

static bool file_fits(const struct world *w) {
    const struct server *s = w->primary.server;
    return sim_scratch_usage(s->io).size <= w->maxdisk &&
           s->disk.disk->file.end <= s->disk.disk->file.limit && (w->maxdisk || s->keyspace.disk == NULL);
}

/* Only keys keep records alive, and no request keeps a value in memory. */
static bool holds_nothing(const struct server *s) {
    const struct disk *d = s->disk.disk;
    struct census census = {.keyspace = &s->keyspace};
    if (d->claimed_keys.count || d->claimed_bytes || d->fetches.count || segments_have_jobs(&d->file))
        return false;
    visit_keys(&census, count_cold);
    return census.cold_keys + (int64_t)d->damaged.count == cold_read_totals(&d->file.totals).values;
}

static bool servers_hold_nothing(const struct world *w) {
    return holds_nothing(w->primary.server) && holds_nothing(w->replica.server);
}

/* Half of the file may be dead, and its segments end with a part of a block. */
static bool space_has_returned(const struct world *w) {
    const struct server *s = w->primary.server;
    const struct segments *file = &s->disk.disk->file;
    uint64_t live = (uint64_t)cold_read_totals(&file->totals).bytes;
    return sim_scratch_usage(s->io).bytes <=
           2 * live + 3 * w->segment_bytes + (uint64_t)file->count * IO_DIRECT_BLOCK;
}

/* --- events --- */

static void end_faults(struct world *w) {
    sim_scratch_set_faults(w->primary.server->io, (struct sim_scratch_faults){0});
    sim_scratch_set_faults(w->replica.server->io, (struct sim_scratch_faults){0});
}

static void change_faults(struct world *w) {
    static const uint32_t delays_us[] = {0, 2000, 20000, 150000};
    struct sim_scratch_faults faults = {.delay_max_us = delays_us[below(w, 4)]};
    if (w->kind == DISK_BAD) {
        faults.unreadable = (unsigned)(below(w, 2) * below(w, 40));
        faults.garbled = (unsigned)(below(w, 2) * below(w, 80));
        faults.misplaced = (unsigned)(below(w, 2) * below(w, 40));
        if (below(w, 12) == 0) faults.unreadable = 1000;
    }
    if (w->kind != DISK_SOUND && below(w, 3) == 0) faults.failing_writes = below(w, 2) ? 1000 : 100;
    if (w->kind != DISK_SOUND && below(w, 4) == 0) faults.bytes_max = 1 + below(w, w->maxdisk);
    sim_scratch_set_faults(w->primary.server->io, faults);
    sim_scratch_set_faults(w->replica.server->io,
                           (struct sim_scratch_faults){.delay_max_us = delays_us[below(w, 3)]});
}

static void copy_file(struct io *from, struct io *to, const char *path) {
    int source = io_disk_open(from, path, O_RDONLY, 0);
    int target = io_disk_open(to, path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    assert_true(source >= 0 && target >= 0);
    size_t size = (size_t)io_disk_size(from, source);
    char *bytes = mem_alloc(size);
    assert_int_equal(io_disk_read(from, source, bytes, size, 0), size);
    assert_int_equal(io_disk_write(to, target, bytes, size, 0), size);
    mem_free(bytes);
    io_disk_close(from, source);
    io_disk_close(to, target);
}

static void flush(struct world *w) {
    clients_order(w->clients, below(w, 3) ? "SELECT 1\nFLUSHDB ASYNC\n" : "FLUSHALL ASYNC\n");
}

static bool snapshot_has_ended(const struct world *w) {
    return w->primary.server->persist.snapshot == NULL;
}

/* A snapshot has the data of the moment at which it began, unless it fails for a read or a full file. */
static void take_snapshot(struct world *w) {
    struct server *s = w->primary.server;
    int64_t began_us = sim_now_us(w->sim);
    if (s->keyspace.walk || !command(&w->primary, "BGSAVE") || s->persist.snapshot == NULL) return;
    struct digest epoch = digest_of(w, &w->model);
    if (below(w, 6) == 0) clients_order(w->clients, "SELECT 2\nFLUSHDB ASYNC\n");
    await(w, snapshot_has_ended, "the snapshot ends");
    if (has_failed(w)) return;
    if (s->persist.saved != s->persist.begun) {
        if (sim_scratch_usage(s->io).bad_read_us < began_us && !s->persist.flushed && w->full_us < began_us)
            world_fail(w, "a snapshot fails without a reason");
        return;
    }
    copy_file(s->io, w->reader.disk, "/dump.rdb");
    start_without_disk(w, &w->reader);
    await(w, reader_is_ready, "the snapshot is loaded");
    compare(w, &w->reader, epoch, "a snapshot");
}

/* Stopping a server takes steps in which the model would not follow, so the primary pauses meanwhile. */
static void stop(struct world *w, struct machine *m, enum machine_end how) {
    machine_pause(&w->primary, m != &w->primary);
    machine_stop(m, how);
    machine_pause(&w->primary, false);
}

static void set_maxdisk(struct world *w, uint64_t bytes) {
    if (!command(&w->primary, "CONFIG SET maxdisk %" PRIu64, bytes)) {
        if (w->kind == DISK_SOUND) world_fail(w, "a maxdisk that fits is refused");
        return;
    }
    w->maxdisk = bytes;
    if (bytes > w->file_bytes_max) w->file_bytes_max = bytes;
}

static uint64_t draw_maxdisk(struct world *w) {
    return w->kind == DISK_SMALL ? SMALL_MAXDISK + below(w, SMALL_MAXDISK)
           : w->spills_all       ? ample_maxdisk(w)
                                 : ENOUGH_MAXDISK + below(w, ENOUGH_MAXDISK);
}

static bool memory_fits(const struct world *w) {
    const struct keyspace *ks = &w->primary.server->keyspace;
    return budget_used(ks->budget) <= (int64_t)ks->conf.maxmemory;
}

/* All values return to a larger memory under load, and leave again for a new file. */
static void turn_off_and_on(struct world *w) {
    uint64_t maxmemory = w->maxmemory + 2 * ENOUGH_MAXDISK;
    assert_true(command(&w->primary, "CONFIG SET maxmemory %" PRIu64, maxmemory));
    set_maxdisk(w, 0);
    if (below(w, 3) == 0) {
        run(w, (int64_t)below(w, 20000));
    } else {
        end_faults(w);
        await(w, file_fits, "the file is closed");
    }
    set_maxdisk(w, ample_maxdisk(w));
    end_faults(w);
    while (maxmemory > w->maxmemory && !has_failed(w)) {
        maxmemory -= EXCESS_BYTES / 2;
        assert_true(command(&w->primary, "CONFIG SET maxmemory %" PRIu64, maxmemory));
        await(w, memory_fits, "values leave for a lower maxmemory");
    }
}

static void cause_event(struct world *w) {
    switch (below(w, 16)) {
    case 0: flush(w); break;
    case 1:
    case 2:
    case 3:
        take_snapshot(w);
        if (w->reader.server) stop(w, &w->reader, END_WIPED);
        break;
    case 4:
    case 5: command(&w->primary, "BGREWRITEAOF"); break;
    case 6: uplink_drop(&w->replica.server->repl.uplink, NULL); break; /* its backlog is too small */
    case 7:
        stop(w, &w->replica, END_WIPED);
        start_with_disk(w, &w->replica);
        break;
    case 8:
    case 9: set_maxdisk(w, draw_maxdisk(w)); break;
    case 10:
        if (w->kind != DISK_SMALL) turn_off_and_on(w);
        break;
    default: change_faults(w);
    }
}

/* --- a run --- */

static void set_clients(struct world *w, enum clients_mode mode) {
    clients_set_mode(w->clients, mode);
    await(w, clients_rest, "the clients have all replies");
}

static void come_to_rest(struct world *w) {
    end_faults(w);
    set_clients(w, CLIENTS_QUIET);
    await(w, replica_follows, "the replica catches up");
    await(w, no_walk_runs, "all snapshots end");
    await(w, file_fits, "the file shrinks to maxdisk");
    w->file_bytes_max = w->maxdisk;
    await(w, space_has_returned, "space returns");
    await(w, servers_hold_nothing, "all claims and records are released");
    await(w, replica_follows, "the replica catches up");
    struct digest expected = digest_of(w, &w->model);
    compare(w, &w->primary, expected, "the primary");
    compare(w, &w->replica, expected, "the replica");
}

/* The AOF has what its rewrites have read from disk. */
static void restart_primary(struct world *w) {
    set_clients(w, CLIENTS_CLOSED);
    if (has_failed(w)) return;
    stop(w, &w->primary, END_CLEAN);
    w->maxdisk = w->file_bytes_max = ample_maxdisk(w);
    start_with_disk(w, &w->primary);
    sim_scratch_set_faults(w->primary.server->io, (struct sim_scratch_faults){.delay_max_us = 5000});
    await(w, primary_is_ready, "the AOF is loaded");
    compare(w, &w->primary, digest_of(w, &w->model), "the AOF");
}

/* Finds out what a busy server takes without any data. */
static void limit_memory(struct world *w) {
    set_clients(w, CLIENTS_FILL);
    clients_set_mode(w->clients, CLIENTS_WORK);
    run(w, WARM_UP_US);
    set_clients(w, CLIENTS_QUIET);
    clients_order(w->clients, "FLUSHALL ASYNC\n");
    set_clients(w, CLIENTS_QUIET);
    run(w, WARM_UP_US / 10);
    w->maxmemory = (uint64_t)budget_used(w->primary.server->keyspace.budget) + ROOM_BYTES;
    assert_true(command(&w->primary, "CONFIG SET maxmemory %" PRIu64, w->maxmemory));
    assert_true(command(&w->replica, "CONFIG SET maxmemory %" PRIu64, w->maxmemory));
}

static void begin(struct world *w, uint64_t seed, enum disk_kind kind) {
    /* With buffers of the usual size, four receives in one turn would take all of ROOM_BYTES. */
    struct sim_config config = {.seed = seed, .job_max_us = 300, .recv_buf_bytes = 16 * KB};
    *w = (struct world){.kind = kind, .sim = sim_create(&config)};
    rng_seed(&w->rng, seed);
    w->segment_bytes = 16 * KB << below(w, 2);
    w->workload = (struct workload){kind == DISK_BAD, kind != DISK_SOUND, below(w, 4) == 0};
    w->spills_all = kind != DISK_SMALL && below(w, 4) == 0;
    w->maxdisk = w->file_bytes_max = draw_maxdisk(w);
    w->policy =
        kind == DISK_SOUND && below(w, 2) ? below(w, 2) ? "allkeys-lfu" : "allkeys-lru" : "noeviction";
    struct machine *machines[] = {&w->primary, &w->replica, &w->model, &w->reader};
    for (unsigned i = 0; i < 4; i++)
        machine_init(machines[i], w->sim, i + 1, 7000 + (int)i);
    w->clients = clients_create(w, 5);
    start_without_disk(w, &w->model);
    w->maxmemory = 16384 * KB;
    start_with_disk(w, &w->primary);
    start_with_disk(w, &w->replica);
    await(w, primary_is_ready, "the primary starts");
    limit_memory(w);
}

static void play(struct world *w) {
    for (int round = 0; round < ROUNDS && !has_failed(w); round++) {
        if (round == 0 || below(w, 2)) change_faults(w);
        if (round == 0 || below(w, 2)) set_clients(w, CLIENTS_FILL);
        clients_set_mode(w->clients, CLIENTS_WORK);
        for (int i = 0; i < EVENTS && !has_failed(w); i++) {
            cause_event(w);
            run(w, (int64_t)below(w, EVENT_MAX_US));
        }
        come_to_rest(w);
    }
    const struct disk *d = w->primary.server->disk.disk;
    if (!has_failed(w)) log_state(w);
    if (d->stats.fetched == 0) world_fail(w, "no value has come from disk");
    restart_primary(w);
    if (has_failed(w)) return;
    clients_order(w->clients, "FLUSHALL ASYNC\n");
    come_to_rest(w);
}

static void end(struct world *w) {
    end_faults(w);
    clients_set_mode(w->clients, CLIENTS_CLOSED);
    while (!clients_are_idle(w->clients))
        sim_step(w->sim);
    machine_stop(&w->primary, END_CLEAN);
    clients_destroy(&w->clients);
    machine_stop(&w->replica, END_CLEAN);
    machine_stop(&w->model, END_CLEAN);
    struct machine *machines[] = {&w->primary, &w->replica, &w->model, &w->reader};
    for (unsigned i = 0; i < 4; i++)
        machine_deinit(machines[i]);
    sim_destroy(&w->sim);
}

void world_run_seed(uint64_t seed, int kind, struct world_result *result) {
    struct world w;
    begin(&w, seed, (enum disk_kind)kind);
    play(&w);
    memcpy(result->failure, w.failure, FAILURE_MAX);
    end(&w);
}

uint64_t world_trace_of(uint64_t seed, enum disk_kind kind) {
    struct world w;
    begin(&w, seed, kind);
    play(&w);
    uint64_t trace = sim_trace(w.sim);
    end(&w);
    return trace;
}
