/* See draw.h. */
#include "server/commands/support/draw.h"

/* A script cannot be interrupted inside a command, so what it may draw with repetition is limited. */
#define SCRIPT_DRAWS_MAX   (1u << 24)
#define SCRIPT_DRAW_MB_MAX 128

static bool fits_script(struct call *call, const struct draw *draw) {
    struct resp_writer *reply = call->reply;
    if (!draw->repeat || reply->limit_mb == 0) return true; /* only a script's replies have this limit */
    if (reply->limit_mb > SCRIPT_DRAW_MB_MAX) reply->limit_mb = SCRIPT_DRAW_MB_MAX;
    if (draw->count <= SCRIPT_DRAWS_MAX) return true;
    resp_errorf(reply, "ERR value is out of range: a script may draw at most %u elements in one call",
                SCRIPT_DRAWS_MAX);
    return false;
}

bool draw_parse(struct call *call, const char *word, struct draw *out) {
    *out = (struct draw){.single = call->argc == 2, .count = 1};
    if (out->single) return true;
    int64_t count;
    if (word == NULL && call->argc > 3) return call_fail(call, ERR_SYNTAX);
    if (!call_int64_range(call, 2, -INT64_MAX, INT64_MAX, &count, NULL)) return false;
    out->with = word && call->argc == 4 && slice_is(call->argv[3], word);
    if (call->argc > 4 || (call->argc == 4 && !out->with)) return call_fail(call, ERR_SYNTAX);
    if (out->with && (count < -INT64_MAX / 2 || count > INT64_MAX / 2))
        return call_fail(call, "ERR value is out of range");
    out->repeat = count < 0;
    out->count = out->repeat ? (size_t)-count : (size_t)count;
    return fits_script(call, out);
}
