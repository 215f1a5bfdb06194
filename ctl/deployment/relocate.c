/* A process's configuration file has the address with which it runs. The note `first-ports` in the machine's
 * folder has the `ports` from which the folders were numbered: they need not begin there, since processes
 * come and go. Each configuration has a copy as a mark, for other machines, and in case its folder misses a
 * change. The note stays as it is while a member has no folder, so that this member moves later. */
#include "ctl/deployment/relocate.h"
#include "common/base/mem.h"
#include "common/io/io_stream.h"
#include "common/service/limits.h"
#include "ctl/core/identity.h"
#include "ctl/deployment/includes.h"
#include "ctl/deployment/label.h"
#include "ctl/deployment/locate.h"
#include "ctl/deployment/stored_passwords.h"
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define START_MS 2000 /* within which a process listens */
#define REACH_MS 1000
/* Without the note, a lowest port up to this far above the first one counts as numbered from it. */
#define GAP_MAX 64

struct change {
    struct process_folder *folder;
    struct address from, to;
};

struct relocation {
    struct machine *m;
    const struct layout *layout;
    enum file_age age; /* of the file */
    struct process_folders folders;
    struct change *changes; /* owned; in the folders' order */
    unsigned count;
};

/* --- what changes --- */

/* Release 0.3.0 has left no note, and has applied a file with new `ports` without moving a process. */
static bool looks_outdated(unsigned lowest, unsigned first, enum file_age age) {
    return lowest && age != AGE_LATEST && (lowest < first || lowest > first + GAP_MAX);
}

static bool is_member_on(const struct layout_process *p, int machine, enum process_kind kind) {
    return machine >= 0 && p->machine == machine && p->kind == kind && p->id[0] && !p->is_by_hand;
}

static unsigned lowest_port(const struct layout *l, int machine, enum process_kind kind) {
    unsigned lowest = 0;
    LAYOUT_FOR(p, l) {
        if (is_member_on(p, machine, kind) && (lowest == 0 || p->port < lowest)) lowest = p->port;
    }
    return lowest;
}

bool relocate_is_due_at(const struct deployment *d, const struct layout *l, const struct applied_files *h,
                        const struct layout_process *p, struct slice label) {
    struct buf value = {0};
    unsigned long marked = strtoul(label_read_mark(label, LABEL_FIRST_PORT, &value), NULL, 10);
    buf_deinit(&value);
    if (marked) return marked != d->ports[p->kind];
    return looks_outdated(lowest_port(l, p->machine, p->kind), d->ports[p->kind], applied_files_age_of(h, d));
}

/* The file's first port, unless some process of this kind was numbered from another one. */
static unsigned numbered_from(const struct relocation *r, enum process_kind kind) {
    struct buf value = {0};
    unsigned first = r->m->deployment->ports[kind], known = machine_noted_port(r->m, kind), lowest = 0;
    PROCESS_FOLDERS_FOR(f, &r->folders) {
        if (f->local.kind != kind) continue;
        unsigned marked = (unsigned)strtoul(render_read_value(&f->conf, LABEL_FIRST_PORT, &value), NULL, 10);
        if (marked && (known == 0 || known == first)) known = marked;
        if (lowest == 0) lowest = f->local.port;
    }
    buf_deinit(&value);
    if (known) return known;
    if (lowest == 0) lowest = lowest_port(r->layout, r->m->index, kind);
    return looks_outdated(lowest, first, r->age) ? lowest : first;
}

/* Whether a member with one of `count` ports from `from` on has no folder. */
static bool lacks_folder(const struct relocation *r, enum process_kind kind, unsigned from, unsigned count) {
    LAYOUT_FOR(p, r->layout) {
        bool lacks = is_member_on(p, r->m->index, kind) && p->port >= from && p->port - from < count;
        PROCESS_FOLDERS_FOR(f, &r->folders) {
            lacks &= f->local.port != p->port;
        }
        if (lacks) return true;
    }
    return false;
}

