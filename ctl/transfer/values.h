/* Writes what an RDB file holds to the target. */
#ifndef TORC_CTL_VALUES_H
#define TORC_CTL_VALUES_H

#include "ctl/transfer/rdb_input.h"
#include "ctl/transfer/writer.h"

/* A sink that sends each key to its owner, and functions and scripts to all shards. `w` is borrowed. */
struct key_sink values_sink(struct writer *w);

#endif
