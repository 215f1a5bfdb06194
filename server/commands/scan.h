/* One call of SCAN, in two steps, so that CLUSTERSCAN can write a cursor of its own between them. */
#ifndef TORC_COMMANDS_SCAN_H
#define TORC_COMMANDS_SCAN_H

#include "server/commands/support/scan_options.h"

struct scan_found {
    struct entry **entries; /* owned */
    size_t count, cap;
};

/* Collects keys from a cursor of database_scan on, and returns the next cursor. With slots, it stops before
 * `end_slot`; SLOTS_COUNT is no limit. */
uint64_t scan_find_keys(struct call *call, const struct scan_options *options, uint64_t cursor,
                        unsigned end_slot, struct scan_found *found);
/* Replies with the array of the keys that match, and frees `found`. */
void scan_answer_keys(struct call *call, const struct scan_options *options, struct scan_found *found);

#endif
