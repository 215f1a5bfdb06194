/* See libraries.h. */
#include "common/protocol/libraries.h"
#include "common/base/buf.h"
#include <string.h>

#define ROW(name, fixed_in, quirk) {name, fixed_in, quirk},
static const struct {
    const char *name, *fixed_in;
    enum library_quirk quirk;
} rows[] = {LIBRARY_QUIRKS(ROW)};

static bool is_named(const char *name, const char *pattern) {
    size_t len = strcspn(pattern, "*");
    if (pattern[len]) return strncmp(name, pattern, len) == 0;
    return slice_is((struct slice){name, strcspn(name, "(")}, pattern);
}

/* 9.18.0-beta.1 comes before 9.18.0. */
static bool is_before(const char *version, const char *release) {
    if (version == NULL || release == NULL) return true;
    size_t len = strlen(release);
    return strverscmp(version, release) < 0 || (strncmp(version, release, len) == 0 && version[len] == '-');
}

unsigned library_quirks(const char *name, const char *version) {
    unsigned quirks = 0;
    for (size_t i = 0; name && i < sizeof(rows) / sizeof(*rows); i++)
        if (is_named(name, rows[i].name) && is_before(version, rows[i].fixed_in)) quirks |= rows[i].quirk;
    return quirks;
}
