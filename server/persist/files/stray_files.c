/* Lists *.rdb files in the data directory and *.manifest files one level below it. See stray_files.h. */
#include "server/persist/files/stray_files.h"
#include "common/base/buf.h"

#define NAMES_MAX 8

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
