/* See list.h.
 *
 *      inline   entry: header │ key │ listpack                  up to a kilobyte
 *      large    entry: header │ key │ pointer ──► deque
 *                                                 └─ named: whether it is called a listpack, as one pack
 *
 * Redis's rules, by the bytes of the listpack and the number of elements: what would exceed the limit becomes
 * a quicklist before it is added; a quicklist that came down to one node of half the limit becomes a listpack
 * when elements were removed or replaced. */
#include "server/types/list/list.h"
#include "common/base/buf.h"
#include "common/base/panic.h"
#include "common/base/slab.h"
#include "server/value/value_cursor.h"
#include "server/value/value_undo.h"

#define INLINE_MAX     1024 /* bytes of a listpack beside its key; more would be moved with every growth */
#define INLINE_AGAIN   512  /* to which it must come down to be there again */
#define SAFE_BYTES_MAX 8192 /* of a node whose limit is in elements */
#define NODE_COUNT_MAX PACK_COUNT_MAX
#define RUN_BYTES_MAX  (4096 - sizeof(struct value_undo_step)) /* see restore_run */

struct list_large {
    struct deque deque;
    bool named_listpack;
    bool heavy; /* an element of VALUE_EFFORT_BYTES or more has been in it */
};

static inline bool is_inline(const struct entry *e) {
    return entry_encoding(e) == ENC_LISTPACK;
}
static inline void *inline_of(const struct entry *e) {
    return entry_payload(e);
}
static inline struct list_large *large_of(const struct entry *e) {
    return entry_pointer(e);
}
static inline struct deque *deque_of(const struct entry *e) {
    return &large_of(e)->deque;
}

struct deque *list_deque(const struct entry *e) {
    return deque_of(e);
}

struct list_rules list_rules(int64_t max_listpack_size, int64_t compress_depth, uint64_t plain_min) {
    struct list_rules r = {
        .deque = {{.count_max = NODE_COUNT_MAX, .plain_min = SIZE_MAX},
                  .open_ends = compress_depth > UINT32_MAX ? UINT32_MAX : (uint32_t)compress_depth},
        .listpack_bytes_max = SAFE_BYTES_MAX};
    if (max_listpack_size < 0)
        r.listpack_bytes_max = 2048u << (max_listpack_size < -5 ? 5 : -max_listpack_size);
    if (max_listpack_size >= 0 && max_listpack_size < NODE_COUNT_MAX)
        r.deque.limits.count_max = max_listpack_size ? (uint32_t)max_listpack_size : 1;
    r.deque.limits.bytes_max =
        r.listpack_bytes_max - (uint32_t)sizeof(struct pack); /* fills its size class */
    if (plain_min) r.deque.limits.plain_min = plain_min;
    return r;
}

size_t list_count(const struct entry *e) {
    return is_inline(e) ? listpack_count(inline_of(e)) : deque_count(deque_of(e));
}

struct list_shape list_shape(const struct entry *e) {
    if (is_inline(e)) return (struct list_shape){1, listpack_bytes(inline_of(e))};
    return (struct list_shape){deque_packs(deque_of(e)), deque_bytes(deque_of(e))};
}

/* --- forms --- */

struct entry *list_create(struct slice key) {
    struct entry *e =
        entry_create(VALUE_LIST, ENC_LISTPACK, key, ENTRY_NO_DEADLINE, NULL, LISTPACK_EMPTY_BYTES);
    listpack_init(inline_of(e));
    return e;
}

static inline bool named_listpack(const struct entry *e) {
    return is_inline(e) || large_of(e)->named_listpack;
}

/* Of a list that is called a listpack. */
static size_t listpack_size(const struct entry *e) {
    if (is_inline(e)) return listpack_bytes(inline_of(e));
    return deque_of(e)->front ? pack_bytes(deque_of(e)->front) : LISTPACK_EMPTY_BYTES;
}

/* All in one pack, whatever the limits: of a list that is called a listpack. */
static const struct deque_rules one_pack = {{UINT32_MAX, UINT32_MAX, SIZE_MAX}, 0};

static struct entry *make_large(struct entry *e, bool named) {
    struct list_large *large = slab_alloc(sizeof(*large));
    deque_init(&large->deque);
    large->named_listpack = named;
    large->heavy = false;
    const void *lp = inline_of(e);
    if (listpack_first(lp)) deque_append_pack(&large->deque, pack_create_from(lp), &one_pack);
    e = entry_reshape(e, ENC_TREE, sizeof(large));
    entry_set_pointer(e, large);
    return e;
}

