/* See cut_cursors.h. */
#include "proxy/commands/fanout/cut_cursors.h"
#include "common/base/mem.h"
#include "common/base/num.h"

#define REMEMBERED  32
#define SHORT_MAX   1023 /* no other whole cursor fits in 32 bits; also the low bits of a serial number */
#define SERIALS_MAX (INT32_MAX / (SHORT_MAX + 1))

struct cut_cursors {
    bool client_cuts;
    uint64_t count;
    uint32_t cut[REMEMBERED];
    uint64_t whole[REMEMBERED];
};

uint64_t cut_cursors_give(struct client *c, uint64_t cursor, uint64_t position_mask) {
    if (cursor <= UINT32_MAX) return cursor;
    if (c->cut_cursors == NULL) {
        c->cut_cursors = mem_zalloc(sizeof(*c->cut_cursors));
        c->cut_cursors->count = c->id * 1000003; /* so a new connection has other serial numbers */
    }
    struct cut_cursors *latest = c->cut_cursors;
    uint64_t sent = cursor, at = ++latest->count % REMEMBERED;
    if (latest->client_cuts && (cursor & position_mask) > UINT32_MAX)
        sent = (1 + latest->count % SERIALS_MAX) * (SHORT_MAX + 1) + SHORT_MAX;
    latest->cut[at] = (uint32_t)sent;
    latest->whole[at] = cursor;
    return sent;
}

bool cut_cursors_parse(struct client *c, struct slice text, uint64_t *cursor) {
    int64_t negative;
    if (!num_parse_uint64(text.ptr, text.len, cursor)) {
        if (!num_parse_int64(text.ptr, text.len, &negative) || negative < INT32_MIN) return false;
        *cursor = (uint32_t)negative;
    }
    if (*cursor <= SHORT_MAX || *cursor > UINT32_MAX) return true;
    /* The bits that several cursors have in common name a position before each, so no key is skipped. */
    uint64_t common = UINT64_MAX;
    for (int i = 0; c->cut_cursors && i < REMEMBERED; i++) {
        if (c->cut_cursors->cut[i] != *cursor) continue;
        common &= c->cut_cursors->whole[i];
        c->cut_cursors->client_cuts = true;
    }
    if (common != UINT64_MAX)
        *cursor = common;
    else if ((*cursor & SHORT_MAX) == SHORT_MAX)
        *cursor = 0;
    return true;
}
