/* See machine_setup.h. */
#include "ctl/deployment/machine_setup.h"
#include "ctl/core/wait.h"
#include "ctl/deployment/access.h"
#include "ctl/deployment/children.h"
#include "ctl/deployment/digests.h"
#include "ctl/deployment/units.h"
#include <errno.h>
#include <unistd.h>

#define NAME_WAIT_MS 60000

static bool find_machine(struct machine *m) {
    const struct deployment *d = m->deployment;
    m->index = m->ctl->machine ? deployment_machine_at(d, m->ctl->machine) : -1;
    for (unsigned i = 0; m->ctl->machine == NULL && i < d->machine_count; i++) {
        const struct texts *addresses = &d->machines[i].addresses;
        if (addresses->count == 0 || !machine_is_own_host(addresses->items[0].bytes)) continue;
        if (m->index >= 0)
            return ctl_error(m->ctl,
                             "both %s and %s are addresses of this machine; choose one with --machine",
                             d->machines[m->index].host, d->machines[i].host);
        m->index = (int)i;
    }
    return true;
}

/* The unresolved host name that keeps this machine from starting, or NULL. If no address is this machine's,
 * any unresolved name may be this machine's. */
static const char *unresolved_name(const struct machine *m, bool may_be_unknown) {
    const struct deployment *d = m->deployment;
    if (m->index >= 0 && deployment_option(d, PROCESS_SERVER, "bind")) return NULL;
    for (unsigned i = 0; i < d->machine_count; i++) {
        bool may_be_own = m->index >= 0 ? m->index == (int)i : may_be_unknown && m->ctl->machine == NULL;
        if (may_be_own && d->machines[i].addresses.count == 0) return d->machines[i].host;
    }
    return NULL;
}

bool machine_await_name(struct ctl *c, bool may_be_unknown, int64_t timeout_ms) {
    struct machine m = {.ctl = c, .deployment = c->deployment};
    CTL_WAIT(w, &c->link, timeout_ms ? timeout_ms : NAME_WAIT_MS) {
        access_resolve_hosts(c->deployment);
        if (!find_machine(&m)) return false;
        const char *name = unresolved_name(&m, may_be_unknown);
        if (name == NULL) break;
        if (w.looks == 1) ctl_say(c, "Waiting for the name %s to resolve.\n", name);
        if (m.index >= 0 && ctl_wait_is_last(&w))
            return ctl_error(
                c, "this machine's name %s does not resolve. Check the DNS, or correct the name in %s", name,
                c->deployment->path);
    }
    return true;
}

static bool find_programs(struct machine *m) {
    ssize_t len = readlink("/proc/self/exe", m->programs, sizeof(m->programs) - 1);
    if (len <= 0)
        return ctl_error(m->ctl, "cannot find the programs through /proc/self/exe: %s", strerror(errno));
    *strrchr(m->programs, '/') = '\0';
    m->runner = !children_have_parent(m) && units_are_available(m) ? &units_runner : &children_runner;
    return true;
}

bool machine_init_alone(struct machine *m, struct ctl *c, const struct deployment *d) {
    *m = (struct machine){
        .ctl = c, .deployment = d, .folder = d->folder, .owner = (uid_t)-1, .group = (gid_t)-1};
    return find_programs(m);
}

bool machine_init(struct machine *m, struct ctl *c) {
    *m = (struct machine){.ctl = c, .deployment = c->deployment, .owner = (uid_t)-1, .group = (gid_t)-1};
    access_resolve_hosts(c->deployment);
    for (unsigned i = 0; i < c->deployment->machine_count; i++) /* where a search for the record begins */
        roll_call_add(c->link.roll_call,
                      address_make(c->deployment->machines[i].host, c->deployment->ports[PROCESS_SENTINEL]));
    if (!find_machine(m)) return false;
    m->folder = m->index < 0 ? c->deployment->folder : c->deployment->machines[m->index].folder;
    m->disk_dir = m->index < 0 ? c->deployment->disk_dir : c->deployment->machines[m->index].disk_dir;
    digests_load(c->link.io, m->folder);
    return find_programs(m);
}
