/* Which replicas count as ready to take over, by their INFO and their primary's. */
#include "common/health/takeover.h"
#include "tests/unit/support/test.h"

#define LINKED   "role:slave\r\nmaster_link_status:up\r\nmaxmemory:100000000\r\n"
#define UNLINKED "role:slave\r\nmaster_link_status:down\r\n"
#define OVERFULL LINKED "used_memory:150000000\r\n"

static void each_release_is_judged(void **state) {
    static const struct {
        const char *replica, *primary;
        enum takeover_obstacle expected;
    } rows[] = {
        {"", "", TAKEOVER_UNKNOWN},
        {LINKED "takeover_obstacle:files\r\n", "", TAKEOVER_FILES},
        {LINKED "takeover_obstacle:later\r\n", "", TAKEOVER_UNKNOWN},
        {OVERFULL "takeover_obstacle:none\r\n", "", TAKEOVER_READY},
        {UNLINKED, "", TAKEOVER_LINK},
        {UNLINKED "loading:1\r\n", "", TAKEOVER_LOADING},
        {UNLINKED "master_sync_in_progress:1\r\n", "", TAKEOVER_SYNC},
        {LINKED "guard_state:joining\r\n", "", TAKEOVER_SYNC},
        {LINKED "indexes_not_ready:1\r\n", "", TAKEOVER_INDEXES},
        {LINKED "used_memory:102000000\r\n", "", TAKEOVER_READY},
        {OVERFULL "mem_not_counted_for_evict:50000000\r\n", "", TAKEOVER_READY},
        {OVERFULL "maxmemory_reachable:200000000\r\n", "", TAKEOVER_READY},
        {OVERFULL, "maxmemory:0\r\n", TAKEOVER_MEMORY},
        {OVERFULL, "maxmemory:150000000\r\n", TAKEOVER_MEMORY},
        {OVERFULL, "maxmemory:100004096\r\n", TAKEOVER_READY},
        {OVERFULL, "maxmemory:100000000\r\nmaxdisk:900000000\r\n", TAKEOVER_MEMORY},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct takeover replica = takeover_read(slice_of(rows[i].replica));
        struct takeover primary = takeover_read(slice_of(rows[i].primary));
        if (takeover_from(&replica, &primary) != rows[i].expected) fail_msg("row %zu: %s", i, replica.text);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_release_is_judged)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
