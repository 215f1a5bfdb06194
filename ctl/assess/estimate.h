/* Predicts `used_memory` of one server, from one pass over some or all keys. */
#ifndef TORC_CTL_ASSESS_ESTIMATE_H
#define TORC_CTL_ASSESS_ESTIMATE_H

#include "ctl/assess/report.h"
#include "server/value/entry.h"

struct estimate;

struct estimate *estimate_create(void);
void estimate_destroy(struct estimate **e);
/* Adds a key that represents `weight` keys of the source. `key` is borrowed. */
void estimate_add(struct estimate *e, const struct entry *key, double weight);
void estimate_add_bytes(struct estimate *e, double bytes);
/* Counts the per-slot hash tables that shards would need for a database with `keys` keys in `slots` slots. */
void estimate_add_database(struct estimate *e, uint64_t keys, unsigned slots);
/* Writes the predicted sizes to `out`, whose key count, options and remarks on users must be set already. The
 * memory of all that was added is multiplied by `scale`. */
void estimate_finish(struct estimate *e, struct io *io, double scale, struct assessment *out);

#endif