static struct entry *make_inline(struct entry *e) {
    struct list_large *large = large_of(e);
    const struct pack *p = large->deque.front;
    uint32_t bytes = pack_bytes(p);
    e = entry_reshape(e, ENC_LISTPACK, bytes);
    memcpy(inline_of(e), pack_listpack(p), bytes);
    size_t plenty = SIZE_MAX;
    must(deque_deinit_step(&large->deque, &plenty));
    slab_free(large, sizeof(*large));
    return e;
}

/* Whether that is more than the limit, or than a fraction of it. The bound that is not the configured one
 * only keeps nodes safe, and no fraction of it counts. */
static bool exceeds(size_t bytes, size_t count, const struct list_rules *rules, unsigned divisor) {
    const struct pack_limits *l = &rules->deque.limits;
    bool by_count = l->count_max < NODE_COUNT_MAX;
    return bytes > rules->listpack_bytes_max / (by_count ? 1 : divisor) ||
           count > l->count_max / (by_count ? divisor : 1);
}

/* list_expect measures elements as text, which is at most twice as long: pushing them would give this form,
 * too. */
struct entry *list_create_from(struct slice key, struct slice listpack, const struct list_rules *rules) {
    if (listpack.len >= VALUE_EFFORT_BYTES || exceeds(2 * listpack.len, 0, rules, 1)) return NULL;
    if (!listpack_valid(listpack.ptr, listpack.len, true)) return NULL;
    size_t count = listpack_count(listpack.ptr);
    if (count == 0 || exceeds(0, count, rules, 1)) return NULL;
    struct entry *e =
        entry_create(VALUE_LIST, ENC_LISTPACK, key, ENTRY_NO_DEADLINE, listpack.ptr, listpack.len);
    return listpack.len <= INLINE_MAX ? e : make_large(e, true);
}

struct entry *list_expect(struct entry *e, const struct slice *values, size_t count,
                          const struct list_rules *rules) {
    if (!named_listpack(e)) return e;
    size_t more = 0;
    for (size_t i = 0; i < count; i++)
        more += values[i].len;
    if (likely(!exceeds(listpack_size(e) + more, list_count(e) + count, rules, 1))) return e;
    if (is_inline(e)) return make_large(e, false);
    large_of(e)->named_listpack = false;
    return e;
}

/* After elements went. */
static struct entry *settle(struct entry *e, const struct list_rules *rules) {
    if (is_inline(e)) return e;
    struct list_large *large = large_of(e);
    const struct pack *only = large->deque.front;
    if (only == NULL || large->deque.back || large->deque.walk) return e; /* a walk holds the deque */
    if (!large->named_listpack) {
        if (pack_is_plain(only) || exceeds(pack_bytes(only), only->count, rules, 2)) return e;
        large->named_listpack = true;
    }
    return pack_bytes(only) <= INLINE_AGAIN && !value_undo_of(large) ? make_inline(e) : e;
}

/* --- undoing --- */

bool list_undo_can(const struct entry *e) {
    return !named_listpack(e);
}

/* Inserts `bytes` at the index `number`, or without them removes that element. */
static struct entry *restore_element(struct entry *e, const struct undo_part *p,
                                     const struct value_rules *rules) {
    struct deque_rules own = list_rules_from(rules).deque;
    size_t index = (size_t)p->number;
    large_of(e)->named_listpack = false; /* as when the log began */
    if (p->bytes.ptr == NULL)
        deque_remove(deque_of(e), index, 1, &own);
    else if (index == 0 || index == list_count(e))
        deque_push(deque_of(e), p->bytes, index == 0, &own);
    else
        deque_insert(deque_of(e), index, p->bytes, &own);
    return e;
}

/* A run saves adjacent short elements in one step. Each is followed by its length in one byte. They return
 * from last to first: all at the front, or at rising indexes from `number`. */
static struct entry *restore_run(struct entry *e, const struct undo_part *p,
                                 const struct value_rules *rules) {
    struct undo_part one = {.number = p->number};
    for (size_t end = p->bytes.len; end > 0; one.number += one.number > 0) {
        size_t len = (uint8_t)p->bytes.ptr[end - 1];
        end -= len + 1;
        one.bytes = (struct slice){p->bytes.ptr + end, len};
        e = restore_element(e, &one, rules);
    }
    return e;
}

/* Elements that are about to go, one after the other. */
struct removal {
    const struct list_large *large;
    bool reverse;
    size_t index;       /* of the next element */
    struct buf run;     /* not yet saved */
    struct slice value; /* the rest is for save_match */
    size_t found, limit;
};

static bool save_next(void *removal, struct slice value) {
    struct removal *r = removal;
    UNDO_SAVE(r->large, restore_element, .number = (int64_t)r->index, .bytes = value.len ? value : SLICE(""));
    r->index -= r->reverse;
    return true;
}

