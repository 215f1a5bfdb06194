/* A batch hashes and prefetches keys ahead, and then finds them by a shorter way. No answer may differ from
 * that of the same command alone, which does none of this. */
#include "common/base/map.h"
#include "server/keyspace/database.h"
#include "tests/unit/support/engine.h"
#include "tests/unit/support/test.h"
#include <stdio.h>

#define REQUESTS  300
#define WORDS_MAX 200 /* more keys than a group hashes ahead */
#define KEYS      3000

struct script {
    struct buf lines[REQUESTS];
    struct slice words[REQUESTS][WORDS_MAX];
    struct exec_request requests[REQUESTS];
    size_t count;
};

static struct buf *next_line(struct script *s) {
    assert_true(s->count < REQUESTS);
    return &s->lines[s->count++];
}

static void split_lines(struct script *s, struct session *session) {
    for (size_t i = 0; i < s->count; i++) {
        int argc = 0;
        for (const char *at = buf_cstr(&s->lines[i]); *at; at += strspn(at, " ")) {
            assert_true(argc < WORDS_MAX);
            s->words[i][argc] = (struct slice){at, strcspn(at, " ")};
            at += s->words[i][argc++].len;
        }
        s->requests[i] = (struct exec_request){session, s->words[i], argc, false};
    }
}

/* Runs the lines in batches and appends the replies. */
static void run_batched(struct engine *e, struct script *s, struct buf *replies) {
    split_lines(s, &e->session);
    struct mem_account *before = mem_account_enter(&e->account);
    for (size_t at = 0; at < s->count;)
        at += exec_batch(e->exec, s->requests + at, s->count - at, UINT64_MAX);
    resp_writer_move(&e->session.reply, replies);
    mem_account_enter(before);
}

static void run_singly(struct engine *e, struct script *s, struct buf *replies) {
    split_lines(s, &e->session);
    struct mem_account *before = mem_account_enter(&e->account);
    for (size_t i = 0; i < s->count; i++)
        exec_one(e->exec, &e->session, s->requests[i].argv, s->requests[i].argc, 0);
    resp_writer_move(&e->session.reply, replies);
    mem_account_enter(before);
}

static void clear_script(struct script *s) {
    while (s->count)
        buf_deinit(&s->lines[--s->count]);
}

/* In a pattern, '#' is a key and '@' is any number of keys. */
static void draw_line(struct rng *rng, struct buf *line) {
    static const char *const common[] = {
        "SET # 1",     "SET # 2 PX 3",     "GET #",        "INCR #",     "DEL #",        "APPEND # 12345",
        "RENAME # #",  "MSET # a # b # c", "MGET # # # #", "ZADD # 1 m", "ZUNION 2 # #", "LMPOP 2 # # LEFT",
        "PEXPIRE # 2", "OBJECT ENCODING #"};
    static const char *const rare[] = {"MGET @", "EXISTS @", "SELECT 0", "SELECT 1",   "SWAPDB 0 1",
                                       "GET",    "MSET #",   "NOSUCH #", "ZUNION 9 #", "DBSIZE",
                                       "MULTI",  "EXEC",     "EXEC",     "DISCARD",    "WATCH #"};
    const char *pattern = rng_below(rng, 5000) == 0 ? "FLUSHDB"
                          : rng_below(rng, 10) == 0
                              ? rare[rng_below(rng, sizeof(rare) / sizeof(*rare))]
                              : common[rng_below(rng, sizeof(common) / sizeof(*common))];
    for (; *pattern; pattern++) {
        uint64_t keys = *pattern == '@' ? 1 + rng_below(rng, WORDS_MAX - 1) : *pattern == '#';
        if (keys == 0) buf_append(line, pattern, 1);
        while (keys--) {
            int key = (int)rng_below(rng, rng_below(rng, 2) ? KEYS : 20);
            buf_printf(line, key % 2 ? "key:%d " : "{tag}:key:%d ", key);
        }
    }
}

