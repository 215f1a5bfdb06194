/* A score is the weighted sum over the matching leaves, scaled by the document's own score. A pattern counts
 * as its first matching term. The formulas round to floats where RediSearch's do, so that the scores are
 * equal.
 *
 * One shard's statistics, in the terms of common/search/wire.c:
 *
 *      count    documents
 *      count    their total length
 *      string   for each term: a string of its node's id and its text's hash, and the count of its documents
 */
#include "server/search/query/scorer.h"
#include "common/search/containers.h"
#include "common/search/wire.h"
#include "server/search/query/position.h"
#include <math.h>

#define K1    1.2F
#define B     0.75F
#define OLD_B 0.5F

#define EXPLAINED_DEPTH_MAX  16
#define STATISTICS_BYTES_MAX (256 << 20)

static bool has_idf(const struct search_node *node) {
    return node->kind == SEARCH_NODE_TERM && node->dictionary != SEARCH_MISSING_FIELDS;
}

/* --- the choice of a formula --- */

struct leaf_counts {
    uint32_t scored, varying;
};

static void count_leaf(void *arg, struct search_node *node) {
    struct leaf_counts *counts = arg;
    counts->scored += node->weight > 0 &&
                      (has_idf(node) || node->kind == SEARCH_NODE_PATTERN || node->kind == SEARCH_NODE_ALL);
    counts->varying += search_node_is_word(node) || node->kind == SEARCH_NODE_PATTERN;
}

/* One tag, or *, orders documents by their length with any statistics. That saves the shards a round. */
static bool needs_statistics(const struct search_scorer *scorer, bool shows_scores) {
    if (scorer->formula != SEARCH_BM25STD)
        return scorer->formula == SEARCH_BM25 || scorer->formula == SEARCH_TFIDF;
    struct leaf_counts counts = {0};
    search_node_each_scored(scorer->query->root, count_leaf, &counts);
    return counts.scored && (shows_scores || counts.scored > 1 || counts.varying ||
                             scorer->query->index->schema->score_field.ptr);
}

bool search_scorer_init(struct search_scorer *scorer, struct search_query *query, bool shows_scores) {
    static const struct {
        const char *name;
        enum search_formula formula;
        enum search_scaling scaling;
    } scorers[] = {
        {"BM25STD", SEARCH_BM25STD, SEARCH_UNSCALED},
        {"BM25STD.NORM", SEARCH_BM25STD, SEARCH_BY_GREATEST},
        {"BM25STD.TANH", SEARCH_BM25STD, SEARCH_BY_TANH},
        {"BM25", SEARCH_BM25, SEARCH_UNSCALED},
        {"TFIDF", SEARCH_TFIDF, SEARCH_UNSCALED},
        {"TFIDF.DOCNORM", SEARCH_TFIDF, SEARCH_BY_LENGTH},
        {"DISMAX", SEARCH_DISMAX, SEARCH_UNSCALED},
        {"DOCSCORE", SEARCH_DOCSCORE, SEARCH_UNSCALED},
        {"HAMMING", SEARCH_HAMMING, SEARCH_UNSCALED},
    };
    struct slice name = query->request->scorer;
    for (size_t i = 0; i < sizeof(scorers) / sizeof(*scorers); i++) {
        if (name.ptr && !slice_is(name, scorers[i].name)) continue;
        *scorer = (struct search_scorer){query, scorers[i].formula, scorers[i].scaling, .average_length = 1};
        scorer->needs_statistics = query->request->needs_scores && needs_statistics(scorer, shows_scores);
        return true;
    }
    return search_refuse(query->error, "No such scorer %.*s", SEARCH_QUOTED(name));
}

static void ignore_tag(void *unused, struct search_node *node) {
    if (node->field && node->field->type == SEARCH_FIELD_TAG) node->weight = 0;
}

void search_scorer_ignore_tags(struct search_scorer *scorer) {
    search_node_each_scored(scorer->query->root, ignore_tag, NULL);
}

/* --- statistics --- */

static void list_term(void *arg, struct search_node *node) {
    struct search_scorer *scorer = arg;
    if (has_idf(node) && node->estimate)
        *SEARCH_APPEND(&scorer->query->arena, scorer->uncounted.items, scorer->uncounted.count) = node;
}

