/* The resulting state must meet these conditions:
 *
 * - Each process starts with its options, beside the others of its machine (machine_check.c).
 * - Its options let the other processes connect.
 * - A process that starts has the TLS and the passwords of those that run (transport.c, up_passwords.c).
 * - A process that moves can listen at its new address, and keeps its data (relocate.c).
 * - A sentinel that has left does not come back with an outdated file. */
#include "ctl/deployment/edits.h"
#include "common/base/mem.h"
#include "common/conf/conf_words.h"
#include "common/service/limits.h"
#include "ctl/core/identity.h"
#include "ctl/deployment/access.h"
#include "ctl/deployment/locate.h"
#include "ctl/deployment/relocate.h"
#include "ctl/deployment/transport.h"
#include "ctl/deployment/up_passwords.h"

#define REACH_MS             1000
#define CTL_CONNECTIONS      8
#define SENTINEL_CONNECTIONS 2 /* to each server and sentinel */
#define THREAD_CONNECTIONS   3 /* of a proxy's thread to each server */

/* --- connections within the deployment --- */

static unsigned internal_connections(const struct deployment *d, const struct layout *l,
                                     enum process_kind to) {
    const char *option = deployment_option(d, PROCESS_PROXY, "threads");
    unsigned threads = option ? (unsigned)strtoul(option, NULL, 10) : 1, count = CTL_CONNECTIONS;
    LAYOUT_FOR(p, l) {
        if (p->kind == PROCESS_SENTINEL)
            count += SENTINEL_CONNECTIONS;
        else
            count += p->kind == PROCESS_PROXY && to == PROCESS_SERVER ? threads * THREAD_CONNECTIONS : 1;
    }
    return count;
}

static bool has_enough_clients(struct machine *m, const struct layout *l, enum process_kind kind) {
    const char *limit = deployment_option(m->deployment, kind, "maxclients");
    unsigned needed = internal_connections(m->deployment, l, kind);
    return limit == NULL || strtoull(limit, NULL, 10) >= needed ||
           ctl_error(m->ctl,
                     "%s: 'maxclients: %s' would lock torc-ctl and the other processes out of each %s. They "
                     "need %u connections. To limit applications, put it under 'proxy-options'",
                     m->deployment->path, limit, process_kind_name(kind), needed);
}

/* Any address but a loopback one may be where a router sends the connections for the host. */
static bool may_listen_on(const char *bind, const struct deployment_machine *machine) {
    struct conf_line words;
    bool may = false;
    if (!conf_line_split(slice_of(bind), &words)) return true;
    for (int i = 0; i < words.count; i++) {
        const char *host = words.word[i].ptr + (words.word[i].ptr[0] == '-');
        may |= !deployment_is_loopback(host) || texts_find(&machine->addresses, slice_of(host)) ||
               (strcasecmp(host, "localhost") == 0 && deployment_is_loopback(machine->host)) ||
               strcasecmp(machine->host, "localhost") == 0;
    }
    conf_line_deinit(&words);
    return may;
}

static bool can_connect(struct machine *m, const struct layout *l) {
    const struct deployment *d = m->deployment;
    LAYOUT_FOR(p, l) {
        const char *bind = deployment_option(d, p->kind, "bind");
        if (bind && p->kind != PROCESS_PROXY && p->machine >= 0 && !p->is_by_hand &&
            !may_listen_on(bind, &d->machines[p->machine]))
            return ctl_error(
                m->ctl,
                "%s: with 'bind: %s', the other processes could not reach the %s %s. Delete that "
                "option. To restrict applications, put it under 'proxy-options'",
                d->path, bind, process_kind_name(p->kind), ADDRESS_OF(p).text);
    }
    return has_enough_clients(m, l, PROCESS_SERVER) && has_enough_clients(m, l, PROCESS_SENTINEL);
}

/* --- starts --- */

/* A sentinel that was replaced while it was silent joins again as soon as it runs. */
static bool revives_no_sentinel(struct machine *m, const struct edits *e) {
    const struct record *r = &e->found->view.record;
    if (!e->found->has_majority || applied_files_age_of_file(e->applied, m->deployment) != AGE_OLDER_FILE)
        return true;
    struct process_folders folders = process_folders_read(m);
    bool ok = true;
    PROCESS_FOLDERS_FOR(f, &folders) {
        if (f->local.kind == PROCESS_SENTINEL && f->id[0] && identity_recorded_address(r, f->id).port == 0 &&
            !record_is_forgotten(r, f->id) && !m->runner->is_running(m, &f->local))
            ok = ctl_error(
                m->ctl,
                "a later version of %s has been applied, and this machine's sentinel has been "
                "replaced, so nothing was started. If the machine is still part of the deployment, "
                "copy the later version here. To go back to this version, delete the folder %s, and "
                "repeat this command",
                m->deployment->path, f->local.folder);
    }
    process_folders_deinit(&folders);
    return ok;
}

