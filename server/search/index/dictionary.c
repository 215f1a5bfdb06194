/* All dictionaries of an index share one range of term numbers, so that a document can list its terms in a
 * byte or two each. A look-up reads a term only where its first eight bytes do not decide. */
#include "server/search/index/dictionary.h"
#include "common/base/unicode.h"
#include "server/search/index/splice.h"

void search_dictionaries_init(struct search_dictionaries *d, uint32_t field_count) {
    *d = (struct search_dictionaries){.order_count = (uint32_t)((int)field_count - SEARCH_DICTIONARY_MIN)};
    segvec_init(&d->terms, 3);
    d->orders = mem_zalloc(d->order_count * sizeof(*d->orders));
}

static struct search_term **slot_of(const struct search_dictionaries *d, size_t number) {
    return segvec_at(&d->terms, number);
}

static size_t term_size(size_t len) {
    return offsetof(struct search_term, text) + len;
}
static_assert(offsetof(struct search_term, text) > 16 && sizeof(struct search_term) <= 32,
              "the size class of an empty term holds the struct");

static size_t size_of(const struct search_term *term) {
    return term_size(term->len) + (term->has_spelling ? 1 + search_term_spelling(term).len : 0);
}

bool search_dictionaries_deinit_step(struct search_dictionaries *d) {
    if (d->terms.count) {
        struct search_term *term = *slot_of(d, d->terms.count - 1);
        if ((uintptr_t)term & 1) term = NULL;
        if (term && term->postings.count) {
            search_postings_drop_block(&term->postings);
        } else {
            if (term) splice_free(term, size_of(term));
            segvec_pop(&d->terms);
        }
        return false;
    }
    for (; d->order_count; d->order_count--)
        if (search_pairs_drop_leaf(&d->orders[d->order_count - 1])) return false;
    segvec_deinit(&d->terms);
    mem_free(d->orders);
    return true;
}

struct sought {
    const struct search_dictionaries *dictionaries;
    struct slice text;
};

static bool term_is_below(const void *arg, uint32_t number) {
    const struct sought *sought = arg;
    return slice_cmp(search_term_text(search_dictionary_term(sought->dictionaries, number)), sought->text) <
           0;
}

struct search_pairs_at search_dictionary_seek(const struct search_dictionaries *d, int dictionary,
                                              struct slice text) {
    return search_pairs_seek_by(search_dictionary_order(d, dictionary), search_pairs_text_key(text),
                                term_is_below, &(struct sought){d, text});
}

static uint32_t take_number(struct search_dictionaries *d) {
    d->term_count++;
    if (d->first_free == 0) {
        segvec_push(&d->terms);
        return (uint32_t)d->terms.count - 1;
    }
    uint32_t number = d->first_free - 1;
    d->first_free = (uint32_t)((uintptr_t)*slot_of(d, number) / 2);
    return number;
}

uint32_t search_dictionary_intern(struct search_dictionaries *d, int dictionary, struct slice text) {
    struct search_pairs *order = search_dictionary_order(d, dictionary);
    struct search_pairs_at at = search_dictionary_seek(d, dictionary, text);
    const struct search_pair *pair = search_pairs_get(order, at);
    if (pair && slice_eq_short(search_term_text(search_dictionary_term(d, pair->id)), text)) return pair->id;

    struct search_term *term = splice_create(term_size(text.len));
    must(text.len <= INT32_MAX);
    term->len = text.len & INT32_MAX;
    term->dictionary = (int16_t)dictionary;
    if (text.len) memcpy(term->text, text.ptr, text.len);
    uint32_t number = take_number(d);
    *slot_of(d, number) = term;
    search_pairs_insert_at(order, at, search_pairs_text_key(text), number);
    return number;
}

static bool is_lengthened(const struct search_term *term) {
    return term->has_spelling &&
           unicode_length(search_term_text(term)) > unicode_length(search_term_spelling(term));
}

void search_dictionary_spell(struct search_dictionaries *d, uint32_t number, struct slice spelling) {
    struct search_term *old = search_dictionary_term(d, number);
    if (old->has_spelling || spelling.len > UINT8_MAX || slice_eq(spelling, search_term_text(old))) return;
    struct search_term *term = splice_create(size_of(old) + 1 + spelling.len);
    memcpy(term, old, size_of(old));
    splice_free(old, size_of(old));
    term->has_spelling = true;
    term->text[term->len] = (char)spelling.len;
    memcpy(term->text + term->len + 1, spelling.ptr, spelling.len);
    *slot_of(d, number) = term;
    d->lengthened_count += is_lengthened(term);
    if (term->dictionary >= 0) search_dictionary_intern(d, term->dictionary, spelling);
}

void search_dictionary_remove(struct search_dictionaries *d, uint32_t number) {
    struct search_term *term = search_dictionary_term(d, number);
    must(term->postings.count == 0 && term->visible_count == 0);
    d->lengthened_count -= is_lengthened(term);
    if (term->has_spelling && term->dictionary >= 0)
        search_dictionary_remove(d,
                                 search_dictionary_intern(d, term->dictionary, search_term_spelling(term)));
    search_pairs_remove_at(search_dictionary_order(d, term->dictionary),
                           search_dictionary_seek(d, term->dictionary, search_term_text(term)));
    splice_free(term, size_of(term));
    *slot_of(d, number) = (struct search_term *)((uintptr_t)d->first_free * 2 + 1);
    d->first_free = number + 1;
    if (--d->term_count) return;
    segvec_deinit(&d->terms);
    segvec_init(&d->terms, 3);
    d->first_free = 0;
}

bool search_terms_compact(struct search_dictionaries *d, size_t *cursor, size_t *block, size_t *budget) {
    if (*cursor == 0) segvec_compact(&d->terms);
    for (; *cursor < d->terms.count && *budget; ++*cursor, *block = 0) {
        struct search_term **term = slot_of(d, *cursor);
        if ((uintptr_t)*term & 1) {
            budget_spend(budget, 1);
            continue;
        }
        *term = splice_move(*term, size_of(*term), budget);
        if (!search_postings_compact(&(*term)->postings, block, budget)) return false;
    }
    return *cursor >= d->terms.count;
}
