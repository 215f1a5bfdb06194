/* The limits are compared with the totals, not with what is free, of which the servers may have used some.
 * Only data files are compared with the free space, because their sizes can be read here. */
#include "ctl/deployment/capacity.h"
#include "common/base/num.h"
#include "common/memory/facts.h"
#include "common/memory/resource.h"
#include "common/memory/space.h"
#include "common/metrics/disk_capacity.h"
#include "common/metrics/info_text.h"
#include "common/service/limits.h"
#include "ctl/deployment/includes.h"
#include <fts.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#define REACH_MS    1000
#define ALIKE_PARTS 100 /* machines of one type differ by less than one part in this many */

static bool is_server_of(const struct layout_process *p, int machine) {
    return p->kind == PROCESS_SERVER && p->machine == machine && p->state != LAYOUT_LEAVES;
}

static uint64_t wanted_bytes(const struct deployment *d, const struct layout *l, int machine,
                             enum resource r) {
    const char *option = deployment_option(d, PROCESS_SERVER, resource_names(r).option);
    uint64_t servers = 0, total;
    int64_t each;
    LAYOUT_FOR(p, l) {
        servers += is_server_of(p, machine);
    }
    if (servers == 0) return 0;
    if (option && num_parse_memory(option, strlen(option), &each))
        return __builtin_mul_overflow(servers, each, &total) ? UINT64_MAX : total;
    return r == RESOURCE_MEMORY ? d->memory_bytes : d->maxdisk_bytes;
}

static void warn(const struct machine *m, const char *text) {
    ctl_say(m->ctl, "Warning: %s\n", text);
    if (m->ctl->json) ctl_print_event("notice", text);
}

/* `present_bytes` 0: it is not known. */
static void compare(const struct machine *m, const struct layout *l, int machine, enum resource r,
                    uint64_t present_bytes) {
    const struct deployment *d = m->deployment;
    uint64_t bytes = wanted_bytes(d, l, machine, r);
    if (present_bytes == 0 || bytes <= present_bytes) return;
    struct resource_names names = resource_names(r);
    char wanted[32], present[32];
    struct buf text = {0};
    num_format_memory_human(wanted, bytes);
    num_format_memory_human(present, present_bytes);
    buf_printf(&text,
               "'%s' gives the servers on %s %s in all, but the %s there has only %s. %s before that limit "
               "is reached, so lower it.",
               deployment_divides(d, names.option) ? names.key : names.option, d->machines[machine].host,
               wanted, names.noun, present,
               r == RESOURCE_MEMORY ? "A server can be killed" : "Writes can fail");
    warn(m, buf_cstr(&text));
    buf_deinit(&text);
}

/* --- disks --- */

struct file_system_size {
    dev_t device;
    uint64_t total, free; /* total 0: it is not known */
};

/* The folder may not exist yet. */
static struct file_system_size file_system_of(const char *folder) {
    char path[PATH_MAX];
    struct statvfs fs;
    struct stat st;
    snprintf(path, sizeof(path), "/.%s", folder);
    while (statvfs(path, &fs) != 0 || stat(path, &st) != 0) {
        char *slash = strrchr(path, '/');
        if (slash == NULL) return (struct file_system_size){0};
        *slash = '\0';
    }
    return (struct file_system_size){st.st_dev, (uint64_t)fs.f_blocks * fs.f_frsize,
                                     (uint64_t)fs.f_bavail * fs.f_frsize};
}

static uint64_t folder_bytes(const char *folder) {
    char *roots[] = {(char *)folder, NULL};
    uint64_t bytes = 0;
    FTS *walk = fts_open(roots, FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR | FTS_XDEV, NULL);
    for (const FTSENT *entry; walk && (entry = fts_read(walk));)
        if (entry->fts_info == FTS_F) bytes += (uint64_t)entry->fts_statp->st_size;
    if (walk) fts_close(walk);
    return bytes;
}

static int64_t option_number(const struct deployment_options *all, const char *name, int64_t otherwise) {
    const char *value = deployment_options_find(all, name);
    int64_t number;
    return value && num_parse_memory(value, strlen(value), &number) ? number : otherwise;
}

static struct space_options options_of_files(const struct machine *m, const struct layout *l,
                                             const struct layout_process *p, const char *folder) {
    struct deployment_options all = {0};
    includes_expand(m->deployment, PROCESS_SERVER, folder, &all);
    const char *save = deployment_options_find(&all, "save"),
               *appends = deployment_options_find(&all, "appendonly");
    struct space_options o = {
        .saves = save == NULL || save[0],
        .appends = appends ? strcasecmp(appends, "yes") == 0
                           : l->has_aof_default && render_takes_aof_default(m->deployment, p),
        .rewrite_percentage = (unsigned)option_number(&all, "auto-aof-rewrite-percentage", 100),
        .rewrite_min_size = (uint64_t)option_number(&all, "auto-aof-rewrite-min-size", 64 << 20)};
    deployment_options_deinit(&all);
    return o;
}

/* A size in the file says how much data to expect. A share of the machine's memory does not, so the disk then
 * only has to hold one copy. The unnamed files of values cannot be measured, so maxdisk is compared with the
 * total. */
