/* See cleaner.h. It cleans while more than half of the file is dead, when the file is short of segments, or
 * the file system of space. Each choice is the emptiest of a window of segments, which is as good as the
 * emptiest of a large file.
 *
 * A record stays live after its key has gone if a flushed table or the reaper still has the entry. Its
 * segment is returned when that is freed. One that stays live because it is damaged is tried again after a
 * rest. */
#include "server/keyspace/disk/cleaner.h"
#include "server/keyspace/disk/cold_walk.h"
#include "server/keyspace/disk/damage.h"
#include "server/keyspace/disk/fetch.h"
#include "server/keyspace/disk/long_strings.h"
#include "server/keyspace/disk/residents.h"
#include "server/keyspace/disk/segment_scan.h"
#include "server/memory/budget/rules.h"
#include "server/value/cold_record.h"
#include <sys/param.h>

#define WINDOW        2048
#define DEAD_SEGMENTS 2 /* so much dead space is never worth a cleaning */
#define GAIN_SHARE    8 /* of a segment's length must be dead */
#define REST_US       5000000

/* --- choosing --- */

static bool wants_space(const struct segments *f) {
    uint64_t live = (uint64_t)cold_read_totals(&f->totals).bytes;
    return segments_run_short(f) || segments_space_is_scarce(f) ||
           f->record_bytes > 2 * live + (uint64_t)DEAD_SEGMENTS * f->segment_bytes;
}

/* What cleaning it would gain; 0: too little. A segment with readers ranks last: a slow snapshot can scan it
 * for long, so cleaning it would use the cleaner's indexes without freeing one. */
static uint64_t gain_of(const struct segment *s, bool is_space_wanted, bool may_shrink) {
    const struct segments *f = s->file;
    uint32_t live = cold_live_bytes(&s->use);
    bool rests = s->is_emptied && io_now_us(f->io) - s->since_us < REST_US;
    if (live == 0 || rests || s->state == SEGMENT_OPEN) return 0;
    if (s->index >= f->limit) return may_shrink ? (uint64_t)f->segment_bytes + s->index : 0;
    bool is_sparse = live <= s->length - s->length / GAIN_SHARE;
    if (!is_space_wanted || !is_sparse || s->state != SEGMENT_STORED) return 0;
    return (s->length - live) / (s->readers ? GAIN_SHARE : 1);
}

/* A scan empties whole segments for a while. They stay while at most half of the file is dead. */
static bool may_be_filled(const struct segment *s) {
    const struct segments *f = s->file;
    if (s->index >= f->limit) return false;
    return s->state == SEGMENT_OPEN ||
           (s->has_copies && !segments_run_short(f) && !segments_space_is_scarce(f) &&
            f->record_bytes <= 2 * (uint64_t)cold_read_totals(&f->totals).bytes);
}

static bool is_empty(const struct segment *s) {
    return cold_live_bytes(&s->use) == 0 && s->readers == 0 && s->state != SEGMENT_WRITING &&
           !may_be_filled(s);
}

/* Returns false if it has to wait for segments that are being returned. */
static bool look_at_window(struct disk *d) {
    struct segments *f = &d->file;
    bool is_space_wanted = wants_space(f);
    /* Without a free index, the values beyond the limit would go to memory. So others are compacted first. */
    bool may_shrink =
        !segments_run_short(f) || d->cleaner_was_idle || !segments_have_room(f, 0) || f->limit == 0;
    struct segment *best = NULL;
    uint64_t best_gain = 0;
    if (f->open && f->open->index >= f->limit) segments_seal(f);
    d->cleaner_due = MIN(d->cleaner_due, f->end);
    for (uint32_t left = WINDOW; left && d->cleaner_due; left--, d->cleaner_due--, d->cleaner_at++) {
        if (d->cleaner_at >= f->end) d->cleaner_at = 0;
        struct segment *s = f->all[d->cleaner_at];
        if (s == NULL) continue;
        if (is_empty(s) && !segment_return_if_empty(s)) return false;
        uint64_t gain = gain_of(s, is_space_wanted, may_shrink);
        if (gain > best_gain) {
            best = s;
            best_gain = gain;
        }
    }
    if (d->cleaning) return true;
    if (best || d->cleaner_due == 0) d->cleaner_was_idle = best == NULL && f->beyond;
    /* What was just returned may be enough. */
    if (best == NULL || (best->index < f->limit && !wants_space(f))) return true;
    best->is_emptied = true;
    d->cleaning = segment_scan_begin(best);
    return true;
}

