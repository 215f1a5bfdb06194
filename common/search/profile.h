/* FT.PROFILE, which wraps the arguments and the reply of another query. */
#ifndef TORC_SEARCH_PROFILE_H
#define TORC_SEARCH_PROFILE_H

#include "common/resp/resp_writer.h"
#include "common/search/request.h"

enum search_profile { SEARCH_PROFILE_NONE, SEARCH_PROFILE_LIMITED, SEARCH_PROFILE_FULL };

/* search_request_parse for the command with this id, which may be FT.PROFILE. Its arity has been checked. */
struct search_request *search_profile_parse(unsigned id, const struct slice *argv, size_t argc,
                                            enum search_profile *profile, struct buf *error);

/* The reply is: begin, the query's result, shards, each shard's profile, end. */
void search_profile_begin(struct resp_writer *out);
void search_profile_shards(struct resp_writer *out, size_t count);
void search_profile_end(struct resp_writer *out);

#endif
