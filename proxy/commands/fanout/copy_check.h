/* Finds out whether a write has had the same effect on all copies, where its reply does not show that. Probes
 * follow the write on each copy's connection:
 *
 *      COPIES_LENGTH   XLEN
 *      COPIES_VALUES   PTTL and DUMP of each written key
 *      COPIES_SCRIPT   the digest of the script's writes (server/script/run/write_digests.h)
 *
 * Values that differ are at hand, so the caller can overwrite them at once. Other differences need a hint. */
#ifndef TORC_PROXY_COPY_CHECK_H
#define TORC_PROXY_COPY_CHECK_H

#include "common/commands/copies_rule.h"
#include "common/commands/keys.h"
#include "proxy/servers/backend.h"
#include "proxy/servers/hints.h"

struct copy_check;

/* Returns NULL if the write needs no probes. It must have begun (hints_write_begins). `keys` are borrowed,
 * and `refs` say what it does with them. */
struct copy_check *copy_check_create(struct thread *t, enum copies_rule rule, struct hint_keys keys,
                                     const struct key_refs *refs);
void copy_check_destroy(struct copy_check **check); /* accepts NULL */

/* Sends the probes for one copy, and returns their number. `answered` gets `owner` after each reply. */
unsigned copy_check_send(struct copy_check *check, unsigned copy, struct backend *b,
                         void (*answered)(void *owner), void *owner);

/* The remaining functions need all replies. */

bool copy_check_differs(const struct copy_check *check, unsigned copy, unsigned reference);

enum copy_remedy {
    COPY_REMEDY_HINT,
    COPY_REMEDY_OVERWRITE,
    COPY_REMEDY_NONE, /* a later write will compare the same values */
};
enum copy_remedy copy_check_remedy(const struct copy_check *check, unsigned reference);

/* Gives `copy` the values of `reference` over `b`, and returns the number of requests. Each gets `done`,
 * `owner`, and the copy as its `part`. */
unsigned copy_check_overwrite(const struct copy_check *check, unsigned copy, unsigned reference,
                              struct backend *b, void (*done)(struct request *r), void *owner);

#endif
