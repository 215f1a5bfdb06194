/* The payload of a shared hash:
 *
 *      ┌─────────── 6 bytes ────────────┬────────── if NUMBERED ──────────┬──────────────────────────────┐
 *      │ address of template | NUMBERED │ count │ the number of each name │ values, as listpack elements │
 *      └────────────────────────────────┴─────────────────────────────────┴──────────────────────────────┘
 *
 * Numbers serve a hash with another order than its template's, as from a client that writes a Go map. They
 * also let a hash keep its template when it loses fields, since a deletion must not bring all names back. */
#include "server/types/hash/hash_shared.h"
#include "common/base/panic.h"

#define SUBSET_SIGHTINGS_MIN 80 /* a template of its own saves a subset only its numbers */
#define ADDRESS_BYTES        6
#define NUMBERED             ((uint64_t)1)

struct view {
    struct hash_template *template;
    const uint8_t *numbers; /* NULL: it has all names, in the template's order */
    unsigned count;
    char *values;
    size_t bytes; /* of the values */
};

static inline struct view view_of(const struct entry *e) {
    char *payload = entry_payload(e);
    /* One load, which includes the two bytes before the payload. */
    uint64_t word;
    memcpy(&word, payload + ADDRESS_BYTES - sizeof(word), sizeof(word));
    word >>= 8 * (sizeof(word) - ADDRESS_BYTES);
    struct hash_template *t = (struct hash_template *)(uintptr_t)(word & ~NUMBERED);
    if (!(word & NUMBERED))
        return (struct view){t, NULL, t->count, payload + ADDRESS_BYTES, e->size - ADDRESS_BYTES};
    const uint8_t *count = (const uint8_t *)payload + ADDRESS_BYTES;
    size_t head = ADDRESS_BYTES + 1 + *count;
    return (struct view){t, count + 1, *count, payload + head, e->size - head};
}

size_t hash_shared_count(const struct entry *e) {
    return view_of(e).count;
}

/* --- holding the template --- */

/* A hash without fields is about to be deleted, and is not counted. */
static inline bool is_subset(const struct view *v) {
    return v->count < v->template->count && v->count > 0;
}

static void count_subset(const struct view *v, int change) {
    struct subset_counts *counts = v->template->subsets;
    __atomic_add_fetch(&counts->hashes, (uint32_t)change, __ATOMIC_RELAXED);
    for (unsigned i = 0; i < v->count; i++)
        __atomic_add_fetch(&counts->with_name[v->numbers[i]], (uint32_t)change, __ATOMIC_RELAXED);
}

/* A subset becomes another of the same template. Atomic changes are dear, so equal names are skipped. */
static void recount_subset(const struct view *old, const struct field_list *now) {
    uint32_t *with_name = old->template->subsets->with_name;
    unsigned kept = 0;
    for (unsigned i = 0; i < old->count; i++) {
        if (kept < now->count && now->numbers[kept] == old->numbers[i])
            kept++;
        else
            __atomic_sub_fetch(&with_name[old->numbers[i]], 1, __ATOMIC_RELAXED);
    }
    for (unsigned i = kept; i < now->count; i++)
        __atomic_add_fetch(&with_name[now->numbers[i]], 1, __ATOMIC_RELAXED);
}

void hash_shared_hold(const struct entry *e) {
    struct view v = view_of(e);
    template_hold(v.template);
    if (is_subset(&v)) count_subset(&v, 1);
}

void hash_shared_release(const struct entry *e) {
    struct view v = view_of(e);
    if (is_subset(&v)) count_subset(&v, -1);
    template_release(v.template);
}

/* --- reading --- */

static inline struct slice name_at(const struct view *v, unsigned position) {
    return template_name(v->template, v->numbers ? v->numbers[position] : position);
}

/* -1 if the hash lacks the field. */
static inline int position_of(const struct view *v, struct slice field) {
    int number = template_find(v->template, field);
    if (number < 0 || v->numbers == NULL) return number;
    const uint8_t *found = memchr(v->numbers, number, v->count);
    return found ? (int)(found - v->numbers) : -1;
}

