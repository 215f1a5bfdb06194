/* The progress of a rewrite of the append-only file, for INFO. */
#ifndef TORC_PERSIST_AOF_REWRITE_H
#define TORC_PERSIST_AOF_REWRITE_H

#include <stdint.h>

struct aof_rewrite;

/* Grows while the base is written. */
uint64_t aof_rewrite_work_done(const struct aof_rewrite *w);

#endif
