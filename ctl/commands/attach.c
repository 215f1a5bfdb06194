/* `torc-ctl attach` and `detach`: the proxy of an application's machine (docs/operations/local-proxy.md).
 *
 * Whatever can be refused is refused before the first file is written. A deployment that does not answer is
 * no reason, because machines are also added during an outage. */
#include "common/base/num.h"
#include "common/io/io_stream.h"
#include "common/record/shared_proxy_options.h"
#include "ctl/attach/contact.h"
#include "ctl/attach/local_proxy.h"
#include "ctl/commands/commands.h"
#include "ctl/deployment/access.h"
#include "ctl/deployment/applied_files.h"
#include "ctl/deployment/children.h"
#include "ctl/deployment/ownership.h"
#include "ctl/deployment/units.h"
#include <stdio.h>
#include <unistd.h>

#define SENTINEL_PORT 26379
#define HOST_LETTERS  "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_"

struct arguments {
    char *settings[ATTACHMENT_SETTINGS]; /* borrowed */
    char *folder;
    bool foreground;
    struct buf sentinels;
};

/* --- the arguments --- */

static bool add_sentinel(const char *word, struct buf *list) {
    struct io_addr ip;
    struct address at = address_make(word, SENTINEL_PORT);
    bool is_host =
        io_addr_parse(&ip, word, 1) ? strchr(word, '*') == NULL : word[strspn(word, HOST_LETTERS)] == '\0';
    if (word[0] == '-' || strlen(word) > SLOT_MAP_HOST_MAX || (!is_host && !address_parse(&at, word)))
        return !ctl_fail(word, "this is neither a host nor host:port");
    buf_printf(list, "%s%s", list->len ? "," : "", at.text);
    return true;
}

static bool read_hosts(struct arguments *given, int count, char **words) {
    char item[ADDRESS_MAX];
    for (int i = 0; i < count; i++) {
        if (!ctl_is_list(words[i])) return !ctl_fail("attach", "one of the hosts is empty");
        for (const char *rest = words[i]; ctl_next_item(&rest, item, sizeof(item));)
            if (!add_sentinel(item, &given->sentinels)) return false;
    }
    if (count) (void)buf_cstr(&given->sentinels);
    given->settings[ATTACHMENT_SENTINELS] = given->sentinels.ptr;
    return true;
}

static const char *why_not_obeyed(const struct ctl *c, char *const *settings) {
    const char *port = settings[ATTACHMENT_PORT], *password = c->link.login.password;
    uint64_t number;
    if (c->sentinels) return "name the Torc machines as arguments, without -s";
    if ((password && password != getenv("REDISCLI_AUTH")) || c->link.login.user || c->server_login.user ||
        (c->server_login.password && c->server_login.password != getenv("TORC_SERVER_PASSWORD")))
        return "it takes passwords only from --password-file, --sentinel-password-file and "
               "--proxy-password-file";
    if (port && (!num_parse_uint64(port, strlen(port), &number) || number == 0 || number > UINT16_MAX))
        return "--port takes a number from 1 to 65535";
    if (settings[ATTACHMENT_SOCKET] && (port || settings[ATTACHMENT_BIND]))
        return "give either --socket, or --port and --bind";
    return NULL;
}

static bool read_arguments(struct ctl *c, struct arguments *given, int count, char **words) {
    static char yes[] = "yes";
    char **settings = given->settings;
    const struct ctl_option options[] = {
        {"--port", .value = &settings[ATTACHMENT_PORT]},
        {"--bind", .value = &settings[ATTACHMENT_BIND]},
        {"--socket", .value = &settings[ATTACHMENT_SOCKET]},
        {"--sentinel-password-file", .value = &settings[ATTACHMENT_SENTINEL_PASSWORD_FILE]},
        {"--proxy-password-file", .value = &settings[ATTACHMENT_PROXY_PASSWORD_FILE]},
        {"--site", .value = &settings[ATTACHMENT_SITE]},
        {"--config", .value = &settings[ATTACHMENT_CONFIG]},
        {"--folder", .value = &given->folder},
        {"--foreground", .flag = &given->foreground},
        {0},
    };
    if (!ctl_take_options(options, &count, words) || !read_hosts(given, count, words)) return false;
    settings[ATTACHMENT_PASSWORD_FILE] = c->password_file;
    settings[ATTACHMENT_TLS] = c->link.use_tls ? yes : NULL;
    settings[ATTACHMENT_CACERT] = c->link.tls.conf.ca_file;
    settings[ATTACHMENT_CERT] = c->link.tls.conf.client_cert_file;
    settings[ATTACHMENT_KEY] = c->link.tls.conf.client_key_file;
    const char *objection = why_not_obeyed(c, settings);
    return objection == NULL || !ctl_fail("attach", objection);
}

/* A command line with hosts replaces all stored settings. One without hosts changes only the settings that it
 * names. */
