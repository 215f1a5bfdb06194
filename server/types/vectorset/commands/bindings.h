/* The handlers that vectorset.c lists beside its own. */
#ifndef TORC_TYPES_VECTORSET_BINDINGS_H
#define TORC_TYPES_VECTORSET_BINDINGS_H

#include "server/keyspace/request/call.h"

extern const struct command_binding vectorset_vector_bindings[], vectorset_load_bindings[];

#endif
