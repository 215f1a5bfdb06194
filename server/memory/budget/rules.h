/* What the server's modules ask the budget. The margins are in common/memory/fits.c. */
#ifndef TORC_BUDGET_RULES_H
#define TORC_BUDGET_RULES_H

#include "server/memory/budget/budget.h"

/* --- data --- */

/* Whether the present data fits, once room has been made. */
bool budget_fits(const struct memory_budget *b, enum fits_purpose purpose);
/* Whether it is within the limit as it is now. This is cheap enough for each request. */
bool budget_is_within(const struct memory_budget *b, enum fits_purpose purpose);
/* The same on a server with a disk, with `bytes` more, and for the limit above which values leave. */
bool budget_fits_unspilled(const struct memory_budget *b, size_t bytes, enum fits_purpose purpose);
/* Whether one new value fits, whose size a client has chosen. */
bool budget_fits_value(const struct memory_budget *b, uint64_t bytes, bool is_import);
/* Whether the data is above the limit, and compression has yet to show that it fits. */
bool budget_is_undecided(const struct memory_budget *b);
/* What can be reserved without causing an eviction. */
size_t budget_reservable_bytes(const struct memory_budget *b);
/* Compression is urgent near this. The disk makes room faster, so the limit counts only without its offer. */
uint64_t budget_compression_limit(const struct memory_budget *b);

/* --- the machine --- */

/* Whether more data could make the kernel end the process. */
bool budget_data_fills_machine(const struct memory_budget *b);
/* The same because of one buffer of a server with a disk, which is larger than a request may be. */
bool budget_buffer_fills_machine(const struct memory_budget *b, uint64_t buffer_bytes);
/* What the process can still allocate; SIZE_MAX: unknown. */
size_t budget_spare_bytes(const struct memory_budget *b, size_t reply_bytes);
/* That, less the memory which the process has freed, but which is still resident. */
size_t budget_resident_spare_bytes(const struct memory_budget *b, size_t reply_bytes, size_t resident_bytes);

/* --- allowances beside the data --- */

/* The working memory that remains however much the data grows. */
size_t budget_assured_working_room(const struct memory_budget *b);
/* That, and what the data leaves free. */
size_t budget_working_room(const struct memory_budget *b);
/* What a reply with all the data may take. The values of other shards are in the accounts. */
size_t budget_whole_reply_bytes(const struct memory_budget *b, bool with_accounts);
/* Unsent replies count as data only beyond this. */
size_t budget_reply_headroom(const struct memory_budget *b);
/* The limit of a Lua state, if there is a maxmemory. */
size_t budget_script_bytes(const struct memory_budget *b);
/* One part in so many of the memory of a server with a disk, for the size of a queue or a cache. */
static inline size_t budget_part(const struct memory_budget *b, size_t parts) {
    return (size_t)b->spill_limit / parts;
}

#endif
