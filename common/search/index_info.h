/* Merges the shards' replies to FT.INFO. */
#ifndef TORC_SEARCH_INDEX_INFO_H
#define TORC_SEARCH_INDEX_INFO_H

#include "common/resp/resp_writer.h"

/* There is at least one reply, and each is complete. */
void search_index_info_merge(struct resp_writer *out, const struct slice *replies, size_t count);

#endif
