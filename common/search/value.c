/* Conversions, the order and deep copies of values. */
#include "common/search/value.h"
#include "common/base/num.h"
#include <math.h>
#include <stdio.h>

bool search_value_to_number(struct search_value value, double *number) {
    if (value.kind == SEARCH_VALUE_NUMBER) {
        *number = value.number;
        return true;
    }
    return value.kind == SEARCH_VALUE_STRING && num_parse_double(value.bytes, value.len, number);
}

bool search_value_is_true(struct search_value value) {
    return value.kind == SEARCH_VALUE_NUMBER ? value.number != 0 : value.len != 0;
}

int search_value_order(struct search_value a, struct search_value b) {
    if (search_value_is_absent(a) && search_value_is_absent(b)) return 0;
    if (a.kind != b.kind) return a.kind < b.kind ? -1 : 1;
    if (a.kind == SEARCH_VALUE_NUMBER) {
        if (a.number < b.number) return -1;
        return a.number > b.number ? 1 : !!isnan(a.number) - !!isnan(b.number);
    }
    if (a.kind == SEARCH_VALUE_STRING) return slice_cmp(search_value_slice(a), search_value_slice(b));
    for (uint32_t i = 0; i < a.len && i < b.len; i++) {
        int order = search_value_order(a.items[i], b.items[i]);
        if (order) return order;
    }
    return (a.len > b.len) - (a.len < b.len);
}

struct slice search_format_number(char text[SEARCH_NUMBER_CHARS_MAX], double number) {
    if (isnan(number)) return SLICE("nan"); /* its sign depends on the processor */
    if (number >= -0x1p63 && number < 0x1p63 && number == (double)(int64_t)number)
        return (struct slice){text, num_format_int64(text, (int64_t)number)};
    return (struct slice){text, (size_t)snprintf(text, SEARCH_NUMBER_CHARS_MAX, "%.12g", number)};
}

size_t search_value_size(struct search_value value) {
    if (value.kind == SEARCH_VALUE_STRING) return ((size_t)value.len + 7) & ~(size_t)7;
    if (value.kind != SEARCH_VALUE_ARRAY) return 0;
    size_t size = value.len * sizeof(value);
    for (uint32_t i = 0; i < value.len; i++)
        size += search_value_size(value.items[i]);
    return size;
}

struct search_value search_value_copy_to(char **space, struct search_value value) {
    if (value.kind == SEARCH_VALUE_STRING) {
        value.bytes = memcpy(*space, value.bytes, value.len);
        *space += search_value_size(value);
    } else if (value.kind == SEARCH_VALUE_ARRAY) {
        struct search_value *items = (void *)*space;
        *space += value.len * sizeof(value);
        for (uint32_t i = 0; i < value.len; i++)
            items[i] = search_value_copy_to(space, value.items[i]);
        value.items = items;
    }
    return value;
}

struct search_value search_value_copy(struct search_arena *arena, struct search_value value) {
    char *space = search_arena_alloc(arena, search_value_size(value));
    return search_value_copy_to(&space, value);
}

bool search_refuse(struct buf *error, const char *format, ...) {
    if (error->len) return false;
    va_list args;
    va_start(args, format);
    buf_vprintf(error, format, args);
    va_end(args);
    return false;
}
