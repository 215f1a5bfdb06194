/* A large argument: received into its own memory, and sent to servers from there. One of 200 MB would take
 * this thread half a second to copy, during which nobody else is served.
 *
 *      client ─ recv ─► cargo ─ lent ─► outlet of each server that gets it ─► freed when the last has answered */
#ifndef TORC_PROXY_LARGE_ARG_H
#define TORC_PROXY_LARGE_ARG_H

#include "common/resp/resp_writer.h"
#include <stddef.h>

struct large_arg {
    struct large_arg *next; /* of the same command */
    unsigned holders;
    size_t len;
    char bytes[];
};

struct large_arg *large_arg_create(size_t len); /* held once; NULL: no memory */
void large_arg_return(struct large_arg *c);
void large_arg_return_all(struct large_arg **list);

/* Writes a bulk: lent, if `s` is one of the list, which may be empty. */
void large_arg_write(struct large_arg *list, struct resp_writer *w, struct slice s);

#endif
