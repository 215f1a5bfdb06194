/* Reads hexadecimal digits. */
#ifndef TORC_BASE_HEX_H
#define TORC_BASE_HEX_H

#include "common/base/slice.h"

/* The value of a digit in either case, or -1. */
static inline int hex_digit(char c) {
    if (c >= '0' && c <= '9') return c - '0';
    int letter = c | 0x20;
    return letter >= 'a' && letter <= 'f' ? letter - 'a' + 10 : -1;
}

/* Reads a number of at most 16 digits. Upper case is refused. */
static inline bool hex_parse_lower(struct slice text, uint64_t *out) {
    *out = 0;
    for (size_t i = 0; i < text.len; i++) {
        int digit = hex_digit(text.ptr[i]);
        if (digit < 0 || (digit > 9 && text.ptr[i] < 'a')) return false;
        *out = *out << 4 | (uint64_t)digit;
    }
    return true;
}

#endif
