/*      values ──► occurrences (term, position, field) ──► sorted by term ──► a posting for each term
 *
 * A document lists the numbers of its terms, so that it can be removed or hidden when its key is gone. It has
 * one list for each part: words, tags, and the tags of long fields. Each has a keyed hash of the values that
 * it was made from, so a write that leaves those alone costs only that hash.
 *
 * A part becomes editable when a long field of it is first spliced, or at once if that field is very long. A
 * splice then analyses only the removed and the added values. That takes more memory: see term_list.h and
 * spans.h. */
#include "server/search/index/term_store.h"
#include "common/base/mem.h"
#include "common/base/unicode.h"
#include "server/search/index/spans.h"
#include "server/search/index/term_list.h"
#include "server/search/text/phonetic.h"
#include "server/search/text/tokenizer.h"
#include <sys/param.h>

#define VERY_LONG_VALUES   1000
#define HASH_MASK          (UINT64_MAX >> 1)
#define STEM_WEIGHT        0.2
#define INSERTION_SORT_MAX 24

static const char default_stop_words[] = "a an and are as at be but by for if in into is it no not of on or "
                                         "such that the their then there these they this to was will with";

enum part { PART_WORDS, PART_TAGS, PART_LONG_TAGS, PART_NONE };
static_assert(PART_NONE == SEARCH_TERM_PARTS, "each part has a column");

struct occurrence {
    uint32_t term, position, field;
};

/* One part of one document, while it is analysed. */
struct analysis {
    struct search_term_store *store;
    uint32_t document;
    enum part part;
    int language;
    uint32_t position;
    struct buf occurrences, scratch;
};

void search_term_store_init(struct search_term_store *s, const struct search_schema *schema,
                            struct search_documents *documents, struct search_stemmers *stemmers) {
    *s = (struct search_term_store){.schema = schema, .documents = documents, .stemmers = stemmers};
    search_dictionaries_init(&s->dictionaries, schema->field_count);
    map_init(&s->stop_words, hash_slice(documents->secret, schema->name));
    struct slice rest = SLICE(default_stop_words), word;
    while (!schema->has_stop_words && search_next_tag(&rest, ' ', &word))
        map_put(&s->stop_words, word, s);
    struct buf folded = {0};
    for (uint32_t i = 0; i < schema->stop_word_count; i++) {
        buf_clear(&folded);
        search_word_fold(&folded, schema->stop_words[i]);
        map_put(&s->stop_words, buf_slice(&folded), s);
    }
    buf_deinit(&folded);
}

bool search_term_store_deinit_step(struct search_term_store *s) {
    if (!search_dictionaries_deinit_step(&s->dictionaries)) return false;
    map_deinit(&s->stop_words);
    return true;
}

/* --- the cells of a document --- */

enum { COLUMN_OUTLINE = SEARCH_TERM_PARTS, COLUMN_SPANS }; /* behind the list of each part */

static void *cell_of(const struct search_term_store *s, uint32_t document, uint32_t column) {
    return search_document_cell(s->documents, document, s->schema->field_count + column).pointer;
}

static void *grow_cell(const struct search_term_store *s, uint32_t document, uint32_t column, size_t size) {
    return search_document_grow_cell(s->documents, document, s->schema->field_count + column, size);
}

static void clear_cell(const struct search_term_store *s, uint32_t document, uint32_t column) {
    search_document_set_cell(s->documents, document, s->schema->field_count + column, (union search_cell){0});
}

struct search_outline *search_term_store_outline(const struct search_term_store *s, uint32_t document) {
    return cell_of(s, document, COLUMN_OUTLINE);
}

struct search_spans *search_term_store_spans(const struct search_term_store *s, uint32_t document) {
    return cell_of(s, document, COLUMN_SPANS);
}

/* --- from values to occurrences --- */

static enum part part_of(const struct search_field *field, bool is_long) {
    if (field->no_index) return PART_NONE;
    if (field->type == SEARCH_FIELD_TAG) return is_long ? PART_LONG_TAGS : PART_TAGS;
    return field->type == SEARCH_FIELD_TEXT ? PART_WORDS : PART_NONE;
}

static bool is_in_part(const struct search_extractor *values, const struct search_field *field,
                       enum part part) {
    return part_of(field, values->fields[field->number].is_long) == part;
}

