/* The options that give a key or a field its time to live: EX, PX, EXAT, PXAT, KEEPTTL and PERSIST. */
#ifndef TORC_COMMANDS_EXPIRY_WORDS_H
#define TORC_COMMANDS_EXPIRY_WORDS_H

#include "server/keyspace/request/call.h"

enum expiry_word { EXPIRY_NONE, EXPIRY_EX, EXPIRY_PX, EXPIRY_EXAT, EXPIRY_PXAT, EXPIRY_KEEP, EXPIRY_PERSIST };

struct expiry {
    enum expiry_word word;
    int arg; /* the position of its time; 0 for a word that takes none */
};

/* Which word the argument is. A command takes either EXPIRY_KEEP or EXPIRY_PERSIST, which `timeless` says. */
enum expiry_word expiry_word_of(struct slice arg, enum expiry_word timeless);

/* Takes argv[*at] and the time behind it. False: it is no such word, its time is missing, or a different word
 * came before. */
bool expiry_parse(const struct call *call, int *at, enum expiry_word timeless, struct expiry *expiry);

/* The deadline of a key, or of a field of a hash. False: the time is invalid, and the error was replied. */
bool expiry_key_deadline(struct call *call, struct expiry expiry, int64_t *deadline_ms);
bool expiry_field_deadline(struct call *call, struct expiry expiry, int64_t *deadline_ms);

#endif
