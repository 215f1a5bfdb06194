/* The modules are listed, so that a misspelled rule is still an error: "-flushal" must not pass silently. */
#include "common/acl/absent.h"
#include <ctype.h>

/* The commands of a module are named "<prefix>.<command>". */
static const char *const module_prefixes[] = {"_ft",    "bf",      "cf",         "cms",  "ft", "json",
                                              "search", "tdigest", "timeseries", "topk", "ts", NULL};

static bool is_listed(const char *const *names, struct slice name) {
    for (; *names; names++)
        if (slice_is(name, *names)) return true;
    return false;
}

bool absent_command(struct slice name) {
    const char *dot = name.len ? memchr(name.ptr, '.', name.len) : NULL, *end = name.ptr + name.len;
    if (dot == NULL || dot + 1 == end) return false;
    for (const char *at = dot + 1; at < end; at++)
        if (!isalnum((unsigned char)*at) && *at != '_' && *at != '|') return false;
    return is_listed(module_prefixes, (struct slice){name.ptr, (size_t)(dot - name.ptr)});
}
