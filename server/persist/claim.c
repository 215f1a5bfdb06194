/* Which snapshot a server may write. The first server in a folder locks dump.rdb, or what dbfilename says. A
 * second one saves under a name of its own as long as it runs, so that the first one can always come back:
 *
 *      start: dump.rdb is locked ─► second-6380-dump.rdb ─► it stops alone, as a promoted replica ─► dump.rdb
 *
 * The first server's last snapshot is then set aside, like any other that was not loaded (snapshot_file.c).
 */
#include "common/base/mem.h"
#include "common/base/split.h"
#include "server/persist/files/stray_files.h"
#include "server/persist/persist_int.h"
#include <errno.h>
#include <stdio.h>

/* --- the lock --- */

/* While there are save points. Without them a snapshot locks its file by itself, as long as it is made. */
static bool claim_file(struct persist *p, struct buf *why) {
    const char *folder = *p->folder, *name = p->conf.dbfilename;
    struct io_lockfile next = {0};
    bool wanted = p->conf.save.count > 0;
    p->claim_later = wanted && p->snapshot_takes_lock && p->snapshot;
    if (p->claim_later || (wanted && file_locks_holds(&p->lock, folder, name))) return true;
    if (wanted && file_locks_holds(&p->leaving, folder, name)) {
        next = p->leaving;
        p->leaving = (struct io_lockfile){0};
    } else if (wanted && !file_locks_acquire(&p->locks, &next, folder, name, why)) {
        return false;
    }
    if (p->snapshot && p->leaving.io == NULL)
        p->leaving = p->lock; /* it goes on to where it began */
    else
        io_lockfile_release(&p->lock);
    p->lock = next;
    return true;
}

bool persist_apply_files(void *persist, struct conf_error *err) {
    struct persist *p = persist;
    struct buf why = {0};
    if (p->io == NULL) return true;
    bool ok = claim_file(p, &why) || conf_fail(err, "%s", buf_cstr(&why));
    buf_deinit(&why);
    return ok;
}

void persist_set_port(struct persist *p, int port) {
    file_locks_set_port(&p->locks, p->port = port);
    io_lockfile_set_holder(&p->lock, buf_cstr(&p->locks.self));
}

void persist_let_go(struct persist *p) {
    io_lockfile_release(&p->leaving);
    io_lockfile_release(&p->lock);
}

void claim_after_snapshot(struct persist *p, bool is_saved) {
    struct buf why = {0};
    if (is_saved && p->second.usual_name == NULL) conf_string_set(&p->second.own_path, NULL);
    io_lockfile_release(&p->leaving);
    if (p->claim_later && !claim_file(p, &why))
        log_warning(p->log, "%s: save points cannot save", buf_cstr(&why));
    buf_deinit(&why);
}

/* --- a second server --- */

/* A lock holder with this server's port is its predecessor, which is still stopping or runs in another
 * container. Serving beside it would use outdated data. `why` ends with a description of the holder. */
static bool replaces_holder(const struct persist *p, struct buf *why) {
    char port[32];
    snprintf(port, sizeof(port), ", port %d)", p->port);
    return p->port != 0 && strstr(buf_cstr(why), port) != NULL;
}

/* For a server that has been the second in its folder, and is the first now. Redis would have one file, with
 * the latest save. So the newer snapshot gets the usual name, and the older one is set aside. */
static bool keep_newer_snapshot(struct persist *p, const char *own_path, const struct io_file_id *own) {
    char *usual_path = persist_file_path(p);
    struct io_file_id usual;
    struct buf aside = {0};
    int error = io_disk_identify(p->io, usual_path, &usual);
    bool own_is_newer = error == -ENOENT || (error == 0 && file_is_newer(own, &usual));
    const char *older = own_is_newer ? usual_path : own_path;
    buf_printf(&aside, "%s.old-%lld", older, (long long)io_wall_us(p->io));
    if (error == 0) error = io_disk_rename(p->io, older, buf_cstr(&aside));
    if (error == 0) log_warning(p->log, "The older of two snapshots is set aside as %s", buf_cstr(&aside));
    if (own_is_newer && (error == 0 || error == -ENOENT)) error = io_disk_rename(p->io, own_path, usual_path);
    if (error == 0) error = io_disk_sync_dir(p->io, *p->folder);
    if (error)
        log_warning(p->log, "Fatal error: can't keep the newer of %s and %s: %s. Move one of them away.",
                    usual_path, own_path, strerror(-error));
    else if (own_is_newer)
        log_warning(p->log, "%s, which this server saved beside another one, is now %s", own_path,
                    usual_path);
    buf_deinit(&aside);
    mem_free(usual_path);
    return error == 0;
}

