/* What is left to do is read from the running proxy, so an interrupted run can be repeated:
 *
 *      write torc.conf ─► not running ─► start it
 *                      └► SIGHUP ─► would a restart change anything? ─► SIGUSR2: a new process takes the listeners
 *
 * The former process keeps its clients, and follows the logins in torc.conf (proxy/handover.h). Signals work
 * whatever password and address the process has so far. */
#include "ctl/attach/local_proxy.h"
#include "common/io/io_stream.h"
#include "ctl/core/restart_verdict.h"
#include "ctl/deployment/children.h"
#include "ctl/deployment/digests.h"
#include "ctl/deployment/ownership.h"
#include "ctl/deployment/proxy_probe.h"
#include "ctl/deployment/subprocess.h"
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#define REACH_MS  1000
#define RELOAD_MS 2000
#define START_MS  20000

#define SHARED_NAME "shared.conf" /* the proxy writes it (proxy/commands/local/shared_options.h) */

/* --- the configuration --- */

static bool append_own_lines(struct ctl *c, struct buf *out) {
    const char *path = c->attachment->settings[ATTACHMENT_CONFIG];
    struct buf error = {0};
    bool ok =
        path == NULL || deployment_read_trusted(path, out, &error) || ctl_error(c, "%s", buf_cstr(&error));
    buf_deinit(&error);
    return ok;
}

bool local_proxy_render(struct ctl *c, struct buf *out) {
    const struct attachment *a = c->attachment;
    struct deployment_options options = {0};
    char output[SUBPROCESS_OUTPUT_MAX];
    render_options(&a->deployment, &(struct layout){0}, &(struct layout_process){.kind = PROCESS_PROXY}, 0,
                   &options);
    for (unsigned i = 0; i < options.count; i++)
        render_line(&options.all[i], out);
    deployment_options_deinit(&options);
    return append_own_lines(c, out) &&
           (subprocess_run((const char *[]){a->proxy.program, "-", "--check", NULL}, buf_slice(out),
                           output) ||
            ctl_error(c, "the proxy would not start with these options:\n%s", output));
}

/* systemd makes the folder of a unit's socket. */
static bool may_make_socket(struct ctl *c, const char *path) {
    char folder[PATH_MAX];
    snprintf(folder, sizeof(folder), "%.*s", (int)(strrchr(path, '/') + 1 - path), path);
    if (access(path, F_OK) == 0 && !address_is_socket(path))
        return ctl_error(c, "%s exists, and is no socket. Give --socket another path", path);
    return c->attachment->uses_units || access(folder, W_OK) == 0 ||
           ctl_error(c, "cannot make a socket in %s: %s", folder, strerror(errno));
}

bool local_proxy_has_free_address(struct ctl *c) {
    const struct attachment *a = c->attachment;
    const char *socket = a->settings[ATTACHMENT_SOCKET];
    struct address at = attachment_address(a);
    const char *host =
        socket || a->settings[ATTACHMENT_BIND] == NULL ? at.host : a->settings[ATTACHMENT_BIND];
    struct io_addr address;
    int pid;
    if (io_addr_resolve(&address, host, at.port) != 0)
        return ctl_error(
            c, socket ? "the path %s is too long for a socket" : "%s is no address of this machine", host);
    if (socket && !may_make_socket(c, socket)) return false;
    int error = socket ? (io_unix_lives(&address, &pid) ? EADDRINUSE : 0) : io_listen_check(&address);
    if (error == EADDRINUSE)
        return ctl_error(
            c, "another process listens on %s. Stop it, or choose another address with --port or --socket",
            at.text);
    return error == 0 ||
           ctl_error(c, "cannot listen on %s (%s). Correct --bind or --port", at.text, strerror(error));
}

