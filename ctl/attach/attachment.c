/* The settings are lines of a name and a value, quoted as in redis.conf. */
#include "ctl/attach/attachment.h"
#include "common/base/mem.h"
#include "common/conf/conf_posix.h"
#include "common/conf/conf_words.h"
#include "common/io/io_private_file.h"
#include "ctl/deployment/children.h"
#include "ctl/deployment/image.h"
#include "ctl/deployment/machine_setup.h"
#include "ctl/deployment/units.h"
#include <errno.h>
#include <ftw.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define SETTINGS_NAME    "local-proxy"
#define SYSTEM_SETTINGS  "/etc/torc"
#define SYSTEM_FOLDER    DEPLOYMENT_FOLDER "/local-proxy"
#define OWN_FOLDER_NAME  "torc-local-proxy"
#define DEFAULT_HOST     "127.0.0.1"
#define DEFAULT_PORT     "6379"
#define OPEN_FOLDERS_MAX 4

static const char *const names[ATTACHMENT_SETTINGS] = {
    [ATTACHMENT_SENTINELS] = "sentinels",
    [ATTACHMENT_TLS] = "tls",
    [ATTACHMENT_PORT] = "port",
    [ATTACHMENT_BIND] = "bind",
    [ATTACHMENT_SITE] = "site",
    [ATTACHMENT_PASSWORD_FILE] = "password-file",
    [ATTACHMENT_SENTINEL_PASSWORD_FILE] = "sentinel-password-file",
    [ATTACHMENT_PROXY_PASSWORD_FILE] = "proxy-password-file",
    [ATTACHMENT_CACERT] = "cacert",
    [ATTACHMENT_CERT] = "cert",
    [ATTACHMENT_KEY] = "key",
    [ATTACHMENT_SOCKET] = "socket",
    [ATTACHMENT_CONFIG] = "config",
};

static char *copy_text(const char *text) {
    return text ? mem_strdup(text) : NULL;
}

/* --- where it is --- */

/* A container may run as a user that cannot write the volume. Every container has a /dev/shm. */
static const char *own_folder(char out[PATH_MAX]) {
    const char *volume = image_volume(), *parent = volume && access(volume, W_OK) != 0 ? "/dev/shm" : volume;
    snprintf(out, PATH_MAX, "%s%s" OWN_FOLDER_NAME, parent ? parent : "", parent ? "/" : "");
    return out;
}

static bool has_settings(const char *folder) {
    char path[PATH_MAX + sizeof(SETTINGS_NAME)];
    snprintf(path, sizeof(path), "%s/" SETTINGS_NAME, folder);
    return access(path, F_OK) == 0;
}

bool attachment_exists(void) {
    char folder[PATH_MAX];
    return has_settings(SYSTEM_SETTINGS) || has_settings(own_folder(folder));
}

static bool make_absolute(struct ctl *c, const char *path, char **out) {
    struct buf absolute = {0};
    struct conf_error err;
    bool ok =
        path[0] && strlen(path) < PATH_MAX / 2
            ? conf_posix_files.absolute(NULL, path, &absolute, &err) || ctl_error(c, "%s: %s", path, err.text)
            : ctl_error(c, "'%.100s' is not a path", path);
    mem_free(*out);
    *out = mem_strdup(buf_cstr(&absolute));
    buf_deinit(&absolute);
    return ok;
}

static bool use_folder(struct ctl *c, const char *folder, const char *settings_folder) {
    struct attachment *a = c->attachment;
    struct deployment *d = &a->deployment;
    char path[PATH_MAX + sizeof(SETTINGS_NAME)];
    snprintf(path, sizeof(path), "%s/" SETTINGS_NAME, settings_folder);
    if (!make_absolute(c, folder, &d->folder) || !make_absolute(c, path, &d->path)) return false;
    mem_free(d->machines[0].folder);
    d->machines[0].folder = mem_strdup(d->folder);
    a->is_stored = has_settings(settings_folder);
    return machine_init_alone(&a->machine, c, d);
}

