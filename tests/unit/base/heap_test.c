/* The heap grows into pages that were made ready, and into small ones when none are. */
#include "common/base/heap.h"
#include "common/base/mem.h"
#include "tests/unit/support/test.h"
#include <string.h>

#define MIB   ((size_t)1 << 20)
#define PIECE ((size_t)10000)
#define COUNT ((size_t)30000) /* 300 MB: more than one region */

static void all_hold_their_bytes(char **pieces) {
    for (size_t i = 0; i < COUNT; i++) {
        assert_int_equal(pieces[i][0], (char)i);
        assert_int_equal(pieces[i][PIECE - 1], (char)(i >> 8));
        mem_free_sized(pieces[i], PIECE);
    }
}

/* Returns how much of it came from ready pages. */
static size_t grow(char **pieces, bool served) {
    size_t before = heap_ready_taken();
    for (size_t i = 0; i < COUNT; i++) {
        pieces[i] = mem_zalloc(PIECE);
        for (size_t at = 0; at < PIECE; at += 100)
            assert_int_equal(pieces[i][at], 0);
        pieces[i][0] = (char)i;
        pieces[i][PIECE - 1] = (char)(i >> 8);
        if (!served || !heap_wants_pages()) continue;
        heap_prepare_pages();
        assert_false(heap_wants_pages());
    }
    assert_true(served || heap_wants_pages());
    return heap_ready_taken() - before;
}

static void a_growing_heap_takes_ready_pages(void **state) {
#ifdef TORC_SANITIZED
    skip(); /* another allocator */
#endif
    heap_grow_ahead();
    heap_grow_ahead(); /* once is enough */
    char *few[3 * MIB / PIECE];
    for (size_t i = 0; i < 3 * MIB / PIECE; i++)
        few[i] = mem_alloc(PIECE);
    assert_false(heap_wants_pages() || heap_ready_taken()); /* a small heap has no huge page */
    for (size_t i = 0; i < 3 * MIB / PIECE; i++)
        mem_free(few[i]);
    char **first = mem_alloc(COUNT * sizeof(*first)), **second = mem_alloc(COUNT * sizeof(*second));
    assert_true(grow(first, true) > 200 * MIB);
    assert_true(grow(second, false) <= 16 * MIB); /* what was ready already */
    all_hold_their_bytes(first);
    all_hold_their_bytes(second);
    mem_free(first);
    mem_free(second);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_growing_heap_takes_ready_pages)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
