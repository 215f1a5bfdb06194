/* A shared library that is loaded at its first use, so that it takes no memory in a server that never needs
 * it. It stays loaded. A failure lasts too, since an index may have left out keys because of it. */
#ifndef TORC_SEARCH_LIBRARY_H
#define TORC_SEARCH_LIBRARY_H

/* For a list of functions: their pointers in a struct, and the rows that fill that struct, named `api`. */
#define SEARCH_LIBRARY_POINTER(name) typeof(name) *(name);
#define SEARCH_LIBRARY_SYMBOL(name)  {#name, &api.name},

struct search_symbol {
    const char *name;
    void *pointer; /* the address of a function pointer */
};

struct search_library {
    const char *feature, *file, *package; /* file: NULL if the build did not find the library */
    const struct search_symbol *symbols;  /* ends with a NULL name */
    bool was_tried;
    struct search_library *next_unreported;
    char error[384];
};

/* NULL, or the text of an error reply. */
const char *search_library_load(struct search_library *library);
/* Records that the library's data is unusable. */
void search_library_fail(struct search_library *library, const char *package, const char *reason);
/* The text of a failure that this function has not returned yet, or NULL. */
const char *search_library_take_warning(void);

#endif
