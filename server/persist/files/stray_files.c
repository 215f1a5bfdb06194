/* See stray_files.h. */
#include "server/persist/files/stray_files.h"
#include "common/base/buf.h"
#include "common/base/printable.h"
#include "common/base/split.h"
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>

#define NAMES_MAX  8
#define LIST_BYTES 400 /* a list is cut off at this length */

/* --- *.rdb files in the folder, and *.manifest files one level below it --- */

struct stray_list {
    struct io *io;
    const char *folder, *inner; /* inner: the subdirectory being listed, or NULL */
    struct buf names;
    int count;
};

static bool ends_in(const char *name, const char *end) {
    size_t len = strlen(name), end_len = strlen(end);
    return len > end_len && strcmp(name + len - end_len, end) == 0;
}

static void visit_entry(void *owner, const char *name) {
    struct stray_list *o = owner;
    if (o->inner ? ends_in(name, ".manifest") : ends_in(name, ".rdb") && strncmp(name, "temp-", 5) != 0) {
        if (o->count++ >= NAMES_MAX) return;
        buf_printf(&o->names, "%s%s%s%s", o->count > 1 ? ", " : "", o->inner ? o->inner : "",
                   o->inner ? "/" : "", name);
    } else if (o->inner == NULL && name[0] != '.') {
        struct buf path = {0};
        buf_printf(&path, "%s/%s", o->folder, name);
        o->inner = name;
        io_disk_list(o->io, buf_cstr(&path), visit_entry, o); /* does nothing if it is not a directory */
        o->inner = NULL;
        buf_deinit(&path);
    }
}

void stray_files_log(struct io *io, struct logger *log, const char *folder) {
    struct stray_list o = {.io = io, .folder = folder};
    io_disk_list(io, folder, visit_entry, &o);
    if (o.count)
        log_notice(log,
                   "The server starts empty. There is data under other names in %s (see dbfilename, "
                   "appenddirname and appendfilename): %s%s",
                   folder, buf_cstr(&o.names), o.count > NAMES_MAX ? ", …" : "");
    buf_deinit(&o.names);
}

/* --- second servers --- */

struct second_search {
    struct file_locks *locks;
    const char *folder, *name;
    struct buf left;
};

static void add_to_list(struct buf *list, const char *folder, const char *name) {
    if (list->len > LIST_BYTES) {
        if (!ends_in(buf_cstr(list), "…")) buf_append_str(list, ", …");
        return;
    }
    if (list->len) buf_append_str(list, ", ");
    printable_append(list, slice_of(folder), PATH_MAX);
    if (folder[0]) buf_append_char(list, '/');
    printable_append(list, slice_of(name), NAME_MAX);
}

/* Returns the snapshot's usual name if `name` is that of a second server, and otherwise NULL. */
static const char *usual_name_of(const char *name) {
    struct slice rest = slice_of(name);
    if (!slice_take_prefix(&rest, SECOND_PREFIX)) return NULL;
    slice_take_prefix(&rest, "socket-");
    size_t digits = strspn(rest.ptr, "0123456789");
    return digits && rest.ptr[digits] == '-' ? rest.ptr + digits + 1 : NULL;
}

static bool is_abandoned(struct io *io, const char *folder, const char *name) {
    char lock[PATH_MAX];
    snprintf(lock, sizeof(lock), "%s/.%s.lock", folder, name);
    return usual_name_of(name) && !io_disk_exists(io, lock);
}

/* An empty lock file belongs to a server that is just about to lock it. */
static void remove_stale_lock(void *search, const char *entry) {
    const struct second_search *s = search;
    char path[PATH_MAX], name[NAME_MAX + 1];
    struct io_file_id file;
    struct io_lockfile lock = {0};
    struct buf holder = {0};
    if (fnmatch("." SECOND_PREFIX "*.lock", entry, 0) != 0) return;
    snprintf(path, sizeof(path), "%s/%s", s->folder, entry);
    snprintf(name, sizeof(name), "%.*s", (int)(strlen(entry) - strlen("..lock")), entry + 1);
    if (io_disk_identify(s->locks->io, path, &file) == 0 && file.size)
        file_locks_acquire(s->locks, &lock, s->folder, name, &holder);
    io_lockfile_release(&lock);
    buf_deinit(&holder);
}

static void note_left_snapshot(void *search, const char *entry) {
    struct second_search *s = search;
    if (is_abandoned(s->locks->io, s->folder, entry) && strcmp(usual_name_of(entry), s->name) == 0)
        add_to_list(&s->left, "", entry);
}

void stray_files_meet_second_servers(struct file_locks *locks, const char *folder, const char *name) {
    struct second_search s = {.locks = locks, .folder = folder, .name = name};
    io_disk_list(locks->io, folder, remove_stale_lock, &s);
    io_disk_list(locks->io, folder, note_left_snapshot, &s);
    if (s.left.len)
        log_warning(
            locks->log,
            "The snapshots of second servers in this folder are not loaded, and may have later writes: "
            "%s. To start from one, stop this server, and rename the file to %s",
            buf_cstr(&s.left), name);
    buf_deinit(&s.left);
}

void stray_files_list_if_set_aside(struct io *io, const char *folder, const char *name, struct buf *list) {
    if (fnmatch("*.old-[0-9]*", name, 0) == 0 || fnmatch("replaced-[0-9]*", name, 0) == 0 ||
        is_abandoned(io, folder, name))
        add_to_list(list, folder, name);
}
