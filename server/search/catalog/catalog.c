/* See catalog.h. `items` is the state that is saved and sent. `definitions` has the parsed schema and the
 * contents for each of its indexes. */
#include "server/search/catalog/catalog.h"
#include "common/base/hash.h"
#include "common/base/panic.h"
#include "server/keyspace/database.h"
#include "server/keyspace/databases.h"
#include "server/search/index/index.h"
#include "server/search/schema/levels.h"
#include "server/search/schema/words.h"
#include "server/search/text/tokenizer.h"
#include <stdlib.h>

#define SLICE_US            500
#define SMALL_DATABASE_KEYS 256

/* --- finding --- */

static size_t position_of(const struct search_catalog *c, int db, struct slice name) {
    size_t low = 0, high = c->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        const struct search_definition *d = c->definitions[middle];
        if (d->db < db || (d->db == db && slice_cmp(d->schema->name, name) < 0))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct search_definition *find_index(const struct search_catalog *c, int db, struct slice name) {
    size_t at = position_of(c, db, name);
    struct search_definition *d = at < c->count ? c->definitions[at] : NULL;
    return d && d->db == db && slice_eq(d->schema->name, name) ? d : NULL;
}

struct search_definition *search_catalog_find(const struct search_catalog *c, int db, struct slice name) {
    struct search_definition *d = find_index(c, db, name);
    if (d || name.ptr == NULL) return d;
    const struct search_item *alias =
        search_items_find(&c->items, (struct search_item){db, SEARCH_ITEM_ALIAS, .name = name});
    return alias ? find_index(c, db, alias->value) : NULL;
}

void search_catalog_note_use(struct search_catalog *c, struct search_definition *d) {
    d->uses++;
    d->used_at_ms = c->ks->now_ms;
}

struct budget search_catalog_budget(const struct search_catalog *c) {
    return budget_for(c->measured, SLICE_US);
}

bool search_catalog_prepare(struct search_definition *d) {
    struct budget budget = search_catalog_budget(d->catalog);
    bool is_small = database_count(keyspace_database(d->catalog->ks, d->db)) <= SMALL_DATABASE_KEYS;
    while (!search_index_prepare(d->index, &budget)) {
        if (!is_small || search_index_awaits_dictionary(d->index) || search_index_awaits_disk(d->index))
            return false;
        budget = search_catalog_budget(d->catalog);
    }
    return true;
}

static struct search_item pattern_of(const struct search_definition *d, enum search_item_kind kind) {
    return (struct search_item){d->db, kind, .name = d->schema->name};
}

static uint32_t *chain_of(const struct search_catalog *c, const struct search_item *synonym) {
    uint64_t hash =
        31 * hash_slice(&c->ks->secret, synonym->name) + hash_slice(&c->ks->secret, synonym->group);
    return &c->group_chains[(hash + (uint64_t)synonym->db) % c->items.count];
}

static void chain_groups(struct search_catalog *c) {
    c->group_chains = mem_zalloc(2 * c->items.count * sizeof(*c->group_chains));
    for (uint32_t i = 0; i < c->items.count; i++) {
        if (c->items.list[i]->kind != SEARCH_ITEM_SYNONYM) continue;
        uint32_t *head = chain_of(c, c->items.list[i]);
        c->group_chains[c->items.count + i] = *head;
        *head = i + 1;
    }
}

/* Appends the other terms of the synonym's group, as slices of folded copies. */
static void append_group(const struct search_catalog *c, const struct search_item *own,
                         struct search_arena *arena, struct buf *terms) {
    struct buf folded = {0};
    for (uint32_t at = *chain_of(c, own); at; at = c->group_chains[c->items.count + at - 1]) {
        const struct search_item *other = c->items.list[at - 1];
        if (other->db != own->db || !slice_eq(other->group, own->group) || !slice_eq(other->name, own->name))
            continue;
        buf_clear(&folded);
        search_word_fold(&folded, other->term);
        struct slice term = search_arena_copy(arena, buf_slice(&folded));
        if (!slice_eq(term, own->term)) buf_append(terms, &term, sizeof(term));
    }
    buf_deinit(&folded);
}

static int compare_terms(const void *a, const void *b) {
    return slice_cmp(*(const struct slice *)a, *(const struct slice *)b);
}

bool search_catalog_is_synonym(const struct search_definition *d, struct slice term) {
    struct search_item pattern = pattern_of(d, SEARCH_ITEM_SYNONYM);
    pattern.term = term;
    return search_items_select(&d->catalog->items, pattern).count ||
           search_items_select(&d->catalog->folded_synonyms, pattern).count;
}

size_t search_catalog_synonyms(const struct search_definition *d, struct slice term,
                               search_word_visitor *visit, void *arg) {
    struct search_catalog *c = d->catalog;
    struct search_item pattern = pattern_of(d, SEARCH_ITEM_SYNONYM);
    pattern.term = term;
    struct search_item_range own = search_items_select(&c->items, pattern);
    struct search_item_range variants = search_items_select(&c->folded_synonyms, pattern);
    if (own.count + variants.count == 0 || term.len == 0) return 0;
    if (c->group_chains == NULL) chain_groups(c);
    struct buf found = {0};
    struct search_arena arena = {0};
    for (size_t i = 0; i < own.count; i++)
        append_group(c, own.list[i], &arena, &found);
    for (size_t i = 0; i < variants.count; i++)
        append_group(c, variants.list[i], &arena, &found);
    struct slice *terms = (void *)found.ptr;
    size_t count = found.len / sizeof(*terms);
    if (count) qsort(terms, count, sizeof(*terms), compare_terms);
    for (size_t i = 0; i < count; i++)
        if (i == 0 || !slice_eq(terms[i], terms[i - 1])) visit(arg, terms[i]);
    buf_deinit(&found);
    search_arena_deinit(&arena);
    return own.count + count;
}

void search_catalog_fold_synonyms(struct search_catalog *c, const struct search_items *items) {
    struct search_items batch = {0};
    struct buf folded = {0};
    for (size_t i = 0; i < items->count; i++) {
        struct search_item item = *items->list[i];
        if (item.kind != SEARCH_ITEM_SYNONYM) continue;
        buf_clear(&folded);
        search_word_fold(&folded, item.term);
        if (slice_eq(buf_slice(&folded), item.term)) continue;
        item.term = buf_slice(&folded);
        search_items_append(&batch, item);
    }
    buf_deinit(&folded);
    search_items_merge(&c->folded_synonyms, &batch);
}

struct search_item_range search_catalog_dictionary(const struct search_catalog *c, struct slice name,
                                                   struct slice from) {
    struct search_item pattern = {0, SEARCH_ITEM_WORD, .name = name};
    struct search_item_range all = search_items_select(&c->items, pattern);
    pattern.term = from;
    struct search_item_range rest = search_items_select(&c->items, pattern);
    if (rest.list) rest.count = all.count - (size_t)(rest.list - all.list);
    return rest;
}

/* --- dumps and digests --- */

struct slice search_catalog_dump(struct search_catalog *c) {
    if (c->dump.len == 0) {
        search_items_dump(&c->items, c->version, &c->dump);
        c->digest = XXH3_64bits(c->dump.ptr, c->dump.len);
        const char *items = memchr(c->dump.ptr, '\n', c->dump.len);
        c->items_digest = items ? XXH3_64bits(items, c->dump.len - (size_t)(items - c->dump.ptr)) | 1 : 0;
    }
    return buf_slice(&c->dump);
}

uint64_t search_catalog_digest(struct search_catalog *c) {
    search_catalog_dump(c);
    return c->digest;
}

uint64_t search_catalog_index_digest(struct search_catalog *c, struct search_definition *d) {
    if (d->digest && d->digest_changes == c->changes) return d->digest;
    struct search_item_range synonyms = search_items_select(&c->items, pattern_of(d, SEARCH_ITEM_SYNONYM));
    struct buf text = {0};
    search_item_dump(search_items_find(&c->items, pattern_of(d, SEARCH_ITEM_INDEX)), &text);
    for (size_t i = 0; i < synonyms.count; i++)
        search_item_dump(synonyms.list[i], &text);
    d->digest = XXH3_64bits(text.ptr, text.len) | 1;
    d->digest_changes = c->changes;
    buf_deinit(&text);
    return d->digest;
}

bool search_catalog_is_behind(struct search_catalog *c, struct slice dump) {
    struct slice rest = dump;
    uint64_t version;
    if (!search_words_take_number(&rest, &version)) return false;
    if (version != c->version) return version > c->version;
    size_t len = search_catalog_dump(c).len;
    return dump.len == len ? XXH3_64bits(dump.ptr, dump.len) > c->digest : dump.len < len;
}

/* --- changes --- */

void search_catalog_changed(struct search_catalog *c) {
    buf_deinit(&c->dump);
    mem_free(c->group_chains);
    c->group_chains = NULL;
    c->changes++;
}

void search_catalog_ask_for_turns(struct search_catalog *c) {
    if (!c->needs_turns && c->comes_into_use) *c->comes_into_use = true;
    c->needs_turns = true;
}

struct search_indexer *search_catalog_indexer(struct search_catalog *c) {
    search_catalog_ask_for_turns(c);
    if (c->indexer == NULL) c->indexer = search_indexer_create(c->ks, c->loading);
    return c->indexer;
}

static void close_contents(struct search_definition *d) {
    search_index_destroy(&d->index);
    search_schema_release(&d->schema);
}

static struct search_definition *open_definition(struct search_catalog *c, int db,
                                                 const struct search_schema *schema) {
    struct search_definition *d = find_index(c, db, schema->name);
    if (d) {
        close_contents(d);
    } else {
        size_t at = position_of(c, db, schema->name), size = sizeof(struct search_definition *);
        c->definitions = mem_realloc(c->definitions, (c->count + 1) * size);
        memmove(c->definitions + at + 1, c->definitions + at, (c->count++ - at) * size);
        d = c->definitions[at] = mem_zalloc(sizeof(*d));
    }
    *d = (struct search_definition){.id = ++c->last_id,
                                    .db = db,
                                    .level = search_schema_level(schema),
                                    .schema = schema,
                                    .index = search_index_create(search_catalog_indexer(c), schema, db),
                                    .uses = d->uses,
                                    .used_at_ms = c->ks->now_ms,
                                    .catalog = c};
    if (d->level > FEATURE_LEVEL_MODULES) keyspace_note_level(c->ks, d->level);
    return d;
}

void search_catalog_free_first_expired(struct search_catalog *c) {
    struct search_definition *d = c->expired;
    c->expired = d->next_expired;
    close_contents(d);
    mem_free(d);
}

static void close_definition(struct search_catalog *c, struct search_definition *d, bool has_expired) {
    size_t at = position_of(c, d->db, d->schema->name);
    must(c->definitions[at] == d);
    memmove(c->definitions + at, c->definitions + at + 1,
            (--c->count - at) * sizeof(struct search_definition *));
    d->next_expired = c->expired;
    c->expired = d;
    d->expired_at_version = d->index->version;
    if (!has_expired) search_catalog_free_first_expired(c);
}

struct search_definition *search_catalog_define(struct search_catalog *c, int db,
                                                const struct search_schema *schema) {
    search_items_put(&c->items, (struct search_item){db, SEARCH_ITEM_INDEX, .name = schema->name,
                                                     .value = schema->stored});
    search_catalog_changed(c);
    return open_definition(c, db, schema);
}

static bool has_value(const void *name, const struct search_item *item) {
    return slice_eq(item->value, *(const struct slice *)name);
}

void search_catalog_drop(struct search_catalog *c, struct search_definition *d, bool has_expired) {
    search_items_remove(&c->items, (struct search_item){d->db, .kind = SEARCH_ITEM_ALIAS}, has_value,
                        &d->schema->name);
    search_items_remove(&c->items, pattern_of(d, SEARCH_ITEM_SYNONYM), NULL, NULL);
    search_items_remove(&c->folded_synonyms, pattern_of(d, SEARCH_ITEM_SYNONYM), NULL, NULL);
    search_items_remove(&c->items, pattern_of(d, SEARCH_ITEM_INDEX), NULL, NULL);
    close_definition(c, d, has_expired);
    search_catalog_changed(c);
}

/* Another shard may also lack an index after a flush or FT.DROP KEEPDOCS, so only the local time counts. */
static bool is_due(const struct search_definition *d) {
    return d->schema->temporary_ms && d->catalog->ks->now_ms - d->used_at_ms >= d->schema->temporary_ms;
}

void search_catalog_replace(struct search_catalog *c, struct search_items *items, uint64_t version,
                            bool expires) {
    for (size_t i = c->count; i-- > 0;) {
        struct search_definition *d = c->definitions[i];
        if (!search_items_find(items, pattern_of(d, SEARCH_ITEM_INDEX)))
            close_definition(c, d, expires && is_due(d));
    }
    for (size_t i = 0; i < items->count; i++) {
        const struct search_item *item = items->list[i];
        /* The definitions of a database that this server lacks are only passed on. */
        if (item->kind != SEARCH_ITEM_INDEX || keyspace_database(c->ks, item->db) == NULL) continue;
        const struct search_item *old = search_items_find(&c->items, *item);
        if (old && slice_eq(old->value, item->value)) continue;
        struct buf error = {0};
        const struct search_schema *schema = search_schema_restore(item->value, NULL, 0, &error);
        must(schema);
        open_definition(c, item->db, schema);
    }
    search_items_deinit(&c->items);
    search_items_deinit(&c->folded_synonyms);
    search_catalog_fold_synonyms(c, items);
    c->items = *items;
    *items = (struct search_items){0};
    c->version = version;
    search_catalog_changed(c);
}

void search_catalog_deinit(struct search_catalog *c) {
    search_catalog_replace(c, &(struct search_items){0}, 0, false);
    while (c->expired)
        search_catalog_free_first_expired(c);
    if (c->indexer) search_indexer_destroy(&c->indexer);
    mem_free(c->definitions);
    search_cursors_deinit(&c->cursors);
}
