/* See history_messages.h. */
#include "common/backup/history_messages.h"
#include "common/backup/moments.h"
#include "common/base/num.h"
#include "common/base/split.h"
#include <inttypes.h>

bool history_take_moment(struct slice *text, char separator, int64_t *moment) {
    struct slice word = slice_take_until(text, separator);
    return word.len && num_parse_int64(word.ptr, word.len, moment) && *moment >= 0 && *moment < MOMENT_LAST;
}

void history_stamp_print(const struct history_stamp *stamp, struct buf *out) {
    buf_printf(out, "%" PRId64 " %" PRId64 " %" PRId64, stamp->at_s, stamp->floor_s, stamp->wall_s);
}

bool history_stamp_parse(struct history_stamp *stamp, struct slice text) {
    return history_take_moment(&text, ' ', &stamp->at_s) &&
           history_take_moment(&text, ' ', &stamp->floor_s) &&
           history_take_moment(&text, ' ', &stamp->wall_s);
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
