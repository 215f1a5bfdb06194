/* The drop-in is the only state. A unit belongs to a deployment if its drop-in names that one's folder, so
 * the operator's own units, and those of another deployment, are never touched. */
#include "ctl/deployment/units.h"
#include "common/io/io_private_file.h"
#include "ctl/deployment/subprocess.h"
#include <errno.h>
#include <glob.h>
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define UNITS_FOLDER "/etc/systemd/system"
#define DROP_IN_NAME "deployment.conf"
#define FOLDER_KEY   "\nWorkingDirectory="

struct unit {
    char name[64];
    char drop_ins[128]; /* its folder of drop-ins */
};

static struct unit unit_of(const struct machine *m, const struct local_process *p) {
    struct unit u;
    const char *port = strchr(p->name, '-');
    snprintf(u.name, sizeof(u.name), "torc-%s@%s%s.service", process_kind_name(p->kind),
             deployment_command(m->deployment), port ? port : "");
    snprintf(u.drop_ins, sizeof(u.drop_ins), UNITS_FOLDER "/%s.d", u.name);
    return u;
}

static bool systemctl(struct machine *m, const char *verb, const char *option, const struct unit *u) {
    char output[SUBPROCESS_OUTPUT_MAX];
    if (subprocess_run((const char *[]){"systemctl", verb, option, u->name, NULL}, SLICE(""), output))
        return true;
    return ctl_error(m->ctl, "'systemctl %s %s' has failed: %.*s", verb, u->name, (int)strcspn(output, "\n"),
                     output);
}

/* --- whose unit it is --- */

enum ownership { UNIT_ABSENT, UNIT_OURS, UNIT_FOREIGN };

static enum ownership ownership(const struct machine *m, const char *drop_ins) {
    struct buf text = {0};
    size_t len = strlen(m->folder);
    io_private_file_read(m->ctl->link.io, drop_ins, DROP_IN_NAME, &text);
    const char *key = strstr(buf_cstr(&text), FOLDER_KEY), *folder = key ? key + strlen(FOLDER_KEY) : "";
    bool is_ours = strncmp(folder, m->folder, len) == 0 && folder[len] == '/' &&
                   folder[len + 1 + strcspn(folder + len + 1, "/\n")] == '\n';
    buf_deinit(&text);
    return is_ours ? UNIT_OURS : key ? UNIT_FOREIGN : UNIT_ABSENT;
}

static bool has_units(const struct machine *m) {
    glob_t found = {0};
    bool has = false;
    char pattern[64];
    snprintf(pattern, sizeof(pattern), UNITS_FOLDER "/torc-*@%s*.service.d",
             deployment_command(m->deployment));
    glob(pattern, 0, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc && !has; i++)
        has = ownership(m, found.gl_pathv[i]) == UNIT_OURS;
    globfree(&found);
    return has;
}

static bool is_installed(const struct machine *m) {
    if (strcmp(m->programs, "/usr/local/bin") != 0 && strcmp(m->programs, "/usr/bin") != 0) return false;
    return access("/lib/systemd/system/torc-server@.service", F_OK) == 0 ||
           access("/usr/local/lib/systemd/system/torc-server@.service", F_OK) == 0;
}

bool units_are_available(const struct machine *m) {
    return access("/run/systemd/system", F_OK) == 0 && (has_units(m) || (geteuid() == 0 && is_installed(m)));
}

/* --- what a unit cannot do --- */

static bool is_root(struct machine *m) {
    return geteuid() == 0 ||
           ctl_error(m->ctl, "systemd runs this machine's processes, so run this command as root");
}

/* `target` is the path itself, or what its links lead to. */
static bool is_visible(struct machine *m, const char *path, const char *target) {
    static const char *const hidden[] = {"/home", "/root", "/run/user", "/tmp", "/var/tmp"};
    for (size_t i = 0; i < sizeof(hidden) / sizeof(hidden[0]); i++)
        if (strncmp(target, hidden[i], strlen(hidden[i])) == 0 &&
            strcspn(target + strlen(hidden[i]), "/") == 0)
            return ctl_error(m->ctl,
                             "%s is hidden from Torc's units, like all of %s/. Move it, or run 'torc-ctl %s "
                             "--foreground'",
                             path, hidden[i], deployment_command(m->deployment));
    return true;
}

