/* The note has the snapshot's size and checksum, which stay the same if the folder is copied. */
#include "ctl/deployment/placed_snapshots.h"
#include "common/io/io_private_file.h"
#include "ctl/core/advice.h"
#include "ctl/deployment/process_folder.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define NOTE_NAME     "torc.snapshot"
#define SNAPSHOT_NAME "dump.rdb"
#define NAME_BYTES    64

struct file_path {
    char text[PATH_MAX + NAME_BYTES];
};

static struct file_path path_of(const struct process_folder *f, const char *name) {
    struct file_path path;
    snprintf(path.text, sizeof(path.text), "%s/%s", f->local.folder, name);
    return path;
}

/* Returns 0 for a missing file. */
static int64_t modified_us(const struct process_folder *f, const char *name) {
    struct stat file;
    if (stat(path_of(f, name).text, &file) != 0) return 0;
    return (int64_t)file.st_mtim.tv_sec * 1000000 + file.st_mtim.tv_nsec / 1000;
}

static bool loads_append_only_file(const struct process_folder *f) {
    struct buf value = {0};
    bool is_on = strcasecmp(render_read_value(&f->conf, "appendonly", &value), "yes") == 0;
    buf_deinit(&value);
    return is_on && modified_us(f, "appendonlydir/appendonly.aof.manifest") != 0;
}

/* A server that an earlier release or systemd has started since then has rewritten its state file. */
static bool has_current_note(const struct process_folder *f) {
    int64_t state_us = modified_us(f, "torc.guard");
    return state_us != 0 && modified_us(f, NOTE_NAME) >= state_us;
}

/* Appends nothing if there is no snapshot. */
static void describe_snapshot(const struct process_folder *f, struct buf *out) {
    struct stat file;
    uint64_t checksum = 0;
    int fd = open(path_of(f, SNAPSHOT_NAME).text, O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) return;
    if (fstat(fd, &file) == 0 &&
        pread(fd, &checksum, sizeof(checksum), file.st_size - (off_t)sizeof(checksum)) > 0)
        buf_printf(out, "%lld-%016llx", (long long)file.st_size, (unsigned long long)checksum);
    close(fd);
}

void placed_snapshots_note(struct machine *m) {
    struct process_folders folders = process_folders_read(m);
    PROCESS_FOLDERS_FOR(f, &folders) {
        if (!loads_append_only_file(f) || has_current_note(f)) continue;
        struct buf note = {0};
        describe_snapshot(f, &note);
        unlink(path_of(f, NOTE_NAME).text); /* an equal note would keep its time */
        if (!machine_write(m, f->local.folder, NOTE_NAME, note.len ? buf_slice(&note) : SLICE("none"))) {
            ctl_say(m->ctl, "Warning: %s.\n", m->ctl->error);
            m->ctl->error[0] = '\0';
        }
        buf_deinit(&note);
    }
    process_folders_deinit(&folders);
}

static bool keep_snapshot(struct ctl *c, const struct process_folder *f, const char *description) {
    char name[NAME_BYTES];
    snprintf(name, sizeof(name), "not-loaded-%s.rdb", description);
    struct file_path placed = path_of(f, SNAPSHOT_NAME), kept = path_of(f, name);
    if (link(placed.text, kept.text) != 0 && errno != EEXIST)
        return ctl_error(c,
                         "%s would not be loaded, and cannot be kept under another name (%s). Move it out of "
                         "that folder, repeat this command, and load it with 'torc-ctl import'",
                         placed.text, strerror(errno));
    struct buf word = {0};
    advice_append_word(&word, kept.text);
    ctl_say(c,
            "WARNING: %s was put there while the server was stopped. It is not loaded, because the server "
            "has an append-only file. It is kept under another name. To load it, run 'torc-ctl import %s'.\n",
            placed.text, buf_cstr(&word));
    buf_deinit(&word);
    return true;
}

bool placed_snapshots_keep(struct machine *m) {
    struct process_folders folders = process_folders_read(m);
    bool ok = true;
    PROCESS_FOLDERS_FOR(f, &folders) {
        struct buf note = {0}, found = {0};
        if (ok && has_current_note(f) && loads_append_only_file(f) &&
            io_private_file_read(m->ctl->link.io, f->local.folder, NOTE_NAME, &note) == 0)
            describe_snapshot(f, &found);
        if (found.len && !slice_eq(buf_slice(&found), buf_slice(&note)) &&
            !m->runner->is_running(m, &f->local))
            ok = keep_snapshot(m->ctl, f, buf_cstr(&found));
        if (ok) unlink(path_of(f, NOTE_NAME).text);
        buf_deinit(&note);
        buf_deinit(&found);
    }
    process_folders_deinit(&folders);
    return ok;
}
