/* What clients see of a disk that stands still, is full, or fails: no reply leaves that depends on it, errors
 * say what is true, everything else goes on, and all ends by itself. Whole servers with the append-only file,
 * in a simulated world. */
#include "common/base/panic.h"
#include "server/persist/aof/aof.h"
#include "tests/unit/support/test.h"
#include "tests/unit/support/world.h"
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REFUSED_FULL "-MISCONF Errors writing to the AOF file: No space left on device"
#define REFUSED_IO   "-MISCONF Errors writing to the AOF file: Input/output error"
#define NOT_DURABLE  ", applied in memory, not durable\r\n"

static char policy[16];
static char *const words[] = {"--port",
                              "7000",
                              "--bind",
                              "127.0.0.1",
                              "--save",
                              "",
                              "--appendonly",
                              "yes",
                              "--loglevel",
                              "verbose",
                              "--dir",
                              "/",
                              "--appendfsync",
                              policy,
                              "--auto-aof-rewrite-percentage",
                              "0",
                              "--enable-debug-command",
                              "yes"};
#define WORDS ((int)(sizeof(words) / sizeof(words[0])))

static struct world *up(const char *with) {
    strcpy(policy, with);
    struct world *w = world_create(WORDS, words);
    world_settle(w);
    for (int i = 0; i < 4; i++)
        world_connect_peer(w, i);
    return w;
}

static struct io *disk(struct world *w) {
    return w->server->io;
}

static void expect_nothing(struct world *w, int i) {
    for (int s = 0; s < 3; s++)
        world_settle(w);
    assert_string_equal(buf_cstr(&w->peers[i].in), "");
}

static void nothing_leaves_while_the_disk_stands_still(void **state) {
    static const char *const policies[] = {"always", "everysec", "no"};
    for (int p = 0; p < 3; p++) {
        struct world *w = up(policies[p]);
        world_say(w, 0, "SET a 1\r\nSADD names a\r\nSET other 1\r\n");
        world_expect(w, 0, "+OK\r\n:1\r\n+OK\r\n");
        sim_disk_stand_still(disk(w), true);
        world_say(w, 0, "SET a 2\r\n");
        expect_nothing(w, 0);
        /* Whoever sees that write waits for it, whatever way he looks; who does not, does not. */
        world_say(w, 1, "PING\r\nGET other\r\n");
        world_expect(w, 1, "+PONG\r\n$1\r\n1\r\n");
        world_say(w, 1, "GET a\r\n");
        expect_nothing(w, 1);
        world_say(w, 2, "MULTI\r\nGET a\r\n");
        world_expect(w, 2, "+OK\r\n+QUEUED\r\n");
        world_say(w, 2, "EXEC\r\n");
        expect_nothing(w, 2);
        world_say(w, 3, "DBSIZE\r\n");
        expect_nothing(w, 3);
        world_say(w, 3, "CONFIG GET appendonly\r\n"); /* behind DBSIZE */
        expect_nothing(w, 3);
        world_connect_peer(w, 4);
        world_say(w, 4, "SORT_RO names BY nosort GET *\r\n");
        expect_nothing(w, 4);
        world_connect_peer(w, 5);
        world_say(w, 5, "CONFIG SET maxmemory 0\r\nCONFIG GET maxmemory\r\n");
        world_expect(w, 5, "+OK\r\n*2\r\n$9\r\nmaxmemory\r\n$1\r\n0\r\n");
        /* What follows on a connection keeps its place. */
        world_say(w, 1, "GET other\r\n");
        expect_nothing(w, 1);
        sim_disk_stand_still(disk(w), false);
        world_expect(w, 0, "+OK\r\n");
        world_expect(w, 1, "$1\r\n2\r\n$1\r\n1\r\n");
        world_expect(w, 2, "*1\r\n$1\r\n2\r\n");
        world_expect(w, 3, ":3\r\n*2\r\n$10\r\nappendonly\r\n$3\r\nyes\r\n");
        world_expect(w, 4, "*1\r\n$1\r\n2\r\n");
        world_destroy(&w);
    }
}

