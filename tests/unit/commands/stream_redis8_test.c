/* What Redis 8 added to the commands on streams: replies, errors, events, what the journal gets, and the new
 * state in payloads. tests/interop/test_streams.py compares random commands with Redis itself. */
#include "server/keyspace/background/expire.h"
#include "server/keyspace/request/keys.h"
#include "server/rdb/rdb_format.h"
#include "server/rdb/rdb_skim.h"
#include "server/types/stream/stream_group.h"
#include "server/value/rdb_read.h"
#include "server/value/rdb_write.h"
#include "tests/unit/commands/command_fixture.h"
#include <string.h>

static struct command_fixture f;

static void make_small_nodes(struct command_fixture *fixture) {
    fixture->keyspace.conf.stream_node_max_entries = 1;
}
static const struct fixture_form usual = {&f, NULL}, small_nodes = {&f, make_small_nodes};

/* Entries 1-0 to 5-0, of which the first three are pending with consumer c of group g since the time 1000. */
static void fill(void) {
    keyspace_set_now(&f.keyspace, 1000);
    for (int i = 1; i <= 5; i++)
        fixture_run(&f, "XADD s %d f %d", i, i);
    fixture_run(&f, "XGROUP CREATE s g 0");
    fixture_run(&f, "XREADGROUP GROUP g c COUNT 3 STREAMS s >");
    forget_told();
}

/* Compares the strings and numbers of a nested reply, with blanks between them. */
static void expect_flat(const char *expected, const char *command) {
    struct buf flat = {0};
    for (const char *line = fixture_run(&f, "%s", command); *line; line += strcspn(line, "\n") + 1) {
        if (*line == '*' || *line == '$') continue;
        line += *line == ':';
        buf_printf(&flat, "%s%.*s", flat.len ? " " : "", (int)strcspn(line, "\n"), line);
    }
    assert_string_equal(buf_cstr(&flat), expected);
    buf_deinit(&flat);
}

static const struct entry *entry_s(void) {
    uint64_t hash = hash_slice(&f.keyspace.secret, SLICE("s"));
    return database_find(keyspace_database(&f.keyspace, 0), SLICE("s"), hash).entry;
}

/* --- deleting --- */

static void test_delex(void **state) {
    fill();
    expect_reply(&f, "*2\n:2\n:2\n", "XDELEX s ACKED IDS 2 1 4");
    expect_told("", 0, "");
    expect_reply(&f, "*3\n:1\n:-1\n:-1\n", "XDELEX s IDS 3 1 1 9");
    expect_told("xdel s", 1, "XDEL s 1-0");
    expect_reply(&f, "*1\n:-1\n", "XDELEX s IDS 1 1 DELREF");
    expect_told("", 1, "XACK s g 1-0");
    expect_reply(&f, "*1\n:-1\n", "XDELEX none IDS 1 bad");
    expect_reply(&f, SYNTAX, "XDELEX s KEEPREF DELREF IDS 1 2");
    expect_reply(&f, "-ERR Number of IDs must be a positive integer\n", "XDELEX s IDS 0 2");
    expect_reply(&f, "-ERR The `numids` parameter must match the number of arguments\n", "XDELEX s IDS 2 2");
    expect_reply(&f, "-ERR Invalid stream ID specified as stream command argument\n", "XDELEX s IDS 2 2 bad");
    expect_reply(&f, ":4\n", "XLEN s");
}

static void test_ackdel(void **state) {
    fill();
    fixture_run(&f, "XGROUP CREATE s h 0");
    fixture_run(&f, "XREADGROUP GROUP h c COUNT 2 STREAMS s >");
    forget_told();
    expect_reply(&f, "*3\n:2\n:2\n:-1\n", "XACKDEL s g ACKED IDS 3 1 3 4");
    expect_told("", 2, "XACK s g 1-0 3-0");
    expect_reply(&f, "*1\n:1\n", "XACKDEL s h ACKED IDS 1 1");
    expect_told("xdel s", 2, "MULTI, XACK s h 1-0, XDEL s 1-0, EXEC");
    expect_reply(&f, "*1\n:1\n", "XACKDEL s g DELREF IDS 1 2");
    expect_told("xdel s", 3, "MULTI, XACK s g 2-0, XACK s h 2-0, XDEL s 2-0, EXEC");
    expect_reply(&f, "*1\n:-1\n", "XACKDEL s none IDS 1 5");
}