/* Another user must not be able to choose where this user's password is sent. */
static bool is_trusted(struct ctl *c, const char *folder) {
    struct stat found;
    return lstat(folder, &found) != 0 || found.st_uid == geteuid() ||
           ctl_error(c, "%s belongs to another user. Run this command as that user", folder);
}

static bool locate(struct ctl *c, const char *folder, bool may_use_units) {
    struct attachment *a = c->attachment;
    char own[PATH_MAX];
    if (folder) return use_folder(c, folder, folder);
    if (!use_folder(c, SYSTEM_FOLDER, SYSTEM_SETTINGS)) return false;
    a->uses_units =
        a->is_stored || (may_use_units && !has_settings(own_folder(own)) && units_are_available(&a->machine));
    return a->uses_units || (is_trusted(c, own_folder(own)) && use_folder(c, own, own));
}

/* --- the settings --- */

bool attachment_set(struct attachment *a, enum attachment_setting setting, const char *value) {
    if (value && setting >= ATTACHMENT_PASSWORD_FILE)
        return make_absolute(a->machine.ctl, value, &a->settings[setting]);
    mem_free(a->settings[setting]);
    a->settings[setting] = copy_text(value);
    return true;
}

static bool load(struct attachment *a) {
    struct ctl *c = a->machine.ctl;
    struct buf text = {0}, value = {0};
    bool ok =
        deployment_read_trusted(a->deployment.path, &text, &value) || ctl_error(c, "%s", buf_cstr(&value));
    for (enum attachment_setting i = 0; ok && i < ATTACHMENT_SETTINGS; i++)
        if (render_read_value(&text, names[i], &value)[0]) ok = attachment_set(a, i, buf_cstr(&value));
    buf_deinit(&text);
    buf_deinit(&value);
    return ok;
}

/* Root acts on the settings in /etc/torc, so they stay root's. */
bool attachment_store(struct attachment *a) {
    struct machine writer = a->machine;
    struct buf text = {0};
    if (a->uses_units) writer.owner = (uid_t)-1;
    buf_append_str(&text, "# 'torc-ctl attach' replaces this file, and 'torc-ctl detach' deletes it.\n");
    for (enum attachment_setting i = 0; i < ATTACHMENT_SETTINGS; i++) {
        if (a->settings[i] == NULL) continue;
        buf_printf(&text, "%s ", names[i]);
        conf_word_append(&text, slice_of(a->settings[i]));
        buf_append_char(&text, '\n');
    }
    bool ok = machine_write(&writer, a->uses_units ? SYSTEM_SETTINGS : writer.folder, SETTINGS_NAME,
                            buf_slice(&text));
    buf_deinit(&text);
    return ok;
}

static int delete_entry(const char *path, const struct stat *file, int type, struct FTW *position) {
    return remove(path);
}

/* The folder may be the operator's, and have other files. The settings go last, so that a run can be
 * repeated. */
bool attachment_delete(struct attachment *a) {
    static const char *const own[] = {"proxy",       "proxy.log",  "proxy.pid", "wanted",
                                      "parent.lock", "parent.log", "digests"};
    const struct deployment *d = &a->deployment;
    char path[PATH_MAX];
    for (size_t i = 0; i < CONF_COUNT(own); i++) {
        snprintf(path, sizeof(path), "%s/%s", d->folder, own[i]);
        if (nftw(path, delete_entry, OPEN_FOLDERS_MAX, FTW_DEPTH | FTW_PHYS | FTW_MOUNT) != 0 &&
            errno != ENOENT)
            return ctl_error(a->machine.ctl, "cannot delete %s: %s", path, strerror(errno));
    }
    if (unlink(d->path) != 0)
        return ctl_error(a->machine.ctl, "cannot delete %s: %s", d->path, strerror(errno));
    rmdir(d->folder);
    return true;
}

/* --- as a deployment --- */

static const char *setting_or(const struct attachment *a, enum attachment_setting setting,
                              const char *fallback) {
    return a->settings[setting] ? a->settings[setting] : fallback;
}