bool hash_shared_get(const struct entry *e, struct slice field, char *scratch, struct slice *value) {
    struct view v = view_of(e);
    int position = position_of(&v, field);
    if (position < 0) return false;
    *value = listpack_get(v.values, listpack_run_skip(v.values, (unsigned)position), scratch);
    return true;
}

void hash_shared_each(const struct entry *e, hash_visit *visit, void *arg) {
    struct view v = view_of(e);
    char digits[LISTPACK_INT_CHARS];
    for (uint32_t i = 0, at = 0; at < v.bytes; i++, at += listpack_run_skip(v.values + at, 1))
        visit(arg, name_at(&v, i), listpack_get(v.values, at, digits));
}

void hash_shared_random(const struct entry *e, struct rng *rng, size_t count, hash_visit *visit,
                        bool (*go_on)(void *arg), void *arg) {
    struct view v = view_of(e);
    char digits[LISTPACK_INT_CHARS];
    uint32_t starts[TEMPLATE_FIELDS_MAX], known = 0;
    starts[0] = 0;
    for (; count && (!go_on || go_on(arg)); count--) {
        unsigned position = (unsigned)rng_below(rng, v.count);
        for (; known < position; known++)
            starts[known + 1] = starts[known] + listpack_run_skip(v.values + starts[known], 1);
        visit(arg, name_at(&v, position), listpack_get(v.values, starts[position], digits));
    }
}

void hash_shared_to_listpack(const struct entry *e, void *lp) {
    struct view v = view_of(e);
    listpack_init(lp);
    for (uint32_t i = 0, at = 0; at < v.bytes; i++) {
        listpack_append_element(lp, name_at(&v, i).ptr - 1);
        at += listpack_append_element(lp, v.values + at);
    }
}

size_t hash_unshared_bytes(const struct entry *e) {
    char lp[SHARED_LISTPACK_BYTES_MAX];
    hash_shared_to_listpack(e, lp);
    return listpack_lean_bytes(lp);
}

/* --- a hash with other fields than before --- */

struct draft {
    struct field_list fields;
    size_t bytes;
    char values[SHARED_VALUES_BYTES_MAX];
};

static void draft_init(struct draft *d, const struct hash_template *base) {
    field_list_init(&d->fields, base);
    d->bytes = 0;
}

static bool draft_add_value(struct draft *d, struct slice value) {
    if (d->bytes + value.len + LISTPACK_ELEMENT_ROOM > sizeof(d->values)) return false;
    d->bytes += listpack_run_put(d->values + d->bytes, value);
    return true;
}

static bool draft_add_elements(struct draft *d, const char *elements, size_t bytes) {
    if (d->bytes + bytes > sizeof(d->values)) return false;
    memcpy(d->values + d->bytes, elements, bytes);
    d->bytes += bytes;
    return true;
}

static size_t draft_payload_bytes(const struct draft *d) {
    return ADDRESS_BYTES + (d->fields.is_numbered ? 1 + d->fields.count : 0) + d->bytes;
}

/* `e` has room for the payload. */
static struct entry *draft_write(const struct draft *d, struct hash_template *t, struct entry *e) {
    char *payload = entry_payload(e);
    uint64_t word = (uintptr_t)t | (d->fields.is_numbered ? NUMBERED : 0);
    must(word >> 8 * ADDRESS_BYTES == 0);
    memcpy(payload, &word, ADDRESS_BYTES);
    if (d->fields.is_numbered) {
        payload[ADDRESS_BYTES] = (char)d->fields.count;
        memcpy(payload + ADDRESS_BYTES + 1, d->fields.numbers, d->fields.count);
    }
    memcpy(payload + e->size - d->bytes, d->values, d->bytes);
    return e;
}

