/* See shard_state.h. Digests travel as signed integers. */
#include "common/search/shard_state.h"
#include "common/resp/resp_reply.h"

#define FIELDS 7

void search_shard_state_write(const struct search_shard_state *state, struct resp_writer *out) {
    const uint64_t fields[FIELDS] = {state->flags,  state->slots,   state->version, state->bytes,
                                     state->digest, state->subject, state->items};
    resp_array(out, FIELDS);
    for (int i = 0; i < FIELDS; i++)
        resp_int(out, (int64_t)fields[i]);
}

bool search_shard_state_read(struct search_shard_state *state, struct slice reply) {
    uint64_t *fields[FIELDS] = {&state->flags,  &state->slots,   &state->version, &state->bytes,
                                &state->digest, &state->subject, &state->items};
    if (reply.len == 0) return false;
    const char *at = reply.ptr, *end = at + reply.len;
    struct resp_token token;
    if (!resp_token_next(&at, end, &token) || token.type != '*') return false;
    for (int i = 0; i < FIELDS; i++) {
        if (!resp_token_next(&at, end, &token) || token.type != ':') return false;
        *fields[i] = (uint64_t)token.count;
    }
    return true;
}

bool search_shard_state_is_newer(const struct search_shard_state *a, const struct search_shard_state *b) {
    if (a->version != b->version) return a->version > b->version;
    return a->bytes != b->bytes ? a->bytes < b->bytes : a->digest > b->digest;
}
