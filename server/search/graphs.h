/* The graphs of vector fields in snapshots, so that a restart or a full sync does not build them again.
 *
 * They follow the keys, as aux fields, which Redis ignores. Each holds one part of a graph:
 *
 *      │ database │ field │ whether it is the first part │ length of the name │ index's name │ part │
 *
 * The numbers have 32 bits and are little-endian. server/vector/saved_graph.h describes a part. */
#ifndef TORC_SEARCH_GRAPHS_H
#define TORC_SEARCH_GRAPHS_H

#include "server/keyspace/state/registry.h"

struct logger;

struct search_graphs {
    struct search_catalog *catalog; /* borrowed, as is the log */
    struct logger *log;
    struct loaded_graph *loaded; /* the newest first; they wait until the data is complete */
    struct loaded_graph *unused; /* they are being freed */
};

extern const struct state_kind search_graphs_state; /* owner: the struct search_graphs */

void search_graphs_deinit(struct search_graphs *graphs);
bool search_graphs_have_work(const struct search_graphs *graphs);
/* Gives loaded graphs to their indexes, and frees the others. Call it before the indexes get their step. */
void search_graphs_step(struct search_graphs *graphs);

#endif
