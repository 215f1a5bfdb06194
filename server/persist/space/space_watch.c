/* See space_watch.h.
 *
 *      each tick:    a snapshot or base is finished ─► its size, and that of its data
 *      each second:  these, and the data now ─► the next file's size ─► probe (helper thread) ─► INFO, log
 *
 * Memory says little about a file's size: a compressed string takes several times as much in a file, and a
 * collection much less. So the estimate starts from the latest file. */
#include "server/persist/space/space_watch.h"
#include "common/base/crc.h"
#include "common/base/mem.h"
#include "common/service/limits.h"
#include "server/loop/loop.h"
#include "server/memory/budget/budget.h"
#include "server/memory/compression/compression.h"
#include "server/memory/disk/owner.h"
#include "server/persist/aof/aof.h"
#include "server/persist/files/stray_files.h"
#include "server/persist/persist.h"
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <sys/param.h>
#include <unistd.h>

#define IDLE_PROBE_US  5000000 /* other programs fill the disk too */
#define DATA_BYTES_MIN (1 << 20)

/* --- the size of the next snapshot or base --- */

/* The size of the data with every value in memory, and none compressed. File sizes are divided by it, so it
 * has a minimum: the used memory of a small server is an estimate that can touch 0. */
static uint64_t data_bytes(const struct space_watch *w) {
    struct memory_facts f = budget_facts(w->aof->parts.keyspace->budget);
    return MAX(f.used + f.cold + compression_saved_bytes(w->compression), DATA_BYTES_MIN);
}

/* Data that came after the latest file may not compress as well as that did. */
static uint64_t next_file_bytes(const struct space_watch *w) {
    uint64_t now = data_bytes(w), scaled = bytes_scaled(w->file_bytes, now, w->data_bytes);
    return now <= w->data_bytes ? scaled : MAX(scaled, w->file_bytes + now - w->data_bytes);
}

/* The keys that only the increments had count as growth. */
static void measure_loaded_files(struct space_watch *w) {
    const struct persist *p = w->aof->parts.persist;
    uint64_t keys = keyspace_count(p->keyspace), now = data_bytes(w),
             file_keys = MAX(p->stats.keys_loaded, p->known.size ? p->found.keys : 0);
    w->file_bytes = (uint64_t)MAX(p->known.size, w->aof->stats.base_size);
    w->data_bytes = file_keys < keys ? MAX(bytes_scaled(now, file_keys, keys), w->file_bytes + 1) : now;
}

static void measure_files(void *self, struct loop *loop) {
    struct space_watch *w = self;
    const struct aof *a = w->aof;
    const struct persist *p = a->parts.persist;
    if (p->loading) return;
    if (w->data_bytes == 0) measure_loaded_files(w);
    uint64_t finished = (p->stats.saves - w->saves) + (a->stats.rewrites - w->rewrites);
    if (finished) {
        w->file_bytes = (uint64_t)(w->saves != p->stats.saves ? p->known.size : a->stats.base_size);
        /* Of several files, only the first began at begun_data_bytes. */
        w->data_bytes = finished == 1 && w->begun_data_bytes ? w->begun_data_bytes : data_bytes(w);
        w->saves = p->stats.saves;
        w->rewrites = a->stats.rewrites;
        w->begun_data_bytes = 0;
    }
    if (p->snapshot == NULL && a->rewrite == NULL)
        w->begun_data_bytes = 0;
    else if (w->begun_data_bytes == 0)
        w->begun_data_bytes = data_bytes(w);
}

/* --- the probe, on a helper thread --- */

struct space_probe {
    struct io_job job;
    struct space_watch *watch; /* not used on the helper thread */
    /* Owned. Each is NULL if the server keeps no such files. */
    char *folder, *snapshot_name, *aof_folder, *aof_prefix, *values_folder;
    uint64_t maxdisk;
    struct space data, values; /* id 0: not measured */
    const char *listed;        /* the folder that is being listed */
    struct buf set_aside_files;
    uint64_t temporary_bytes;
    uint64_t kept_bytes, deletions; /* of the append-only file */
};

static bool is_own_temporary(const char *name) {
    char pattern[48];
    snprintf(pattern, sizeof(pattern), "temp*-%d[.-]*", (int)getpid());
    return fnmatch(pattern, name, 0) == 0 || fnmatch("temp-sync-[!0-9]*", name, 0) == 0;
}

/* Returns where a file of this name counts, or NULL. */
static uint64_t *counter_of(struct space_probe *p, const char *name) {
    static const char *const set_aside[] = {"discarded-*.rdb", "*.old-[0-9]*", "*.torn-[0-9]*", "temp-*"};
    if (is_own_temporary(name)) return &p->temporary_bytes;
    for (size_t i = 0; i < INFO_COUNT(set_aside); i++)
        if (fnmatch(set_aside[i], name, 0) == 0) return &p->data.set_aside;
    bool is_own = p->listed == p->aof_folder ? strncmp(name, p->aof_prefix, strlen(p->aof_prefix)) == 0
                                             : p->snapshot_name && strcmp(name, p->snapshot_name) == 0;
    return is_own ? &p->data.files : NULL;
}

