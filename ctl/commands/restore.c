/* `torc-ctl restore`: replaces the target's data by a backup, or adds some keys of a backup or of RDB files.
 *
 *      verify checksums ─► read all keys ─► show the plan, ask ─► empty the target ─► options that decide sizes
 *                                        ─► send the keys ─► users and other options ─► replicas and disks
 *
 * A part leaves out the emptying, the users and the options. If the keys fit the target only with the
 * slots that the backup's shards had, those move after the question, and the keys are read again.
 *
 * Once the target is emptied, a full restore does not give up at a failover or a restart of a server. It
 * starts again, because the new primary may lack any of the keys. */
#include "common/acl/roles.h"
#include "common/backup/manifest.h"
#include "common/backup/moments.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/member_links.h"
#include "ctl/core/colocation_pause.h"
#include "ctl/core/progress.h"
#include "ctl/scaling/newcomers.h"
#include "ctl/transfer/aof_input.h"
#include "ctl/transfer/settings.h"
#include "ctl/transfer/skipped_keys.h"
#include "ctl/transfer/target.h"
#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define ATTEMPTS_MAX 5     /* each attempt empties the target; the restore itself may be what ends a server */
#define OUTAGE_MS    60000 /* how long a restore waits for the target's primaries */
#define RETRY_MS     500

struct restore {
    struct ctl *ctl;
    const char *folder; /* NULL: the keys come from RDB files */
    bool data_only, ignores_saved_homes;
    char *functions_from;
    bool is_part;
    bool has_moved_slots, starts_again; /* with either, verification and confirmation are done already */
    struct part part;
    char *new_ttl;
    struct skipped_keys skipped;
    struct backup_manifest manifest;
    struct texts paths;
    struct data_file *files; /* owned */
    struct data_set data;    /* of these files */
    struct buf users, options;
    struct progress progress;
    struct target target;
    uint16_t saved_owner[SLOTS_COUNT]; /* for target.other_owner */
    struct settings_plan plan;
    struct member_links members; /* open only if sentinels are to share settings */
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
    r->data.files = r->files = mem_zalloc(r->manifest.count * sizeof(*r->files));
    for (const struct backup_file *f = r->manifest.files; f < r->manifest.files + r->manifest.count; f++) {
        if (f->kind != BACKUP_DATA) continue;
        buf_clear(&path);
        buf_printf(&path, "%s/%s", r->folder, f->name);
        texts_add(&r->paths, buf_slice(&path), 0);
        r->files[r->data.count++] =
            (struct data_file){r->paths.items[r->paths.count - 1].bytes, &f->slots, f->bytes, NULL};
    }
    buf_deinit(&path);
}

static bool list_rdb_files(struct restore *r, int count, char **paths) {
    r->data.files = r->files = mem_zalloc((size_t)count * sizeof(*r->files));
    for (int i = 0; i < count; i++) {
        if (!aof_input_check_snapshot(r->ctl, paths[i])) return false;
        r->files[r->data.count++] = data_file_at(paths[i]);
    }
    return true;
}