static bool counts_as_missing(const struct search_extractor *values, const struct search_field *field,
                              enum part part) {
    return part == PART_TAGS && field->index_missing && !values->fields[field->number].is_present;
}

/* `place` keeps texts in order. In an editable part it is the stored position, which no splice changes. */
static uint64_t value_hash(const struct search_term_store *s, uint32_t field, uint64_t place,
                           struct search_value value) {
    uint64_t item[] = {place << 32 | field, hash_slice(s->documents->secret, search_value_slice(value))};
    return hash_bytes(s->documents->secret, item, sizeof(item));
}

static uint64_t source_hash(const struct search_term_store *s, uint32_t document,
                            const struct search_extractor *values, enum part part) {
    const struct search_spans *spans = part == PART_WORDS ? cell_of(s, document, COLUMN_SPANS) : NULL;
    uint64_t sum = part == PART_WORDS ? (uint64_t)values->language : 0;
    for (uint32_t i = 0, at = 0; i < values->schema->field_count; i++) {
        const struct search_field *field = &values->schema->fields[i];
        const struct search_field_values *own = &values->fields[i];
        if (counts_as_missing(values, field, part)) sum += hash_bytes(s->documents->secret, &i, sizeof(i));
        if (!is_in_part(values, field, part)) continue;
        for (uint32_t k = 0; k < own->count; k++, at += part == PART_WORDS)
            sum += value_hash(s, i, spans && at < spans->count ? spans->items[at].stored : at, own->items[k]);
    }
    return sum & HASH_MASK;
}

/* Returns the number of the term. */
static uint32_t note(struct analysis *a, const struct search_field *field, int dictionary,
                     struct slice text) {
    struct occurrence occurrence = {search_dictionary_intern(&a->store->dictionaries, dictionary, text),
                                    a->position, field->number};
    buf_append(&a->occurrences, &occurrence, sizeof(occurrence));
    return occurrence.term;
}

static bool may_have_spelling(struct slice raw, struct slice folded) {
    for (size_t i = 0; raw.ptr != folded.ptr && i < raw.len; i++)
        if (raw.ptr[i] & 0x80) return !slice_eq(raw, folded);
    return false;
}

static void note_word(struct analysis *a, const struct search_field *field, const struct search_word *word) {
    a->position++;
    uint32_t term = note(a, field, SEARCH_WORDS, word->folded);
    if (!field->no_stem && word->folded.len >= SEARCH_STEM_BYTES_MIN) {
        struct slice stem = search_stem(a->store->stemmers, a->language, word->folded);
        if (!slice_eq_short(stem, word->folded)) note(a, field, SEARCH_STEMS, stem);
    }
    if (field->is_phonetic && word->folded.len >= SEARCH_PHONETIC_BYTES_MIN) {
        char code[SEARCH_SOUND_BYTES];
        struct slice sound = search_sound(word->folded, code);
        if (sound.len) note(a, field, SEARCH_SOUNDS, sound);
    }
    if (may_have_spelling(word->raw, word->folded) && a->language != SEARCH_LANGUAGE_CHINESE)
        search_dictionary_spell(&a->store->dictionaries, term, search_word_spelling(word->raw, &a->scratch));
}

/* It shares the position of its last word. */
static void note_compound(struct analysis *a, const struct search_field *field,
                          const struct search_word *compound) {
    uint32_t before = a->position;
    struct search_word word;
    for (struct slice rest = compound->raw; search_next_word(&rest, &a->scratch, &word);)
        if (!map_get(&a->store->stop_words, word.folded)) note_word(a, field, &word);
    struct slice again = compound->raw; /* the words have overwritten its folded text */
    if (a->position != before && search_next_word_or_compound(&again, &a->scratch, &word))
        note(a, field, SEARCH_COMPOUNDS, word.folded);
}

static void note_words(struct analysis *a, const struct search_field *field, struct slice text) {
    if (text.len == 0) {
        a->position++;
        if (field->index_empty) note(a, field, SEARCH_WORDS, text);
    }
    struct search_word word;
    while (a->language == SEARCH_LANGUAGE_CHINESE ? search_next_chinese_word(&text, &a->scratch, &word)
                                                  : search_next_word_or_compound(&text, &a->scratch, &word))
        if (!map_get(&a->store->stop_words, word.folded))
            (word.is_compound ? note_compound : note_word)(a, field, &word);
}

