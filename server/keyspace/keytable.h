/* A table of entries with the sums over them: all keys of a database, or those of one of its slots. */
#ifndef TORC_KEYSPACE_KEYTABLE_H
#define TORC_KEYSPACE_KEYTABLE_H

#include "common/base/hash.h"
#include "server/ds/table.h"
#include "server/keyspace/key_counts.h"

struct keytable {
    struct table table; /* its index of deadlines is owned here, and there from the first deadline on */
    int walk_db;        /* the database's number when the walk under way began */
    uint32_t walk_stop; /* the table's position in that walk, if it has one */
    uint16_t slot;      /* 0 without slots */
    uint16_t position;  /* in the lists of the slot index */
    struct key_counts sums;
};

/* Stands for the table of each slot that has none. It is empty, and must not be written. */
extern const struct keytable keytable_none;

void keytable_init(struct keytable *kt, const struct hash_secret *secret); /* borrows the secret */
/* Makes the table empty, after a copy of the struct has taken over its contents. */
void keytable_forget(struct keytable *kt);
/* What a table and its entries take, when one of these takes so much on average. */
size_t keytable_bytes(const struct keytable *kt, size_t entry_bytes);
/* Frees all that a table holds, at once; the struct itself is the caller's. Needs nothing of the database. */
void keytable_destroy(struct keytable *kt);
/* Its index of deadlines alone. */
void keytable_deinit_deadlines(struct keytable *kt);

#endif