/* No folder takes the name under which a missing one may come back. */
static bool is_renumbered(const struct relocation *r, enum process_kind kind) {
    unsigned first = r->m->deployment->ports[kind];
    return numbered_from(r, kind) != first && !lacks_folder(r, kind, first, r->folders.count);
}

/* What the file's options set, or what the configuration lacks, counts as unchanged. */
static struct address configured_address(const struct machine *m, const struct process_folder *f) {
    static const char *const names[] = {"replica-announce-ip", "sentinel announce-ip", "bind"};
    enum process_kind kind = f->local.kind;
    struct buf word = {0}, digits = {0};
    const char *wanted = m->deployment->machines[m->index].host,
               *host = render_read_value(&f->conf, names[kind], &word);
    unsigned long port = 0;
    if (host[0] == '\0' || deployment_option(m->deployment, kind, names[kind]) ||
        (kind == PROCESS_PROXY && !deployment_is_loopback(host)))
        host = wanted;
    if (kind == PROCESS_PROXY) port = strtoul(render_read_value(&f->conf, "tls-port", &digits), NULL, 10);
    if (kind == PROCESS_PROXY && port == 0)
        port = strtoul(render_read_value(&f->conf, "port", &digits), NULL, 10);
    struct address address = address_make(host, port ? (unsigned)port : f->local.port);
    buf_deinit(&word);
    buf_deinit(&digits);
    return address;
}

static bool resolve(struct io_addr *out, const struct address *address) {
    return io_addr_parse(out, address->host, address->port) ||
           io_addr_resolve(out, address->host, address->port) == 0;
}

/* A process resolves the name in `bind` only at its start. One that is only starting gets time to listen. */
static bool has_outdated_ip(const struct relocation *r, const struct change *c) {
    struct machine *m = r->m;
    struct buf bind = {0};
    struct io_addr to;
    struct ctl_link link;
    bool is_outdated = !io_addr_parse(&to, c->to.host, 1) &&
                       strcasecmp(render_read_value(&c->folder->conf, "bind", &bind), c->to.host) == 0;
    buf_deinit(&bind);
    if (!is_outdated) return false;
    ctl_link_init_like(&link, &m->ctl->link);
    link.timeout_ms = REACH_MS;
    CTL_WAIT(w, &link, r->count ? 0 : START_MS) {
        is_outdated = m->runner->is_running(m, &c->folder->local) && !ctl_link_open(&link, c->to.text) &&
                      !link.timed_out;
        if (!is_outdated) break;
    }
    ctl_link_deinit(&link);
    return is_outdated && resolve(&to, &c->to) && io_listen_check(&to) == 0;
}

/* A proxy listens on all addresses, but its connections from one that is gone stay silent for minutes. */
static bool has_dead_connections(const struct relocation *r, const struct local_process *p) {
    struct io_addr former;
    if (p->kind != PROCESS_PROXY || r->count == 0 || !r->m->runner->is_running(r->m, p)) return false;
    const struct change *other = r->changes;
    return strcasecmp(other->from.text, other->to.text) == 0 ||
           (io_addr_resolve(&former, other->from.host, 0) == 0 && io_listen_check(&former) == EADDRNOTAVAIL);
}

/* New ports keep the folders' order, so the result is the same after an interruption. */
static void relocation_init(struct relocation *r, struct machine *m, const struct layout *l,
                            const struct applied_files *h) {
    unsigned next = 0; /* 0: this kind keeps its ports */
    *r = (struct relocation){.m = m,
                             .layout = l,
                             .age = applied_files_age_of(h, m->deployment),
                             .folders = process_folders_read(m)};
    r->changes = mem_alloc((r->folders.count + 1) * sizeof(*r->changes));
    PROCESS_FOLDERS_FOR(f, &r->folders) {
        const struct deployment_machine *machine = &m->deployment->machines[m->index];
        if (f == r->folders.all || f[-1].local.kind != f->local.kind)
            next = is_renumbered(r, f->local.kind) ? m->deployment->ports[f->local.kind] : 0;
        while (next && deployment_is_by_hand(machine, next))
            next++;
        unsigned port = next ? next++ : f->local.port;
        struct change c = {f, configured_address(m, f),
                           address_make(machine->host, port > UINT16_MAX ? 0 : port)};
        if (strcasecmp(c.from.text, c.to.text) != 0 || has_outdated_ip(r, &c) ||
            has_dead_connections(r, &f->local))
            r->changes[r->count++] = c;
    }
}

