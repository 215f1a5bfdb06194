/* The names are listed, so that a misspelled rule is still an error: "-flushal" must not pass silently. */
#include "common/acl/absent.h"
#include <ctype.h>

static const char *const categories[] = {"array",  "bloom",   "cms",        "cuckoo", "json",
                                         "search", "tdigest", "timeseries", "topk",   NULL};
static const char *const commands[] = {
    /* arrays */
    "arcount",  "ardel",       "ardelrange", "arget",  "argetrange", "argrep", "arinfo",
    "arinsert", "arlastitems", "arlen",      "armget", "armset",     "arnext", "arop",
    "arring",   "arscan",      "arseek",     "arset",  NULL};
/* The commands of a module are named "<prefix>.<command>". */
static const char *const module_prefixes[] = {"_ft",    "bf",      "cf",         "cms",  "ft", "json",
                                              "search", "tdigest", "timeseries", "topk", "ts", NULL};

static bool is_listed(const char *const *names, struct slice name) {
    for (; *names; names++)
        if (slice_is(name, *names)) return true;
    return false;
}

bool absent_category(struct slice name) {
    return is_listed(categories, name);
}

static bool is_module_command(struct slice name) {
    const char *dot = name.len ? memchr(name.ptr, '.', name.len) : NULL, *end = name.ptr + name.len;
    if (dot == NULL || dot + 1 == end) return false;
    for (const char *at = dot + 1; at < end; at++)
        if (!isalnum((unsigned char)*at) && *at != '_' && *at != '|') return false;
    return is_listed(module_prefixes, (struct slice){name.ptr, (size_t)(dot - name.ptr)});
}

bool absent_command(struct slice name) {
    return is_listed(commands, name) || is_module_command(name);
}
