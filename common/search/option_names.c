/* See option_names.h. */
#include "common/search/option_names.h"

const struct search_option_name search_option_names[] = {
    {"TIMEOUT", "search-timeout"},
    {"ON_TIMEOUT", "search-on-timeout"},
    {"DEFAULT_DIALECT", "search-default-dialect"},
    {"MAXSEARCHRESULTS", "search-max-search-results"},
    {"MAXAGGREGATERESULTS", "search-max-aggregate-results"},
    {"MINPREFIX", "search-min-prefix"},
    {"MAXEXPANSIONS", "search-max-prefix-expansions"},
    {"MAXPREFIXEXPANSIONS", "search-max-prefix-expansions"},
    {"MINSTEMLEN", "search-min-stem-len"},
    {"CURSOR_MAX_IDLE", "search-cursor-max-idle"},
    {"MAXDOCTABLESIZE", "search-max-doctablesize"},
    {"WORKERS", "search-workers"},
    {"GCSCANSIZE", "search-gc-scan-size"},
    {"FORK_GC_RUN_INTERVAL", "search-fork-gc-run-interval"},
    {"FORK_GC_CLEAN_THRESHOLD", "search-fork-gc-clean-threshold"},
    {NULL, NULL},
};

const char *search_option_named(struct slice old) {
    const struct search_option_name *option = search_option_names;
    while (option->old && !slice_is(old, option->old))
        option++;
    return option->name;
}
