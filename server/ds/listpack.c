/* Elements of a listpack.
 *
 * An element is its encoding, then how many bytes that took, written so that it reads backwards:
 *
 *      first byte   element
 *      0xxxxxxx     integer 0 … 127
 *      10xxxxxx     string of up to 63 bytes
 *      110xxxxx +1  integer of 13 bits
 *      1110xxxx +1  string of up to 4,095 bytes
 *      11110000 +4  string, length in 32 bits
 *      1111 0001 … 0100  integer of 16, 24, 32, 64 bits
 *      11111111     the end
 *
 * The back length b has 7 bits a byte, the least significant last, the high bit set on all bytes but the
 * first: one byte up to 127, two below 2^14 - 1, three below 2^21 - 1, four below 2^28 - 1, else five. (The
 * minus one is part of the format; listpack_convert serves the servers that have dropped it.)
 *
 * Looking for a value decides once whether it is an integer; then an element is passed over by its first
 * byte, its length and its last character before any bytes are compared: names in one collection tend to
 * begin alike. In a longer listpack, a kernel first searches the raw bytes for a text: if they lack it, no
 * element is visited, and otherwise the elements before it are only counted, from the nearer end.
 *
 * All but listpack_valid trust the bytes. What comes from outside goes through a deep listpack_valid first.
 */
#include "server/ds/listpack.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/kernels/kernels.h"

#define HEADER_BYTES  6
#define END           0xff
#define COUNT_UNKNOWN 65535
#define HEAD_MAX      9 /* of an encoded integer; strings have a head of at most 5 */

#define STRING_6_MAX  63
#define STRING_12_MAX 4095

/* Searching the raw bytes pays for many short elements. */
#define SEARCH_ELEMENTS_MIN 16
#define SEARCH_BYTES_MAX    96 /* of the text, and of the average element */

static uint32_t load_32(const uint8_t *p) {
    uint32_t v;
    memcpy(&v, p, sizeof(v));
    return v;
}

static void set_bytes(void *lp, uint32_t bytes) {
    memcpy(lp, &bytes, sizeof(bytes));
}

static unsigned stored_count(const void *lp) {
    const uint8_t *p = lp;
    return p[4] | (unsigned)p[5] << 8;
}

static void set_count(void *lp, unsigned count) {
    uint8_t *p = lp;
    p[4] = (uint8_t)count;
    p[5] = (uint8_t)(count >> 8);
}

void listpack_init(void *lp) {
    set_bytes(lp, LISTPACK_EMPTY_BYTES);
    set_count(lp, 0);
    ((uint8_t *)lp)[HEADER_BYTES] = END;
}

/* --- one element --- */

static bool is_int(uint8_t first) {
    return first < 0x80 || (first & 0xe0) == 0xc0 || first > 0xf0;
}

/* The commonest kind. A walk waits for each size before it can read the next, so this one takes one addition.
 */
static inline bool is_short_string(uint8_t first) {
    return (first & 0xc0) == 0x80;
}

/* Bytes of the encoding, without the back length. */
static inline __attribute__((always_inline)) size_t encoded_size(const uint8_t *p) {
    uint8_t first = *p;
    if (likely(is_short_string(first))) return (size_t)first - 0x80 + 1;
    if (first < 0x80) return 1;
    if (first < 0xe0) return 2;
    if (first < 0xf0) return 2 + ((first & 0x0fu) << 8 | p[1]);
    switch (first) {
    case 0xf0: return 5 + (size_t)load_32(p + 1);
    case 0xf1: return 3;
    case 0xf2: return 4;
    case 0xf3: return 5;
    default: return 9;
    }
}

static inline size_t back_size(size_t encoded) {
    if (likely(encoded <= 127)) return 1;
    if (encoded < (1u << 14) - 1) return 2;
    if (encoded < (1u << 21) - 1) return 3;
    return encoded < (1u << 28) - 1 ? 4 : 5;
}

static inline size_t size_at(const uint8_t *p) {
    if (likely(is_short_string(*p))) return (size_t)*p - 0x80 + 2;
    size_t encoded = encoded_size(p);
    return encoded + back_size(encoded);
}

static inline size_t size_in(const uint8_t *p, bool lean) {
    return lean ? encoded_size(p) : size_at(p);
}