static void messages_and_wakened_clients_wait_as_well(void **state) {
    struct world *w = up("always");
    world_say(w, 1, "BLPOP list 0\r\n");
    world_say(w, 2, "CONFIG SET notify-keyspace-events KEA\r\nSUBSCRIBE __keyevent@0__:set\r\n");
    world_expect(w, 2, "+OK\r\n*3\r\n$9\r\nsubscribe\r\n$18\r\n__keyevent@0__:set\r\n:1\r\n");
    sim_disk_stand_still(disk(w), true);
    world_say(w, 0, "RPUSH list x\r\nSET k v\r\n");
    expect_nothing(w, 0);
    expect_nothing(w, 1);
    expect_nothing(w, 2);
    sim_disk_stand_still(disk(w), false);
    world_expect(w, 0, ":1\r\n+OK\r\n");
    world_expect(w, 1, "*2\r\n$4\r\nlist\r\n$1\r\nx\r\n");
    world_expect(w, 2, "*3\r\n$7\r\nmessage\r\n$18\r\n__keyevent@0__:set\r\n$1\r\nk\r\n");
    world_destroy(&w);
}

/* The write that cannot be kept, refused ones, reads, and the end of all that: by itself. */
static void expect_failure(struct world *w, const char *refused) {
    struct buf text = {0};
    buf_printf(&text, "%s%s", refused, NOT_DURABLE);
    world_say(w, 0, "SET a 2\r\n");
    world_expect(w, 0, buf_cstr(&text));
    buf_clear(&text);
    buf_printf(&text, "%s\r\n", refused);
    world_say(w, 0, "SET a 3\r\n");
    if (w->server->aof.stats.last_write_ok) { /* it has recovered meanwhile */
        world_expect(w, 0, "+OK\r\n");
    } else {
        world_expect(w, 0, buf_cstr(&text));
        world_say(w, 1, "GET a\r\nGET other\r\n");
        world_expect(w, 1, "$1\r\n2\r\n$1\r\n1\r\n");
        assert_true(exec_commit_gate(w->server->exec)->suspended);
    }
    buf_deinit(&text);
}

static void wait_for_recovery(struct world *w) {
    for (int i = 0; i < 60 && !w->server->aof.stats.last_write_ok; i++)
        world_settle(w);
    assert_true(w->server->aof.stats.last_write_ok && w->server->aof.published);
    assert_false(exec_commit_gate(w->server->exec)->suspended);
}

static void a_full_disk_refuses_writes_until_there_is_room(void **state) {
    static const char *const policies[] = {"always", "everysec", "no"};
    for (int p = 0; p < 3; p++) {
        struct world *w = up(policies[p]);
        world_say(w, 0, "SET a 1\r\nSET other 1\r\n");
        world_expect(w, 0, "+OK\r\n+OK\r\n");
        uint64_t rewrites = w->server->aof.stats.rewrites;
        sim_disk_fail(disk(w), SIM_DISK_WRITE, ENOSPC, 0, 10);
        expect_failure(w, REFUSED_FULL);
        wait_for_recovery(w);
        assert_int_equal(w->server->aof.stats.rewrites, rewrites); /* the same file goes on */
        world_say(w, 0, "SET b 4\r\n");
        world_expect(w, 0, "+OK\r\n");
        /* What was in memory only is in the file as well, and nothing of what the tries left. */
        world_say(w, 0, "DEL other\r\nDEBUG LOADAOF\r\nMGET a b other\r\n");
        world_expect(w, 0, ":1\r\n+OK\r\n*3\r\n$1\r\n2\r\n$1\r\n4\r\n$-1\r\n");
        assert_int_equal(w->server->aof.stats.tail_dropped_bytes, 0);
        world_destroy(&w);
    }
}

