/* The progress of a catch-up (merge.h), for INFO. */
#ifndef TORC_REPL_MERGE_WORK_H
#define TORC_REPL_MERGE_WORK_H

#include <stdint.h>

struct merge;

/* Grows while keys are hashed, checked or merged. */
uint64_t merge_work_done(const struct merge *m);

#endif