static uint8_t *write_back(uint8_t *p, size_t encoded) {
    size_t n = back_size(encoded);
    for (size_t i = n; i-- > 0; encoded >>= 7)
        p[i] = (uint8_t)((encoded & 0x7f) | (i > 0 ? 0x80 : 0));
    return p + n;
}

/* The string at p: bytes and length. */
static inline struct slice string_at(const uint8_t *p) {
    const char *text = (const char *)p;
    if (likely(*p < 0xc0)) return (struct slice){text + 1, *p & 0x3f};
    if (*p < 0xf0) return (struct slice){text + 2, (*p & 0x0fu) << 8 | p[1]};
    return (struct slice){text + 5, load_32(p + 1)};
}

static int64_t int_at(const uint8_t *p) {
    if (*p < 0x80) return *p;
    if (*p < 0xe0) return (int64_t)((uint64_t)((*p & 0x1fu) << 8 | p[1]) << 51) >> 51;
    int16_t v16;
    int32_t v32;
    int64_t v64;
    switch (*p) {
    case 0xf1: memcpy(&v16, p + 1, 2); return v16;
    case 0xf2: return (int32_t)((uint32_t)p[1] << 8 | (uint32_t)p[2] << 16 | (uint32_t)p[3] << 24) >> 8;
    case 0xf3: memcpy(&v32, p + 1, 4); return v32;
    default: memcpy(&v64, p + 1, 8); return v64;
    }
}

static size_t encode_int(uint8_t *head, int64_t v) {
    if (v >= 0 && v <= 127) {
        head[0] = (uint8_t)v;
        return 1;
    }
    if (v >= -4096 && v <= 4095) {
        head[0] = (uint8_t)(0xc0 | ((v >> 8) & 0x1f));
        head[1] = (uint8_t)v;
        return 2;
    }
    unsigned width = v == (int16_t)v ? 2 : v >= -(1 << 23) && v < 1 << 23 ? 3 : v == (int32_t)v ? 4 : 8;
    head[0] = (uint8_t)(width == 8 ? 0xf4 : 0xef + width);
    memcpy(head + 1, &v, width); /* little-endian: the low bytes come first */
    return 1 + width;
}

static size_t encode_string_head(uint8_t *head, size_t len) {
    if (len <= STRING_6_MAX) {
        head[0] = (uint8_t)(0x80 | len);
        return 1;
    }
    if (len <= STRING_12_MAX) {
        head[0] = (uint8_t)(0xe0 | len >> 8);
        head[1] = (uint8_t)len;
        return 2;
    }
    must(len <= UINT32_MAX);
    uint32_t len_32 = (uint32_t)len;
    head[0] = 0xf0;
    memcpy(head + 1, &len_32, sizeof(len_32));
    return 5;
}

/* True if the text is the only way to write that integer; most texts are refused by their first character. */
static inline bool text_is_int(struct slice s, int64_t *out) {
    if (s.len == 0 || s.len > NUM_INT64_CHARS_MAX) return false;
    if ((unsigned char)(s.ptr[0] - '0') > 9 && s.ptr[0] != '-') return false;
    return num_parse_int64(s.ptr, s.len, out);
}

/* What is written for a value: a head, then the bytes of a string. */
struct encoded {
    uint8_t head[HEAD_MAX];
    size_t head_len, size; /* size: head and bytes, without the back length */
};

static inline __attribute__((always_inline)) struct encoded encode(struct slice value) {
    struct encoded e;
    int64_t number;
    if (text_is_int(value, &number)) {
        e.size = e.head_len = encode_int(e.head, number);
    } else {
        e.head_len = encode_string_head(e.head, value.len);
        e.size = e.head_len + value.len;
    }
    return e;
}

static void write_lean(uint8_t *p, const struct encoded *e, struct slice value) {
    if (likely(e->head_len == 1))
        p[0] = e->head[0];
    else
        memcpy(p, e->head, e->head_len);
    if (e->size > e->head_len) memcpy(p + e->head_len, value.ptr, value.len);
}

static void write_encoded(uint8_t *p, const struct encoded *e, struct slice value) {
    write_lean(p, e, value);
    write_back(p + e->size, e->size);
}

static inline size_t value_size(struct slice value) {
    uint8_t head[HEAD_MAX];
    int64_t number;
    return text_is_int(value, &number) ? encode_int(head, number)
                                       : encode_string_head(head, value.len) + value.len;
}

