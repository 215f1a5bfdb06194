/* One shard after the other, each from the first member that has the moment:
 *
 *      the latest base before the moment ────────────────┐
 *      the records behind it whose stamps are before it ─┴─► a temporary server ─► snapshot ─► the backup
 *
 * If a member's files turn out to be damaged, it loses the moments that depend on them, and the next member
 * is tried. In the end, each slot must have exactly one owner. */
#include "ctl/backup/rebuild.h"
#include "common/io/io_file.h"
#include "common/resp/resp_reply.h"
#include "ctl/backup/moment_text.h"
#include "ctl/backup/past.h"
#include "ctl/transfer/rdb_input.h"
#include "ctl/transfer/scratch.h"
#include "server/persist/files/aof_format.h"
#include <errno.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#define MEMORY_PER_FILE_BYTE 4 /* a generous guess */
#define ROOM_PER_FILE_BYTE   3 /* the files, their snapshot, and the backup */

struct rebuild {
    struct ctl *ctl;
    struct past past;
    int64_t moment;
    struct backup_folder *folder;
    struct texts command; /* for each temporary server */
    struct slot_set owned;
    bool has_conflict; /* a slot has two owners, or shards have different pins */
    struct buf pins;
    uint64_t keys;
};

enum outcome { REBUILT, UNREADABLE, FAILED };

/* --- refusing --- */

static bool refuse(struct rebuild *r, const char *why) {
    struct moments all;
    struct buf text = {0};
    past_moments(&r->past, &all);
    int64_t before = moments_before(&all, r->moment - 1), after = moments_after(&all, r->moment + 1);
    if (before >= 0 && after >= 0)
        buf_printf(&text, "The nearest moments that it has are %s and %s", moment_text(before).text,
                   moment_text(after).text);
    else if (before >= 0 || after >= 0)
        buf_printf(&text, "The nearest moment that it has is %s", moment_text(MAX(before, after)).text);
    ctl_error(r->ctl, "the history %s. %s", why, text.len ? buf_cstr(&text) : "It has no other moment");
    buf_deinit(&text);
    moments_deinit(&all);
    return false;
}

static bool check_moment(struct rebuild *r, const char *why) {
    struct moments all;
    past_moments(&r->past, &all);
    bool has = moments_have(&all, r->moment);
    moments_deinit(&all);
    return has || refuse(r, why);
}

/* --- the files of the temporary server --- */

/* The primary comes first, because a replica may be writable, or may differ from it. */
static struct past_member *member_with_moment(const struct rebuild *r, const struct past_shard *s) {
    for (unsigned i = s->member_count; i-- > 0;)
        if (moments_have(&s->members[i].moments, r->moment) && s->members[i].file_count)
            return &s->members[i];
    return NULL;
}

static unsigned base_of_moment(const struct rebuild *r, const struct past_member *m) {
    unsigned found = 0;
    for (unsigned base = 0; base < m->file_count; base = past_next_base(m, base))
        if (m->files[base].since_s < r->moment &&
            (!m->files[base].until_s || m->files[base].until_s >= r->moment))
            found = base;
    return found;
}

static uint64_t bytes_of_base(const struct past_member *m, unsigned base) {
    uint64_t bytes = 0;
    for (unsigned i = base, end = past_next_base(m, base); i < end; i++)
        bytes += (uint64_t)m->files[i].bytes;
    return bytes;
}

struct copy {
    struct past_scan scan;
    FILE *file;
    struct buf record;
    int db; /* selected in the file */
};

static bool write_bytes(void *copy, struct slice bytes) {
    return fwrite(bytes.ptr, 1, bytes.len, ((struct copy *)copy)->file) == bytes.len;
}

static void copy_record(struct past_scan *scan, const struct slice *argv, int argc) {
    struct copy *copy = LIST_OWNER(scan, struct copy, scan);
    if (scan->stamp.at_s >= scan->until_s) return;
    buf_clear(&copy->record);
    if (copy->db != scan->db) aof_put_select(&copy->record, scan->db);
    copy->db = scan->db;
    aof_put_command(&copy->record, argv, argc);
    write_bytes(copy, buf_slice(&copy->record));
}

/* A record of the moment can follow the next base, if its transaction was slow. */
static bool copy_increments(struct rebuild *r, const struct past_member *m, unsigned base,
                            struct copy *copy) {
    for (unsigned i = base + 1; i < m->file_count && copy->scan.stamp.floor_s < r->moment; i++) {
        if (m->files[i].since_s && m->files[base].until_s) break;
        if (m->files[i].since_s)
            base = i;
        else if (!past_scan_file(&r->past, &m->files[i], &copy->scan))
            return false;
    }
    if (copy->scan.stamp.floor_s >= r->moment) return true;
    snprintf(r->past.link.why, sizeof(r->past.link.why), "its files end too early");
    return false;
}

static bool open_file(struct rebuild *r, struct scratch *scratch, const char *name, struct copy *copy) {
    copy->file = fopen(scratch_path(scratch, "appendonlydir/", name), "wxe");
    return copy->file ||
           ctl_error(r->ctl, "%s cannot be made: %s", buf_cstr(&scratch->path), strerror(errno));
}

