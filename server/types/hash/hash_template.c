/* A table of a fixed size counts the sightings of names that have no template, so hashes whose names all
 * differ cost nothing. Frequent names get a template. Each template in a bucket triples the sightings that
 * the next one needs, so rare names cannot crowd out common ones, and the registry stays bounded.
 *
 * A template stays in the registry while any hash uses it. Its encoding is whether it has subsets, and then
 * the names, as in common/base/fields.h. */
#include "server/types/hash/hash_template.h"
#include "common/base/fields.h"
#include "common/base/mem.h"
#include "server/ds/listpack.h"

#define BUCKETS        1024
#define SIGHTINGS      8192
#define SWEEP_BUCKETS  128
#define ADOPTED_SWEEPS (3600 * SWEEP_BUCKETS / BUCKETS) /* an hour */
#define BYTES_MAX      ((size_t)2 << 20)                /* adopted templates may take twice as much */
/* Unused templates stay below this size: a hash that is built field by field passes through them. */
#define KEPT_BYTES ((size_t)32 << 10)

struct sighting {
    uint16_t tag;    /* of the signature */
    uint8_t key_tag; /* of the latest key, so that one key that is written again counts once */
    uint8_t count;
};

struct superset {
    uint64_t filter; /* a bit for each of its names */
    struct hash_template *template;
};

struct hash_templates {
    size_t bytes; /* of the templates */
    unsigned sweep_at;
    struct buf supersets; /* the templates with subsets */
    struct hash_template *buckets[BUCKETS];
    struct sighting sightings[SIGHTINGS];
};

/* --- one template --- */

static size_t template_bytes(const struct hash_template *t) {
    return (size_t)(t->names + t->starts[t->count] - (const char *)t);
}

static size_t subsets_bytes(const struct hash_template *t) {
    return sizeof(*t->subsets) + t->count * sizeof(*t->subsets->with_name);
}

static uint64_t hashes_of(const struct hash_template *t) {
    return __atomic_load_n(&t->holders, __ATOMIC_RELAXED) - 1;
}

void template_release(struct hash_template *t) {
    if (__atomic_sub_fetch(&t->holders, 1, __ATOMIC_ACQ_REL) > 0) return;
    if (t->subsets) mem_free_sized(t->subsets, subsets_bytes(t));
    mem_free_sized(t, template_bytes(t));
}

static void spell_out_base(struct field_list *list) {
    for (unsigned i = 0; list->base && i < list->base->count; i++)
        list->names[i] = template_name(list->base, i);
    list->base = NULL;
}

/* NULL if a name is there twice. */
static struct hash_template *template_create(struct hash_templates *registry, struct field_list *list) {
    spell_out_base(list);
    size_t index_at = sizeof(struct hash_template) + (list->count + 1) * sizeof(uint16_t), index_size = 4;
    while (index_size < 2 * (size_t)list->count)
        index_size *= 2;
    size_t bytes = index_at + index_size;
    for (unsigned i = 0; i < list->count; i++)
        bytes += listpack_run_bytes(list->names[i]);

    struct hash_template *t = mem_zalloc(bytes);
    *t = (struct hash_template){.holders = 1,
                                .signature = list->signature,
                                .registry = registry,
                                .index = (uint8_t *)t + index_at,
                                .names = (char *)t + index_at + index_size,
                                .count = (uint8_t)list->count,
                                .index_mask = (uint8_t)(index_size - 1)};
    t->starts[0] = 0;
    for (unsigned i = 0; i < list->count; i++) {
        uint8_t *slot = template_slot(t, list->names[i]);
        if (*slot) {
            mem_free_sized(t, bytes);
            return NULL;
        }
        *slot = (uint8_t)(i + 1);
        t->starts[i + 1] =
            (uint16_t)(t->starts[i] + listpack_run_put(t->names + t->starts[i], list->names[i]));
    }
    list->is_numbered = false;
    return t;
}

/* How many names at the start of the list are in the template's order. */
static unsigned common_start(const struct hash_template *t, struct field_list *list) {
    const struct hash_template *base = list->base;
    unsigned same = base ? base->count : 0;
    if (base &&
        (t->starts[same] != base->starts[same] || memcmp(t->names, base->names, t->starts[same]) != 0)) {
        spell_out_base(list);
        same = 0;
    }
    while (same < list->count && slice_eq_short(template_name(t, same), list->names[same]))
        same++;
    return same;
}

