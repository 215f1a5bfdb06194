/* The text form of a generation, and the range of versions that it uses. */
#include "common/record/generation.h"
#include "common/base/num.h"
#include "common/base/split_number.h"
#include <stdio.h>

#define VERSIONS_PER_COUNTER 1000000000

const char *generation_text(struct generation g, char out[GENERATION_TEXT_MAX]) {
    snprintf(out, GENERATION_TEXT_MAX, "%llu-%llu", (unsigned long long)g.counter,
             (unsigned long long)g.nonce);
    return out;
}

bool generation_parse(struct slice text, struct generation *out) {
    struct generation g;
    if (!slice_take_number(&text, '-', &g.counter) || !num_parse_uint64(text.ptr, text.len, &g.nonce) ||
        g.counter > GENERATION_COUNTER_MAX || (g.counter == 0 && g.nonce))
        return false;
    *out = g;
    return true;
}

uint64_t generation_version_floor(struct generation g) {
    return g.counter * VERSIONS_PER_COUNTER;
}
