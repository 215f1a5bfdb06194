/* Locks and commit records: their text, their way through the journal and a full sync, and what a lock keeps
 * from happening to its key. */
#include "server/keyspace/background/evict.h"
#include "server/keyspace/background/expire.h"
#include "server/keyspace/background/shadow.h"
#include "server/keyspace/request/unit.h"
#include "server/keyspace/state/txn_records.h"
#include "tests/unit/support/engine.h"
#include "tests/unit/support/test.h"
#include <stdio.h>

struct fixture {
    struct engine e;
    struct keyspace *ks;
    struct journal_sink sink;
    struct buf journal; /* a line for each record */
};

static uint64_t on_record(void *owner, int db_index, const struct slice *argv, int argc) {
    struct fixture *f = owner;
    for (int i = 0; i < argc; i++) {
        buf_append_slice(&f->journal, argv[i]);
        buf_append_char(&f->journal, i + 1 < argc ? ' ' : '\n');
    }
    return f->journal.len;
}

static int up(void **state) {
    struct fixture *f = *state = mem_zalloc(sizeof(*f));
    engine_init_slotted(&f->e);
    f->ks = &f->e.keyspace;
    state_register(f->ks, &txn_records_state, f->ks);
    f->sink = (struct journal_sink){f, on_record};
    return 0;
}

static int down(void **state) {
    struct fixture *f = *state;
    buf_deinit(&f->journal);
    engine_deinit(&f->e);
    mem_free(f);
    return 0;
}

static const struct txn_record *lock_key(struct fixture *f, const char *name) {
    return txn_lock(f->ks, slice_of(name), SLICE(""), &(struct txn_key){0, slice_of(name)}, 1, true);
}

static void add_line(void *out, const struct state_kind *kind, struct slice text) {
    buf_append_slice(out, text);
    buf_append_char(out, '\n');
}

static void assert_saved(struct fixture *f, const char *expected) {
    struct buf saved = {0};
    state_each(f->ks, add_line, &saved);
    assert_string_equal(buf_cstr(&saved), expected);
    buf_deinit(&saved);
}

static void changes_are_journaled_as_ping(void **state) {
    struct fixture *f = *state;
    const struct txn_key keys[] = {{0, SLICE("a b")}, {12, SLICE("")}};
    unit_attach(f->ks, SINK_FILE, &f->sink, true);
    const struct txn_record *lock = txn_lock(f->ks, SLICE("t1"), SLICE("x:y"), keys, 2, true);
    txn_record_drop(f->ks,
                    txn_lock(f->ks, SLICE("reads"), SLICE(""), &(struct txn_key){1, SLICE("c")}, 1, false));
    unit_exec_begin(f->ks);
    txn_record_drop(f->ks, lock);
    const struct txn_record *commit = txn_commit(f->ks, SLICE("t1"), SLICE(""));
    unit_exec_end(f->ks);
    txn_record_drop(f->ks, commit);
    assert_string_equal(buf_cstr(&f->journal), "PING torc-txn lock 2:t1 3:x:y 1:0 3:a b 2:12 0:\n"
                                               "MULTI\n"
                                               "PING torc-txn unlock 2:t1\n"
                                               "PING torc-txn commit 2:t1 0:\n"
                                               "EXEC\n"
                                               "PING torc-txn forget 2:t1\n");
}

static void replayed_records_are_kept_and_passed_on(void **state) {
    struct fixture *f = *state;
    unit_attach(f->ks, SINK_FILE, &f->sink, true);
    state_replay(f->ks, SLICE("torc-txn lock 2:t1 1:p 1:3 1:k 1:3 1:k"), true);
    state_replay(f->ks, SLICE("torc-txn commit 2:t2 2:ab"), true);
    assert_string_equal(buf_cstr(&f->journal),
                        "PING torc-txn lock 2:t1 1:p 1:3 1:k 1:3 1:k\nPING torc-txn commit 2:t2 2:ab\n");
    engine_run(&f->e, "FLUSHALL");
    assert_non_null(txn_lock_of(f->ks, 3, SLICE("k")));
    assert_null(txn_lock_of(f->ks, 0, SLICE("k")));
    txn_lock(f->ks, SLICE("reads"), SLICE(""), &(struct txn_key){0, SLICE("k")}, 1, false);
    assert_saved(f, "lock 2:t1 1:p 1:3 1:k 1:3 1:k\ncommit 2:t2 2:ab\n");
    state_replay(f->ks, SLICE("torc-txn unlock 2:t1"), true);
    state_replay(f->ks, SLICE("torc-txn forget 2:t2"), true);
    assert_saved(f, "");
    assert_null(txn_lock_of(f->ks, 3, SLICE("k")));
    assert_non_null(txn_lock_of(f->ks, 0, SLICE("k")));
}

