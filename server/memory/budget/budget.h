/* A server's memory budget: what counts as used, what the limit is, and what happens above it.
 * server/memory/README.md has the design. Other modules read these fields, and change them through the
 * functions, except where a field names its writer. */
#ifndef TORC_BUDGET_BUDGET_H
#define TORC_BUDGET_BUDGET_H

#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/memory/fits.h"

/* Allocated memory is data unless it is booked to one of these accounts. Only data counts towards the limit.
 * Booked memory either is freed soon, so that keys would be evicted for nothing, or grows with each evicted
 * key, so that each eviction would cause the next. */
enum budget_account {
    ACCOUNT_REPLIES, /* unsent output of clients, within its headroom */
    ACCOUNT_QUERIES, /* what a request holds until it ends */
    ACCOUNT_BUFFERS, /* the server's own streams, files, messages and records */
    ACCOUNT_COPIES,  /* old values that a snapshot still needs */
    ACCOUNT_GARBAGE, /* what is about to be freed */
    BUDGET_ACCOUNTS,
};

/* The steps that make room without a loss, in their order. Eviction and refusal follow. */
enum room_step { ROOM_COMPRESS, ROOM_DISK, ROOM_BORROW, BUDGET_STEPS };

enum room_offer {
    OFFER_NONE,    /* the step is off, or has done all that it can */
    OFFER_OPEN,    /* the step can still make room */
    OFFER_FAILING, /* the disk could make room, but its writes fail */
};

enum budget_state {
    BUDGET_FREE,
    BUDGET_MAKING_ROOM,  /* growth waits; nothing is evicted or refused */
    BUDGET_FULL,         /* the policy evicts, or writes are refused */
    BUDGET_DISK_FAILING, /* writes are refused; nothing is evicted */
};

/* The kinds of growth, and what each waits for. */
enum growth {
    GROWTH_WRITE,       /* a client's write waits for every step */
    GROWTH_FETCH,       /* reading or decoding a value waits for the disk */
    GROWTH_LOAD,        /* a load cannot be refused, so it waits even for a failing disk */
    GROWTH_REPLICATION, /* the replication stream waits like a load, and for compression */
};

/* The limit of a server that lends and borrows memory, or disk. */
struct lent_limit {
    uint64_t allotted_bytes;       /* the server may use this much without asking */
    uint64_t reachable_bytes;      /* it could get this much, if the other servers' data stays as it is */
    uint64_t kept_bytes;           /* above this, the server moves values to disk */
    uint64_t groups, others_bytes; /* the number of lending shards, or 0; what the others need */
    /* Raises allotted_bytes above what is used, if there is room. May open or close the offer ROOM_BORROW. */
    void (*extend)(struct lent_limit *limit);
};

/* The deployment's other servers that share machine_bytes with this one. */
struct neighbours {
    size_t count, share_bytes, allotted_bytes;
};

/* A callback with which a module fills in its own fields of struct memory_facts. */
struct fact_source {
    void (*fill)(const void *owner, struct memory_facts *facts);
    const void *owner;
};

struct memory_budget {
    /* Borrowed. */
    const struct mem_account *allocated;
    const size_t *working_bytes;                /* of queries, which common/base/working_memory.h counts */
    const uint64_t *maxmemory, *working_memory; /* the options */

    size_t booked_bytes;   /* the sum of the accounts */
    size_t reserved_bytes; /* not allocated yet, but counted as used */
    size_t accounts[BUDGET_ACCOUNTS];
    enum room_offer offers[BUDGET_STEPS];
    struct fact_source disk_facts, key_facts; /* set by the disk and the keyspace; called in this order */

    bool unlimited; /* set by replication on a replica that leaves the limit to its primary */

    /* Written by the memory watch: the memory of the machine or container, and the largest maxmemory that
     * fits into it. Both are 0 in a simulation. */
    uint64_t machine_bytes, largest_maxmemory;
    uint64_t (*measure_resident)(void); /* the process's anonymous memory; NULL in a simulation */

    /* Written by compression. */
    size_t tolerated_bytes;    /* allowed above the limit, for a copy that compresses less well */
    bool has_grace;            /* tolerated_bytes last only until the rounds after a load have ended */
    int64_t replication_limit; /* a primary's stream waits above this */

