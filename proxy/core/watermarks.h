/* The highest position of each shard that one client, or all clients of a service, may have seen.
 *
 * A watermark is valid or lost. It is lost when a reply came without a position, and valid again once a
 * request that was sent to the shard's primary after that has brought one. A counter of the losses, the
 * clock, tells "after".
 *
 * A service's watermarks are the one table that several threads write, under a mutex: a reply may leave only
 * when every thread knows its position, and a call through all threads would cost more than the read. */
#ifndef TORC_PROXY_WATERMARKS_H
#define TORC_PROXY_WATERMARKS_H

#include "proxy/core/position.h"

struct watermarks;

/* For one client. All are lost at first, unless it has seen nothing yet. */
struct watermarks *watermarks_create(bool has_seen_nothing);
void watermarks_destroy(struct watermarks **w);
/* Those of all clients. `shared` is crew.watermarks, and is filled on first use. */
struct watermarks *watermarks_shared(struct watermarks **shared);
/* Loses them, if they exist. */
void watermarks_lose_shared(struct watermarks **shared);

/* Writes the position that a replica needs, without a stream if the watermark is lost. `latest` is the
 * primary's last known one, whose stream stands in for a shard of which nothing was seen. Returns the
 * clock. */
uint64_t watermarks_get(struct watermarks *w, uint16_t shard, const struct position *latest,
                        struct position *need);
/* A reply was given at or before `seen`, which may be unknown. `sent_at` is the clock before its request was
 * sent. */
void watermarks_raise(struct watermarks *w, uint16_t shard, const struct position *seen, uint64_t sent_at);
/* A reply may have shown data of any shard. */
void watermarks_lose(struct watermarks *w);

#endif
