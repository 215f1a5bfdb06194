/* A folder belongs to a process of the deployment if it has a process's name and a configuration file.
 * Others, such as those of the package's own units, are never touched. */
#include "ctl/deployment/machine.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/conf/conf_words.h"
#include "common/io/io_private_file.h"
#include "common/io/io_stream.h"
#include "common/service/limits.h"
#include "common/service/shutdown_halt.h"
#include "ctl/deployment/access.h"
#include "ctl/deployment/ownership.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define REACH_MS   1000
#define LOADING_MS 1000 /* a server that has loaded for so long has started */
#define ABSENT_MS  5000 /* in all, for which a process that was started does not run */
#define SILENT_MS  60000

/* --- which machine --- */

bool machine_is_own_host(const char *host) {
    struct io_addr address;
    if (!io_addr_parse(&address, host, 1) && io_addr_resolve(&address, host, 1) != 0) return false;
    struct ifaddrs *own = io_own_addrs();
    bool is_own = io_addr_is_own(&address, own);
    io_own_addrs_free(own);
    return is_own;
}

bool machine_has(const struct machine *m, const struct layout_process *p) {
    if (m->index >= 0 || p->machine >= 0) return p->machine == m->index;
    return m->ctl->machine ? strcasecmp(m->ctl->machine, p->host) == 0 : machine_is_own_host(p->host);
}

/* --- folders --- */

void machine_process(const struct machine *m, enum process_kind kind, uint16_t port,
                     struct local_process *out) {
    *out = (struct local_process){.kind = kind, .port = port};
    render_name(kind, port, out->name);
    snprintf(out->folder, sizeof(out->folder), "%s/%s", m->folder, out->name);
    snprintf(out->conf, sizeof(out->conf), "%s/%s/" MACHINE_CONF_NAME, m->folder, out->name);
    snprintf(out->program, sizeof(out->program), "%s/torc-%s", m->programs, process_kind_name(kind));
}

bool machine_process_named(const struct machine *m, const char *name, struct local_process *out) {
    const char *dash = strchr(name, '-');
    uint64_t port = m->deployment->ports[PROCESS_PROXY];
    if (dash && (!num_parse_uint64(dash + 1, strlen(dash + 1), &port) || port > UINT16_MAX)) return false;
    for (int kind = 0; kind < PROCESS_KINDS; kind++) {
        machine_process(m, kind, (uint16_t)port, out);
        if (strcmp(out->name, name) == 0) return true;
    }
    return false;
}

static void add_process(struct processes *list, const struct layout_process *p) {
    list->all = mem_realloc(list->all, (list->count + 1) * sizeof(*list->all));
    list->all[list->count++] = *p;
}

const struct layout_process *machine_find(const struct machine *m, const struct layout *l,
                                          enum process_kind kind, uint16_t port) {
    LAYOUT_FOR(p, l) {
        if (p->kind == kind && p->port == port && machine_has(m, p)) return p;
    }
    return NULL;
}

static int compare_processes(const void *a, const void *b) {
    const struct layout_process *p = a, *q = b;
    return p->kind != q->kind ? (int)p->kind - (int)q->kind : p->port - q->port;
}

struct processes machine_list_folders(const struct machine *m) {
    struct processes list = {0};
    struct local_process local;
    DIR *folder = opendir(m->folder);
    for (const struct dirent *entry; folder && (entry = readdir(folder));) {
        if (!machine_process_named(m, entry->d_name, &local) || access(local.conf, F_OK) != 0) continue;
        struct layout_process p = {.kind = local.kind, .port = local.port, .machine = m->index};
        if (m->index >= 0) {
            snprintf(p.host, sizeof(p.host), "%s", m->deployment->machines[m->index].host);
            if (deployment_is_by_hand(&m->deployment->machines[m->index], p.port)) continue;
        }
        add_process(&list, &p);
    }
    if (folder) closedir(folder);
    if (list.count) qsort(list.all, list.count, sizeof(*list.all), compare_processes);
    return list;
}

bool machine_has_folders(const struct machine *m) {
    struct processes list = machine_list_folders(m);
    mem_free(list.all);
    return list.count > 0;
}

bool machine_is_known(struct machine *m) {
    return m->index >= 0 || machine_has_folders(m) ||
           ctl_error(m->ctl, "%s lists no address of this machine; add it there, or name it with --machine",
                     m->deployment->path);
}

static bool give_to_owner(const struct machine *m, const char *path) {
    return m->owner == (uid_t)-1 || lchown(path, m->owner, m->group) == 0;
}

