/* `torc-ctl upgrade`: brings every process to the release of this torc-ctl, which must be installed on all
 * machines. What is left to do is read from the processes, so a repeated run goes on where one has stopped.
 */
#include "common/base/num.h"
#include "common/io/io_private_file.h"
#include "ctl/commands/commands.h"
#include "ctl/core/data_risk.h"
#include "ctl/deployment/includes.h"
#include "ctl/deployment/layout.h"
#include "ctl/deployment/machine_setup.h"
#include "ctl/deployment/proxy_steps.h"
#include "ctl/upgrade/rolling.h"
#include <stdio.h>
#include <stdlib.h>

#define TIMEOUT_MAX_S 1000000

static bool is_outdated(const struct remote *p) {
    return !p->obstacle[0] && strcmp(p->verdict.installed, version_release()) != 0;
}

/* Names each machine that lacks the release once. */
static bool is_installed_everywhere(struct rolling *r) {
    unsigned count = 0;
    ROLLING_FOR(p, r) {
        bool is_first = is_outdated(p);
        for (const struct remote *before = r->all; before < p; before++)
            is_first &= !is_outdated(before) || strcmp(before->address.host, p->address.host) != 0;
        if (!is_first) continue;
        ctl_say(r->ctl, "%s has %s installed for %s.\n", p->address.host,
                p->verdict.installed[0] ? p->verdict.installed : "a program older than 0.3.0", p->title);
        count++;
    }
    return count == 0 ||
           ctl_error(r->ctl,
                     "this torc-ctl is %s, and %u machine%s another release. Install the same package "
                     "on all machines",
                     version_release(), count, count == 1 ? " has" : "s have");
}

static unsigned select_processes(struct rolling *r) {
    unsigned count = 0;
    ROLLING_FOR(p, r) {
        p->is_selected = p->verdict.is_replaced || strcmp(p->running, version_release()) != 0;
        count += p->is_selected;
    }
    return count;
}

/* Returns false if the server's files are unreadable. A shared option overrides them. */
static bool read_risks(struct remote *p, const char *folder) {
    static const char *const defaults[][2] = {{"appendonly", "no"}, {"save", "3600 1"}, {"maxmemory", "0"}};
    struct deployment_options next = {0};
    struct buf shared = {0}, text = {0}, *risks = &p->verdict.risks;
    includes_read_configuration(folder, &next);
    bool is_read = next.count > 0;
    io_private_file_read(p->link.io, folder, "torc.shared", &shared);
    for (size_t i = 0; is_read && i < sizeof(defaults) / sizeof(*defaults); i++) {
        const char *name = defaults[i][0], *value = deployment_options_find(&next, name);
        buf_clear(&text);
        buf_printf(&text, " option %s ", name);
        if (strstr(buf_cstr(&shared), buf_cstr(&text))) continue;
        ctl_field(ctl_reply_bytes(ctl_command(&p->link, "CONFIG", "GET", name, NULL)), name, &text);
        if (data_risk_of(&p->link, name, value ? value : defaults[i][1], buf_cstr(&text)) == DATA_RISK_LOSS)
            buf_printf(risks, "%s%s", risks->len ? ", " : "", name);
    }
    deployment_options_deinit(&next);
    buf_deinit(&shared);
    buf_deinit(&text);
    return is_read;
}

/* A server of release 0.3.0 reports no risks, so only its own machine can find them. */
static bool add_unreported_risks(struct rolling *r) {
    const struct deployment *d = r->ctl->deployment;
    struct machine m;
    struct local_process local;
    if (r->accepts_risks || d == NULL || !deployment_option(d, PROCESS_SERVER, "include")) return true;
    if (!machine_init(&m, r->ctl)) return false;
    ROLLING_FOR(p, r) {
        if (!p->is_selected || p->kind != REMOTE_SERVER || p->verdict.tells_labels) continue;
        machine_process(&m, PROCESS_SERVER, p->address.port, &local);
        if (m.index < 0 || deployment_machine_at(d, p->address.host) != m.index ||
            !read_risks(p, local.folder))
            ctl_say(r->ctl,
                    "Note: %s does not tell whether its included files endanger its data. To check that, run "
                    "'torc-ctl --dry-run upgrade%s' on its machine first.\n",
                    p->title, r->accepts_problems ? " --force" : "");
    }
    return true;
}