/* Too much waits: the writes behind it do so, too, for a minute. Then they are told. */
static void a_disk_that_never_comes_back_is_told_of(void **state) {
    struct world *w = up("everysec");
    struct buf text = {0};
    buf_append_str(&text, "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$67108864\r\n");
    buf_reserve(&text, 64 << 20);
    memset(text.ptr + text.len, 'x', 64 << 20);
    text.len += 64 << 20;
    buf_append_str(&text, "\r\n");
    sim_disk_stand_still(disk(w), true);
    struct iovec part = {text.ptr, text.len};
    io_stream_send(&w->peers[0].stream, &part, 1);
    for (int i = 0; i < 100000 && journal_unwritten(&w->server->aof.journal) < 64 << 20; i++)
        world_settle(w);
    int64_t began_us = sim_now_us(w->sim);
    world_say(w, 1, "SET b 1\r\n");
    while (w->peers[1].in.len == 0 && sim_now_us(w->sim) < began_us + 100000000)
        world_settle(w);
    assert_in_range(sim_now_us(w->sim) - began_us, 55000000, 70000000);
    world_expect(w, 1, "-MISCONF The disk of the AOF file stands still, and too much waits for it\r\n");
    sim_disk_stand_still(disk(w), false);
    world_expect(w, 0, "+OK\r\n");
    world_say(w, 1, "SET b 1\r\n");
    world_expect(w, 1, "+OK\r\n");
    buf_deinit(&text);
    world_destroy(&w);
}

static void write_much(struct world *w, int count, int chars) {
    char value[4096];
    memset(value, 'x', sizeof(value));
    struct buf text = {0};
    for (int i = 0; i < count; i++)
        buf_printf(&text, "SET a %.*s%d\r\n", chars, value, i);
    world_say(w, 0, buf_cstr(&text));
    buf_deinit(&text);
}

/* One key, written over and over, fills the disk. A rewrite makes it small, and does not wait for the room
 * that it is to make. */
static void a_rewrite_empties_a_full_disk(void **state) {
    static const char *const policies[] = {"always", "everysec", "no"};
    for (int p = 0; p < 3; p++) {
        struct world *w = up(policies[p]);
        sim_disk_limit(disk(w), 60000);
        for (int i = 0; i < 100 && w->server->aof.stats.last_write_ok; i++) {
            write_much(w, 1, 3000);
            buf_clear(&w->peers[0].in);
        }
        world_settle(w);
        assert_false(w->server->aof.stats.last_write_ok);
        uint64_t rewrites = w->server->aof.stats.rewrites;
        world_say(w, 1, "BGREWRITEAOF\r\n");
        world_expect(w, 1, "+Background append only file rewriting started\r\n");
        wait_for_recovery(w);
        assert_int_equal(w->server->aof.stats.rewrites, rewrites + 1);
        world_say(w, 0, "SET b 1\r\nSTRLEN a\r\n");
        world_expect(w, 0, "+OK\r\n:3001\r\n");
        world_say(w, 0, "DEBUG LOADAOF\r\nSTRLEN a\r\nGET b\r\n");
        world_expect(w, 0, "+OK\r\n:3001\r\n$1\r\n1\r\n");
        world_destroy(&w);
    }
}

/* The disk gets room while the base is made beside the tries: nothing is lost between the two. Each moment is
 * a world of its own seed, the same in every run, since both ways have to be seen. */