/* `own` is as for hash_templates_cover. */
static struct hash_template *choose_template(struct hash_templates *registry, struct field_list *fields,
                                             struct slice key, struct hash_template *own) {
    struct hash_template *exact = hash_templates_find(registry, fields);
    if (exact) return exact;
    struct hash_template *wider = hash_templates_cover(registry, fields, own);
    exact =
        hash_templates_learn(registry, fields, key, wider ? SUBSET_SIGHTINGS_MIN : TEMPLATE_SIGHTINGS_MIN);
    return exact ? exact : wider;
}

/* Replaces the contents of *e, if the draft's names have a template. */
static bool draft_store(struct draft *d, struct hash_templates *registry, struct hash_template *own,
                        struct entry **e) {
    struct hash_template *t = choose_template(registry, &d->fields, entry_key(*e), own);
    if (t == NULL) return false;
    struct view old = hash_is_shared(*e) ? view_of(*e) : (struct view){0};
    bool stays_subset = old.template == t && is_subset(&old) && d->fields.count && d->fields.count < t->count;
    if (stays_subset)
        recount_subset(&old, &d->fields);
    else if (old.template)
        hash_shared_release(*e); /* the registry still holds the template */
    *e = draft_write(d, t, entry_reshape(*e, ENC_COMPRESSED, draft_payload_bytes(d)));
    if (!stays_subset) hash_shared_hold(*e);
    return true;
}

struct entry *hash_shared_create(struct hash_templates *registry, struct slice key, const struct slice *pairs,
                                 size_t count) {
    struct draft d;
    draft_init(&d, NULL);
    for (size_t i = 0; i < count; i++)
        if (!field_list_add(&d.fields, pairs[2 * i])) return NULL;
    struct hash_template *t = choose_template(registry, &d.fields, key, NULL);
    if (t == NULL) return NULL;
    for (size_t i = 0; i < count; i++)
        if (!draft_add_value(&d, pairs[2 * i + 1])) return NULL;
    size_t bytes = draft_payload_bytes(&d);
    struct entry *e = entry_create(VALUE_HASH, ENC_COMPRESSED, key, ENTRY_NO_DEADLINE, NULL, bytes);
    hash_shared_hold(draft_write(&d, t, e));
    return e;
}

/* False if the fields of the lean listpack cannot be shared. */
static __attribute__((flatten)) bool draft_add_listpack(struct draft *d, const char *lp) {
    char digits[LISTPACK_INT_CHARS]; /* a name that needs them is refused */
    for (uint32_t at = listpack_first(lp); at; at = listpack_lean_next(lp, at)) {
        if (!field_list_add(&d->fields, listpack_get(lp, at, digits))) return false;
        at = listpack_lean_next(lp, at);
        if (!draft_add_elements(d, lp + at, listpack_run_skip(lp + at, 1))) return false;
    }
    return true;
}

struct entry *hash_share(struct hash_templates *registry, struct entry *e) {
    struct draft d;
    draft_init(&d, NULL);
    if (draft_add_listpack(&d, entry_payload(e))) draft_store(&d, registry, NULL, &e);
    return e;
}

struct entry *hash_unshare(struct entry *e) {
    char lp[SHARED_LISTPACK_BYTES_MAX];
    hash_shared_to_listpack(e, lp);
    hash_shared_release(e);
    e = entry_reshape(e, ENC_LISTPACK, listpack_lean_bytes(lp));
    listpack_to_lean(entry_payload(e), lp);
    return e;
}

/* --- changing --- */

static inline bool replace_value(struct entry **e, const struct view *v, unsigned position,
                                 struct slice value) {
    char *old = v->values + listpack_run_skip(v->values, position);
    size_t before = listpack_run_skip(old, 1), after = listpack_run_bytes(value);
    if (after == before) {
        listpack_run_put(old, value);
        return true;
    }
    if (v->bytes - before + after > SHARED_VALUES_BYTES_MAX) return false;
    size_t at = (size_t)(old - (char *)*e), tail = (size_t)(v->values + v->bytes - old) - before;
    size_t payload_bytes = (*e)->size - before + after;
    if (after > before) *e = entry_reshape(*e, ENC_COMPRESSED, payload_bytes);
    memmove((char *)*e + at + after, (char *)*e + at + before, tail);
    listpack_run_put((char *)*e + at, value);
    if (after < before) *e = entry_reshape(*e, ENC_COMPRESSED, payload_bytes);
    return true;
}