    /* Written by the disk. */
    int64_t spill_limit;    /* above this used memory, values must move to disk */
    size_t overdraft_bytes; /* requests' values that are exempt only because no other value can leave */
    size_t request_room;    /* reserved for replies and working memory */
    int64_t needed_bytes;   /* the memory in use once all movable values are on disk */
    struct {
        int64_t share, used, needed; /* maxdisk, the file's size, and the least maxdisk for its values */
    } file;

    /* Written by lending. */
    struct lent_limit *lent;      /* borrowed; NULL: the limit is maxmemory */
    struct lent_limit *lent_disk; /* borrowed; NULL: the limit is maxdisk */
    struct neighbours neighbours;
};

/* Borrows its arguments. */
struct memory_budget *budget_create(const struct mem_account *allocated, const size_t *working_bytes,
                                    const uint64_t *maxmemory, const uint64_t *working_memory);
void budget_destroy(struct memory_budget **budget);

/* --- accounts --- */

/* Changes a holder's part of an account from *booked, which starts at 0, to `bytes`. */
static inline void budget_book(struct memory_budget *b, enum budget_account account, size_t *booked,
                               size_t bytes) {
    must(*booked <= b->accounts[account] && bytes <= INT64_MAX);
    b->accounts[account] += bytes - *booked;
    b->booked_bytes += bytes - *booked;
    *booked = bytes;
}
/* Like budget_book, for room that must stay free. */
static inline void budget_reserve(struct memory_budget *b, size_t *reserved, size_t bytes) {
    must(*reserved <= b->reserved_bytes && bytes <= INT64_MAX);
    b->reserved_bytes += bytes - *reserved;
    *reserved = bytes;
}

/* The used memory, which is the data plus the reserved room. Some accounts are estimates, so the result can
 * be negative for a moment. */
static inline int64_t budget_used(const struct memory_budget *b) {
    return b->allocated->used + (int64_t)b->reserved_bytes - (int64_t)(b->booked_bytes + *b->working_bytes);
}
/* The limit for budget_used: maxmemory, unless memory is lent. 0: there is no limit. */
static inline uint64_t budget_limit(const struct memory_budget *b) {
    return b->lent ? b->lent->reachable_bytes : *b->maxmemory;
}
/* The memory that INFO reports as not counted for eviction: the accounts, and any excess over the limit that
 * causes no eviction now. */
size_t budget_uncounted_bytes(const struct memory_budget *b);
/* The facts that other programs read from INFO, except for `empty` and the machine's totals. */
struct memory_facts budget_facts(const struct memory_budget *b);

/* --- making room --- */

static inline void budget_offer(struct memory_budget *b, enum room_step step, enum room_offer offer) {
    must(offer != OFFER_FAILING || step == ROOM_DISK);
    b->offers[step] = offer;
}
static inline bool budget_has_offer(const struct memory_budget *b) {
    return b->offers[ROOM_COMPRESS] == OFFER_OPEN || b->offers[ROOM_DISK] == OFFER_OPEN ||
           b->offers[ROOM_BORROW] == OFFER_OPEN;
}

enum budget_state budget_state(const struct memory_budget *b);

/* Whether this kind of growth must wait now. */
static inline bool budget_delays(const struct memory_budget *b, enum growth growth) {
    if (growth == GROWTH_WRITE)
        return unlikely(budget_has_offer(b)) && !b->unlimited && budget_state(b) == BUDGET_MAKING_ROOM;
    if (growth == GROWTH_REPLICATION && budget_used(b) > b->replication_limit) return true;
    enum room_offer disk = b->offers[ROOM_DISK];
    return unlikely(growth == GROWTH_FETCH ? disk == OFFER_OPEN : disk != OFFER_NONE) &&
           budget_used(b) > b->spill_limit;
}

/* The slow path of budget_excess. */
uint64_t budget_find_excess(const struct memory_budget *b);
/* The bytes above the limit that no step can make room for, and that are thus left to eviction. */
static inline uint64_t budget_excess(const struct memory_budget *b) {
    uint64_t granted = b->lent ? b->lent->allotted_bytes : *b->maxmemory;
    return likely((uint64_t)budget_used(b) <= granted) ? 0 : budget_find_excess(b);
}

#endif