static void a_disk_that_recovers_during_a_rewrite(void **state) {
    int by_the_old_file = 0;
    char *before = getenv("TORC_TEST_SEED") ? strdup(getenv("TORC_TEST_SEED")) : NULL;
    for (int moment = 0; moment < 40; moment++) {
        char seed[16];
        snprintf(seed, sizeof(seed), "%d", moment + 1);
        setenv("TORC_TEST_SEED", seed, 1);
        struct world *w = up("everysec");
        world_say(w, 0, "SET a 1\r\nSET key 1 PX 1500\r\n");
        world_expect(w, 0, "+OK\r\n+OK\r\n");
        sim_disk_limit(disk(w), 1);
        world_say(w, 0, "SET b 2\r\n");
        world_expect(w, 0, REFUSED_FULL NOT_DURABLE);
        sim_disk_limit(disk(w), 3000);
        sim_disk_fail(disk(w), SIM_DISK_WRITE, ENOSPC, 0, (unsigned)moment % 4);
        world_say(w, 1, "BGREWRITEAOF\r\n");
        int64_t until_us = sim_now_us(w->sim) + moment * 20000;
        while (sim_now_us(w->sim) < until_us && sim_step(w->sim)) {
        }
        sim_disk_limit(disk(w), 0);
        wait_for_recovery(w);
        world_say(w, 0, "SET c 3\r\n");
        world_expect(w, 0, "+OK\r\n");
        for (int i = 0; i < 20 && (w->server->aof.rewrite || w->server->aof.rewrite_wanted); i++)
            world_settle(w);
        world_say(w, 0, "DEBUG LOADAOF\r\nMGET a b c key\r\n");
        world_expect(w, 0, "+OK\r\n*4\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n3\r\n$-1\r\n");
        by_the_old_file += strstr(buf_cstr(&w->log), "the old increment can be written again") != NULL;
        world_destroy(&w);
    }
    if (before)
        setenv("TORC_TEST_SEED", before, 1);
    else
        unsetenv("TORC_TEST_SEED");
    free(before);
    assert_in_range(by_the_old_file, 1, 39);
}

static void expect_manifest_of_memory(struct world *w) {
    const struct aof *a = &w->server->aof;
    struct buf there = {0}, ours = {0};
    assert_int_equal(aof_read_whole(&a->place, a->place.manifest, &there), 0);
    aof_manifest_print(&a->manifest, &ours);
    assert_string_equal(buf_cstr(&there), buf_cstr(&ours));
    buf_deinit(&there);
    buf_deinit(&ours);
}

/* Somebody is at the files: a write that is acknowledged is where the next start finds it. */
static void files_that_lose_their_names(void **state) {
    static const char *const names[] = {"appendonly.aof.1.incr.aof", "appendonly.aof.manifest",
                                        "appendonly.aof.1.base.rdb"};
    for (int policy = 0; policy < 2; policy++) {
        for (int i = 0; i < 3; i++) {
            struct world *w = up(policy ? "everysec" : "always");
            char path[64];
            world_say(w, 0, "SET a 1\r\n");
            world_expect(w, 0, "+OK\r\n");
            world_settle(w); /* the manifest and the base are looked at once a second */
            world_settle(w);
            snprintf(path, sizeof(path), "//appendonlydir/%s", names[i]);
            assert_int_equal(io_disk_unlink(disk(w), path), 0);
            world_say(w, 0, "SET b 2\r\n");
            world_expect(w, 0, "+OK\r\n");
            for (int s = 0; s < 5 && w->server->aof.stats.rewrites == 0; s++)
                world_settle(w);
            assert_int_equal(w->server->aof.stats.rewrites, 1);
            expect_manifest_of_memory(w);
            world_say(w, 0, "DEBUG LOADAOF\r\nMGET a b\r\n");
            world_expect(w, 0, "+OK\r\n*2\r\n$1\r\n1\r\n$1\r\n2\r\n");
            world_destroy(&w);
        }
    }
}

/* The file whose sync failed is never used again; a base and an increment are made from memory. */
static void a_sync_that_fails_means_new_files(void **state) {
    struct world *w = up("always");
    world_say(w, 0, "SET a 1\r\nSET other 1\r\n");
    world_expect(w, 0, "+OK\r\n+OK\r\n");
    int64_t base = w->server->aof.manifest.base.seq, incr = w->server->aof.manifest.incr_seq;
    sim_disk_fail(disk(w), SIM_DISK_SYNC, EIO, 0, 6);
    expect_failure(w, REFUSED_IO);
    wait_for_recovery(w);
    assert_true(w->server->aof.manifest.base.seq > base && w->server->aof.manifest.incr_seq > incr);
    assert_int_equal(w->server->aof.manifest.incr_count, 1);
    world_say(w, 0, "SET b 4\r\n");
    world_expect(w, 0, "+OK\r\n");
    world_say(w, 0, "DEBUG LOADAOF\r\nMGET a b other\r\n");
    world_expect(w, 0, "+OK\r\n*3\r\n$1\r\n2\r\n$1\r\n4\r\n$1\r\n1\r\n");
    world_destroy(&w);
}

