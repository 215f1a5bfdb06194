/* The record: printing and parsing round-trip, errors name their line, and the acknowledgement and fence
 * quorums overlap. */
#include "common/failover/stream_epoch.h"
#include "common/record/record.h"
#include "tests/unit/support/test.h"
#include <stdio.h>

#define A "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define B "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
#define C "cccccccccccccccccccccccccccccccccccccccc"
#define S "5555555555555555555555555555555555555555"

static const char whole[] = "version 12\n"
                            "configuration 3\n"
                            "sentinel " S " [fd00::3]:26379\n"
                            "group carts epoch 5 primary " A " run " S " acks 1 changed 12 coming 2\n"
                            "member carts " A " 10.0.0.1:6379\n"
                            "member carts " B " db-2.example.com:6379 away leaving\n"
                            "setting carts down-after-milliseconds 300\n"
                            "setting carts notification-script \"/opt/a b\" x\n"
                            "group cache epoch 1 primary " C " acks 0 changed 2\n"
                            "member cache " C " 10.0.0.3:6379\n"
                            "slots carts 0-5460,9000\n"
                            "slots cache 5461-8999,16383\n"
                            "copy 7 carts cache 5\n";

static bool parses(struct record *r, const char *text) {
    struct buf error = {0};
    bool ok = record_parse(r, slice_of(text), &error);
    assert_int_equal(ok, error.len == 0);
    buf_deinit(&error);
    return ok;
}

static void assert_prints(const struct record *r, const char *expected) {
    struct buf text = {0};
    record_print(r, &text);
    assert_string_equal(buf_cstr(&text), expected);
    buf_deinit(&text);
}

static void a_record_is_read(void **state) {
    struct record r = {0};
    assert_true(parses(&r, whole));
    assert_int_equal(r.version, 12);
    assert_int_equal(record_version(slice_of(whole)), 12);
    assert_int_equal(r.configuration, 3);
    assert_string_equal(record_sentinel(&r, slice_of(S))->host, "fd00::3");
    const struct record_group *g = record_group(&r, SLICE("carts"));
    assert_int_equal(g->epoch, 5);
    assert_int_equal(g->changed, 12);
    assert_true(record_may_lead(g, S, true));
    assert_false(record_may_lead(g, A, false));
    assert_true(record_may_lead(record_group(&r, SLICE("cache")), A, false));
    assert_false(record_may_lead(record_group(&r, SLICE("cache")), A, true));
    assert_string_equal(record_primary(g)->host, "10.0.0.1");
    assert_true(record_member(g, slice_of(B))->away && record_member(g, slice_of(B))->leaving);
    assert_ptr_equal(record_member_at(g, "DB-2.example.com", 6379), record_member(g, slice_of(B)));
    assert_null(record_member_at(g, "10.0.0.1", 6380));
    assert_string_equal(record_setting(g, "notification-script"), "\"/opt/a b\" x");
    assert_int_equal(record_setting_number(g, "down-after-milliseconds", 1), 300);
    assert_int_equal(record_setting_number(g, "notification-script", 1), 1);
    assert_int_equal(g->slots, 5462);
    assert_string_equal(r.groups[r.owner[16383]].name, "cache");
    assert_string_equal(record_group_of(&r, slice_of(C))->name, "cache");
    assert_null(record_group_of(&r, slice_of(S)));
    assert_string_equal(buf_cstr(&r.others), "copy 7 carts cache 5\n");
    assert_prints(&r, whole);
    record_deinit(&r);
}

