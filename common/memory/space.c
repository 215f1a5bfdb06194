/* See space.h. */
#include "common/memory/space.h"
#include "common/memory/fits.h"
#include "common/metrics/info_text.h"
#include <inttypes.h>
#include <sys/param.h>

/* Snapshots and rewrites wait for each other, so there is only one temporary file. */
uint64_t space_peak(const struct space_options *o, uint64_t snapshot, uint64_t base) {
    uint64_t journal = MAX(snapshot, base), copies = o->saves + (o->saves || o->appends);
    if (o->rewrite_percentage)
        journal = MAX(o->rewrite_min_size, bytes_scaled(journal, 100 + (uint64_t)o->rewrite_percentage, 100));
    return bytes_sum(bytes_scaled(snapshot, copies, 1), o->appends ? journal : 0);
}

/* The margin is that of an automatic move. It leaves room for the writes that clients make during a
 * rewrite. */
uint64_t space_missing_for_files(const struct space *s) {
    const uint64_t unit = 1000;
    uint64_t wanted = bytes_scaled(s->peak, unit, fits_limit(unit, FITS_AUTOMATIC_MOVE));
    return bytes_above(wanted, bytes_sum(s->free, s->files));
}

uint64_t space_missing_for_values(const struct space *s) {
    return bytes_above(s->values, bytes_above(bytes_sum(s->free, s->files), s->peak));
}

/* The sum keeps the largest free space. The servers measure at different moments, so with the smallest, a
 * temporary file could count twice. */
void space_add(struct space *sum, const struct space *s) {
    sum->free = MAX(sum->free, s->free);
    sum->files = bytes_sum(sum->files, s->files);
    sum->peak = bytes_sum(sum->peak, s->peak);
    sum->next_file = MAX(sum->next_file, s->next_file);
    sum->values = bytes_sum(sum->values, s->values);
    sum->set_aside = bytes_sum(sum->set_aside, s->set_aside);
}

void space_write(const struct space *s, unsigned index, struct buf *out) {
    buf_printf(out,
               "file_system%u:id=%" PRIu64 ",free=%" PRIu64 ",files=%" PRIu64 ",peak=%" PRIu64
               ",next_file=%" PRIu64 ",values=%" PRIu64 ",set_aside=%" PRIu64 "\r\n",
               index, s->id, s->free, s->files, s->peak, s->next_file, s->values, s->set_aside);
}

static uint64_t item(struct slice value, const char *name) {
    int64_t number = info_text_number(info_text_item(value, name));
    return number < 0 ? 0 : (uint64_t)number;
}

bool space_read_next(struct slice *rest, struct space *out) {
    for (struct slice name, value; info_text_next(rest, &name, &value);) {
        if (info_text_index(name, "file_system") < 0) continue;
        *out = (struct space){.id = item(value, "id"),
                              .free = item(value, "free"),
                              .files = item(value, "files"),
                              .peak = item(value, "peak"),
                              .next_file = item(value, "next_file"),
                              .values = item(value, "values"),
                              .set_aside = item(value, "set_aside")};
        return true;
    }
    return false;
}
