/* See skips.h. The change feed also reports commands that change nothing, such as a failed HSETNX. Replicas
 * never see those, so they must not bring a key into the index. */
#include "server/search/index/skips.h"
#include "server/keyspace/keyspace.h"
#include "server/search/index/contents.h"
#include "server/types/hash/hash.h"

#define BYTES_OF(pair) ((struct slice){(const char *)&(pair), sizeof(pair)})

static struct search_pair hash_of(const struct keyspace *ks, int db, struct slice index, struct slice key) {
    uint64_t name = hash_slice(&ks->secret, index) + (uint64_t)db;
    return (struct search_pair){hash_slice(&ks->secret, key) + (name >> 32), (uint32_t)name};
}

static struct search_pair hash_in(const struct search_index *index, struct slice key) {
    return hash_of(index->keyspace, index->db, index->schema->name, key);
}

static bool is_listed(const struct search_skips *skips, struct search_pair hash) {
    const struct search_pair *found =
        search_pairs_get(&skips->listed, search_pairs_seek(&skips->listed, hash.key, hash.id));
    return found && found->key == hash.key && found->id == hash.id;
}

void search_skips_list(struct search_skips *skips, int db, struct slice index, struct slice key) {
    struct search_pair hash = hash_of(skips->keyspace, db, index, key);
    if (!is_listed(skips, hash)) search_pairs_insert(&skips->listed, hash.key, hash.id);
}

void search_skips_clear_list(struct search_skips *skips) {
    while (search_pairs_drop_leaf(&skips->listed)) {
    }
}

/* Without its library an index has no documents, but that must not outlast the process. */
bool search_index_may_skip(const struct search_index *index) {
    return index->schema->skips_initial_scan && !index->contents->extractor.lacks_library &&
           (index->contents->has_skipped ||
            (search_index_is_building(index) && search_indexer_skips(index->indexer)->listed.count));
}

bool search_index_skips(const struct search_index *index, const struct entry *e) {
    struct slice key = entry_key(e);
    if (!search_index_may_skip(index) || !search_extractor_reads_type(&index->contents->extractor, e) ||
        !search_schema_has_prefix_of(index->schema, key))
        return false;
    if (search_index_is_building(index))
        return is_listed(search_indexer_skips(index->indexer), hash_in(index, key));
    return search_documents_find(index->documents, key) == SEARCH_NO_DOCUMENT;
}

bool search_index_withholds(const struct search_index *index, const struct entry *e) {
    if (!search_index_skips(index, e)) return false;
    if ((index->schema->filter == NULL && index->failures.count == 0) || entry_elements_expire(e) ||
        entry_is_cold(e))
        return true;
    struct search_extractor *x = &index->contents->extractor;
    enum search_extraction result = search_extract(x, e, index->keyspace->now_ms, NULL, NULL);
    search_extractor_clear(x);
    return result == SEARCH_EXTRACTED || result == SEARCH_POSTPONED;
}

void search_index_skip_key(struct search_index *index, struct slice key) {
    if (search_index_is_building(index))
        search_skips_list(search_indexer_skips(index->indexer), index->db, index->schema->name, key);
    index->contents->has_skipped = true;
    search_contents_update(index->contents, key, NULL, NULL, ++index->version);
}

bool search_skips_omit(struct search_index *index, struct slice key) {
    bool omits = is_listed(search_indexer_skips(index->indexer), hash_in(index, key));
    index->contents->has_skipped |= omits;
    return omits;
}

/* Never NULL. The expiry of a field does not count as a write here, but reaches replicas as one. */
static void *stamp_of(const struct keyspace *ks, const struct entry *e) {
    uint64_t fields = entry_type(e) == VALUE_HASH && !entry_is_cold(e) ? hash_count(e) : 0;
    return (void *)(uintptr_t)((ks->dirty + ks->unit.dirty + (fields << 32)) << 1 | 1);
}

void search_skips_open(struct search_index *index, const struct entry *e) {
    if (!search_index_skips(index, e)) return;
    struct search_pair hash = hash_in(index, entry_key(e));
    map_put(&search_indexer_skips(index->indexer)->opened, BYTES_OF(hash), stamp_of(index->keyspace, e));
}

bool search_skips_close(struct search_index *index, struct slice key, const struct entry *e) {
    struct search_skips *skips = search_indexer_skips(index->indexer);
    struct search_pair hash = hash_in(index, key);
    void *stamp = map_remove(&skips->opened, BYTES_OF(hash));
    if (e && stamp == stamp_of(index->keyspace, e)) return false;
    if (is_listed(skips, hash)) search_pairs_remove(&skips->listed, hash.key, hash.id);
    return true;
}
