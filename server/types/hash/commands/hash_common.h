/* What hash.c shares with the commands on the deadlines of fields. */
#ifndef TORC_COMMANDS_HASH_COMMON_H
#define TORC_COMMANDS_HASH_COMMON_H

#include "server/keyspace/request/keys.h"
#include "server/types/hash/hash.h"

static inline struct hash_rules keyspace_hash_rules(const struct keyspace *ks) {
    struct value_rules rules = keyspace_value_rules(ks);
    return hash_rules_from(&rules);
}

/* Sets `count` fields of an opened key, which it creates if it is absent; they lose their deadlines. Returns
 * how many are new. */
size_t hash_set_fields(struct call *call, struct key_ref *ref, const struct slice *pairs, size_t count);
/* The same for one field, which keeps its deadline. */
void hash_update_field(struct call *call, struct key_ref *ref, const struct slice pair[2]);

/* `e` may be NULL in both. */
bool hash_has_field(const struct entry *e, struct slice field);
void hash_reply_field(struct call *call, const struct entry *e, struct slice field); /* its value, or null */

/* Whether this call of HGETEX, HEXPIRE or a relative would give a deadline to a field of `e`, which may have
 * any type but no such deadlines yet. It replies nothing. */
bool hash_gets_first_deadline(const struct call *call, const struct entry *e);

/* Journals the deadline of a field of argv[1], if it has one: a replayed HSET takes it away. */
void hash_journal_deadline(struct call *call, const struct entry *e, struct slice field);

#endif
