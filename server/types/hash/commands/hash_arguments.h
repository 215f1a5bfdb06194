/* The arguments of the hash commands that take FIELDS. Each function returns false after replying an error.
 */
#ifndef TORC_COMMANDS_HASH_ARGUMENTS_H
#define TORC_COMMANDS_HASH_ARGUMENTS_H

#include "server/commands/support/expiry_words.h"

struct hash_fields {
    const struct slice *field; /* borrowed from argv; for HSETEX each is followed by its value */
    size_t count;
};

enum hash_condition {
    HASH_NX = 1 << 0,  /* HEXPIRE: the field has no deadline; HSETEX: the key is absent */
    HASH_XX = 1 << 1,  /* the opposite */
    HASH_GT = 1 << 2,  /* HEXPIRE: the new deadline is later */
    HASH_LT = 1 << 3,  /* … earlier */
    HASH_FNX = 1 << 4, /* HSETEX: none of the fields exists */
    HASH_FXX = 1 << 5, /* … all of them exist */
};

struct hash_request {
    struct hash_fields fields;
    unsigned conditions; /* enum hash_condition */
    int condition_arg;   /* HEXPIRE: the position of the last condition, or 0 */
    enum expiry_word expiry;
    int64_t deadline_ms; /* ENTRY_NO_DEADLINE unless a time is given */
};

/* key FIELDS n field …, and nothing else. */
bool hash_parse_fields(struct call *call, struct hash_fields *out);
/* HEXPIRE and its relatives; `unit` is the word that says what their time means. */
bool hash_parse_hexpire(struct call *call, enum expiry_word unit, struct hash_request *out);
bool hash_parse_hgetex(struct call *call, struct hash_request *out);
bool hash_parse_hsetex(struct call *call, struct hash_request *out);

#endif
