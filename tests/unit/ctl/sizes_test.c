/* What `torc-ctl up` chooses fits the machine's memory and its limit of open files. */
#include "common/io/io_shm_int.h"
#include "common/service/proxy_budget.h"
#include "ctl/deployment/sizes.h"
#include "tests/unit/support/test.h"

#define MB (UINT64_C(1) << 20)

static_assert(sizeof(struct shm_rings) <= PROXY_LINK_BYTES, "the budget covers a connection's rings");

/* The figures are those of the manual. */
static void assert_fits(const struct sizes_machine *m, unsigned replicas) {
    struct sizes s = sizes_choose(m, 0, replicas);
    unsigned servers = s.shards * (replicas + 1);
    uint64_t data_bytes = m->memory_bytes * s.memory_percent / 100, ring_bytes = m->memory_bytes / 32;
    assert_in_range(data_bytes * 115 / 100 + 32 * MB * servers + 16 * MB + ring_bytes,
                    m->memory_bytes * 85 / 100, m->memory_bytes);

    uint64_t clients = proxy_budget_clients(m->files, s.threads, servers);
    uint64_t blocked = clients * 93 / 100, connections = (uint64_t)s.threads * servers * 3;
    assert_true(clients >= m->files / 4);
    assert_true(clients + blocked + connections <= m->files);
    if (m->cores > 1 && m->files >= UINT64_C(65536) * (replicas + 1) &&
        m->memory_bytes >= 256 * MB * m->cores)
        assert_int_equal(s.shards + s.threads, m->cores);
}

static void every_machine_gets_sizes_that_fit(void **state) {
    for (unsigned cores = 1; cores <= 128; cores++)
        for (uint64_t mb = 256; mb <= 1 << 20; mb *= 2)
            for (uint64_t files = 1024; files <= 1 << 20; files *= 2)
                for (unsigned replicas = 0; replicas <= 2; replicas++)
                    assert_fits(&(struct sizes_machine){cores, mb * MB, files}, replicas);
}

static void given_shards_stay_and_the_threads_give_way(void **state) {
    struct sizes s = sizes_choose(&(struct sizes_machine){128, 65536 * MB, 4096}, 64, 0);
    assert_int_equal(s.shards, 64);
    assert_int_equal(s.threads, 7);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_machine_gets_sizes_that_fit),
        cmocka_unit_test(given_shards_stay_and_the_threads_give_way),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