bool search_scorer_restrict(struct search_scorer *scorer, const struct query_rights *user,
                            struct budget *budget) {
    const struct search_index *index = scorer->query->index;
    if (scorer->needs_statistics && !scorer->uncounted.items)
        search_node_each_scored(scorer->query->root, list_term, scorer);
    while (scorer->uncounted.count) {
        struct search_node *node = scorer->uncounted.items[scorer->uncounted.count - 1];
        const struct search_term *term = search_terms_find(index, node->dictionary, node->text);
        if (!search_term_count_readable(index, term, user, UINT32_MAX, &scorer->count, budget)) return false;
        node->estimate = scorer->count.documents;
        scorer->count = (struct search_term_count){0};
        if (--scorer->uncounted.count && !budget_allows(budget)) return false;
    }
    return true;
}

struct statistics {
    const struct search_scorer *scorer;
    uint64_t documents, total_length;
    struct buf key, terms;
    struct search_map *frequencies; /* of all shards */
    bool are_given;
    uint64_t seed;
};

static struct slice key_of(struct statistics *s, const struct search_node *node) {
    buf_clear(&s->key);
    fields_put_number(&s->key, node->id);
    uint64_t hash = XXH3_64bits(node->text.ptr, node->text.len);
    buf_append(&s->key, &hash, sizeof(hash));
    return buf_slice(&s->key);
}

static void append_term(void *arg, struct search_node *node) {
    struct statistics *s = arg;
    if (!has_idf(node) || !node->estimate) return;
    fields_put_bytes(&s->terms, key_of(s, node));
    fields_put_number(&s->terms, node->estimate);
}

void search_scorer_append_statistics(const struct search_scorer *scorer, struct buf *out) {
    struct statistics s = {0};
    search_node_each_scored(scorer->query->root, append_term, &s);
    fields_put_number(out, scorer->query->index->documents->count);
    fields_put_number(out, scorer->query->index->documents->total_length);
    fields_put_bytes(out, buf_slice(&s.terms));
    buf_deinit(&s.key);
    buf_deinit(&s.terms);
}

static uint64_t *frequency_in_shards(struct statistics *s, struct slice key) {
    struct search_arena *arena = &s->scorer->query->arena;
    struct search_map *entry = search_map_entry(&s->frequencies, arena, search_value_string(key), s->seed);
    if (!entry->data) entry->data = search_arena_zalloc(arena, sizeof(uint64_t));
    return entry->data;
}

static void add_shards(struct statistics *s, struct slice statistics) {
    struct search_query *query = s->scorer->query;
    for (struct fields in = {.rest = statistics}; in.rest.len;) {
        s->documents += fields_number(&in, UINT32_MAX);
        s->total_length += fields_number(&in, UINT64_MAX);
        struct fields terms = {.rest = fields_bytes(&in)};
        while (terms.rest.len && query->arena.bytes < STATISTICS_BYTES_MAX) {
            uint64_t *frequency = frequency_in_shards(s, fields_bytes(&terms));
            *frequency += fields_number(&terms, UINT32_MAX);
        }
        if (in.damaged || terms.damaged || terms.rest.len)
            search_refuse(query->error, "ERR the statistics of the shards are malformed or too large");
    }
}

static void set_idf(void *arg, struct search_node *node) {
    struct statistics *s = arg;
    if (!has_idf(node)) return;
    uint64_t with = s->are_given ? *frequency_in_shards(s, key_of(s, node)) : node->estimate;
    uint64_t without = s->documents > with ? s->documents - with : 0;
    if (!s->scorer->needs_statistics)
        node->term.idf = 1;
    else if (s->scorer->formula == SEARCH_BM25STD)
        node->term.idf = log((double)(1 + ((float)without + 0.5F) / ((float)with + 0.5F)));
    else
        node->term.idf = logb(1 + (double)s->documents / (with ? (double)with : 1));
}

void search_scorer_prepare(struct search_scorer *scorer, struct slice statistics, uint64_t seed) {
    struct statistics s = {scorer, .seed = seed};
    if (scorer->needs_statistics && statistics.len) {
        s.are_given = true;
        add_shards(&s, statistics);
    } else if (scorer->needs_statistics) {
        s.documents = scorer->query->index->documents->count;
        s.total_length = scorer->query->index->documents->total_length;
    }
    if (s.documents && s.total_length) scorer->average_length = (double)s.total_length / (double)s.documents;
    search_node_each_scored(scorer->query->root, set_idf, &s);
    buf_deinit(&s.key);
}