static void test_trimming(void **state) {
    fill();
    fixture_run(&f, "XACK s g 2");
    forget_told();
    expect_reply(&f, ":1\n", "XTRIM s MAXLEN 0 ACKED");
    expect_told("xtrim s", 1, "MULTI, XDEL s 2-0, XSETID s 5-0 MAXDELETEDID 0-1, EXEC");
    expect_reply(&f, "$3\n6-0\n", "XADD s DELREF MAXLEN ~ 4 LIMIT 50 6 f v");
    expect_told("xadd s, xtrim s", 2, "MULTI, XADD s 6-0 f v, XACK s g 1-0, XTRIM s MAXLEN 4, EXEC");
    expect_reply(&f, ":1\n", "XTRIM s KEEPREF MINID 4");
    expect_told("xtrim s", 1, "XTRIM s MINID 4");
    expect_flat("3-0 c 0 1", "XPENDING s g - + 9");
}

static void test_lag_after_trimming(void **state) {
    fill();
    fixture_run(&f, "XADD s MAXLEN 2 6 f v");
    assert_non_null(strstr(fixture_run(&f, "XINFO GROUPS s"), "lag\n:2\n"));
    fixture_run(&f, "XREADGROUP GROUP g c COUNT 1 STREAMS s >");
    assert_non_null(strstr(fixture_run(&f, "XINFO GROUPS s"), "entries-read\n:5\n$3\nlag\n:1\n"));
    fixture_run(&f, "XTRIM s MAXLEN 0");
    assert_non_null(strstr(fixture_run(&f, "XINFO GROUPS s"), "lag\n:0\n"));
}

/* --- releasing and claiming --- */

static void test_nack(void **state) {
    fill();
    expect_reply(&f, ":1\n", "XNACK s g SILENT IDS 2 1 4");
    expect_told("", 1, "XNACK s g SILENT IDS 2 1 4");
    expect_reply(&f, ":1\n", "XNACK s g FATAL IDS 1 2");
    expect_reply(&f, ":1\n", "XNACK s g FAIL IDS 2 5 9 FORCE RETRYCOUNT 7");
    expect_flat("1-0  -1 0 2-0  -1 9223372036854775807 5-0  -1 7", "XPENDING s g IDLE 99999 - + 9");
    assert_non_null(strstr(fixture_run(&f, "XINFO STREAM s FULL"), "nacked-count\n:3\n"));
    fixture_run(&f, "XCLAIM s g c 99999 2");
    expect_flat("2-0 c 0 9223372036854775807", "XPENDING s g 2 2 1");
    fixture_run(&f, "XDEL s 1");
    forget_told();
    fixture_run(&f, "XCLAIM s g c 0 1");
    expect_told("", 1, "XACK s g 1-0");
    expect_reply(&f, "-NOGROUP No such key 's' or consumer group 'h'\n", "XNACK s h NO IDS 1 1");
    expect_reply(&f, "-ERR mode must be SILENT, FAIL, or FATAL\n", "XNACK s g NO IDS 1 1");
    expect_reply(&f, "-ERR number of IDs doesn't match numids\n", "XNACK s g FAIL IDS 2 1");
}

