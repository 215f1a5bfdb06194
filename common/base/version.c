/* The announced version belongs to the process: it is set once at the start, and all threads read it. */
#include "common/base/version.h"
#include "common/base/panic.h"
#include <ctype.h>
#include <elf.h>
#include <stdio.h>
#include <string.h>

/* The Makefile defines both. */
#ifndef TORC_COMMIT
#define TORC_COMMIT "00000000"
#define TORC_DIRTY  0
#endif

#if TORC_DIRTY
#define RELEASE TORC_VERSION "+" TORC_COMMIT "-dirty"
#else
#define RELEASE TORC_VERSION "+" TORC_COMMIT
#endif

/* An ELF note. Linkers put it beside the build id, right behind the file's headers, and strip keeps it. So a
 * running process can tell which release is installed without starting it. */
static const struct release_note {
    Elf64_Nhdr header;
    char owner[8];
    char release[VERSION_RELEASE_MAX];
} note __attribute__((section(".note.torc"), aligned(4), used)) = {
    {.n_namesz = sizeof("Torc"), .n_descsz = VERSION_RELEASE_MAX, .n_type = NT_VERSION}, "Torc", RELEASE};

static char announced[sizeof("255.255.255")] = REDIS_VERSION;

const char *version_commit(void) {
    return TORC_COMMIT;
}

bool version_is_dirty(void) {
    return TORC_DIRTY;
}

const char *version_release(void) {
    return note.release;
}

void version_release_of(const char *head, size_t len, char out[VERSION_RELEASE_MAX]) {
    size_t at = offsetof(struct release_note, release);
    const char *found = memmem(head, len, &note, at);
    bool is_whole = found && (size_t)(found - head) + sizeof(note) <= len;
    snprintf(out, VERSION_RELEASE_MAX, "%.*s", VERSION_RELEASE_MAX - 1, is_whole ? found + at : "");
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

bool version_announces_at_least(int major, int minor) {
    return version_number(version_announced()) >= (major << 16 | minor << 8);
}
