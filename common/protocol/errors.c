/* See errors.h. The proxy asks several times about each error reply, so the first letter is compared first.
 */
#include "common/protocol/errors.h"
#include "common/base/split.h"
#include "common/kernels/glob.h"

#define BY_CODE(name)         (const char *const[]){#name " *", #name, NULL},
#define BY_WORDING(name, ...) (const char *const[]){__VA_ARGS__, NULL},
static const char *const *const patterns[] = {REDIS_ERROR_CODES(BY_CODE) TORC_ERROR_CODES(BY_CODE)
                                                  COMPAT_ERRORS(BY_WORDING)};

bool error_is(struct slice message, enum error_code code) {
    for (const char *const *pattern = patterns[code]; message.len && *pattern; pattern++) {
        if (**pattern != '*' && **pattern != message.ptr[0]) continue;
        struct slice rest = message, line = slice_take_until(&rest, '\r');
        if (glob_match(*pattern, strlen(*pattern), line.ptr, line.len, false)) return true;
    }
    return false;
}

/* What follows the fixed beginning of the code's wording. */
static struct slice after_wording(struct slice message, enum error_code code) {
    size_t skipped = strcspn(patterns[code][0], "*");
    return (struct slice){message.ptr + skipped, message.len - skipped};
}

struct slice error_cause(struct slice message) {
    return error_is(message, ERROR_EXEC_REFUSED) ? after_wording(message, ERROR_EXEC_REFUSED) : message;
}

struct slice error_unreached_shard(struct slice message) {
    message = error_cause(message);
    struct slice rest =
        error_is(message, ERROR_UNREACHED) ? after_wording(message, ERROR_UNREACHED) : SLICE("");
    return slice_take_until(&rest, ' ');
}

enum error_kind error_kind_of(struct slice reply) {
    static const struct {
        enum error_code code;
        enum error_kind kind;
    } kinds[] = {
        {ERROR_ASK, ERROR_KIND_OTHER_ROUTE},        {ERROR_CROSSSLOT, ERROR_KIND_OTHER_ROUTE},
        {ERROR_EXECABORT, ERROR_KIND_OTHER_ROUTE},  {ERROR_MOVED, ERROR_KIND_OTHER_ROUTE},
        {ERROR_NOSCRIPT, ERROR_KIND_OTHER_ROUTE},   {ERROR_NOTHOME, ERROR_KIND_OTHER_ROUTE},
        {ERROR_NOTLOCAL, ERROR_KIND_OTHER_ROUTE},   {ERROR_REPLYOOM, ERROR_KIND_OTHER_ROUTE},
        {ERROR_CLUSTERDOWN, ERROR_KIND_NO_PRIMARY}, {ERROR_DEMOTED, ERROR_KIND_NO_PRIMARY},
        {ERROR_LOADING, ERROR_KIND_NO_PRIMARY},     {ERROR_MASTERDOWN, ERROR_KIND_NO_PRIMARY},
        {ERROR_READONLY, ERROR_KIND_NO_PRIMARY},    {ERROR_TRYAGAIN, ERROR_KIND_TOO_EARLY},
        {ERROR_BUSY, ERROR_KIND_REFUSED},           {ERROR_MISCONF, ERROR_KIND_REFUSED},
        {ERROR_NOREPLICAS, ERROR_KIND_REFUSED},     {ERROR_OOM, ERROR_KIND_REFUSED},
        {ERROR_REPLY_LOST, ERROR_KIND_IN_DOUBT},    {ERROR_UNCONFIRMED, ERROR_KIND_IN_DOUBT},
    };
    if (reply.len == 0 || reply.ptr[0] != '-') return ERROR_KIND_FINAL;
    for (size_t i = 0; i < sizeof(kinds) / sizeof(*kinds); i++)
        if (error_is((struct slice){reply.ptr + 1, reply.len - 1}, kinds[i].code)) return kinds[i].kind;
    return ERROR_KIND_FINAL;
}
