/* See string_common.h. A large value is lent to its reply, which holds the memory until it is sent. */
#include "server/types/string/commands/string_common.h"
#include "common/base/num.h"

#define LEND_MIN ((size_t)16 << 10)

static const struct resp_lender lender = {string_heap_lend, string_heap_end_loan};

void string_reply_heap(struct resp_writer *reply, struct heap_string *heap, size_t from, size_t len) {
    if (len >= LEND_MIN)
        resp_bulk_lend(reply, heap->bytes + from, len, &lender, heap);
    else
        resp_bulk(reply, heap->bytes + from, len);
}

void string_journal_set(struct call *call, struct slice key, struct slice value, int64_t deadline_ms) {
    char digits[NUM_INT64_CHARS_MAX];
    struct slice argv[5] = {SLICE("SET"), key, value, SLICE("PXAT")};
    if (deadline_ms == ENTRY_NO_DEADLINE) {
        unit_journal(call, argv, 3);
        return;
    }
    argv[4] = (struct slice){digits, num_format_int64(digits, deadline_ms)};
    unit_journal(call, argv, 5);
}
