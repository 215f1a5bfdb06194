/* Applies a request's HIGHLIGHT and SUMMARIZE to the values that it returns. */
#ifndef TORC_SEARCH_RUN_HIGHLIGHTS_H
#define TORC_SEARCH_RUN_HIGHLIGHTS_H

#include "common/search/pipeline.h"
#include "server/search/query/tree.h"

/* It lives in the query's arena. NULL if the request has neither option. An error goes to the query. */
struct search_highlights *search_highlights_create(struct search_query *query);
void search_highlights_destroy(struct search_highlights **highlights);
/* After the expansion. Returns `value`, or a new text in `scratch`, for which `pipeline` grants the memory.
 * `field` may be NULL. */
struct search_value search_highlights_apply(struct search_highlights *h, const struct search_field *field,
                                            struct search_value value, struct search_arena *scratch,
                                            struct search_pipeline *pipeline);

#endif