/* False if the template lacks a name, or a name is there twice. The first `same` are in its order. */
static bool number_names(const struct hash_template *t, struct field_list *list, unsigned same) {
    list->is_numbered = true;
    bool taken[TEMPLATE_FIELDS_MAX] = {false};
    for (unsigned i = 0; i < list->count; i++) {
        int number = i < same ? (int)i : template_find(t, list->names[i]);
        if (number < 0 || taken[number]) return false;
        taken[number] = true;
        list->numbers[i] = (uint8_t)number;
    }
    return true;
}

static bool template_matches(const struct hash_template *t, struct field_list *list) {
    if (t->signature != list->signature || t->count != list->count) return false;
    unsigned same = common_start(t, list);
    list->is_numbered = false;
    return same == list->count || number_names(t, list, same);
}

/* --- the registry --- */

struct hash_templates *hash_templates_create(void) {
    return mem_zalloc(sizeof(struct hash_templates));
}

static void drop(struct hash_templates *registry, struct hash_template **link) {
    struct hash_template *t = *link;
    if (t->subsets) {
        registry->bytes -= subsets_bytes(t);
        struct superset *s = (void *)registry->supersets.ptr;
        while (s->template != t)
            s++;
        registry->supersets.len -= sizeof(*s);
        memmove(s, registry->supersets.ptr + registry->supersets.len, sizeof(*s));
    }
    registry->bytes -= template_bytes(t);
    *link = t->next;
    template_release(t);
}

void hash_templates_destroy(struct hash_templates **registry) {
    for (unsigned i = 0; i < BUCKETS; i++)
        while ((*registry)->buckets[i])
            drop(*registry, &(*registry)->buckets[i]);
    buf_deinit(&(*registry)->supersets);
    mem_free_sized(*registry, sizeof(**registry));
    *registry = NULL;
}

/* Returns how many hashes have had these names lately. Other names with the same counter wear it down. */
static unsigned count_sighting(struct hash_templates *registry, uint64_t signature, struct slice key) {
    struct sighting *s = &registry->sightings[(signature >> 16) % SIGHTINGS];
    struct sighting now = {(uint16_t)(signature >> 48), (uint8_t)template_name_hash(key), 1};
    if (s->tag == now.tag) {
        now.count = s->count + (s->key_tag != now.key_tag && s->count < UINT8_MAX);
    } else if (s->count > 1) {
        s->count--;
        return 0;
    }
    *s = now;
    return now.count;
}

struct hash_template *hash_templates_find(const struct hash_templates *registry, struct field_list *list) {
    struct hash_template *t = registry->buckets[list->signature % BUCKETS];
    while (t && !template_matches(t, list))
        t = t->next;
    return t;
}

static struct hash_template *add(struct hash_templates *registry, struct field_list *list, size_t bytes_max) {
    struct hash_template *t = registry->bytes < bytes_max ? template_create(registry, list) : NULL;
    if (t == NULL) return NULL;
    registry->bytes += template_bytes(t);
    t->next = registry->buckets[t->signature % BUCKETS];
    registry->buckets[t->signature % BUCKETS] = t;
    return t;
}

struct hash_template *hash_templates_learn(struct hash_templates *registry, struct field_list *list,
                                           struct slice key, unsigned sightings_min) {
    if (list->count == 0) return NULL;
    unsigned sightings = count_sighting(registry, list->signature, key);
    for (const struct hash_template *t = registry->buckets[list->signature % BUCKETS]; t; t = t->next)
        sightings /= 3;
    return sightings >= sightings_min ? add(registry, list, BYTES_MAX) : NULL;
}

void hash_templates_sweep(struct hash_templates *registry) {
    for (unsigned i = 0; i < SWEEP_BUCKETS && registry->bytes > KEPT_BYTES; i++) {
        struct hash_template **link = &registry->buckets[registry->sweep_at++ % BUCKETS];
        for (struct hash_template *t; (t = *link) != NULL;) {
            if (t->sweeps_kept) t->sweeps_kept--;
            if (t->sweeps_kept || hashes_of(t))
                link = &t->next;
            else
                drop(registry, link);
        }
    }
}