bool machine_make_folder(struct machine *m, const char *path) {
    char parent[PATH_MAX];
    for (const char *slash = path; (slash = strchr(slash + 1, '/'));) {
        snprintf(parent, sizeof(parent), "%.*s", (int)(slash - path), path);
        /* Whatever the umask, the owner must be able to pass through. A failure shows below. */
        mode_t mask = umask(0022);
        mkdir(parent, 0755);
        umask(mask);
    }
    return (mkdir(path, 0750) == 0 ? give_to_owner(m, path) : errno == EEXIST) ||
           ctl_error(m->ctl, "cannot create the folder %s: %s", path, strerror(errno));
}

/* The owner can replace a folder by a link. Root follows one only to a folder of the owner's. */
static int open_folder(struct machine *m, const char *folder) {
    struct stat target;
    int fd = open(folder, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd >= 0) return fd;
    fd = open(folder, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) ctl_error(m->ctl, "cannot open %s: %s", folder, strerror(errno));
    if (fd < 0 || m->owner == (uid_t)-1 || strcmp(folder, m->folder) == 0 ||
        (fstat(fd, &target) == 0 && target.st_uid == m->owner))
        return fd;
    close(fd);
    ctl_error(m->ctl, "%s is a link to a folder that does not belong to the processes' user", folder);
    return -1;
}

bool machine_write(struct machine *m, const char *folder, const char *name, struct slice content) {
    struct buf path = {0}, old = {0};
    struct io *io = m->ctl->link.io;
    char opened[32];
    int fd = open_folder(m, folder);
    if (fd < 0) return false;
    snprintf(opened, sizeof(opened), "/proc/self/fd/%d", fd);
    buf_printf(&path, "%s/%s", opened, name);
    bool is_same = io_private_file_read(io, opened, name, &old) == 0 && slice_eq(buf_slice(&old), content);
    int error = is_same ? 0 : io_private_file_replace(io, opened, name, content);
    if (error == 0 && !give_to_owner(m, buf_cstr(&path))) error = errno;
    bool ok = error == 0 || ctl_error(m->ctl, "cannot write %s/%s: %s", folder, name, strerror(error));
    close(fd);
    buf_deinit(&path);
    buf_deinit(&old);
    return ok;
}

bool machine_prepare(struct machine *m) {
    return (m->runner->prepare == NULL || m->runner->prepare(m)) && machine_make_folder(m, m->folder);
}

bool machine_remember(struct machine *m, struct slice record_text) {
    return machine_prepare(m) && machine_write(m, m->folder, ACCESS_RECORD_NAME, record_text);
}

/* --- starting --- */

/* A process that is about to start. */
struct start {
    struct local_process local;
    const struct layout_process *process;
    struct deployment_options options; /* empty on a machine that the file lacks, which keeps its files */
    bool was_running;
};

static const char *option_of(const struct start *s, const char *name, const char *fallback) {
    for (unsigned i = s->options.count; i-- > 0;)
        if (strcmp(s->options.all[i].name, name) == 0) return s->options.all[i].value;
    return fallback;
}

static bool is_port_free(struct machine *m, const struct start *s, const char *hosts, unsigned port) {
    struct conf_line words;
    bool is_free = true;
    if (port == 0 || !conf_line_split(slice_of(hosts), &words)) return true;
    for (int i = 0; is_free && i < words.count; i++) {
        bool is_optional = words.word[i].ptr[0] == '-';
        const char *host = words.word[i].ptr + is_optional;
        struct io_addr address;
        if (!io_addr_parse(&address, host, (uint16_t)port) && io_addr_resolve(&address, host, (uint16_t)port))
            continue; /* the process will say so */
        int error = io_listen_check(&address);
        if (error == EADDRINUSE && !m->runner->is_running(m, &s->local))
            is_free =
                ctl_error(m->ctl,
                          "%s needs the port %u, which another program has. Stop that program, or change "
                          "'ports' in %s",
                          s->local.name, port, m->deployment->path);
        if (error == EADDRNOTAVAIL && !is_optional)
            is_free = ctl_error(m->ctl, "%s cannot listen on %s, which is no address of this machine",
                                s->local.name, host);
    }
    conf_line_deinit(&words);
    return is_free;
}