static void compare_files(const struct machine *m, const struct layout *l) {
    const struct deployment *d = m->deployment;
    struct file_system_size fs = file_system_of(m->folder);
    uint64_t memory = wanted_bytes(d, l, m->index, RESOURCE_MEMORY),
             maxdisk = wanted_bytes(d, l, m->index, RESOURCE_DISK), servers = 0, peak = 0;
    bool is_sized = memory != 0,
         has_values = maxdisk && (m->disk_dir == NULL || file_system_of(m->disk_dir).device == fs.device);
    if (!is_sized)
        memory = limits_memory_bytes(m->ctl->link.io) / 100 * (d->memory_percent ? d->memory_percent : 100);
    LAYOUT_FOR(p, l) {
        servers += is_server_of(p, m->index);
    }
    struct space s = {.free = has_values ? bytes_above(fs.total, maxdisk) : fs.free};
    uint64_t data = bytes_sum(memory, bytes_scaled(maxdisk, LIVE_PERCENT_MAX, 100));
    LAYOUT_FOR(p, l) {
        struct local_process local;
        if (!is_server_of(p, m->index)) continue;
        machine_process(m, p->kind, p->port, &local);
        struct space_options o = options_of_files(m, l, p, local.folder);
        peak = bytes_sum(peak, space_peak(&o, data / servers, 0));
        if (!has_values) s.files += folder_bytes(local.folder);
    }
    s.peak = is_sized ? peak : MIN(peak, data);
    if (fs.total == 0 || space_missing_for_files(&s) == 0) return;
    char held[32], needed[32], room[32];
    struct buf text = {0};
    num_format_memory_human(held, data);
    num_format_memory_human(needed, space_missing_for_files(&(struct space){.peak = peak}));
    num_format_memory_human(room, s.free + s.files);
    buf_printf(
        &text,
        "The servers on %s may hold %s of data, whose files need about %s. The disk of %s has room for "
        "only %s%s, and writes fail when it is full. See docs/operations/space.md.",
        d->machines[m->index].host, held, needed, m->folder, room, has_values ? " beside maxdisk" : "");
    warn(m, buf_cstr(&text));
    buf_deinit(&text);
}

uint64_t capacity_free_bytes(const char *folder) {
    struct file_system_size fs = file_system_of(folder);
    return fs.total ? fs.free : UINT64_MAX;
}

/* --- all comparisons --- */

void capacity_warn_here(const struct machine *m, const struct layout *l) {
    const struct deployment *d = m->deployment;
    if (m->index < 0) return;
    if (wanted_bytes(d, l, m->index, RESOURCE_DISK) && !wanted_bytes(d, l, m->index, RESOURCE_MEMORY) &&
        !d->memory_percent)
        warn(m, "The file has 'maxdisk' without 'memory', so no value goes to disk until one server nearly "
                "fills the machine's memory. Set 'memory'.");
    compare(m, l, m->index, RESOURCE_MEMORY, limits_memory_bytes(m->ctl->link.io));
    compare(m, l, m->index, RESOURCE_DISK, file_system_of(m->disk_dir ? m->disk_dir : m->folder).total);
    compare_files(m, l);
}

static uint64_t ask_memory_bytes(struct ctl_link *link, const struct layout *l, int machine) {
    LAYOUT_FOR(p, l) {
        if (!is_server_of(p, machine)) continue;
        if (!ctl_link_reach(link, ADDRESS_OF(p).text, REACH_MS)) break;
        struct slice info = ctl_reply_bytes(ctl_command(link, "INFO", "memory", NULL));
        int64_t total = info_text_int(info, "total_system_memory"),
                limit = info_text_int(info, "container_memory_limit");
        return (uint64_t)(limit > 0 && limit < total ? limit : total);
    }
    return 0;
}

void capacity_warn_of_unlike_machines(const struct machine *m, const struct layout *l) {
    const struct deployment *d = m->deployment;
    if (d->memory_percent == 0 || !deployment_divides(d, "maxmemory") || d->replicas == 0 ||
        d->machine_count == 1)
        return;
    struct ctl_link link;
    uint64_t least = UINT64_MAX, most = 0;
    ctl_server_link_init(m->ctl, &link);
    for (int i = 0; i < (int)d->machine_count; i++) {
        uint64_t bytes =
            deployment_is_in_site(&d->machines[i], d->standby) ? 0 : ask_memory_bytes(&link, l, i);
        if (bytes && bytes < least) least = bytes;
        if (bytes > most) most = bytes;
    }
    ctl_link_deinit(&link);
    if (least >= most - most / ALIKE_PARTS) return;
    struct buf text = {0};
    buf_printf(&text,
               "The machines differ in memory, so a percentage gives their servers different limits. A "
               "server cannot take over once its shard's data exceeds its limit. To suit the smallest "
               "machine, set 'memory: %llumb' in %s, and run 'torc-ctl apply'.",
               (unsigned long long)(least / 100 * d->memory_percent) >> 20, d->path);
    warn(m, buf_cstr(&text));
    buf_deinit(&text);
}

void capacity_warn_everywhere(const struct machine *m, const struct layout *l) {
    struct ctl_link link;
    capacity_warn_here(m, l);
    capacity_warn_of_unlike_machines(m, l);
    ctl_server_link_init(m->ctl, &link);
    for (int i = 0; i < (int)m->deployment->machine_count; i++)
        if (i != m->index && wanted_bytes(m->deployment, l, i, RESOURCE_MEMORY))
            compare(m, l, i, RESOURCE_MEMORY, ask_memory_bytes(&link, l, i));
    ctl_link_deinit(&link);
}
