/* A member set is a small array without duplicates, searched linearly. The proposer uses the array indices
 * as bit positions when it counts replies. */
#include "sentinel/register/members.h"
#include <string.h>

int members_find(const struct register_members *m, const char *id) {
    for (unsigned i = 0; i < m->count; i++)
        if (strcmp(m->id[i], id) == 0) return (int)i;
    return -1;
}

bool members_same(const struct register_members *a, const struct register_members *b) {
    if (a->count != b->count) return false;
    for (unsigned i = 0; i < a->count; i++)
        if (members_find(b, a->id[i]) < 0) return false;
    return true;
}

bool members_add(struct register_members *m, const char *id) {
    if (m->count == REGISTER_MEMBERS_MAX || members_find(m, id) >= 0) return false;
    memcpy(m->id[m->count++], id, REGISTER_ID_LEN + 1);
    return true;
}