static bool close_file(struct rebuild *r, struct scratch *scratch, struct copy *copy) {
    bool is_written = !ferror(copy->file);
    return (fclose(copy->file) == 0 && is_written) ||
           ctl_error(r->ctl, "%s cannot be written: %s. TMPDIR chooses another folder",
                     buf_cstr(&scratch->path), strerror(errno));
}

/* Sets *sound_s to the last moment for which the increments are proved. */
static enum outcome fetch(struct rebuild *r, const struct past_member *m, unsigned base,
                          struct scratch *scratch, int64_t *sound_s) {
    struct copy copy = {.scan = {.until_s = r->moment, .record = copy_record}};
    mkdir(scratch_path(scratch, "", "appendonlydir"), 0700);
    if (!open_file(r, scratch, "appendonly.aof.manifest", &copy)) return FAILED;
    write_bytes(&copy, SLICE("file base seq 1 type b\nfile increment seq 1 type i\n"));
    if (!close_file(r, scratch, &copy) || !open_file(r, scratch, "base", &copy)) return FAILED;
    bool is_read = past_read(&r->past, &m->files[base], write_bytes, &copy);
    if (!close_file(r, scratch, &copy) || !open_file(r, scratch, "increment", &copy)) return FAILED;
    is_read = is_read && copy_increments(r, m, base, &copy);
    buf_deinit(&copy.record);
    *sound_s = copy.scan.stamp.floor_s;
    return !close_file(r, scratch, &copy) ? FAILED : is_read ? REBUILT : UNREADABLE;
}

/* --- one shard --- */

static uint64_t free_bytes(struct scratch *scratch) {
    struct statvfs disk;
    return statvfs(buf_cstr(&scratch->folder), &disk) == 0 ? (uint64_t)disk.f_bavail * disk.f_frsize : 0;
}

/* A server on the same disk would delete its history to make room. */
static bool check_room(struct rebuild *r, struct scratch *scratch, uint64_t file_bytes) {
    char size[PROGRESS_TEXT_MAX];
    return free_bytes(scratch) >= ROOM_PER_FILE_BYTE * file_bytes ||
           ctl_error(r->ctl, "%s needs %s of free space. TMPDIR chooses another folder",
                     buf_cstr(&scratch->folder),
                     progress_amount(PROGRESS_BYTES, ROOM_PER_FILE_BYTE * file_bytes, size));
}

/* Large data goes to the disk, so that this machine's servers keep their memory. */
static void limit_memory(struct scratch *scratch, uint64_t file_bytes) {
    scratch->maxmemory = scratch_memory_share(scratch);
    if (file_bytes > scratch->maxmemory / MEMORY_PER_FILE_BYTE) scratch->maxdisk = free_bytes(scratch) / 2;
}

/* The server has failed. A base of commands has no checksum, and so is suspected at once. */
static bool has_damaged_base(struct rebuild *r, struct scratch *scratch, const struct aof_file *base) {
    char error[sizeof(r->ctl->error)];
    memcpy(error, r->ctl->error, sizeof(error));
    r->ctl->error[0] = '\0';
    struct rdb_input_conf conf = {.name = scratch_path(scratch, "appendonlydir/", "base")};
    bool is_damaged = !strstr(base->name, ".rdb") || !rdb_input_file(r->ctl, &conf, &(struct key_counts){0});
    memcpy(r->ctl->error, error, sizeof(error));
    if (!is_damaged) return false;
    r->ctl->error[0] = '\0';
    snprintf(r->past.link.why, sizeof(r->past.link.why), "%.150s cannot be loaded", base->name);
    return true;
}

static void note_layout(struct rebuild *r, const struct history_layout *layout) {
    if (slot_set_count(&r->owned) == 0) buf_append_slice(&r->pins, layout->pins);
    r->has_conflict |= !slice_eq(layout->pins, slice_of(buf_cstr(&r->pins)));
    SLOT_SET_FOR(slot, &layout->slots) {
        r->has_conflict |= slot_set_has(&r->owned, slot);
        slot_set_add(&r->owned, slot);
    }
}

static bool add_to_backup(struct rebuild *r, const struct past_shard *s, struct scratch *scratch) {
    struct history_layout layout;
    struct backup_output output;
    struct key_counts counts = {0};
    if (!history_layout_parse(&layout, resp_first_token(buf_slice(&scratch->reply)).text) &&
        r->past.count == 1)
        memset(&layout.slots, 0xff, sizeof(layout.slots));
    if (slot_set_count(&layout.slots) == 0) return true;
    note_layout(r, &layout);
    struct rdb_input_conf conf = {.name = scratch_path(scratch, "", "dump.rdb"),
                                  .sink = {.owner = &output, .bytes = backup_output_write},
                                  .slots = &layout.slots};
    bool ok = backup_output_begin(&output, r->folder, BACKUP_DATA, r->folder->manifest.count + 1) &&
              rdb_input_file(r->ctl, &conf, &counts);
    output.file.keys = counts.keys;
    output.file.slots = layout.slots;
    memcpy(output.file.group, s->name, sizeof(output.file.group));
    r->keys += counts.keys;
    return backup_output_end(&output, ok);
}