/* The template with the names of `t` and of the pairs; `t` if there is none. Hashes that have lost different
 * fields, and then gain the same one, meet there. */
static struct hash_template *widened(struct hash_template *t, const struct slice *const *pairs, size_t count,
                                     struct slice key) {
    struct field_list all;
    field_list_init(&all, t);
    for (size_t i = 0; i < count; i++)
        if (template_find(t, pairs[i][0]) < 0 && !field_list_add(&all, pairs[i][0])) return t;
    struct hash_template *wider = choose_template(t->registry, &all, key, t);
    return wider ? wider : t;
}

static __attribute__((noinline)) bool append_fields(struct entry **e, const struct slice *const *pairs,
                                                    size_t count) {
    struct view v = view_of(*e);
    struct draft d;
    draft_init(&d, v.numbers ? NULL : v.template);
    for (unsigned i = 0; v.numbers && i < v.count; i++)
        field_list_add(&d.fields, name_at(&v, i));
    draft_add_elements(&d, v.values, v.bytes);
    for (size_t i = 0; i < count; i++)
        if (!field_list_add(&d.fields, pairs[i][0]) || !draft_add_value(&d, pairs[i][1])) return false;
    struct hash_template *t = v.template;
    return draft_store(&d, t->registry, v.count < t->count ? widened(t, pairs, count, entry_key(*e)) : t, e);
}

bool hash_shared_set(struct entry **e, const struct slice *pairs, size_t count, size_t fields_max,
                     size_t *created) {
    const struct slice *new_pairs[TEMPLATE_FIELDS_MAX];
    size_t new_count = 0;
    if (count > TEMPLATE_FIELDS_MAX) return false;
    for (const struct slice *pair = pairs; pair < pairs + 2 * count; pair += 2) {
        struct view v = view_of(*e);
        int position = position_of(&v, pair[0]);
        if (position < 0) new_pairs[new_count++] = pair;
        if (v.count + new_count > fields_max) return false;
        if (position >= 0 && !replace_value(e, &v, (unsigned)position, pair[1])) return false;
    }
    if (new_count && !append_fields(e, new_pairs, new_count)) return false;
    *created += new_count;
    return true;
}

static uint64_t signature_of(const struct view *v) {
    if (v->count == v->template->count) return v->template->signature;
    uint64_t signature = 0;
    for (unsigned i = 0; i < v->count; i++)
        signature += template_name_hash(name_at(v, i));
    return signature;
}

struct entry *hash_shared_delete(struct entry *e, const struct slice *fields, size_t count, size_t *deleted) {
    struct view v = view_of(e);
    bool is_gone[TEMPLATE_FIELDS_MAX] = {false};
    unsigned gone = 0;
    uint64_t gone_signature = 0;
    for (size_t i = 0; i < count; i++) {
        int position = position_of(&v, fields[i]);
        if (position < 0 || is_gone[position]) continue;
        is_gone[position] = true;
        gone++;
        gone_signature += template_name_hash(fields[i]);
    }
    if (gone == 0) return e;

    struct draft d;
    draft_init(&d, NULL);
    d.fields.signature = signature_of(&v) - gone_signature;
    const char *rest = v.values;
    unsigned kept = 0; /* values at the start of `rest` */
    for (unsigned i = 0; i < v.count; i++) {
        if (!is_gone[i]) {
            d.fields.names[d.fields.count++] = name_at(&v, i);
            kept++;
            continue;
        }
        uint32_t bytes = listpack_run_skip(rest, kept);
        draft_add_elements(&d, rest, bytes);
        rest += bytes + listpack_run_skip(rest + bytes, 1);
        kept = 0;
    }
    draft_add_elements(&d, rest, (size_t)(v.values + v.bytes - rest));
    bool is_stored = draft_store(&d, v.template->registry, v.template, &e);
    must(is_stored);
    *deleted += gone;
    return e;
}
