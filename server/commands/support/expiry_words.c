/* Keys and fields take the same words, but other ranges of times: a key's must be positive and fit into 64
 * bits, a field's may be zero and must fit into 46. */
#include "server/commands/support/expiry_words.h"
#include "server/commands/support/copied.h"

#define FIELD_DEADLINE_MAX_MS (((int64_t)1 << 46) - 1) /* the latest that Redis takes, in the year 4199 */

enum expiry_word expiry_word_of(struct slice arg, enum expiry_word timeless) {
    if (slice_is(arg, "ex")) return EXPIRY_EX;
    if (slice_is(arg, "px")) return EXPIRY_PX;
    if (slice_is(arg, "exat")) return EXPIRY_EXAT;
    if (slice_is(arg, "pxat")) return EXPIRY_PXAT;
    return slice_is(arg, timeless == EXPIRY_KEEP ? "keepttl" : "persist") ? timeless : EXPIRY_NONE;
}

bool expiry_parse(const struct call *call, int *at, enum expiry_word timeless, struct expiry *expiry) {
    enum expiry_word word = expiry_word_of(call->argv[*at], timeless);
    if (word == EXPIRY_NONE) return false;
    /* Of a repeated EX, Redis and Valkey rewrite only the last for their replicas: EX 1 PXAT 2. */
    bool replayed = call_is_copied(call);
    if (expiry->word != EXPIRY_NONE && expiry->word != word && !(replayed && word == EXPIRY_PXAT))
        return false;
    expiry->word = word;
    if (word == timeless) return true;
    expiry->arg = ++*at;
    return *at < call->argc;
}

/* False: it overflows. */
static bool to_unix_ms(const struct call *call, enum expiry_word word, int64_t *when) {
    bool seconds = word == EXPIRY_EX || word == EXPIRY_EXAT;
    bool relative = word == EXPIRY_EX || word == EXPIRY_PX;
    return !(seconds && __builtin_mul_overflow(*when, 1000, when)) &&
           !(relative && __builtin_add_overflow(*when, call->now_ms, when));
}

static bool refuse_time(struct call *call) {
    resp_errorf(call->reply, "ERR invalid expire time in '%s' command", call->spec->name);
    return false;
}

bool expiry_key_deadline(struct call *call, struct expiry expiry, int64_t *deadline_ms) {
    if (!call_int64(call, expiry.arg, deadline_ms)) return false;
    return (*deadline_ms > 0 && to_unix_ms(call, expiry.word, deadline_ms)) || refuse_time(call);
}

bool expiry_field_deadline(struct call *call, struct expiry expiry, int64_t *deadline_ms) {
    if (!call_int64(call, expiry.arg, deadline_ms)) return false;
    if (*deadline_ms < 0) return call_fail(call, "ERR invalid expire time, must be >= 0");
    if (!to_unix_ms(call, expiry.word, deadline_ms)) return refuse_time(call);
    /* Valkey takes later times, and a copy of its data must keep them. */
    return *deadline_ms <= FIELD_DEADLINE_MAX_MS || call_is_copied(call) || refuse_time(call);
}