static void count_file(void *probe, const char *name) {
    struct space_probe *p = probe;
    stray_files_list_if_set_aside(p->job.io, p->listed, name, &p->set_aside_files);
    uint64_t *counter = counter_of(p, name);
    if (counter == NULL) return;
    struct io_file_id file;
    char *path = aof_path(p->listed, name);
    if (io_disk_identify(p->job.io, path, &file) == 0 && file.plain) *counter += (uint64_t)file.size;
    mem_free(path);
}

static void count_files(struct space_probe *p, const char *folder) {
    p->listed = folder;
    if (folder) io_disk_list(p->job.io, folder, count_file, p);
}

/* A file system that reports no size is not measured. The containers of a machine share its boot id. Without
 * one, the file system counts as this process's own. */
static void measure_file_system(struct io *io, const char *folder, struct space *out) {
    struct io_file_id file;
    char machine[64] = "";
    int fd = folder ? io_disk_open(io, folder, O_RDONLY, 0) : -1;
    if (fd < 0) return;
    int64_t free_bytes = io_disk_free_bytes(io, fd);
    io_disk_close(io, fd);
    if (free_bytes < 0 || free_bytes == IO_DISK_UNLIMITED || io_disk_identify(io, folder, &file) < 0) return;
    limits_boot_id(io, machine, sizeof(machine));
    if (machine[0] == '\0') snprintf(machine, sizeof(machine), "%d %p", (int)getpid(), (void *)io);
    out->id = (crc64(crc64(0, machine, strlen(machine)), &file.device, sizeof(file.device)) >> 16) + 1;
    out->free = (uint64_t)free_bytes;
}

static void run_probe(struct io_job *job) {
    struct space_probe *p = LIST_OWNER(job, struct space_probe, job);
    count_files(p, p->folder);
    count_files(p, p->aof_folder);
    measure_file_system(job->io, p->folder, &p->data);
    measure_file_system(job->io, p->values_folder, &p->values);
    p->data.peak = MAX(p->data.peak, bytes_above(p->data.files, p->kept_bytes) + p->data.next_file);
    p->data.files += p->temporary_bytes;
    p->data.next_file = bytes_above(p->data.next_file, p->temporary_bytes);
}

/* --- its results --- */

static void warn_of_files(struct space_watch *w, const struct space_probe *p) {
    uint64_t missing = p->data.id ? space_missing_for_files(&p->data) : 0;
    if (missing && !w->has_warned_of_files)
        log_warning(w->aof->parts.log,
                    "The disk of %s is short of space: the files will grow to about %llu MB. Writes fail "
                    "when it is full. Free %llu MB there, or see 'Make the files fit' in space.md",
                    p->folder, (unsigned long long)(p->data.peak >> 20),
                    (unsigned long long)(missing >> 20) + 1);
    /* An estimate that hovers at the limit is logged once. */
    w->has_warned_of_files = missing || (w->has_warned_of_files && p->data.peak > p->data.free);
}

static void warn_of_values(struct space_watch *w, const struct space_probe *p) {
    uint64_t missing = p->values.id ? space_missing_for_values(&w->found[w->found_count - 1]) : 0;
    w->disk->shortfall_bytes = missing;
    if (missing == 0 || w->warned_maxdisk == p->maxdisk) return;
    w->warned_maxdisk = p->maxdisk;
    log_warning(w->aof->parts.log,
                "maxdisk is %llu MB, but the file system of %s has room for only %llu MB of values%s. Writes "
                "will fail when it is full. Lower maxdisk, free space, or choose another disk-dir",
                (unsigned long long)(p->maxdisk >> 20), p->values_folder,
                (unsigned long long)((p->maxdisk - missing) >> 20),
                p->values.id == p->data.id ? " beside the data files" : "");
}

/* The files that `history` keeps are no part of the peak, because they are deleted when space is short. A
 * deletion during the probe would count twice. */
static uint64_t find_kept_excess(const struct space_watch *w, const struct space_probe *p) {
    const struct aof *a = w->aof;
    if (p->data.id == 0 || p->kept_bytes == 0 || a->deletion || a->deletions != p->deletions) return 0;
    struct space with_kept = w->found[0];
    with_kept.peak = bytes_sum(with_kept.peak, bytes_sum(p->kept_bytes, with_kept.values));
    return space_missing_for_files(&with_kept);
}

