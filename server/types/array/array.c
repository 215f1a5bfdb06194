/* How an array is stored (see array.h). Every word that leaves it passes `retire`, for the walk and for
 * undoing. */
#include "server/types/array/array.h"
#include "common/base/panic.h"
#include "common/base/slab.h"
#include "server/ds/budget.h"
#include "server/value/value_cursor.h"
#include "server/value/value_undo.h"

void array_init(struct array *a) {
    *a = (struct array){0};
    id_tree_init(&a->pages, sizeof(void *));
}

struct entry *array_create(struct slice key, int64_t deadline_ms) {
    struct array *a = slab_alloc(sizeof(*a));
    array_init(a);
    return entry_create(VALUE_ARRAY, ENC_TREE, key, deadline_ms, &a, sizeof(void *));
}

/* --- pages --- */

static struct stream_id page_id(uint64_t number) {
    return (struct stream_id){number, 0};
}

static inline struct array_page *find_page(const struct array *a, uint64_t number) {
    if (number == 0) return a->first_page;
    struct array_page **link = id_tree_find(&a->pages, page_id(number));
    return link ? *link : NULL;
}

/* NULL removes the page. */
static void link_page(struct array *a, uint64_t number, struct array_page *p) {
    if (number == 0) {
        a->first_page = p;
    } else if (p == NULL) {
        id_tree_remove(&a->pages, page_id(number));
    } else {
        struct array_page **link = id_tree_find(&a->pages, page_id(number));
        if (link == NULL) link = id_tree_insert(&a->pages, page_id(number));
        *link = p;
    }
}

struct array_page *array_seek_page(const struct array *a, uint64_t *number, bool reverse) {
    struct id_cursor c;
    if (*number == 0 && a->first_page) return a->first_page;
    if ((reverse ? id_cursor_seek_back : id_cursor_seek)(&c, &a->pages, page_id(*number))) {
        *number = c.id.ms;
        return *(struct array_page **)c.value;
    }
    if (!reverse) return NULL;
    *number = 0;
    return a->first_page;
}

/* --- reading --- */

uint64_t array_get(const struct array *a, uint64_t index) {
    struct array_page *p = find_page(a, index / PAGE_SPAN);
    const uint64_t *word = p ? page_find(p, index % PAGE_SPAN) : NULL;
    return word ? *word : WORD_NONE;
}

struct array_run array_run_from(const struct array *a, uint64_t from, uint64_t to, bool reverse) {
    uint64_t number = from / PAGE_SPAN, low = reverse ? to : from, high = reverse ? from : to;
    const struct array_page *p = array_seek_page(a, &number, reverse);
    if (p == NULL || number < low / PAGE_SPAN || number > high / PAGE_SPAN) return (struct array_run){0};
    int first = number == low / PAGE_SPAN ? (int)page_rank(p, low % PAGE_SPAN) : 0;
    int end = (int)(number == high / PAGE_SPAN ? page_rank(p, high % PAGE_SPAN + 1) : page_positions(p));
    return (struct array_run){p, number * PAGE_SPAN, reverse ? end - 1 : first, reverse ? first - 1 : end};
}

/* --- undoing --- */

static struct entry *restore_next_insert(struct entry *e, const struct undo_part *p,
                                         const struct value_rules *rules) {
    array_of(e)->next_insert = (uint64_t)p->number;
    return e;
}

void array_undo_begin(const struct entry *e) {
    UNDO_SAVE(array_of(e), restore_next_insert, .number = (int64_t)array_of(e)->next_insert);
}

/* `number` is the word, `bytes` its allocation if it has one, and `name` its index. */
static struct entry *restore_word(struct entry *e, const struct undo_part *p,
                                  const struct value_rules *rules) {
    uint64_t index, word = p->bytes.len ? word_copy((uintptr_t)p->bytes.ptr) : (uint64_t)p->number;
    memcpy(&index, p->name.ptr, sizeof(index));
    if (word == WORD_NONE)
        array_delete(array_of(e), index, index);
    else
        array_set(array_of(e), index, word);
    return e;
}

/* --- changing --- */

/* `sign` is 1 for an allocation that the array gains, and -1 for one that it loses. */
static inline void account(struct array *a, int sign, size_t bytes) {
    a->allocations += (size_t)sign;
    a->bytes += (size_t)sign * slab_good_size(bytes);
}

/* Takes `word`, and returns the one that was there. */
static inline uint64_t exchange(struct array *a, uint64_t index, uint64_t word) {
    struct array_page *p = find_page(a, index / PAGE_SPAN);
    uint64_t *at = p ? page_find(p, index % PAGE_SPAN) : NULL, old = at ? *at : WORD_NONE;
    if (at) {
        *at = word;
        p->count += old == WORD_NONE;
    } else {
        if (p) account(a, -1, page_bytes(p));
        struct array_page *grown = page_insert(p, index % PAGE_SPAN, word);
        account(a, 1, page_bytes(grown));
        if (grown != p) link_page(a, index / PAGE_SPAN, grown);
    }
    a->count++;
    if (word_is_allocated(word)) account(a, 1, word_bytes(word));
    if (index >= a->length) a->length = index + 1;
    return old;
}