/* CONFIG REWRITE stores a second server's own file name. That file is gone once the server has taken over the
 * usual name. */
static void forget_former_name(struct persist *p, const char *prefix) {
    struct slice name = slice_of(p->conf.dbfilename);
    char *path = persist_file_path(p);
    if (slice_take_prefix(&name, prefix) && name.len && !io_disk_exists(p->io, path))
        conf_string_set(&p->conf.dbfilename, name.ptr);
    mem_free(path);
}

bool claim_at_start(struct persist *p) {
    struct buf why = {0}, own = {0};
    struct io_file_id file;
    file_locks_init(&p->locks, p->io, p->log, p->port);
    buf_printf(&own, SECOND_PREFIX "%s%u-", p->port ? "" : "socket-",
               p->port ? (unsigned)p->port : p->socket_hash);
    if (!p->points.is_member) forget_former_name(p, buf_cstr(&own));
    buf_append_str(&own, p->conf.dbfilename);
    char *own_path = persist_path_of(p, buf_cstr(&own));
    bool has_own = !p->points.is_member && io_disk_identify(p->io, own_path, &file) == 0;
    /* Without save points there is no lasting lock, but no file of a running server may be renamed. */
    bool ok = has_own ? file_locks_acquire(&p->locks, &p->lock, *p->folder, p->conf.dbfilename, &why)
                      : claim_file(p, &why);
    if (!ok && p->may_be_second && !replaces_holder(p, &why)) {
        log_warning(p->log,
                    "This server saves to %s, because %s. Give it a `dir` or a `dbfilename` of its own, or a "
                    "restart can give both servers the data of the one that has saved last.",
                    own_path, buf_cstr(&why));
        conf_string_set(&p->second.usual_name, p->conf.dbfilename);
        conf_string_set(&p->second.own_path, own_path);
        p->second.loads_usual = !has_own;
        conf_string_set(&p->conf.dbfilename, buf_cstr(&own));
        buf_clear(&why);
        ok = claim_file(p, &why);
    } else if (ok && has_own) {
        struct io_lockfile own_lock = {0};
        ok = file_locks_acquire(&p->locks, &own_lock, *p->folder, buf_cstr(&own), &why) &&
             keep_newer_snapshot(p, own_path, &file) && claim_file(p, &why);
        io_lockfile_release(&own_lock);
    }
    if (ok && p->second.usual_name == NULL)
        stray_files_meet_second_servers(&p->locks, *p->folder, p->conf.dbfilename);
    if (why.len)
        log_warning(p->log, "Fatal error: %s. Give this one a `dir` or a `dbfilename` of its own.",
                    buf_cstr(&why));
    mem_free(own_path);
    buf_deinit(&own);
    buf_deinit(&why);
    return ok;
}

static bool has_own_name(const struct persist *p) {
    char *path = persist_file_path(p);
    bool has = strcmp(path, p->second.own_path) == 0; /* CONFIG SET may have chosen another name */
    mem_free(path);
    return has;
}

/* A free lock does not show that the first server is gone for good: it may be restarting, or have stopped
 * earlier. Only a promoted replica has later data for that server's next start. */
static bool stops_as_successor(const struct persist *p) {
    return p->task == PERSIST_SHUTDOWN && p->second.has_followed && !p->keyspace->follows;
}

const char *claim_before_snapshot(struct persist *p) {
    struct second_server *s = &p->second;
    struct io_lockfile lock = {0};
    struct buf why = {0};
    if (s->own_path == NULL) return NULL;
    if (s->usual_name && has_own_name(p) && stops_as_successor(p))
        file_locks_acquire(&p->locks, &lock, *p->folder, s->usual_name, &why);
    if (lock.io) {
        log_warning(p->log, "The first server has left the folder, so this one now saves to %s instead of %s",
                    s->usual_name, s->own_path);
        io_lockfile_release(&p->lock);
        p->lock = lock;
        conf_string_set(&p->conf.dbfilename, s->usual_name);
        conf_string_set(&s->usual_name, NULL);
        claim_file(p, &why);
    }
    buf_deinit(&why);
    return s->usual_name || has_own_name(p) ? NULL : s->own_path;
}