static void an_invalid_text_leaves_the_record_empty(void **state) {
    static const char *const texts[] = {
        "",
        "configuration 1",
        "version 0",
        "version x",
        "version 1 2",
        "version 1\nsentinel " S,
        "version 1\nsentinel short h:1",
        "version 1\nsentinel " S " h:0",
        "version 1\nsentinel " S " h:1\nsentinel " S " h:2",
        "version 1\nsentinel " S " h:1\nsentinel " A " h:1",
        "version 1\ngroup g epoch 1 acks 0 changed 1",
        "version 1\ngroup g epoch 1 primary " A " acks 0 changed 1",
        "version 1\ngroup g epoch 1 primary " A " acks\nmember g " A " h:1",
        "version 1\ngroup g epoch 1 primary " A " acks 64\nmember g " A " h:1",
        "version 1\ngroup g epoch 1 primary " A " votes 1\nmember g " A " h:1",
        "version 1\ngroup a,b epoch 1 primary " A "\nmember a,b " A " h:1",
        "version 1\nmember g " A " h:1",
        "version 1\ngroup g primary " A "\nmember g " A " h:1\nmember g " A " h:2",
        "version 1\ngroup g primary " A "\nmember g " A " h:1 gone",
        "version 1\ngroup g primary " A "\nmember g " A " h:1\ngroup g primary " B "\n",
        "version 1\ngroup g primary " A "\nmember g " A " h:1\nslots g 1,1",
        "version 1\ngroup g primary " A "\nmember g " A " h:1\nslots g 16384",
        "version 1\ngroup g primary " A "\nmember g " A " h:1\nslots g",
        "version 1\ngroup g primary " A "\nmember g " A " h:1\nsetting g quorum",
        "version 1\ngroup g primary " A "\nmember g " A " h:1\nsetting g quorum 2\nsetting g quorum 2",
    };
    struct record r = {0};
    for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++) {
        assert_true(parses(&r, whole));
        if (parses(&r, texts[i])) fail_msg("an invalid text was accepted: %s", texts[i]);
        assert_int_equal(r.version, 0);
        assert_int_equal(r.group_count, 0);
        assert_null(r.groups);
    }
    struct buf error = {0};
    assert_false(record_parse(&r, SLICE("version 1\nslots g 1"), &error));
    assert_string_equal(buf_cstr(&error), "line 2: there is no group 'g' before this line");
    buf_deinit(&error);
}

/* A damaged text is either rejected, or parsed into a record that survives printing and parsing unchanged. */
static void a_damaged_text_is_rejected_or_round_trips(void **state) {
    struct rng rng = test_rng();
    struct record r = {0};
    for (int round = test_rounds(3000); round; round--) {
        char text[sizeof(whole)];
        memcpy(text, whole, sizeof(whole));
        for (uint64_t i = rng_below(&rng, 4); i < 4; i++)
            text[rng_below(&rng, sizeof(whole) - 1)] = " \n0a9-:g"[rng_below(&rng, 8)];
        if (!parses(&r, text)) continue;
        struct buf once = {0}, twice = {0};
        record_print(&r, &once);
        assert_true(parses(&r, buf_cstr(&once)));
        record_print(&r, &twice);
        assert_string_equal(buf_cstr(&once), buf_cstr(&twice));
        buf_deinit(&once);
        buf_deinit(&twice);
    }
    record_deinit(&r);
}

static void a_slot_map_is_derived(void **state) {
    struct record r = {0};
    struct slot_map map;
    struct buf error = {0}, text = {0};
    slot_map_init(&map);
    assert_true(parses(&r, "version 9\n"
                           "group one primary " A "\nmember one " B " h:2\nmember one " A " [::1]:1\n"
                           "group two primary " C "\nmember two " C " h:3\nslots one 5,0-2\n"));
    assert_true(record_slot_map(&r, NULL, &map, &error));
    slot_map_print(&map, &text);
    assert_string_equal(buf_cstr(&text), "epoch 9\nshard one [::1]:1 0-2,5\nreplica one h:2\n");
    assert_true(record_slot_map(&r, record_group(&r, SLICE("two")), &map, &error));
    assert_int_equal(map.shard_count, 2);
    assert_int_equal(map.shards[1].slots, 0);
    slot_map_deinit(&map);
    record_deinit(&r);
    buf_deinit(&text);
}