static void relocation_deinit(struct relocation *r) {
    process_folders_deinit(&r->folders);
    mem_free(r->changes);
}

const char *relocate_due_host(struct machine *m, const struct layout *l, const struct applied_files *h) {
    struct relocation r;
    relocation_init(&r, m, l, h);
    const char *host = r.count ? m->deployment->machines[m->index].host : NULL;
    relocation_deinit(&r);
    LAYOUT_FOR(p, l) {
        if (host == NULL && p->move) host = m->deployment->machines[p->machine].host;
    }
    return host;
}

/* --- checks --- */

/* Whether a process that is about to stop may be the one that listens at the new address. */
static bool is_vacated(const struct relocation *r, const struct change *c, const struct io_addr *to) {
    struct buf bind = {0};
    bool vacates = false;
    for (const struct change *other = r->changes; !vacates && other < r->changes + r->count; other++) {
        char old[IO_ADDR_TEXT_MAX], new[IO_ADDR_TEXT_MAX];
        struct io_addr from;
        if (other->from.port != c->to.port || !r->m->runner->is_running(r->m, &other->folder->local))
            continue;
        vacates = strcmp(render_read_value(&other->folder->conf, "bind", &bind), other->from.host) != 0 ||
                  !resolve(&from, &other->from) ||
                  strcmp(io_addr_host(&from, old), io_addr_host(to, new)) == 0;
    }
    buf_deinit(&bind);
    return vacates;
}

static bool has_own_port(const struct relocation *r, const struct change *c) {
    struct local_process target;
    machine_process(r->m, c->folder->local.kind, c->to.port, &target);
    PROCESS_FOLDERS_FOR(f, &r->folders) {
        uint16_t port = f->local.port;
        for (unsigned i = 0; i < r->count; i++)
            if (r->changes[i].folder == f) port = r->changes[i].to.port;
        if (c->to.port == 0 || (f != c->folder && port == c->to.port))
            return ctl_error(r->m->ctl, "'ports' in %s leaves no port for %s", r->m->deployment->path,
                             c->folder->local.name);
    }
    return access(target.folder, F_OK) != 0 || access(target.conf, F_OK) == 0 ||
           ctl_error(r->m->ctl, "%s was not made by 'torc-ctl up'. Move it away", target.folder);
}

/* A second file with other ports is probably meant for a second deployment. */
static bool is_from_this_file(struct machine *m, const struct process_folder *f) {
    struct buf value = {0};
    struct stat former, own;
    const char *path = render_read_value(&f->conf, LABEL_FILE_PATH, &value);
    bool ok = stat(path, &former) != 0 || stat(m->deployment->path, &own) != 0 ||
              (former.st_dev == own.st_dev && former.st_ino == own.st_ino) ||
              ctl_error(m->ctl,
                        "%s has the data of %s, which names other ports. For a second deployment, set "
                        "another 'folder'. To move that one, edit its own file",
                        m->folder, path);
    buf_deinit(&value);
    return ok;
}