/* --- scores --- */

static inline uint32_t frequency_of(const struct search_scorer *scorer, struct search_node *leaf) {
    if (search_node_is_word(leaf)) {
        struct search_posting posting;
        search_reader_posting(&leaf->term.reader, &posting);
        return posting.frequency;
    }
    if (has_idf(leaf) || leaf->kind == SEARCH_NODE_ALL) return 1;
    return scorer->formula != SEARCH_BM25STD &&
           (leaf->kind == SEARCH_NODE_RANGE || leaf->kind == SEARCH_NODE_CIRCLE);
}

static double idf_of(const struct search_node *leaf) {
    return has_idf(leaf) ? leaf->term.idf : 1;
}

static inline double leaf_score(const struct search_scorer *scorer, struct search_node *leaf) {
    double frequency = frequency_of(scorer, leaf), score = leaf->weight * idf_of(leaf) * frequency;
    if (scorer->formula == SEARCH_BM25STD) return score * (K1 + 1) / (frequency + scorer->length_factor);
    return scorer->formula == SEARCH_BM25 ? score / (frequency + scorer->length_factor) : score;
}

static struct search_nodes scored_children(struct search_node *node) {
    if (node->kind != SEARCH_NODE_PATTERN) return search_matching_children(node);
    return (struct search_nodes){&node->children[search_order_number(node->group.order[0])], 1};
}

static double children_score(const struct search_scorer *scorer, struct search_node *node);

static inline double node_score(const struct search_scorer *scorer, struct search_node *node) {
    return node->child_count ? node->weight * children_score(scorer, node) : leaf_score(scorer, node);
}

static double children_score(const struct search_scorer *scorer, struct search_node *node) {
    bool takes_greatest =
        node->is_split_text || (scorer->formula == SEARCH_DISMAX && node->kind == SEARCH_NODE_OR);
    struct search_nodes children = scored_children(node);
    double total = 0;
    for (size_t i = 0; i < children.count; i++) {
        double score = node_score(scorer, children.items[i]);
        total = takes_greatest ? fmax(total, score) : total + score;
    }
    return total;
}

static double hamming_score(struct slice a, struct slice b) {
    if (!a.len || a.len != b.len) return 0;
    double distance = 0;
    for (size_t i = 0; i < a.len; i++)
        distance += __builtin_popcount((uint8_t)(a.ptr[i] ^ b.ptr[i]));
    return 1 / (distance + 1);
}

static uint32_t norm_of(const struct search_scorer *scorer) {
    return scorer->scaling == SEARCH_BY_LENGTH ? scorer->document->length
                                               : scorer->document->record->max_frequency;
}

double search_score(struct search_scorer *scorer, uint32_t document) {
    struct search_query *query = scorer->query;
    const struct search_document *d = scorer->document = search_document(query->index->documents, document);
    double score = 0;
    switch (scorer->formula) {
    case SEARCH_BM25STD:
        scorer->length_factor = K1 * (1 - B + B * (float)d->length / scorer->average_length);
        score = d->score * node_score(scorer, query->root);
        if (scorer->scaling == SEARCH_BY_TANH) score = tanh(1.0 / query->request->tanh_factor * score);
        break;
    case SEARCH_BM25:
        scorer->length_factor = K1 * (1 - OLD_B + OLD_B * scorer->average_length);
        score = d->score * node_score(scorer, query->root);
        score /= search_words_spread(query, query->root);
        break;
    case SEARCH_TFIDF:
        if (norm_of(scorer)) score = d->score * node_score(scorer, query->root) / norm_of(scorer);
        score /= search_words_spread(query, query->root);
        break;
    case SEARCH_DISMAX: score = node_score(scorer, query->root); break;
    case SEARCH_DOCSCORE: score = d->score; break;
    case SEARCH_HAMMING: score = hamming_score(scorer->payload, query->request->payload); break;
    }
    return isnan(score) ? 0 : score; /* a weight of 0 around weights that overflow */
}

/* --- EXPLAINSCORE --- */

