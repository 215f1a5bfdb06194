/* Tries every password that this machine knows, since an edit may not have been applied yet (see proxies.h).
 */
#include "ctl/deployment/proxies.h"
#include "common/base/mem.h"
#include "common/metrics/info_text.h"
#include "ctl/core/view.h"
#include "ctl/deployment/machine.h"
#include "ctl/deployment/proxy_probe.h"
#include <stdio.h>

#define REACH_MS 1000
#define PROOF_MS 10000 /* for the proxies to learn of a change */
#define POLL_MS  1600  /* the interval of proxy/users/acl_poller.c, and its longest round */

static struct address address_on(const struct deployment *d, unsigned machine) {
    return address_make(d->machines[machine].host, d->ports[PROCESS_PROXY]);
}

static bool log_in(struct ctl_link *link, struct address at, const struct texts *passwords) {
    for (size_t i = 0; i == 0 || (i < passwords->count && link->login_rejected); i++) {
        link->login =
            (struct resp_credentials){.password = passwords->count ? passwords->items[i].bytes : NULL};
        if (ctl_link_reach(link, at.text, REACH_MS)) return true;
    }
    return false;
}

static bool reach(struct ctl_link *link, const struct deployment *d, unsigned machine) {
    return log_in(link, address_on(d, machine), &d->passwords[PROCESS_PROXY]) ||
           (link->login_rejected &&
            log_in(link, address_on(d, machine), &d->former_passwords[PROCESS_PROXY]));
}

/* A proxy reads the users again before it answers ACL USERS. One that cannot be asked gets the time for its
 * next poll. */
void proxies_await_users(struct ctl *c) {
    const struct deployment *d = c->deployment;
    unsigned listed = 0, refreshed = 0;
    struct ctl_link link;
    ctl_link_init_like(&link, &c->link);
    for (unsigned i = 0; d && i < d->machine_count; i++) {
        if (!d->machines[i].runs[PROCESS_PROXY]) continue;
        listed++;
        refreshed += reach(&link, d, i) && ctl_is_ok(&link, ctl_command(&link, "ACL", "USERS", NULL));
    }
    ctl_link_deinit(&link);
    if (listed == 0 || refreshed < listed) ctl_sleep(&c->link, POLL_MS);
}

bool proxies_find(const struct ctl *c, unsigned machine, uint64_t deployment_id) {
    struct ctl_link link;
    ctl_link_init_like(&link, &c->link);
    bool is_open = log_in(&link, address_on(c->deployment, machine), &(struct texts){0});
    bool needs_password = link.login_rejected;
    struct slice info = ctl_reply_bytes(is_open ? ctl_command(&link, "INFO", "shards", NULL) : NULL);
    uint64_t id = record_parse_deployment(info_text_field(info, "proxy_deployment"));
    ctl_link_deinit(&link);
    return needs_password || (id && id == deployment_id);
}

/* --- whether they serve --- */

static void add_login(struct probe_logins *logins, struct resp_credentials login) {
    if (login.password && logins->count < CONF_COUNT(logins->all)) logins->all[logins->count++] = login;
}

static void add_passwords(struct probe_logins *logins, const struct texts *passwords) {
    for (size_t i = 0; i < passwords->count; i++)
        add_login(logins, (struct resp_credentials){.password = passwords->items[i].bytes});
}

static struct probe_logins list_logins(const struct ctl *c) {
    const struct deployment *d = c->deployment;
    const char *default_user = deployment_option(d, PROCESS_PROXY, "default-user");
    struct probe_logins logins = {0};
    add_passwords(&logins, &d->passwords[PROCESS_PROXY]);
    add_passwords(&logins, &d->former_passwords[PROCESS_PROXY]);
    if (default_user && strcasecmp(default_user, "servers") == 0)
        add_login(&logins, c->server_login.password ? c->server_login : c->link.login);
    return logins;
}

/* Returns false if the option `bind` may hide the proxy from this machine. */
static bool find_address(const struct ctl *c, unsigned machine, struct address *out) {
    const struct deployment *d = c->deployment;
    *out = address_on(d, machine);
    if (deployment_is_by_hand(&d->machines[machine], out->port)) return true;
    /* Without indexes, machine_has compares the host. */
    struct ctl options = {.machine = c->machine};
    const struct machine here = {.ctl = &options, .deployment = d, .index = -1};
    struct layout_process proxy = {.kind = PROCESS_PROXY, .port = out->port, .machine = -1};
    snprintf(proxy.host, sizeof(proxy.host), "%s", d->machines[machine].host);
    struct address bound = machine_address(&here, &proxy);
    if (strcmp(bound.host, proxy.host) == 0) return true;
    if (!machine_has(&here, &proxy)) return false;
    *out = bound;
    return true;
}

