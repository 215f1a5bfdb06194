/* See stream_options.h. */
#include "server/types/stream/commands/stream_options.h"

bool stream_options_read(struct call *call, const struct stream_option *table, void *request, int *at) {
    bool has_exclusive = false;
    /* Ids and `*` sort before all letters, so they need no search. */
    for (; *at < call->argc && call->argv[*at].len && call->argv[*at].ptr[0] >= 'A'; ++*at) {
        const struct stream_option *row = table;
        while (row->word && !slice_is(call->argv[*at], row->word))
            row++;
        if (!row->word || *at + row->values_min >= call->argc || (row->is_exclusive && has_exclusive)) break;
        has_exclusive |= row->is_exclusive;
        if (!row->store(call, request, at)) return false;
    }
    return true;
}

bool stream_id_block_read(struct call *call, int *at, struct stream_id_block *ids, int64_t count_max,
                          const char *bad_count, const char *too_few) {
    int64_t count;
    if (!call_int64_range(call, ++*at, 1, count_max, &count, bad_count)) return false;
    if (count >= call->argc - *at) return call_fail(call, too_few);
    *ids = (struct stream_id_block){*at + 1, (int)count};
    *at += ids->count;
    return true;
}

bool stream_require(struct call *call, const struct stream_requirement *table) {
    for (; table->error; table++)
        if (!table->is_met) return call_fail(call, table->error);
    return true;
}
