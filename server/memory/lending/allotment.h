/* Decides how much of its machine's memory or disk a server takes. These are pure functions. Sizes are in
 * bytes. */
#ifndef TORC_LENDING_ALLOTMENT_H
#define TORC_LENDING_ALLOTMENT_H

#include "server/memory/lending/ledger.h"

struct allotment_facts {
    int64_t share;
    int64_t allotment; /* before this decision */
    int64_t held;      /* the allotment, or what the server uses if that is more */
    int64_t spare;     /* the part of `held` that it can give up without a loss */
    int64_t entitled;  /* the server gets this much, whatever the others hold */
    int64_t cap;       /* the largest possible allotment; at least the share */
    bool may_borrow;
    bool may_donate;
    bool must_repay; /* the machine is over its total, and waiting will not end that */
};

struct allotment_limits {
    int64_t now;       /* the most that the server may take at once */
    int64_t reachable; /* the most after the other servers have given up what they can spare */
    int64_t fair;      /* the most that leaves the other servers what they ask for */
};

/* By how much an allotment runs ahead of what is used. */
int64_t allotment_step(int64_t share);
struct allotment_limits allotment_limits(const struct allotment_facts *f, const struct ledger_totals *t);
/* What a server with a disk asks for beyond its need: room for hot values or for the cleaner, and for the
 * writes that arrive while the others make more room. */
int64_t allotment_headroom(int64_t share, int64_t needed, int64_t reachable, const struct ledger_totals *t);

#endif
