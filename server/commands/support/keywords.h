/* The options of a command as rows of a table, and one reader that finds them among the arguments. */
#ifndef TORC_COMMANDS_KEYWORDS_H
#define TORC_COMMANDS_KEYWORDS_H

#include "server/keyspace/request/call.h"

struct keyword {
    const char *word; /* in lower case */
    bool has_value;
    unsigned groups;   /* a bit for each; at most one option of a group is accepted, and only once */
    const char *error; /* if set, the value must be an integer from `min` to `max` */
    int64_t min, max;
};

/* Moves *at to the first argument that is no option, lacks its value, or is excluded by a group. found[row]
 * gets an option's integer, or else the position of its last argument. False: an error was replied. */
static inline bool keywords_read(struct call *call, int *at, const struct keyword *table, int rows,
                                 int64_t *found) {
    for (unsigned used = 0; *at < call->argc && call->argv[*at].len; ++*at) {
        struct slice arg = call->argv[*at];
        const struct keyword *k = table;
        while ((arg.ptr[0] | 0x20) != k->word[0] || !slice_is(arg, k->word))
            if (++k == table + rows) return true;
        if ((used & k->groups) || *at + k->has_value == call->argc) break;
        used |= k->groups;
        *at += k->has_value;
        found[k - table] = *at;
        if (k->error && !call_int64_range(call, *at, k->min, k->max, &found[k - table], k->error))
            return false;
    }
    return true;
}

#endif
