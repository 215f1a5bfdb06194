/* A proxy's connections stay logged in when its password or certificate stops working. Its clients would get
 * errors only at the next failover, so that is a problem now. */
#include "ctl/deployment/proxy_steps.h"
#include "common/acl/user.h"
#include "common/metrics/info_text.h"
#include "common/protocol/introduction.h"

#define SERVER_MS 1000
#define SOON_S    ((int64_t)14 * 24 * 3600)

#define FIX_PASSWORD     "Copy the current password file there, and run 'torc-ctl attach' again."
#define FIX_CERTIFICATES "Replace the certificate files there."

static const struct {
    enum finding_kind kind;
    const char *what, *fix;
} needs[PROXY_NEEDS] = {
    [PROXY_OTHER_RELEASE] = {FINDING_NOTICE, "that run another release than the sentinel",
                             "Install the sentinel's release there, and run 'torc-ctl attach' again."},
    [PROXY_OLDER_PASSWORD] = {FINDING_NOTICE, "that still use the older password", FIX_PASSWORD},
    [PROXY_REFUSED_PASSWORD] = {FINDING_PROBLEM, "whose password is not accepted for new connections",
                                FIX_PASSWORD},
    [PROXY_REFUSED_LOGIN] = {FINDING_NOTICE, "of an older release that have logged in with a former password",
                             "Make sure that they have the current password."},
    [PROXY_OTHER_CA] = {FINDING_NOTICE,
                        "that trust other CAs than the sentinel, or have a certificate from another CA",
                        "If the CA is being replaced, copy the current files there before the next step."},
    [PROXY_EXPIRES_SOON] = {FINDING_NOTICE, "whose certificate expires within two weeks", FIX_CERTIFICATES},
    [PROXY_EXPIRED] = {FINDING_PROBLEM, "whose certificate has expired", FIX_CERTIFICATES},
};

/* --- passwords --- */

void proxy_steps_add_mark(struct texts *marks, struct slice password) {
    char hash[ACL_HASH_LEN + 1];
    acl_hash(password, hash);
    texts_add(marks, (struct slice){hash, PASSWORD_MARK_LEN}, 0);
}

static bool is_mark_of(struct slice mark, const char *password) {
    char hash[ACL_HASH_LEN + 1];
    acl_hash(slice_of(password), hash);
    return slice_eq(mark, (struct slice){hash, PASSWORD_MARK_LEN});
}

static const struct texts *file_passwords(const struct proxy_steps *s, enum process_kind kind) {
    static const struct texts none;
    return s->ctl->deployment ? &s->ctl->deployment->passwords[kind] : &none;
}

/* The line of the password file, from 1, or 0. */
static size_t line_of(const struct proxy_steps *s, enum process_kind kind, struct slice mark) {
    const struct texts *passwords = file_passwords(s, kind);
    size_t line = passwords->count;
    while (line && !is_mark_of(mark, passwords->items[line - 1].bytes))
        line--;
    return line;
}

/* Until `apply` has run, the file's last line would lock a proxy out. */
static bool accepts_newest(const struct proxy_steps *s, enum process_kind kind) {
    for (size_t i = 0; i < s->accepted[kind].count; i++)
        if (line_of(s, kind, text_slice(&s->accepted[kind].items[i])) == file_passwords(s, kind)->count)
            return true;
    return false;
}

static unsigned judge_login(const struct proxy_steps *s, enum process_kind kind, struct slice mark,
                            enum proxy_need if_refused) {
    if (mark.len == 0 || s->accepted[kind].count == 0) return 0;
    if (texts_find(&s->accepted[kind], mark) == NULL) return 1U << if_refused;
    bool is_older = line_of(s, kind, mark) < file_passwords(s, kind)->count && accepts_newest(s, kind);
    return (unsigned)is_older << PROXY_OLDER_PASSWORD;
}

