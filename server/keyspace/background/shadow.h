/* A second set of databases, which is filled in the background and then either replaces the served ones
 * atomically or is discarded. Its keys count as used memory, but are invisible to clients and are neither
 * expired nor evicted. */
#ifndef TORC_KEYSPACE_SHADOW_H
#define TORC_KEYSPACE_SHADOW_H

#include "server/keyspace/state/registry.h"

struct shadow;

struct shadow *shadow_create(struct keyspace *ks);
/* Returns the database with this index (borrowed), creating it on first use; NULL if out of range. */
struct database *shadow_database(struct shadow *shadow, int64_t index);
/* The pins that sort its keys; borrowed. They must be set before its first key. */
struct pins *shadow_pins(struct shadow *shadow);
/* Copies an item of the state that comes with its data. An item of a cache is loaded at once. Does nothing if
 * `entry` is NULL. */
void shadow_add_state(struct shadow *shadow, const struct state_entry *entry, struct slice text);
/* Empties the served databases as FLUSHALL does, and serves the shadow's data instead. Takes the shadow. */
void shadow_serve(struct shadow **shadow);
/* Moves a few keys into the served databases, which keep their other keys, and returns true. When none is
 * left, it also serves the shadow's state, takes the shadow, and returns false. Nothing is
 * journaled. The shadow's pins must be those of the keyspace. */
bool shadow_merge_step(struct shadow **shadow);
/* Destroys the shadow; the reaper frees its keys in the background. */
void shadow_discard(struct shadow **shadow);
size_t shadow_count(const struct shadow *shadow);

#endif