/* --- subsets --- */

static uint64_t filter_bit(struct slice name) {
    return (uint64_t)1 << (template_name_hash(name) >> 58);
}

static void allow_subsets(struct hash_template *t) {
    if (t->subsets) return;
    t->subsets = mem_zalloc(subsets_bytes(t));
    t->registry->bytes += subsets_bytes(t);
    struct superset s = {0, t};
    for (unsigned i = 0; i < t->count; i++)
        s.filter |= filter_bit(template_name(t, i));
    buf_append(&t->registry->supersets, &s, sizeof(s));
}

struct hash_template *hash_templates_cover(struct hash_templates *registry, struct field_list *list,
                                           struct hash_template *own) {
    if (own) {
        if (list->count >= own->count || !number_names(own, list, 0)) return NULL;
        if (list->count) allow_subsets(own);
        return own;
    }
    const struct superset *s = (void *)registry->supersets.ptr;
    size_t left = registry->supersets.len / sizeof(*s);
    uint64_t filter = 0;
    for (unsigned i = 0; left && i < list->count; i++)
        filter |= filter_bit(list->names[i]);
    for (; left; left--, s++)
        if ((s->filter & filter) == filter && number_names(s->template, list, 0)) return s->template;
    return NULL;
}

/* --- all templates --- */

const struct hash_template *hash_templates_next(const struct hash_templates *registry,
                                                const struct hash_template *t, bool with_adopted) {
    size_t bucket = t ? t->signature % BUCKETS + 1 : 0;
    do {
        t = t ? t->next : NULL;
        while (t == NULL && bucket < BUCKETS && registry->bytes)
            t = registry->buckets[bucket++];
    } while (t && hashes_of(t) == 0 && !(with_adopted && t->sweeps_kept));
    return t;
}

struct template_totals hash_templates_totals(const struct hash_templates *registry) {
    struct template_totals totals = {.bytes = registry->bytes};
    for (const struct hash_template *t = NULL; (t = hash_templates_next(registry, t, false)) != NULL;) {
        unsigned elements = 2u * t->count, back_lengths = elements > LISTPACK_LEAN_MAX ? elements : 0;
        totals.templates++;
        totals.hashes += hashes_of(t);
        totals.saved_bytes += hashes_of(t) * (t->starts[t->count] + back_lengths + 1);
    }
    return totals;
}

size_t hash_templates_bytes(const struct hash_templates *registry) {
    return registry->bytes;
}

static bool name_is_used(const struct hash_template *t, unsigned number) {
    return t->subsets == NULL || __atomic_load_n(&t->subsets->with_name[number], __ATOMIC_RELAXED) ||
           __atomic_load_n(&t->subsets->hashes, __ATOMIC_RELAXED) < hashes_of(t);
}

void template_encode(const struct hash_template *t, bool with_adopted, struct buf *out) {
    struct field_list used;
    field_list_init(&used, NULL);
    for (unsigned i = 0; i < t->count; i++)
        if ((with_adopted && t->sweeps_kept) || name_is_used(t, i))
            field_list_add(&used, template_name(t, i));
    /* A copy merges templates with equal names. It must get the order that needs no numbers here. */
    const struct hash_template *equal = hash_templates_find(t->registry, &used);
    fields_put_number(out, t->subsets != NULL);
    for (unsigned i = 0; i < used.count; i++)
        fields_put_bytes(out, equal ? template_name(equal, i) : used.names[i]);
}

void hash_templates_adopt(struct hash_templates *registry, struct slice text) {
    struct fields in = {.rest = text};
    struct field_list list;
    field_list_init(&list, NULL);
    bool has_subsets = fields_number(&in, 1);
    while (in.rest.len)
        if (!field_list_add(&list, fields_bytes(&in))) return;
    if (in.damaged || list.count == 0) return;
    struct hash_template *t = hash_templates_find(registry, &list);
    if (t == NULL) t = add(registry, &list, 2 * BYTES_MAX);
    if (t == NULL) return;
    t->sweeps_kept = ADOPTED_SWEEPS;
    if (has_subsets) allow_subsets(t);
}
