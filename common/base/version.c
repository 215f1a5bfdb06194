/* The announced version belongs to the process: it is set once at the start, and all threads read it. */
#include "common/base/version.h"
#include "common/base/panic.h"
#include <ctype.h>
#include <stdio.h>

/* The Makefile defines both. */
#ifndef TORC_COMMIT
#define TORC_COMMIT "00000000"
#define TORC_DIRTY  0
#endif

static char announced[sizeof("255.255.255")] = REDIS_VERSION;

const char *version_commit(void) {
    return TORC_COMMIT;
}

bool version_is_dirty(void) {
    return TORC_DIRTY;
}

const char *version_announced(void) {
    return announced;
}

void version_announce(const char *text) {
    must(text == NULL || version_number(text) >= 0);
    snprintf(announced, sizeof(announced), "%s", text ? text : REDIS_VERSION);
}

int version_number(const char *text) {
    int number = 0;
    for (int part = 0; part < 3; part++) {
        int value = 0, digits = 0;
        for (; digits < 3 && isdigit((unsigned char)*text); digits++)
            value = value * 10 + *text++ - '0';
        if (digits == 0 || value > 255 || *text++ != (part < 2 ? '.' : '\0')) return -1;
        number = number << 8 | value;
    }
    return number;
}