uint32_t listpack_element_bytes(struct slice value) {
    size_t size = value_size(value);
    return (uint32_t)(size + back_size(size));
}

/* --- moving about --- */

uint32_t listpack_first(const void *lp) {
    return ((const uint8_t *)lp)[HEADER_BYTES] == END ? 0 : HEADER_BYTES;
}

uint32_t listpack_next(const void *lp, uint32_t at) {
    const uint8_t *p = (const uint8_t *)lp + at;
    uint32_t next = at + (uint32_t)size_at(p);
    return ((const uint8_t *)lp)[next] == END ? 0 : next;
}

/* The offset of the element that ends before `end`. */
static uint32_t element_before(const void *lp, uint32_t end) {
    const uint8_t *p = (const uint8_t *)lp + end;
    if (likely(p[-1] < 0x80)) return end - 1 - p[-1];
    size_t encoded = 0;
    unsigned shift = 0, n = 0;
    do {
        p--;
        encoded |= (size_t)(*p & 0x7f) << shift;
        shift += 7;
        n++;
    } while (*p & 0x80 && n < 5);
    return end - (uint32_t)(encoded + n);
}

uint32_t listpack_prev(const void *lp, uint32_t at) {
    return at == HEADER_BYTES ? 0 : element_before(lp, at);
}

uint32_t listpack_last(const void *lp) {
    return listpack_first(lp) ? element_before(lp, listpack_bytes(lp) - 1) : 0;
}

static uint32_t count_elements(const void *lp) {
    uint32_t n = 0;
    for (uint32_t at = listpack_first(lp); at; at = listpack_next(lp, at))
        n++;
    return n;
}

uint32_t listpack_count(const void *lp) {
    unsigned count = stored_count(lp);
    return likely(count != COUNT_UNKNOWN) ? count : count_elements(lp);
}

uint32_t listpack_at(const void *lp, int64_t index) {
    int64_t known = stored_count(lp);
    if (known != COUNT_UNKNOWN) {
        if (index >= known || index < -known) return 0;
        /* from the nearer end */
        if (index >= 0 && index > known / 2)
            index -= known;
        else if (index < 0 && -index > known / 2)
            index += known;
    }
    uint32_t at;
    if (index >= 0) {
        for (at = listpack_first(lp); at && index > 0; index--)
            at = listpack_next(lp, at);
    } else {
        for (at = listpack_last(lp); at && index < -1; index++)
            at = listpack_prev(lp, at);
    }
    return at;
}

uint32_t listpack_size_at(const void *lp, uint32_t at) {
    return (uint32_t)size_at((const uint8_t *)lp + at);
}

uint32_t listpack_skip(const void *lp, uint32_t at, uint32_t count) {
    const uint8_t *base = lp, *p = base + at;
    for (; count > 0; count--)
        p += size_at(p);
    return (uint32_t)(p - base);
}

/* --- reading --- */

struct slice listpack_get(const void *lp, uint32_t at, char *scratch) {
    const uint8_t *p = (const uint8_t *)lp + at;
    if (!is_int(*p)) return string_at(p);
    return (struct slice){scratch, num_format_int64(scratch, int_at(p))};
}

bool listpack_get_int(const void *lp, uint32_t at, int64_t *out) {
    const uint8_t *p = (const uint8_t *)lp + at;
    if (!is_int(*p)) return false;
    *out = int_at(p);
    return true;
}

int64_t listpack_take_int(const void *lp, uint32_t *at) {
    const uint8_t *p = (const uint8_t *)lp + *at;
    must(is_int(*p));
    *at += (uint32_t)encoded_size(p) + 1; /* a back length of one byte */
    return int_at(p);
}

static inline __attribute__((always_inline)) bool string_equals(const uint8_t *p, struct slice value) {
    struct slice s = string_at(p);
    if (s.len != value.len) return false;
    /* What is in order mostly differs at its end. */
    if (s.len > 16 && s.ptr[s.len - 1] != value.ptr[s.len - 1]) return false;
    return slice_eq_short(s, value);
}

bool listpack_equals(const void *lp, uint32_t at, struct slice value) {
    const uint8_t *p = (const uint8_t *)lp + at;
    int64_t number;
    if (is_int(*p)) return text_is_int(value, &number) && int_at(p) == number;
    return string_equals(p, value);
}

