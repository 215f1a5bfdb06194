/* These findings concern any member. refusals.c adds that a primary has stopped taking writes. */
#include "common/health/disk.h"
#include "common/failover/disk_wait.h"
#include "common/health/takeover.h"
#include "common/memory/fits.h"
#include "common/metrics/info_text.h"

#define FULL_SHARE 0.97 /* of the capacity */

/* The status is `full` only while a value waits for room, which eviction makes at once. */
static bool is_full(struct slice info) {
    struct memory_facts f = memory_facts_read(info);
    return f.disk == MEMORY_DISK_FULL || (info_text_is(info, "disk_status", "ok") &&
                                          (double)f.disk_used > FULL_SHARE * (double)f.disk_capacity);
}

/* A cache is meant to be full. But a replica or a load evicts nothing, so it grows once memory is full too.
 */
static bool evicts_keys(struct slice info) {
    struct memory_facts f = memory_facts_read(info);
    bool is_copy = info_text_is(info, "role", "slave") || info_text_int(info, "loading");
    return f.policy == MEMORY_EVICTS_ANY &&
           (!is_copy || fits(&f, (struct memory_need){0}, FITS_ARRIVED_COPY));
}

static void find_unmovable(struct slice info, const char *title, const char *group, struct findings *out) {
    uint64_t limit = memory_facts_read(info).limit,
             bytes = (uint64_t)info_text_int(info, "disk_unmovable_bytes");
    if (bytes <= fits_limit(limit, FITS_AUTOMATIC_MOVE)) return;
    findings_add(out, evicts_keys(info) ? FINDING_NOTICE : FINDING_PROBLEM, group,
                 "%s uses %.0f %% of its maxmemory for keys and for values that cannot go to disk. At 100 "
                 "%%, its maxmemory-policy applies although the disk has room.",
                 title, 100 * (double)bytes / (double)limit);
    findings_fix(out, "Raise maxmemory, delete keys, or add a shard.");
    findings_fix_with_file(out, "Delete keys, or raise 'memory' or 'maxmemory'" FIX_THEN_APPLY);
}

static void find_full(struct slice info, const char *title, const char *group, struct findings *out) {
    bool evicts = evicts_keys(info);
    findings_add(out, evicts ? FINDING_NOTICE : FINDING_PROBLEM, group, "%s has reached maxdisk, so %s.",
                 title, evicts ? "keys are evicted" : "its memory fills up");
    findings_fix(out, "Raise maxdisk, delete keys, or add a shard.");
    findings_fix_with_file(out, "Delete keys, or raise 'maxdisk'" FIX_THEN_APPLY);
}

bool disk_find_hang(int64_t wait_ms, struct slice info, enum finding_kind kind, const char *title,
                    const char *group, struct findings *out) {
    if (wait_ms < DISK_HANGS_MS) return false;
    struct slice folder = info_text_field(info, "data_folder");
    if (folder.len == 0) folder = SLICE("its folder");
    findings_add(out, kind, group, "%s has a disk that hangs: a write to %.*s has not ended for %lld s.",
                 title, (int)folder.len, folder.ptr, (long long)wait_ms / 1000);
    findings_fix(out, "%s", takeover_fix(TAKEOVER_DISK));
    return true;
}

void disk_find_problems(struct slice info, const char *title, const char *group, struct findings *out) {
    long long damaged = info_text_int(info, "disk_damaged_keys");
    if (info_text_int(info, "disk_halts_loading")) {
        findings_add(out, FINDING_PROBLEM, group,
                     "%s has stopped loading or replicating, because neither its disk nor its machine's "
                     "memory has room.",
                     title);
        findings_fix(out, "Raise its maxdisk, or give it more memory. It then goes on by itself.");
    } else if (is_full(info)) {
        find_full(info, title, group, out);
    } else {
        find_unmovable(info, title, group, out);
    }
    if (memory_facts_read(info).maxdisk && memory_facts_read(info).maxmemory == 0) {
        findings_add(out, FINDING_NOTICE, group,
                     "%s has maxdisk without maxmemory, so no value goes to disk until its machine's memory "
                     "is nearly full.",
                     title);
        findings_fix(out, "Set its maxmemory.");
        findings_fix_with_file(out, "Set 'memory'" FIX_THEN_APPLY);
    }
    if (info_text_int(info, "disk_in_memory")) {
        findings_add(out, FINDING_NOTICE, group,
                     "%s keeps its cold values on a tmpfs or ramfs, so they fill its machine's memory.",
                     title);
        findings_fix(out, "Set its disk-dir to a folder on a disk, and restart it.");
        findings_fix_with_file(out, "Set 'disk-dir' to a folder on a disk" FIX_THEN_APPLY);
    }
    if (info_text_is(info, "disk_status", "failing")) {
        findings_add(out, FINDING_PROBLEM, group, "%s cannot write values to its disk.", title);
        findings_fix(out,
                     "Its log has the reason. Free space in its disk-dir, or else its dir. If the device "
                     "is broken, let a replica be the primary, and replace the device.");
    }
    if (damaged) {
        findings_add(out, FINDING_PROBLEM, group,
                     "%s cannot read %lld key(s) from its disk, so commands on them and snapshots fail.",
                     title, damaged);
        findings_fix(out, "'VERIFY DAMAGED' on it lists them. Unless another member repairs them, overwrite "
                          "or delete them. "
                          "Then check the device.");
    }
}
