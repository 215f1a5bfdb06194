/* A filter of VSIM is refused with a part of its text, or gives the same answer each time.
 *
 *      bytes: the expression, and optionally a line break and the attributes */
#include "common/base/panic.h"
#include "server/types/vectorset/filter.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const char *start = (const char *)data, *line_end = memchr(start, '\n', size);
    struct slice text = {start, line_end ? (size_t)(line_end - start) : size}, near;
    struct slice attributes =
        SLICE("{\"a\":1,\"b\":\"2\",\"c\":[1,\"\",[],{}],\"d\":null,\"e\":true,\"f\":{}}");
    if (line_end) attributes = (struct slice){line_end, size - text.len};
    struct vectorset_filter *filter = vectorset_filter_create(text, &near);
    if (!filter) {
        must(near.ptr >= text.ptr && near.ptr + near.len == text.ptr + text.len);
        return 0;
    }
    bool first = vectorset_filter_matches(filter, attributes),
         second = vectorset_filter_matches(filter, attributes);
    must(first == second);
    vectorset_filter_destroy(&filter);
    return 0;
}
