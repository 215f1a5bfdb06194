/* Journal records that a handler makes instead of its command's text. */
#ifndef TORC_COMMANDS_JOURNAL_H
#define TORC_COMMANDS_JOURNAL_H

#include "common/base/buf.h"
#include "server/keyspace/request/call.h"

/* What stands first in a record of the command's own words: the name of its declaration, since who reads
 * the journal does not know how rename-command calls it here. */
static inline struct slice journal_name(const struct call *call) {
    return slice_is(call->argv[0], call->spec->name) ? call->argv[0] : slice_of(call->spec->name);
}

/* Deletes a key, if it exists, to which a command gave a deadline in the past. The journal gets UNLINK if
 * `lazy`, else DEL. */
struct key_ref;
void delete_past_deadline(struct call *call, struct key_ref *ref, bool lazy);

/* Elements that are told one by one, as records NAME key element …, each of up to so many. Without a journal
 * nothing is done. */
#define JOURNAL_ELEMENTS_MAX 1024
struct journal_elements {
    struct call *call;
    struct slice name, key; /* borrowed */
    struct buf bytes;       /* of the elements that are in no record yet */
    struct buf words;       /* the slices of that record, which get their addresses last */
};
void journal_element(struct journal_elements *j, struct slice element); /* copied */
void journal_elements_end(struct journal_elements *j);

#endif