/* A start may find the manifest whose folder could not be synced, or the one before: nothing goes on in the
 * files of either, and their names are not given out again. */
static void a_manifest_that_is_not_durable_is_given_up(void **state) {
    /* Syncs before the one that fails. The disk decides what comes first: the new increment's manifest, or
     * the name of the new base's file, which is not what this is about. */
    int before = 0;
    for (unsigned fault = 0; fault < 2; fault++) { /* of the new increment's manifest; of the base's */
        struct world *w = up("everysec");
        world_say(w, 0, "SET a 1\r\n");
        world_expect(w, 0, "+OK\r\n");
        int64_t base = w->server->aof.manifest.base.seq, increment = w->server->aof.manifest.incr_seq;
        uint64_t rewrites = w->server->aof.stats.rewrites;
        sim_disk_fail(disk(w), SIM_DISK_SYNC_DIR, EIO, fault ? 3 : before, 1);
        world_say(w, 0, "BGREWRITEAOF\r\n");
        world_expect(w, 0, "+Background append only file rewriting started\r\n");
        for (int i = 0; i < 10 && w->server->aof.stats.rewrite_failures == 0; i++)
            world_settle(w);
        assert_int_equal(w->server->aof.stats.rewrite_failures, 1);
        if (fault == 0 && strstr(buf_cstr(&w->log), "Error writing the new base")) {
            before = !before; /* the next world may have another seed, and with it either order */
            fault--;
            world_destroy(&w);
            continue;
        }
        wait_for_recovery(w);
        world_say(w, 0, "BGREWRITEAOF\r\nSET b 2\r\n");
        world_expect(w, 0, "+Background append only file rewriting started\r\n+OK\r\n");
        for (int i = 0; i < 10 && w->server->aof.stats.rewrites < rewrites + 2 - fault; i++)
            world_settle(w);
        assert_true(w->server->aof.manifest.base.seq > base + 1);
        assert_true(w->server->aof.manifest.incr_seq > increment + 1);
        expect_manifest_of_memory(w);
        world_say(w, 0, "DEBUG LOADAOF\r\nMGET a b\r\n");
        world_expect(w, 0, "+OK\r\n*2\r\n$1\r\n1\r\n$1\r\n2\r\n");
        world_destroy(&w);
    }
}

/* WAITAOF outlasts both. */
static void waitaof_waits_for_a_disk_that_stands_still(void **state) {
    struct world *w = up("everysec");
    world_say(w, 0, "SET a 1\r\n");
    world_expect(w, 0, "+OK\r\n");
    sim_disk_stand_still(disk(w), true);
    world_say(w, 0, "WAITAOF 1 0 0\r\n");
    expect_nothing(w, 0);
    world_say(w, 1, "WAITAOF 1 0 0\r\n"); /* wrote nothing */
    world_expect(w, 1, "*2\r\n:1\r\n:0\r\n");
    sim_disk_stand_still(disk(w), false);
    world_expect(w, 0, "*2\r\n:1\r\n:0\r\n");
    world_destroy(&w);
}

/* What was refused durability is in memory still, and may yet get into the file. */
static void a_full_disk_refuses_shutdown(void **state) {
    struct world *w = up("everysec");
    sim_disk_fail(disk(w), SIM_DISK_WRITE, ENOSPC, 0, 20);
    world_say(w, 0, "SET a 1\r\n");
    world_expect(w, 0, REFUSED_FULL NOT_DURABLE);
    world_say(w, 0, "SHUTDOWN\r\n");
    world_expect(w, 0, "-ERR Errors trying to SHUTDOWN. Check logs.\r\n");
    wait_for_recovery(w);
    world_say(w, 0, "DEBUG LOADAOF\r\nGET a\r\n");
    world_expect(w, 0, "+OK\r\n$1\r\n1\r\n");
    world_destroy(&w);
}

