/* See library.h. */
#include "server/search/library/library.h"
#include <dlfcn.h>
#include <stdio.h>
#include <string.h>

static struct search_library *unreported;

void search_library_fail(struct search_library *library, const char *package, const char *reason) {
    if (library->error[0]) return;
    snprintf(library->error, sizeof(library->error),
             "ERR %s needs the package %s. Install it and %s (%.200s)", library->feature, package,
             library->file ? "restart the server" : "build Torc again", reason);
    library->next_unreported = unreported;
    unreported = library;
}

const char *search_library_take_warning(void) {
    const struct search_library *library = unreported;
    if (library == NULL) return NULL;
    unreported = library->next_unreported;
    return library->error + strlen("ERR ");
}

static bool find_symbols(void *handle, const struct search_symbol *symbol) {
    for (; symbol->name; symbol++) {
        void *address = dlsym(handle, symbol->name);
        if (address == NULL) return false;
        memcpy(symbol->pointer, &address, sizeof(address));
    }
    return true;
}

const char *search_library_load(struct search_library *library) {
    if (!library->was_tried) {
        void *handle = library->file ? dlopen(library->file, RTLD_LAZY | RTLD_LOCAL) : NULL;
        if (!handle || !find_symbols(handle, library->symbols))
            search_library_fail(library, library->package,
                                library->file ? dlerror() : "the build did not find it");
        library->was_tried = true;
    }
    return library->error[0] ? library->error : NULL;
}
