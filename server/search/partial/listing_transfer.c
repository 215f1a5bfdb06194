/* A parcel has the counts name, parcels so far, scope, idle time and whether it has scores; the listing's
 * start; and what search_listing_pack writes. */
#include "server/search/partial/listing_transfer.h"
#include "common/base/fields.h"
#include "server/cluster/cluster.h"
#include "server/keyspace/keyspace.h"
#include "server/search/catalog/catalog.h"

/* Equal on two servers if the same index covers the same slots. */
static uint64_t scope_of(const struct search_definition *d, const struct cluster *cluster) {
    uint64_t hash = (uint64_t)d->db + (cluster_enabled(cluster) ? cluster_shown_digest(cluster) : 0);
    hash = XXH3_64bits_withSeed(d->schema->name.ptr, d->schema->name.len, hash);
    return XXH3_64bits_withSeed(d->schema->stored.ptr, d->schema->stored.len, hash);
}

static bool is_listing_of(const struct search_listing *l, const struct search_definition *d) {
    return l->definition_id == d->id && l->generation == d->index->listing_generation;
}

bool search_listing_ship(struct search_runner *runner, const struct cluster *cluster,
                         struct search_listing *l, struct buf *parcel) {
    for (size_t i = 0; i < runner->catalog->count; i++) {
        const struct search_definition *d = runner->catalog->definitions[i];
        if (!is_listing_of(l, d) || search_index_is_sweeping(d->index)) continue;
        fields_put_number(parcel, l->name);
        fields_put_number(parcel, l->parcels++);
        fields_put_number(parcel, scope_of(d, cluster));
        fields_put_number(parcel, (uint64_t)l->idle_ms);
        fields_put_number(parcel, l->has_scores);
        fields_put_bytes(parcel, buf_slice(&l->start));
        search_listing_pack(l, d->index, parcel);
        return true;
    }
    return false;
}

static const struct search_definition *find_scope(const struct search_catalog *catalog,
                                                  const struct cluster *cluster, uint64_t scope) {
    for (size_t i = 0; i < catalog->count; i++)
        if (scope_of(catalog->definitions[i], cluster) == scope) return catalog->definitions[i];
    return NULL;
}

bool search_listing_receive(struct search_runner *runner, const struct cluster *cluster, struct slice parcel,
                            bool is_last) {
    struct search_listings *listings = &runner->listings;
    int64_t now_ms = runner->catalog->ks->now_ms;
    struct fields in = {.rest = parcel};
    uint64_t name = fields_number(&in, UINT64_MAX), parcels = fields_number(&in, UINT32_MAX);
    const struct search_definition *d = find_scope(runner->catalog, cluster, fields_number(&in, UINT64_MAX));
    int64_t idle_ms = (int64_t)fields_number(&in, INT64_MAX);
    bool has_scores = fields_number(&in, 1);
    struct slice start = fields_bytes(&in);

    struct search_listing *l = search_listings_take(listings, name);
    if (l && !l->parcels) { /* the cursor has gone on without it */
        search_listings_keep(listings, &l, now_ms);
        return false;
    }
    if (!l && d) {
        l = search_listing_create(start);
        l->name = name;
        l->definition_id = d->id;
        l->generation = d->index->listing_generation;
        l->idle_ms = idle_ms;
        l->has_scores = has_scores;
    }
    if (!d || l->parcels != parcels || !is_listing_of(l, d) || search_index_is_building(d->index) ||
        parcel.len > working_free_bytes(listings->memory) || !search_listing_unpack(l, d->index, in.rest)) {
        search_listing_destroy(listings, &l);
        return false;
    }
    l->parcels = is_last ? 0 : parcels + 1;
    l->is_proxied = is_last;
    working_hold(listings->memory, &l->share, l->bytes);
    search_listings_keep(listings, &l, now_ms);
    listings->expected_ms = now_ms;
    return true;
}
