/* The functions that expressions can call. */
#ifndef TORC_SEARCH_FUNCTIONS_H
#define TORC_SEARCH_FUNCTIONS_H

#include "common/search/value.h"

struct search_call {
    const struct search_function *function;
    const struct search_value *args;
    unsigned count;
    struct search_arena *scratch;
    struct buf *error;
    struct search_value result; /* null, unless the function sets it */
};

struct search_function {
    const char *name;
    unsigned args_min, args_max;
    const char *types; /* of the first arguments: s string, n number, ? any */
    bool (*run)(struct search_call *call);
    double (*of_number)(double number); /* for functions that share their `run` */
    /* Functions that do not simply get the values of their arguments. */
    enum { SEARCH_FORM_PLAIN, SEARCH_FORM_EXISTS, SEARCH_FORM_CASE, SEARCH_FORM_MATCHED_TERMS } form;
};

const struct search_function *search_function_find(struct slice name); /* NULL: unknown */
/* Checks the types of the arguments, and runs the function. False: see call->error. */
bool search_function_call(struct search_call *call);

#endif
