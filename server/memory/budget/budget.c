/* See budget.h. */
#include "server/memory/budget/budget.h"

struct memory_budget *budget_create(const struct mem_account *allocated, const size_t *working_bytes,
                                    const uint64_t *maxmemory, const uint64_t *working_memory) {
    struct memory_budget *b = mem_alloc(sizeof(*b));
    *b = (struct memory_budget){allocated, working_bytes, maxmemory, working_memory,
                                .replication_limit = INT64_MAX};
    return b;
}

static void check_accounts(const struct memory_budget *b) {
    size_t sum = 0;
    for (int account = 0; account < BUDGET_ACCOUNTS; account++)
        sum += b->accounts[account];
    must(sum == b->booked_bytes);
}

void budget_destroy(struct memory_budget **budget) {
    check_accounts(*budget);
    must_slow((*budget)->accounts[ACCOUNT_QUERIES] == 0 && (*budget)->accounts[ACCOUNT_COPIES] == 0);
    mem_free(*budget);
    *budget = NULL;
}

/* The bytes above the limit, after the server has borrowed what the other servers have free. */
static uint64_t bytes_over(const struct memory_budget *b, size_t tolerated_bytes) {
    if (*b->maxmemory == 0) return 0;
    int64_t used = budget_used(b);
    if (b->lent && used > (int64_t)b->lent->allotted_bytes)
        b->lent->extend(b->lent); /* may end the lending */
    uint64_t limit = b->lent ? b->lent->allotted_bytes : *b->maxmemory;
    used -= (int64_t)tolerated_bytes;
    return used < 0 || (uint64_t)used <= limit ? 0 : (uint64_t)used - limit;
}

static uint64_t bytes_without_offer(const struct memory_budget *b) {
    if (budget_has_offer(b)) return 0;
    uint64_t bytes = bytes_over(b, b->tolerated_bytes);
    return b->offers[ROOM_BORROW] == OFFER_OPEN ? 0 : bytes;
}

uint64_t budget_find_excess(const struct memory_budget *b) {
    return b->unlimited ? 0 : bytes_without_offer(b);
}

enum budget_state budget_state(const struct memory_budget *b) {
    enum room_offer disk = b->offers[ROOM_DISK];
    bool must_spill = budget_used(b) > b->spill_limit;
    if (must_spill && disk == OFFER_OPEN) return BUDGET_MAKING_ROOM;
    bool is_over = bytes_over(b, b->tolerated_bytes) > 0;
    if (disk == OFFER_OPEN) return BUDGET_FREE; /* also on the way down to a lower limit */
    if (is_over && (b->offers[ROOM_COMPRESS] == OFFER_OPEN || b->offers[ROOM_BORROW] == OFFER_OPEN))
        return BUDGET_MAKING_ROOM;
    if (disk == OFFER_FAILING && (must_spill || is_over)) return BUDGET_DISK_FAILING;
    return is_over && disk == OFFER_NONE ? BUDGET_FULL : BUDGET_FREE;
}

size_t budget_uncounted_bytes(const struct memory_budget *b) {
    check_accounts(b);
    int64_t bytes = (int64_t)bytes_over(b, 0);
    bytes += b->allocated->used - budget_used(b) - (int64_t)bytes_without_offer(b);
    return bytes < 0 ? 0 : (size_t)bytes;
}

struct memory_facts budget_facts(const struct memory_budget *b) {
    uint64_t used = bytes_above((uint64_t)b->allocated->used, budget_uncounted_bytes(b));
    struct memory_facts facts = {.maxmemory = *b->maxmemory, .limit = budget_limit(b), .used = used};
    if (b->disk_facts.fill) b->disk_facts.fill(b->disk_facts.owner, &facts);
    if (b->key_facts.fill) b->key_facts.fill(b->key_facts.owner, &facts);
    return facts;
}
