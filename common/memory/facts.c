/* A field that INFO lacks counts as 0, which describes a server without a disk and without lending. */
#include "common/memory/facts.h"
#include "common/metrics/disk_capacity.h"
#include "common/metrics/info_text.h"
#include <sys/param.h>

#define COLD_KEY_BYTES  56 /* the memory of a short key whose value is on disk */
#define SMALL_KEY_BYTES 96 /* if a key and its value take less, the value is too small to go to disk */

static uint64_t field(struct slice info, const char *name) {
    int64_t number = info_text_int(info, name);
    return number < 0 ? 0 : (uint64_t)number;
}

static enum memory_policy read_policy(struct slice name) {
    if (info_text_after(name, "allkeys-").len) return MEMORY_EVICTS_ANY;
    return info_text_after(name, "volatile-").len ? MEMORY_EVICTS_EXPIRING : MEMORY_EVICTS_NOTHING;
}

static enum memory_disk read_disk(struct slice status) {
    if (status.len == 0 || slice_is(status, "off")) return MEMORY_DISK_OFF;
    if (slice_is(status, "failing")) return MEMORY_DISK_FAILS;
    return slice_is(status, "full") ? MEMORY_DISK_FULL : MEMORY_DISK_OK;
}

struct memory_facts memory_facts_read(struct slice info) {
    struct memory_facts f = {
        .maxmemory = field(info, "maxmemory"),
        .limit = field(info, "maxmemory_reachable"),
        .used = bytes_above(field(info, "used_memory"), field(info, "mem_not_counted_for_evict")),
        .policy = read_policy(info_text_field(info, "maxmemory_policy")),
        .machine_limit = field(info, "machine_maxmemory"),
        .machine_used = field(info, "machine_used_memory"),
        .disk = read_disk(info_text_field(info, "disk_status")),
        .maxdisk = field(info, "maxdisk"),
        .disk_capacity = field(info, "disk_capacity_bytes"),
        .disk_used = field(info, "disk_used_bytes"),
        .disk_room = field(info, "disk_room_bytes"),
        .cold = field(info, "disk_saved_memory_bytes")};
    if (f.limit == 0) f.limit = f.maxmemory;
    f.machine_disk_capacity = bytes_scaled(f.disk_capacity, field(info, "machine_maxdisk"), f.maxdisk);
    if (info_text_has(info, "disk_reachable_bytes")) {
        f.disk_capacity = field(info, "disk_reachable_bytes");
        if (f.disk == MEMORY_DISK_OK) f.disk_room = bytes_above(f.disk_capacity, f.disk_used);
    }

    uint64_t process = field(info, "used_memory_startup") + field(info, "mem_clients_normal"),
             backlog = field(info, "mem_replication_backlog"),
             full_backlog = field(info, "repl_backlog_active") ? field(info, "repl_backlog_size") : 0;
    f.empty = bytes_sum(process, MAX(backlog, full_backlog));

    /* Only a server with a disk measures its unmovable bytes, and the measurement lags behind new keys. */
    uint64_t overhead = bytes_sum(process, backlog), measured = field(info, "disk_unmovable_bytes");
    struct memory_need data =
        memory_need_estimate(MAX((uint64_t)info_text_key_count(info), field(info, "disk_keys")),
                             bytes_above(f.used, overhead) + f.cold);
    uint64_t estimated = bytes_sum(overhead, data.unmovable);
    f.unmovable = MIN(f.used, MAX(measured, estimated));
    return f;
}

struct memory_facts memory_facts_emptied(struct memory_facts f) {
    f.used = f.unmovable = f.empty;
    f.cold = f.disk_used = 0;
    f.disk_room = f.disk == MEMORY_DISK_FAILS ? 0 : f.disk_capacity;
    if (f.disk == MEMORY_DISK_FULL) f.disk = MEMORY_DISK_OK;
    return f;
}

struct memory_facts memory_facts_with_maxdisk(struct memory_facts f, uint64_t maxdisk) {
    f.maxdisk = maxdisk;
    return memory_facts_with_capacity(f, maxdisk_capacity(maxdisk));
}

struct memory_facts memory_facts_with_capacity(struct memory_facts f, uint64_t disk_capacity) {
    f.disk_capacity = disk_capacity;
    uint64_t returning = bytes_scaled(f.cold, bytes_above(f.disk_used, f.disk_capacity), f.disk_used);
    f.used = bytes_sum(f.used, returning);
    f.cold -= returning;
    f.disk_used = MIN(f.disk_used, f.disk_capacity);
    if (f.disk == MEMORY_DISK_FAILS) return f;
    f.disk = disk_capacity ? MEMORY_DISK_OK : MEMORY_DISK_OFF;
    f.disk_room = f.disk_capacity - f.disk_used;
    return f;
}

void memory_facts_add(struct memory_facts *sum, const struct memory_facts *f) {
    sum->limit = bytes_sum(sum->limit, f->limit);
    sum->used = bytes_sum(sum->used, f->used);
    sum->unmovable = bytes_sum(sum->unmovable, f->unmovable);
    sum->empty = bytes_sum(sum->empty, f->empty);
    sum->disk_capacity = bytes_sum(sum->disk_capacity, f->disk_capacity);
    sum->disk_used = bytes_sum(sum->disk_used, f->disk_used);
    sum->disk_room = bytes_sum(sum->disk_room, f->disk_room);
    sum->cold = bytes_sum(sum->cold, f->cold);
}

/* If the primary can borrow memory, its allotment also holds for its replicas, so their own limits are
 * ignored. */
struct memory_facts memory_facts_of_smaller(struct memory_facts primary, const struct memory_facts *replica) {
    bool holds_less = primary.limit == 0 || bytes_sum(replica->limit, replica->disk_capacity) <
                                                bytes_sum(primary.limit, primary.disk_capacity);
    if (replica->limit == 0 || !holds_less || primary.machine_limit) return primary;
    primary.limit = replica->limit;
    return memory_facts_with_capacity(primary, replica->disk_capacity);
}

struct memory_need memory_need_split(uint64_t bytes, uint64_t unmovable) {
    uint64_t movable = bytes_above(bytes, unmovable);
    return (struct memory_need){.unmovable = bytes - movable, .movable = movable, .on_disk = movable};
}

struct memory_need memory_need_estimate(uint64_t keys, uint64_t bytes) {
    return memory_need_split(bytes, keys && bytes / keys < SMALL_KEY_BYTES ? bytes : keys * COLD_KEY_BYTES);
}

/* The values in memory are assumed to have the same ratio of disk size to memory size as the values on
 * disk. */
struct memory_need memory_need_of(const struct memory_facts *f) {
    uint64_t movable = bytes_sum(bytes_above(f->used, MAX(f->unmovable, f->empty)), f->cold);
    return (struct memory_need){.unmovable = bytes_above(f->unmovable, f->empty),
                                .movable = movable,
                                .on_disk = f->cold ? bytes_scaled(movable, f->disk_used, f->cold) : movable};
}