/* Every fence quorum contains a replica from every acknowledgement quorum. */
static void fence_and_ack_quorums_overlap(void **state) {
    struct record_member members[8] = {{.id = A}};
    for (unsigned replicas = 1; replicas < 8; replicas++) {
        for (unsigned acks = 1; acks <= replicas; acks++) {
            struct record_group g = {
                .primary = A, .acks = acks, .members = members, .member_count = replicas + 1};
            assert_true(record_acks(&g) + record_fence_quorum(&g) > replicas);
            assert_true(record_fence_quorum(&g) <= replicas);
            g.coming = acks + 1;
            assert_int_equal(record_acks(&g), acks + 1);
            assert_true(record_acks(&g) + record_fence_quorum(&g) > replicas);
        }
    }
    assert_false(record_ack_counts(&(struct record_group){.primary = A}, &members[0]));
    assert_true(record_ack_counts(&(struct record_group){.primary = B}, &members[0]));
    members[0].away = true;
    assert_false(record_ack_counts(&(struct record_group){.primary = B}, &members[0]));
}

static void a_replication_id_encodes_its_epoch(void **state) {
    struct rng rng = test_rng();
    char id[STREAM_EPOCH_ID_LEN + 1];
    const uint64_t epochs[] = {1, 2, 4096, STREAM_EPOCH_MAX};
    for (size_t i = 0; i < sizeof(epochs) / sizeof(*epochs); i++) {
        stream_epoch_id(id, epochs[i], &rng);
        assert_true(record_is_id(slice_of(id)));
        assert_true(stream_epoch_of(slice_of(id)) == epochs[i]);
        for (int at = 0; at < STREAM_EPOCH_ID_LEN; at++) {
            char kept = id[at];
            id[at] = kept == '0' ? '1' : '0';
            assert_int_equal(stream_epoch_of(slice_of(id)), 0);
            id[at] = kept;
        }
    }
    assert_int_equal(stream_epoch_of(slice_of(A)), 0);
    assert_int_equal(stream_epoch_of(SLICE("?")), 0);
    memcpy(id, "70c00000000000050123456789abcdef", 32); /* checked against a standard CRC-32 */
    memcpy(id + 32, "0a8118cd", 8);
    assert_int_equal(stream_epoch_of(slice_of(id)), 5);
}

static void deployments_are_told_apart_by_id_or_else_by_sentinels(void **state) {
    static const char first[] =
        "version 1\nconfiguration 1\ndeployment 00000000000000a1\nsentinel " S " a:1\n";
    struct record a = {0}, b = {0};
    assert_true(parses(&a, first));
    assert_int_equal(a.deployment, 0xa1);
    assert_prints(&a, first);
    assert_true(parses(&b, "version 2\nsentinel " A " a:1\ndeployment 00000000000000a1\n"));
    assert_true(record_same_deployment(&a, &b));
    assert_true(parses(&b, "version 2\nsentinel " S " a:1\ndeployment 00000000000000b1\n"));
    assert_false(record_same_deployment(&a, &b));
    assert_true(parses(&b, "version 2\nsentinel " S " b:1\n"));
    assert_true(record_same_deployment(&a, &b));
    assert_true(parses(&b, "version 2\nsentinel " A " a:1\n"));
    assert_false(record_same_deployment(&a, &b));
    assert_false(parses(&b, "version 2\ndeployment a1\n"));
    assert_false(parses(&b, "version 2\ndeployment 0000000000000000\n"));
    record_deinit(&a);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_record_is_read),
        cmocka_unit_test(an_invalid_text_leaves_the_record_empty),
        cmocka_unit_test(a_damaged_text_is_rejected_or_round_trips),
        cmocka_unit_test(a_slot_map_is_derived),
        cmocka_unit_test(deployments_are_told_apart_by_id_or_else_by_sentinels),
        cmocka_unit_test(fence_and_ack_quorums_overlap),
        cmocka_unit_test(a_replication_id_encodes_its_epoch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
