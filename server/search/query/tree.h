/* A query as a tree. The parser builds it, expand.c adds terms, and matcher.c keeps its position in it. */
#ifndef TORC_SEARCH_QUERY_TREE_H
#define TORC_SEARCH_QUERY_TREE_H

#include "common/search/request.h"
#include "server/search/index/long_numbers.h"
#include "server/search/index/numbers.h"
#include "server/search/index/terms.h"
#include "server/search/schema/schema.h"
#include "server/search/shapes/comparer.h"
#include "server/vector/vector_search.h"

#define SEARCH_QUERY_BYTES_MAX   (1 << 20) /* with its parameters, except vectors and shapes */
#define SEARCH_QUERY_DEPTH_MAX   256
#define SEARCH_QUERY_NODES_MAX   65536 /* with all expansions */
#define SEARCH_QUERY_VECTORS_MAX 64
#define SEARCH_QUERY_SHAPES_MAX  256
#define SEARCH_PATTERN_BYTES_MAX 1024

#define SEARCH_ALL_FIELDS (~(search_field_mask)0)
#define SEARCH_ANY_SLOP   (-1)
#define SEARCH_NO_SLOP    (-2) /* not even that of the request */

enum search_node_kind {
    SEARCH_NODE_NONE,
    SEARCH_NODE_ALL,
    SEARCH_NODE_TERM, /* a word, a stem, a tag, or ismissing */
    SEARCH_NODE_AND,
    SEARCH_NODE_OR,      /* with a field: a list of tags */
    SEARCH_NODE_PATTERN, /* the union of the terms that it expands to */
    SEARCH_NODE_NOT,
    SEARCH_NODE_OPTIONAL,
    /* The sets, which have no posting list: */
    SEARCH_NODE_RANGE,
    SEARCH_NODE_CIRCLE,
    SEARCH_NODE_SHAPE,
    SEARCH_NODE_KEYS,
    SEARCH_NODE_VECTOR_RANGE,
};

/* KNN or VECTOR_RANGE. */
struct search_vector_clause {
    const struct search_field *field;
    struct vector_query query;
    struct slice parameter, distance_name; /* a NULL pointer: the distance is not yielded */
    struct slice *options;                 /* name, value, ... as they were given */
    size_t option_words;
    enum { SEARCH_POLICY_AUTOMATIC, SEARCH_POLICY_SCAN, SEARCH_POLICY_GRAPH } policy;
    bool has_filter;
    struct search_node *node;     /* of a range */
    struct vector_search *search; /* owned; NULL until it runs */
    double distance;              /* of a range: that of the document `matched` */
    uint32_t matched;
};

struct search_nodes {
    struct search_node **items;
    size_t count;
};

struct search_node {
    uint64_t state; /* position.h */
    enum search_node_kind kind;
    uint32_t child_count;
    struct search_node **children;
    double weight;
    search_field_mask fields __attribute__((packed)); /* an arena aligns only to 8 bytes */
    const struct search_field *field;                 /* unless it searches text */
    struct slice text;                                /* of a term or a pattern, folded */
    struct slice spelling;                            /* that text in lower case, unless it is expanded */
    int dictionary;
    uint32_t id;       /* the same on all shards; a pattern's terms have its id */
    uint32_t estimate; /* of its matches; for a term, its exact number of documents */
    int32_t slop;
    bool in_order, sets_order, is_phrase, is_verbatim, is_expanded, has_attributes;
    bool sets_phonetic, is_phonetic;
    bool may_be_short;  /* a pattern whose whole text has the length of search-min-prefix */
    bool is_split_text; /* a union of the tokens of a text, and the words that a document has for it */
    uint64_t advances;  /* for FT.PROFILE */
    /* The matches of a set, or the candidates of an intersection or a list, at one version of the index. */
    struct {
        uint64_t *bits; /* NULL: each document is tested */
        uint64_t version;
        uint32_t end;
    } bitmap;
    union {
        struct {
            struct search_reader reader;
            const struct search_term *found; /* at this version of the index; NULL: absent */
            uint64_t version;
            double idf;
            /* For position.c: */
            struct search_node *next;
            struct slice positions;
            uint32_t position, stored_position, span;
            struct search_spans *spans;
        } term;
        struct {
            uint64_t *order;                /* the numbers of the children, each below a key to sort by */
            struct search_node **scratch;   /* room for a pointer per child */
            struct search_range_list *list; /* of a union, or NULL; its children are not in `order` */
            struct search_nodes listed_matches;
            uint32_t order_count;
            uint32_t merged_count; /* of an intersection: the children that rewrite.c has merged away */
            enum search_pattern pattern;
            unsigned distance;
        } group;
        union {
            struct {
                struct search_range range, written;
                bool excludes_min, excludes_max;
                const struct search_bound *long_bounds; /* NULL, or two that narrow `range` */
            };
            struct {
                struct search_circle circle;
                double radius;
                const char *unit;
            };
            struct search_vector_clause *vector;
            struct search_shape_clause shape;
        } set;
    };
};

/* Set the first five members, which are borrowed, and zero the rest. */
struct search_query {
    const struct search_request *request;
    const struct search_definition *definition;
    const struct search_options *options;
    const struct search_index *index;
    struct buf *error;

    struct search_arena arena;
    unsigned dialect;
    int language;
    struct search_node *root; /* with KNN, its filter */
    struct search_vector_clause *knn, **ranges;
    size_t range_count;
    uint32_t node_count;
    struct search_nodes shapes;
    size_t shape_points;
    uint64_t shape_edge_pairs;
    bool defers_shapes;              /* a test may set `awaited`, and is then to be repeated */
    struct search_comparer *awaited; /* of one of the shapes, or NULL */

    struct search_nodes patterns; /* that are still to be expanded */
    struct search_expansion expansion;
    uint64_t work, work_before_document; /* in units of about one posting */
};

/* It does not touch the index, which may be gone. */
void search_query_deinit(struct search_query *query);

static inline bool search_query_has_failed(const struct search_query *query) {
    return query->error->len != 0;
}

/* Never NULL. Past the limit of nodes the query fails. */
struct search_node *search_node_create(struct search_query *query, enum search_node_kind kind,
                                       search_field_mask fields);
void search_node_add(struct search_query *query, struct search_node *parent, struct search_node *child);

static inline bool search_node_is_word(const struct search_node *node) {
    return node->kind == SEARCH_NODE_TERM && !node->field;
}

/* Visits the leaves that can add to a score, which are those outside of negations. A pattern is visited
 * before its terms. */
typedef void search_node_visit(void *arg, struct search_node *node);
void search_node_each_scored(struct search_node *node, search_node_visit *visit, void *arg);

#endif
