/* Parses the repl-* aux fields of an RDB file. Invalid values are ignored. See stream_point.h. */
#include "server/persist/files/stream_point.h"
#include "common/base/num.h"
#include <string.h>

void stream_point_read(struct stream_point *point, struct slice name, struct slice value) {
    int64_t number = -1;
    bool is_number = num_parse_int64(value.ptr, value.len, &number);
    if (slice_is(name, "repl-id") && value.len == STREAM_ID_LEN) {
        memcpy(point->id, value.ptr, value.len);
        point->id[value.len] = 0;
    } else if (slice_is(name, "repl-offset") && is_number && number >= 0) {
        point->offset = (uint64_t)number;
    } else if (slice_is(name, "repl-stream-db") && is_number && number >= 0 && number <= INT32_MAX) {
        point->db = (int)number;
    } else if (slice_is(name, AUX_MAY_DIFFER)) {
        point->may_differ = true;
    }
}
