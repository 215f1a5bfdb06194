/* What the proxy concludes from a server's GUARD STATUS. */
#include "proxy/servers/identity.h"
#include "tests/unit/support/test.h"

#define WITHOUT_RECORD "*4\r\n$9\r\nmember-id\r\n$0\r\n\r\n$8\r\nreceipts\r\n"

static bool keeps_receipts(struct slice status) {
    static struct topology map;
    struct upstream u = {0};
    const char *why = NULL;
    assert_int_equal(identity_check(&map, &u, status, &why), IDENTITY_PASSED);
    return u.identity.keeps_receipts;
}

/* A new deployment's proxy can get the record before the server does, and it asks once for each connection.
 */
static void test_a_server_keeps_receipts_before_its_first_record(void **state) {
    assert_true(keeps_receipts(SLICE(WITHOUT_RECORD "$1\r\n1\r\n")));
    assert_false(keeps_receipts(SLICE(WITHOUT_RECORD "$1\r\n0\r\n")));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_server_keeps_receipts_before_its_first_record),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