static void note_tag(struct analysis *a, const struct search_field *field, struct slice raw) {
    if (raw.len == 0 && !field->index_empty) return;
    struct slice tag = raw;
    if (!field->case_sensitive) {
        buf_clear(&a->scratch);
        unicode_append_folded(&a->scratch, tag);
        tag = buf_slice(&a->scratch);
    }
    if (field->separator) tag.len = MIN(tag.len, SEARCH_TAG_BYTES_MAX);
    uint32_t term = note(a, field, (int)field->number, tag);
    if (!may_have_spelling(raw, tag)) return;
    buf_clear(&a->scratch);
    unicode_append_lower(&a->scratch, raw);
    search_dictionary_spell(&a->store->dictionaries, term, buf_slice(&a->scratch));
}

static void note_value(struct analysis *a, const struct search_field *field, struct search_value value) {
    struct slice text = search_value_slice(value), tag;
    if (field->type == SEARCH_FIELD_TEXT) {
        note_words(a, field, text);
    } else if (field->separator == 0) {
        note_tag(a, field, text);
    } else {
        while (search_next_tag(&text, field->separator, &tag))
            note_tag(a, field, tag);
    }
}

/* --- from occurrences to postings --- */

/* Both sorts are stable, so the positions of a term stay in order. */
static void insertion_sort(struct occurrence *all, size_t count) {
    for (size_t i = 1; i < count; i++) {
        struct occurrence moved = all[i];
        size_t at = i;
        for (; at && all[at - 1].term > moved.term; at--)
            all[at] = all[at - 1];
        all[at] = moved;
    }
}

static void radix_sort(struct occurrence *all, size_t count, size_t term_end) {
    struct occurrence *copy = mem_alloc(count * sizeof(*all));
    for (unsigned shift = 0; term_end >> shift; shift += 8) {
        uint32_t starts[257] = {0};
        memcpy(copy, all, count * sizeof(*all));
        for (size_t i = 0; i < count; i++)
            starts[(copy[i].term >> shift & 0xff) + 1]++;
        for (size_t i = 1; i < 256; i++)
            starts[i] += starts[i - 1];
        for (size_t i = 0; i < count; i++)
            all[starts[copy[i].term >> shift & 0xff]++] = copy[i];
    }
    mem_free(copy);
}

static uint32_t add_saturating(uint32_t a, uint32_t b) {
    return a > UINT32_MAX - b ? UINT32_MAX : a + b;
}

/* As in RediSearch, an occurrence counts as the whole part of its weight, and at least as one. */
static uint32_t frequency_of(const struct search_field *field, const struct search_term *term) {
    double weight = term->dictionary == SEARCH_STEMS ? field->weight * STEM_WEIGHT : field->weight;
    return weight >= UINT32_MAX ? UINT32_MAX : weight >= 1 ? (uint32_t)weight : 1;
}

/* The occurrences of one term. */
struct run {
    const struct occurrence *items;
    size_t count;
    bool is_removed;
};

/* Writes the positions of `old` with or without those of the run, which have no others between them. Returns
 * whether a position beside them belongs to the same field. */
static bool splice_positions(struct buf *out, struct slice old, struct run run, uint32_t field_range) {
    uint32_t first = run.items->position, written = 0, next = 0;
    struct slice rest = old;
    for (struct slice ahead = old; search_positions_next(&ahead, &next) && next < first; rest = ahead)
        written = next;
    if (written) buf_append(out, old.ptr, old.len - rest.len);
    bool keeps_field = written && written / field_range == first / field_range;
    next = written;
    for (size_t i = 0; i < run.count; i++) {
        if (run.is_removed) {
            search_positions_next(&rest, &next);
            must(next == run.items[i].position);
        } else {
            search_positions_append(out, run.items[i].position - written);
            written = run.items[i].position;
        }
    }
    if (!search_positions_next(&rest, &next)) return keeps_field;
    search_positions_append(out, next - written);
    buf_append_slice(out, rest);
    return keeps_field || next / field_range == first / field_range;
}

static uint32_t field_range_of(const struct search_schema *schema) {
    return UINT32_MAX / schema->text_field_count;
}