/* The kernel decides, for a child that has become the user. */
static bool is_denied(const struct passwd *user, const char *path, int mode) {
    gid_t groups[256];
    int count = sizeof(groups) / sizeof(*groups), status = 0;
    if (getgrouplist(SERVICE_USER, user->pw_gid, groups, &count) < 0) return false;
    pid_t child = fork();
    if (child == 0)
        _exit(setgroups((size_t)count, groups) == 0 && setgid(user->pw_gid) == 0 &&
              setuid(user->pw_uid) == 0 && access(path, mode) != 0);
    return child > 0 && waitpid(child, &status, 0) == child && status != 0;
}

/* Checks each existing folder on the way to `path`, which may be NULL, and then the path itself. */
static bool is_usable(struct machine *m, const struct passwd *user, const char *path, bool is_file) {
    char part[PATH_MAX], target[PATH_MAX];
    for (size_t len = 0; path && path[len];) {
        len += 1 + strcspn(path + len + 1, "/");
        snprintf(part, sizeof(part), "%.*s", (int)len, path);
        bool reads = is_file && path[len] == '\0';
        if (!is_visible(m, path, part)) return false;
        if (realpath(part, target) == NULL) continue;
        if (!is_visible(m, path, target)) return false;
        if (!is_denied(user, part, reads ? R_OK : X_OK)) continue;
        if (strcmp(part, target) != 0) return is_usable(m, user, target, reads);
        return ctl_error(m->ctl, "the units run as the user " SERVICE_USER ", who may not %s %s. Run '%s %s'",
                         reads ? "read" : "enter", part, reads ? "chown " SERVICE_USER : "chmod a+x", part);
    }
    return true;
}

static bool can_be_named(struct machine *m, const char *folder) {
    return folder == NULL || strpbrk(folder, "\"'\\%$\n\r") == NULL ||
           ctl_error(m->ctl, "a unit cannot name the folder %s; choose one without \" ' \\ %% and $", folder);
}

/* A missing folder is created for the user. */
static bool is_writable(struct machine *m, const struct passwd *user, const char *folder) {
    return folder == NULL || access(folder, F_OK) != 0 || !is_denied(user, folder, W_OK) ||
           ctl_error(m->ctl,
                     "the units run as the user " SERVICE_USER
                     ", who may not write to %s. Run 'chown " SERVICE_USER
                     ": %s', or name a new folder in it",
                     folder, folder);
}

static bool prepare(struct machine *m) {
    const struct deployment *d = m->deployment;
    const struct passwd *user = getpwnam(SERVICE_USER);
    if (!is_root(m) || !can_be_named(m, m->folder) || !can_be_named(m, m->disk_dir)) return false;
    if (user == NULL)
        return ctl_error(m->ctl, "there is no user " SERVICE_USER "; run %s/../share/torc/setup",
                         m->programs);
    m->owner = user->pw_uid;
    m->group = user->pw_gid;
    return is_usable(m, user, m->folder, false) && is_usable(m, user, m->disk_dir, false) &&
           is_writable(m, user, m->disk_dir) && is_usable(m, user, d->tls.cert_file, true) &&
           is_usable(m, user, d->tls.key_file, true) && is_usable(m, user, d->tls.ca_file, true);
}

/* --- the runner --- */

/* A unit counts while its start is queued, but not in the pause after a failure. */
static bool is_running(struct machine *m, const struct local_process *p) {
    struct unit u = unit_of(m, p);
    char state[SUBPROCESS_OUTPUT_MAX];
    const char *argv[] = {"systemctl", "show", "--all", "--property=MainPID,Job", u.name, NULL};
    if (ownership(m, u.drop_ins) != UNIT_OURS || !subprocess_run(argv, SLICE(""), state)) return false;
    return strstr(state, "MainPID=0\n") == NULL || strstr(state, "Job=\n") == NULL;
}

/* The process may write only its own folder and disk-dir, and not /etc/torc, from where root takes the
 * deployment file. */
