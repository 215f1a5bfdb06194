/* Runs the slow comparisons of one clause on a helper thread, since GEOS cannot be interrupted, and remembers
 * their verdicts. */
#ifndef TORC_SEARCH_COMPARER_H
#define TORC_SEARCH_COMPARER_H

#include "server/search/shapes/relation.h"

/* A server runs one comparison at a time, which bounds their memory and leaves helpers for other work. */
struct search_comparisons {
    struct io *io; /* borrowed; NULL: there are no helpers */
    bool is_busy;
};

/* Notes a shape (copied) for the next polls, and returns the clause's comparer. */
struct search_comparer *search_comparer_ask(struct search_shape_clause *clause,
                                            const struct search_shape *shape);
/* Starts the comparison in its turn. True: it has ended. */
bool search_comparer_poll(struct search_comparer *c, struct search_comparisons *all);

/* These three accept a NULL comparer. The verdict is SLOW unless an equal shape has been compared. */
enum search_shape_verdict search_comparer_verdict(const struct search_comparer *c,
                                                  const struct search_shape *shape);
size_t search_comparer_memory(const struct search_comparer *c);
void search_comparer_destroy(struct search_comparer **comparer);

#endif
