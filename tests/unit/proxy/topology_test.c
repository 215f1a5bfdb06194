/* Map changes: shards keep their numbers, whatever happens to their servers. */
#include "common/base/mem.h"
#include "proxy/topology/map_lines.h"
#include "tests/unit/support/test.h"

static struct topology *make(const char *shards, const char *replicas) {
    struct topology *none = topology_create(), *map;
    const struct topology *gone = none;
    struct slice about, pairs[] = {SLICE("shard"), slice_of(shards), SLICE("replica"), slice_of(replicas)};
    struct conf_error err = {{0}};
    map = map_lines_set(none, pairs, 4, &about, &err);
    topology_return(&gone);
    if (map == NULL) fail_msg("%s", err.text);
    return map;
}

static void drop(const struct topology *map) {
    topology_return(&map);
}

static void test_numbers_stay(void **state) {
    struct topology *old = make("one a:1 0-99 two b:1 100-199 three c:1 200-299", "");
    struct topology *now = make("four d:1 300-399 three c:2 200-299 one a:1 0-99", "");
    topology_follow(now, old);
    assert_int_equal(topology_shard_named(now, SLICE("one")), 0);
    assert_int_equal(topology_shard_named(now, SLICE("three")), 2); /* at another address */
    assert_int_equal(topology_shard_named(now, SLICE("two")), TOPOLOGY_NONE);
    uint16_t four = topology_shard_named(now, SLICE("four"));
    assert_int_equal(four, 3); /* the removed shard's number is not reused: old cursors refer to it */
    assert_int_equal(now->owner[350], four);
    assert_int_equal(now->owner[250], 2);
    assert_int_equal(now->owner[150], TOPOLOGY_NONE);
    assert_int_equal(topology_shards(now), 3);
    assert_int_equal(topology_next(now, 1), 2); /* skips the gap */
    drop(old);
    drop(now);
}

static void test_move_to_an_unknown_server(void **state) {
    struct topology *map = make("one a:1 0-99 two b:1 100-199", "");
    assert_false(topology_move(map, 5, "a:1"));
    assert_true(topology_move(map, 5, "b:1"));
    assert_int_equal(map->owner[5], 1);
    assert_true(topology_move(map, 6, "c:1"));
    assert_int_equal(topology_shard_named(map, SLICE("c:1")), map->owner[6]);
    drop(map);
}

/* A MOVED to a replica means a failover, so the whole shard follows. */
static void test_move_to_a_replica(void **state) {
    struct topology *map = make("one a:1 0-99", "one r:1 one r:2");
    assert_true(topology_move(map, 5, "r:2"));
    assert_string_equal(map->shards[0].primary.at, "r:2");
    assert_int_equal(map->shards[0].replica_count, 2);
    assert_string_equal(map->shards[0].replica[1].at, "a:1");
    assert_int_equal(map->owner[99], 0);
    assert_false(topology_move(map, 6, "r:2"));
    drop(map);
}

static void test_groups(void **state) {
    struct topology *map = make("one @mymaster 0-99 two b:1 100-199", "");
    const char *replicas[] = {"r:1", "r:2"};
    assert_true(topology_has_groups(map));
    assert_true(topology_set_group(map, "mymaster", "p:1", replicas, 2));
    assert_false(topology_set_group(map, "mymaster", "p:1", (const char *[]){"r:2", "r:1"}, 2));
    assert_false(topology_set_group(map, "other", "p:2", replicas, 2));
    /* A reload keeps the members that Sentinel reported. */
    struct topology *now = make("two b:1 100-199 one @mymaster 0-99", "");
    topology_follow(now, map);
    assert_int_equal(topology_shard_named(now, SLICE("one")), 0);
    assert_string_equal(now->shards[0].primary.at, "p:1");
    assert_int_equal(now->shards[0].replica_count, 2);
    drop(map);
    drop(now);
}

static void test_addresses(void **state) {
    char host[TOPOLOGY_TEXT_MAX + 1];
    uint16_t port;
    assert_true(topology_split_address(SLICE("::1:6379"), host, &port)); /* as in Redis's MOVED */
    assert_string_equal(host, "::1");
    assert_true(topology_split_address(
        SLICE("redis-cluster-0.redis-cluster-headless.production.svc.cluster.local.example.org:7000"), host,
        &port));
    assert_int_equal(port, 7000);
    assert_false(topology_split_address(SLICE("host"), host, &port));
    assert_false(topology_split_address(SLICE("host:0"), host, &port));
    assert_false(topology_split_address(SLICE(":7000"), host, &port));
}

/* After a failover the new map has its groups' members before topology_follow replaces them. They must not
 * leak. */
static void test_follow_does_not_leak_members(void **state) {
    struct mem_account account = {0}, *before = mem_account_enter(&account);
    const char *replicas[] = {"r:1", "r:2"};
    struct topology *map = make("one @mymaster 0-99", ""), *now = make("one @mymaster 0-99", "");
    topology_set_group(map, "mymaster", "p:1", replicas, 2);
    topology_set_group(now, "mymaster", "p:2", replicas, 2);
    topology_follow(now, map);
    drop(map);
    drop(now);
    mem_account_enter(before);
    assert_int_equal(account.used, 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_addresses),
        cmocka_unit_test(test_numbers_stay),
        cmocka_unit_test(test_move_to_an_unknown_server),
        cmocka_unit_test(test_move_to_a_replica),
        cmocka_unit_test(test_groups),
        cmocka_unit_test(test_follow_does_not_leak_members),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
