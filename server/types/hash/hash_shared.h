/* The shared form of a small hash: its values, and a reference to the template with its names.
 *
 * Clients and files cannot tell it from a listpack: it keeps the order of its fields, and is saved as one. A
 * change that this form cannot take is refused, and hash.c then repeats it on the listpack. */
#ifndef TORC_TYPES_HASH_SHARED_H
#define TORC_TYPES_HASH_SHARED_H

#include "server/types/hash/hash.h"
#include "server/types/hash/hash_template.h"

#define SHARED_VALUES_BYTES_MAX 4096
/* The room for hash_shared_to_listpack: each field has a head and two back lengths. */
#define SHARED_LISTPACK_BYTES_MAX                                                                            \
    (LISTPACK_EMPTY_BYTES + SHARED_VALUES_BYTES_MAX + TEMPLATE_FIELDS_MAX * (TEMPLATE_NAME_MAX + 4))

static inline bool hash_is_shared(const struct entry *e) {
    return entry_encoding(e) == ENC_COMPRESSED;
}
/* A hash holds its template. Call these for a copy of its payload, and before a payload goes. */
void hash_shared_hold(const struct entry *e);
void hash_shared_release(const struct entry *e);

/* NULL if such a hash is not shared. */
struct entry *hash_shared_create(struct hash_templates *registry, struct slice key, const struct slice *pairs,
                                 size_t count);
/* Takes a listpack without deadlines, and returns the hash, shared if it can be. */
struct entry *hash_share(struct hash_templates *registry, struct entry *e);
/* Takes a shared hash, and returns it as a listpack. */
struct entry *hash_unshare(struct entry *e);
/* Writes a listpack with back lengths. */
void hash_shared_to_listpack(const struct entry *e, void *lp);
/* The bytes of the payload after hash_unshare. */
size_t hash_unshared_bytes(const struct entry *e);

/* As hash_set; *e may move. After false the hash has the fields that it had, but some of the
 * new values may be in place. */
bool hash_shared_set(struct entry **e, const struct slice *pairs, size_t count, size_t fields_max,
                     size_t *created);

/* As their namesakes in hash.h. */
struct entry *hash_shared_delete(struct entry *e, const struct slice *fields, size_t count, size_t *deleted);
size_t hash_shared_count(const struct entry *e);
bool hash_shared_get(const struct entry *e, struct slice field, char *scratch, struct slice *value);
void hash_shared_each(const struct entry *e, hash_visit *visit, void *arg);
void hash_shared_random(const struct entry *e, struct rng *rng, size_t count, hash_visit *visit,
                        bool (*go_on)(void *arg), void *arg);

#endif