/* Looks at every `step`-th element from `at` on. Returns the offset of the first that may be the string
 * `text`, or of the end. */
static inline __attribute__((always_inline)) uint32_t first_possible(const void *lp, uint32_t at,
                                                                     struct slice text, unsigned step,
                                                                     bool lean) {
    const uint8_t *base = lp, *p = base + at, *end = base + listpack_bytes(lp) - 1;
    const uint8_t *found = kernels.find(p, (size_t)(end - p), text.ptr, text.len);
    if (found == NULL) return (uint32_t)(end - base);

    /* Walks to the element that has those bytes. `index` counts from `at`; only its remainder matters. */
    unsigned index = 0;
    if (!lean && end - found < found - p &&
        (step == 1 || (at == HEADER_BYTES && stored_count(lp) != COUNT_UNKNOWN))) {
        for (p = end, index = stored_count(lp); p > found; index--)
            p = likely(p[-1] < 0x80) ? p - 1 - p[-1] : base + element_before(lp, (uint32_t)(p - base));
    } else {
        for (const uint8_t *next; (next = p + size_in(p, lean)) <= found; index++)
            p = next;
    }
    for (; index % step != 0 && p < end; index++)
        p += size_in(p, lean);
    return (uint32_t)(p - base);
}

static inline bool search_pays(const void *lp, struct slice text) {
    unsigned count = stored_count(lp);
    return count >= SEARCH_ELEMENTS_MIN && text.len > 0 && text.len <= SEARCH_BYTES_MAX &&
           listpack_bytes(lp) <= count * SEARCH_BYTES_MAX;
}

static inline __attribute__((always_inline)) uint32_t find(const void *lp, uint32_t at, struct slice value,
                                                           unsigned skip, bool lean) {
    if (at == 0) return 0;
    const uint8_t *base = lp, *p = base + at;
    int64_t number = 0;
    bool numeric = text_is_int(value, &number);
    if (!numeric && search_pays(lp, value)) p = base + first_possible(lp, at, value, skip + 1, lean);
    while (*p != END) {
        /* A value that is an integer may still stand as a string: other writers need not be thorough. */
        if (is_int(*p) ? numeric && int_at(p) == number : string_equals(p, value))
            return (uint32_t)(p - base);
        p += size_in(p, lean);
        for (unsigned i = 0; i < skip && *p != END; i++)
            p += size_in(p, lean);
    }
    return 0;
}

uint32_t listpack_find(const void *lp, uint32_t at, struct slice value, unsigned skip) {
    return find(lp, at, value, skip, false);
}

/* --- changing --- */

/* Makes the `before` bytes at p `after` bytes wide, and tells the header. */
static void resize_gap(void *lp, uint8_t *p, size_t before, size_t after) {
    if (before == after) return;
    size_t bytes = listpack_bytes(lp), tail = bytes - (size_t)(p - (uint8_t *)lp) - before;
    memmove(p + after, p + before, tail);
    set_bytes(lp, (uint32_t)(bytes - before + after));
}

static void add_to_count(void *lp, unsigned more) {
    unsigned count = stored_count(lp);
    if (count != COUNT_UNKNOWN) set_count(lp, count + more < COUNT_UNKNOWN ? count + more : COUNT_UNKNOWN);
}

uint32_t listpack_insert(void *lp, uint32_t at, struct slice value) {
    struct encoded e = encode(value);
    if (at == 0) at = listpack_bytes(lp) - 1;
    uint8_t *p = (uint8_t *)lp + at;
    resize_gap(lp, p, 0, e.size + back_size(e.size));
    write_encoded(p, &e, value);
    add_to_count(lp, 1);
    return at;
}

uint32_t listpack_append(void *lp, struct slice value) {
    return listpack_insert(lp, 0, value);
}

uint32_t listpack_replace(void *lp, uint32_t at, struct slice value) {
    struct encoded e = encode(value);
    uint8_t *p = (uint8_t *)lp + at;
    resize_gap(lp, p, size_at(p), e.size + back_size(e.size));
    write_encoded(p, &e, value);
    return at;
}

/* The element of an integer at p, with its back length; returns its size. */
static size_t write_int(uint8_t *p, int64_t value) {
    size_t size = encode_int(p, value);
    p[size] = (uint8_t)size;
    return size + 1;
}

