/* The catalog: the indexes of all databases with their aliases and synonyms, and the spelling dictionaries.
 * It is the same on all servers of a deployment. A pointer into it is valid until the next command; work that
 * lasts longer looks its index up again by `id`. */
#ifndef TORC_SEARCH_CATALOG_CATALOG_H
#define TORC_SEARCH_CATALOG_CATALOG_H

#include "common/base/budget.h"
#include "common/search/cursors.h"
#include "common/search/shard_state.h"
#include "server/search/schema/items.h"
#include "server/search/schema/schema.h"
#include "server/search/shapes/comparer.h"

struct keyspace;

enum search_on_timeout { SEARCH_TIMEOUT_FAILS, SEARCH_TIMEOUT_RETURNS, SEARCH_TIMEOUT_RETURNS_STRICTLY };

struct search_options {
    int64_t timeout_ms;                                /* 0: no limit */
    int64_t search_results_max, aggregate_results_max; /* -1: no limit */
    int64_t default_dialect;
    int64_t prefix_length_min, expansions_max;
    int64_t cursor_idle_ms_max, cursors_max;
    uint64_t query_bytes_max;
    int on_timeout; /* enum search_on_timeout */
};

struct search_definition {
    uint64_t id; /* never used again by this process; changes when `schema` or `index` does */
    int db;
    unsigned level; /* the feature level of the schema */
    const struct search_schema *schema;
    struct search_index *index;
    uint64_t uses;
    unsigned dialects; /* bit n: a query has used dialect n */
    int64_t used_at_ms;
    uint64_t digest;         /* 0: not computed */
    uint64_t digest_changes; /* the catalog's `changes` when it was computed */
    struct search_catalog *catalog;
    struct search_definition *next_expired;
    uint64_t expired_at_version; /* of `index`; documents that are written later stay */
    uint32_t purged;             /* the documents below this number are deleted */
};

/* It is the owner that is bound with every FT command. */
struct search_catalog {
    struct keyspace *ks;
    struct search_options options;
    struct search_cursors cursors;
    struct search_comparisons comparisons;
    struct search_definition **definitions; /* ordered by database and name */
    size_t count;
    uint64_t version; /* see common/search/shard_state.h */
    struct search_items items;
    struct search_indexer *indexer;    /* NULL before the first index */
    struct search_definition *expired; /* removed TEMPORARY indexes whose documents are still to be deleted */
    uint64_t last_id;
    int64_t saved_bytes;      /* of all indexes, by the file that was loaded; 0 once they are built */
    uint64_t changes;         /* calls of search_catalog_changed */
    const bool *loading;      /* borrowed; indexes are built once a file has been loaded */
    bool measured;            /* see budget_for */
    bool needs_turns;         /* search has had work between requests; until then it costs a turn nothing */
    bool *comes_into_use;     /* borrowed, and may be NULL; see `in_use` of struct module */
    bool holds_purge;         /* a command is held while its documents are deleted */
    int64_t purge_blocked_ms; /* when one last could not go on; it rests for that millisecond */
    struct buf dump;          /* empty: not computed */
    uint64_t digest, items_digest; /* of the dump; of its items, or 0 without any */
    /* A hash table of the synonyms by group: as many heads as items, then a link for each item. They hold a
     * position among the items plus one, or 0. NULL: not computed. */
    uint32_t *group_chains;
    /* Synonyms are stored in lower case. These are folded copies of the few that folding changes. */
    struct search_items folded_synonyms;
};

void search_catalog_deinit(struct search_catalog *catalog);

struct search_indexer *search_catalog_indexer(struct search_catalog *catalog); /* creates it if needed */

/* Both return NULL if there is none. `name` may be an alias. */
struct search_definition *search_catalog_find(const struct search_catalog *catalog, int db,
                                              struct slice name);
/* Counts a query, which also keeps a TEMPORARY index alive. */
void search_catalog_note_use(struct search_catalog *catalog, struct search_definition *definition);

/* One slice of work on indexes. */
struct budget search_catalog_budget(const struct search_catalog *catalog);
/* search_index_prepare for one slice. A small database is always indexed whole. */
bool search_catalog_prepare(struct search_definition *definition);

typedef void search_word_visitor(void *arg, struct slice word);
/* Visits the other terms of each synonym group that has `term`. Terms are case-folded. Returns the number of
 * items that it has read. */
size_t search_catalog_synonyms(const struct search_definition *definition, struct slice term,
                               search_word_visitor *visit, void *arg);
bool search_catalog_is_synonym(const struct search_definition *definition, struct slice term);
/* The words of a dictionary in order, from the first that is not below `from`. */
struct search_item_range search_catalog_dictionary(const struct search_catalog *catalog, struct slice name,
                                                   struct slice from);

/* The version and all definitions, as _FT.SYNC takes them. Equal catalogs have equal dumps. Both are cached
 * until the next change. */
struct slice search_catalog_dump(struct search_catalog *catalog);
uint64_t search_catalog_digest(struct search_catalog *catalog);
/* Of one index's schema and synonyms. */
uint64_t search_catalog_index_digest(struct search_catalog *catalog, struct search_definition *definition);

/* --- changes; the caller raises the version and journals them --- */

/* Adds an index, or replaces the schema of the one with that name. Takes the reference. */
struct search_definition *search_catalog_define(struct search_catalog *catalog, int db,
                                                const struct search_schema *schema);
/* Removes an index with its aliases and synonyms. If it `has_expired`, it joins that list. */
void search_catalog_drop(struct search_catalog *catalog, struct search_definition *definition,
                         bool has_expired);
void search_catalog_free_first_expired(struct search_catalog *catalog);
/* Call it for synonyms that are added to `items` directly. */
void search_catalog_fold_synonyms(struct search_catalog *catalog, const struct search_items *items);
/* Call it after changing `items` or `version` directly. */
void search_catalog_changed(struct search_catalog *catalog);

/* Whether a dump is newer than the catalog. Of two with the same version the shorter is, since only removals
 * leave the version as it is. */
bool search_catalog_is_behind(struct search_catalog *catalog, struct slice dump);
/* Takes the items in place of its own. Unchanged indexes keep their contents. With `expires`, a TEMPORARY
 * index that is missing may have expired. */
void search_catalog_replace(struct search_catalog *catalog, struct search_items *items, uint64_t version,
                            bool expires);

/* Call before leaving any work to the steps of a turn. */
void search_catalog_ask_for_turns(struct search_catalog *c);

#endif