static bool has_files(const char *path) {
    unsigned entries = 0;
    DIR *folder = opendir(path);
    for (const struct dirent *entry; folder && (entry = readdir(folder));)
        entries += entry->d_name[0] != '.' && strcmp(entry->d_name, "lost+found") != 0 &&
                   strcmp(entry->d_name, MACHINE_CONF_NAME ".tmp") != 0;
    if (folder) closedir(folder);
    return entries > 0;
}

static bool can_start(struct machine *m, const struct start *s) {
    const struct deployment *d = m->deployment;
    if (access(s->local.program, X_OK) != 0)
        return ctl_error(m->ctl, "cannot run %s: %s", s->local.program, strerror(errno));
    if (s->options.count == 0) return true;
    if (s->process->state == LAYOUT_JOINS && access(s->local.conf, F_OK) != 0 && has_files(s->local.folder))
        return ctl_error(m->ctl,
                         "%s has files that 'torc-ctl up' did not make, or a former member's. Move them "
                         "away, or change 'folder' in %s",
                         s->local.folder, d->path);
    return is_port_free(m, s, option_of(s, "bind", ""), s->local.port) &&
           is_port_free(m, s, option_of(s, "metrics-bind", ""),
                        d->metrics_offset ? s->local.port + d->metrics_offset : 0) &&
           is_port_free(m, s, option_of(s, "view-bind", "127.0.0.1"), layout_view_port(d, s->process));
}

static bool forget_halt(struct machine *m, const struct local_process *p) {
    char marker[PATH_MAX + sizeof(HALT_SUFFIX)];
    snprintf(marker, sizeof(marker), "%s" HALT_SUFFIX, p->conf);
    return access(marker, F_OK) != 0 || unlink(marker) == 0 ||
           ctl_error(m->ctl, "cannot delete %s: %s", marker, strerror(errno));
}

/* A server does not start without its disk-dir. */
static bool make_disk_dir(struct machine *m, const struct start *s) {
    return s->local.kind != PROCESS_SERVER || m->disk_dir == NULL || machine_make_folder(m, m->disk_dir);
}

static bool configure(struct machine *m, const struct start *s) {
    struct buf text = {0};
    if (s->options.count == 0) return true;
    render_text(&s->options, &text);
    bool ok = machine_make_folder(m, s->local.folder) &&
              machine_write(m, s->local.folder, MACHINE_CONF_NAME, buf_slice(&text));
    buf_deinit(&text);
    return ok;
}

struct address machine_address(const struct machine *m, const struct layout_process *p) {
    struct layout_process local = *p;
    const char *bind = deployment_option(m->deployment, p->kind, "bind");
    if (bind && !strpbrk(bind, "*") && !strstr(bind, "0.0.0.0") && !strstr(bind, p->host)) {
        bind += bind[0] == '-';
        snprintf(local.host, sizeof(local.host), "%.*s", (int)strcspn(bind, " "), bind);
    }
    return ADDRESS_OF(&local);
}

static bool is_loading(struct ctl_link *link) {
    char flag[8];
    const struct buf *info = ctl_command(link, "INFO", "persistence", NULL);
    return info == NULL || strcmp(ctl_info_field(buf_slice(info), "loading", flag, sizeof(flag)), "1") == 0;
}

/* A server may answer for a moment before it finds its files damaged. */
static bool await_answer(struct machine *m, const struct start *s, struct ctl_link *link) {
    int64_t absent_ms = 0, loading_ms = 0;
    if (s->options.count == 0) return true;
    struct address address = machine_address(m, s->process);
    /* A proxy can let a login wait for the deployment. */
    link->login = s->local.kind == PROCESS_PROXY ? (struct resp_credentials){0} : m->ctl->link.login;
    CTL_WAIT(w, link, SILENT_MS) {
        if (!m->runner->is_running(m, &s->local)) {
            absent_ms += w.waited_ms - w.previous_waited_ms;
        } else if (ctl_link_reach(link, address.text, REACH_MS)) {
            if (s->local.kind != PROCESS_SERVER || loading_ms >= LOADING_MS || !is_loading(link)) return true;
            loading_ms += w.waited_ms - w.previous_waited_ms;
        } else if (link->login_rejected) {
            return true;
        }
        if (absent_ms >= ABSENT_MS) break;
    }
    struct buf log = {0};
    m->runner->describe_log(m, &s->local, &log);
    ownership_explain(m->folder, &log);
    if (absent_ms >= ABSENT_MS)
        ctl_error(m->ctl, "%s ends as soon as it starts; see %s", s->local.name, buf_cstr(&log));
    else
        ctl_error(m->ctl, "%s does not answer at %s (%s); see %s", s->local.name, address.text, link->why,
                  buf_cstr(&log));
    buf_deinit(&log);
    return false;
}

