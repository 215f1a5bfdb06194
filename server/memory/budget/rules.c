/* See rules.h. */
#include "server/memory/budget/rules.h"
#include "common/base/num.h"
#include <sys/param.h>

#define FRAGMENTATION_SHARE 8                  /* fragmentation adds up to one part in so many to the data */
#define PROCESS_BYTES       ((size_t)16 << 20) /* resident besides used memory: code, stacks, spare pages */
#define RESERVE_SHARE       32                 /* one part in so many of the machine's memory stays free */
#define TURN_INPUT_BYTES    ((size_t)32 << 20) /* the most that the event loop receives in one turn */

#define WORKING_BYTES ((int64_t)8 << 20)
#define WORKING_SHARE 20 /* working memory is WORKING_BYTES + maxmemory / WORKING_SHARE */
/* Queries get only one part in so many of the memory that the server could borrow, because the other shards
 * count on that memory too. */
#define LENT_SHARE    4
#define LUA_EXPANSION 8
#define LUA_BYTES     ((size_t)16 << 20) /* beyond maxmemory, so that a script can still free data */
#define ROOM_MAX      (INT64_MAX / 8)

/* --- data --- */

static uint64_t used_bytes(const struct memory_budget *b) {
    return (uint64_t)MAX(budget_used(b), 0);
}

bool budget_fits(const struct memory_budget *b, enum fits_purpose purpose) {
    struct memory_facts facts = budget_facts(b);
    return fits(&facts, (struct memory_need){0}, purpose);
}

bool budget_is_within(const struct memory_budget *b, enum fits_purpose purpose) {
    return used_bytes(b) <= fits_limit(budget_limit(b), purpose);
}

bool budget_fits_unspilled(const struct memory_budget *b, size_t bytes, enum fits_purpose purpose) {
    return used_bytes(b) + bytes <= fits_limit((uint64_t)b->spill_limit, purpose);
}

uint64_t budget_unspilled_bytes(const struct memory_budget *b, uint64_t bytes) {
    return b->offers[ROOM_DISK] == OFFER_OPEN ? MIN(bytes, (uint64_t)b->spill_limit) : bytes;
}

/* Eviction or the disk can make room, but one value must not displace all others and then itself. */
bool budget_fits_value(const struct memory_budget *b, uint64_t bytes, bool is_import) {
    uint64_t limit = budget_limit(b), after = used_bytes(b) + bytes;
    if (limit == 0 || limit > b->machine_bytes || is_import) return after <= b->machine_bytes;
    return after <= limit || (bytes <= limit / 2 && (b->offers[ROOM_DISK] == OFFER_OPEN ||
                                                     budget_facts(b).policy == MEMORY_EVICTS_ANY));
}

bool budget_is_undecided(const struct memory_budget *b) {
    return b->has_grace && b->offers[ROOM_DISK] != OFFER_OPEN && !budget_is_within(b, FITS_COPY);
}

size_t budget_reservable_bytes(const struct memory_budget *b) {
    return MIN(bytes_above(budget_limit(b), used_bytes(b)), ROOM_MAX) / 8 * 7;
}

uint64_t budget_compression_limit(const struct memory_budget *b) {
    uint64_t room = budget_machine_room(b);
    return *b->maxmemory && b->offers[ROOM_DISK] != OFFER_OPEN ? MIN(budget_limit(b), room) : room;
}

/* --- the machine --- */

uint64_t budget_machine_room(const struct memory_budget *b) {
    return b->machine_bytes ? b->largest_maxmemory : INT64_MAX;
}

uint64_t budget_resident_limit(const struct memory_budget *b) {
    uint64_t limit = budget_limit(b);
    return limit && limit < budget_machine_room(b) ? limit : b->largest_maxmemory;
}

static uint64_t measured_limit(const struct memory_budget *b, uint64_t machine_bytes) {
    uint64_t others = b->neighbours.allotted_bytes + PROCESS_BYTES * b->neighbours.count;
    return bytes_above((uint64_t)MAX(b->allocated->used, 0) + fits_machine_resident(machine_bytes),
                       b->measure_resident() + others);
}

uint64_t budget_arrival_limit(const struct memory_budget *b, uint64_t machine_bytes, uint64_t wanted_bytes) {
    size_t servers = b->neighbours.count + 1;
    uint64_t room =
        bytes_above(fits_machine_room(machine_bytes / servers) * servers, b->neighbours.allotted_bytes);
    if (wanted_bytes <= room || b->measure_resident == NULL) return room;
    if (wanted_bytes > measured_limit(b, machine_bytes)) mem_purge(); /* deleted data leaves idle pages */
    uint64_t measured = measured_limit(b, machine_bytes);
    return MAX(room, measured);
}

size_t budget_machine_part(const struct memory_budget *b, size_t parts) {
    return b->machine_bytes ? b->machine_bytes / (b->neighbours.count + 1) / parts : SIZE_MAX;
}

