/* See claim.h. */
#include "common/search/claim.h"
#include <sys/param.h>

#define SHORT_QUERY_BYTES ((size_t)256 << 10)
#define EXPECTED_GROWTH   4
#define ROOM_GROWTH_SHARE 4

size_t search_memory_attainable(const struct working_memory *memory) {
    size_t room = memory->room(memory), idle = memory->bytes - memory->running_bytes - memory->draining_bytes;
    return room > idle ? room - idle : 0;
}

/* The budget refuses its oldest request what younger ones hold. A query lets these finish first instead. */
static bool gives_way(struct search_claim *claim, size_t more) {
    if (working_judge(claim->memory, claim->share, more, true) != WORKING_REFUSE ||
        claim->share->bytes + more > search_memory_attainable(claim->memory))
        return false;
    working_park(claim->memory, claim->share);
    return true;
}

bool search_claim_grow(struct search_claim *claim, size_t held, size_t more) {
    search_claim_hold(claim, held);
    bool skips_turn =
        (claim->is_bounded || held + more <= SHORT_QUERY_BYTES) && more <= working_free_bytes(claim->memory);
    bool lacks_room = claim->memory->growth_bytes && held + more > search_memory_attainable(claim->memory);
    bool may_wait = claim->may_wait && !skips_turn && !(lacks_room && claim->has_all_room);
    enum working_verdict verdict = may_wait && gives_way(claim, more)
                                       ? WORKING_WAIT
                                       : working_admit(claim->memory, claim->share, more, may_wait);
    if (verdict == WORKING_WAIT) search_claim_wait(claim, held + more);
    claim->lacks_room |= lacks_room && verdict == WORKING_WAIT;
    return verdict == WORKING_GO;
}

void search_claim_wait(struct search_claim *claim, size_t bytes) {
    size_t expected = MAX(claim->expected_bytes, bytes);
    claim->waits = true;
    claim->needed_bytes = bytes;
    claim->expected_bytes = EXPECTED_GROWTH * MIN(expected, SIZE_MAX / EXPECTED_GROWTH);
}

bool search_claim_resume(struct search_claim *claim) {
    struct working_memory *memory = claim->memory;
    size_t attainable = search_memory_attainable(memory);
    /* Buffers that it had not reported yet may be what took the room. */
    if (claim->lacks_room)
        claim->needed_bytes = MAX(claim->needed_bytes, attainable + attainable / ROOM_GROWTH_SHARE);
    claim->lacks_room = false;
    claim->has_all_room = claim->needed_bytes > attainable + memory->growth_bytes;
    size_t more = claim->needed_bytes - MIN(claim->needed_bytes, claim->share->bytes);
    if (claim->has_all_room)
        claim->waits = false; /* for a last attempt */
    else if (!gives_way(claim, more) && working_admit(memory, claim->share, more, true) != WORKING_WAIT)
        claim->waits = memory->running.next != &claim->share->link &&
                       working_judge(memory, claim->share, claim->expected_bytes, true) != WORKING_GO;
    return !claim->waits;
}
