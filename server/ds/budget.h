/* Work that is done in steps gets a budget, counted in allocations visited. */
#ifndef TORC_DS_BUDGET_H
#define TORC_DS_BUDGET_H

#include <stddef.h>

#define BUDGET_COPY_BYTES 512 /* copying so many costs as much as one visit */

/* The budget stops at 0. */
static inline void budget_spend(size_t *budget, size_t cost) {
    *budget -= cost < *budget ? cost : *budget;
}

#endif