static void remove_posting(struct search_term_store *s, uint32_t document, uint32_t number) {
    struct search_term *term = search_dictionary_term(&s->dictionaries, number);
    s->blocks -= term->postings.block_count;
    struct search_positions_size removed = search_postings_remove(&term->postings, document);
    s->blocks += term->postings.block_count;
    s->records--;
    s->positions -= removed.count;
    s->position_bytes -= removed.bytes;
    term->visible_count -= search_document_is_visible(s->documents, document);
    if (term->postings.count == 0) search_dictionary_remove(&s->dictionaries, number);
}

static void put_word_posting(struct analysis *a, struct search_term *term, struct run run, bool is_new,
                             uint32_t frequency) {
    struct search_term_store *s = a->store;
    struct search_posting posting = {0};
    if (!is_new) {
        struct search_reader old;
        search_reader_open(&old, &term->postings, a->document);
        must(old.document == a->document);
        search_reader_posting(&old, &posting);
    }
    search_field_mask fields = 0;
    bool has_positions = !s->schema->no_offsets, keeps_field = true;
    buf_clear(&a->scratch);
    for (size_t i = 0; i < run.count; i++) {
        fields |= (search_field_mask)1 << s->schema->fields[run.items[i].field].text_number;
        if (has_positions && is_new)
            search_positions_append(&a->scratch, run.items[i].position - (i ? run.items[i - 1].position : 0));
    }
    if (has_positions && !is_new)
        keeps_field = splice_positions(&a->scratch, posting.positions, run, field_range_of(s->schema));
    if (has_positions) s->positions += run.is_removed ? -run.count : run.count;
    s->position_bytes += a->scratch.len - posting.positions.len;
    posting.positions = buf_slice(&a->scratch);
    posting.fields = run.is_removed && !keeps_field ? posting.fields & ~fields : posting.fields | fields;
    posting.frequency = s->schema->no_frequencies ? 1 : frequency;
    if (!is_new) search_postings_remove(&term->postings, a->document);
    search_postings_add(&term->postings, a->document, &posting);
}

/* Takes the term's frequency in the document, and returns the new one. */
static uint32_t apply_run(struct analysis *a, struct run run, uint32_t before) {
    struct search_term_store *s = a->store;
    struct search_term *term = search_dictionary_term(&s->dictionaries, run.items->term);
    struct search_document *document = search_document(s->documents, a->document);
    uint32_t change = a->part == PART_WORDS ? 0 : (uint32_t)run.count;
    for (size_t i = 0; a->part == PART_WORDS && i < run.count; i++)
        change = add_saturating(change, frequency_of(&s->schema->fields[run.items[i].field], term));
    must(!run.is_removed || change <= before);
    uint32_t after = run.is_removed ? before - change : add_saturating(before, change);
    if (term->dictionary == SEARCH_WORDS)
        search_document_set_length(s->documents, a->document,
                                   run.is_removed ? document->length - change
                                                  : add_saturating(document->length, change));
    if (after == 0) {
        remove_posting(s, a->document, run.items->term);
        return 0;
    }

    s->blocks -= term->postings.block_count;
    if (a->part == PART_WORDS) {
        document->record->max_frequency = MAX(document->record->max_frequency, after);
        put_word_posting(a, term, run, before == 0, after);
    } else if (before == 0) {
        search_postings_add(&term->postings, a->document, NULL);
    }
    s->blocks += term->postings.block_count;
    s->records += before == 0;
    term->visible_count += before == 0 && search_document_is_visible(s->documents, a->document);
    return after;
}

/* Begins with a run without items, and sorts the occurrences then. It forgets them at the end. */
static bool next_run(struct analysis *a, struct run *run) {
    struct occurrence *all = (void *)a->occurrences.ptr;
    size_t count = a->occurrences.len / sizeof(*all),
           start = run->items ? (size_t)(run->items - all) + run->count : 0;
    if (start == count) {
        buf_clear(&a->occurrences);
        return false;
    }
    if (start == 0 && count <= INSERTION_SORT_MAX)
        insertion_sort(all, count);
    else if (start == 0)
        radix_sort(all, count, a->store->dictionaries.terms.count);
    run->items = all + start;
    for (run->count = 1; start + run->count < count && run->items[run->count].term == run->items->term;)
        run->count++;
    return true;
}

/* --- plain parts --- */