static bool can_change(const struct relocation *r, const struct change *c) {
    struct machine *m = r->m;
    const struct local_process *p = &c->folder->local;
    struct io_addr to;
    if (r->age == AGE_OLDER_FILE && c->from.port != c->to.port && m->runner->is_running(m, p))
        return ctl_error(m->ctl,
                         "%s would move %s back to the port %u, but a later version of that file has been "
                         "applied. Copy the later version here. To go back on purpose, run 'torc-ctl down', "
                         "and repeat this command",
                         m->deployment->path, p->name, c->to.port);
    if (c->from.port != c->to.port && !is_from_this_file(m, c->folder)) return false;
    if (!has_own_port(r, c) || (!m->has_silent_former_host && !locate_is_unique(m, c->folder, c->from.text)))
        return false;
    if (!resolve(&to, &c->to))
        return ctl_error(m->ctl, "%s cannot move to %s, since that name does not resolve", p->name,
                         c->to.host);
    int error = io_listen_check(&to);
    if (error == EADDRNOTAVAIL && deployment_option(m->deployment, p->kind, "bind") == NULL)
        return ctl_error(m->ctl, "%s cannot move to %s, which is no address of this machine", p->name,
                         c->to.host);
    return error != EADDRINUSE || is_vacated(r, c, &to) ||
           ctl_error(
               m->ctl,
               "%s cannot move to %s, which another program has. Stop that program, or change 'ports' in %s",
               p->name, c->to.text, m->deployment->path);
}

/* The former address may be gone, and then only the file can tell. */
static bool saves_its_data(struct machine *m, const struct change *c) {
    bool saves = includes_have_persistence(m->deployment, c->folder->local.folder);
    struct buf value = {0};
    struct ctl_link link;
    ctl_server_link_init(m->ctl, &link);
    if (!m->has_silent_former_host && ctl_link_reach(&link, c->from.text, REACH_MS) &&
        ctl_is_ok(&link, ctl_command(&link, "CONFIG", "GET", "save", "appendonly", NULL)))
        saves = ctl_field(buf_slice(&link.reply), "save", &value)[0] ||
                strcmp(ctl_field(buf_slice(&link.reply), "appendonly", &value), "yes") == 0;
    ctl_link_deinit(&link);
    buf_deinit(&value);
    return saves;
}

/* Replicas are no proof, since they may have to move too. The same edit may also have changed options. */
static bool survives_restart(struct machine *m, const struct layout *l, const struct change *c) {
    struct layout_process p = {.kind = c->folder->local.kind, .machine = m->index, .port = c->from.port};
    struct deployment_options options = {0};
    if (p.kind != PROCESS_SERVER || !m->runner->is_running(m, &c->folder->local)) return true;
    if (!saves_its_data(m, c))
        return ctl_error(m->ctl,
                         "%s must restart to move to %s, and has no persistence. If replicas on other "
                         "machines have its data, "
                         "or it is not needed, run 'torc-ctl down' first. Otherwise turn the option 'save' "
                         "on at the former address",
                         c->folder->local.name, c->to.text);
    snprintf(p.host, sizeof(p.host), "%s", c->from.host);
    render_options(m->deployment, l, &p, limits_memory_bytes(m->ctl->link.io), &options);
    bool ok = m->has_silent_former_host || (machine_prepare(m) && machine_try_options(m, l, &p, &options));
    if (ok && options.count == 0)
        ok = ctl_error(m->ctl, "%s does not answer, so nothing was moved", c->folder->local.name);
    deployment_options_deinit(&options);
    return ok;
}

static bool has_metrics_port(const struct relocation *r, const struct change *c) {
    const struct deployment *d = r->m->deployment;
    struct address metrics = address_make(c->to.host, c->to.port + d->metrics_offset);
    struct io_addr at;
    for (unsigned i = 0; i < r->count; i++)
        if (r->changes[i].from.port == c->to.port) return true; /* that process has it until it stops */
    return d->metrics_offset == 0 || !resolve(&at, &metrics) || io_listen_check(&at) != EADDRINUSE ||
           ctl_error(
               r->m->ctl,
               "%s cannot move its metrics to %s, which another process has. Stop that process, or change "
               "'ports' in %s",
               c->folder->local.name, metrics.text, d->path);
}

bool relocate_check(struct machine *m, const struct layout *l, const struct applied_files *h) {
    struct relocation r;
    bool ok = true;
    relocation_init(&r, m, l, h);
    for (const struct change *c = r.changes; ok && c < r.changes + r.count; c++)
        ok = can_change(&r, c) && has_metrics_port(&r, c) && survives_restart(m, l, c);
    relocation_deinit(&r);
    return ok;
}

