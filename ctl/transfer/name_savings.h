/* Estimates how much memory a server saves by sharing the field names of hashes, by sharing them too. */
#ifndef TORC_CTL_NAME_SAVINGS_H
#define TORC_CTL_NAME_SAVINGS_H

#include "ctl/transfer/shards.h"
#include "server/value/entry.h"

/* Zero-initialised is valid, and so is the state after name_savings_deinit. */
struct name_savings {
    struct hash_templates *registry;
};

/* Whether all these servers and their replicas share names. */
bool name_savings_apply(const struct shards *shards);

void name_savings_deinit(struct name_savings *s);
/* For each template that the servers get before the keys. */
void name_savings_adopt(struct name_savings *s, struct slice template);
/* Once for each key: bytes that it takes less on a server. */
size_t name_savings_of(struct name_savings *s, const struct entry *e);

#endif
