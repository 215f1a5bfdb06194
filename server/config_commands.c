/* CONFIG, thin over common/conf: who may change what is decided here, everything else there.
 *
 * A rewrite goes through the blocking half of the io door: one small file, its fsync and a rename, at an
 * operator's word. */
#include "server/config_commands.h"
#include "commands/command_ids.h"
#include "common/base/syscall_filter.h"
#include "common/commands/command.h"
#include "common/conf/conf_info.h"
#include "common/conf/conf_posix.h"
#include "common/io/io_file.h"
#include "server/commands/support/help.h"
#include "server/exec/options.h"
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

void config_commands_init(struct config_commands *config, struct conf *conf, const struct conf_files *files,
                          const struct exec_conf *options) {
    *config = (struct config_commands){.conf = conf, .files = files, .options = options};
}

void config_on_resetstat(struct config_commands *config, void (*reset)(void *owner), void *owner) {
    config->reset = reset;
    config->reset_owner = owner;
}

static void cmd_config_get(struct call *call) {
    struct config_commands *config = call->module;
    conf_get_reply(config->conf, call->argv + 2, call->argc - 2, call->reply);
}

static void cmd_config_info(struct call *call) {
    struct config_commands *config = call->module;
    conf_info_reply(config->conf, call->argv + 2, call->argc - 2, call->reply);
}

static void cmd_config_set(struct call *call) {
    struct config_commands *config = call->module;
    struct conf_caller caller = {
        .protected_allowed = exec_protected_allows(config->options->enable_protected_configs, call->session),
        .loading = config->loading && *config->loading,
        .files = config->files,
    };
    conf_set(config->conf, call->argv + 2, call->argc - 2, caller, call->reply);
}

static void cmd_config_rewrite(struct call *call) {
    struct config_commands *config = call->module;
    conf_rewrite(config->conf, config->files, false, call->reply);
}

static void cmd_config_resetstat(struct call *call) {
    struct config_commands *config = call->module;
    config->reset(config->reset_owner);
    resp_ok(call->reply);
}

const struct command_binding config_bindings[] = {
    {CMD_CONFIG_GET, cmd_config_get},
    {CMD_CONFIG_INFO, cmd_config_info},
    {CMD_CONFIG_SET, cmd_config_set},
    {CMD_CONFIG_REWRITE, cmd_config_rewrite},
    {CMD_CONFIG_RESETSTAT, cmd_config_resetstat},
    {CMD_CONFIG_HELP, cmd_help},
    COMMAND_BINDINGS_END,
};

/* --- files through the io door --- */

static bool fail_code(struct conf_error *err, int64_t code) {
    return conf_fail(err, "%s", strerror((int)-code));
}

static bool io_read(void *owner, const char *path, struct buf *out, bool *absent, struct conf_error *err) {
    struct io *io = owner;
    int fd = io_disk_open(io, path, O_RDONLY | O_CLOEXEC, 0);
    if (fd < 0) {
        *absent = fd == -ENOENT;
        return fail_code(err, fd);
    }
    int64_t size = io_disk_size(io, fd);
    ssize_t got = size;
    if (size >= 0) {
        buf_reserve(out, (size_t)size);
        got = io_disk_read(io, fd, out->ptr + out->len, (size_t)size, 0);
        if (got > 0) out->len += (size_t)got;
    }
    io_disk_close(io, fd);
    return got >= 0 || fail_code(err, got);
}

/* Writes and syncs a new file; a negative errno if it cannot be. A configuration may hold passwords: who
 * could read the old file can read the new one, and nobody else. */
static int64_t write_new(struct io *io, const char *path, const char *old_path, struct slice content) {
    struct stat old;
    bool known = stat(old_path, &old) == 0;
    mode_t mode = known ? old.st_mode & 0777 : 0644;
    int fd = io_disk_open(io, path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, mode);
    if (fd < 0) return fd;
    if (known) syscall_filter_copy_owner(path, &old);
    (void)chmod(path, mode); /* whatever the umask is; a simulated file has none */
    int64_t code = io_disk_write(io, fd, content.ptr, content.len, 0);
    if (code >= 0) code = io_disk_sync(io, fd, false);
    io_disk_close(io, fd);
    return code;
}

static void folder_of(const char *path, struct buf *out) {
    const char *slash = strrchr(path, '/');
    if (!slash)
        buf_append_str(out, ".");
    else
        buf_append(out, path, slash == path ? 1 : (size_t)(slash - path));
}

static bool io_replace(void *owner, const char *path, struct slice content, struct conf_error *err) {
    struct io *io = owner;
    struct buf temporary = {0}, folder = {0};
    struct stat old;
    char real[PATH_MAX];
    if (stat(path, &old) == 0 && old.st_nlink > 1) return conf_fail(err, "the file has other names");
    if (realpath(path, real)) path = real; /* a link stays; a simulated file has none */
    buf_printf(&temporary, "%s.rewrite.tmp", path);
    folder_of(path, &folder);
    int64_t code = write_new(io, buf_cstr(&temporary), path, content);
    if (code >= 0) code = io_disk_rename(io, buf_cstr(&temporary), path);
    if (code < 0) io_disk_unlink(io, buf_cstr(&temporary));
    if (code >= 0) code = io_disk_sync_dir(io, buf_cstr(&folder));
    buf_deinit(&temporary);
    buf_deinit(&folder);
    return code >= 0 || fail_code(err, code);
}

static bool io_patch(void *owner, const char *path, struct slice bytes, int64_t offset,
                     struct conf_error *err) {
    struct io *io = owner;
    int fd = io_disk_open(io, path, O_WRONLY | O_CLOEXEC, 0);
    if (fd < 0) return fail_code(err, fd);
    int64_t code =
        bytes.len ? io_disk_write(io, fd, bytes.ptr, bytes.len, offset) : io_disk_truncate(io, fd, offset);
    if (code >= 0) code = io_disk_sync(io, fd, false);
    io_disk_close(io, fd);
    return code >= 0 || fail_code(err, code);
}

struct conf_files config_files_of(struct io *io) {
    struct conf_files files = conf_posix_files; /* patterns and paths, which only loading at boot asks for */
    files.owner = io;
    files.read = io_read;
    files.replace = io_replace;
    files.patch = io_patch;
    return files;
}

/* --- the module --- */

static void bind_commands(void *self, struct exec *exec) {
    exec_bind(exec, config_bindings, self);
}

const struct module config_module = {.bind = bind_commands};
