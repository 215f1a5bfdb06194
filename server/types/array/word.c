/* Turns texts into words (see word.h). */
#include "server/types/array/word.h"
#include "common/base/slab.h"

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "a short text follows the lowest byte");

/* The offset of the first byte that is no digit, apart from a leading minus. */
static size_t integer_part(struct slice text) {
    size_t at = text.len && text.ptr[0] == '-';
    while (at < text.len && text.ptr[at] >= '0' && text.ptr[at] <= '9')
        at++;
    return at;
}

static uint64_t encode_integer(struct slice text) {
    int64_t value;
    if (!num_parse_int64(text.ptr, text.len, &value)) return WORD_NONE;
    uint64_t word = (uint64_t)value << 2 | WORD_INTEGER;
    return word_integer(word) == value ? word : WORD_NONE;
}

static uint64_t encode_double(struct slice text) {
    char scratch[WORD_CHARS_MAX];
    double value;
    uint64_t bits;
    if (!num_parse_double(text.ptr, text.len, &value)) return WORD_NONE;
    memcpy(&bits, &value, sizeof(bits));
    return (bits & 3) == 0 && slice_eq(word_text(bits | WORD_DOUBLE, scratch), text) ? bits | WORD_DOUBLE
                                                                                     : WORD_NONE;
}

uint64_t word_immediate(struct slice text) {
    if (text.len > WORD_CHARS_MAX) return WORD_NONE;
    size_t point = integer_part(text);
    uint64_t word = WORD_NONE;
    if (point == text.len)
        word = encode_integer(text);
    else if (text.ptr[point] == '.')
        word = encode_double(text);
    if (word != WORD_NONE || text.len > WORD_SHORT_MAX) return word;
    for (size_t i = text.len; i-- > 0;)
        word = (word | (uint8_t)text.ptr[i]) << 8;
    return word | text.len << 2 | WORD_SHORT;
}

static uint64_t allocate(struct slice text) {
    bool is_wide = text.len >= WORD_WIDE_LENGTH;
    size_t head = is_wide ? 1 + sizeof(text.len) : 1;
    uint8_t *bytes = slab_alloc(head + text.len);
    bytes[0] = is_wide ? WORD_WIDE_LENGTH : (uint8_t)text.len;
    if (is_wide) memcpy(bytes + 1, &text.len, sizeof(text.len));
    memcpy(bytes + head, text.ptr, text.len);
    return (uintptr_t)bytes;
}

uint64_t word_create(struct slice text) {
    uint64_t word = word_immediate(text);
    return word != WORD_NONE ? word : allocate(text);
}

uint64_t word_copy(uint64_t word) {
    return word_is_allocated(word) ? allocate(word_long_text(word)) : word;
}

void word_free(uint64_t word) {
    if (word_is_allocated(word)) slab_free(word_pointer(word), word_bytes(word));
}
