/* The router's two answers: slots, and a pool's ring. */
#include "proxy/topology/router.h"
#include "tests/unit/support/test.h"
#include <stdio.h>

static const struct ring_shape shape = {
    .placement = RING_XXHASH, .hash = KEY_HASH_XXH3, .points = 50, .copies = 2, .opens = '{', .closes = '}'};

static void drop(const struct topology *map) {
    topology_return(&map);
}

static uint16_t owner_of(const struct router *r, const char *key) {
    return router_owner(r, router_place(r, slice_of(key)));
}

static void test_slots(void **state) {
    struct topology *map = topology_create();
    struct router r;
    struct conf_error err;
    uint16_t shards[ROUTER_COPIES_MAX];
    assert_true(topology_add_shard(map, SLICE("one"), SLICE("127.0.0.1:7001"), SLICE("0-8191"), &err));
    assert_true(topology_add_shard(map, SLICE("two"), SLICE("127.0.0.1:7002"), SLICE("8192-16000"), &err));
    router_init(&r, map, &shape);
    assert_int_equal(r.copies, 1);
    assert_int_equal(router_place(&r, SLICE("foo")), 12182); /* as CLUSTER KEYSLOT says */
    assert_int_equal(router_place(&r, SLICE("{foo}bar")), 12182);
    assert_int_equal(owner_of(&r, "foo"), 1);
    assert_int_equal(router_owners(&r, 12182, shards), 1);
    assert_int_equal(shards[0], 1);
    assert_int_equal(router_owner(&r, 16383), TOPOLOGY_NONE);
    assert_int_equal(router_owners(&r, 16383, shards), 0);
    assert_int_not_equal(router_group(&r, 1), router_group(&r, 2)); /* they may part at any moment */
    assert_true(router_together(&r, 1, 2));
    assert_false(router_together(&r, 1, 12182));
    assert_false(router_together(&r, 1, 12183));
    assert_true(topology_move(map, 12182, "127.0.0.1:7001"));
    assert_true(router_together(&r, 12183, 12182)); /* 12183 may have moved too: the server decides */
    assert_false(router_together(&r, 1, 12183));
    assert_int_equal(owner_of(&r, "foo"), 0);
    router_deinit(&r);
    drop(map);
}

static void add_nodes(struct topology *map, unsigned count) {
    char name[32], at[32];
    struct conf_error err;
    for (unsigned i = 0; i < count; i++) {
        snprintf(name, sizeof(name), "node-%u", i);
        snprintf(at, sizeof(at), "127.0.0.1:%u", 7001 + i);
        assert_true(topology_add_node(map, slice_of(name), slice_of(at), 1, &err));
    }
}

/* Keys are of one group when the same servers hold them in the same order. */
static void test_groups_of_a_pool(void **state) {
    struct topology *map = topology_create();
    struct router r;
    uint16_t a[ROUTER_COPIES_MAX], b[ROUTER_COPIES_MAX];
    char text[32];
    unsigned same = 0;
    add_nodes(map, 4);
    router_init(&r, map, &shape);
    assert_int_equal(r.copies, 2);
    uint32_t first = router_place(&r, SLICE("first"));
    assert_int_equal(router_owners(&r, first, a), 2);
    for (unsigned i = 0; i < 500; i++) {
        uint32_t place =
            router_place(&r, (struct slice){text, (size_t)snprintf(text, sizeof(text), "key:%u", i)});
        assert_int_equal(router_owners(&r, place, b), 2);
        assert_int_equal(router_owner(&r, place), b[0]);
        bool alike = a[0] == b[0] && a[1] == b[1];
        assert_int_equal(router_group(&r, place) == router_group(&r, first), alike);
        same += alike;
    }
    assert_true(same > 0 && same < 200);
    assert_int_equal(router_place(&r, SLICE("{first}:x")), first);
    router_set_out(&r, a[0], true);
    assert_int_equal(router_owner(&r, first), a[1]);
    router_set_out(&r, a[0], false);
    assert_int_equal(router_owner(&r, first), a[0]);
    router_deinit(&r);
    drop(map);
}

static void test_fewer_servers_than_copies(void **state) {
    struct topology *map = topology_create();
    struct router r;
    add_nodes(map, 1);
    router_init(&r, map, &shape);
    assert_int_equal(r.copies, 1);
    assert_int_equal(owner_of(&r, "a"), 0);
    router_deinit(&r);
    drop(map);
}

static void test_slots_or_a_pool(void **state) {
    struct topology *map = topology_create();
    struct conf_error err;
    add_nodes(map, 1);
    assert_false(topology_add_shard(map, SLICE("s"), SLICE("127.0.0.1:1"), SLICE("0-5"), &err));
    assert_false(topology_add_node(map, SLICE("node-0"), SLICE("127.0.0.1:2"), 1, &err)); /* the name */
    assert_false(topology_add_node(map, SLICE("n"), SLICE("127.0.0.1:7001"), 1, &err));   /* the address */
    assert_false(topology_add_node(map, SLICE("n"), SLICE("127.0.0.1"), 1, &err));
    drop(map);
    map = topology_create();
    assert_true(topology_add_shard(map, SLICE("s"), SLICE("127.0.0.1:1"), SLICE("0-5"), &err));
    assert_false(topology_add_node(map, SLICE("n"), SLICE("127.0.0.1:2"), 1, &err));
    drop(map);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_slots), cmocka_unit_test(test_groups_of_a_pool),
                                       cmocka_unit_test(test_fewer_servers_than_copies),
                                       cmocka_unit_test(test_slots_or_a_pool)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
