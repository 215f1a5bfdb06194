/* Predicts `used_memory` of one server, from one pass over some or all keys. */
#ifndef TORC_CTL_ASSESS_ESTIMATE_H
#define TORC_CTL_ASSESS_ESTIMATE_H

#include "ctl/assess/report.h"
#include "server/value/entry.h"

struct estimate;

struct estimate *estimate_create(void);
void estimate_destroy(struct estimate **e);
/* The borrowed key stands for `weight` keys of the source. */
void estimate_add(struct estimate *e, const struct entry *key, double weight);
void estimate_add_bytes(struct estimate *e, double bytes);
/* Counts the tables that shards would have for a database with these keys, spread over `slots` slots. */
void estimate_add_database(struct estimate *e, uint64_t keys, unsigned slots);
/* Sets the memory in `out`, whose keys, options and users must be set. The added keys and bytes are
 * multiplied by `scale`. */
void estimate_finish(struct estimate *e, struct io *io, double scale, struct assessment *out);

#endif
