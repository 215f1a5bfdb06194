/* See history_messages.h. */
#include "common/backup/history_messages.h"
#include "common/backup/moments.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/base/split.h"
#include <inttypes.h>

bool history_take_moment(struct slice *text, char separator, int64_t *moment) {
    struct slice word = slice_take_until(text, separator);
    return word.len && num_parse_int64(word.ptr, word.len, moment) && *moment >= 0 && *moment < MOMENT_LAST;
}

void history_stamp_print(const struct history_stamp *stamp, struct buf *out) {
    buf_printf(out, "%" PRId64 " %" PRId64 " %" PRId64, stamp->at_s, stamp->floor_s, stamp->wall_s);
    if (stamp->tells_causes) buf_append_str(out, " 1");
}

bool history_stamp_parse(struct history_stamp *stamp, struct slice text) {
    bool ok = history_take_moment(&text, ' ', &stamp->at_s) &&
              history_take_moment(&text, ' ', &stamp->floor_s) &&
              history_take_moment(&text, ' ', &stamp->wall_s);
    stamp->tells_causes = text.len > 0;
    return ok;
}

struct slice history_spell_cause(const char *name, enum history_cause cause, char out[HISTORY_NAME_MAX]) {
    size_t len = strlen(name);
    must(cause != HISTORY_BY_CLIENT && len > 2 && len < HISTORY_NAME_MAX);
    memcpy(out, name, len + 1);
    out[cause - HISTORY_BY_EXPIRY] += 'a' - 'A';
    return (struct slice){out, len};
}

enum history_cause history_cause_of(struct slice name) {
    unsigned small = 0; /* bit i is set if letter i is lowercase */
    for (size_t i = 0; i < name.len && i < HISTORY_NAME_MAX; i++)
        small |= (unsigned)(name.ptr[i] >= 'a' && name.ptr[i] <= 'z') << i;
    return small == 1 ? HISTORY_BY_EXPIRY : small == 2 ? HISTORY_BY_EVICTION : HISTORY_BY_CLIENT;
}

void history_layout_print(const struct history_layout *layout, struct buf *out) {
    slot_set_print(&layout->slots, ',', out);
    buf_printf(out, "\n%.*s\n%.*s", (int)layout->pins.len, layout->pins.ptr, (int)layout->sources.len,
               layout->sources.ptr);
}

bool history_layout_parse(struct history_layout *layout, struct slice text) {
    *layout = (struct history_layout){.pins = SLICE(""), .sources = SLICE("")};
    if (text.len == 0 || !slot_set_parse(&layout->slots, slice_take_until(&text, '\n'))) return false;
    layout->pins = slice_take_until(&text, '\n');
    layout->sources = text;
    return true;
}

bool history_sources_next(struct slice *sources, int64_t *stamp_s, struct slice *group) {
    if (sources->len == 0 || !history_take_moment(sources, ':', stamp_s)) return false;
    *group = slice_take_until(sources, ' ');
    return true;
}