/* The record has no proxies. */
static bool list_proxies_of_file(struct ctl *c, struct texts *out) {
    struct layout layout = {0};
    struct buf error = {0};
    bool ok = layout_compute(&layout, c->deployment, NULL, &error) || ctl_error(c, "%s", buf_cstr(&error));
    LAYOUT_FOR(p, &layout) {
        if (p->kind == PROCESS_PROXY) texts_add(out, slice_of(ADDRESS_OF(p).text), 0);
    }
    layout_deinit(&layout);
    buf_deinit(&error);
    return ok;
}

static int stop(struct ctl *c, const char *what) {
    fprintf(stderr, "torc-ctl: %s: %s.\nThen run 'torc-ctl upgrade' again.\n", what, c->error);
    return 1;
}

/* Every sentinel is asked, because the last to restart may not have all proxies yet. */
static void find_local_proxies(struct rolling *r, struct proxy_steps *steps) {
    struct view v = {0};
    struct ctl_link link;
    ctl_link_init_like(&link, &r->ctl->link);
    ROLLING_FOR(p, r) {
        if (p->kind == REMOTE_SENTINEL && ctl_link_reach(&link, p->address.text, CTL_GIVE_UP_MS) &&
            view_list_proxies(&v, &link))
            proxy_steps_find(steps, &v.proxies);
    }
    ctl_link_deinit(&link);
    view_deinit(&v);
}

static int finish(struct rolling *r, bool has_proxies) {
    struct ctl *c = r->ctl;
    struct proxy_steps steps = {.ctl = c};
    const struct texts *left = &steps.titles[PROXY_OTHER_RELEASE];
    char sentence[VERSION_RELEASE_MAX + 96];
    find_local_proxies(r, &steps);
    if (left->count)
        ctl_say(c,
                "These local proxies still run another release. Install %s there, and run 'torc-ctl attach' "
                "again:\n",
                version_release());
    for (size_t i = 0; i < left->count; i++) {
        ctl_say(c, "  %s\n", left->items[i].bytes);
        if (c->json) ctl_print_event("local-proxy", left->items[i].bytes);
    }
    snprintf(sentence, sizeof(sentence), "All %s run %s.",
             !has_proxies  ? "servers and sentinels"
             : left->count ? "other processes"
                           : "processes",
             version_release());
    proxy_steps_deinit(&steps);
    return ctl_done(c, sentence);
}

static int upgrade(struct rolling *r, const struct texts *proxies) {
    struct ctl *c = r->ctl;
    if (!rolling_open(r, proxies) || !is_installed_everywhere(r)) return stop(c, "nothing was restarted");
    if (proxies->count == 0 && c->deployment == NULL)
        ctl_say(c, "Note: no proxy is known. Name them with --proxies host:port,…\n");
    if (select_processes(r) == 0) return finish(r, proxies->count > 0);
    if (!add_unreported_risks(r) || !rolling_prepare(r)) return stop(c, "nothing was restarted");
    if (!ctl_confirm(c)) return ctl_declined(c);
    if (!rolling_run(r)) return stop(c, "the upgrade has stopped");
    if (proxies->count) ctl_say(c, "A proxy's former process serves its clients until they disconnect.\n");
    return finish(r, proxies->count > 0);
}

int ctl_upgrade(struct ctl *c, int count, char **words) {
    struct rolling r = {
        .ctl = c, .release = version_release(), .proxy_login.password = getenv("TORC_PROXY_PASSWORD")};
    char *list = NULL, *timeout = NULL, address[ADDRESS_MAX];
    const struct ctl_option options[] = {{"--proxies", .value = &list},
                                         {"--timeout", .value = &timeout},
                                         {"--force", .flag = &r.accepts_problems},
                                         {"--shrink", .flag = &r.accepts_risks},
                                         {"--by-hand", .flag = &r.accepts_by_hand},
                                         {0}};
    if (!ctl_take_options(options, &count, words) || count || (list && !ctl_is_list(list))) return CTL_USAGE;
    if (timeout && (!num_parse_int64(timeout, strlen(timeout), &r.timeout_s) || r.timeout_s < 1 ||
                    r.timeout_s > TIMEOUT_MAX_S))
        return CTL_USAGE;
    r.accepts_less_memory = r.accepts_risks;
    r.accepts_downtime = r.accepts_problems;
    struct texts proxies = {0};
    for (const char *rest = list; rest && ctl_next_item(&rest, address, sizeof(address));)
        texts_add(&proxies, slice_of(address), 0);
    bool is_listed = list || c->deployment == NULL || list_proxies_of_file(c, &proxies);
    int code = is_listed ? upgrade(&r, &proxies) : stop(c, "nothing was restarted");
    rolling_close(&r);
    texts_clear(&proxies);
    return code;
}