static void test_read_with_claim(void **state) {
    fill();
    fixture_run(&f, "XCLAIM s g c 0 2 TIME 500");
    fixture_run(&f, "XNACK s g FAIL IDS 1 3");
    keyspace_set_now(&f.keyspace, 1100);
    expect_flat("s 3-0 f 3 1100 1 2-0 f 2 600 2 4-0 f 4 0 0",
                "XREADGROUP GROUP g d COUNT 3 CLAIM 101 STREAMS s >");
    fixture_run(&f, "XDEL s 1");
    expect_flat("s 3-0 f 3 0 2", "XREADGROUP GROUP g e COUNT 1 NOACK CLAIM 0 STREAMS s >");
    expect_flat("1-0 c 100 1 2-0 d 0 3 3-0 e 0 3 4-0 d 0 1", "XPENDING s g - + 9");
    expect_reply(&f, "-ERR min-idle-time must be a positive integer\n",
                 "XREADGROUP GROUP g d CLAIM -1 STREAMS s >");
    expect_flat("s 5-0 f 5", "XREAD COUNT 3 STREAMS s none + +");
}

/* --- idempotent XADD --- */

static void test_idempotent_add(void **state) {
    fill();
    expect_reply(&f, "$6\n1000-0\n", "XADD s IDMP limit a MAXLEN ~ 99 * f v");
    expect_told("xadd s", 1, "XADD s IDMP limit a MAXLEN = 6 1000-0 f v");
    expect_reply(&f, "$6\n1000-0\n", "XADD s IDMP limit a MAXLEN 0 * other v");
    expect_told("", 0, "");
    expect_reply(&f, "+OK\n", "XCFGSET s IDMP-MAXSIZE 2");
    expect_reply(&f, "$6\n1000-1\n", "XADD s IDMPAUTO p * a b c d");
    expect_reply(&f, "$6\n1000-2\n", "XADD s IDMPAUTO p * a d c b");
    expect_reply(&f, "$6\n1000-1\n", "XADD s IDMPAUTO p * c d a b");
    expect_reply(&f, "+OK\n", "XIDMPRECORD s p i 1");
    expect_reply(&f, "$6\n1000-3\n", "XADD s IDMPAUTO p * a b c d"); /* it was the oldest of three */
    expect_reply(&f, "$3\n1-0\n", "XADD s IDMP p i * f v");
    expect_reply(&f, "-ERR IID already exists for this producer with a different stream ID\n",
                 "XIDMPRECORD s p i 2");
    expect_reply(&f, "-ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs\n",
                 "XADD s IDMP p i 2000 f v");
    expect_reply(&f, "-ERR IDMP-DURATION must be between 1 and 86400 seconds\n", "XCFGSET s IDMP-DURATION 0");
}

static void test_ids_expire_in_slices(void **state) {
    fill();
    for (int i = 0; i < 500; i++)
        fixture_run(&f, "XADD s IDMP p%d i * f v", i);
    const struct stream_idmp *idmp = stream_of(entry_s())->idmp;
    assert_in_range(expire_next_ms(&f.keyspace), 101000, 101100);
    keyspace_set_now(&f.keyspace, 101000);
    expect_reply(&f, "$6\n1000-7\n", "XADD s IDMP p7 i * f v");
    keyspace_set_now(&f.keyspace, 102000);
    assert_true(expire_step(&f.keyspace, 1));
    assert_in_range(idmp->deadlines.count, 1, 499);
    while (expire_step(&f.keyspace, 1)) {
    }
    assert_int_equal(idmp->producers.count, 0);
    assert_int_equal(expire_next_ms(&f.keyspace), INT64_MAX);
}

/* --- payloads --- */

/* Reads a value from a window that grows by one byte whenever it is too short. NULL: refused. */
static struct entry *read_bytewise(uint8_t type, struct slice bytes) {
    static const struct value_rules rules = {0};
    struct rdb_value value = {0};
    enum rdb_status status = RDB_AGAIN;
    rdb_value_begin(&value, &rules, type, SLICE("s"));
    for (size_t at = 0, end = 0; status == RDB_AGAIN || status == RDB_SHORT; end += status == RDB_SHORT) {
        struct rdb_in in;
        rdb_in_init(&in, (struct slice){bytes.ptr + at, end - at}, bytes.len - end);
        status = rdb_value_step(&value, &in, 1);
        at = end - rdb_in_left(&in);
    }
    struct entry *e = status == RDB_DONE ? rdb_value_take(&value) : NULL;
    rdb_value_deinit(&value);
    return e;
}

