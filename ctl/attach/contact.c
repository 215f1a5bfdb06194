/* The given sentinels may all have been replaced, so the proxy's copy of the record is asked first.
 *
 * During a change of the password, the password file has two lines. The proxy sends the second one unless
 * that is rejected, so the later removal of the first line needs no step on this machine. */
#include "ctl/attach/contact.h"
#include "common/sites/standby.h"
#include "ctl/deployment/access.h"
#include "ctl/deployment/transport.h"
#include <stdio.h>

#define REACH_MS      2000
#define CHANGE_ADVICE "To change to another deployment, run 'torc-ctl detach' first"

static void list_sentinels(struct attachment *a, const struct record *known) {
    const struct record_sentinel *s;
    char at[ADDRESS_MAX];
    struct texts all = {0};
    for (unsigned i = 0; (s = standby_any_sentinel(known, i)); i++)
        texts_add(&all, slice_of(ADDRESS_OF(s).text), 0);
    for (const char *rest = a->settings[ATTACHMENT_SENTINELS]; ctl_next_item(&rest, at, sizeof(at));)
        if (!texts_find(&all, slice_of(at))) texts_add(&all, slice_of(at), 0);
    for (size_t i = 0; i < all.count; i++)
        buf_printf(&a->sentinels, "%s%s", i ? "," : "", all.items[i].bytes);
    (void)buf_cstr(&a->sentinels);
    texts_clear(&all);
}

static void take_logins(struct ctl *c) {
    const struct deployment *d = &c->attachment->deployment;
    c->link.login.password = deployment_password(d, PROCESS_SENTINEL);
    c->server_login.password = deployment_password(d, PROCESS_SERVER);
}

static void take_addresses(struct ctl *c) {
    struct attachment *a = c->attachment;
    struct record known = {0};
    access_recall_of_proxy(c->link.io, a->machine.folder, &known);
    list_sentinels(a, &known);
    c->sentinels = a->sentinels.ptr;
    c->deployment_id = known.deployment;
    record_deinit(&known);
}

static void take_certificates(struct ctl *c) {
    const struct attachment *a = c->attachment;
    struct tls_conf *tls = &c->link.tls.conf;
    c->link.use_tls = a->settings[ATTACHMENT_TLS] != NULL;
    tls->ca_file = a->settings[ATTACHMENT_CACERT];
    tls->client_cert_file = a->settings[ATTACHMENT_CERT];
    tls->client_key_file = a->settings[ATTACHMENT_KEY];
}

bool contact_open(struct ctl *c) {
    if (!attachment_open(c, NULL, false) || !attachment_derive(c->attachment)) return false;
    struct deployment *d = &c->attachment->deployment;
    take_addresses(c);
    if (!c->link.use_tls) take_certificates(c);
    if (c->link.login.password && c->link.login.password != getenv("REDISCLI_AUTH")) return true;
    d->sends_last_password = true;
    take_logins(c);
    if (d->passwords[PROCESS_SENTINEL].count < 2 || ctl_connect_sentinel(c) || !c->link.login_rejected)
        return true;
    d->sends_last_password = false;
    take_logins(c);
    return true;
}

/* --- for `attach` --- */

static bool refuse_transport(struct ctl *c, const char *at, enum transport found, const char *why) {
    if (found == TRANSPORT_PLAIN)
        return ctl_error(c, "the sentinel %s does not use TLS. Name the machines again, without --tls", at);
    if (!c->link.use_tls)
        return ctl_error(c, "the sentinel %s uses TLS. Add --tls, with --cacert, --cert and --key", at);
    return ctl_error(c,
                     "TLS with the sentinel %s fails (%s). Give the deployment's CA with --cacert, and a "
                     "certificate from that CA with --cert and --key",
                     at, why);
}

/* Returns false if the process has rejected every line. */
static bool log_in(struct ctl *c, struct ctl_link *link, enum process_kind kind, const char *at) {
    struct deployment *d = &c->attachment->deployment;
    for (;; d->sends_last_password = false) {
        link->login.password = deployment_password(d, kind);
        ctl_link_reach(link, at, REACH_MS);
        if (!link->login_rejected) return true;
        if (!d->sends_last_password || d->passwords[kind].count < 2) break;
    }
    const char *option =
        kind == PROCESS_SENTINEL
            ? "--password-file, or --sentinel-password-file if the deployment file has that key"
            : "--password-file";
    return ctl_error(c, "the %s %s %s. Name a copy of the deployment's current file with %s",
                     process_kind_name(kind), at,
                     link->login.password ? "rejects the password" : "requires a password", option);
}

