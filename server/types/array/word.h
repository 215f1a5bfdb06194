/* An element of an array in 64 bits. The two lowest bits are its kind:
 *
 *      WORD_LONG      a pointer to │ length (1) │ bytes │, or to │ 255 │ length (8) │ bytes │
 *      WORD_INTEGER   62 bits with a sign
 *      WORD_DOUBLE    a double whose two lowest bits are zero
 *      WORD_SHORT     the length in the rest of the lowest byte, and up to seven bytes
 *
 * A text becomes a number only if it can be printed again exactly. The kinds are the tags of the RDB format,
 * and a text has the same kind as in Redis, because AROP's last digit depends on that. */
#ifndef TORC_TYPES_ARRAY_WORD_H
#define TORC_TYPES_ARRAY_WORD_H

#include "common/base/slice.h"
#include "server/types/array/decimal.h"

enum word_kind { WORD_LONG, WORD_INTEGER, WORD_DOUBLE, WORD_SHORT };

#define WORD_NONE        ((uint64_t)0)    /* no element */
#define WORD_MARK        ((uint64_t)0xff) /* can be stored, but no text has this word */
#define WORD_SHORT_MAX   7
#define WORD_WIDE_LENGTH 255
#define WORD_CHARS_MAX   NUM_DOUBLE_CHARS_MAX

static inline enum word_kind word_kind(uint64_t word) {
    return word & 3;
}
static inline bool word_is_allocated(uint64_t word) {
    return word_kind(word) == WORD_LONG && word != WORD_NONE;
}
static inline void *word_pointer(uint64_t word) {
    return (void *)(uintptr_t)word;
}
static inline int64_t word_integer(uint64_t word) {
    return (int64_t)word >> 2;
}
static inline double word_double(uint64_t word) {
    double value;
    word -= WORD_DOUBLE;
    memcpy(&value, &word, sizeof(value));
    return value;
}
static inline struct slice word_long_text(uint64_t word) {
    const char *at = word_pointer(word);
    size_t len = (uint8_t)*at++;
    if (len < WORD_WIDE_LENGTH) return (struct slice){at, len};
    memcpy(&len, at, sizeof(len));
    return (struct slice){at + sizeof(len), len};
}
/* The size of an allocated word's allocation. */
static inline size_t word_bytes(uint64_t word) {
    struct slice text = word_long_text(word);
    return (size_t)(text.ptr - (const char *)word_pointer(word)) + text.len;
}

static inline struct slice word_text(uint64_t word, char scratch[WORD_CHARS_MAX]) {
    switch (word_kind(word)) {
    case WORD_LONG: return word_long_text(word);
    case WORD_INTEGER: return (struct slice){scratch, num_format_int64(scratch, word_integer(word))};
    case WORD_DOUBLE: return (struct slice){scratch, array_format_decimal(scratch, word_double(word))};
    case WORD_SHORT: break;
    }
    memcpy(scratch, &word, sizeof(word));
    return (struct slice){scratch + 1, word >> 2 & WORD_SHORT_MAX};
}

/* The word of a text that needs no allocation; otherwise WORD_NONE. */
uint64_t word_immediate(struct slice text);
uint64_t word_create(struct slice text); /* the text is copied */
uint64_t word_copy(uint64_t word);
void word_free(uint64_t word);

#endif
