/* Reads a hash as a client sees it at a given time, without deleting or hiding its due fields. */
#ifndef TORC_SEARCH_HASH_FIELDS_H
#define TORC_SEARCH_HASH_FIELDS_H

#include "server/types/hash/hash.h"

/* As hash_get and hash_each. */
bool search_hash_get(const struct entry *e, int64_t now_ms, struct slice field, char *scratch,
                     struct slice *value);
void search_hash_each(const struct entry *e, int64_t now_ms, hash_visit *visit, void *arg);

/* Of a field that exists; INT64_MAX: none. */
int64_t search_hash_deadline(const struct entry *e, struct slice field);
/* The same of any field that is not due. Below `now_ms`: all are due. */
int64_t search_hash_exists_until(const struct entry *e, int64_t now_ms);

#endif
