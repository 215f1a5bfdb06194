/* See latest.h. */
#include "common/timeseries/latest.h"
#include "common/resp/resp_reply.h"

#define LAST_ROUND 6

void ts_latest_add(struct ts_latest *l, struct slice reply) {
    const char *at = reply.ptr, *end = at + reply.len;
    struct resp_token token;
    if (!resp_token_next(&at, end, &token) || token.type == '-')
        l->has_failed = true;
    else if (l->round % 2)
        buf_append_slice(&l->given, token.text);
    else if (token.type == '*' && resp_token_next(&at, end, &token))
        buf_append_slice(&l->lacking, token.text);
}

bool ts_latest_next(struct ts_latest *l, struct slice words[2]) {
    if (l->has_failed || l->lacking.len == 0 || l->round == LAST_ROUND) return false;
    if (++l->round % 2) {
        words[0] = buf_slice(&l->lacking);
        words[1] = SLICE(TS_OPEN);
        return true;
    }
    buf_clear(&l->lacking);
    words[0] = l->given.len ? buf_slice(&l->given) : SLICE("");
    words[1] = slice_of(l->round == LAST_ROUND ? TS_ALL_GIVEN : TS_GIVEN);
    return true;
}

void ts_latest_deinit(struct ts_latest *l) {
    buf_deinit(&l->lacking);
    buf_deinit(&l->given);
}
