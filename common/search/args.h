/* Reads the arguments of a request from left to right, with RediSearch's error texts. */
#ifndef TORC_SEARCH_ARGS_H
#define TORC_SEARCH_ARGS_H

#include "common/search/value.h"

struct search_args {
    const struct slice *next, *end;
    struct search_arena *arena; /* for what is parsed from them */
    struct buf *error;
};

static inline size_t search_args_left(const struct search_args *args) {
    return (size_t)(args->end - args->next);
}

/* Consumes the next argument if it is this keyword. */
static inline bool search_args_take(struct search_args *args, const char *keyword) {
    if (args->next == args->end || !slice_is(*args->next, keyword)) return false;
    args->next++;
    return true;
}

/* These consume a value of `option`, or set the error and return false. */
bool search_args_word(struct search_args *args, const char *option, struct slice *word);
bool search_args_integer(struct search_args *args, const char *option, int64_t min, int64_t max,
                         int64_t *value);
bool search_args_number(struct search_args *args, const char *option, double *value);
/* A count, and that many arguments. */
bool search_args_list(struct search_args *args, const char *option, struct search_args *list);
/* Refuses the next argument of a list, if there is one. */
bool search_args_finish(struct search_args *list, const char *option);

#endif