/* The second that everysec counts runs out while new files are made in the place of those whose sync failed.
 */
static void no_second_outlasts_its_file(void **state) {
    struct world *w = up("everysec");
    const struct journal *j = &w->server->aof.journal;
    sim_disk_fail(disk(w), SIM_DISK_SYNC, EIO, 0, 1);
    world_say(w, 0, "SET a 1\r\n");
    while (!j->syncing && sim_step(w->sim)) {
    }
    sim_disk_stand_still(disk(w), true); /* for all but that sync */
    world_settle(w);
    world_settle(w);
    assert_int_equal(j->state, JOURNAL_CLOSED);
    assert_false(j->syncing);
    sim_disk_stand_still(disk(w), false);
    wait_for_recovery(w);
    world_destroy(&w);
}

/* An increment whose base never came is in no manifest: it does not go on where the old files end. */
static void an_increment_without_its_base_is_forgotten(void **state) {
    struct world *w = up("everysec");
    struct aof *a = &w->server->aof;
    struct buf manifest = {0};
    world_say(w, 0, "CONFIG SET aof-disable-auto-gc yes\r\nBGREWRITEAOF\r\n");
    while (a->stats.rewrites == 0)
        world_settle(w);
    sim_disk_fail(disk(w), SIM_DISK_RENAME, EIO, 0, 100);
    world_say(w, 0, "CONFIG SET appendonly no\r\nCONFIG SET appendonly yes\r\n");
    while (a->stats.rewrite_failures == 0)
        world_settle(w);
    world_say(w, 0, "CONFIG SET appendonly no\r\n");
    sim_disk_fail(disk(w), SIM_DISK_RENAME, EIO, 0, 0);
    world_say(w, 0, "CONFIG SET aof-disable-auto-gc no\r\n"); /* stores a manifest */
    assert_int_equal(a->state, AOF_OFF);
    assert_int_equal(aof_read_whole(&a->place, a->place.manifest, &manifest), 0);
    assert_string_equal(buf_cstr(&manifest), "file appendonly.aof.2.base.rdb seq 2 type b\n"
                                             "file appendonly.aof.2.incr.aof seq 2 type i\n");
    buf_deinit(&manifest);
    world_destroy(&w);
}

/* The kernel tells a file's error once: of two syncs at a time, one would pass for good. */
static void a_new_policy_makes_no_second_sync_beside_the_first(void **state) {
    struct world *w = up("no");
    const struct journal *j = &w->server->aof.journal;
    world_say(w, 0, "SET a 1\r\n");
    sim_disk_stand_still(disk(w), true);
    world_say(w, 0, "CONFIG SET appendfsync always\r\nSET b 2\r\n");
    assert_true(j->syncing && j->state == JOURNAL_FLYING);
    assert_int_equal(j->write_op.kind, IO_FILE_WRITE);
    sim_disk_stand_still(disk(w), false);
    world_expect(w, 0, "+OK\r\n+OK\r\n+OK\r\n");
    assert_int_equal(j->synced, j->appended);
    world_destroy(&w);
}