static void damaged_records_change_nothing(void **state) {
    struct fixture *f = *state;
    static const char *const texts[] = {"",
                                        "lock ",
                                        "lock 1:a",
                                        "lock 9:a 0:",
                                        "lock 1:ab 0:",
                                        "lock 1:a 0: 1:0",
                                        "lock 1:a 0: 2:-1 1:k",
                                        "lock 1:a 0: 10:4294967296 1:k",
                                        "lock 18446744073709551615:a 0:",
                                        "commit 1:a 0: 1:0 1:k",
                                        "unlock 1:a 0:",
                                        "unlock a"};
    lock_key(f, "a");
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
        state_load(f->ks->states, slice_of(texts[i]));
    assert_saved(f, "lock 1:a 0: 1:0 1:a\n");
}

static void a_full_sync_replaces_the_records_at_its_end(void **state) {
    struct fixture *f = *state;
    lock_key(f, "old");
    struct shadow *shadow = shadow_create(f->ks);
    shadow_add_state(shadow, f->ks->states, SLICE("commit 1:c 1:w"));
    shadow_discard(&shadow);
    shadow = shadow_create(f->ks);
    shadow_add_state(shadow, f->ks->states, SLICE("lock 1:n 0: 1:0 3:new"));
    shadow_add_state(shadow, f->ks->states, SLICE("commit 1:d 1:w"));
    assert_saved(f, "lock 3:old 0: 1:0 3:old\n");
    shadow_serve(&shadow);
    assert_saved(f, "lock 1:n 0: 1:0 3:new\ncommit 1:d 1:w\n");
}

static void expire_all(struct fixture *f) {
    engine_advance(&f->e, 1000);
    while (expire_step(f->ks, 16)) {
    }
    unit_end(f->ks, NULL);
}

static void locked_keys_and_fields_expire_only_afterwards(void **state) {
    struct fixture *f = *state;
    char name[16];
    for (int i = 0; i < 200; i++) {
        snprintf(name, sizeof(name), "{a}%d", i);
        engine_runf(&f->e, "SET %s v PX 100", name);
        if (i % 2) lock_key(f, name);
    }
    engine_run(&f->e, "HSET hash f v");
    engine_run(&f->e, "HPEXPIRE hash 100 FIELDS 1 f");
    lock_key(f, "hash");
    expire_all(f);
    engine_run(&f->e, "SCAN 0 COUNT 1000");
    assert_int_equal(keyspace_count(f->ks), 101);
    assert_int_equal(f->ks->stats.expired_subkeys, 0);
    assert_true(expire_next_ms(f->ks) > f->ks->now_ms);
    state_clear(f->ks);
    expire_all(f);
    assert_int_equal(keyspace_count(f->ks), 0);
}

static void locked_keys_are_not_evicted(void **state) {
    struct fixture *f = *state;
    const int policies[] = {EVICT_ALLKEYS_LRU, EVICT_ALLKEYS_RANDOM, EVICT_VOLATILE_TTL};
    lock_key(f, "3");
    lock_key(f, "absent");
    for (size_t p = 0; p < 3; p++) {
        for (int i = 0; i < 20; i++)
            engine_runf(&f->e, "SET %d v EX 100", i);
        f->ks->conf.maxmemory = 1;
        f->ks->conf.maxmemory_policy = policies[p];
        while (evict_make_room(f->ks, NULL, 100) == EVICT_GOES_ON) {
        }
        unit_end(f->ks, NULL);
        f->ks->conf.maxmemory = 0;
        assert_string_equal(engine_run(&f->e, "DBSIZE"), ":1\r\n");
        assert_string_equal(engine_run(&f->e, "EXISTS 3"), ":1\r\n");
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(changes_are_journaled_as_ping, up, down),
        cmocka_unit_test_setup_teardown(replayed_records_are_kept_and_passed_on, up, down),
        cmocka_unit_test_setup_teardown(damaged_records_change_nothing, up, down),
        cmocka_unit_test_setup_teardown(a_full_sync_replaces_the_records_at_its_end, up, down),
        cmocka_unit_test_setup_teardown(locked_keys_and_fields_expire_only_afterwards, up, down),
        cmocka_unit_test_setup_teardown(locked_keys_are_not_evicted, up, down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