static bool save_match(void *removal, uint64_t index) {
    struct removal *r = removal;
    r->index = r->reverse ? index : index - r->found;
    return save_next(r, r->value) && ++r->found < r->limit;
}

static void save_run(struct removal *r) {
    if (r->run.len == 0) return;
    UNDO_SAVE(r->large, restore_run, .number = (int64_t)(r->index + r->reverse), .bytes = buf_slice(&r->run));
    buf_clear(&r->run);
}

static bool add_to_run(void *removal, struct slice value) {
    struct removal *r = removal;
    if (value.len > UINT8_MAX || r->run.len + value.len >= RUN_BYTES_MAX) save_run(r);
    if (value.len > UINT8_MAX) return save_next(r, value);
    buf_append_slice(&r->run, value);
    buf_append_char(&r->run, (char)value.len);
    r->index -= r->reverse;
    return true;
}

/* The outermost element comes first, so that undoing only pushes. */
static inline void save_range(const struct entry *e, size_t index, size_t count) {
    if (!value_undo_of(large_of(e))) return;
    struct removal r = {large_of(e), index > 0, .index = index ? index + count - 1 : 0};
    list_range(e, r.index, count, r.reverse, count == 1 ? save_next : add_to_run, &r);
    save_run(&r);
    buf_deinit(&r.run);
}

/* --- changing --- */

static inline void note_size(struct list_large *large, struct slice value) {
    if (unlikely(value.len >= VALUE_EFFORT_BYTES)) large->heavy = true;
}

static inline const struct deque_rules *rules_of(const struct list_large *large,
                                                 const struct list_rules *rules) {
    return unlikely(large->named_listpack) ? &one_pack : &rules->deque;
}
static const struct deque_rules *deque_rules_of(const struct entry *e, const struct list_rules *rules) {
    return rules_of(large_of(e), rules);
}

/* Room for one more element beside the key, or the form that has it. */
static struct entry *inline_room(struct entry *e, struct slice value) {
    size_t bytes = listpack_bytes(inline_of(e)) + listpack_element_bytes(value);
    return likely(bytes <= INLINE_MAX) ? entry_reshape(e, ENC_LISTPACK, bytes) : make_large(e, true);
}

struct entry *list_push(struct entry *e, const struct slice *values, size_t count, bool front,
                        const struct list_rules *rules) {
    if (named_listpack(e)) e = list_expect(e, values, count, rules);
    size_t i = 0;
    for (; is_inline(e) && i < count; i++) {
        e = inline_room(e, values[i]);
        if (!is_inline(e)) break;
        listpack_insert(inline_of(e), front ? listpack_first(inline_of(e)) : 0, values[i]);
    }
    if (i == count) return e;
    struct list_large *large = large_of(e);
    const struct deque_rules *deque_rules = rules_of(large, rules);
    for (; i < count; i++) {
        note_size(large, values[i]);
        UNDO_SAVE(large, restore_element, .number = front ? 0 : (int64_t)list_count(e));
        deque_push(&large->deque, values[i], front, deque_rules);
    }
    return e;
}

struct entry *list_insert(struct entry *e, size_t index, struct slice value, const struct list_rules *rules) {
    e = list_expect(e, &value, 1, rules);
    if (is_inline(e)) e = inline_room(e, value);
    if (is_inline(e)) {
        listpack_insert(inline_of(e), listpack_at(inline_of(e), (int64_t)index), value);
    } else {
        note_size(large_of(e), value);
        UNDO_SAVE(large_of(e), restore_element, .number = (int64_t)index);
        deque_insert(deque_of(e), index, value, deque_rules_of(e, rules));
    }
    return e;
}

struct entry *list_replace(struct entry *e, size_t index, struct slice value,
                           const struct list_rules *rules) {
    e = list_expect(e, &value, 1, rules);
    if (is_inline(e)) e = inline_room(e, value);
    if (!is_inline(e)) {
        note_size(large_of(e), value);
        save_range(e, index, 1);
        UNDO_SAVE(large_of(e), restore_element, .number = (int64_t)index);
        deque_replace(deque_of(e), index, value, deque_rules_of(e, rules));
        return settle(e, rules);
    }
    void *lp = inline_of(e);
    size_t before = listpack_bytes(lp) + listpack_element_bytes(value);
    listpack_replace(lp, listpack_at(lp, (int64_t)index), value);
    return entry_shrunk(e, before);
}

struct entry *list_drop(struct entry *e, size_t index, size_t count, const struct list_rules *rules) {
    if (count == 0) return e;
    if (!is_inline(e)) {
        save_range(e, index, count);
        deque_remove(deque_of(e), index, count, deque_rules_of(e, rules));
        return settle(e, rules);
    }
    void *lp = inline_of(e);
    size_t before = listpack_bytes(lp);
    listpack_erase_n(lp, listpack_at(lp, (int64_t)index), (uint32_t)count);
    return entry_shrunk(e, before);
}