static bool take_arguments(struct ctl *c, char *const *given) {
    struct attachment *a = c->attachment;
    bool is_complete = given[ATTACHMENT_SENTINELS] != NULL;
    if (!is_complete && !a->is_stored)
        return ctl_error(
            c, "this machine has no local proxy yet. Name the Torc machines, as in 'torc-ctl attach "
               "10.0.0.1 10.0.0.2 10.0.0.3 --password-file /etc/torc/password'");
    const char *stored = a->settings[ATTACHMENT_SENTINELS];
    a->has_new_sentinels = is_complete && stored && strcmp(stored, given[ATTACHMENT_SENTINELS]) != 0;
    if (given[ATTACHMENT_PORT] || given[ATTACHMENT_BIND]) attachment_set(a, ATTACHMENT_SOCKET, NULL);
    for (enum attachment_setting i = 0; i < ATTACHMENT_SETTINGS; i++)
        if ((given[i] || is_complete) && !attachment_set(a, i, given[i])) return false;
    return attachment_derive(a);
}

/* --- obstacles on this machine --- */

static bool has_no_deployment_file(struct ctl *c) {
    const char *file = access_find_file(c);
    return file == NULL ||
           ctl_error(
               c,
               "this machine has the deployment file %s, so 'torc-ctl up' runs its proxy. If it is no Torc "
               "machine, run 'torc-ctl down' and delete that file first",
               file);
}

static bool suits_runner(struct ctl *c, const struct arguments *given) {
    struct attachment *a = c->attachment;
    const char *socket = a->settings[ATTACHMENT_SOCKET];
    if (!a->uses_units) return true;
    if (given->foreground)
        return ctl_error(c, "systemd runs this machine's local proxy. Leave out --foreground, or run "
                            "'torc-ctl detach' first");
    if (socket && (strncmp(socket, UNITS_SOCKETS_FOLDER "/", strlen(UNITS_SOCKETS_FOLDER "/")) != 0 ||
                   strchr(socket + strlen(UNITS_SOCKETS_FOLDER "/"), '/')))
        return ctl_error(c, "the unit can make a socket only in " UNITS_SOCKETS_FOLDER
                            ". Use --socket " UNITS_SOCKETS_FOLDER "/proxy.sock");
    return a->machine.runner->prepare(&a->machine);
}

static bool has_same_address(const struct attachment *a, const struct address *former,
                             const char *former_bind) {
    const char *bind = a->settings[ATTACHMENT_BIND];
    return strcmp(attachment_address(a).text, former->text) == 0 &&
           strcmp(bind ? bind : "", former_bind) == 0;
}

static bool prepare(struct ctl *c, const struct arguments *given) {
    if (!has_no_deployment_file(c) || !attachment_open(c, given->folder, !given->foreground)) return false;
    struct attachment *a = c->attachment;
    struct address former = attachment_address(a);
    char former_bind[ADDRESS_MAX];
    snprintf(former_bind, sizeof(former_bind), "%s",
             a->settings[ATTACHMENT_BIND] ? a->settings[ATTACHMENT_BIND] : "");
    if (!take_arguments(c, given->settings) || !suits_runner(c, given)) return false;
    if (!a->machine.runner->is_running(&a->machine, &a->proxy)) return local_proxy_has_free_address(c);
    if (has_same_address(a, &former, former_bind)) return true;
    if (former.port && former.port == attachment_address(a).port)
        return ctl_error(
            c, "the running proxy has the port %u, so --bind cannot change. Run 'torc-ctl detach' first",
            former.port);
    return local_proxy_has_free_address(c);
}

/* --- the commands --- */

static int report_waiting(struct ctl *c, const char *reason) {
    ctl_say(c,
            "The proxy listens on %s, but is not ready. %s\nIt keeps trying, and its clients wait meanwhile. "
            "'torc-ctl check' tells when it serves.\n",
            attachment_address(c->attachment).text, reason);
    if (c->json) ctl_print_event("waiting", reason);
    return 0;
}

static bool lacks_shared_options(const struct applied_files *h) {
    for (size_t i = 0; h->proxy_options.len == 0 && i < h->options.count; i++) {
        struct slice name = text_slice(&h->options.items[i]);
        if (h->options.items[i].tag == PROCESS_PROXY ? shared_proxy_options_have(name)
                                                     : slice_is(name, "databases"))
            return true;
    }
    return false;
}

static bool has_right_password(struct ctl *c, const struct record *r) {
    struct findings found = {0};
    local_proxy_check_password(c, r, &found);
    bool ok = found.count == 0 || ctl_error(c, "%s %s", found.all[0].text, found.all[0].fix);
    findings_deinit(&found);
    return ok;
}

