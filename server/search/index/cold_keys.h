/* The keys that an index covers and whose values are on disk. They are fetched in order, many at once. */
#ifndef TORC_SEARCH_COLD_KEYS_H
#define TORC_SEARCH_COLD_KEYS_H

#include "server/keyspace/disk/fetch.h"

struct search_cold_key {
    struct link link;
    struct fetch_claim claim;
    struct slice name; /* its bytes follow */
};

struct search_cold_keys {
    struct link waiting, fetching, unreadable;
    struct map by_name; /* all of them */
    size_t fetching_count;
    int64_t failed_ms; /* when the latest of the unreadable ones failed */
    struct buf error;  /* of the first */
};

void search_cold_keys_init(struct search_cold_keys *keys, const struct keyspace *ks);
void search_cold_keys_deinit(struct search_cold_keys *keys);

void search_cold_keys_add(struct search_cold_keys *keys, struct slice name);
/* Any key has been deleted, or has a value in memory now. */
void search_cold_keys_note_change(struct search_cold_keys *keys, struct slice name);
/* Whether a scan should rest. */
bool search_cold_keys_are_many(const struct search_cold_keys *keys);
/* Whether search_cold_keys_take would return no key, and begin no read. */
bool search_cold_keys_wait(const struct search_cold_keys *keys, const struct keyspace *ks);
/* The first key, once its value is in memory. One that cannot be read stays, and is tried again later.
 * Without `may_wait` it blocks for that. */
struct search_cold_key *search_cold_keys_take(struct search_cold_keys *keys, struct database *db,
                                              bool may_wait);
/* The error of a key that cannot be read, or NULL. */
const char *search_cold_keys_error(const struct search_cold_keys *keys);
void search_cold_key_destroy(struct search_cold_key **key);

#endif
