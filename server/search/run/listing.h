/* The documents that a cursor has yet to read from this server, in the order of their positions
 * (common/search/stream.h). It takes 8 bytes, the sort keys and any score for each. Any
 * server can make it anew from the cursor's request and position, but only with the present sort keys. So a
 * former primary hands its sorted listings to the new one. */
#ifndef TORC_SEARCH_RUN_LISTING_H
#define TORC_SEARCH_RUN_LISTING_H

#include "common/base/working_memory.h"
#include "common/search/containers.h"
#include "common/search/stream.h"
#include "server/search/index/index.h"

struct search_listing {
    /* Set by the caller: */
    uint64_t name;                               /* search_listing_name */
    uint64_t definition_id, generation, version; /* of the index when the listing began */
    int64_t idle_ms;
    bool has_scores, is_proxied;
    uint64_t parcels; /* sent or received so far; 0 unless it is being handed over */
    struct working_share share;

    uint64_t total;          /* of the documents that were added */
    struct search_sums sums; /* at `start`, once the documents before it have been passed */
    size_t bytes;
    bool has_order;   /* its documents have sort keys */
    struct buf start; /* it has only positions behind this one */
    struct search_heap runs;
    struct search_arena arena; /* of that heap */
    struct unsorted_document *unsorted;
    size_t unsorted_count;
    struct search_arena unsorted_arena;
    struct buf passed; /* a run of what search_listing_pass has removed since the last seek */
    int64_t used_ms;
    struct link link;
};

/* Those that no query is using, the least recently used first. */
struct search_listings {
    struct working_memory *memory;
    struct link all;
    size_t count, movable_count;
    int64_t expected_ms; /* when this server was last a replica, or got a parcel */
};

uint64_t search_listing_name(struct slice user, int64_t cursor);
struct search_listing *search_listing_create(struct slice start);
void search_listing_destroy(struct search_listings *listings, struct search_listing **listing);

/* In any order. Then seek before the first read. */
void search_listing_add(struct search_listing *l, const struct search_index *index, struct slice order,
                        struct slice key, double score);
/* Continues behind a position, which must not be before that of the previous seek. */
void search_listing_seek(struct search_listing *l, const struct search_index *index, struct slice start);

static inline bool search_listing_is_empty(const struct search_listing *l) {
    return !l->runs.count;
}
/* The first document, or SEARCH_NO_DOCUMENT if it is to be skipped. The position is valid until the pass. */
uint32_t search_listing_first(const struct search_listing *l, const struct search_index *index,
                              struct slice *position, double *score);
/* Goes on to the next document. A seek can return to this one only if it `was_sent`. */
void search_listing_pass(struct search_listing *l, const struct search_index *index, bool was_sent);

/* Moves the first documents into a parcel. */
void search_listing_pack(struct search_listing *l, const struct search_index *index, struct buf *parcel);
/* Adds those of a parcel. False: it is malformed. */
bool search_listing_unpack(struct search_listing *l, const struct search_index *index, struct slice parcel);

void search_listings_init(struct search_listings *listings, struct working_memory *memory);
/* Takes the listing, and sets `*listing` to NULL. */
void search_listings_keep(struct search_listings *listings, struct search_listing **listing, int64_t now_ms);
/* NULL if there is none. */
struct search_listing *search_listings_take(struct search_listings *listings, uint64_t name);
/* One that should follow its shard's primary, or NULL. */
struct search_listing *search_listings_take_movable(struct search_listings *listings);
/* Whether the listing may be on its way from the former primary. */
bool search_listings_await(const struct search_listings *listings, uint64_t name, int64_t now_ms);
void search_listings_forget(struct search_listings *listings, uint64_t name);
/* INT64_MAX frees all. */
void search_listings_expire(struct search_listings *listings, int64_t now_ms);

#endif
