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

struct slice error_cause(struct slice message) {
    if (!error_is(message, ERROR_EXEC_REFUSED)) return message;
    size_t skipped = strcspn(patterns[ERROR_EXEC_REFUSED][0], "*");
    return (struct slice){message.ptr + skipped, message.len - skipped};
}