static void add_plain_part(struct analysis *a, const struct search_extractor *values, uint64_t hash) {
    for (uint32_t i = 0; i < values->schema->field_count; i++) {
        const struct search_field *field = &values->schema->fields[i];
        if (counts_as_missing(values, field, a->part)) note(a, field, SEARCH_MISSING_FIELDS, field->name);
        if (!is_in_part(values, field, a->part)) continue;
        must(values->fields[i].effect == JSON_EFFECT_ANY);
        for (uint32_t k = 0; k < values->fields[i].count; k++) {
            if (k) a->position += SEARCH_VALUE_GAP - 1;
            note_value(a, field, values->fields[i].items[k]);
        }
    }
    struct buf numbers = {0};
    uint32_t last = 0;
    for (struct run run = {0}; next_run(a, &run); last = run.items->term) {
        apply_run(a, run, 0);
        search_positions_append(&numbers, run.items->term - last);
    }
    if (numbers.len == 0) return;
    struct search_term_list *list = grow_cell(a->store, a->document, a->part, sizeof(*list) + numbers.len);
    list->count = (uint32_t)numbers.len;
    list->source_hash = hash & HASH_MASK;
    memcpy(list + 1, numbers.ptr, numbers.len);
    buf_deinit(&numbers);
}

static void remove_part(struct search_term_store *s, uint32_t document, enum part part) {
    const struct search_term_list *list = cell_of(s, document, part);
    for (uint32_t cursor = 0, term = 0; search_term_list_next(list, &cursor, &term);)
        remove_posting(s, document, term);
    clear_cell(s, document, part);
    if (part != PART_WORDS) return;
    clear_cell(s, document, COLUMN_SPANS);
    search_document_set_length(s->documents, document, 0);
    search_document(s->documents, document)->record->max_frequency = 0;
}

/* --- editable parts --- */

static struct search_placement placement_of(const struct search_field *field,
                                            const struct search_field_values *own) {
    return (struct search_placement){field->text_number, own->splice ? own->splice->start : 0,
                                     own->splice ? own->splice->removed_count : 0, own->items,
                                     .count = own->count};
}

/* Applies the occurrences, and the hash of their values. */
static void apply_edit(struct analysis *a, bool removes, uint64_t hash) {
    struct search_term_store *s = a->store;
    struct search_term_uses *uses = cell_of(s, a->document, a->part);
    uint32_t *max = &search_document(s->documents, a->document)->record->max_frequency;
    struct buf added = {0};
    bool lowers_max = false;
    for (struct run run = {.is_removed = removes}; next_run(a, &run);) {
        struct search_term_use *use = search_term_uses_find(uses, run.items->term);
        if (use) {
            lowers_max |= removes && a->part == PART_WORDS && use->frequency == *max;
            search_term_uses_set(uses, use, apply_run(a, run, use->frequency));
        } else {
            buf_append(&added, &(struct search_term_use){run.items->term, apply_run(a, run, 0)},
                       sizeof(*use));
        }
    }
    if (lowers_max) *max = search_term_uses_max(uses, *max);
    uses->head.source_hash = ((uint64_t)uses->head.source_hash + (removes ? -hash : hash)) & HASH_MASK;
    search_term_uses_add(s->documents, a->document, s->schema->field_count + a->part, (const void *)added.ptr,
                         added.len / sizeof(struct search_term_use));
    buf_deinit(&added);
}

/* `spans` has their stored positions, and gets their lengths. It is NULL for tags. */
static void edit_values(struct analysis *a, const struct search_field *field,
                        const struct search_value *values, uint32_t count, struct search_span *spans,
                        bool removes) {
    uint64_t hash = 0;
    for (uint32_t i = 0; i < count; i++) {
        a->position = spans ? spans[i].stored : 0;
        hash += value_hash(a->store, field->number, a->position, values[i]);
        note_value(a, field, values[i]);
        if (spans) spans[i].length = a->position - spans[i].stored;
    }
    apply_edit(a, removes, hash);
}

static struct search_span *replace_spans(struct analysis *a, struct search_placement p) {
    struct search_spans *spans = cell_of(a->store, a->document, COLUMN_SPANS);
    spans->known_count = MIN(spans->known_count, p.span);
    struct search_span *added = search_document_splice_cell(
        a->store->documents, a->document, a->store->schema->field_count + COLUMN_SPANS,
        (struct search_cell_splice){sizeof(*spans), sizeof(*added), p.span, p.removed, p.count});
    for (uint32_t i = 0; i < p.count; p.stored += p.texts[i++].len + p.gap)
        added[i].stored = p.stored;
    return added;
}

