/* A register value is a single allocation, a header followed by the user's bytes. It is freed with its
 * last reference. */
#include "sentinel/register/value.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include <string.h>

struct register_value *value_create(struct slice bytes, const struct register_members *members, bool seal) {
    struct register_value *v = mem_zalloc(sizeof(*v) + bytes.len);
    v->refs = 1;
    v->seal = seal;
    v->members = *members;
    v->len = bytes.len;
    if (bytes.len) memcpy(v->bytes, bytes.ptr, bytes.len);
    return v;
}

struct register_value *value_derive(const struct register_value *from, struct slice bytes,
                                    const struct register_members *members, bool seal) {
    struct register_value *v = value_create(bytes, members, seal);
    for (unsigned i = 0; i < members->count; i++)
        v->change_ids[i] = value_change_id_of(from, members->id[i]);
    return v;
}

void value_unref(struct register_value **v) {
    must(*v == NULL || (*v)->refs > 0);
    if (*v && --(*v)->refs == 0) mem_free(*v);
    *v = NULL;
}

void value_set(struct register_value **to, struct register_value *v) {
    value_ref(v);
    value_unref(to);
    *to = v;
}

uint64_t value_change_id_of(const struct register_value *v, const char *id) {
    int i = members_find(&v->members, id);
    return i < 0 ? 0 : v->change_ids[i];
}
