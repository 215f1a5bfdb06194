/* See journal.h. */
#include "server/commands/support/journal.h"
#include "server/keyspace/request/keys.h"
#include "server/keyspace/request/unit.h"

void delete_past_deadline(struct call *call, struct key_ref *ref, bool lazy) {
    if (key_entry(ref) == NULL) return;
    key_delete(call, ref);
    key_changed(call, ref, NOTIFY_GENERIC, "del");
    unit_journal(call, (struct slice[]){lazy ? SLICE("UNLINK") : SLICE("DEL"), ref->name}, 2);
}

static void flush(struct journal_elements *j) {
    struct slice *record = (void *)j->words.ptr;
    size_t count = j->words.len / sizeof(*record);
    const char *bytes = buf_cstr(&j->bytes);
    for (size_t i = 2; i < count; bytes += record[i++].len)
        record[i].ptr = bytes;
    if (count) unit_journal(j->call, record, (int)count);
    buf_clear(&j->words);
    buf_clear(&j->bytes);
}

void journal_element(struct journal_elements *j, struct slice element) {
    if (!j->call->keyspace->unit.journaled) return;
    if (j->words.len == 0) buf_append(&j->words, (struct slice[]){j->name, j->key}, 2 * sizeof(element));
    buf_append(&j->words, &element, sizeof(element));
    buf_append_slice(&j->bytes, element);
    if (j->words.len == (2 + JOURNAL_ELEMENTS_MAX) * sizeof(element)) flush(j);
}

void journal_elements_end(struct journal_elements *j) {
    flush(j);
    buf_deinit(&j->words);
    buf_deinit(&j->bytes);
}
