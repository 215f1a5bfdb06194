/* `torc-ctl restore`: replaces the target's data by a backup.
 *
 *      verify checksums ─► read all keys ─► show the plan, ask ─► empty the target ─► send the keys ─► users and options
 *
 * Options come last, because some of them could refuse or delay the writes. */
#include "common/backup/manifest.h"
#include "common/base/mem.h"
#include "ctl/commands/commands.h"
#include "ctl/core/progress.h"
#include "ctl/transfer/readiness.h"
#include "ctl/transfer/settings.h"
#include "ctl/transfer/target.h"
#include <stdio.h>
#include <time.h>

struct restore {
    struct ctl *ctl;
    const char *folder;
    bool data_only;
    char *functions_from;
    struct backup_manifest manifest;
    struct texts paths;
    struct data_file *files; /* owned */
    unsigned file_count;
    struct buf users, options;
    struct progress progress;
    struct target target;
    struct settings_plan plan;
};

static void count_bytes(void *arg, struct slice bytes) {
    struct restore *r = arg;
    io_turn(r->ctl->link.io, 0);
    shards_keep_alive(&r->target.shards);
    progress_update(&r->progress, r->progress.done + bytes.len, r->progress.total,
                    io_now_us(r->ctl->link.io));
}

static void keep_bytes(void *buf, struct slice bytes) {
    buf_append_slice(buf, bytes);
}

static void list_data_files(struct restore *r) {
    struct buf path = {0};
    r->files = mem_zalloc(r->manifest.count * sizeof(*r->files));
    for (const struct backup_file *f = r->manifest.files; f < r->manifest.files + r->manifest.count; f++) {
        if (f->kind != BACKUP_DATA) continue;
        buf_clear(&path);
        buf_printf(&path, "%s/%s", r->folder, f->name);
        texts_add(&r->paths, buf_slice(&path), 0);
        r->files[r->file_count++] =
            (struct data_file){r->paths.items[r->paths.count - 1].bytes, &f->slots, f->bytes};
    }
    buf_deinit(&path);
}

static bool verify_files(struct restore *r, struct buf *error) {
    uint64_t total = 0;
    bool ok = true;
    for (unsigned i = 0; i < r->file_count; i++)
        total += r->files[i].bytes;
    progress_begin(&r->progress, r->ctl, "Verifying", PROGRESS_BYTES, 0, total, io_now_us(r->ctl->link.io));
    for (const struct backup_file *f = r->manifest.files; ok && f < r->manifest.files + r->manifest.count;
         f++)
        ok = f->kind == BACKUP_DATA
                 ? backup_file_verify(f, r->folder, count_bytes, r, error)
                 : backup_file_verify(f, r->folder, keep_bytes,
                                      f->kind == BACKUP_USERS ? &r->users : &r->options, error);
    progress_end(&r->progress, io_now_us(r->ctl->link.io));
    return ok;
}

static bool verify(struct restore *r) {
    struct buf error = {0};
    bool ok = backup_manifest_read(&r->manifest, r->folder, &error);
    if (ok) list_data_files(r);
    if (!ok || !verify_files(r, &error)) ok = ctl_error(r->ctl, "%s", buf_cstr(&error));
    buf_deinit(&error);
    return ok;
}

static bool show_plan(struct restore *r, const struct key_counts *counts) {
    char when[32] = "", keys[PROGRESS_TEXT_MAX];
    time_t created = (time_t)r->manifest.created_s;
    struct tm parts;
    if (gmtime_r(&created, &parts)) strftime(when, sizeof(when), "%Y-%m-%d %H:%M:%S", &parts);
    ctl_say(r->ctl, "The backup of %s UTC has %s.\n", when,
            progress_amount(PROGRESS_KEYS, counts->keys, keys));
    key_counts_say(r->ctl, counts);
    return r->data_only ||
           settings_plan(
               &r->plan, &r->target.shards, buf_slice(&r->users), buf_slice(&r->options),
               (struct settings_fit){r->target.shards.count < r->file_count, r->target.memory_expected});
}

/* Returns the exit code, unless there is an error for target_close. */
static int run(struct restore *r) {
    struct target *t = &r->target;
    struct key_counts counts = {0};
    if (!target_open(t, r->ctl)) return 1;
    t->functions_from = r->functions_from;
    if (!verify(r) || !target_survey(t, r->files, r->file_count, NULL, &counts) || !show_plan(r, &counts))
        return 1;
    if (!target_confirm(t)) return ctl_declined(r->ctl);
    if (!target_empty(t) || !target_load(t, "Restoring", r->files, r->file_count) || !target_finish(t))
        return 1;
    unsigned failures = settings_apply(&r->plan, &t->shards);
    if (!shards_refresh(&t->shards) || !readiness_check_eviction(&t->shards)) return 1;
    if (failures > 0) return ctl_fail("restore", "all data is restored, but not all users and options");
    transfer_report(r->ctl, "Restored", counts.keys);
    return 0;
}

int ctl_restore(struct ctl *c, int count, char **words) {
    struct restore r = {.ctl = c};
    const struct ctl_option options[] = {
        {"--data-only", .flag = &r.data_only}, {"--functions-from", .value = &r.functions_from}, {0}};
    if (!ctl_take_options(options, &count, words) || count != 1) return CTL_USAGE;
    r.folder = words[0];
    int code = run(&r);
    code |= target_close(&r.target, "restore");
    settings_plan_deinit(&r.plan);
    buf_deinit(&r.users);
    buf_deinit(&r.options);
    mem_free(r.files);
    texts_clear(&r.paths);
    backup_manifest_deinit(&r.manifest);
    return code;
}
