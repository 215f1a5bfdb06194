/* Finding the slots that changed owner between two replies to CLUSTER SLOTS. */
#include "proxy/servers/tracking/owners.h"
#include "tests/unit/support/test.h"

#define A        "*3\r\n$9\r\n127.0.0.1\r\n:7001\r\n$2\r\naa\r\n"
#define B        "*3\r\n$9\r\n127.0.0.1\r\n:7002\r\n$2\r\nbb\r\n"
#define TWO      "*2\r\n*4\r\n:0\r\n:99\r\n" A B "*3\r\n:100\r\n:16383\r\n" B
#define MOVED    "*3\r\n*3\r\n:0\r\n:97\r\n" A "*3\r\n:98\r\n:99\r\n" B "*3\r\n:100\r\n:16383\r\n" B
#define REPLICAS "*2\r\n*3\r\n:0\r\n:99\r\n" A "*4\r\n:100\r\n:16383\r\n" B A

static unsigned count(const struct slot_set *set) {
    unsigned n = 0;
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        n += slot_set_has(set, slot);
    return n;
}

static void test_only_primaries_count(void **state) {
    struct slot_set set;
    assert_false(owners_differ(SLICE(TWO), SLICE(TWO), &set));
    assert_false(owners_differ(SLICE(TWO), SLICE(REPLICAS), &set));
    assert_true(owners_differ(SLICE(TWO), SLICE(MOVED), &set));
    assert_int_equal(count(&set), 2);
    assert_true(slot_set_has(&set, 98) && slot_set_has(&set, 99));
    assert_true(owners_differ(SLICE(TWO), SLICE("*0\r\n"), &set));
    assert_int_equal(count(&set), SLOTS_COUNT);
}

/* Replies come from the network, so malformed ones must be harmless. */
static void test_malformed_replies(void **state) {
    static const char *const replies[] = {
        "+OK\r\n",
        "*1\r\n:5\r\n",
        "*1\r\n*-1\r\n",
        "*1\r\n*3\r\n:-5\r\n:99999999\r\n" A,
        "*1\r\n*3\r\n:16000\r\n:9223372036854775807\r\n" A,
        "*1\r\n*2\r\n:0\r\n:5\r\n",
        "*1\r\n*3\r\n$1\r\nx\r\n_\r\n_\r\n",
        "*1\r\n*900000\r\n:0\r\n:5\r\n",
    };
    struct slot_set set;
    for (size_t i = 0; i < sizeof(replies) / sizeof(replies[0]); i++) {
        owners_differ(SLICE(TWO), slice_of(replies[i]), &set);
        assert_true(count(&set) <= SLOTS_COUNT);
        assert_false(owners_differ(slice_of(replies[i]), slice_of(replies[i]), &set));
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_primaries_count),
        cmocka_unit_test(test_malformed_replies),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
