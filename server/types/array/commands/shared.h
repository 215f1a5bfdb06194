/* What the array commands share: indexes as arguments, and elements in replies. */
#ifndef TORC_TYPES_ARRAY_COMMANDS_SHARED_H
#define TORC_TYPES_ARRAY_COMMANDS_SHARED_H

#include "server/keyspace/request/keys.h"
#include "server/types/array/array.h"

/* On failure, each of these has replied the error and returns false. */
bool array_arg_up_to(struct call *call, int arg, uint64_t max, uint64_t *index);
static inline bool array_arg_index(struct call *call, int arg, uint64_t *index) {
    return array_arg_up_to(call, arg, ARRAY_INDEX_MAX, index);
}
/* Checks every `step`th argument after the key. */
bool array_check_indexes(struct call *call, int step);
bool array_arg_limit(struct call *call, int arg, int64_t *limit);
/* Reads the key. An absent one gives an empty array. */
bool array_read(struct call *call, const struct array **a);

/* An argument that has passed array_check_indexes. */
uint64_t array_checked_index(struct call *call, int arg);

/* An integer, or above INT64_MAX a big number. */
void array_reply_index(struct resp_writer *reply, uint64_t index);
static inline void array_reply_word(struct resp_writer *reply, uint64_t word) {
    char scratch[WORD_CHARS_MAX];
    if (word == WORD_NONE)
        resp_null(reply);
    else if (word_kind(word) == WORD_INTEGER)
        resp_bulk_int(reply, word_integer(word));
    else
        resp_bulk_slice(reply, word_text(word, scratch));
}

#endif