uint32_t listpack_append_int(void *lp, int64_t value) {
    uint32_t at = listpack_bytes(lp) - 1;
    size_t size = write_int((uint8_t *)lp + at, value);
    ((uint8_t *)lp)[at + size] = END;
    set_bytes(lp, (uint32_t)(at + size + 1));
    add_to_count(lp, 1);
    return at;
}

uint32_t listpack_replace_int(void *lp, uint32_t at, int64_t value) {
    uint8_t element[LISTPACK_ELEMENT_ROOM], *p = (uint8_t *)lp + at;
    size_t size = write_int(element, value);
    resize_gap(lp, p, size_at(p), size);
    memcpy(p, element, size);
    return at;
}

static inline uint32_t erase_n(void *lp, uint32_t at, uint32_t count, bool lean) {
    uint8_t *p = (uint8_t *)lp + at;
    size_t gone = 0;
    uint32_t n = 0;
    for (; n < count && p[gone] != END; n++)
        gone += size_in(p + gone, lean);
    resize_gap(lp, p, gone, 0);
    unsigned known = stored_count(lp);
    if (known != COUNT_UNKNOWN) set_count(lp, known - n);
    return *p == END ? 0 : at;
}

uint32_t listpack_erase_n(void *lp, uint32_t at, uint32_t count) {
    return erase_n(lp, at, count, false);
}

uint32_t listpack_erase(void *lp, uint32_t at) {
    return listpack_erase_n(lp, at, 1);
}

void listpack_extend(void *lp, const void *more) {
    uint32_t bytes = listpack_bytes(lp), elements = listpack_bytes(more) - LISTPACK_EMPTY_BYTES;
    unsigned count = stored_count(more);
    memcpy((uint8_t *)lp + bytes - 1, (const uint8_t *)more + HEADER_BYTES, elements + 1);
    set_bytes(lp, bytes + elements);
    add_to_count(lp, count);
}

/* The header moves to the other side of an element, which stays where it is. */
void *listpack_prepend(void *lp, struct slice value) {
    struct encoded e = encode(value);
    size_t size = e.size + back_size(e.size);
    uint8_t *longer = (uint8_t *)lp - size;
    memmove(longer, lp, HEADER_BYTES);
    write_encoded(longer + HEADER_BYTES, &e, value);
    set_bytes(longer, listpack_bytes(longer) + (uint32_t)size);
    add_to_count(longer, 1);
    return longer;
}

void *listpack_behead(void *lp, uint32_t bytes, uint32_t count) {
    uint8_t *shorter = (uint8_t *)lp + bytes;
    memmove(shorter, lp, HEADER_BYTES);
    set_bytes(shorter, listpack_bytes(shorter) - bytes);
    unsigned known = stored_count(shorter);
    if (known != COUNT_UNKNOWN) set_count(shorter, known - count);
    return shorter;
}

/* --- lean listpacks --- */

/* Whether its lean form has no back lengths. One with an unknown count keeps them, however short it is. */
static inline bool is_short(const void *lp) {
    return stored_count(lp) <= LISTPACK_LEAN_MAX;
}

/* `to` may be `lp`, here and in add_back_lengths. */
static void drop_back_lengths(uint8_t *to, const uint8_t *lp) {
    uint8_t *end = to + HEADER_BYTES;
    for (const uint8_t *p = lp + HEADER_BYTES; *p != END;) {
        size_t size = encoded_size(p);
        memmove(end, p, size);
        end += size;
        p += size + back_size(size);
    }
    *end = END;
    set_bytes(to, (uint32_t)(end + 1 - to));
    set_count(to, stored_count(lp));
}

static void add_back_lengths(uint8_t *to, const uint8_t *lean) {
    size_t sizes[LISTPACK_LEAN_MAX], count = stored_count(lean), from = HEADER_BYTES, at = HEADER_BYTES;
    must(count <= LISTPACK_LEAN_MAX);
    for (size_t i = 0; i < count; i++) {
        sizes[i] = encoded_size(lean + from);
        from += sizes[i];
        at += sizes[i] + back_size(sizes[i]);
    }
    to[at] = END;
    set_bytes(to, (uint32_t)at + 1);
    set_count(to, (unsigned)count);
    while (count-- > 0) {
        size_t size = sizes[count];
        from -= size;
        at -= size + back_size(size);
        memmove(to + at, lean + from, size);
        write_back(to + at + size, size);
    }
}