static void test_each_version_reads_back(void **state) {
    static const struct {
        int version;
        uint8_t type, flags;
    } cases[] = {{10, RDB_STREAM_2, 0},
                 {12, RDB_STREAM_3, 0},
                 {RDB_VERSION_VALKEY, RDB_STREAM_3, 0},
                 {13, RDB_STREAM_4, ENTRY_STREAM_IDEMPOTENT},
                 {14, RDB_STREAM_5, ENTRY_STREAM_FLAGS}};
    fill();
    fixture_run(&f, "XNACK s g FAIL IDS 2 3 1");
    for (int i = 0; i < 6; i++)
        fixture_run(&f, "XADD s IDMP p%d i%d * f v", i % 2, i);
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct rdb_out out = {.unmarked = true};
        assert_int_equal(rdb_type_of(entry_s(), cases[i].version), cases[i].type);
        rdb_put_value(&out, entry_s(), cases[i].type);
        struct slice bytes = buf_slice(&out.bytes);
        struct rdb_in in;
        rdb_in_init(&in, bytes, 0);
        assert_true(rdb_skim_value(&in, cases[i].type, cases[i].version) && rdb_in_left(&in) == 0);

        struct entry *e = read_bytewise(cases[i].type, bytes);
        assert_non_null(e);
        assert_int_equal(e->flags & ENTRY_STREAM_FLAGS, cases[i].flags);
        if (cases[i].flags) assert_int_equal(stream_of(e)->idmp->deadlines.count, 6);
        const struct stream_group *g = stream_group_find(stream_of(e), SLICE("g"));
        const struct stream_consumer *unnamed = stream_consumer_find(g, SLICE(""));
        assert_int_equal(g->pending.count, 3);
        assert_int_equal(unnamed ? unnamed->pending.count : stream_group_released(g), 2);
        value_free(e);
        for (size_t len = 0; len < bytes.len; len++)
            assert_null(read_bytewise(cases[i].type, (struct slice){bytes.ptr, len}));
        rdb_out_deinit(&out);
    }
}

/* No damage may crash the reader or leave memory behind, which the fixture checks. */
static void test_damaged_payloads(void **state) {
    fill();
    fixture_run(&f, "XNACK s g FAIL IDS 2 3 1");
    for (int i = 0; i < 4; i++)
        fixture_run(&f, "XADD s IDMP p%d i%d * f v", i % 2, i);
    struct rdb_out out = {.unmarked = true};
    rdb_put_value(&out, entry_s(), rdb_type_of(entry_s(), RDB_VERSION_MAX));
    size_t refused = 0;
    for (size_t bit = 0; bit < out.bytes.len * 8; bit++) {
        out.bytes.ptr[bit / 8] ^= (char)(1 << bit % 8);
        struct entry *e = read_bytewise(RDB_STREAM_5, buf_slice(&out.bytes));
        out.bytes.ptr[bit / 8] ^= (char)(1 << bit % 8);
        refused += e == NULL;
        if (e == NULL) continue;
        value_free(value_copy(e, SLICE("copy"), ENTRY_NO_DEADLINE));
        value_free(e);
    }
    assert_true(refused > out.bytes.len);
    rdb_out_deinit(&out);
}

#define BOTH(test) IN_FORM(test, usual), IN_FORM(test, small_nodes)

int main(void) {
    const struct CMUnitTest tests[] = {
        BOTH(test_delex),
        BOTH(test_ackdel),
        BOTH(test_trimming),
        BOTH(test_lag_after_trimming),
        BOTH(test_nack),
        BOTH(test_read_with_claim),
        BOTH(test_idempotent_add),
        IN_FORM(test_ids_expire_in_slices, usual),
        IN_FORM(test_each_version_reads_back, usual),
        IN_FORM(test_damaged_payloads, usual),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
