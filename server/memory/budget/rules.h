/* What the server's modules ask the budget. The margins are in common/memory/fits.c. */
#ifndef TORC_BUDGET_RULES_H
#define TORC_BUDGET_RULES_H

#include "server/memory/budget/budget.h"

/* --- data --- */

/* Whether the present data fits, once room has been made. */
bool budget_fits(const struct memory_budget *b, enum fits_purpose purpose);
/* Whether the data is within the limit before any room is made. This is cheap enough for each request. */
bool budget_is_within(const struct memory_budget *b, enum fits_purpose purpose);
/* Whether the data and `bytes` more are within the limit above which values go to disk. */
bool budget_fits_unspilled(const struct memory_budget *b, size_t bytes, enum fits_purpose purpose);
/* How much of `bytes` of data stays in memory, if the disk takes what it should. */
uint64_t budget_unspilled_bytes(const struct memory_budget *b, uint64_t bytes);
/* Whether a new value of `bytes` fits. It is for commands in which the client chooses the size. */
bool budget_fits_value(const struct memory_budget *b, uint64_t bytes, bool is_import);
/* Whether the data is above the limit, and compression has yet to show that it fits. */
bool budget_is_undecided(const struct memory_budget *b);
/* What can be reserved without causing an eviction. */
size_t budget_reservable_bytes(const struct memory_budget *b);
/* The limit near which compression is urgent. The memory limit counts only while the disk cannot make room,
 * because the disk is faster. */
uint64_t budget_compression_limit(const struct memory_budget *b);

/* --- the machine --- */

/* fits_machine_room of the server's machine or container. INT64_MAX in a simulation. */
uint64_t budget_machine_room(const struct memory_budget *b);
/* The limit near which idle memory must return to the system: the server's, or else the machine's room. 0:
 * none. */
uint64_t budget_resident_limit(const struct memory_budget *b);
/* What a sync or a slot move may fill this server up to, beside the deployment's other servers on a machine
 * of this size. That is the machine's room. If `wanted_bytes` exceed the room, it is what the resident memory
 * allows now. */
uint64_t budget_arrival_limit(const struct memory_budget *b, uint64_t machine_bytes, uint64_t wanted_bytes);
/* This server's share of the machine, divided by `parts`. It bounds buffers in a small container. */
size_t budget_machine_part(const struct memory_budget *b, size_t parts);
/* Whether more data could get the process killed for lack of memory. */
bool budget_data_fills_machine(const struct memory_budget *b);
/* Whether a buffer of this size could get the process killed for lack of memory. Only for a server with a
 * disk. A buffer within the margin of FITS_REQUEST never counts. */
bool budget_buffer_fills_machine(const struct memory_budget *b, uint64_t buffer_bytes);
/* What the process can still allocate; SIZE_MAX: unknown. */
size_t budget_spare_bytes(const struct memory_budget *b, size_t reply_bytes);
/* The same by the process's resident memory, which includes what it has freed but not yet returned.
 * `with_reserve` adds half of the memory that otherwise stays free. */
size_t budget_resident_spare_bytes(const struct memory_budget *b, size_t reply_bytes, size_t resident_bytes,
                                   bool with_reserve);
/* Whether the process's resident memory can grow by `bytes`. This asks the kernel, so it is not cheap. */
bool budget_machine_can_take(const struct memory_budget *b, size_t bytes);
/* Whether the requests of one more turn could get the process killed for lack of memory. */
bool budget_machine_is_full(const struct memory_budget *b, size_t reply_bytes);

/* --- allowances beside the data --- */

#define REPLY_EXPANSION 16 /* data may grow by this factor in a reply, as compressed strings do */

/* The working memory that remains however much the data grows. */
size_t budget_assured_working_room(const struct memory_budget *b);
/* The assured working memory, plus what the data leaves free. */
size_t budget_working_room(const struct memory_budget *b);
/* The memory that is allowed for a reply that holds all of the server's data. `with_accounts` includes booked
 * memory, which is where values borrowed from other shards are counted. */
size_t budget_whole_reply_bytes(const struct memory_budget *b, bool with_accounts);
/* The bytes of unsent replies that do not count as data. */
size_t budget_reply_headroom(const struct memory_budget *b);
/* The memory limit of a Lua state, if maxmemory is set. */
size_t budget_script_bytes(const struct memory_budget *b);
/* The memory of a server with a disk, divided by `parts`. Queues and caches take their sizes from it. */
static inline size_t budget_part(const struct memory_budget *b, size_t parts) {
    return (size_t)b->spill_limit / parts;
}

#endif