static enum outcome rebuild_from(struct rebuild *r, const struct past_shard *s, struct past_member *m) {
    struct io *io = r->ctl->link.io;
    struct scratch scratch;
    unsigned base = base_of_moment(r, m), next = past_next_base(m, base);
    int64_t sound_s = 0;
    if (!past_connect(&r->past, m)) {
        moments_deinit(&m->moments);
        return UNREADABLE;
    }
    if (!scratch_open(&scratch, r->past.shards)) return FAILED;
    ctl_say(r->ctl, "Rebuilding %s from the files of %s.\n", s->name, m->address);
    struct progress *progress = &r->past.progress;
    progress_begin(progress, r->ctl, "Reading", PROGRESS_BYTES, 0, bytes_of_base(m, base), io_now_us(io));
    enum outcome outcome =
        check_room(r, &scratch, bytes_of_base(m, base)) ? fetch(r, m, base, &scratch, &sound_s) : FAILED;
    if (outcome == REBUILT) progress_update(progress, progress->done, progress->done, io_now_us(io));
    progress_end(progress, io_now_us(io));
    scratch.command = &r->command;
    limit_memory(&scratch, progress->done);
    if (outcome == REBUILT && !scratch_save(&scratch, "the history")) {
        outcome = has_damaged_base(r, &scratch, &m->files[base]) ? UNREADABLE : FAILED;
        sound_s = 0;
    }
    if (outcome == REBUILT && !add_to_backup(r, s, &scratch)) outcome = FAILED;
    scratch_close(&scratch);
    if (outcome == UNREADABLE)
        moments_remove(&m->moments, MIN(MAX(sound_s, m->files[base].since_s) + 1, r->moment),
                       next < m->file_count ? MAX(m->files[next].since_s, r->moment) : MOMENT_LAST);
    return outcome;
}

/* A shard without the moment is skipped only if it was added later. */
static bool rebuild_shard(struct rebuild *r, const struct past_shard *s) {
    for (struct past_member *m; (m = member_with_moment(r, s)) != NULL;) {
        enum outcome outcome = rebuild_from(r, s, m);
        if (outcome != UNREADABLE) return outcome == REBUILT;
        ctl_say(r->ctl, "The history of %s cannot be read: %s.\n", m->address, r->past.link.why);
    }
    return check_moment(r, "of a shard is damaged or out of reach at that moment");
}

/* --- all shards --- */

static void make_command(struct rebuild *r) {
    const struct record *record = &r->past.shards->record;
    struct buf home = {0};
    texts_add(&r->command, SLICE("TRANSFER"), 0);
    texts_add(&r->command, SLICE("REBUILT"), 0);
    for (unsigned i = 0; i < record->pin_home_count; i++, buf_clear(&home)) {
        buf_printf(&home, "%s %s", record->pin_homes[i].home.site, record->pin_homes[i].pin.name);
        if (record->pin_homes[i].home.only) texts_add(&r->command, buf_slice(&home), 0);
    }
    buf_deinit(&home);
}

static bool check_owners(struct rebuild *r) {
    if (!r->has_conflict && slot_set_count(&r->owned) == SLOTS_COUNT) return true;
    return ctl_error(r->ctl,
                     "the shards disagree on the owners of the keys at that moment, as while slots are "
                     "assigned by hand or an older release runs. Try a few seconds earlier or later");
}

bool rebuild_shards(struct shards *shards, int64_t moment, struct backup_folder *folder, uint64_t *keys) {
    struct rebuild r = {.ctl = shards->ctl, .moment = moment, .folder = folder};
    bool ok = past_open(&r.past, shards, moment) && check_moment(&r, "does not have that moment");
    make_command(&r);
    for (unsigned i = 0; ok && i < r.past.count; i++)
        ok = rebuild_shard(&r, &r.past.all[i]);
    ok = ok && check_owners(&r);
    *keys = r.keys;
    past_close(&r.past);
    texts_clear(&r.command);
    buf_deinit(&r.pins);
    return ok;
}

bool rebuild_show_plan(struct shards *shards, int64_t moment) {
    struct rebuild r = {.ctl = shards->ctl, .moment = moment};
    bool ok = past_open(&r.past, shards, moment) && check_moment(&r, "does not have that moment");
    if (ok) ctl_say(r.ctl, "The moment would be rebuilt from:\n");
    for (unsigned i = 0; ok && i < r.past.count; i++) {
        const struct past_member *m = member_with_moment(&r, &r.past.all[i]);
        char size[PROGRESS_TEXT_MAX];
        if (m)
            ctl_say(r.ctl, "  %s  %s  up to %s\n", r.past.all[i].name, m->address,
                    progress_amount(PROGRESS_BYTES, bytes_of_base(m, base_of_moment(&r, m)), size));
    }
    past_close(&r.past);
    return ok;
}