/* A password that the deployment has never had is the proxy's own. */
static unsigned judge_clients(const struct proxy_steps *s, struct slice items) {
    struct slice first = info_text_item(items, "clients"), next = info_text_item(items, "clients-next");
    size_t line = line_of(s, PROCESS_PROXY, first), next_line = line_of(s, PROCESS_PROXY, next);
    if (next_line > line) line = next_line;
    if (info_text_item(items, "revoked").len ||
        (line == 0 && (texts_find(&s->revoked, first) || texts_find(&s->revoked, next))))
        return 1U << PROXY_REFUSED_PASSWORD;
    bool is_older =
        line && line < file_passwords(s, PROCESS_PROXY)->count && accepts_newest(s, PROCESS_SENTINEL);
    return (unsigned)is_older << PROXY_OLDER_PASSWORD;
}

static unsigned judge_passwords(const struct proxy_steps *s, struct slice items) {
    return judge_login(s, PROCESS_SERVER, info_text_item(items, "server"), PROXY_REFUSED_PASSWORD) |
           judge_login(s, PROCESS_SENTINEL, info_text_item(items, "sentinel"), PROXY_REFUSED_PASSWORD) |
           judge_login(s, PROCESS_SENTINEL, info_text_item(items, "login"), PROXY_REFUSED_LOGIN) |
           judge_clients(s, items);
}

/* --- the proxies --- */

static bool differs(struct slice items, struct slice sentinel, const char *name) {
    struct slice value = info_text_item(items, name);
    return value.len && !slice_eq(value, info_text_item(sentinel, name));
}

/* A proxy's certificate that lasts as long as the sentinel's is assumed to be renewed with it, however soon
 * both expire. */
static unsigned judge_certificates(const struct proxy_steps *s, struct slice items, struct slice sentinel) {
    int64_t now_s = io_wall_us(s->ctl->link.io) / 1000000;
    int64_t expires_s = info_text_number(info_text_item(items, "expires"));
    unsigned found = (unsigned)(differs(items, sentinel, "ca") || differs(items, sentinel, "issuer"))
                     << PROXY_OTHER_CA;
    if (expires_s == 0) return found;
    if (expires_s <= now_s) return found | 1U << PROXY_EXPIRED;
    bool is_soon =
        expires_s < now_s + SOON_S && expires_s < info_text_number(info_text_item(sentinel, "expires"));
    return found | (unsigned)is_soon << PROXY_EXPIRES_SOON;
}

static bool has_address_of_file(const struct deployment *d, const struct proxy_process *p) {
    int at = deployment_machine_at(d, p->ip);
    if (p->is_introduced && p->port != d->ports[PROCESS_PROXY]) return false;
    for (unsigned i = 0; i < d->machine_count; i++)
        if (d->machines[i].runs[PROCESS_PROXY] &&
            (at == (int)i || (deployment_is_loopback(p->ip) && deployment_is_loopback(d->machines[i].host))))
            return true;
    return false;
}

static bool may_be_of_file(const struct proxy_steps *s, const struct listed_proxy *proxy) {
    for (unsigned i = 0; i < proxy->process_count; i++)
        if (texts_find(&s->managed, info_text_item(proxy->processes[i].items, "id"))) return true;
    return s->ctl->deployment && has_address_of_file(s->ctl->deployment, proxy->processes);
}

/* The deployment file has one proxy on a machine. A proxy that has not reported its port is sorted first at
 * its address, and counts only if no later one there can be the file's. */
static bool is_of_file(const struct proxy_steps *s, const struct proxy_list *list,
                       const struct listed_proxy *proxy) {
    for (const struct listed_proxy *other = proxy + 1;
         !proxy->processes->is_introduced && other < list->all + list->count; other++)
        if (strcmp(other->processes->ip, proxy->processes->ip) == 0 && may_be_of_file(s, other)) return false;
    return may_be_of_file(s, proxy);
}

/* A former process keeps its release until its last client leaves, but it must be able to log in. */
void proxy_steps_find(struct proxy_steps *s, const struct proxy_list *list) {
    for (const struct listed_proxy *proxy = list->all; proxy < list->all + list->count; proxy++) {
        if (is_of_file(s, list, proxy)) continue;
        struct slice newest = proxy->processes->items;
        unsigned found = judge_certificates(s, newest, list->sentinel);
        if (!slice_eq(info_text_item(newest, "release"), info_text_item(list->sentinel, "release")))
            found |= 1U << PROXY_OTHER_RELEASE;
        for (unsigned i = 0; i < proxy->process_count; i++)
            found |= judge_passwords(s, proxy->processes[i].items);
        for (enum proxy_need need = 0; need < PROXY_NEEDS; need++)
            if (found & 1U << need && texts_find(&s->titles[need], slice_of(proxy->title)) == NULL)
                texts_add(&s->titles[need], slice_of(proxy->title), 0);
    }
}

