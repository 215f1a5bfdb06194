/* The value that a ballot carries: the user's bytes, the member set, and the id of each member's latest
 * change. Values are immutable once built, and reference counted so that passing one on copies nothing. */
#ifndef TORC_REGISTER_VALUE_H
#define TORC_REGISTER_VALUE_H

#include "common/base/slice.h"
#include "sentinel/register/members.h"
#include <stdint.h>

struct register_value {
    unsigned refs;
    bool seal; /* ends its configuration; `members` is then the next member set */
    struct register_members members;
    /* For each member, the id of its latest change contained in this value. A proposer that got no reply
     * uses it to find out whether its change took effect, even if others have changed the value since. */
    uint64_t change_ids[REGISTER_MEMBERS_MAX];
    size_t len;
    char bytes[];
};

/* Returns a value with one reference and all change ids 0. */
struct register_value *value_create(struct slice bytes, const struct register_members *members, bool seal);
/* Like value_create, but members that are also in `from` keep their change ids. */
struct register_value *value_derive(const struct register_value *from, struct slice bytes,
                                    const struct register_members *members, bool seal);
static inline struct register_value *value_ref(struct register_value *v) {
    if (v) v->refs++;
    return v;
}
void value_unref(struct register_value **v); /* *v may be NULL */
/* Releases the reference in *to and stores a new reference to `v` there. */
void value_set(struct register_value **to, struct register_value *v);

/* Returns the id of a member's latest change, or 0 if `id` is not a member. */
uint64_t value_change_id_of(const struct register_value *v, const char *id);

#endif