/* Takes the word that an index had, which may be WORD_NONE. */
static inline void retire(struct array *a, uint64_t index, uint64_t word) {
    struct array_walk *w = a->walk;
    size_t bytes = word_is_allocated(word) ? word_bytes(word) : 0;
    UNDO_SAVE(a, restore_word, .number = (int64_t)word, .name = UNDO_BYTES((uint64_t){index}),
              .bytes = {bytes ? (const char *)word_pointer(word) : NULL, bytes});
    a->count -= word != WORD_NONE;
    if (bytes) account(a, -1, bytes);
    if (unlikely(w != NULL) && index >= w->next && index < w->length &&
        array_get(&w->before, index) == WORD_NONE) {
        exchange(&w->before, index, word == WORD_NONE ? WORD_MARK : word);
        w->kept_bytes += sizeof(word) + bytes;
    } else if (bytes) {
        slab_free(word_pointer(word), bytes);
    }
}

void array_set(struct array *a, uint64_t index, uint64_t word) {
    must(index <= ARRAY_INDEX_MAX && word != WORD_NONE);
    retire(a, index, exchange(a, index, word));
}

static void delete_run(struct array *a, struct array_run run) {
    struct array_page *p = (struct array_page *)run.page;
    for (unsigned at = (unsigned)run.at; at < (unsigned)run.stop; at++)
        if (p->words[at] != WORD_NONE) retire(a, run.base + page_offset_at(p, at), p->words[at]);
    account(a, -1, page_bytes(p));
    p = page_remove(p, (unsigned)run.at, (unsigned)run.stop);
    if (p) account(a, 1, page_bytes(p));
    if (p != run.page) link_page(a, run.base / PAGE_SPAN, p);
}

void array_delete(struct array *a, uint64_t low, uint64_t high) {
    must(low <= high);
    struct array_run run = array_run_from(a, low, high, false);
    for (; run.page; run = array_run_from(a, run.base + PAGE_SPAN, high, false)) {
        delete_run(a, run);
        if (run.base / PAGE_SPAN == high / PAGE_SPAN) break;
    }
    if (low >= a->length || high < a->length - 1) return;
    struct array_scan below = array_scan(a, low, 0);
    a->length = array_scan_next(&below) ? array_scan_index(&below) + 1 : 0;
}

/* --- value_ops --- */

static const char *encoding_name(const struct entry *e) {
    return "sliced-array";
}

static size_t effort(const struct entry *e) {
    return 1 + array_of(e)->allocations + array_of(e)->bytes / VALUE_EFFORT_BYTES;
}

/* Frees from the end. `length` is lowered to what is left, so a freed page is never looked at again. */
static bool release(struct entry *e, size_t *budget) {
    struct array *a = array_of(e);
    while (a->length) {
        struct array_run run = array_run_from(a, a->length - 1, 0, true);
        if (run.page == NULL) break;
        for (; run.at != run.stop; run.at--) {
            uint64_t word = run.page->words[run.at];
            if (*budget == 0) {
                a->length = run.base + page_offset_at(run.page, (unsigned)run.at) + 1;
                return false;
            }
            if (!word_is_allocated(word)) continue;
            budget_spend(budget, 1 + word_bytes(word) / VALUE_EFFORT_BYTES);
            word_free(word);
        }
        budget_spend(budget, 1 + page_bytes(run.page) / BUDGET_COPY_BYTES);
        slab_free((void *)run.page, page_bytes(run.page));
        a->length = run.base;
    }
    a->length = 0;
    if (!id_tree_deinit_step(&a->pages, budget)) return false;
    slab_free(a, sizeof(*a));
    return true;
}

/* The cursor's `index` is a page number, and its `bucket` an offset in that page. */
static bool compact_pages(struct array *a, struct value_cursor *cursor, size_t *budget) {
    for (; *budget; cursor->index++, cursor->bucket = 0) {
        uint64_t number = cursor->index;
        struct array_page *p = array_seek_page(a, &number, false);
        if (p == NULL) return true;
        unsigned at = number == cursor->index ? page_rank(p, cursor->bucket % PAGE_SPAN) : 0;
        for (cursor->index = number; at < page_positions(p); at++) {
            uint64_t word = p->words[at];
            if (!word_is_allocated(word)) continue;
            cursor->bucket = page_offset_at(p, at);
            if (*budget == 0) return false;
            budget_spend(budget, 1 + word_bytes(word) / BUDGET_COPY_BYTES);
            p->words[at] = (uintptr_t)slab_move(word_pointer(word), word_bytes(word));
        }
        budget_spend(budget, 1 + page_bytes(p) / BUDGET_COPY_BYTES);
        link_page(a, number, slab_move(p, page_bytes(p)));
    }
    return false;
}

/* A walk points to the struct, which therefore stays in place meanwhile. */
static bool compact(struct entry *e, struct value_cursor *cursor, size_t *budget) {
    struct array *a = array_of(e);
    if (cursor->stage == 0 && !compact_pages(a, cursor, budget)) return false;
    cursor->stage = 1;
    if (!id_tree_compact(&a->pages, &cursor->id, budget, NULL, NULL)) return false;
    if (a->walk == NULL) entry_set_pointer(e, slab_move(a, sizeof(*a)));
    return true;
}

static size_t memory(const struct entry *e, size_t samples) {
    const struct array *a = array_of(e);
    return slab_good_size(sizeof(*a)) + a->bytes + a->pages.bytes;
}

static struct entry *copy(const struct entry *e, struct slice key, int64_t deadline_ms) {
    struct entry *twin = array_create(key, deadline_ms);
    struct array *a = array_of(twin);
    for (struct array_scan s = array_scan(array_of(e), 0, ARRAY_INDEX_MAX); array_scan_next(&s);)
        array_set(a, array_scan_index(&s), word_copy(s.word));
    a->next_insert = array_of(e)->next_insert;
    return twin;
}

const struct value_ops array_ops = {
    .encoding_name = encoding_name,
    .effort = effort,
    .release = release,
    .compact = compact,
    .memory = memory,
    .copy = copy,
};
