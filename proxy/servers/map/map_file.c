/* Reads, locks and writes the proxy's copy of the record (see map_file.h). */
#include "proxy/servers/map/map_file.h"
#include "common/base/panic.h"
#include "common/conf/conf_posix.h"

#define SENTINELS_LINE "\n# sentinels "

static bool read_file(struct map_file *f, struct buf *text) {
    bool absent = false;
    buf_clear(text);
    if (!conf_file_read(&conf_posix_files, buf_cstr(&f->path), text, &absent, &f->error) && !absent)
        log_warning(f->thread->log, "%s cannot be read: %s", f->path.ptr, f->error.text);
    return !absent;
}

static void set_path(struct map_file *f, int port) {
    buf_clear(&f->path);
    buf_append_str(&f->path, f->thread->conf->sentinels_map);
    if (port) buf_printf(&f->path, ".%d", port);
}

static bool lock(struct map_file *f, int port) {
    struct buf self = {0}, other = {0};
    io_lockfile_describe_self(&self, port);
    bool busy = io_lockfile_acquire(&f->lock, f->thread->io, buf_cstr(&f->path), buf_cstr(&self), &other) ==
                IO_LOCKFILE_BUSY;
    if (busy) log_notice(f->thread->log, "%s belongs to another proxy (%s)", f->path.ptr, buf_cstr(&other));
    buf_deinit(&self);
    buf_deinit(&other);
    return !busy;
}

/* Whether the file was written under the same sentinels. Older releases do not say, so theirs count. */
static bool shares_a_sentinel(struct buf *text, const char *configured) {
    const char *line = strstr(buf_cstr(text), SENTINELS_LINE);
    if (line == NULL) return true;
    char one[TOPOLOGY_TEXT_MAX + 1], other[TOPOLOGY_TEXT_MAX + 1];
    struct buf stored = {0};
    bool shares = false;
    line += strlen(SENTINELS_LINE);
    buf_append(&stored, line, strcspn(line, "\n"));
    while (proxy_options_next_sentinel(&configured, one))
        for (const char *rest = buf_cstr(&stored); proxy_options_next_sentinel(&rest, other);)
            shares |= strcmp(one, other) == 0;
    buf_deinit(&stored);
    return shares;
}

void map_file_open(struct map_file *f, struct thread *t, struct buf *text) {
    const struct proxy_options *conf = t->conf;
    int port = conf->port ? conf->port : conf->tls_port;
    f->thread = t;
    if (conf->sentinels_map == NULL || conf->sentinels_map[0] == '\0') return;
    set_path(f, port);
    bool numbered = read_file(f, text);
    set_path(f, 0);
    if (numbered || !lock(f, port)) {
        set_path(f, port);
        if (!lock(f, port)) {
            log_warning(t->log, "This proxy stores no map, so it cannot start while all sentinels are down. "
                                "Give it a 'sentinels-map' of its own");
            buf_clear(&f->path);
            buf_clear(text);
            return;
        }
    }
    read_file(f, text);
    if (shares_a_sentinel(text, conf->sentinels)) return;
    log_notice(t->log, "%s is ignored, because it came from other sentinels than the configured ones",
               f->path.ptr);
    buf_clear(text);
}

static void write_next(struct map_file *f);

void map_file_lend(struct map_file *f, bool is_lent) {
    const struct proxy_options *conf = f->path.len ? f->thread->conf : NULL;
    if (conf == NULL) return;
    io_lockfile_release(&f->lock);
    f->is_lent = is_lent || !lock(f, conf->port ? conf->port : conf->tls_port);
    write_next(f);
}

static void write_file(struct io_job *job) {
    struct map_file *f = LIST_OWNER(job, struct map_file, job);
    f->ok = conf_file_replace(&conf_posix_files, f->path.ptr, buf_slice(&f->text), &f->error);
}

static void on_written(struct io_job *job) {
    struct map_file *f = LIST_OWNER(job, struct map_file, job);
    must(f->writes);
    f->writes = false;
    if (!f->ok)
        log_warning(f->thread->log,
                    "%s cannot be written: %s. Without any sentinel, the next start would know no server",
                    f->path.ptr, f->error.text);
    write_next(f);
}

static void write_next(struct map_file *f) {
    if (f->writes || !f->waits || f->is_lent) return;
    struct buf text = f->text;
    f->text = f->next;
    f->next = text;
    f->waits = false;
    f->writes = true;
    io_job_submit(f->thread->io, &f->job, IO_LANE_DISK, write_file, on_written);
}

void map_file_save(struct map_file *f, struct slice record) {
    if (f->path.len == 0) return;
    buf_clear(&f->next);
    buf_append_slice(&f->next, record);
    buf_printf(&f->next, SENTINELS_LINE "%s\n", f->thread->conf->sentinels);
    f->waits = true;
    write_next(f);
}

void map_file_deinit(struct map_file *f) {
    must(!f->writes);
    io_lockfile_release(&f->lock);
    buf_deinit(&f->path);
    buf_deinit(&f->text);
    buf_deinit(&f->next);
}