/* What the back lengths of a short listpack take, whether it has them or not. */
static size_t back_length_bytes(const void *lp, bool lean) {
    if (back_size(listpack_bytes(lp)) == 1) return stored_count(lp);
    size_t bytes = 0;
    for (const uint8_t *p = (const uint8_t *)lp + HEADER_BYTES; *p != END; p += size_in(p, lean))
        bytes += back_size(encoded_size(p));
    return bytes;
}

size_t listpack_lean_bytes(const void *lp) {
    return listpack_bytes(lp) - (is_short(lp) ? back_length_bytes(lp, false) : 0);
}

size_t listpack_lean_full_bytes(const void *lean) {
    return listpack_bytes(lean) + (is_short(lean) ? back_length_bytes(lean, true) : 0);
}

void listpack_to_lean(void *lean, const void *lp) {
    if (is_short(lp))
        drop_back_lengths(lean, lp);
    else
        memcpy(lean, lp, listpack_bytes(lp));
}

void listpack_from_lean(void *lp, const void *lean) {
    if (is_short(lean))
        add_back_lengths(lp, lean);
    else
        memcpy(lp, lean, listpack_bytes(lean));
}

uint32_t listpack_lean_next(const void *lp, uint32_t at) {
    if (!is_short(lp)) return listpack_next(lp, at);
    uint32_t next = at + (uint32_t)encoded_size((const uint8_t *)lp + at);
    return ((const uint8_t *)lp)[next] == END ? 0 : next;
}

uint32_t listpack_lean_at(const void *lp, size_t index) {
    if (!is_short(lp)) return listpack_at(lp, (int64_t)index);
    const uint8_t *base = lp, *p = base + HEADER_BYTES;
    for (; index > 0; index--)
        p += encoded_size(p);
    return *p == END ? 0 : (uint32_t)(p - base);
}

uint32_t listpack_lean_find(const void *lp, uint32_t at, struct slice value, unsigned skip) {
    return is_short(lp) ? find(lp, at, value, skip, true) : listpack_find(lp, at, value, skip);
}

size_t listpack_lean_bytes_with(const void *lp, const struct slice *values, size_t count) {
    bool lean = stored_count(lp) + count <= LISTPACK_LEAN_MAX;
    size_t bytes = lean ? listpack_bytes(lp) : listpack_lean_full_bytes(lp);
    for (size_t i = 0; i < count; i++)
        bytes += lean ? value_size(values[i]) : listpack_element_bytes(values[i]);
    return bytes;
}

size_t listpack_lean_bytes_replaced(const void *lp, uint32_t at, struct slice value) {
    size_t rest = listpack_bytes(lp) - size_in((const uint8_t *)lp + at, is_short(lp));
    return rest + (is_short(lp) ? value_size(value) : listpack_element_bytes(value));
}

void listpack_lean_append(void *lp, struct slice value) {
    if (stored_count(lp) >= LISTPACK_LEAN_MAX) {
        if (is_short(lp)) add_back_lengths(lp, lp);
        listpack_append(lp, value);
        return;
    }
    struct encoded e = encode(value);
    uint8_t *p = (uint8_t *)lp + listpack_bytes(lp) - 1;
    write_lean(p, &e, value);
    p[e.size] = END;
    set_bytes(lp, listpack_bytes(lp) + (uint32_t)e.size);
    add_to_count(lp, 1);
}

void listpack_lean_replace(void *lp, uint32_t at, struct slice value) {
    if (!is_short(lp)) {
        listpack_replace(lp, at, value);
        return;
    }
    struct encoded e = encode(value);
    uint8_t *p = (uint8_t *)lp + at;
    resize_gap(lp, p, encoded_size(p), e.size);
    write_lean(p, &e, value);
}

void listpack_lean_erase_n(void *lp, uint32_t at, uint32_t count) {
    bool was_short = is_short(lp);
    erase_n(lp, at, count, was_short);
    if (!was_short && is_short(lp)) drop_back_lengths(lp, lp);
}

/* --- runs --- */

uint32_t listpack_run_skip(const void *run, unsigned count) {
    const uint8_t *base = run, *p = base;
    for (; count > 0; count--)
        p += encoded_size(p);
    return (uint32_t)(p - base);
}

