/* The names that search options have in FT.CONFIG, and as arguments of `loadmodule`. */
#ifndef TORC_SEARCH_OPTION_NAMES_H
#define TORC_SEARCH_OPTION_NAMES_H

#include "common/base/slice.h"

struct search_option_name {
    const char *old, *name;
};
extern const struct search_option_name search_option_names[]; /* ends with NULLs */

/* The option's name in CONFIG, or NULL. */
const char *search_option_named(struct slice old);

#endif