struct address attachment_address(const struct attachment *a) {
    const char *bind = setting_or(a, ATTACHMENT_BIND, DEFAULT_HOST), *socket = a->settings[ATTACHMENT_SOCKET];
    if (socket) {
        struct address path = address_make(socket, 0);
        snprintf(path.text, sizeof(path.text), "%s", socket);
        return path;
    }
    bool is_any = strcmp(bind, "*") == 0 || strcmp(bind, "0.0.0.0") == 0;
    bool is_any_v6 = strcmp(bind, "::*") == 0 || strcmp(bind, "::") == 0;
    return address_make(is_any      ? DEFAULT_HOST
                        : is_any_v6 ? "::1"
                                    : bind,
                        (unsigned)strtoul(setting_or(a, ATTACHMENT_PORT, DEFAULT_PORT), NULL, 10));
}

/* Some libraries take `localhost` for ::1. Any local user may connect to the socket, as to a port on
 * loopback. */
static void add_options(const struct attachment *a, struct deployment_options *out) {
    const char *socket = a->settings[ATTACHMENT_SOCKET];
    deployment_options_add(out, "sentinels", a->settings[ATTACHMENT_SENTINELS], 0);
    deployment_options_add(out, "bind", setting_or(a, ATTACHMENT_BIND, DEFAULT_HOST " -::1"), 0);
    deployment_options_add(out, "port", socket ? "0" : setting_or(a, ATTACHMENT_PORT, DEFAULT_PORT), 0);
    if (socket) {
        deployment_options_add(out, "unixsocket", socket, 0);
        deployment_options_add(out, "unixsocketperm", "666", 0);
    }
    if (a->settings[ATTACHMENT_TLS] == NULL) return;
    deployment_options_add(out, "tls-port", "0", 0);
    deployment_options_add(out, "server-tls", "yes", 0);
    deployment_options_add(out, "sentinel-tls", "yes", 0);
}

bool attachment_derive(struct attachment *a) {
    struct deployment *d = &a->deployment;
    struct buf error = {0};
    bool ok = a->settings[ATTACHMENT_SENTINELS] ||
              ctl_error(a->machine.ctl, "%s names no sentinels. Run 'torc-ctl attach' with the Torc machines",
                        d->path);
    for (enum process_kind kind = 0; ok && kind < PROCESS_KINDS; kind++) {
        const char *path =
            setting_or(a, ATTACHMENT_PASSWORD_FILE + kind, a->settings[ATTACHMENT_PASSWORD_FILE]);
        ok = path == NULL || deployment_read_passwords(path, &d->passwords[kind], &error) ||
             ctl_error(a->machine.ctl, "%s", buf_cstr(&error));
    }
    buf_deinit(&error);
    if (!ok) return false;
    d->tls.ca_file = copy_text(a->settings[ATTACHMENT_CACERT]);
    d->tls.cert_file = copy_text(a->settings[ATTACHMENT_CERT]);
    d->tls.key_file = copy_text(a->settings[ATTACHMENT_KEY]);
    d->machines[0].site = copy_text(a->settings[ATTACHMENT_SITE]);
    add_options(a, &d->options[PROCESS_PROXY]);
    return true;
}

/* --- life --- */

bool attachment_open(struct ctl *c, const char *folder, bool may_use_units) {
    struct attachment *a = c->attachment = mem_zalloc(sizeof(*a));
    struct deployment *d = &a->deployment;
    *d = (struct deployment){
        .is_attachment = true, .machines = mem_alloc(sizeof(*d->machines)), .machine_count = 1};
    d->machines[0] =
        (struct deployment_machine){.host = mem_strdup(DEFAULT_HOST), .runs[PROCESS_PROXY] = true};
    if (!locate(c, folder, may_use_units)) return false;
    a->machine.runner = a->uses_units ? &units_runner : &children_runner;
    machine_process(&a->machine, PROCESS_PROXY, 0, &a->proxy);
    return !a->is_stored || load(a);
}

void attachment_destroy(struct attachment **attachment) {
    struct attachment *a = *attachment;
    *attachment = NULL;
    if (a == NULL) return;
    for (enum attachment_setting i = 0; i < ATTACHMENT_SETTINGS; i++)
        mem_free(a->settings[i]);
    deployment_deinit(&a->deployment);
    buf_deinit(&a->sentinels);
    mem_free(a);
}