static void edit_part(struct analysis *a, const struct search_extractor *values) {
    for (uint32_t i = 0; i < values->schema->field_count; i++) {
        const struct search_field *field = &values->schema->fields[i];
        const struct search_field_values *own = &values->fields[i];
        if (!is_in_part(values, field, a->part) || own->effect == JSON_EFFECT_NONE) continue;
        struct search_spans *spans =
            a->part == PART_WORDS ? cell_of(a->store, a->document, COLUMN_SPANS) : NULL;
        struct search_placement p = placement_of(field, own);
        bool fits = spans == NULL || search_spans_place(spans, &p);
        must(fits);
        if (own->splice)
            edit_values(a, field, own->splice->removed, p.removed, spans ? spans->items + p.span : NULL,
                        true);
        edit_values(a, field, own->items, own->count, spans ? replace_spans(a, p) : NULL, false);
    }
}

static bool should_be_editable(const struct search_extractor *values, enum part part) {
    const struct search_schema *schema = values->schema;
    bool is_wanted = false;
    for (uint32_t i = 0; schema->on_json && i < schema->field_count; i++) {
        const struct search_field_values *own = &values->fields[i];
        is_wanted |= own->is_long && (own->is_edited || own->count >= VERY_LONG_VALUES) &&
                     is_in_part(values, &schema->fields[i], part);
    }
    for (uint32_t i = 0; is_wanted && part == PART_WORDS && i < schema->field_count; i++) {
        struct search_placement p = placement_of(&schema->fields[i], &values->fields[i]);
        if (is_in_part(values, &schema->fields[i], part))
            is_wanted = search_spans_place(&(struct search_spans){.field_range = field_range_of(schema)}, &p);
    }
    return is_wanted;
}

static void add_editable_part(struct analysis *a, const struct search_extractor *values) {
    struct search_term_uses *uses = grow_cell(a->store, a->document, a->part, sizeof(*uses));
    uses->head.is_editable = true;
    if (a->part == PART_WORDS) {
        struct search_spans *spans = grow_cell(a->store, a->document, COLUMN_SPANS, sizeof(*spans));
        spans->field_range = field_range_of(values->schema);
        uses->head.source_hash = (uint32_t)values->language;
    }
    edit_part(a, values);
}

/* Nothing can be subtracted from a sum that has saturated, and no frequency exceeds the document's length.
 * Without positions, the other fields of a removed word are unknown. */
static bool can_splice(const struct search_term_store *s, uint32_t document, const struct search_field *field,
                       const struct search_field_values *own) {
    enum part part = part_of(field, true);
    const struct search_term_list *list = cell_of(s, document, part);
    if (list == NULL || !list->is_editable) return false;
    if (part != PART_WORDS) return true;
    struct search_placement p = placement_of(field, own);
    if (p.removed && s->schema->no_offsets && s->schema->text_field_count > 1) return false;
    double added = 0;
    for (uint32_t i = 0; i < own->count; i++)
        added += MAX(field->weight, 1) * (own->items[i].len + 1.0);
    return search_document(s->documents, document)->length + added * s->schema->text_field_count <
               UINT32_MAX &&
           search_spans_place(cell_of(s, document, COLUMN_SPANS), &p);
}

/* --- outlines --- */

/* Creates or frees the outline, as the values need. */
static struct search_outline *fit_outline(struct search_term_store *s, uint32_t document,
                                          const struct search_extractor *values) {
    struct search_outline *outline = search_term_store_outline(s, document);
    uint32_t count = s->schema->field_count;
    bool is_needed = false;
    for (uint32_t i = 0; values && i < count; i++)
        is_needed |= values->fields[i].is_long;
    if (is_needed == (outline != NULL)) return outline;
    if (is_needed)
        return grow_cell(s, document, COLUMN_OUTLINE, sizeof(*outline) + count * sizeof(outline->fields[0]));
    clear_cell(s, document, COLUMN_OUTLINE);
    return NULL;
}

