/* Computes only a band around the diagonal of the table of distances, one row for each character of the text.
 * After `row` characters, band[i] is their distance from the first row + i - distance_max characters of the
 * pattern. Once a whole row is too far, so is every text that begins with those characters. */
#include "server/ds/fuzzy.h"
#include "common/base/mem.h"
#include "common/base/unicode.h"
#include <sys/param.h>

#define TOO_FAR (FUZZY_DISTANCE_MAX + 1u)

void fuzzy_init(struct fuzzy *f, struct slice pattern, unsigned distance_max, bool is_prefix) {
    must(distance_max <= FUZZY_DISTANCE_MAX);
    *f = (struct fuzzy){.distance_max = distance_max, .is_prefix = is_prefix, .is_valid_utf8 = true};
    f->pattern = mem_alloc((pattern.len + 1) * sizeof(uint32_t));
    while (pattern.len) {
        f->pattern[f->length] = unicode_next(&pattern);
        f->is_valid_utf8 &= f->pattern[f->length++] < UNICODE_INVALID;
    }
}

void fuzzy_deinit(struct fuzzy *f) {
    mem_free(f->pattern);
    buf_deinit(&f->skip_to);
}

/* Returns the least distance of the new row. */
static unsigned next_row(const struct fuzzy *f, unsigned *band, size_t row, uint32_t character) {
    unsigned least = TOO_FAR, left = TOO_FAR;
    for (unsigned i = 0; i <= 2 * f->distance_max; i++) {
        size_t column = row + i - f->distance_max; /* wraps around before the pattern */
        unsigned distance = column > f->length ? TOO_FAR : MIN(left, band[i + 1]) + 1;
        if (column - 1 < f->length) distance = MIN(distance, band[i] + (f->pattern[column - 1] != character));
        band[i] = left = distance;
        least = MIN(least, distance);
    }
    return least;
}

/* No match has `character` behind `prefix`. So only a nearby character of the pattern can stand there. */
static enum fuzzy_result skip(struct fuzzy *f, struct slice prefix, size_t row, uint32_t character) {
    uint32_t next = UNICODE_INVALID;
    for (unsigned i = 0; i <= 2 * f->distance_max; i++) {
        size_t at = row + i - f->distance_max - 1;
        if (at < f->length && f->pattern[at] > character) next = MIN(next, f->pattern[at]);
    }
    if (next == UNICODE_INVALID && prefix.len == 0) return FUZZY_END;
    buf_clear(&f->skip_to);
    buf_append_slice(&f->skip_to, prefix);
    if (next == UNICODE_INVALID)
        ((uint8_t *)f->skip_to.ptr)[prefix.len - 1]++; /* UTF-8 has no byte 0xff */
    else
        unicode_append(&f->skip_to, next);
    return FUZZY_SKIP;
}

enum fuzzy_result fuzzy_test(struct fuzzy *f, struct slice text) {
    unsigned band[2 * FUZZY_DISTANCE_MAX + 2], max = f->distance_max;
    for (unsigned i = 0; i < 2 * FUZZY_DISTANCE_MAX + 2; i++)
        band[i] = i - max <= MIN(max, f->length) ? i - max : TOO_FAR;
    bool may_skip = f->is_valid_utf8; /* the order of invalid bytes is not that of their characters */
    struct slice rest = text;
    f->distance = TOO_FAR;
    for (size_t row = 0;; row++) {
        size_t whole = f->length + max - row;
        if ((f->is_prefix || rest.len == 0) && whole <= 2 * (size_t)max)
            f->distance = MIN(f->distance, band[whole]);
        if (rest.len == 0) break;
        struct slice prefix = {text.ptr, text.len - rest.len};
        uint32_t character = unicode_next(&rest);
        may_skip &= character < UNICODE_INVALID;
        if (next_row(f, band, row + 1, character) <= max) continue;
        if (may_skip && f->distance > max) return skip(f, prefix, row + 1, character);
        break;
    }
    return f->distance <= max ? FUZZY_MATCH : FUZZY_MISS;
}
