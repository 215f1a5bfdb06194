/* What a stream's earlier ids prove about the writes that it shares with them. */
#include "server/repl/core/lineage.h"
#include "tests/unit/support/test.h"
#include <stdio.h>

struct id {
    char text[STREAM_ID_LEN + 1];
};

static struct id id_of(unsigned number) {
    struct id id;
    snprintf(id.text, sizeof(id.text), "%040x", number);
    return id;
}

static void add(struct lineage *l, unsigned from, uint64_t end, unsigned to) {
    lineage_add(l, id_of(from).text, end, id_of(to).text);
}

static uint64_t shared_end(const struct lineage *l, unsigned earlier, unsigned later) {
    return lineage_shared_end(l, slice_of(id_of(earlier).text), id_of(later).text);
}

static void a_branch_shares_only_what_precedes_it(void **state) {
    struct lineage l = {0};
    add(&l, 1, 400, 2);
    add(&l, 2, 900, 3);
    assert_int_equal(shared_end(&l, 1, 3), 400);
    add(&l, 2, 300, 4);
    assert_int_equal(shared_end(&l, 1, 4), 300);
    assert_int_equal(shared_end(&l, 3, 4), 0);
    add(&l, 5, 1000, 6);
    assert_int_equal(shared_end(&l, 1, 6), 0);
}

static void the_oldest_ids_are_forgotten(void **state) {
    struct lineage l = {0};
    for (unsigned i = 1; i <= LINEAGE_IDS_MAX; i++)
        add(&l, i, i, i + 1);
    assert_int_equal(shared_end(&l, 1, LINEAGE_IDS_MAX + 1), 0);
    assert_int_equal(shared_end(&l, 2, LINEAGE_IDS_MAX + 1), 2);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_branch_shares_only_what_precedes_it),
                                       cmocka_unit_test(the_oldest_ids_are_forgotten)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
