/* An item of SETTLE, and a limit's stored state: nine words, separated by newlines. An item that is accepted
 * can be charged to any state that is accepted, and leaves a valid state with a deadline in the future. */
#include "common/base/panic.h"
#include "common/counters/settlement.h"

#define NOW_MS INT64_C(1800000000000)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct slice words[SETTLE_ITEM_WORDS], rest = {(const char *)data, size};
    for (int i = 0; i < SETTLE_ITEM_WORDS; i++) {
        const char *end = rest.len ? memchr(rest.ptr, '\n', rest.len) : NULL;
        if (end == NULL) return 0;
        words[i] = (struct slice){rest.ptr, (size_t)(end - rest.ptr)};
        rest = (struct slice){end + 1, rest.len - words[i].len - 1};
    }
    struct settle_item item;
    if (!settle_parse_item(&item, words) || item.kind < SETTLE_LIMIT || item.plan.cost == 0) return 0;

    enum rate_algorithm algorithm = settle_algorithm(item.kind);
    struct rate_state state = {0};
    char room[RATE_STATE_BYTES_MAX];
    int64_t deadline_ms = item.deadline_ms > NOW_MS ? item.deadline_ms : NOW_MS + 1;
    if (rest.len && !rate_state_parse(&state, algorithm, rest, deadline_ms)) return 0;
    item.plan.now_ms = NOW_MS;
    rate_state_charge(&state, algorithm, &item.plan, deadline_ms);
    must(state.deadline_ms > NOW_MS);
    must(rate_state_parse(&state, algorithm, rate_state_format(&state, algorithm, room), state.deadline_ms));
    return 0;
}