static bool start_all(struct machine *m, const struct layout *l, struct processes *list) {
    struct start *starts = mem_zalloc((list->count + 1) * sizeof(*starts)), *end = starts + list->count;
    uint64_t memory_bytes = limits_memory_bytes(m->ctl->link.io);
    struct ctl_link link;
    bool ok = true;
    for (struct start *s = starts; ok && s < end; s++) {
        s->process = &list->all[s - starts];
        machine_process(m, s->process->kind, s->process->port, &s->local);
        if (m->index >= 0) render_options(m->deployment, l, s->process, memory_bytes, &s->options);
        s->was_running = m->runner->is_running(m, &s->local);
        ok = s->was_running || can_start(m, s);
    }
    ok = ok && (list->count == 0 || machine_prepare(m));
    for (struct start *s = starts; ok && s < end; s++)
        ok = make_disk_dir(m, s) && machine_try_options(m, l, s->process, &s->options);
    for (struct start *s = starts; ok && s < end; s++)
        ok = configure(m, s) && forget_halt(m, &s->local);
    for (struct start *s = starts; ok && s < end; s++)
        ok = m->runner->start(m, &s->local);
    ctl_link_init_like(&link, &m->ctl->link);
    for (struct start *s = starts; s < end; s++) {
        ok = ok && (s->was_running || await_answer(m, s, &link));
        if (ok && !s->was_running) ctl_say(m->ctl, "Started %s.\n", s->local.name);
        deployment_options_deinit(&s->options);
    }
    ctl_link_deinit(&link);
    mem_free(starts);
    mem_free(list->all);
    return ok;
}

bool machine_start(struct machine *m, const struct layout *l) {
    struct processes list = {0};
    struct local_process local;
    LAYOUT_FOR(p, l) {
        if (p->is_by_hand || p->is_held || !machine_has(m, p)) continue;
        machine_process(m, p->kind, p->port, &local);
        if (m->index >= 0 || access(local.conf, F_OK) == 0) add_process(&list, p);
    }
    return start_all(m, l, &list);
}

bool machine_resume(struct machine *m, const struct layout *l) {
    struct processes list = machine_list_folders(m);
    unsigned count = 0;
    for (const struct layout_process *p = list.all; p < list.all + list.count; p++) {
        const struct layout_process *known = machine_find(m, l, p->kind, p->port);
        /* The sentinels could take it for the member that has had its address. */
        bool waits = known ? known->is_held
                           : m->index >= 0 && (l->is_provisional || layout_has_address(l, p->host, p->port));
        if (!waits || p->kind != PROCESS_SERVER) list.all[count++] = known ? *known : *p;
    }
    list.count = count;
    return start_all(m, l, &list);
}

/* --- stopping --- */

bool machine_stop_process(struct machine *m, const struct local_process *p) {
    bool was_running = m->runner->is_running(m, p);
    if (!m->runner->stop(m, p)) return false;
    if (was_running) ctl_say(m->ctl, "Stopped %s.\n", p->name);
    return true;
}

/* A primary that ends hands its role over, which needs the sentinels. That is of no use if there is no other
 * machine. */
enum process_kind machine_stop_order(const struct machine *m, int step) {
    static const enum process_kind alone[] = {PROCESS_PROXY, PROCESS_SENTINEL, PROCESS_SERVER};
    static const enum process_kind among_others[] = {PROCESS_PROXY, PROCESS_SERVER, PROCESS_SENTINEL};
    return m->index >= 0 && m->deployment->machine_count == 1 ? alone[step] : among_others[step];
}

bool machine_stop_kind(struct machine *m, enum process_kind kind) {
    struct processes list = machine_list_folders(m);
    struct local_process local;
    bool ok = true;
    for (unsigned i = 0; i < list.count; i++) {
        machine_process(m, list.all[i].kind, list.all[i].port, &local);
        if (local.kind == kind) ok &= machine_stop_process(m, &local) && forget_halt(m, &local);
    }
    mem_free(list.all);
    return ok;
}

bool machine_stop(struct machine *m) {
    bool ok = m->runner->stop_all == NULL || m->runner->stop_all(m);
    for (int step = 0; step < PROCESS_KINDS; step++)
        ok &= machine_stop_kind(m, machine_stop_order(m, step));
    return ok;
}