static bool can_start(struct machine *m, const struct edits *e) {
    return revives_no_sentinel(m, e) && (e->found->missing.len == 0 || transport_check(m, e->layout)) &&
           relocate_check_logins(m, e->layout, e->applied) &&
           up_passwords_check(m, e->layout, e->found,
                              e->resets_passwords ? UP_PASSWORDS_RESET : UP_PASSWORDS_START) &&
           relocate_check(m, e->layout, e->applied);
}

/* --- restarts --- */

bool edits_try(struct machine *m, const struct layout *l) {
    bool ok = m->runner->prepare == NULL || m->runner->prepare(m);
    LAYOUT_FOR(p, l) {
        struct deployment_options options = {0};
        if (!ok || p->is_by_hand || p->move || p->machine != m->index) continue;
        render_options(m->deployment, l, p, limits_memory_bytes(m->ctl->link.io), &options);
        ok = machine_try_options(m, l, p, &options);
        deployment_options_deinit(&options);
    }
    return ok;
}

/* The result has no groups. Call layout_deinit. */
static struct layout other_machines(const struct machine *m, const struct layout *l) {
    struct layout others = {.processes = mem_alloc(l->process_count * sizeof(*l->processes))};
    LAYOUT_FOR(p, l) {
        if (!machine_has(m, p)) others.processes[others.process_count++] = *p;
    }
    return others;
}

static bool can_restart(struct machine *m, const struct edits *e) {
    struct layout others = other_machines(m, e->layout);
    bool ok = transport_check(m, &others) &&
              up_passwords_check(m, e->layout, e->found, UP_PASSWORDS_RESTART) && edits_try(m, e->layout);
    layout_deinit(&others);
    return ok;
}

/* Whatever its TLS and its password. */
static bool has_running_peer(const struct machine *m, const struct layout *l) {
    struct ctl_link link;
    struct texts silent_hosts = {0};
    bool runs = false;
    ctl_link_init_like(&link, &m->ctl->link);
    link.use_tls = false;
    link.login = (struct resp_credentials){0};
    link.timeout_ms = REACH_MS;
    LAYOUT_FOR(p, l) {
        if (runs || !p->id[0] || machine_has(m, p) || texts_find(&silent_hosts, slice_of(p->host))) continue;
        runs = ctl_link_open(&link, ADDRESS_OF(p).text);
        if (link.timed_out) texts_add(&silent_hosts, slice_of(p->host), 0);
    }
    texts_clear(&silent_hosts);
    ctl_link_deinit(&link);
    return runs;
}

bool edits_check_restart(struct machine *m) {
    struct record seen = {0};
    struct applied_files applied = {0};
    struct layout layout = {0};
    struct existence found = {0};
    bool ok = true;
    if (m->index < 0 || m->deployment->machine_count == 1) return true;
    access_recall_newest(m->ctl->link.io, m->folder, &seen);
    applied_files_read(&applied, &seen);
    bool may_be_edited = applied_files_age_of(&applied, m->deployment) != AGE_LATEST;
    for (enum process_kind kind = 0; kind < PROCESS_KINDS; kind++)
        may_be_edited |= deployment_option(m->deployment, kind, "include") != NULL;
    if (may_be_edited && (ok = locate_layout(m, &layout, &seen)) && has_running_peer(m, &layout)) {
        existence_ask(&found, m, &layout);
        ok = edits_check(
            m, &(struct edits){
                   .way = EDITS_BY_RESTART, .layout = &layout, .applied = &applied, .found = &found});
    }
    existence_deinit(&found);
    layout_deinit(&layout);
    applied_files_deinit(&applied);
    record_deinit(&seen);
    return ok;
}

/* --- the whole --- */

/* can_connect estimates, and must not keep a deployment from starting with the file that it has run with. */
bool edits_check(struct machine *m, const struct edits *e) {
    bool is_edited = applied_files_age_of_file(e->applied, m->deployment) != AGE_LATEST;
    if (!machine_check_options(m, e->layout, is_edited) || (is_edited && !can_connect(m, e->layout)))
        return false;
    if (e->way == EDITS_BY_APPLY) return true;
    return e->way == EDITS_BY_START ? can_start(m, e) : can_restart(m, e);
}