/* Returns false if the sentinel rejects the login, or disagrees about TLS. Otherwise `v` has the sentinel's
 * record, or *silence says why there is none. */
static bool try_sentinel(struct ctl *c, const char *text, struct view *v, struct buf *silence) {
    struct ctl_link link;
    struct address at;
    address_parse(&at, text);
    ctl_link_init_like(&link, &c->link);
    link.login = (struct resp_credentials){0};
    enum transport found = transport_probe(&link, &at, c->link.use_tls);
    bool ok = found == TRANSPORT_UNKNOWN ||
              (found == TRANSPORT_AGREES ? log_in(c, &link, PROCESS_SENTINEL, text)
                                         : refuse_transport(c, text, found, link.why));
    bool answers = ok && found == TRANSPORT_AGREES && view_fetch(v, &link);
    if (ok && v->is_no_sentinel)
        ok = ctl_error(
            c, "%s is not a sentinel of Torc. Name each machine with its sentinel's port, by default 26379",
            text);
    if (answers && c->deployment_id && v->record.deployment && v->record.deployment != c->deployment_id)
        ok = ctl_error(c, "the sentinel %s belongs to another deployment than this machine's proxy serves%s",
                       text,
                       c->attachment->has_new_sentinels ? "" : ". " CHANGE_ADVICE); /* or try_named adds it */
    if (!ok) view_deinit(v);
    if (ok && v->record.group_count == 0)
        buf_printf(silence, "%s%s: %s", silence->len ? "; " : "", text,
                   answers ? "it has no deployment yet" : link.why);
    ctl_link_deinit(&link);
    return ok;
}

/* The first primary that answers stands for all servers. */
static bool try_servers(struct ctl *c, const struct record *r) {
    struct ctl_link link;
    bool ok = true;
    ctl_link_init_like(&link, &c->link);
    for (unsigned i = 0; i < r->group_count && ok && !link.up && !link.timed_out; i++)
        ok = log_in(c, &link, PROCESS_SERVER, ADDRESS_OF(record_primary(&r->groups[i])).text);
    ctl_link_deinit(&link);
    return ok;
}

static bool has_usable_certificates(struct ctl *c) {
    struct conf_error err;
    return !c->link.use_tls || tls_to_connect(&c->link.tls, &err) || ctl_error(c, "%s", err.text);
}

/* The address of a sentinel that has left may be another program's by now. So if one sentinel gives a record,
 * rejections at other addresses do not count. */
static bool try_sentinels(struct ctl *c, const char *list, struct view *v, struct buf *silence) {
    char at[ADDRESS_MAX];
    bool has_obstacle = false;
    buf_clear(silence);
    while (v->record.group_count == 0 && ctl_next_item(&list, at, sizeof(at))) {
        view_deinit(v);
        has_obstacle |= !try_sentinel(c, at, v, silence);
    }
    if (v->record.group_count) c->error[0] = '\0';
    return v->record.group_count || !has_obstacle;
}

/* The proxy would stay with its deployment, whatever sentinels it is given. So new ones must prove that they
 * belong to it. */
static bool try_named(struct ctl *c, const char *named, struct view *v, struct buf *silence) {
    char reason[sizeof(c->error)];
    bool are_new = c->attachment->has_new_sentinels, ok = try_sentinels(c, named, v, silence);
    if (v->record.group_count || !are_new) return ok;
    snprintf(reason, sizeof(reason), "%s", ok ? buf_cstr(silence) : c->error);
    c->error[0] = '\0';
    return ctl_error(c, "the named machines cannot replace the former ones: %.400s. " CHANGE_ADVICE, reason);
}

bool contact_try(struct ctl *c, const char *named, struct view *v, struct buf *silence) {
    char at[ADDRESS_MAX];
    struct address address;
    take_addresses(c);
    take_certificates(c);
    c->attachment->deployment.sends_last_password = true;
    if (!has_usable_certificates(c)) return false;
    for (const char *rest = c->sentinels; ctl_next_item(&rest, at, sizeof(at));)
        if (address_parse(&address, at)) roll_call_add(c->link.roll_call, address);
    if (named && c->deployment_id && !try_named(c, named, v, silence)) return false;
    return try_sentinels(c, c->sentinels, v, silence) && try_servers(c, &v->record);
}