/* An earlier `up` may have written a first password into the configuration of a process that runs without. */
static bool runs_without_password(struct machine *m, const struct process_folder *f) {
    struct ctl_link link;
    if (m->has_silent_former_host) return false;
    ctl_link_init_like(&link, &m->ctl->link);
    link.login = (struct resp_credentials){0};
    bool is_open = ctl_link_reach(&link, configured_address(m, f).text, REACH_MS);
    ctl_link_deinit(&link);
    return is_open;
}

/* What keeps a process that starts with the file from talking to this running one, or NULL. */
static const char *changed_login(struct machine *m, const struct process_folder *f) {
    const char *password = deployment_password(m->deployment, f->local.kind);
    struct stored_passwords stored;
    struct buf value = {0};
    bool has_tls = strtoul(render_read_value(&f->conf, "tls-port", &value), NULL, 10) != 0;
    buf_deinit(&value);
    if (has_tls != (m->deployment->tls.cert_file != NULL)) return "TLS";
    stored_passwords_read(&stored, m->ctl->link.io, f->local.folder, f->local.kind);
    const struct acl_user *user = stored.users.list[0];
    bool agrees = password ? !user->any_password && acl_user_accepts(user, slice_of(password)) &&
                                 !runs_without_password(m, f)
                           : user->any_password;
    stored_passwords_deinit(&stored);
    return agrees ? NULL : "the password";
}

bool relocate_check_logins(struct machine *m, const struct layout *l, const struct applied_files *h) {
    struct relocation r;
    const char *changed = NULL;
    relocation_init(&r, m, l, h);
    PROCESS_FOLDERS_FOR(f, &r.folders) {
        if (r.count && changed == NULL && f->local.kind != PROCESS_PROXY &&
            m->runner->is_running(m, &f->local))
            changed = changed_login(m, f);
    }
    relocation_deinit(&r);
    return changed == NULL ||
           ctl_error(
               m->ctl,
               "the file changes both addresses and %s, so the processes that move would be cut off from "
               "the others. Nothing was changed. Make one edit at a time. Or else run 'torc-ctl down' on "
               "all machines, and then 'torc-ctl up' on each",
               changed);
}

/* --- changing --- */

static bool stop_processes(const struct relocation *r) {
    for (const struct change *c = r->changes; c < r->changes + r->count; c++)
        if (strcasecmp(c->from.text, c->to.text) == 0)
            ctl_say(r->m->ctl, "%s restarts, to use the present address of %s.\n", c->folder->local.name,
                    c->to.host);
        else
            ctl_say(r->m->ctl, "%s moves from %s to %s.\n", c->folder->local.name, c->from.text, c->to.text);
    for (int step = 0; step < PROCESS_KINDS; step++)
        for (const struct change *c = r->changes; c < r->changes + r->count; c++)
            if (c->folder->local.kind == machine_stop_order(r->m, step) &&
                !machine_stop_process(r->m, &c->folder->local))
                return false;
    return true;
}

/* In this order, each new name is free. */
static bool rename_folders(const struct relocation *r) {
    for (const struct change *c = r->changes; c < r->changes + r->count; c++)
        if (c->to.port < c->folder->local.port && !process_folder_rename(r->m, c->folder, c->to.port))
            return false;
    for (unsigned i = r->count; i-- > 0;) {
        const struct change *c = &r->changes[i];
        if (c->to.port > c->folder->local.port && !process_folder_rename(r->m, c->folder, c->to.port))
            return false;
    }
    return true;
}

/* `moves`: as it is to be after the relocation. */
static void print_note(const struct relocation *r, bool moves, struct buf *out) {
    for (enum process_kind kind = PROCESS_SERVER; kind <= PROCESS_SENTINEL; kind++)
        buf_printf(out, "%s %u\n", process_kind_name(kind),
                   moves && !lacks_folder(r, kind, 1, UINT16_MAX) ? r->m->deployment->ports[kind]
                                                                  : numbered_from(r, kind));
}

