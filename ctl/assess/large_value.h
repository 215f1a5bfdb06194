/* Estimates the memory of a large value from a sample of its elements, because a DUMP of the whole value
 * would stall the source. */
#ifndef TORC_CTL_ASSESS_LARGE_VALUE_H
#define TORC_CTL_ASSESS_LARGE_VALUE_H

#include "ctl/assess/paced.h"
#include "server/value/value.h"

#define LARGE_VALUE_BYTES ((uint64_t)1 << 20)

/* Returns the command that gives the length of a value, such as LLEN, or NULL. `type` is a reply to TYPE. */
const char *large_value_length_command(const char *type);
/* Reads one element of a collection, and returns the size of the reply, or 0 if that fails. */
uint64_t large_value_probe(struct paced *p, struct slice key, const char *type);
/* The memory in Torc of a value that takes `bytes` at the source. Returns 0 if it cannot be measured,
 * or if its elements are so uneven that `bytes` is the better figure. */
uint64_t large_value_measure(struct paced *p, struct slice key, const char *type, uint64_t bytes,
                             bool is_guessed, const struct value_rules *rules);

#endif