void proxy_steps_name(const struct proxy_steps *s, enum proxy_need need, size_t shown_max, struct buf *out) {
    const struct texts *titles = &s->titles[need];
    for (size_t i = 0; i < titles->count && i < shown_max; i++)
        buf_printf(out, "%s%s", i ? ", " : "", titles->items[i].bytes);
    if (titles->count > shown_max) buf_printf(out, ", and %zu more", titles->count - shown_max);
}

const char *proxy_steps_fix(enum proxy_need need) {
    return needs[need].fix;
}

void proxy_steps_deinit(struct proxy_steps *s) {
    for (enum process_kind kind = 0; kind < PROCESS_KINDS; kind++)
        texts_clear(&s->accepted[kind]);
    for (enum proxy_need need = 0; need < PROXY_NEEDS; need++)
        texts_clear(&s->titles[need]);
    texts_clear(&s->revoked);
    texts_clear(&s->managed);
}

/* --- check --- */

static bool all_send(const struct proxy_list *list, const char *password) {
    for (const struct listed_proxy *proxy = list->all; proxy < list->all + list->count; proxy++)
        for (unsigned i = 0; i < proxy->process_count; i++) {
            struct slice mark = info_text_item(proxy->processes[i].items, "server");
            if (mark.len && !is_mark_of(mark, password)) return false;
        }
    return true;
}

/* One server stands for all, because the sentinels report a server whose users differ. */
static void ask_server(const struct ctl *c, const struct view *v, struct texts *marks) {
    const struct record_group *g = v->record.groups;
    const struct texts *of_file = c->deployment ? &c->deployment->passwords[PROCESS_SERVER] : NULL;
    const char *newest =
        of_file && of_file->count ? of_file->items[of_file->count - 1].bytes : c->server_login.password;
    struct ctl_link link;
    unsigned i = 0;
    if (v->record.group_count == 0 || newest == NULL || all_send(&v->proxies, newest)) return;
    while (i + 1 < g->member_count && view_members(v, g)[i].down)
        i++;
    ctl_server_link_init(c, &link);
    struct slice user = ctl_reply_bytes(ctl_link_reach(&link, ADDRESS_OF(&g->members[i]).text, SERVER_MS)
                                            ? ctl_command(&link, "ACL", "GETUSER", "default", NULL)
                                            : NULL);
    for (struct slice hash = {0}; resp_next_element(resp_field_value(user, "passwords"), &hash);)
        if (resp_first_token(hash).text.len == ACL_HASH_LEN)
            texts_add(marks, (struct slice){resp_first_token(hash).text.ptr, PASSWORD_MARK_LEN}, 0);
    ctl_link_deinit(&link);
}

void proxy_steps_check(const struct ctl *c, struct view *v) {
    struct proxy_steps s = {.ctl = c};
    struct slice marks = info_text_item(v->proxies.sentinel, "accepts");
    for (size_t at = 0; at + PASSWORD_MARK_LEN <= marks.len; at += PASSWORD_MARK_LEN)
        texts_add(&s.accepted[PROCESS_SENTINEL], (struct slice){marks.ptr + at, PASSWORD_MARK_LEN}, 0);
    ask_server(c, v, &s.accepted[PROCESS_SERVER]);
    proxy_steps_find(&s, &v->proxies);
    for (enum proxy_need need = 0; need < PROXY_NEEDS; need++) {
        struct buf names = {0};
        if (s.titles[need].count == 0) continue;
        proxy_steps_name(&s, need, PROXY_LIST_SHOWN_MAX, &names);
        findings_add(&v->findings, needs[need].kind, NULL, "Local proxies %s: %s.", needs[need].what,
                     buf_cstr(&names));
        findings_fix(&v->findings, "%s", needs[need].fix);
        buf_deinit(&names);
    }
    proxy_steps_deinit(&s);
}
