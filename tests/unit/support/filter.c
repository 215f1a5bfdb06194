/* Chooses the tests of a cmocka program by name. The patterns may contain * and ?.
 *
 *      TORC_TEST_ONLY=pattern   runs only the tests that match
 *      TORC_TEST_SKIP=pattern   leaves out the tests that match
 *
 * The Makefile links this file into every unit test and simulation. */
#include "tests/unit/support/test.h"
#include <stdlib.h>

__attribute__((constructor)) static void set_filters(void) {
    cmocka_set_test_filter(getenv("TORC_TEST_ONLY"));
    cmocka_set_skip_filter(getenv("TORC_TEST_SKIP"));
}
