/* The set of sentinels that form one configuration of the register. Their ids are opaque here. */
#ifndef TORC_REGISTER_MEMBERS_H
#define TORC_REGISTER_MEMBERS_H

#define REGISTER_ID_LEN      40 /* hex digits */
#define REGISTER_MEMBERS_MAX 15

struct register_members {
    unsigned count;
    char id[REGISTER_MEMBERS_MAX][REGISTER_ID_LEN + 1];
};

/* Returns the index of `id`, or -1 if it is not a member. */
int members_find(const struct register_members *m, const char *id);
bool members_same(const struct register_members *a, const struct register_members *b); /* ignores order */
/* Returns false if the set is full or already contains `id`. */
bool members_add(struct register_members *m, const char *id);
static inline unsigned members_majority(const struct register_members *m) {
    return m->count / 2 + 1;
}

#endif