static void print_drop_in(const struct machine *m, const struct local_process *p, struct buf *out) {
    const struct deployment *d = m->deployment;
    buf_printf(out,
               "# 'torc-ctl %s' replaces this file, and 'torc-ctl %s' deletes it. Use 'systemctl "
               "edit' for changes.\n[Service]",
               deployment_command(d), d->is_attachment ? "detach" : "down");
    buf_printf(out, FOLDER_KEY "%s\nEnvironment=\"CONFIG=%s\"\n", p->folder, p->conf);
    buf_printf(out, "StateDirectory=\nReadWritePaths=\nReadWritePaths=\"%s\"\nRestart=always\n", p->folder);
    /* An application's container may have mounted the socket's folder, so that must outlive a restart. */
    if (d->is_attachment)
        buf_append_str(out, "RuntimeDirectory=\nRuntimeDirectory=" UNITS_SOCKETS_NAME
                            "\nRuntimeDirectoryPreserve=yes\n");
    if (p->kind == PROCESS_SERVER && m->disk_dir)
        buf_printf(out, "ReadWritePaths=\"%s\"\n[Unit]\nRequiresMountsFor=\"%s\"\n", m->disk_dir,
                   m->disk_dir);
}

/* It holds no secret, and `systemctl cat` shows it to all users. */
static bool write_drop_in(struct machine *m, const struct unit *u, struct slice text) {
    char path[sizeof(u->drop_ins) + sizeof(DROP_IN_NAME) + 1];
    snprintf(path, sizeof(path), "%s/" DROP_IN_NAME, u->drop_ins);
    if (mkdir(u->drop_ins, 0755) == 0) chmod(u->drop_ins, 0755); /* a failure shows below */
    int error = io_private_file_replace(m->ctl->link.io, u->drop_ins, DROP_IN_NAME, text);
    if (error == 0 && chmod(path, 0644) != 0) error = errno;
    return error == 0 || ctl_error(m->ctl, "cannot write %s: %s", path, strerror(error));
}

/* `systemctl enable` also makes systemd read the drop-in. */
static bool install(struct machine *m, const struct local_process *p, const struct unit *u) {
    struct buf text = {0}, old = {0};
    struct stat link;
    char path[sizeof(u->name) + 64];
    snprintf(path, sizeof(path), UNITS_FOLDER "/multi-user.target.wants/%s", u->name);
    print_drop_in(m, p, &text);
    io_private_file_read(m->ctl->link.io, u->drop_ins, DROP_IN_NAME, &old);
    bool ok = (slice_eq(buf_slice(&text), buf_slice(&old)) && lstat(path, &link) == 0) ||
              (write_drop_in(m, u, buf_slice(&text)) && systemctl(m, "enable", "--quiet", u));
    buf_deinit(&text);
    buf_deinit(&old);
    return ok;
}

static bool start(struct machine *m, const struct local_process *p) {
    struct unit u = unit_of(m, p);
    struct stat folder;
    if (ownership(m, u.drop_ins) == UNIT_FOREIGN)
        return ctl_error(m->ctl,
                         "%s runs a deployment in another folder, which 'systemctl cat' shows. Run 'torc-ctl "
                         "-f FILE down' with that one's file first",
                         u.name);
    if (stat(p->folder, &folder) == 0 && folder.st_uid != m->owner)
        return ctl_error(m->ctl, "%s belongs to another user. Run 'chown -R " SERVICE_USER ": %s'", p->folder,
                         m->folder);
    return install(m, p, &u) && systemctl(m, "start", "--no-block", &u);
}

static bool stop(struct machine *m, const struct local_process *p) {
    struct unit u = unit_of(m, p);
    char text[SUBPROCESS_OUTPUT_MAX];
    if (ownership(m, u.drop_ins) != UNIT_OURS) return true;
    if (!is_root(m) || !systemctl(m, "disable", "--now", &u)) return false;
    subprocess_run((const char *[]){"systemctl", "reset-failed", u.name, NULL}, SLICE(""), text);
    snprintf(text, sizeof(text), "%s/" DROP_IN_NAME, u.drop_ins);
    if (unlink(text) != 0) return ctl_error(m->ctl, "cannot delete %s: %s", text, strerror(errno));
    rmdir(u.drop_ins); /* unless it has the operator's own */
    return true;
}

static void describe_log(struct machine *m, const struct local_process *p, struct buf *out) {
    struct unit u = unit_of(m, p);
    buf_printf(out, "'journalctl -u %s'", u.name);
}

const struct runner units_runner = {
    .prepare = prepare, .is_running = is_running, .start = start, .stop = stop, .describe_log = describe_log};
