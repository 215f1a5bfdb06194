/* A portion needs its files in TMPDIR, and then as much again for its snapshot. A batch takes half of the
 * free space that way, and leaves the other half to the servers. */
#include "ctl/backup/rebuild_room.h"
#include "common/base/mem.h"
#include "common/memory/fits.h"
#include "common/service/limits.h"
#include "ctl/backup/moment_text.h"
#include "ctl/core/advice.h"
#include "ctl/transfer/scratch.h"
#include <inttypes.h>
#include <libgen.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#define READS_MAX 32 /* the most passes over the files when disk space is short */

/* --- memory --- */

static uint64_t available_memory(void) {
    FILE *file = fopen("/proc/meminfo", "re");
    char line[128];
    uint64_t bytes = UINT64_MAX;
    while (file && fgets(line, sizeof(line), file))
        if (strncmp(line, "MemAvailable:", strlen("MemAvailable:")) == 0)
            bytes = strtoull(line + strlen("MemAvailable:"), NULL, 10) << 10;
    if (file) fclose(file);
    return bytes;
}

/* The server's resident memory if it shares this process's container, and otherwise 0. */
static uint64_t memory_in_container(struct past *p, const struct past_member *m) {
    char machine[64];
    uint64_t container = limits_memory_group(p->link.io);
    limits_boot_id(p->link.io, machine, sizeof(machine));
    if (container == 0 || m->info.len == 0 || !past_connect(p, m)) return 0;
    struct slice its = ctl_reply_bytes(ctl_command(&p->link, "TRANSFER", "IMPORT", "RESOURCES", NULL));
    if (!info_text_is(its, "machine", machine) || (uint64_t)info_text_int(its, "container") != container)
        return 0;
    return (uint64_t)info_text_int(ctl_reply_bytes(ctl_command(&p->link, "INFO", "memory", NULL)),
                                   "used_memory_rss");
}

/* A server needs up to half as much again as its data, while it loads and saves. */
void rebuild_room_measure(struct rebuild_room *room, struct past *past, const char *folder) {
    uint64_t free_memory = limits_memory_bytes(past->link.io);
    for (const struct past_shard *s = past->all; s < past->all + past->count; s++)
        for (unsigned i = 0; i < s->member_count; i++)
            free_memory = bytes_above(free_memory, memory_in_container(past, &s->members[i]));
    uint64_t memory_max = MAX(MIN(free_memory, available_memory()) / 4 * 3, 1);
    *room =
        (struct rebuild_room){.past = past,
                              .folder = folder,
                              .portion_memory = MIN(scratch_memory_share(past->link.io), memory_max) / 3 * 2,
                              .memory_max = memory_max};
}

/* --- disk space --- */

struct disk_room {
    dev_t device;
    uint64_t free_bytes; /* UINT64_MAX: the file system does not tell */
};

/* The folder of a dry run may not exist. */
static struct disk_room disk_of(const char *path) {
    struct disk_room found = {.free_bytes = UINT64_MAX};
    struct statvfs disk;
    struct stat file;
    char *copy = mem_strdup(path);
    const char *folder = stat(path, &file) == 0 ? path : dirname(copy);
    if (stat(folder, &file) == 0 && statvfs(folder, &disk) == 0 && disk.f_blocks)
        found = (struct disk_room){file.st_dev, (uint64_t)disk.f_bavail * disk.f_frsize};
    mem_free(copy);
    return found;
}

static uint64_t scratch_bytes(const struct rebuild_room *room) {
    struct disk_room scratch = disk_of(scratch_parent());
    return bytes_above(scratch.free_bytes,
                       scratch.device == disk_of(room->folder).device ? room->backup_bytes : 0);
}

static uint64_t least_batch_bytes(const struct portions *p) {
    return p->total.file_bytes / READS_MAX + p->common_bytes;
}

uint64_t rebuild_room_for_batch(const struct rebuild_room *room, const struct portions *p) {
    return MAX(scratch_bytes(room) / 4, least_batch_bytes(p));
}

/* --- refusing --- */

static void add_option(struct buf *out, const char *name, const char *value) {
    if (value == NULL) return;
    buf_printf(out, " %s ", name);
    advice_append_word(out, value);
}

static bool advise_other_machine(const struct rebuild_room *room) {
    const struct ctl *c = room->past->shards->ctl;
    const struct tls_conf *tls = &c->link.tls.conf;
    struct buf options = {0};
    add_option(&options, c->server ? "--server" : "-s", c->server ? c->server : c->sentinels);
    add_option(&options, "--group", c->group);
    add_option(&options, "--user", c->link.login.user);
    add_option(&options, "--password-file", c->link.login.password ? "FILE" : NULL);
    add_option(&options, "--server-user", c->server_login.user);
    add_option(&options, "--server-password-file", c->server_login.password ? "FILE" : NULL);
    if (c->link.use_tls) buf_append_str(&options, " --tls");
    add_option(&options, "--cacert", tls->ca_file);
    add_option(&options, "--cert", tls->client_cert_file);
    add_option(&options, "--key", tls->client_key_file);
    add_option(&options, "backup", room->folder);
    ctl_say(c,
            "The rebuild does not fit this machine. Run this on another machine that has Torc and more room, "
            "with "
            "addresses that reach the servers from there:\n    torc-ctl%s --as-of %s\n",
            buf_cstr(&options), moment_text(room->past->moment).text);
    buf_deinit(&options);
    return false;
}

bool rebuild_room_refuse_memory(const struct rebuild_room *room) {
    char size[PROGRESS_TEXT_MAX];
    struct ctl *c = room->past->shards->ctl;
    c->error[0] = '\0';
    ctl_error(c,
              "one key, or keys that commands have used together, need more memory than the %s that this "
              "machine can spare",
              progress_amount(PROGRESS_BYTES, room->memory_max, size));
    return advise_other_machine(room);
}

static bool refuse_space(const struct rebuild_room *room, const char *folder, uint64_t needed, uint64_t spare,
                         const char *remedy) {
    char sizes[2][PROGRESS_TEXT_MAX];
    ctl_error(room->past->shards->ctl, "%s needs %s of free space, and has %s. %s", folder,
              progress_amount(PROGRESS_BYTES, needed, sizes[0]),
              progress_amount(PROGRESS_BYTES, spare, sizes[1]), remedy);
    return advise_other_machine(room);
}

bool rebuild_room_check_backup(const struct rebuild_room *room, uint64_t more_bytes) {
    uint64_t spare = disk_of(room->folder).free_bytes;
    return more_bytes <= spare ||
           refuse_space(room, room->folder, more_bytes, spare, "Name a folder on another disk");
}

bool rebuild_room_check(const struct rebuild_room *room, const struct portions *p) {
    uint64_t needed = 2 * MAX(least_batch_bytes(p), p->largest.file_bytes + p->common_bytes),
             spare = scratch_bytes(room);
    if (p->largest.base_memory > room->memory_max) return rebuild_room_refuse_memory(room);
    return rebuild_room_check_backup(room, room->backup_bytes) &&
           (needed <= spare ||
            refuse_space(room, scratch_parent(), needed, spare, "TMPDIR chooses another folder"));
}