/* The deployment's options come first, so that this machine's lines override them. */
static bool store_configuration(struct attachment *a, struct slice own_lines) {
    struct machine *m = &a->machine;
    struct buf text = {0};
    char path[sizeof(a->proxy.folder) + sizeof(SHARED_NAME)], include[] = "include",
                                                              option[] = "sentinels-options";
    snprintf(path, sizeof(path), "%s/" SHARED_NAME, a->proxy.folder);
    buf_append_str(&text, "# 'torc-ctl attach' replaces this file. Its option --config adds lines.\n");
    render_line(&(struct deployment_option){.name = include, .value = path}, &text);
    render_line(&(struct deployment_option){.name = option, .value = path}, &text);
    buf_append_slice(&text, own_lines);
    bool ok = machine_make_folder(m, a->proxy.folder) &&
              (access(path, F_OK) == 0 || machine_write(m, a->proxy.folder, SHARED_NAME, SLICE(""))) &&
              machine_write(m, a->proxy.folder, MACHINE_CONF_NAME, buf_slice(&text));
    buf_deinit(&text);
    return ok;
}

/* --- the process --- */

/* The applications' link has no TLS. With `default-user servers`, it logs in with the servers' password. */
static void init_link(const struct ctl *c, struct ctl_link *link) {
    ctl_link_init_like(link, &c->link);
    link->use_tls = false;
}

static struct probe_logins list_logins(const struct deployment *d) {
    struct probe_logins logins = {0};
    if (d->passwords[PROCESS_PROXY].count)
        logins.all[logins.count++].password = deployment_password(d, PROCESS_PROXY);
    if (d->passwords[PROCESS_SERVER].count)
        logins.all[logins.count++].password = deployment_password(d, PROCESS_SERVER);
    return logins;
}

enum state {
    STATE_SILENT,
    STATE_UNKNOWN, /* the proxy answers, but does not report its state */
    STATE_OUTDATED,
    STATE_CURRENT,
};

static enum state ask_state(const struct ctl *c, struct ctl_link *link) {
    struct probe_logins logins = list_logins(&c->attachment->deployment);
    struct restart_verdict verdict = {0};
    bool is_reached = false;
    for (unsigned i = 0; i == 0 || (i < logins.count && link->login_rejected); i++) {
        link->login = logins.all[i];
        is_reached = ctl_link_reach(link, attachment_address(c->attachment).text, REACH_MS);
    }
    if (!is_reached && link->timed_out) { /* the login may wait for the deployment */
        link->login = (struct resp_credentials){0};
        is_reached = ctl_link_reach(link, attachment_address(c->attachment).text, REACH_MS);
    }
    if (!is_reached) return link->login_rejected ? STATE_UNKNOWN : STATE_SILENT;
    enum state state = !ctl_is_ok(link, restart_verdict_ask(&verdict, link, false)) ? STATE_UNKNOWN
                       : verdict.is_replaced || verdict.changes.len                 ? STATE_OUTDATED
                                                                                    : STATE_CURRENT;
    restart_verdict_deinit(&verdict);
    return state;
}

static bool await_new_process(struct ctl *c, struct ctl_link *link, const char *what) {
    struct attachment *a = c->attachment;
    struct buf log = {0};
    enum state state = STATE_SILENT;
    CTL_WAIT(w, link, START_MS) {
        state = ask_state(c, link);
        if (state == STATE_CURRENT || state == STATE_UNKNOWN) return true;
    }
    a->machine.runner->describe_log(&a->machine, &a->proxy, &log);
    ownership_explain(a->machine.folder, &log);
    ctl_error(c, "the proxy has not %s at %s (%s); see %s", what, attachment_address(a).text,
              state == STATE_SILENT ? link->why : "its former process still serves", buf_cstr(&log));
    buf_deinit(&log);
    return false;
}

static bool refresh(struct ctl *c, struct ctl_link *link) {
    const struct local_process *proxy = &c->attachment->proxy;
    enum state state = STATE_SILENT;
    children_signal_proxies(proxy, SIGHUP);
    CTL_WAIT(w, link, RELOAD_MS) {
        state = ask_state(c, link);
        if (state >= STATE_OUTDATED) break;
    }
    if (state == STATE_CURRENT) return true;
    children_signal_proxies(proxy, SIGUSR2);
    if (!await_new_process(c, link, "restarted")) return false;
    ctl_say(c, "Restarted the proxy. Its former process serves its clients until they disconnect.\n");
    return true;
}