static void update_outline(struct search_outline *outline, const struct search_extractor *values) {
    outline->language = values->language;
    for (uint32_t i = 0; i < values->schema->field_count; i++) {
        const struct search_field_values *own = &values->fields[i];
        outline->fields[i].count =
            own->count + (own->effect == JSON_EFFECT_ANY ? 0 : outline->fields[i].count);
        if (own->splice) outline->fields[i].count -= own->splice->removed_count;
        outline->fields[i].is_present = own->is_present;
        outline->fields[i].is_long = own->is_long;
    }
}

bool search_term_store_complete(const struct search_term_store *s, uint32_t document,
                                struct search_extractor *values) {
    const struct search_outline *outline = search_term_store_outline(s, document);
    const struct search_schema *schema = values->schema;
    bool is_renewed[PART_NONE + 1] = {[PART_WORDS] = values->language != outline->language};
    for (uint32_t i = 0; i < schema->field_count; i++) {
        const struct search_field *field = &schema->fields[i];
        const struct search_field_outline *before = &outline->fields[i];
        const struct search_field_values *own = &values->fields[i];
        enum part part = part_of(field, own->is_long);
        if (own->effect == JSON_EFFECT_ANY)
            is_renewed[part] = is_renewed[part_of(field, before->is_long)] = true;
        if (own->splice && part != PART_NONE) is_renewed[part] |= !can_splice(s, document, field, own);
        is_renewed[PART_TAGS] |= field->index_missing && own->is_present != before->is_present;
    }
    is_renewed[PART_NONE] = false;
    for (uint32_t i = 0; i < schema->field_count; i++) {
        const struct search_field *field = &schema->fields[i];
        if (is_renewed[part_of(field, values->fields[i].is_long)] && !search_extract_whole(values, field))
            return false;
    }
    return true;
}

/* --- whole documents --- */

/* The fields of a part are either all read whole, or none is. */
static enum json_effect effect_on(const struct search_extractor *values, enum part part) {
    enum json_effect effect = JSON_EFFECT_ANY;
    for (uint32_t i = 0;
         values->schema->on_json && i < values->schema->field_count && effect != JSON_EFFECT_SPLICED; i++)
        if (is_in_part(values, &values->schema->fields[i], part)) effect = values->fields[i].effect;
    return effect;
}

/* All removals come first, because a field's tags may pass from one part to another. */
void search_term_store_set(struct search_term_store *s, uint32_t document,
                           const struct search_extractor *values) {
    struct search_outline *outline = fit_outline(s, document, values);
    enum part end = s->schema->on_json ? PART_NONE : PART_LONG_TAGS;
    enum json_effect effects[SEARCH_TERM_PARTS];
    uint64_t hashes[SEARCH_TERM_PARTS] = {0};
    for (enum part part = 0; part < end; part++) {
        const struct search_term_list *list = cell_of(s, document, part);
        effects[part] = values ? effect_on(values, part) : JSON_EFFECT_ANY;
        if (effects[part] != JSON_EFFECT_ANY) continue;
        if (values) hashes[part] = source_hash(s, document, values, part);
        if (values && list && list->source_hash == hashes[part] &&
            (list->is_editable || !should_be_editable(values, part))) {
            effects[part] = JSON_EFFECT_NONE;
            continue;
        }
        bool had_spans = part == PART_WORDS && list && list->is_editable;
        remove_part(s, document, part);
        if (values && had_spans) hashes[part] = source_hash(s, document, values, part);
    }
    if (values == NULL) return;
    for (enum part part = 0; part < end; part++) {
        if (effects[part] == JSON_EFFECT_NONE) continue;
        struct analysis a = {s, document, part, .language = values->language};
        if (effects[part] == JSON_EFFECT_SPLICED)
            edit_part(&a, values);
        else if (should_be_editable(values, part))
            add_editable_part(&a, values);
        else
            add_plain_part(&a, values, hashes[part]);
        buf_deinit(&a.occurrences);
        buf_deinit(&a.scratch);
    }
    if (outline) update_outline(outline, values);
}

void search_term_store_set_visible(struct search_term_store *s, uint32_t document, bool visible) {
    if (search_document_is_visible(s->documents, document) == visible) return;
    search_document_set_visible(s->documents, document, visible);
    for (enum part part = PART_WORDS; part < PART_NONE; part++) {
        const struct search_term_list *list = cell_of(s, document, part);
        for (uint32_t cursor = 0, number = 0; search_term_list_next(list, &cursor, &number);)
            search_dictionary_term(&s->dictionaries, number)->visible_count += visible ? 1u : -1u;
    }
}
