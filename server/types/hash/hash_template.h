/* Templates: the field names that many small hashes have in common, stored once.
 *
 * A template is a set of names, in the order in which it was first seen. These never change, and its last
 * holder frees it, on any thread. A registry finds the template for a hash's names, and belongs to one
 * thread. */
#ifndef TORC_TYPES_HASH_TEMPLATE_H
#define TORC_TYPES_HASH_TEMPLATE_H

#include "common/base/buf.h"
#include "common/base/hash.h"
#include "common/base/num.h"

#define TEMPLATE_AUX        "torc-template"
#define TEMPLATE_FIELDS_MAX 128
#define TEMPLATE_NAME_MAX   63 /* so that its head in a listpack is one byte */
/* Names get a template when so many hashes have had them. Builds for tests share as much as they can. */
#ifdef TORC_DEBUG
#define TEMPLATE_SIGHTINGS_MIN 2
#else
#define TEMPLATE_SIGHTINGS_MIN 8
#endif

/* The hashes that have only some of a template's names. The counts are atomic, and may wrap. */
struct subset_counts {
    uint32_t hashes;
    uint32_t with_name[];
};

struct hash_template {
    uint64_t holders; /* atomic: its hashes, and the registry */
    uint64_t signature;
    struct hash_templates *registry;
    struct hash_template *next;    /* in its bucket of the registry */
    struct subset_counts *subsets; /* owned; NULL until a hash uses only some of its names */
    uint16_t sweeps_kept;          /* it stays for so many, although no hash uses it */
    uint8_t *index;                /* by open addressing: the number of a name plus one, or 0 */
    char *names;                   /* a run of listpack elements */
    uint8_t count, index_mask;
    uint16_t starts[]; /* of each name's element, and then the end of the last */
};

/* It needs no secret: a collision only lengthens a short search, or leaves a hash unshared. */
static inline uint64_t template_name_hash(struct slice name) {
    return XXH3_64bits(name.ptr, name.len);
}
static inline struct slice template_name(const struct hash_template *t, unsigned number) {
    return (struct slice){t->names + t->starts[number] + 1, t->starts[number + 1] - t->starts[number] - 1u};
}
/* The slot of the index that has this name, or the free one where it would go. */
static inline uint8_t *template_slot(const struct hash_template *t, struct slice name) {
    for (uint64_t at = template_name_hash(name);; at++) {
        uint8_t *slot = &t->index[at & t->index_mask];
        if (*slot == 0 || slice_eq_short(template_name(t, *slot - 1u), name)) return slot;
    }
}
/* The number of a name; -1 if the template lacks it. */
static inline int template_find(const struct hash_template *t, struct slice name) {
    if (t->count == 1) return slice_eq_short(template_name(t, 0), name) - 1;
    return *template_slot(t, name) - 1;
}

static inline void template_hold(struct hash_template *t) {
    __atomic_add_fetch(&t->holders, 1, __ATOMIC_RELAXED);
}
void template_release(struct hash_template *t);

/* The names of one hash, in its order. */
struct field_list {
    const struct hash_template *base; /* or NULL: its names come first, and are not in `names` yet */
    unsigned count;
    uint64_t signature; /* the sum of the names' hashes, which does not depend on their order */
    struct slice names[TEMPLATE_FIELDS_MAX];
    /* Set when a template is found: whether it has another order or more names, and each name's number. */
    bool is_numbered;
    uint8_t numbers[TEMPLATE_FIELDS_MAX];
};

static inline void field_list_init(struct field_list *list, const struct hash_template *base) {
    list->base = base;
    list->count = base ? base->count : 0;
    list->signature = base ? base->signature : 0;
}
/* False if no template can have this name. An integer is short in a listpack, and usually an id. */
static inline bool field_list_add(struct field_list *list, struct slice name) {
    int64_t number;
    if (list->count == TEMPLATE_FIELDS_MAX || name.len > TEMPLATE_NAME_MAX) return false;
    if (name.len && name.ptr[0] <= '9' && num_parse_int64(name.ptr, name.len, &number)) return false;
    list->names[list->count++] = name;
    list->signature += template_name_hash(name);
    return true;
}

struct hash_templates *hash_templates_create(void);
/* Hashes that remain can still be read and freed. */
void hash_templates_destroy(struct hash_templates **registry);
/* The template with exactly these names, or NULL. Templates are borrowed until the next sweep. */
struct hash_template *hash_templates_find(const struct hash_templates *registry, struct field_list *list);
/* Counts names without a template for the hash at `key`, and makes one after so many sightings. NULL until
 * then, and if a name is there twice. */
struct hash_template *hash_templates_learn(struct hash_templates *registry, struct field_list *list,
                                           struct slice key, unsigned sightings_min);
/* A template that has these names and more: `own` if that is not NULL, and otherwise one that has had such
 * subsets before. NULL if there is none. */
struct hash_template *hash_templates_cover(struct hash_templates *registry, struct field_list *list,
                                           struct hash_template *own);

/* The template in use that follows `t`, or the first if that is NULL. `with_adopted` includes those that
 * still await their hashes. */
const struct hash_template *hash_templates_next(const struct hash_templates *registry,
                                                const struct hash_template *t, bool with_adopted);
/* Leaves out the names that no hash has, but with `with_adopted` not those of an adopted template. */
void template_encode(const struct hash_template *t, bool with_adopted, struct buf *out);
/* Adds an encoded template, whose hashes will arrive. An invalid text is ignored. */
void hash_templates_adopt(struct hash_templates *registry, struct slice text);

struct template_totals {
    uint64_t templates, hashes, bytes; /* only `bytes` includes the templates that no hash uses */
    uint64_t saved_bytes;              /* about how much more memory the hashes would take as listpacks */
};
struct template_totals hash_templates_totals(const struct hash_templates *registry);
/* The `bytes` of the totals, without a walk. */
size_t hash_templates_bytes(const struct hash_templates *registry);
/* Frees some templates that no hash uses. Call it once a second. */
void hash_templates_sweep(struct hash_templates *registry);

#endif