static void compare_with_single_commands(void (*init)(struct engine *e)) {
    static struct script script;
    struct engine batched, single;
    struct rng rng = test_rng();
    init(&batched);
    init(&single);
    for (int round = 0; round < 100; round++) {
        struct buf expected = {0}, got = {0};
        for (uint64_t count = 1 + rng_below(&rng, round % 4 ? REQUESTS : 8); count; count--)
            draw_line(&rng, next_line(&script));
        run_singly(&single, &script, &expected);
        run_batched(&batched, &script, &got);
        assert_string_equal(buf_cstr(&got), buf_cstr(&expected));
        keyspace_set_now(&single.keyspace, single.keyspace.now_ms + 1);
        keyspace_set_now(&batched.keyspace, batched.keyspace.now_ms + 1);
        clear_script(&script);
        buf_deinit(&expected);
        buf_deinit(&got);
    }
    const struct keyspace *a = &batched.keyspace, *b = &single.keyspace;
    assert_true(a->stats.hits > 0 && a->stats.expired_keys > 0);
    assert_int_equal(exec_stats(batched.exec)->commands, exec_stats(single.exec)->commands);
    assert_int_equal(exec_stats(batched.exec)->error_replies, exec_stats(single.exec)->error_replies);
    assert_int_equal(a->stats.hits, b->stats.hits);
    assert_int_equal(a->stats.misses, b->stats.misses);
    assert_int_equal(a->stats.expired_keys, b->stats.expired_keys);
    engine_deinit(&single);
    engine_deinit(&batched);
}

static void batches_answer_as_single_commands_do(void **state) {
    compare_with_single_commands(engine_init);
}

static void also_with_slots(void **state) {
    compare_with_single_commands(engine_init_slotted);
}

/* Refuses writes to a tenth of the keys, and counts them. */
static struct exec_verdict refuse_some_writes(void *owner, struct call *call) {
    if (!(call->command_flags & COMMAND_WRITE) || call->argc < 2) return EXEC_PASS;
    if (call->argv[1].ptr[call->argv[1].len - 1] != '7') return EXEC_PASS;
    ++*(int *)owner;
    return exec_refusal("READONLY not this key");
}

static int refused_writes;

static void init_with_a_gate(struct engine *e) {
    engine_init(e);
    exec_add_hook(e->exec,
                  &(struct exec_hook){HOOK_READ_ONLY_REPLICA, &refused_writes, .admit = refuse_some_writes});
}

static void also_with_a_gate(void **state) {
    compare_with_single_commands(init_with_a_gate);
    assert_true(refused_writes > 0);
}

/* Finds two numbers whose keys share their bucket in a small table, and all bits of hash that it keeps. */
static void find_lookalikes(const struct hash_secret *secret, unsigned pair[2]) {
    static unsigned numbers[1 << 18];
    struct map seen;
    map_init(&seen, 1);
    for (unsigned n = 0;; n++) {
        assert_true(n < sizeof(numbers) / sizeof(*numbers));
        char key[16];
        uint64_t hash = hash_bytes(secret, key, (size_t)snprintf(key, sizeof(key), "k%u", n));
        uint32_t kept = (uint32_t)table_tag(hash) << 24 | (uint32_t)table_check(hash) << 8 | (hash & 7);
        numbers[n] = n;
        const unsigned *other =
            map_put(&seen, (struct slice){(const char *)&kept, sizeof(kept)}, &numbers[n]);
        if (other == NULL) continue;
        pair[0] = *other;
        pair[1] = n;
        break;
    }
    map_deinit(&seen);
}

static void keys_with_the_same_hash_bits_stay_apart(void **state) {
    static struct script script;
    struct engine e;
    struct buf replies = {0};
    unsigned pair[2];
    engine_init(&e);
    find_lookalikes(&e.keyspace.secret, pair);
    buf_printf(next_line(&script), "SET k%u a", pair[0]);
    buf_printf(next_line(&script), "GET k%u", pair[1]);
    buf_printf(next_line(&script), "SET k%u b", pair[1]);
    buf_printf(next_line(&script), "MGET k%u k%u", pair[0], pair[1]);
    run_batched(&e, &script, &replies);
    assert_string_equal(buf_cstr(&replies), "+OK\r\n$-1\r\n+OK\r\n*2\r\n$1\r\na\r\n$1\r\nb\r\n");
    clear_script(&script);
    buf_deinit(&replies);
    engine_deinit(&e);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(batches_answer_as_single_commands_do),
        cmocka_unit_test(also_with_slots),
        cmocka_unit_test(also_with_a_gate),
        cmocka_unit_test(keys_with_the_same_hash_bits_stay_apart),
    };
    return cmocka_run_group_tests_name("exec/batch", tests, NULL, NULL);
}