/* A running proxy whose folder was deleted cannot use the new folder, so it is stopped first. */
bool local_proxy_run(struct ctl *c, struct slice configuration) {
    struct attachment *a = c->attachment;
    struct machine *m = &a->machine;
    struct ctl_link link;
    if (access(a->proxy.folder, F_OK) != 0 && !machine_stop_process(m, &a->proxy)) return false;
    bool was_running = m->runner->is_running(m, &a->proxy);
    if (!store_configuration(a, configuration) || !m->runner->start(m, &a->proxy)) return false;
    init_link(c, &link);
    bool ok = was_running ? refresh(c, &link) : await_new_process(c, &link, "started");
    ctl_link_deinit(&link);
    return ok;
}

bool local_proxy_settle(struct ctl *c) {
    struct ctl_link link;
    init_link(c, &link);
    bool ok = await_new_process(c, &link, "taken the deployment's options");
    ctl_link_deinit(&link);
    return ok;
}

/* --- whether it serves --- */

static void describe_failure(const struct proxy_probe *p, struct findings *out) {
    const char *at = p->address.text;
    switch (p->outcome) {
    case PROBE_SILENT:
        findings_add(out, FINDING_NOT_SERVING, NULL, "The local proxy %s does not answer (%s).", at, p->why);
        break;
    case PROBE_REJECTED:
        findings_add(out, FINDING_NOT_SERVING, NULL, "The local proxy %s rejects the password in its file.",
                     at);
        break;
    case PROBE_FOREIGN:
        findings_add(out, FINDING_NOT_SERVING, NULL, "The proxy %s serves another deployment.", at);
        break;
    case PROBE_SHARD_FAILS:
        findings_add(out, FINDING_NOT_SERVING, NULL, "A request through the local proxy %s to %s fails (%s).",
                     at, p->shard ? p->shard : "the shards", p->why);
        break;
    case PROBE_DENIED:
    case PROBE_SERVES: return;
    }
    findings_fix(out, "If the deployment has no other problem, run 'torc-ctl attach' on this machine.");
}

void local_proxy_check(struct ctl *c, const struct record *r, struct findings *out) {
    struct probe_logins logins = list_logins(&c->attachment->deployment);
    struct proxy_probe probe = {.address = attachment_address(c->attachment)};
    struct ctl_link link;
    if (r->group_count == 0) return;
    init_link(c, &link);
    proxy_probe_run(&link, r, &logins, &probe, 1);
    describe_failure(&probe, out);
    if (probe.outcome == PROBE_SERVES && ask_state(c, &link) == STATE_OUTDATED) {
        findings_add(out, FINDING_NOTICE, NULL,
                     "The local proxy %s does not run the installed release or options yet.",
                     probe.address.text);
        findings_fix(out, "Run 'torc-ctl attach' on this machine.");
    }
    ctl_link_deinit(&link);
}

bool local_proxy_has_other_password(const struct ctl *c, const struct applied_files *h) {
    const struct texts *own = &c->attachment->deployment.passwords[PROCESS_PROXY];
    for (size_t i = 0; h->accepted.count && i < own->count; i++)
        if (texts_find(&h->accepted, slice_of(digests_get(text_slice(&own->items[i]), h->salt).text)))
            return false;
    return h->accepted.count > 0;
}

void local_proxy_check_password(const struct ctl *c, const struct record *r, struct findings *out) {
    const char *path = c->attachment->settings[ATTACHMENT_PROXY_PASSWORD_FILE];
    struct applied_files h = {0};
    applied_files_read(&h, r);
    if (path && local_proxy_has_other_password(c, &h)) {
        findings_add(out, FINDING_NOT_SERVING, NULL, "%s lacks the deployment's password for applications.",
                     path);
        findings_fix(out,
                     "Copy the deployment's 'proxy-password-file' there, and run 'torc-ctl attach' again.");
    }
    applied_files_deinit(&h);
}
