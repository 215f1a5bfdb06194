/* A large argument is received into its own allocation and sent to servers from there. Copying hundreds of
 * megabytes would stall all other clients of the thread.
 *
 *      client ─ recv ─► large_arg ─ lent ─► outlet of each server ─► freed when the last has replied
 */
#ifndef TORC_PROXY_LARGE_ARG_H
#define TORC_PROXY_LARGE_ARG_H

#include "common/resp/resp_writer.h"
#include <stddef.h>

struct large_arg {
    struct large_arg *next; /* another large argument of the same command */
    unsigned holders;
    size_t len;
    char bytes[];
};

struct large_arg *large_arg_create(size_t len); /* with one reference; NULL: out of memory */
void large_arg_return_all(struct large_arg **list);

/* Writes `s` as a bulk string: by reference if it is in `list` (which may be NULL), otherwise by copy. */
void large_arg_write(struct large_arg *list, struct resp_writer *w, struct slice s);

#endif
