/* Compares the backlog with a plain array, under random appends, cuts, trims and loans to connections. */
#include "common/base/buf.h"
#include "common/base/mem.h"
#include "server/repl/core/backlog.h"
#include "tests/unit/support/test.h"
#include <string.h>

#define SIZE      4096
#define BYTES_MAX 200000

struct model {
    struct backlog backlog;
    struct backlog_memory memory;
    char *bytes; /* every byte that was appended and not cut, from offset 0 */
};

static void check(const struct model *m, uint64_t from) {
    for (uint64_t at = from; at < m->backlog.end;) {
        struct slice piece = backlog_at(&m->backlog, at);
        assert_true(piece.len > 0);
        assert_memory_equal(piece.ptr, m->bytes + at, piece.len);
        at += piece.len;
    }
}

static void append(struct model *m, struct rng *rng) {
    char text[3000];
    size_t len = rng_below(rng, rng_below(rng, 10) ? 100 : sizeof(text)) + 1;
    rng_fill(rng, text, len);
    memcpy(m->bytes + m->backlog.end, text, len);
    if (rng_below(rng, 2)) {
        backlog_append(&m->backlog, text, len);
    } else {
        memcpy(backlog_reserve(&m->backlog, len), text, len);
        backlog_commit(&m->backlog, len);
    }
}

/* Bytes that were lent to a connection stay valid after their block is trimmed. */
static void lend(struct model *m, struct rng *rng, struct resp_pool *pool) {
    struct resp_writer writer;
    struct buf sent = {0};
    uint64_t start = backlog_start(&m->backlog), from = start + rng_below(rng, m->backlog.end - start + 1);
    uint64_t to = from + rng_below(rng, m->backlog.end - from + 1);
    resp_writer_init(&writer, pool);
    backlog_lend(&m->backlog, from, to, &writer);
    if (rng_below(rng, 2)) backlog_trim(&m->backlog, m->backlog.end);
    resp_writer_move(&writer, &sent);
    assert_int_equal(sent.len, to - from);
    if (sent.len) assert_memory_equal(sent.ptr, m->bytes + from, sent.len);
    buf_deinit(&sent);
    resp_writer_deinit(&writer);
}

static void agrees_with_an_array(void **state) {
    struct rng rng = test_rng();
    struct resp_pool pool;
    resp_pool_init(&pool);
    for (int round = 0; round < test_rounds(50); round++) {
        struct model m = {.bytes = mem_alloc(BYTES_MAX)};
        backlog_init(&m.backlog, SIZE, &m.memory);
        backlog_begin(&m.backlog, 0);
        for (int step = 0; step < 300 && m.backlog.end < BYTES_MAX - 3000; step++) {
            uint64_t start = backlog_start(&m.backlog);
            switch (rng_below(&rng, 8)) {
            case 0: backlog_cut(&m.backlog, start + rng_below(&rng, m.backlog.end - start + 1)); break;
            case 1: lend(&m, &rng, &pool); break;
            case 2: {
                uint64_t needed = start + rng_below(&rng, m.backlog.end - start + 1);
                backlog_trim(&m.backlog, needed);
                assert_true(backlog_has(&m.backlog, needed));
                assert_true(m.backlog.end - backlog_start(&m.backlog) >= SIZE ||
                            backlog_start(&m.backlog) == start);
                break;
            }
            default: append(&m, &rng); break;
            }
            check(&m, backlog_start(&m.backlog));
        }
        backlog_clear(&m.backlog);
        assert_int_equal(m.memory.bytes, 0);
        mem_free(m.bytes);
    }
    resp_pool_deinit(&pool);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(agrees_with_an_array)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
