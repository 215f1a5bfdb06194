/* A check for the tests of the types that keep lean listpacks. */
#ifndef TORC_TESTS_LEAN_H
#define TORC_TESTS_LEAN_H

#include "server/ds/listpack.h"
#include <stdlib.h>

/* Whether it stands for a well-formed listpack, and its header has its true size. */
static inline bool lean_is_valid(const void *lean) {
    size_t bytes = listpack_lean_full_bytes(lean);
    char *lp = malloc(bytes);
    listpack_from_lean(lp, lean);
    bool valid = listpack_valid(lp, bytes, true);
    free(lp);
    return valid;
}

#endif
