/* A sorted array of one width: 2 bytes until a value does not fit, then 4, then 8, never back.
 *
 * Searching narrows to one candidate without a branch on the comparison, since its outcome cannot be
 * predicted. */
#include "server/ds/intset.h"
#include "common/kernels/kernels.h"

#define SIFT_RATIO_MAX 128 /* integers of the set per value; beyond that, a search for each is faster */

static void set_header(void *is, uint32_t width, uint32_t count) {
    memcpy(is, &width, sizeof(width));
    memcpy((char *)is + 4, &count, sizeof(count));
}

static uint32_t width_of(int64_t value) {
    return value == (int16_t)value ? 2 : value == (int32_t)value ? 4 : 8;
}

static inline int64_t get(const void *is, uint32_t width, uint32_t index) {
    const char *at = (const char *)is + INTSET_EMPTY_BYTES + (size_t)index * width;
    int16_t v16;
    int32_t v32;
    int64_t v64;
    switch (width) {
    case 2: memcpy(&v16, at, 2); return v16;
    case 4: memcpy(&v32, at, 4); return v32;
    default: memcpy(&v64, at, 8); return v64;
    }
}

static inline void put(void *is, uint32_t width, uint32_t index, int64_t value) {
    char *at = (char *)is + INTSET_EMPTY_BYTES + (size_t)index * width;
    switch (width) { /* little-endian; a constant size saves a call */
    case 2: memcpy(at, &value, 2); break;
    case 4: memcpy(at, &value, 4); break;
    default: memcpy(at, &value, 8); break;
    }
}

void intset_init(void *is) {
    set_header(is, 2, 0);
}

int64_t intset_get(const void *is, uint32_t index) {
    return get(is, intset_width(is), index);
}

/* The index of the first element that is not below `value`; count if all are. */
static inline uint32_t lower_bound(const void *is, uint32_t width, int64_t value) {
    uint32_t first = 0, n = intset_count(is);
    while (n > 0) {
        uint32_t half = n / 2;
        bool below = get(is, width, first + half) < value;
        first = below ? first + half + 1 : first;
        n = below ? n - half - 1 : half;
    }
    return first;
}

/* True if the value is there; *at is where it is, or where it would be inserted. */
static bool search(const void *is, int64_t value, uint32_t *at) {
    switch (intset_width(is)) {
    case 2: *at = lower_bound(is, 2, value); break;
    case 4: *at = lower_bound(is, 4, value); break;
    default: *at = lower_bound(is, 8, value); break;
    }
    return *at < intset_count(is) && intset_get(is, *at) == value;
}

bool intset_contains(const void *is, int64_t value) {
    uint32_t at;
    return width_of(value) <= intset_width(is) && search(is, value, &at);
}

void intset_read(const void *is, uint32_t first, size_t count, int64_t *values) {
    uint32_t width = intset_width(is);
    for (size_t i = 0; i < count; i++)
        values[i] = get(is, width, first + (uint32_t)i);
}

size_t intset_sift(const void *is, int64_t *values, size_t count, bool present) {
    if (count == 0) return 0;
    uint32_t width = intset_width(is), from, to;
    search(is, values[0], &from);
    bool has_last = search(is, values[count - 1], &to);
    struct sorted_integers range = {(const char *)is + INTSET_EMPTY_BYTES + (size_t)from * width,
                                    to + has_last - from, width};
    if (range.count <= count * SIFT_RATIO_MAX) return kernels.sift_integers(values, count, range, present);
    size_t kept = 0;
    for (size_t i = 0; i < count; i++)
        if (intset_contains(is, values[i]) == present) values[kept++] = values[i];
    return kept;
}

size_t intset_bytes_with(const void *is, int64_t value) {
    uint32_t width = intset_width(is), needed = width_of(value);
    if (needed <= width) return intset_bytes(is) + (intset_contains(is, value) ? 0 : width);
    return INTSET_EMPTY_BYTES + (size_t)needed * (intset_count(is) + 1);
}

bool intset_add(void *is, int64_t value) {
    uint32_t width = intset_width(is), count = intset_count(is), needed = width_of(value);
    if (needed > width) {
        /* It fits no narrower element, so it goes before all of them or behind. From the end, since the new
         * places overlap the old ones. */
        uint32_t shift = value < 0;
        for (uint32_t i = count; i-- > 0;)
            put(is, needed, i + shift, get(is, width, i));
        put(is, needed, shift ? 0 : count, value);
        set_header(is, needed, count + 1);
        return true;
    }
    uint32_t at;
    if (search(is, value, &at)) return false;
    char *place = (char *)is + INTSET_EMPTY_BYTES + (size_t)at * width;
    memmove(place + width, place, (size_t)(count - at) * width);
    put(is, width, at, value);
    set_header(is, width, count + 1);
    return true;
}

static uint32_t width_with(const void *is, const int64_t *values, size_t count) {
    uint32_t width = intset_width(is), low = width_of(values[0]), high = width_of(values[count - 1]);
    if (low > width) width = low;
    return high > width ? high : width;
}

size_t intset_bytes_merged(const void *is, const int64_t *values, size_t count) {
    return INTSET_EMPTY_BYTES + width_with(is, values, count) * (intset_count(is) + count);
}

/* From the end, since the new places overlap the old ones. */
void intset_merge(void *is, const int64_t *values, size_t count) {
    uint32_t width = intset_width(is), needed = width_with(is, values, count);
    uint32_t old = intset_count(is), at = old + (uint32_t)count;
    set_header(is, needed, at);
    while (count > 0) {
        bool takes_old = old > 0 && get(is, width, old - 1) > values[count - 1];
        put(is, needed, --at, takes_old ? get(is, width, --old) : values[--count]);
    }
    while (needed > width && old-- > 0)
        put(is, needed, old, get(is, width, old));
}

bool intset_remove(void *is, int64_t value) {
    uint32_t width = intset_width(is), count = intset_count(is), at;
    if (width_of(value) > width || !search(is, value, &at)) return false;
    char *place = (char *)is + INTSET_EMPTY_BYTES + (size_t)at * width;
    memmove(place, place + width, (size_t)(count - at - 1) * width);
    set_header(is, width, count - 1);
    return true;
}

bool intset_valid(const void *bytes, size_t len, bool deep) {
    if (len < INTSET_EMPTY_BYTES) return false;
    uint32_t width = intset_width(bytes), count = intset_count(bytes);
    if (width != 2 && width != 4 && width != 8) return false;
    if (count == 0 || intset_bytes(bytes) != len) return false;
    if (!deep) return true;
    for (uint32_t i = 1; i < count; i++)
        if (get(bytes, width, i - 1) >= get(bytes, width, i)) return false;
    return true;
}
