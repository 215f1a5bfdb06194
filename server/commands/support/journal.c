/* See journal.h. */
#include "server/commands/support/journal.h"
#include "server/keyspace/request/unit.h"

static void flush(struct journal_elements *j) {
    struct slice record[2 + JOURNAL_ELEMENTS_MAX] = {j->name, j->key};
    for (size_t i = 0, from = 0; i < j->count; from = j->ends[i++])
        record[2 + i] = (struct slice){j->bytes.ptr + from, j->ends[i] - from};
    if (j->count) unit_journal(j->call, record, (int)(2 + j->count));
    j->count = 0;
    buf_clear(&j->bytes);
}

void journal_element(struct journal_elements *j, struct slice element) {
    if (!j->call->keyspace->unit.journaled) return;
    buf_append_slice(&j->bytes, element);
    j->ends[j->count++] = j->bytes.len;
    if (j->count == JOURNAL_ELEMENTS_MAX) flush(j);
}

void journal_elements_end(struct journal_elements *j) {
    flush(j);
    buf_deinit(&j->bytes);
}
