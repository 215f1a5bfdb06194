/* The latest batch of each sender of SETTLE. It is journaled in one transaction with the batch's writes, and
 * saved with the keys. So every copy of the data knows which batches it contains. */
#ifndef TORC_SETTLEMENT_SENDERS_H
#define TORC_SETTLEMENT_SENDERS_H

#include "server/keyspace/state/registry.h"

struct sender_mark {
    int64_t number, at_ms;
    int64_t applied;  /* 0: the number was withdrawn */
    int64_t rejected; /* changes of the batch */
};

struct senders {
    struct keyspace *keyspace;
    int64_t origin; /* the time of the first SETTLE on this data; 0: there was none */
    struct map by_name;
    struct link by_age;
};

/* Its owner is the struct senders. */
extern const struct state_kind senders_state;

void senders_init(struct senders *all, struct keyspace *ks);
void senders_deinit(struct senders *all);
/* An unknown sender's mark is all zero. False: it is unknown, and there is no room for it. */
bool senders_find(const struct senders *all, struct slice name, struct sender_mark *mark);
/* Stores and journals an origin, unless there is one. The caller ends the unit. */
void senders_ensure_origin(struct senders *all, int64_t now_ms);
/* Stores and journals the mark. The caller ends the unit. */
void senders_write(struct senders *all, struct slice name, const struct sender_mark *mark);

#endif
