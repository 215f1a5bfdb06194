/* The FILTER expressions of VSIM, over the top-level members of an element's JSON attributes:
 *
 *      .year >= 1980 and (.genre in ["drama", "noir"] or not .seen)
 *
 * An element does not match if its attributes are no JSON object, or lack a member that is named. */
#ifndef TORC_TYPES_VECTORSET_FILTER_H
#define TORC_TYPES_VECTORSET_FILTER_H

#include "common/base/slice.h"

#define VECTORSET_FILTER_BYTES_MAX 65536
#define VECTORSET_FILTER_DEPTH_MAX 128

struct vectorset_filter;

/* NULL: the text is invalid or nested too deeply, and `near` is the end of it that the error should show. */
struct vectorset_filter *vectorset_filter_create(struct slice text, struct slice *near);
void vectorset_filter_destroy(struct vectorset_filter **filter);
bool vectorset_filter_matches(struct vectorset_filter *filter, struct slice attributes);

#endif
