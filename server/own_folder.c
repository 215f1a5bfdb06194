/* What a server that `torc-ctl up` runs does with its folder, which it shares with no other. Its
 * configuration file may have been replaced since the start. A cache is a server with neither save points nor
 * an append-only file.
 *
 *      start   files from before the server became a cache are set aside: they would bring deleted keys back
 *      stop    files that were deleted are written again from memory
 *              a cache saves a snapshot if its next start will have persistence */
#include "common/base/panic.h"
#include "common/conf/conf_managed.h"
#include "common/conf/conf_posix.h"
#include "server/memory/lending/lending.h"
#include "server/server_int.h"
#include <errno.h>
#include <limits.h>
#include <unistd.h>

#define ANY_SAVE_POINT "3600 1"

/* Returns whether `torc-ctl up` has written the file. */
static bool read_configuration(const struct server *s, struct buf *text) {
    struct conf_error err;
    bool absent;
    return conf_file(s->conf) && conf_file_read(&conf_posix_files, conf_file(s->conf), text, &absent, &err) &&
           strncmp(buf_cstr(text), CONF_MANAGED_HEAD, strlen(CONF_MANAGED_HEAD)) == 0;
}

/* --- the stop --- */

struct persistence {
    bool saves, appends;
    unsigned depth; /* of `include` */
};

static void note_option(struct persistence *p, struct slice name, struct slice value) {
    if (slice_is(name, "save")) p->saves = value.len > 0;
    if (slice_is(name, "appendonly")) p->appends = slice_is(value, "yes");
}

static void note_file(void *owner, const char *path) {
    struct persistence *p = owner;
    struct buf text = {0};
    struct conf_error err;
    struct conf_line line;
    bool absent;
    if (p->depth++ > CONF_INCLUDE_DEPTH_MAX || !conf_file_read(&conf_posix_files, path, &text, &absent, &err))
        buf_clear(&text);
    for (struct slice rest = conf_file_text(&text); rest.len;) {
        if (!conf_line_split(conf_take_line(&rest), &line)) continue;
        if (line.count >= 2) note_option(p, line.word[0], line.word[1]);
        if (line.count == 2 && slice_is(line.word[0], "include"))
            conf_posix_files.glob(NULL, line.word[1].ptr, note_file, p, &err);
        conf_line_deinit(&line);
    }
    p->depth--;
    buf_deinit(&text);
}

/* Shared options override the files. */
static bool next_start_persists(const struct server *s) {
    struct buf text = {0};
    struct persistence next = {.saves = read_configuration(s, &text)};
    if (next.saves) note_file(&next, conf_file(s->conf));
    buf_deinit(&text);
    for (size_t i = 0; i < s->shared.value.count; i++) {
        const struct shared_entry *e = s->shared.value.entries[i];
        if (e->kind == SHARED_OPTION) note_option(&next, e->name, e->text);
    }
    return next.saves || next.appends;
}

/* Every stop writes the snapshot and torc.guard anyway, and reports a folder that is still missing. */
static void replace_deleted_files(struct server *s) {
    char path[PATH_MAX];
    struct file_names names = server_file_names(s), noted;
    struct conf_line storage;
    if (getcwd(path, sizeof(path)) == NULL && errno == ENOENT &&
        io_disk_mkdir(s->io, s->compat.dir, 0750) == 0 && chdir(s->compat.dir) == 0)
        log_warning(&s->log, "The folder %s was deleted. Its files are written again", s->compat.dir);
    if (file_names_recall(&names, &noted, &storage))
        conf_line_deinit(&storage);
    else
        (void)file_names_store(&names);
    shared_follow_dir(&s->shared);
    aof_check_files(&s->aof);
}

/* A member that has lost its files must not overwrite those that an operator is bringing back. */
static void prepare_stop(void *owner) {
    struct server *s = owner;
    struct conf_error err;
    if (!s->ready || s->guard.group == NULL || guard_has_lost_files(&s->guard)) return;
    replace_deleted_files(s);
    if (guard_persists(&s->guard) || !next_start_persists(s)) return;
    log_notice(&s->log, "The next start will have persistence, so save points are turned on now");
    must(conf_assign(s->conf, "save", ANY_SAVE_POINT, &err));
}

/* --- the start --- */

static bool set_aside(struct server *s, const char *name) {
    struct buf from = {0}, to = {0};
    buf_printf(&from, "%s/%s", s->compat.dir, name);
    buf_printf(&to, "%s.old-%lld", buf_cstr(&from), (long long)io_wall_us(s->io) / 1000);
    int error = io_disk_rename(s->io, buf_cstr(&from), buf_cstr(&to));
    if (error == 0) error = io_disk_sync_dir(s->io, s->compat.dir);
    if (error == 0)
        log_warning(&s->log, "%s is from before persistence was turned off. It is not loaded, but kept as %s",
                    name, buf_cstr(&to));
    else if (error != -ENOENT)
        log_warning(&s->log, "Fatal error: the outdated %s cannot be renamed: %s", buf_cstr(&from),
                    strerror(-error));
    buf_deinit(&from);
    buf_deinit(&to);
    return error == 0 || error == -ENOENT;
}

/* A snapshot of another origin comes from the operator. */
static bool set_aside_outdated_files(struct server *s) {
    struct durable_state *state = &s->guard.store.next;
    struct file_names names = server_file_names(s);
    struct file_head snapshot;
    /* If persistence was off only for a while before a crash, the files are the best copy. */
    if (state->files != FILES_OUTDATED || (guard_persists(&s->guard) && !state->stopped)) return true;
    state->files = FILES_NONE;
    file_head_read(s->io, names.snapshot, &snapshot);
    return (strcmp(snapshot.origin.id, state->origin) != 0 || set_aside(s, names.snapshot)) &&
           set_aside(s, names.aof_folder);
}

void own_folder_detect(struct server *s) {
    struct buf text = {0};
    bool is_own = s->guard.option_managed && read_configuration(s, &text);
    buf_deinit(&text);
    if (is_own) s->lending = lending_create(conf_file(s->conf));
}

bool own_folder_start(struct server *s) {
    if (s->lending == NULL) return true;
    s->system.prepare_stop = prepare_stop;
    lending_start(s->lending, &s->guard);
    return set_aside_outdated_files(s);
}