struct entry *list_remove_equal(struct entry *e, struct slice value, size_t limit, bool reverse,
                                const struct list_rules *rules, size_t *removed) {
    *removed = 0;
    if (!is_inline(e)) {
        if (value_undo_of(large_of(e)))
            list_find(e, value, reverse ? list_count(e) - 1 : 0, list_count(e), reverse, save_match,
                      &(struct removal){large_of(e), reverse, .value = value, .limit = limit});
        *removed = deque_remove_equal(deque_of(e), value, limit, reverse, deque_rules_of(e, rules));
        return *removed ? settle(e, rules) : e;
    }
    void *lp = inline_of(e);
    size_t before = listpack_bytes(lp);
    uint32_t at = reverse ? listpack_last(lp) : listpack_first(lp);
    while (at && *removed < limit) {
        uint32_t earlier = reverse ? listpack_prev(lp, at) : 0;
        bool goes = listpack_equals(lp, at, value);
        if (goes) ++*removed;
        uint32_t later = goes ? listpack_erase(lp, at) : listpack_next(lp, at);
        at = reverse ? earlier : later;
    }
    return *removed ? entry_shrunk(e, before) : e;
}

/* --- reading --- */

static void inline_range(const void *lp, size_t index, size_t count, bool reverse, pack_visit *visit,
                         void *arg) {
    uint32_t at = listpack_at(lp, (int64_t)index);
    while (at && count-- > 0) {
        char digits[LISTPACK_INT_CHARS];
        if (!visit(arg, listpack_get(lp, at, digits))) return;
        at = reverse ? listpack_prev(lp, at) : listpack_next(lp, at);
    }
}

void list_range(const struct entry *e, size_t index, size_t count, bool reverse, pack_visit *visit,
                void *arg) {
    if (is_inline(e))
        inline_range(inline_of(e), index, count, reverse, visit, arg);
    else
        deque_range(deque_of(e), index, count, reverse, visit, arg);
}

void list_find(const struct entry *e, struct slice value, size_t index, size_t count, bool reverse,
               pack_match *match, void *arg) {
    if (!is_inline(e)) {
        deque_find(deque_of(e), value, index, count, reverse, match, arg);
        return;
    }
    const void *lp = inline_of(e);
    uint32_t at = listpack_at(lp, (int64_t)index);
    for (uint64_t i = index; at && count-- > 0; reverse ? i-- : i++) {
        if (listpack_equals(lp, at, value) && !match(arg, i)) return;
        at = reverse ? listpack_prev(lp, at) : listpack_next(lp, at);
    }
}

/* --- without knowing the form --- */

static const char *list_encoding_name(const struct entry *e) {
    return named_listpack(e) ? "listpack" : "quicklist";
}

static size_t list_effort(const struct entry *e) {
    const struct deque *d = deque_of(e);
    size_t effort = deque_packs(d) + d->middle.branches + 2;
    if (!large_of(e)->heavy || effort >= VALUE_EFFORT_CLOSELY) return effort;
    return effort + deque_memory(d, 0) / VALUE_EFFORT_BYTES;
}

static bool list_release(struct entry *e, size_t *budget) {
    struct list_large *large = large_of(e);
    if (!deque_deinit_step(&large->deque, budget)) return false;
    slab_free(large, sizeof(*large));
    return true;
}

static bool list_compact(struct entry *e, struct value_cursor *cursor, size_t *budget) {
    if (deque_of(e)->walk == NULL) entry_set_pointer(e, slab_move(large_of(e), sizeof(struct list_large)));
    return deque_compact(deque_of(e), &cursor->index, budget);
}

static size_t list_memory(const struct entry *e, size_t samples) {
    return slab_good_size(sizeof(struct list_large)) + deque_memory(deque_of(e), samples);
}

static struct entry *list_copy(const struct entry *e, struct slice key, int64_t deadline_ms) {
    if (is_inline(e))
        return entry_create(VALUE_LIST, ENC_LISTPACK, key, deadline_ms, inline_of(e), entry_payload_size(e));
    struct list_large *copy = slab_alloc(sizeof(*copy));
    deque_init_copy(&copy->deque, deque_of(e));
    copy->named_listpack = named_listpack(e);
    copy->heavy = large_of(e)->heavy;
    return entry_create(VALUE_LIST, ENC_TREE, key, deadline_ms, &copy, sizeof(copy));
}

const struct value_ops list_ops = {
    .encoding_name = list_encoding_name,
    .effort = list_effort,
    .release = list_release,
    .compact = list_compact,
    .memory = list_memory,
    .copy = list_copy,
};
