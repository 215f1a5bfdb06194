/*      running ──► running | its synonyms | its sound | the words with the stem "run" | run
 *      run*    ──► run | runner | running          as the dictionary has them now */
#include "server/search/query/expand.h"
#include "server/search/catalog/catalog.h"
#include "server/search/text/language.h"
#include "server/search/text/phonetic.h"
#include "server/search/text/tokenizer.h"

struct expander {
    struct search_query *query;
    struct search_node *parent;
    search_field_mask stemmed_fields, phonetic_fields;
    size_t synonyms; /* that were read, with repetitions */
};

static struct search_node *add_term(struct expander *e, int dictionary, struct slice text) {
    struct search_node *term = search_node_create(e->query, SEARCH_NODE_TERM, e->parent->fields);
    term->field = e->parent->field;
    term->dictionary = dictionary;
    term->text = search_arena_copy(&e->query->arena, text);
    term->is_expanded = true;
    search_node_add(e->query, e->parent, term);
    return term;
}

static void add_synonym(void *arg, struct slice word) {
    struct expander *e = arg;
    if (!search_query_has_failed(e->query))
        add_term(e, search_is_compound(word) ? SEARCH_COMPOUNDS : SEARCH_WORDS, word);
}

static void add_sound(struct expander *e, const struct search_node *word) {
    if (!(word->fields & e->phonetic_fields)) {
        if (word->is_phonetic) search_refuse(e->query->error, "field does not support phonetics");
    } else if (word->is_phonetic || !word->sets_phonetic) {
        char code[SEARCH_SOUND_BYTES];
        struct slice sound = search_sound(word->text, code);
        if (sound.len) add_term(e, SEARCH_SOUNDS, sound);
    }
}

static bool uses(const struct search_query *query, enum search_expander expander) {
    return query->request->expander == SEARCH_EXPAND_ALL || query->request->expander == expander;
}

static struct search_node *expand_word(struct expander *e, struct search_node *word) {
    struct search_query *query = e->query;
    e->parent = search_node_create(query, SEARCH_NODE_OR, word->fields);
    search_node_add(query, e->parent, word);
    if (uses(query, SEARCH_EXPAND_SYNONYMS))
        e->synonyms += search_catalog_synonyms(query->definition, word->text, add_synonym, e);
    if (e->synonyms > SEARCH_QUERY_NODES_MAX)
        search_refuse(query->error, "The query exceeds the limit of %d synonyms", SEARCH_QUERY_NODES_MAX);
    if (uses(query, SEARCH_EXPAND_SOUNDS)) add_sound(e, word);
    search_field_mask fields = word->fields & e->stemmed_fields;
    if (fields && uses(query, SEARCH_EXPAND_STEMS)) {
        if (word->fields == SEARCH_ALL_FIELDS) fields = SEARCH_ALL_FIELDS;
        struct slice stem =
            search_stem(search_indexer_stemmers(query->index->indexer), query->language, word->text);
        add_term(e, SEARCH_STEMS, stem)->fields = fields;
        if (!slice_eq(stem, word->text)) add_term(e, SEARCH_WORDS, stem)->fields = fields;
    }
    return e->parent->child_count > 1 ? e->parent : word;
}

static bool is_too_short(const struct search_query *query, const struct search_node *node) {
    return node->group.pattern != SEARCH_PATTERN_WILDCARD && node->group.pattern != SEARCH_PATTERN_FUZZY &&
           !node->may_be_short && (int64_t)node->text.len < query->options->prefix_length_min;
}

static struct search_node *expand(struct expander *e, struct search_node *node) {
    struct search_query *query = e->query;
    if (search_query_has_failed(query)) return node;
    if (search_node_is_word(node) && node->text.len && !node->is_verbatim && !query->request->verbatim)
        return expand_word(e, node);
    if (node->kind == SEARCH_NODE_PATTERN && !is_too_short(query, node))
        *SEARCH_APPEND(&query->arena, query->patterns.items, query->patterns.count) = node;
    for (uint32_t i = 0; i < node->child_count; i++) {
        struct search_node *child = node->children[i];
        if (!child->sets_phonetic) child->is_phonetic = node->is_phonetic;
        child->sets_phonetic |= node->sets_phonetic;
        node->children[i] = expand(e, child);
    }
    return node;
}

void search_query_expand_words(struct search_query *query) {
    struct expander e = {.query = query};
    const struct search_schema *schema = query->index->schema;
    for (const struct search_field *f = schema->fields; f < schema->fields + schema->field_count; f++) {
        if (f->is_phonetic) e.phonetic_fields |= (search_field_mask)1 << f->text_number;
        if (f->type == SEARCH_FIELD_TEXT && !f->no_stem)
            e.stemmed_fields |= (search_field_mask)1 << f->text_number;
    }
    query->root = expand(&e, query->root);
}

static bool add_expansion(void *arg, const struct search_term *found) {
    struct expander *e = arg;
    struct search_query *query = e->query;
    if (e->parent->child_count >= query->options->expansions_max)
        return search_refuse(query->error,
                             "Max prefix expansions limit was reached: `%.*s` stands for more than %u terms "
                             "(search-max-prefix-expansions)",
                             SEARCH_QUOTED(e->parent->text), e->parent->child_count);
    if (query->arena.bytes + found->len > (uint64_t)query->options->query_bytes_max)
        return search_refuse(query->error, "The terms of `%.*s` exceed the memory limit of a query",
                             SEARCH_QUOTED(e->parent->text));
    struct search_node *term = add_term(e, found->dictionary, search_term_text(found));
    term->id = e->parent->id;
    term->term.found = found;
    term->term.version = query->index->version;
    return !search_query_has_failed(query);
}

bool search_query_expand_patterns(struct search_query *query, struct budget *budget) {
    while (query->patterns.count && !search_query_has_failed(query)) {
        struct search_node *node = query->patterns.items[query->patterns.count - 1];
        query->expansion.dictionary = node->dictionary;
        query->expansion.kind = node->group.pattern;
        query->expansion.pattern = node->text;
        query->expansion.spelling = node->spelling;
        query->expansion.distance = node->group.distance;
        struct expander e = {.query = query, .parent = node};
        if (!search_terms_expand(query->index, &query->expansion, budget, add_expansion, &e)) return false;
        if (query->expansion.has_given_up)
            search_refuse(query->error, "The pattern `%.*s` exceeds the limit of comparisons with one word",
                          SEARCH_QUOTED(node->text));
        if (--query->patterns.count && !budget_allows(budget)) return false;
    }
    return true;
}
