/* The catalog: the indexes of all databases with their aliases and synonyms, and the spelling dictionaries.
 * It is the same on all servers of a deployment. A pointer into it is valid until the next command; work that
 * lasts longer looks its index up again by `id`. */
#ifndef TORC_SEARCH_CATALOG_CATALOG_H
#define TORC_SEARCH_CATALOG_CATALOG_H

#include "common/search/cursors.h"
#include "server/search/schema/schema.h"

struct keyspace;

struct search_options {
    int64_t timeout_ms;                                /* 0: no limit */
    int64_t search_results_max, aggregate_results_max; /* -1: no limit */
    int64_t default_dialect;
    int64_t prefix_length_min, expansions_max;
    int64_t cursor_idle_ms_max, cursors_max;
    int64_t query_bytes_max;
};

struct search_definition {
    uint64_t id; /* never used again by this process; changes when `schema` or `index` does */
    int db;
    const struct search_schema *schema;
    struct search_index *index;
    uint64_t uses;
    int64_t used_at_ms;
};

/* It is the owner that is bound with every FT command. */
struct search_catalog {
    struct keyspace *ks;
    struct search_options options;
    struct search_cursors cursors;
    struct search_definition **definitions; /* ordered by database and name */
    size_t count;
    uint64_t version; /* counts the changes; 0 before the first */
};

/* Both return NULL if there is none. `name` may be an alias. */
struct search_definition *search_catalog_find(const struct search_catalog *catalog, int db,
                                              struct slice name);
struct search_definition *search_catalog_find_id(const struct search_catalog *catalog, uint64_t id);
/* Counts a query, which also keeps a TEMPORARY index alive. */
void search_catalog_note_use(struct search_catalog *catalog, struct search_definition *definition);

typedef void search_word_visitor(void *arg, struct slice word);
/* Visits the other terms of each synonym group that has `term`. Terms are case-folded. */
void search_catalog_synonyms(const struct search_definition *definition, struct slice term,
                             search_word_visitor *visit, void *arg);
/* Visits the words in order. False: there is no such dictionary. */
bool search_catalog_dictionary(const struct search_catalog *catalog, struct slice name,
                               search_word_visitor *visit, void *arg);

/* The version and all definitions, as _FT.SYNC takes them. Equal catalogs have equal dumps. Both are cached
 * until the next change. */
struct slice search_catalog_dump(struct search_catalog *catalog);
uint64_t search_catalog_digest(struct search_catalog *catalog);

#endif