/* The transaction goes into the file whole, since that may be read again. */
static void a_transaction_may_turn_the_file_off(void **state) {
    struct world *w = up("always");
    struct buf text = {0};
    struct aof *a = &w->server->aof;
    const char *name = a->manifest.incrs[0].name;
    world_say(w, 0, "MULTI\r\nSET a 1\r\nCONFIG SET appendonly no\r\nSET b 2\r\nEXEC\r\n");
    world_expect(w, 0, "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n+OK\r\n+OK\r\n+OK\r\n");
    assert_int_equal(a->state, AOF_OFF);
    assert_int_equal(aof_read_whole(&a->place, name, &text), 0);
    assert_non_null(strstr(buf_cstr(&text), "$1\r\nb\r\n$1\r\n2\r\n*1\r\n$4\r\nEXEC\r\n"));
    world_say(w, 0, "MULTI\r\nSET a 3\r\nCONFIG SET appendonly yes\r\nSET b 4\r\nEXEC\r\n");
    world_expect(w, 0, "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n+OK\r\n+OK\r\n+OK\r\n");
    wait_for_recovery(w);
    world_say(w, 0, "DEBUG LOADAOF\r\nMGET a b\r\n");
    world_expect(w, 0, "+OK\r\n*2\r\n$1\r\n3\r\n$1\r\n4\r\n");
    buf_deinit(&text);
    world_destroy(&w);
}

/* What was read back counts as durable, so it has to be. */
static void loading_again_leaves_nothing_unsynced(void **state) {
    struct world *w = up("no");
    struct buf text = {0};
    const struct aof *a = &w->server->aof;
    world_say(w, 0, "SET a 1\r\nDEBUG LOADAOF\r\n");
    world_expect(w, 0, "+OK\r\n+OK\r\n");
    sim_disk_crash(disk(w));
    assert_int_equal(aof_read_whole(&a->place, aof_manifest_last(&a->manifest), &text), 0);
    assert_int_equal(text.len, a->journal.durable_size);
    assert_true(text.len > 0);
    buf_deinit(&text);
    world_destroy(&w);
}

/* The second that everysec counts runs out while the file is read again. */
static void nothing_is_synced_while_it_is_read(void **state) {
    struct world *w = up("everysec");
    const struct journal *j = &w->server->aof.journal;
    world_say(w, 0, "SET a 0\r\n");
    world_expect(w, 0, "+OK\r\n");
    while (j->synced < j->appended || j->syncing)
        assert_true(sim_step(w->sim));
    world_say(w, 0, "SET a 1\r\n"); /* the second has just begun */
    world_expect(w, 0, "+OK\r\n");
    sim_disk_stand_still(disk(w), true);
    world_say(w, 0, "DEBUG LOADAOF\r\n");
    int64_t end_us = sim_now_us(w->sim) + 3 * 1000 * 1000;
    while (sim_now_us(w->sim) < end_us && sim_step(w->sim))
        assert_false(j->syncing);
    assert_int_equal(w->server->aof.state, AOF_LOADING);
    sim_disk_stand_still(disk(w), false);
    world_expect(w, 0, "+OK\r\n");
    world_say(w, 0, "GET a\r\n");
    world_expect(w, 0, "$1\r\n1\r\n");
    world_destroy(&w);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nothing_leaves_while_the_disk_stands_still),
        cmocka_unit_test(messages_and_wakened_clients_wait_as_well),
        cmocka_unit_test(a_full_disk_refuses_writes_until_there_is_room),
        cmocka_unit_test(a_disk_that_never_comes_back_is_told_of),
        cmocka_unit_test(files_that_lose_their_names),
        cmocka_unit_test(a_rewrite_empties_a_full_disk),
        cmocka_unit_test(a_disk_that_recovers_during_a_rewrite),
        cmocka_unit_test(a_sync_that_fails_means_new_files),
        cmocka_unit_test(a_manifest_that_is_not_durable_is_given_up),
        cmocka_unit_test(waitaof_waits_for_a_disk_that_stands_still),
        cmocka_unit_test(a_full_disk_refuses_shutdown),
        cmocka_unit_test(no_second_outlasts_its_file),
        cmocka_unit_test(an_increment_without_its_base_is_forgotten),
        cmocka_unit_test(a_new_policy_makes_no_second_sync_beside_the_first),
        cmocka_unit_test(a_transaction_may_turn_the_file_off),
        cmocka_unit_test(loading_again_leaves_nothing_unsynced),
        cmocka_unit_test(nothing_is_synced_while_it_is_read),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