static void on_probed(struct io_job *job) {
    struct space_probe *p = LIST_OWNER(job, struct space_probe, job);
    struct space_watch *w = p->watch;
    w->found_count = 0;
    if (p->data.id) w->found[w->found_count++] = p->data;
    if (p->values.id && p->values.id == p->data.id)
        space_add(&w->found[0], &p->values);
    else if (p->values.id)
        w->found[w->found_count++] = p->values;
    w->kept_excess_bytes = find_kept_excess(w, p);
    buf_deinit(&w->set_aside_files);
    w->set_aside_files = p->set_aside_files;
    warn_of_files(w, p);
    warn_of_values(w, p);
    mem_free(p->folder);
    mem_free(p->snapshot_name);
    mem_free(p->aof_folder);
    mem_free(p->aof_prefix);
    mem_free(p->values_folder);
    mem_free(p);
    w->probe = NULL;
}

/* --- its start --- */

static void ask_for_data(const struct space_watch *w, const struct space_options *o, struct space_probe *p) {
    const struct aof *a = w->aof;
    p->folder = mem_strdup(*a->parts.dir);
    if (o->saves) p->snapshot_name = mem_strdup(a->parts.persist->conf.dbfilename);
    if (o->appends) p->aof_folder = mem_strdup(a->place.folder);
    if (o->appends) p->aof_prefix = mem_strdup(a->place.prefix);
    p->kept_bytes = aof_manifest_kept_bytes(&a->manifest);
    p->deletions = a->deletions;
    p->data.next_file = next_file_bytes(w);
    p->data.peak = space_peak(o, p->data.next_file, (uint64_t)a->stats.rewrite_base_size);
}

static void ask_for_values(const struct disk_owner *o, struct space_probe *p) {
    p->values_folder = mem_strdup(o->folder[0] ? o->folder : *o->parts.dir);
    p->maxdisk = o->conf.maxdisk;
    p->values.values = bytes_above(p->maxdisk, (uint64_t)o->disk->file.count * o->disk->file.segment_bytes);
}

static void probe_if_due(void *self, struct loop *loop) {
    struct space_watch *w = self;
    const struct aof *a = w->aof;
    struct space_options o = {.saves = a->parts.persist->conf.save.count > 0,
                              .appends = a->conf.appendonly,
                              .rewrite_percentage = (unsigned)a->conf.rewrite_percentage,
                              .rewrite_min_size = a->conf.rewrite_min_size};
    bool has_values = a->parts.keyspace->disk && !w->disk->is_all_cold;
    if (!o.saves && !o.appends && !has_values) w->found_count = 0;
    if (!loop->measured || w->probe || (!o.saves && !o.appends && !has_values)) return;
    measure_files(w, loop);
    uint64_t changes = a->parts.keyspace->dirty + w->saves + w->rewrites;
    int64_t now_us = io_now_us(a->parts.io);
    if (w->data_bytes == 0 ||
        (w->probed_us && changes == w->probed_changes && now_us - w->probed_us < IDLE_PROBE_US))
        return;
    w->probed_us = now_us;
    w->probed_changes = changes;
    struct space_probe *p = w->probe = mem_zalloc(sizeof(*p));
    p->watch = w;
    if (o.saves || o.appends) ask_for_data(w, &o, p);
    if (has_values) ask_for_values(w->disk, p);
    io_job_submit(a->parts.io, &p->job, IO_LANE_DISK, run_probe, on_probed);
}

/* --- the module --- */

/* The first probe does not wait for a second, because `torc-ctl up` asks as soon as the data is loaded. */
static void tick(void *self, struct loop *loop) {
    struct space_watch *w = self;
    measure_files(w, loop);
    if (w->probed_us == 0) probe_if_due(w, loop);
}

void space_watch_init(struct space_watch *w, struct aof *aof, struct disk_owner *disk,
                      const struct compression *compression) {
    *w = (struct space_watch){.aof = aof, .disk = disk, .compression = compression};
}

void space_watch_deinit(struct space_watch *w) {
    while (w->probe)
        io_turn(w->aof->parts.io, -1);
    buf_deinit(&w->set_aside_files);
}

static void write_info(struct buf *out, void *self) {
    const struct space_watch *w = self;
    for (unsigned i = 0; i < w->found_count; i++)
        space_write(&w->found[i], i, out);
    if (w->found_count && w->set_aside_files.len)
        buf_printf(out, "set_aside_files:%.*s\r\n", (int)w->set_aside_files.len, w->set_aside_files.ptr);
}

static void register_info(void *self, struct info_registry *registry) {
    static const struct info_section section = {"persistence", "Persistence", INFO_DEFAULT,
                                                INFO_RANK_PERSISTENCE + 55, write_info};
    info_register(registry, &section, self);
}

const struct module space_watch_module = {.info = register_info,
                                          .step = {[STAGE_SECOND] = probe_if_due, [STAGE_TICK] = tick}};