/* --- emptying a segment --- */

/* The cleaner's buffers are used up if other files took the space that it freed. */
static bool falls_back_on_memory(const struct disk *d, bool is_beyond) {
    if (is_beyond) return segments_failure(&d->file) != NULL;
    return segments_await_cleaner(&d->file) && budget_fits_unspilled(d->keyspace->budget, 0, FITS_CLEANER);
}

/* Returns whether it is on its way into memory. */
static bool recall(struct disk *d, struct long_string *s) {
    struct located key;
    return disk_find_cold(d->keyspace, s->name, long_string_place(s), &(size_t){0}, &key) &&
           !damage_of(d, key.at.entry) && fetch_begin(d, key.at.entry);
}

bool cleaner_tend_long_strings(struct disk *d) {
    if (d->leaving && d->file.limit == 0) recall(d, d->leaving);
    return long_strings_collect(d);
}

/* Returns false if it has to wait for room. A key may share its record with a snapshot's copy. */
static bool move_record(struct disk *d, struct slice record, struct cold_place place) {
    struct segments *f = &d->file;
    struct located key;
    struct cold_place to;
    size_t at = 0;
    bool has_key = disk_find_cold(d->keyspace, cold_record_key(record), place, &at, &key);
    struct long_part *part = long_part_at(d, place);
    if (!has_key && !part && !cold_walk_has_record(d->walk, place)) return true;
    bool is_beyond = segment_of(place)->index >= f->limit;
    enum append_result result =
        is_beyond && !segments_have_room(f, 0)
            ? APPEND_FULL
            : segments_append(f, record, cold_record_checksum(record) ^ segment_of(place)->salt, true, &to);
    if (result == APPEND_LATER && !falls_back_on_memory(d, is_beyond)) return false;
    if (part && result != APPEND_DONE) return !recall(d, part->string);
    if (result == APPEND_DONE) {
        if (part) long_part_move(d, part, to);
        cold_walk_move_record(d->walk, place, to);
        d->stats.cleaned_bytes += record.len;
    }
    for (; has_key; has_key = disk_find_cold(d->keyspace, cold_record_key(record), place, &at, &key)) {
        if (result == APPEND_DONE)
            cold_move(key.at.entry, to);
        else
            disk_load_record(d, &key, record); /* if that fails, the key's next read reports it */
    }
    return true;
}

static void end_cleaning(struct disk *d) {
    struct segment *s = d->cleaning->segment;
    segment_scan_end(&d->cleaning);
    s->since_us = io_now_us(d->file.io);
    segment_return_if_empty(s);
    cleaner_wake(d);
}

bool cleaner_step(struct disk *d, struct budget *budget) {
    if (d->cleaning == NULL) return d->cleaner_due && look_at_window(d);
    if (d->cleaning->is_reading) return false;
    struct slice record;
    struct cold_place place;
    while (cold_live_bytes(&d->cleaning->segment->use) && segment_scan_peek(d->cleaning, &record, &place)) {
        /* Empty segments need no write, so they return although the disk fails. */
        if (!move_record(d, record, place))
            return segments_failure(&d->file) && d->cleaner_due && look_at_window(d);
        segment_scan_advance(d->cleaning, record);
        if (!budget_allows(budget)) return true;
    }
    end_cleaning(d);
    return true;
}

void cleaner_wake(struct disk *d) {
    d->cleaner_due = d->file.end;
}

bool cleaner_is_at_work(const struct disk *d) {
    return d->cleaning || d->cleaner_due || d->file.returning;
}

void cleaner_stop(struct disk *d) {
    segment_scan_end(&d->cleaning);
}
