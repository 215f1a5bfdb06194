/* See fits.h. A margin below the memory limit keeps the same part of the disk free. A margin above the limit
 * applies only to memory, because the file never exceeds maxdisk. */
#include "common/memory/fits.h"
#include <sys/param.h>

#define MB ((uint64_t)1 << 20)

#define RESIDENT_PERCENT 115       /* of the data, with fragmentation */
#define PROCESS_BYTES    (32 * MB) /* for the program, its buffers, and what waits for a silent replica */
#define PROCESS_EIGHTHS  5         /* the most of a small container; those buffers shrink with it */
#define RESERVE_BYTES    (12 * MB) /* beyond measured memory: code, the kernel's buffers, and a save */
#define RESERVE_SHARE    16        /* in a large machine, the reserve is its memory / RESERVE_SHARE */

static const struct {
    unsigned permille;    /* the allowed part of the limit */
    uint64_t bytes;       /* added to that part, for buffers */
    unsigned bytes_share; /* caps `bytes` at limit / bytes_share; 0: no cap */
    bool is_reserve;      /* `bytes` is subtracted instead of added */
} margins[FITS_PURPOSES] = {
    [FITS_PLAN] = {.permille = 850},
    [FITS_AUTOMATIC_MOVE] = {.permille = 900},
    [FITS_MOVE_TO_DISK] = {.permille = 1000, .bytes = 2 * MB, .bytes_share = 16, .is_reserve = true},
    [FITS_WRITE] = {.permille = 1000},
    [FITS_COPY] = {.permille = 1030, .bytes = 1 * MB, .bytes_share = 8},
    [FITS_ARRIVED_COPY] = {.permille = 1050, .bytes = 2 * MB, .bytes_share = 4},
    [FITS_IMPORT] = {.permille = 1125, .bytes = 8 * MB},
    [FITS_BLESSED] = {.permille = 1250},
    [FITS_REQUEST] = {.permille = 1250, .bytes = 4 * MB},
    [FITS_HALF_REQUEST] = {.permille = 1125, .bytes = 2 * MB},
    [FITS_SCRIPT] = {.permille = 1050},
    [FITS_REPAIR] = {.permille = 1063},
    [FITS_UNCOMPRESSED] = {.permille = 950},
    [FITS_CLEANER] = {.permille = 750},
};

uint64_t fits_limit(uint64_t limit, enum fits_purpose purpose) {
    if (limit == 0) return UINT64_MAX;
    uint64_t bytes = margins[purpose].bytes;
    if (margins[purpose].bytes_share) bytes = MIN(bytes, limit / margins[purpose].bytes_share);
    uint64_t part = bytes_scaled(limit, margins[purpose].permille, 1000);
    return margins[purpose].is_reserve ? part - bytes : bytes_sum(part, bytes);
}

uint64_t fits_machine_room(uint64_t machine_bytes) {
    uint64_t process_bytes = MIN(PROCESS_BYTES, machine_bytes / 8 * PROCESS_EIGHTHS);
    return bytes_scaled(machine_bytes - process_bytes, 100, RESIDENT_PERCENT);
}

uint64_t fits_machine_resident(uint64_t machine_bytes) {
    return bytes_above(machine_bytes, MAX(machine_bytes / RESERVE_SHARE, RESERVE_BYTES));
}

uint64_t fits_least_memory(const struct memory_facts *f, struct memory_need need, enum fits_purpose purpose) {
    uint64_t kept_free = bytes_above(f->disk_capacity, fits_limit(f->disk_capacity, purpose)),
             room = bytes_above(f->disk_room, kept_free), present = bytes_above(f->used, f->unmovable),
             movable = bytes_sum(present, need.movable), on_disk = bytes_sum(present, need.on_disk);
    uint64_t left = room ? bytes_scaled(movable, bytes_above(on_disk, room), on_disk) : movable;
    return bytes_sum(bytes_sum(f->used - present, need.unmovable), left);
}

bool fits(const struct memory_facts *f, struct memory_need need, enum fits_purpose purpose) {
    return fits_least_memory(f, need, purpose) <= fits_limit(f->limit, purpose);
}

/* The room is found by a binary search with fits(), so that the two functions cannot disagree. */
uint64_t fits_room(const struct memory_facts *f, struct memory_need sample, enum fits_purpose purpose) {
    if (sample.unmovable == 0 && sample.movable == 0) sample = memory_need_estimate(0, 1);
    uint64_t room = 0, whole = bytes_sum(sample.unmovable, sample.movable);
    for (uint64_t step = (uint64_t)1 << 63; step; step >>= 1) {
        uint64_t bytes = room + step, stays = bytes_scaled(bytes, sample.unmovable, whole);
        struct memory_need need = {stays, bytes - stays, bytes_scaled(bytes, sample.on_disk, whole)};
        if (fits(f, need, purpose)) room = bytes;
    }
    return room;
}