static struct search_value explain_leaf(const struct search_scorer *scorer, struct search_node *leaf,
                                        struct search_arena *arena) {
    double score = leaf_score(scorer, leaf), weight = leaf->weight, idf = idf_of(leaf);
    uint32_t frequency = frequency_of(scorer, leaf);
    if (!frequency) return search_value_printf(arena, "Irrelevant token -> score is 0");
    if (scorer->formula == SEARCH_DISMAX)
        return search_value_printf(arena, "DISMAX %.2f = Weight %.2f * Frequency %u", score, weight,
                                   frequency);
    if (scorer->formula == SEARCH_TFIDF)
        return search_value_printf(arena, "(TFIDF %.2f = Weight %.2f * TF %u * IDF %.2f)", score, weight,
                                   frequency, idf);
    if (scorer->formula == SEARCH_BM25)
        return search_value_printf(
            arena,
            "(%.2f = Weight %.2f * IDF %.2f * F %u / (F %u + k1 1.2 * (1 - b 0.5 + b 0.5 * Average "
            "Len %.2f)))",
            score, weight, idf, frequency, frequency, scorer->average_length);
    struct slice name = has_idf(leaf) ? leaf->text : SLICE("*");
    return search_value_printf(
        arena,
        "%s%.*s: (%.2f = Weight %.2f * IDF %.2f * (F %u.00 * (k1 1.2 + 1)) / (F %u.00 + k1 1.2 * (1 "
        "- b 0.75 + b 0.75 * Doc Len %u / Average Doc Len %.2f)))",
        search_dictionary_mark(leaf->dictionary), SEARCH_QUOTED(name), score, weight, idf, frequency,
        frequency, scorer->document->length, scorer->average_length);
}

static struct search_value explain_node(const struct search_scorer *scorer, struct search_node *node,
                                        unsigned depth, struct search_arena *arena) {
    struct search_nodes children = scored_children(node);
    if (!children.count) return explain_leaf(scorer, node, arena);
    if (children.count == 1 && node->weight == 1)
        return explain_node(scorer, children.items[0], depth, arena);
    double total = children_score(scorer, node);
    struct search_value heading =
        scorer->formula == SEARCH_DISMAX
            ? search_value_printf(arena, "%.2f = Weight %.2f * children DISMAX %.2f", node->weight * total,
                                  node->weight, total)
            : search_value_printf(arena, "(Weight %.2f * %s %.2f)", node->weight,
                                  scorer->formula == SEARCH_TFIDF ? "total children TFIDF" : "children BM25",
                                  total);
    if (depth == EXPLAINED_DEPTH_MAX) return heading;
    struct search_value *details = search_arena_alloc(arena, children.count * sizeof(*details));
    for (size_t i = 0; i < children.count; i++)
        details[i] = explain_node(scorer, children.items[i], depth + 1, arena);
    return search_value_tree(arena, heading, details, children.count);
}

struct search_value search_score_explain(struct search_scorer *scorer, uint32_t document,
                                         struct search_arena *arena) {
    struct search_query *query = scorer->query;
    double score = search_score(scorer, document);
    if (scorer->formula == SEARCH_DOCSCORE)
        return search_value_printf(arena, "Document's score is %.2f", score);
    if (scorer->formula == SEARCH_HAMMING)
        return search_value_printf(arena, "1 / (differing bits + 1) = %.2f", score);
    struct search_value heading, detail = explain_node(scorer, query->root, 0, arena);
    if (scorer->formula == SEARCH_DISMAX) return detail;

    double words = node_score(scorer, query->root), own = scorer->document->score;
    uint32_t spread = search_words_spread(query, query->root);
    if (scorer->formula == SEARCH_TFIDF)
        heading = search_value_printf(
            arena, "Final TFIDF : words TFIDF %.2f * document score %.2f / norm %u / slop %u", words, own,
            norm_of(scorer), spread);
    else if (scorer->formula == SEARCH_BM25)
        heading = search_value_printf(arena, "Final BM25 : words BM25 %.2f * document score %.2f / slop %u",
                                      words, own, spread);
    else
        heading =
            search_value_printf(arena, "Final BM25 : words BM25 %.2f * document score %.2f", words, own);
    detail = search_value_tree(arena, heading, &detail, 1);
    if (scorer->scaling != SEARCH_BY_TANH) return detail;
    heading =
        search_value_printf(arena, "Final Normalized BM25 : tanh(stretch factor 1/%u * Final BM25 %.2f)",
                            query->request->tanh_factor, words * own);
    return search_value_tree(arena, heading, &detail, 1);
}