bool relocate_note_ports(struct machine *m, const struct layout *l, const struct applied_files *h) {
    struct relocation r;
    struct buf note = {0};
    if (m->index < 0 || machine_noted_port(m, PROCESS_SERVER)) return true;
    relocation_init(&r, m, l, h);
    print_note(&r, false, &note);
    bool ok = machine_prepare(m) && machine_write(m, m->folder, MACHINE_PORTS_NAME, buf_slice(&note));
    relocation_deinit(&r);
    buf_deinit(&note);
    return ok;
}

/* A proxy that keeps running may know no sentinel's new address. `up` checks later that it serves. */
static void update_proxy(struct machine *m, const struct layout *l, const struct process_folder *f) {
    struct buf wanted = {0}, configured = {0};
    struct ctl_link link;
    layout_print_sentinels(l, &wanted);
    bool differs = strcmp(buf_cstr(&wanted), render_read_value(&f->conf, "sentinels", &configured)) != 0;
    ctl_link_init_like(&link, &m->ctl->link);
    link.login = (struct resp_credentials){.password = deployment_password(m->deployment, PROCESS_PROXY)};
    LAYOUT_FOR(p, l) {
        if (differs && p->kind == PROCESS_PROXY && machine_has(m, p) && m->runner->is_running(m, &f->local) &&
            ctl_link_reach(&link, machine_address(m, p).text, REACH_MS)) {
            const char *internal = deployment_password(m->deployment, PROCESS_SERVER);
            if (internal && strcmp(internal, link.login.password ? link.login.password : "") != 0)
                ctl_command(&link, "AUTH", internal, NULL);
            ctl_command(&link, "CONFIG", "SET", "sentinels", wanted.ptr, NULL);
            ctl_command(&link, "CONFIG", "REWRITE", NULL); /* or `upgrade` refuses the unsaved change */
        }
    }
    ctl_link_deinit(&link);
    buf_deinit(&wanted);
    buf_deinit(&configured);
}

bool relocate_prepare(struct machine *m, const struct layout *l, const struct applied_files *h) {
    struct relocation r;
    struct buf note = {0};
    bool ok = true;
    relocation_init(&r, m, l, h);
    print_note(&r, true, &note);
    if (r.folders.count || (m->index >= 0 && machine_noted_port(m, PROCESS_SERVER)))
        ok = machine_prepare(m) && locate_remember(m, l) && stop_processes(&r) && rename_folders(&r) &&
             machine_write(m, m->folder, MACHINE_PORTS_NAME, buf_slice(&note));
    buf_deinit(&note);
    PROCESS_FOLDERS_FOR(f, &r.folders) {
        if (ok && f->local.kind == PROCESS_PROXY) update_proxy(m, l, f);
    }
    relocation_deinit(&r);
    return ok;
}

/* Failures need no handling, since the caller repeats this until the record has changed. */
const struct layout_process *relocate_announce(struct machine *m, const struct layout *l) {
    const struct layout_process *moved = NULL;
    struct ctl_link link;
    LAYOUT_FOR(p, l) {
        if (p->move == LAYOUT_MOVED) moved = p;
    }
    if (moved == NULL) return NULL;
    ctl_link_init_like(&link, &m->ctl->link);
    LAYOUT_FOR(sentinel, l) {
        if (sentinel->kind != PROCESS_SENTINEL || sentinel->id[0] == '\0' ||
            !ctl_link_reach(&link, ADDRESS_OF(sentinel).text, REACH_MS))
            continue;
        /* This sentinel's record may lack earlier moves of the others too. */
        LAYOUT_FOR(p, l) {
            if (p->move == LAYOUT_MOVED || (p->kind == PROCESS_SENTINEL && p->state == LAYOUT_STAYS))
                identity_announce(&link, p->id, ADDRESS_OF(p));
        }
    }
    ctl_link_deinit(&link);
    return moved;
}
