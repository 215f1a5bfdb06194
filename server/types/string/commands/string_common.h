/* What the commands on strings and bitmaps share. */
#ifndef TORC_COMMANDS_STRING_COMMON_H
#define TORC_COMMANDS_STRING_COMMON_H

#include "server/keyspace/request/keys.h"
#include "server/types/string/string.h"

#define ERR_NO_ROOM "ERR not enough memory for a string of that length"

/* A part of a value that lies on the heap, as a bulk string. What is large is not copied. */
void string_reply_heap(struct resp_writer *reply, struct heap_string *heap, size_t from, size_t len);

/* The value as a bulk string. */
static inline void string_reply(struct call *call, const struct entry *e) {
    if (__builtin_expect(entry_encoding(e) == ENC_BYTES, 1))
        resp_bulk(call->reply, entry_payload(e), e->size);
    else if (entry_encoding(e) == ENC_INT)
        resp_bulk_int(call->reply, string_stored_int(e));
    else if (entry_encoding(e) == ENC_HEAP)
        string_reply_heap(call->reply, string_heap(e), 0, string_heap(e)->len);
    else
        string_read(e, resp_bulk_reserve(call->reply, string_len(e)));
}

/* False: a string of `len` and `more` bytes is too long, and the error was replied. What a journal says was
 * allowed once. */
static inline bool string_length_allowed(struct call *call, size_t len, size_t more) {
    size_t total;
    bool overflow = __builtin_add_overflow(len, more, &total);
    if (overflow || (total > call->keyspace->conf.proto_max_bulk_len && !(call->flags & CALL_REPLAYED)))
        return call_fail(call, ERR_TOO_LONG);
    if (__builtin_expect(string_has_room(total), 1)) return true;
    return call_fail(call, ERR_NO_ROOM);
}

/* Turns a client's first and last index (negative: from the end) into positions within `len`; false: nothing
 * is between them. */
static inline bool range_clamp(int64_t *first, int64_t *last, int64_t len) {
    if (*first < 0) *first += len;
    if (*last < 0) *last += len;
    if (*first < 0) *first = 0;
    if (*last < 0) *last = 0;
    if (*last >= len) *last = len - 1;
    return *first <= *last;
}

/* Journals SET key value, with PXAT unless the deadline is ENTRY_NO_DEADLINE. */
void string_journal_set(struct call *call, struct slice key, struct slice value, int64_t deadline_ms);

/* Opens argv[1] and makes it a raw string of at least `len` bytes, creating it where it is absent. NULL: it
 * has another type or no room, which was replied. *before is its old length, -1 if it was absent. */
char *string_open_grown(struct call *call, struct key_ref *ref, size_t len, int64_t *before);

#endif
