/* Tries every password that this machine knows, since an edit may not have been applied yet (see proxies.h).
 */
#include "ctl/deployment/proxies.h"
#include "common/metrics/info_text.h"
#include "ctl/deployment/file.h"

#define REACH_MS 1000
#define POLL_MS  1600 /* the interval of proxy/users/acl_poller.c, and its longest round */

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

void proxies_check(const struct ctl *c, struct findings *out) {
    const struct deployment *d = c->deployment;
    struct ctl_link link;
    ctl_link_init_like(&link, &c->link);
    for (unsigned i = 0; d && i < d->machine_count; i++) {
        if (!d->machines[i].runs[PROCESS_PROXY] || reach(&link, d, i) || !link.login_rejected) continue;
        findings_add(out, FINDING_PROBLEM, "",
                     "The proxy %s accepts no password that the deployment file names.",
                     address_on(d, i).text);
        findings_fix(out,
                     "Copy the current password files to all machines. Then run 'torc-ctl down' and "
                     "'torc-ctl up' on %s.",
                     d->machines[i].host);
    }
    ctl_link_deinit(&link);
}
