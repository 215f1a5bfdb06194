/* The calls that have entered the slow log, for INFO stats and commandstats. */
#ifndef TORC_EXEC_SLOW_CALLS_H
#define TORC_EXEC_SLOW_CALLS_H

#include <stdint.h>

struct command_spec;
struct exec;

void exec_count_slow(struct exec *x, const struct command_spec *spec, int64_t took_us);

#endif
