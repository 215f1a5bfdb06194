/* EVAL scripts are saved in snapshots, so that EVALSHA works after a restart and on a new primary.
 *
 * They are stored in aux fields that other servers ignore. Redis before 7.0 had such a field too, `lua`.
 * Since 7.0 scripts are not part of its data, and we do not read that field. */
#ifndef TORC_PERSIST_SCRIPT_STORE_H
#define TORC_PERSIST_SCRIPT_STORE_H

#include "common/base/slice.h"
#include <stdbool.h>

#define SCRIPT_LOADED_AUX "torc-script"
#define SCRIPT_EVAL_AUX   "torc-eval"

/* In the replication stream a loaded script is sent as the argument of a PING, after this prefix. Other
 * servers ignore it, and it is sent only if a replica understands it. */
#define SCRIPT_MESSAGE "torc-script "

/* The interface of the script cache. */
struct script_store {
    void *owner;
    void (*each)(void *owner, void (*take)(void *arg, struct slice text, bool loaded), void *arg);
    void (*take)(void *owner, struct slice text, bool loaded);
};

/* Passes the aux field to the store if it holds a script. `store` may be NULL; scripts are then ignored. */
static inline void script_store_read(const struct script_store *store, struct slice name,
                                     struct slice value) {
    bool loaded = slice_eq(name, SLICE(SCRIPT_LOADED_AUX));
    if (store && store->owner && (loaded || slice_eq(name, SLICE(SCRIPT_EVAL_AUX))))
        store->take(store->owner, value, loaded);
}

#endif
