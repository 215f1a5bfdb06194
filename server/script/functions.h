/* Function libraries, for FUNCTION and FCALL.
 *
 *      FUNCTION LOAD ─► the library runs once ─► redis.register_function ─► functions, by name
 *
 * The library texts are stored with the data (persist/libraries.h), and change when a file is loaded or a
 * full sync replaces the data. All libraries are then recompiled by the next command that needs one. */
#ifndef TORC_SCRIPT_FUNCTIONS_H
#define TORC_SCRIPT_FUNCTIONS_H

#include "common/base/map.h"
#include "server/persist/files/libraries.h"
#include "server/script/run/run.h"

struct library {
    char *name;            /* owned */
    struct slice text;     /* owned */
    struct link functions; /* in the order of their registration */
    size_t function_count;
};

struct function {
    struct link link; /* of its library */
    struct library *library;
    char *name, *description; /* owned; no description: NULL */
    uint32_t flags;
    int reference; /* in the VM's registry */
};

/* A set of libraries. FUNCTION RESTORE builds a second set, and merges it only once it is complete. */
struct function_set {
    struct map libraries, functions; /* by name, functions in lower case */
    size_t bytes;
};

struct functions {
    struct runner *runner;   /* borrowed, as is the next */
    struct libraries *texts; /* the texts in the data set */
    uint64_t seen;           /* the generation of `texts` that `set` was built from */
    struct vm *vm;           /* created for the first library */
    int environment;         /* of libraries, in the registry */
    struct function_set set;
    struct library *loading; /* the library that is registering functions now */
    struct map registered;   /* its functions so far, by name in lower case */
};

void functions_init(struct functions *f, struct runner *runner, struct libraries *texts);
void functions_deinit(struct functions *f);

/* Returns the set, after recompiling it if the texts have changed. */
struct function_set *functions_current(struct functions *f);
struct function *functions_find(struct functions *f, struct slice name);
/* Compiles and adds a library. On failure changes nothing, appends the reason to *error and returns false. */
bool functions_load(struct functions *f, struct slice text, bool replace, struct call *call,
                    struct slice *name, struct buf *error);
bool functions_delete(struct functions *f, struct slice name);
void functions_flush(struct functions *f);
/* functions_restore adds either all libraries of a FUNCTION DUMP payload or none. */
enum functions_policy { FUNCTIONS_APPEND, FUNCTIONS_FLUSH, FUNCTIONS_REPLACE };
bool functions_restore(struct functions *f, struct slice payload, enum functions_policy policy,
                       struct call *call, struct buf *error);

uint64_t functions_command_flags(struct functions *f, const struct call *call);

extern const struct command_binding function_bindings[]; /* module: the functions */

#endif