bool budget_data_fills_machine(const struct memory_budget *b) {
    return b->machine_bytes && budget_used(b) > b->spill_limit && used_bytes(b) > b->largest_maxmemory;
}

bool budget_buffer_fills_machine(const struct memory_budget *b, uint64_t buffer_bytes) {
    uint64_t bytes = (uint64_t)b->allocated->used, limit = (uint64_t)b->spill_limit;
    return b->machine_bytes && bytes > b->largest_maxmemory && bytes > fits_limit(limit, FITS_HALF_REQUEST) &&
           limit + buffer_bytes > fits_limit(limit, FITS_REQUEST);
}

/* If the data alone exceeds the machine's memory, the process must be using swap, so its spare memory is
 * unknown. */
static size_t spare_bytes(const struct memory_budget *b, size_t reply_bytes, size_t taken_bytes) {
    size_t machine = b->machine_bytes, bytes = (size_t)MAX(b->allocated->used, 0);
    if (machine == 0 || bytes_above(bytes, reply_bytes) > machine + machine / FRAGMENTATION_SHARE)
        return SIZE_MAX;
    return bytes_above(machine,
                       taken_bytes + b->neighbours.allotted_bytes + PROCESS_BYTES * b->neighbours.count);
}

size_t budget_spare_bytes(const struct memory_budget *b, size_t reply_bytes) {
    size_t bytes = (size_t)MAX(b->allocated->used, 0) + PROCESS_BYTES;
    return spare_bytes(b, reply_bytes, bytes + b->machine_bytes / RESERVE_SHARE);
}

size_t budget_resident_spare_bytes(const struct memory_budget *b, size_t reply_bytes, size_t resident_bytes,
                                   bool with_reserve) {
    return spare_bytes(b, reply_bytes,
                       resident_bytes + b->machine_bytes / RESERVE_SHARE / (with_reserve ? 2 : 1));
}

static size_t machine_reserve_bytes(const struct memory_budget *b) {
    return b->machine_bytes - fits_machine_resident(b->machine_bytes);
}

static size_t measured_spare_bytes(const struct memory_budget *b, size_t reserve_bytes) {
    return b->measure_resident ? spare_bytes(b, 0, b->measure_resident() + reserve_bytes) : SIZE_MAX;
}

bool budget_machine_can_take(const struct memory_budget *b, size_t bytes) {
    return bytes <= measured_spare_bytes(b, machine_reserve_bytes(b));
}

/* The estimate comes first, because the measurement asks the kernel. */
bool budget_machine_is_full(const struct memory_budget *b, size_t reply_bytes) {
    return budget_spare_bytes(b, reply_bytes) == 0 &&
           measured_spare_bytes(b, MIN(machine_reserve_bytes(b), TURN_INPUT_BYTES)) == 0;
}

/* --- allowances beside the data --- */

size_t budget_assured_working_room(const struct memory_budget *b) {
    if (*b->maxmemory > ROOM_MAX) return ROOM_MAX;
    if (*b->working_memory) return *b->working_memory;
    return *b->maxmemory ? WORKING_BYTES + *b->maxmemory / WORKING_SHARE : ROOM_MAX;
}

size_t budget_working_room(const struct memory_budget *b) {
    size_t assured = budget_assured_working_room(b);
    if (*b->maxmemory == 0 || *b->maxmemory > ROOM_MAX) return assured;
    int64_t used = budget_used(b) + (int64_t)b->overdraft_bytes - (int64_t)b->request_room;
    int64_t reachable = num_clamp((int64_t)budget_limit(b) - used, 0, ROOM_MAX);
    return assured + (size_t)num_clamp((int64_t)*b->maxmemory - used, reachable / LENT_SHARE, reachable);
}

size_t budget_whole_reply_bytes(const struct memory_budget *b, bool with_accounts) {
    return REPLY_EXPANSION * (used_bytes(b) + (with_accounts ? b->booked_bytes : 0));
}

/* Keys are evicted only between commands, so half of the free memory is left for the next reply. */
size_t budget_reply_headroom(const struct memory_budget *b) {
    size_t assured = budget_assured_working_room(b);
    if (*b->working_memory || b->machine_bytes == 0) return assured;
    size_t data = (*b->maxmemory ? *b->maxmemory : used_bytes(b)) + b->neighbours.share_bytes;
    size_t unused = bytes_above(b->machine_bytes, bytes_sum(data, data / FRAGMENTATION_SHARE));
    return MAX(unused / 2 / (b->neighbours.count + 1), *b->maxmemory ? assured : 0);
}

/* Values are larger in Lua than in the keyspace, and a reply is copied twice on its way into Lua. */
size_t budget_script_bytes(const struct memory_budget *b) {
    size_t data = MIN((size_t)b->allocated->used, *b->maxmemory), most = budget_reply_headroom(b) / 3;
    return MIN(*b->maxmemory, ROOM_MAX) + LUA_BYTES + MIN(data * LUA_EXPANSION, most);
}
