/* See info.h. A server that has never had a disk shows none of these fields. */
#include "server/memory/disk/info.h"
#include "common/metrics/info.h"
#include "server/keyspace/disk/disk.h"
#include "server/memory/budget/budget.h"
#include "server/memory/disk/owner_int.h"

struct report {
    uint64_t maxdisk, capacity, reachable, used_bytes, room_bytes, file_bytes, buffer_bytes, shortfall_bytes,
        unmovable_bytes;
    const char *status;
    bool is_direct, is_in_memory, makes_room, halts_loading;
    struct cold_totals cold;
    uint64_t damaged;
    struct disk_stats stats;
    struct segment_stats file;
};

#define FIELD(name, kind, member) INFO_FIELD(name, kind, struct report, member)

static const struct info_field fields[] = {
    FIELD("maxdisk", INFO_U64, maxdisk),
    FIELD("disk_status", INFO_STRING, status),
    FIELD("disk_makes_room", INFO_BOOL, makes_room),
    FIELD("disk_halts_loading", INFO_BOOL, halts_loading),
    FIELD("disk_direct_io", INFO_BOOL, is_direct),
    FIELD("disk_in_memory", INFO_BOOL, is_in_memory),
    FIELD("disk_capacity_bytes", INFO_U64, capacity),
    FIELD("disk_reachable_bytes", INFO_U64, reachable),
    FIELD("disk_used_bytes", INFO_U64, used_bytes),
    FIELD("disk_room_bytes", INFO_U64, room_bytes),
    FIELD("disk_file_bytes", INFO_U64, file_bytes),
    FIELD("disk_shortfall_bytes", INFO_U64, shortfall_bytes),
    FIELD("disk_unmovable_bytes", INFO_U64, unmovable_bytes),
    FIELD("disk_buffer_bytes", INFO_U64, buffer_bytes),
    FIELD("disk_keys", INFO_I64, cold.values),
    FIELD("disk_saved_memory_bytes", INFO_I64, cold.memory),
    FIELD("disk_damaged_keys", INFO_U64, damaged),
    FIELD("disk_spilled_values", INFO_U64, stats.spilled),
    FIELD("disk_spilled_without_write", INFO_U64, stats.spilled_unwritten),
    FIELD("disk_fetched_values", INFO_U64, stats.fetched),
    FIELD("disk_reads", INFO_U64, file.reads),
    FIELD("disk_blocking_reads", INFO_U64, stats.blocking_reads),
    FIELD("disk_read_bytes", INFO_U64, file.bytes_read),
    FIELD("disk_written_bytes", INFO_U64, file.bytes_written),
    FIELD("disk_cleaned_bytes", INFO_U64, stats.cleaned_bytes),
    FIELD("disk_read_errors", INFO_U64, stats.read_errors),
    FIELD("disk_write_errors", INFO_U64, file.write_errors),
    FIELD("disk_repaired_keys", INFO_U64, stats.repaired),
    FIELD("disk_warmed_values", INFO_U64, stats.warmed),
};

static const char *status_of(const struct disk_owner *o) {
    const struct segments *f = &o->disk->file;
    if (o->parts.keyspace->disk == NULL) return "off";
    if (segments_failure(f)) return "failing";
    return f->end > disk_reachable_segments(o) ? "shrinking" : o->disk->is_full ? "full" : "ok";
}

static void write_section(struct buf *out, void *module) {
    const struct disk_owner *o = module;
    const struct disk *d = o->disk;
    if (d == NULL) return;
    const struct segments *f = &d->file;
    bool is_on = o->parts.keyspace->disk != NULL;
    struct memory_facts facts = budget_facts(o->parts.keyspace->budget);
    struct report report = {
        .maxdisk = o->conf.maxdisk,
        .capacity = segments_capacity(disk_segments_of(o, o->conf.maxdisk), f->segment_bytes),
        .reachable = facts.disk_capacity,
        .used_bytes = facts.disk_used,
        .room_bytes =
            facts.disk_room ? bytes_above(segments_capacity(f->limit, f->segment_bytes), facts.disk_used) : 0,
        .file_bytes = (uint64_t)f->count * f->segment_bytes,
        .buffer_bytes = f->buffer_bytes,
        .shortfall_bytes = is_on ? o->shortfall_bytes : 0,
        .unmovable_bytes = is_on ? facts.unmovable : 0,
        .halts_loading = is_on && o->halts_loading,
        .status = status_of(o),
        .makes_room = o->parts.keyspace->budget->offers[ROOM_DISK] == OFFER_OPEN,
        .is_direct = f->is_direct,
        .is_in_memory = is_on && o->is_in_memory,
        .cold = cold_read_totals(&f->totals),
        .damaged = d->damaged.count,
        .stats = d->stats,
        .file = f->stats};
    info_write_fields(out, fields, INFO_COUNT(fields), &report);
}

static void register_info(void *self, struct info_registry *registry) {
    static const struct info_section section = {"memory", "Memory", INFO_DEFAULT, INFO_RANK_MEMORY + 50,
                                                write_section};
    info_register(registry, &section, self);
}

static void reset_stats(void *self) {
    struct disk *d = ((struct disk_owner *)self)->disk;
    if (d == NULL) return;
    d->stats = (struct disk_stats){0};
    d->file.stats = (struct segment_stats){0};
}

const struct module disk_info_module = {.info = register_info, .reset_stats = reset_stats};
