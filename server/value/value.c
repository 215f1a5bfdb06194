/* The types side by side. Inline payloads go with their entry; only what a payload points to is the type's
 * own business. */
#include "server/value/value.h"
#include "common/base/panic.h"
#include "common/base/slab.h"
#include "server/value/cold.h"

#define DECLARE_TABLE(NAME, name) extern const struct type_table name##_type;
#define KIND(NAME, encoding)      (VALUE_##NAME | (encoding) << ENTRY_TYPE_BITS)
#define LIST_TABLE(NAME, name)                                                                               \
    [KIND(NAME, ENC_INT)] = &name##_type, [KIND(NAME, ENC_BYTES)] = &name##_type,                            \
                [KIND(NAME, ENC_HEAP)] = &name##_type, [KIND(NAME, ENC_LISTPACK)] = &name##_type,            \
                [KIND(NAME, ENC_INTSET)] = &name##_type, [KIND(NAME, ENC_TREE)] = &name##_type,              \
                [KIND(NAME, ENC_COMPRESSED)] = &name##_type, [KIND(NAME, ENC_COLD)] = &cold_type,
VALUE_TYPE_LIST(DECLARE_TABLE)
const struct type_table *const type_tables[256] = {VALUE_TYPE_LIST(LIST_TABLE)};

bool value_type_by_name(struct slice name, enum value_type *out) {
    for (unsigned t = 0; t < VALUE_TYPES; t++) {
        if (!slice_is(name, type_tables[t]->name)) continue;
        *out = t;
        return true;
    }
    return false;
}

size_t value_effort(const struct entry *e) {
    return entry_has_pointer(e) ? type_of(e)->storage->effort(e) : 1;
}

bool value_free_step(struct entry *e, size_t *budget) {
    bool holds_memory = entry_has_pointer(e) || entry_encoding(e) >= ENC_COMPRESSED;
    if (holds_memory && !type_of(e)->storage->release(e, budget)) return false;
    if (*budget) --*budget;
    entry_free_shell(e);
    return true;
}

void value_free(struct entry *e) {
    size_t plenty = SIZE_MAX;
    bool gone = value_free_step(e, &plenty);
    must(gone);
}

bool value_compact(struct entry *e, struct value_cursor *cursor, size_t *budget) {
    return !entry_has_pointer(e) || type_of(e)->storage->compact(e, cursor, budget);
}

size_t value_memory(const struct entry *e, size_t samples) {
    size_t beyond = entry_has_pointer(e) ? type_of(e)->storage->memory(e, samples) : 0;
    return slab_tight_size(entry_size(e)) + beyond;
}

struct entry *value_copy(const struct entry *e, struct slice key, int64_t deadline_ms) {
    struct entry *copy = type_of(e)->storage->copy(e, key, deadline_ms);
    entry_set_blessed(copy, entry_is_blessed(e));
    return copy;
}

enum value_form value_form_of(const struct entry *e) {
    if (type_of(e)->form) return type_of(e)->form(e);
    return entry_encoding(e) == ENC_TREE ? FORM_GROWN : FORM_USUAL;
}