static bool verify_files(struct restore *r, struct buf *error) {
    uint64_t total = 0;
    bool ok = true;
    for (unsigned i = 0; i < r->data.count; i++)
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

static void show_backup(struct restore *r, const struct key_counts *counts) {
    char when[32] = "", keys[PROGRESS_TEXT_MAX];
    time_t created = (time_t)r->manifest.created_s;
    struct tm parts;
    if (gmtime_r(&created, &parts)) strftime(when, sizeof(when), "%Y-%m-%d %H:%M:%S", &parts);
    progress_amount(PROGRESS_KEYS, counts->keys, keys);
    if (r->folder)
        ctl_say(r->ctl, "The backup of %s UTC has %s%s.\n", when, keys, r->is_part ? " to restore" : "");
    else
        ctl_say(r->ctl, "The %s %s to restore.\n", r->data.count == 1 ? "file has" : "files have", keys);
    key_choice_say_absent(&r->part.choice, r->ctl, counts->keys + counts->expired);
    key_counts_say(r->ctl, counts);
}

/* --- a part --- */

static uint64_t evicted_keys(struct shards *s) {
    uint64_t count = 0;
    for (unsigned i = 0; i < s->count; i++)
        count += shard_number(&s->all[i], "evicted_keys");
    return count;
}

static bool load_part(struct restore *r) {
    skipped_keys_begin(&r->skipped, r->ctl);
    r->part.choice.skipped = &r->skipped;
    bool ok = target_load(&r->target, "Restoring", &r->data);
    if (ok) r->part.choice.skipped = NULL; /* after a failure, replies may still arrive */
    skipped_keys_end(&r->skipped);
    return ok;
}

/* Both restore_ functions return the exit code, unless there is an error for target_close. */
static int restore_part(struct restore *r) {
    struct target *t = &r->target;
    struct key_counts counts = {0};
    r->part.writer = &t->writer;
    t->part = &r->part;
    r->part.choice.saved_ms = (int64_t)r->manifest.created_s * 1000;
    if (!target_survey(t, &r->data, NULL, &counts)) return 1;
    show_backup(r, &counts);
    if (r->new_ttl)
        ctl_say(r->ctl, "Each restored key with a TTL gets a new one of %s.\n", r->new_ttl);
    else if (counts.expired)
        ctl_say(r->ctl, "To restore expired keys too, add --new-ttl and a time such as 1d.\n");
    if (counts.keys == 0 && counts.expired)
        return !ctl_error(r->ctl, "there is no key to restore, because all have expired");
    if (counts.keys == 0) return !ctl_error(r->ctl, "there is no key to restore; check --match and --db");
    if (t->keys_existing)
        ctl_say(r->ctl, "Keys that exist in the target: %llu. %s.\n", (unsigned long long)t->keys_existing,
                r->part.replaces ? "They will be overwritten"
                                 : "They stay as they are, unless you add --replace");
    ctl_say(r->ctl, "The target's other keys, its functions, users and options stay as they are.\n");
    t->is_confirmed = ctl_confirm(r->ctl);
    if (!t->is_confirmed) return ctl_declined(r->ctl);
    uint64_t evicted_before = evicted_keys(&t->shards), missing = 0;
    if (!target_recheck(t) || !target_begin(t) || !load_part(r) || !target_finish(t)) return 1;
    if (r->part.written + r->part.kept != counts.keys)
        return ctl_fail("restore", "a file has changed while it was read; run the command again");
    if (evicted_keys(&t->shards) != evicted_before && !target_count_missing(t, &r->data, &missing)) return 1;
    if (missing) {
        fprintf(stderr,
                "torc-ctl: restore: the target is full, and %llu of the keys were evicted or deleted again. "
                "Raise maxmemory, and run the command again\n",
                (unsigned long long)missing);
        return 1;
    }
    if (r->part.kept)
        ctl_say(r->ctl, "Keys that existed, and are left out: %llu.\n", (unsigned long long)r->part.kept);
    target_report(t, "Restored", r->part.written);
    return 0;
}

/* --- the backup's slots --- */

/* Gives each shard the slots of one file, but leaves sets of slots and pins with a home where they are.
 * Returns whether slots can move, and any would. */
static bool find_saved_owners(struct restore *r) {
    struct shards *s = &r->target.shards;
    if (r->has_moved_slots || r->starts_again || s->record.owner == NULL || s->count != r->data.count)
        return false;
    memcpy(r->saved_owner, s->owner, sizeof(s->owner));
    for (unsigned i = 0; i < s->count; i++)
        SLOT_SET_FOR(slot, r->files[i].slots) {
            if (colocation_set_of(&s->record.colocation, slot) == NULL) r->saved_owner[slot] = (uint16_t)i;
        }
    for (unsigned i = 0; i < s->record.pin_home_count; i++) {
        unsigned slot = s->record.pin_homes[i].pin.slot;
        r->saved_owner[slot] = s->owner[slot];
    }
    return memcmp(r->saved_owner, s->owner, sizeof(s->owner)) != 0;
}

/* Closes the target, so that it can be opened again. Prints the error, if there is one. */
static void close_attempt(struct restore *r) {
    if (r->members.all) member_links_close(&r->members);
    target_close(&r->target, "restore");
    settings_plan_deinit(&r->plan);
    r->members = (struct member_links){0};
    r->target = (struct target){.ctl = r->ctl};
    r->plan = (struct settings_plan){0};
}

/* Closes the target, whose locks keep moves away. Returns the exit code, and has printed any error. */
static int move_slots(struct restore *r) {
    struct ctl *c = r->ctl;
    struct reshard move = {0};
    int64_t timeout_ms = c->link.timeout_ms;
    ctl_pause_colocation(c);
    bool ok = reshard_read_options(&move, c) && shards_are_unchanged(&r->target.shards) &&
              reshard_open(&move, NULL);
    for (unsigned slot = 0, group = 0; ok && slot < SLOTS_COUNT; slot++) {
        ok = reshard_find(&move, r->target.shards.all[r->saved_owner[slot]].place->name, &group);
        move.owner[slot] = (uint16_t)group;
    }
    close_attempt(r);
    r->has_moved_slots = true;
    c->error[0] = '\0';
    int code =
        reshard_close(&move, "restore",
                      ok && reshard_measure(&move) && newcomers_are_equal(&move) ? reshard_run(&move) : 1);
    c->error[0] = '\0';
    c->link.timeout_ms = timeout_ms;
    return code;
}

/* --- everything --- */

/* Waits until the sentinels have carried the lines to all members. Returns the number of failures. */
static unsigned await_members(struct restore *r, const struct texts *lines, bool are_users) {
    if (lines->count == 0 || r->members.count == 0 || r->plan.unshared) return 0;
    struct shared_change change = {.is_of_users = are_users,
                                   .starts_aof = texts_find(lines, SLICE("appendonly yes")) != NULL};
    for (const struct text *line = lines->items; line < lines->items + lines->count; line++)
        texts_add(&change.names,
                  are_users ? acl_key_in_line(line->bytes)
                            : (struct slice){line->bytes, strcspn(line->bytes, " ")},
                  0);
    struct member_link *origin = r->members.all;
    while (origin + 1 < r->members.all + r->members.count &&
           strcmp(origin->address.text, r->target.shards.all->place->address) != 0)
        origin++;
    bool is_verified, ok = member_links_await(&r->members, origin, &change, &is_verified);
    texts_clear(&change.names);
    return !ok;
}

static void on_interrupt(int number) {
    static const char text[] = "\nThe old data is deleted already, so the restore goes on. To leave the data "
                               "incomplete, press Ctrl-C again.\n";
    int saved_errno = errno;
    if (write(STDERR_FILENO, text, sizeof(text) - 1) < 0) errno = saved_errno;
}

/* Until the target is emptied, Ctrl-C ends the command at once, because that can still save the old data.
 * From here on, the first Ctrl-C does not end it. */
static void outlast_first_interrupt(void) {
    struct sigaction before, once = {.sa_handler = on_interrupt, .sa_flags = (int)SA_RESETHAND | SA_RESTART};
    if (sigaction(SIGINT, NULL, &before) == 0 && before.sa_handler != SIG_IGN) sigaction(SIGINT, &once, NULL);
}

static int restore_all(struct restore *r) {
    struct target *t = &r->target;
    struct settings_plan *plan = &r->plan;
    struct key_counts counts = {0};
    bool has_fewer_shards = t->shards.count < r->data.count;
    must(r->folder != NULL);
    t->functions_from = r->functions_from;
    t->other_owner = find_saved_owners(r) ? r->saved_owner : NULL;
    if (!r->data_only) settings_foresee(t, buf_slice(&r->options), has_fewer_shards);
    if (!target_survey(t, &r->data, NULL, &counts)) return 1;
    show_backup(r, &counts);
    if (!r->data_only &&
        !settings_plan(plan, &t->shards, buf_slice(&r->users), buf_slice(&r->options),
                       (struct settings_fit){has_fewer_shards, t->limits.has_reserve, t->memory_expected}))
        return 1;
    if (t->needs_other_owner)
        ctl_say(
            r->ctl,
            "The keys fit only if the shards have the same slots as in the backup, so slots will move.\n");
    t->is_confirmed = r->has_moved_slots || r->starts_again;
    if (!t->is_confirmed && !target_confirm(t)) return ctl_declined(r->ctl);
    if (t->needs_other_owner) return 0;
    bool has_settings = plan->first_options.count || plan->options.count || plan->users.count;
    if (has_settings && r->ctl->server == NULL && !member_links_open(&r->members, r->ctl))
        return !ctl_error(r->ctl, "the sentinels do not name the members");
    signal(SIGHUP, SIG_IGN); /* a lost terminal must not leave the target empty */
    if (!target_empty(t)) return 1;
    if (!r->starts_again) outlast_first_interrupt();
    unsigned failures = settings_apply_first(plan, &t->shards);
    if (failures == 0) failures = await_members(r, &plan->first_options, false);
    if (!target_load(t, "Restoring", &r->data)) return 1;
    failures += settings_apply(plan, &t->shards);
    if (failures == 0)
        failures = await_members(r, &plan->options, false) + await_members(r, &plan->users, true);
    if (!target_finish(t)) return 1;
    if (failures > 0) return ctl_fail("restore", "all data is restored, but not all users and options");
    target_report(t, "Restored", counts.keys);
    return 0;
}

/* --- the command --- */

static bool take_options(struct restore *r, int *count, char **words) {
    struct key_choice *choice = &r->part.choice;
    struct stat first;
    const struct ctl_option options[] = {{"--data-only", .flag = &r->data_only},
                                         {"--functions-from", .value = &r->functions_from},
                                         {"--match", .value = &choice->pattern},
                                         {"--db", .value = &choice->db_text},
                                         {"--keys", .value = &choice->list_path},
                                         {"--prefix", .value = &choice->prefix},
                                         {"--new-ttl", .value = &r->new_ttl},
                                         {"--replace", .flag = &r->part.replaces},
                                         {"--ignore-saved-homes", .flag = &r->ignores_saved_homes},
                                         {0}};
    if (!ctl_take_options(options, count, words) || *count == 0) return false;
    r->is_part = choice->pattern || choice->db_text || choice->list_path || choice->prefix;
    r->folder = *count > 1 || (stat(words[0], &first) == 0 && S_ISREG(first.st_mode)) ? NULL : words[0];
    const char *mistake =
        !r->folder && !r->is_part ? "choose the keys of an RDB file with --match, --db or --keys. To replace "
                                    "all data by it, use import"
        : r->part.replaces && !r->is_part ? "--replace needs --match, --db, --keys or --prefix"
        : r->new_ttl && !r->is_part       ? "--new-ttl needs --match, --db, --keys or --prefix"
        : r->new_ttl && span_seconds(r->new_ttl) == 0
            ? "--new-ttl needs a time such as 30m, 6h or 1d, of at most a year"
        : r->functions_from && r->is_part  ? "a restore of some keys leaves the functions alone"
        : !key_choice_open(choice, r->ctl) ? r->ctl->error
                                           : NULL;
    if (mistake) ctl_fail("restore", mistake);
    if (r->new_ttl)
        choice->new_deadline_ms = io_wall_us(r->ctl->link.io) / 1000 + span_seconds(r->new_ttl) * 1000;
    return mistake == NULL;
}

static void describe_path(struct target *t, const char *option, const char *path) {
    char absolute[PATH_MAX];
    target_describe(t, option, path && realpath(path, absolute) ? absolute : path);
}

static bool open_target(struct restore *r) {
    bool is_open = target_open(&r->target, r->ctl, r->is_part ? OPERATION_RESTORE_PART : OPERATION_RESTORE);
    r->target.has_moved_slots = r->has_moved_slots;
    r->target.rehearsal.ignores_disks = r->starts_again; /* a refusal could no longer save the old data */
    return is_open;
}

/* The caller has opened the target. */
static int run(struct restore *r, int count, char **paths) {
    struct target *t = &r->target;
    const struct key_choice *choice = &r->part.choice;
    if (r->folder && !r->has_moved_slots && !r->starts_again && !verify(r)) return 1;
    if (r->folder == NULL && !list_rdb_files(r, count, paths)) return 1;
    t->homes.ignores_saved = r->ignores_saved_homes;
    for (int i = 0; i < count; i++)
        describe_path(t, NULL, paths[i]);
    target_describe(t, NULL, r->data_only ? "--data-only" : NULL);
    target_describe(t, "--functions-from", r->functions_from);
    target_describe(t, "--match", choice->pattern);
    target_describe(t, "--db", choice->db_text);
    describe_path(t, "--keys", choice->list_path);
    target_describe(t, "--prefix", choice->prefix);
    target_describe(t, "--new-ttl", r->new_ttl);
    target_describe(t, NULL, r->part.replaces ? "--replace" : NULL);
    target_describe(t, NULL, r->ignores_saved_homes ? "--ignore-saved-homes" : NULL);
    return r->is_part ? restore_part(r) : restore_all(r);
}

static bool was_cut_short(const struct restore *r) {
    return !r->is_part && r->ctl->error[0] && r->target.shards.transient &&
           r->target.state == TARGET_INCOMPLETE;
}

/* Repeats the checks until the target is emptied again, because they may fail for any reason during a
 * failover. If the target is no longer marked as incomplete, the data may be another restore's by now, or the
 * operator has accepted it. */
static int start_again(struct restore *r, int count, char **paths) {
    struct ctl *c = r->ctl;
    struct target *t = &r->target;
    r->starts_again = true;
    ctl_say(c, "Starting again: %s.\n", c->error);
    CTL_WAIT(w, &c->link, OUTAGE_MS) {
        c->error[0] = '\0';
        close_attempt(r);
        ctl_sleep(&c->link, RETRY_MS + w.waited_ms / 4);
        if (!open_target(r)) continue;
        if (!target_is_marked(t)) {
            t->state = TARGET_UNKNOWN;
            return !ctl_error(c, "the target is no longer marked as incomplete, so it is not emptied again");
        }
        int code = run(r, count, paths);
        if (t->state != TARGET_UNCHANGED) return code;
    }
    t->state = TARGET_INCOMPLETE;
    t->shards.transient = false;
    return 1;
}

int ctl_restore(struct ctl *c, int count, char **words) {
    struct restore r = {.ctl = c};
    int code = CTL_USAGE;
    if (take_options(&r, &count, words)) code = open_target(&r) ? run(&r, count, words) : 1;
    if (r.target.needs_other_owner && r.target.is_confirmed)
        code = move_slots(&r) || !open_target(&r) || run(&r, count, words);
    for (int attempts = 1; attempts < ATTEMPTS_MAX && was_cut_short(&r); attempts++)
        code = start_again(&r, count, words);
    key_choice_close(&r.part.choice);
    if (code == CTL_USAGE) return code;
    if (r.members.all) member_links_close(&r.members);
    code |= target_close(&r.target, "restore");
    part_deinit(&r.part);
    buf_deinit(&r.skipped.lines);
    settings_plan_deinit(&r.plan);
    buf_deinit(&r.users);
    buf_deinit(&r.options);
    mem_free(r.files);
    texts_clear(&r.paths);
    backup_manifest_deinit(&r.manifest);
    return code;
}