/* Names what clients would find different at the deployment's own proxies. */
static void warn_of_differences(struct ctl *c, const struct record *r) {
    const struct attachment *a = c->attachment;
    struct applied_files h = {0};
    applied_files_read(&h, r);
    if (lacks_shared_options(&h))
        ctl_say(c, "Warning: this proxy does not know the deployment's proxy options yet. Run 'torc-ctl "
                   "apply' once on a Torc machine.\n");
    if (!a->settings[ATTACHMENT_PROXY_PASSWORD_FILE] && local_proxy_has_other_password(c, &h))
        ctl_say(c, "Warning: the deployment's proxies give applications another password. Name it with "
                   "--proxy-password-file.\n");
    if (a->settings[ATTACHMENT_PROXY_PASSWORD_FILE] && r->group_count && h.accepted.count == 0)
        ctl_say(c, "Warning: --proxy-password-file is untested, because the deployment has noted no password "
                   "for applications.\n");
    if (r->sentinels[0].site[0] && !a->settings[ATTACHMENT_SITE])
        ctl_say(c,
                "Warning: the deployment has sites, and this proxy is in none. Name its site with --site.\n");
    applied_files_deinit(&h);
}

static int report(struct ctl *c, const struct record *r, struct buf *silence) {
    struct findings found = {0};
    struct buf text = {0};
    CTL_WAIT(w, &c->link, CTL_WAIT_BRIEF_MS) {
        findings_deinit(&found);
        local_proxy_check(c, r, &found);
        if (found.problem_count == 0) break;
    }
    bool is_ready = r->group_count && found.problem_count == 0;
    if (is_ready)
        buf_printf(&text, "Ready. Applications on this machine connect to %s.",
                   attachment_address(c->attachment).text);
    else if (found.count)
        buf_append_str(&text, found.all[0].text);
    else
        buf_printf(&text,
                   "The deployment does not answer, so the password and the addresses are untested (%s). If "
                   "its machines have been replaced, run 'torc-ctl attach' with the current ones.",
                   buf_cstr(silence));
    int code = !is_ready               ? report_waiting(c, buf_cstr(&text))
               : local_proxy_settle(c) ? ctl_done(c, buf_cstr(&text))
                                       : ctl_fail("attach", c->error);
    findings_deinit(&found);
    buf_deinit(&text);
    return code;
}

/* Without systemd, this process stays as the proxy's parent. */
static bool provide_parent(struct ctl *c, const struct arguments *given) {
    struct machine *m = &c->attachment->machine;
    if (c->attachment->uses_units || (children_have_parent(m) && !given->foreground)) return true;
    if (!given->foreground)
        ctl_say(c,
                "The proxy runs until this command ends. It starts at boot only if root runs the installed "
                "torc-ctl under systemd.\n");
    ownership_warn(c, m->folder);
    return children_stay_in_foreground(m);
}

static int attach(struct ctl *c, const struct arguments *given) {
    struct view v = {0};
    struct buf silence = {0}, configuration = {0};
    bool ok = prepare(c, given) && contact_try(c, given->sentinels.ptr, &v, &silence) &&
              has_right_password(c, &v.record) && local_proxy_render(c, &configuration);
    if (ok) warn_of_differences(c, &v.record);
    if (ok && !c->dry_run)
        ok = provide_parent(c, given) && machine_prepare(&c->attachment->machine) &&
             attachment_store(c->attachment) && local_proxy_run(c, buf_slice(&configuration));
    if (ok && c->dry_run && v.record.group_count == 0)
        ctl_say(c, "The deployment does not answer (%s).\n", buf_cstr(&silence));
    int code = !ok          ? ctl_fail("attach", c->error)
               : c->dry_run ? ctl_done(c, "Nothing is in the way. This is a dry run; nothing was changed.")
                            : report(c, &v.record, &silence);
    view_deinit(&v);
    buf_deinit(&silence);
    buf_deinit(&configuration);
    return code;
}

int ctl_attach(struct ctl *c, int count, char **words) {
    struct arguments given = {0};
    int code = read_arguments(c, &given, count, words) ? attach(c, &given) : CTL_USAGE;
    buf_deinit(&given.sentinels);
    return code;
}

int ctl_detach(struct ctl *c, int count, char **words) {
    char *folder = NULL;
    const struct ctl_option options[] = {{"--folder", .value = &folder}, {0}};
    if (!ctl_take_options(options, &count, words) || count) return CTL_USAGE;
    if (!attachment_open(c, folder, false)) return ctl_fail("detach", c->error);
    struct attachment *a = c->attachment;
    if (!a->is_stored && access("/etc/torc", X_OK) != 0 && access("/etc/torc", F_OK) == 0)
        return ctl_fail("detach",
                        "this user has no local proxy, and cannot look into /etc/torc. Run it as root");
    if (!a->is_stored) return ctl_done(c, "This machine has no local proxy.");
    struct address at = attachment_address(a);
    if (c->dry_run) {
        ctl_say(c, "The proxy on %s would be stopped and removed.\n", at.text);
        return ctl_done(c, "This is a dry run; nothing was changed.");
    }
    const struct runner *runner = a->machine.runner;
    if ((runner->stop_all && !runner->stop_all(&a->machine)) ||
        !machine_stop_process(&a->machine, &a->proxy) || !attachment_delete(a))
        return ctl_fail("detach", c->error);
    if (at.port == 0 && address_is_socket(at.text)) unlink(at.text);
    return ctl_done(c, "The local proxy is removed.");
}