uint32_t listpack_run_bytes(struct slice value) {
    return (uint32_t)value_size(value);
}

uint32_t listpack_run_put(void *to, struct slice value) {
    struct encoded e = encode(value);
    write_lean(to, &e, value);
    return (uint32_t)e.size;
}

uint32_t listpack_append_element(void *lp, const void *run) {
    size_t size = encoded_size(run);
    uint8_t *end = write_back(mempcpy((uint8_t *)lp + listpack_bytes(lp) - 1, run, size), size);
    *end = END;
    set_bytes(lp, (uint32_t)(end + 1 - (uint8_t *)lp));
    add_to_count(lp, 1);
    return (uint32_t)size;
}

/* --- what comes from outside --- */

/* Size of the element at p with its back length, or 0 if it is none or does not end before `end`. */
static size_t valid_element(const uint8_t *p, const uint8_t *end) {
    size_t room = (size_t)(end - p);
    uint8_t first = *p;
    if (likely(is_short_string(first))) {
        size_t size = size_at(p);
        return size <= room && p[size - 1] == size - 1 ? size : 0;
    }
    if (first > 0xf4) return 0;
    if (first >= 0xc0 && room < 2) return 0;
    if (first == 0xf0 && room < 5) return 0;
    size_t encoded = encoded_size(p), back = back_size(encoded);
    if (encoded > room || room - encoded < back) return 0;
    if (likely(back == 1)) return p[encoded] == encoded ? encoded + 1 : 0;
    uint8_t expected[5];
    write_back(expected, encoded);
    return memcmp(p + encoded, expected, back) == 0 ? encoded + back : 0;
}

bool listpack_valid(const void *bytes, size_t len, bool deep) {
    if (len < LISTPACK_EMPTY_BYTES || len > UINT32_MAX || listpack_bytes(bytes) != len) return false;
    const uint8_t *p = (const uint8_t *)bytes + HEADER_BYTES, *end = (const uint8_t *)bytes + len - 1;
    if (*end != END) return false;
    if (!deep) return true;
    size_t count = 0;
    for (; p < end; count++) {
        size_t size = valid_element(p, end);
        if (size == 0) return false;
        p += size;
    }
    return stored_count(bytes) == COUNT_UNKNOWN || stored_count(bytes) == count;
}

/* --- the two forms --- */

/* The encoded sizes whose back length is 00 FF FF … in the long form, and 7F FF … in the short one. */
static const uint32_t two_form_sizes[] = {(1u << 14) - 1, (1u << 21) - 1, (1u << 28) - 1};

bool listpack_may_have_two_forms(struct slice bytes) {
    for (size_t i = 0; i < sizeof(two_form_sizes) / sizeof(*two_form_sizes) && two_form_sizes[i] < bytes.len;
         i++) {
        uint8_t head[5];
        encode_string_head(head, two_form_sizes[i] - sizeof(head));
        if (kernels.find(bytes.ptr, bytes.len, head, sizeof(head))) return true;
    }
    return false;
}

size_t listpack_convert(void *to, struct slice from, bool to_short) {
    if (!listpack_valid(from.ptr, from.len, false)) return 0;
    const uint8_t *p = (const uint8_t *)from.ptr + HEADER_BYTES,
                  *end = (const uint8_t *)from.ptr + from.len - 1;
    uint8_t *out = mempcpy(to, from.ptr, HEADER_BYTES);
    while (p < end) {
        size_t room = (size_t)(end - p);
        if (*p == 0xf0 && room < 5) return 0;
        size_t encoded = encoded_size(p), back = back_size(encoded);
        if (encoded >= room) return 0;
        out = mempcpy(out, p, encoded);
        p += encoded;
        if (back > 2 && back_size(encoded - 1) < back) {
            bool is_long = *p == 0;
            if (p[is_long] != (is_long ? 0xff : 0x7f)) return 0;
            p += is_long + 1;
            back -= 2;
            if (!to_short) *out++ = 0;
            *out++ = to_short ? 0x7f : 0xff;
        }
        if (end - p < (ptrdiff_t)back) return 0;
        out = mempcpy(out, p, back);
        p += back;
    }
    *out++ = END;
    size_t bytes = (size_t)(out - (uint8_t *)to);
    set_bytes(to, (uint32_t)bytes);
    return bytes;
}