static void report_silent(const struct ctl *c, const struct proxy_probe *p, struct findings *out) {
    const struct deployment_machine *m = &c->deployment->machines[p->machine];
    if (!find_address(c, p->machine, &(struct address){0})) {
        findings_add(out, FINDING_NOTICE, NULL,
                     "The proxy on %s was not tested, because the option 'bind' hides it from this machine.",
                     m->host);
        findings_fix(out, "Run 'torc-ctl check' there too.");
        return;
    }
    findings_add(out, FINDING_NOT_SERVING, NULL, "The proxy %s does not answer (%s).", p->address.text,
                 p->why);
    if (deployment_is_by_hand(m, p->address.port))
        findings_fix(out, "Start it. If it is running, see its log.");
    else
        findings_fix(
            out,
            "Run 'torc-ctl up' on %s. If the proxy is running there, see its log, and kill it if it hangs.",
            m->host);
}

static bool has_outage(const struct findings *found, const char *shard) {
    for (unsigned i = 0; shard && i < found->count; i++)
        if (found->all[i].kind == FINDING_NOT_SERVING && strcmp(found->all[i].group, shard) == 0) return true;
    return false;
}

static void report(const struct ctl *c, const struct proxy_probe *p, struct findings *out) {
    const char *at = p->address.text, *host = c->deployment->machines[p->machine].host;
    switch (p->outcome) {
    case PROBE_SILENT: report_silent(c, p, out); break;
    case PROBE_REJECTED:
        findings_add(out, FINDING_PROBLEM, NULL,
                     "The proxy %s accepts no password that the deployment file names.", at);
        findings_fix(out,
                     "Copy the current password files to all machines. Then run 'torc-ctl down' and "
                     "'torc-ctl up' on %s.",
                     host);
        break;
    case PROBE_FOREIGN:
        findings_add(out, FINDING_NOT_SERVING, NULL, "The proxy %s serves another deployment.", at);
        findings_fix(out, "Stop it, and run 'torc-ctl up' on %s.", host);
        break;
    case PROBE_DENIED:
        findings_add(out, FINDING_NOTICE, NULL, "The proxy %s answers, but its shards were not tested (%s).",
                     at, p->why);
        findings_fix(out, "Allow DBSIZE for the user 'default'.");
        break;
    case PROBE_SHARD_FAILS:
        if (has_outage(out, p->shard)) break; /* that finding has the cause */
        findings_add(out, FINDING_NOT_SERVING, NULL, "A request through the proxy %s to %s fails (%s).", at,
                     p->shard ? p->shard : "the shards", p->why);
        findings_fix(out,
                     "See the proxy's log and its 'INFO shards'. If its passwords or addresses are outdated, "
                     "run 'torc-ctl down' and 'torc-ctl up' on %s.",
                     host);
        break;
    case PROBE_SERVES: break;
    }
}

void proxies_check(const struct ctl *c, const struct record *r, int machine, struct findings *out) {
    const struct deployment *d = c->deployment;
    if (d == NULL || r->group_count == 0) return;
    struct probe_logins logins = list_logins(c);
    struct proxy_probe *probes = mem_zalloc(d->machine_count * sizeof(*probes));
    unsigned count = 0;
    for (unsigned i = 0; i < d->machine_count; i++) {
        if (!d->machines[i].runs[PROCESS_PROXY] || (machine != PROXIES_ALL && machine != (int)i)) continue;
        probes[count].machine = i;
        find_address(c, i, &probes[count++].address);
    }
    proxy_probe_run(&c->link, r, &logins, probes, count);
    for (unsigned i = 0; i < count; i++)
        report(c, &probes[i], out);
    mem_free(probes);
}

/* --- after a change --- */

static void check_with_new_record(struct ctl *c, struct findings *out) {
    struct view v = {0};
    if (ctl_connect_sentinel(c) && view_fetch(&v, &c->link)) {
        proxies_check(c, &v.record, PROXIES_ALL, out);
    } else {
        findings_add(out, FINDING_NOT_SERVING, NULL, "The proxies cannot be tested without a sentinel (%s).",
                     c->link.why);
        findings_fix(out, "Run 'torc-ctl check'.");
    }
    view_deinit(&v);
}

/* Prints the findings that remain. */
static bool await_service(struct ctl *c, int64_t limit_ms) {
    struct findings found = {0};
    bool serves = false;
    CTL_WAIT(w, &c->link, limit_ms) {
        findings_deinit(&found);
        check_with_new_record(c, &found);
        serves = findings_first(&found, FINDING_NOT_SERVING) == NULL;
        if (serves || limit_ms == 0) break;
        if (ctl_wait_tells(&w)) ctl_say(c, "Waiting for the proxies to reach all shards.\n");
    }
    for (unsigned i = 0; i < found.count; i++) {
        const struct finding *f = &found.all[i];
        ctl_say(c, "%s: %s %s\n", f->kind == FINDING_NOTICE ? "Notice" : "Problem", f->text, f->fix);
    }
    findings_deinit(&found);
    return serves;
}

bool proxies_prove(struct ctl *c) {
    if (await_service(c, PROOF_MS)) return true;
    ctl_fail("not all clients are served",
             "any change that this command has made stays; see 'torc-ctl status'");
    return false;
}

bool proxies_warn(struct ctl *c) {
    await_service(c, 0);
    return true;
}
