/* Brings the passwords of the user `default` to the lines of the password files, in two steps:
 *
 *      new passwords   every process accepts all lines ─► every process logs in with the last line
 *      old passwords   every process stops accepting what is in no line
 *
 * The last line is the one that remains when the operator deletes the first. So a process that is started
 * from the shortened file accepts the others' logins, even before the next `apply`.
 *
 * A sentinel does not tell which password it sends, and a change in memory may not have reached a process's
 * file. So the first step is repeated in full whenever anything differs, and always before the second. */
#include "common/acl/users.h"
#include "ctl/apply/plan.h"
#include "ctl/deployment/includes.h"
#include "ctl/deployment/proxies.h"
#include "ctl/deployment/stored_passwords.h"

/* The options with which servers and proxies log in to others. */
static const struct login {
    enum process_kind from, to;
    const char *password, *user;
} logins[] = {
    {PROCESS_PROXY, PROCESS_SERVER, "server-password", "server-user"},
    {PROCESS_PROXY, PROCESS_SENTINEL, "sentinel-password", "sentinel-user"},
    {PROCESS_SERVER, PROCESS_SENTINEL, "sentinel-password", "sentinel-user"},
    {PROCESS_SERVER, PROCESS_SERVER, "masterauth", "masteruser"},
};
#define LOGINS_FOR(login)                                                                                    \
    for (const struct login *login = logins; login < logins + CONF_COUNT(logins); login++)

static char *last_password(const struct apply *a, enum process_kind kind) {
    const struct texts *passwords = &a->d->passwords[kind];
    return passwords->count ? passwords->items[passwords->count - 1].bytes : NULL;
}

/* The password that others are to send to this kind now: "" for none, or NULL for no change. */
static const char *login_password(const struct apply *a, enum process_kind kind) {
    if (a->loses_password[kind]) return a->is_open[kind] ? "" : NULL;
    return a->only_open_kinds && !a->is_open[kind] ? NULL : last_password(a, kind);
}

static bool has_value(struct apply *a, const struct layout_process *p, const char *name, const char *value) {
    struct buf actual = {0};
    process_get_option(a, p, name, &actual);
    bool has = strcmp(buf_cstr(&actual), value) == 0;
    buf_deinit(&actual);
    return has;
}

/* A login as another user than `default` is the operator's own. */
static bool is_managed(struct apply *a, const struct layout_process *p, const struct login *login) {
    return login->from == p->kind && login_password(a, login->to) &&
           (has_value(a, p, login->user, "") || has_value(a, p, login->user, "default"));
}

static bool has_own_password(struct apply *a, const struct layout_process *proxy) {
    return !has_value(a, proxy, "default-user", "servers");
}

/* --- comparing --- */

struct differences {
    bool lacks, has_surplus, sends_other;
};

static void compare_user(struct apply *a, const struct layout_process *p, struct differences *out) {
    const struct texts *wanted = &a->d->passwords[p->kind];
    const struct buf *reply = ctl_command(&a->link, "ACL", "LIST", NULL);
    struct texts lines = {0};
    struct users users = {0};
    if (ctl_is_ok(&a->link, reply)) ctl_read_strings(reply, &lines);
    for (size_t i = 0; i < lines.count; i++)
        users_import(&users, text_slice(&lines.items[i]));
    const struct acl_user *user = users_find(&users, SLICE("default"));
    size_t accepted = 0, count = deployment_distinct_passwords(wanted);
    for (size_t i = 0; user && !user->any_password && i < count; i++)
        accepted += acl_user_accepts(user, text_slice(&wanted->items[i]));
    if (user == NULL)
        plan_note(&a->obstacles, "The %s %s does not list its users: %s.", process_kind_name(p->kind),
                  ADDRESS_OF(p).text, a->link.why);
    a->is_open[p->kind] |= user && user->any_password && p->state == LAYOUT_STAYS;
    out->lacks |= user && accepted < count;
    out->has_surplus |= user && user->passwords.count > accepted;
    users_clear(&users);
    texts_clear(&lines);
}

static void compare_proxy(struct apply *a, const struct layout_process *p, struct differences *out) {
    const struct texts *wanted = &a->d->passwords[p->kind];
    struct buf first = {0}, next = {0};
    process_get_option(a, p, "requirepass", &first);
    size_t capacity = 1 + process_get_option(a, p, "requirepass-next", &next);
    size_t present = (first.len > 0) + (next.len > 0);
    size_t accepted =
        (texts_find(wanted, buf_slice(&first)) != NULL) + (texts_find(wanted, buf_slice(&next)) != NULL);
    if (wanted->count > capacity)
        plan_note(&a->obstacles, "The proxy %s takes no second password until it is upgraded.",
                  ADDRESS_OF(p).text);
    a->is_open[p->kind] |= first.len == 0;
    for (size_t i = 0; i < wanted->count; i++) {
        struct slice password = text_slice(&wanted->items[i]);
        out->lacks |= !slice_eq(password, buf_slice(&first)) && !slice_eq(password, buf_slice(&next));
    }
    out->has_surplus |= present > accepted;
    buf_deinit(&first);
    buf_deinit(&next);
}

static bool demands_password(const struct apply *a, const struct layout_process *p) {
    struct ctl_link link;
    if (a->link.login.password == NULL) return false;
    ctl_link_init_like(&link, &a->link);
    link.login = (struct resp_credentials){0};
    bool demands = !ctl_link_reach(&link, process_address(a, p).text, CTL_GIVE_UP_MS) && link.login_rejected;
    ctl_link_deinit(&link);
    return demands;
}

/* A line that has stayed since release 0.3.0 would bring its password back at each restart. */
static void check_included(struct apply *a, const struct layout_process *p, const struct login *login) {
    struct deployment_options all = {0};
    struct local_process local;
    if (p->is_by_hand || p->machine != a->machine.index) return;
    machine_process(&a->machine, p->kind, p->port, &local);
    includes_expand(a->d, p->kind, local.folder, &all);
    const char *included = deployment_options_find(&all, login->password);
    const char *wanted = last_password(a, login->to);
    if (included && strcmp(included, wanted ? wanted : "") != 0)
        plan_note(&a->obstacles,
                  "An included file sets '%s' to another password than the password file. Delete that line "
                  "on every machine.",
                  login->password);
    deployment_options_deinit(&all);
}

static void compare_process(struct apply *a, const struct layout_process *p, struct differences *out) {
    bool has_password = last_password(a, p->kind) != NULL;
    a->loses_password[p->kind] |= !has_password && demands_password(a, p);
    if (has_password && p->kind != PROCESS_PROXY) compare_user(a, p, out);
    if (has_password && p->kind == PROCESS_PROXY && has_own_password(a, p)) compare_proxy(a, p, out);
    if (p->kind == PROCESS_PROXY && !has_password) return; /* it hides its logins from such a client */
    LOGINS_FOR(login) {
        if (!is_managed(a, p, login)) continue;
        check_included(a, p, login);
        out->sends_other |= !has_value(a, p, login->password, last_password(a, login->to));
    }
}

/* --- changing --- */

static void add_rules(const struct texts *passwords, bool only_these, struct texts *command) {
    struct buf rule = {0};
    words_add(command, "ACL", "SETUSER", "default", only_these ? "resetpass" : NULL, NULL);
    if (passwords->count == 0) words_add(command, "nopass", NULL);
    for (size_t i = 0; i < passwords->count; i++) {
        buf_clear(&rule);
        buf_printf(&rule, ">%s", passwords->items[i].bytes);
        words_add(command, buf_cstr(&rule), NULL);
    }
    buf_deinit(&rule);
}

static bool stays_as_it_is(const struct apply *a, enum process_kind kind, bool only_these) {
    return a->d->passwords[kind].count == 0 && !(only_these && a->loses_password[kind]);
}

/* Takes the command's words. */
static bool change(struct apply *a, const struct layout_process *p, struct texts *command) {
    bool ok = process_change(a, p, command);
    texts_clear(command);
    return ok;
}

/* A shared user overrides the configuration at each start, and reaches members that join later. */
static bool share_user(struct apply *a, bool only_these) {
    const struct layout_process *member = a->layout.processes;
    struct texts command = {0};
    const struct buf *reply = NULL;
    if (stays_as_it_is(a, PROCESS_SERVER, only_these)) return true;
    while (member->kind == PROCESS_SERVER &&
           !(observed_of(a, member)->answers && process_is_recorded(a, &a->view.record, member, NULL)))
        member++;
    if (member->kind != PROCESS_SERVER) return ctl_error(a->c, "no member answers");
    words_add(&command, "GUARD", "SHARE", NULL);
    add_rules(&a->d->passwords[PROCESS_SERVER], only_these, &command);
    if (apply_reach(a, member)) reply = ctl_command_despite(&a->link, ERROR_TRYAGAIN, &command);
    texts_clear(&command);
    return ctl_is_ok(&a->link, reply) || ctl_is_error(reply, ERROR_NOTSHARED) ||
           process_fail(a, member, "has not shared the passwords");
}

static bool set_proxy_passwords(struct apply *a, const struct layout_process *p, bool only_these) {
    const struct texts *wanted = &a->d->passwords[p->kind];
    struct differences found = {0};
    struct texts command = {0};
    if (!has_own_password(a, p)) return true;
    compare_proxy(a, p, &found);
    if (!found.lacks && !(only_these && found.has_surplus)) return true;
    words_add(&command, "CONFIG", "SET", "requirepass", wanted->count ? wanted->items[0].bytes : "", NULL);
    if (wanted->count > 1 || !has_value(a, p, "requirepass-next", ""))
        words_add(&command, "requirepass-next", wanted->count > 1 ? wanted->items[1].bytes : "", NULL);
    return change(a, p, &command);
}

static bool set_passwords(struct apply *a, const struct layout_process *p, bool only_these) {
    const struct texts *wanted = &a->d->passwords[p->kind];
    struct texts command = {0};
    if (stays_as_it_is(a, p->kind, only_these)) return true;
    if (p->kind == PROCESS_PROXY) return set_proxy_passwords(a, p, only_these);
    if (p->kind == PROCESS_SERVER && only_these &&
        wanted->count < 2) { /* so that its file forgets the old one */
        words_add(&command, "CONFIG", "SET", "requirepass", wanted->count ? wanted->items[0].bytes : "",
                  NULL);
        if (!change(a, p, &command)) return false;
    }
    add_rules(wanted, only_these, &command);
    if (!change(a, p, &command)) return false;
    const struct buf *saved = p->kind == PROCESS_SENTINEL ? ctl_command(&a->link, "ACL", "SAVE", NULL) : NULL;
    return p->kind != PROCESS_SENTINEL || ctl_is_ok(&a->link, saved) ||
           ctl_is_error(saved, ERROR_NO_ACL_FILE) || process_fail(a, p, "cannot write its ACL file");
}

static bool accept_all(struct apply *a, const struct layout_process *p) {
    return set_passwords(a, p, false);
}

static bool accept_only(struct apply *a, const struct layout_process *p) {
    return set_passwords(a, p, true);
}

/* A file that the operator keeps gets no option that release 0.2.0 would not start with. */
static bool takes_server_password(struct apply *a, const struct layout_process *sentinel) {
    struct buf value = {0};
    bool is_unset = sentinel->is_by_hand && process_get_option(a, sentinel, "server-password", &value);
    buf_deinit(&value);
    return !is_unset;
}

/* An older sentinel has no server-password, and a group may have a login of its own. */
static bool set_sentinel_logins(struct apply *a, const struct layout_process *p) {
    struct ctl_link *l = &a->link;
    const char *of_servers = login_password(a, PROCESS_SERVER),
               *of_sentinels = login_password(a, PROCESS_SENTINEL);
    const struct record *r = &a->view.record;
    bool ok =
        of_sentinels == NULL || ctl_is_ok(l, ctl_command(l, "SENTINEL", "CONFIG", "SET", "sentinel-user", "",
                                                         "sentinel-pass", of_sentinels, NULL));
    if (ok && of_servers && takes_server_password(a, p))
        ok = ctl_is_ok(l, ctl_command(l, "SENTINEL", "CONFIG", "SET", "server-password", of_servers, NULL)) ||
             ctl_failed_with(l, ERROR_INVALID_SETTING);
    for (unsigned i = 0; ok && of_servers && i < r->group_count; i++)
        ok = ctl_is_ok(l, ctl_command(l, "SENTINEL", "SET", r->groups[i].name, "auth-user", "", "auth-pass",
                                      of_servers, NULL)) ||
             ctl_failed_with(l, ERROR_NOT_MONITORED);
    return ok || process_fail(a, p, "has not taken the new login");
}

static bool set_logins(struct apply *a, const struct layout_process *p) {
    struct texts command = {0};
    if (p->kind == PROCESS_SENTINEL) return set_sentinel_logins(a, p);
    LOGINS_FOR(login) {
        if (!is_managed(a, p, login)) continue;
        if (command.count == 0) words_add(&command, "CONFIG", "SET", NULL);
        words_add(&command, login->password, login_password(a, login->to), NULL);
    }
    return command.count == 0 || change(a, p, &command);
}

/* The servers come last, because a later comparison can see what they lack. */
static bool for_all(struct apply *a, bool (*change_one)(struct apply *, const struct layout_process *)) {
    static const enum process_kind order[] = {PROCESS_SENTINEL, PROCESS_PROXY, PROCESS_SERVER};
    for (size_t i = 0; i < CONF_COUNT(order); i++)
        LAYOUT_FOR(p, &a->layout) {
            if (p->kind != order[i] || !observed_of(a, p)->answers) continue;
            if (!apply_reach(a, p)) return process_fail(a, p, "does not answer");
            if (!change_one(a, p)) return false;
        }
    return true;
}

/* A process without a password accepts any login. It must get logins before it demands them, or a connection
 * that is opened in between would stay logged out. */
static bool add_passwords(struct apply *a, const struct step *step) {
    a->only_open_kinds = true;
    bool ok = !(a->is_open[PROCESS_SERVER] || a->is_open[PROCESS_SENTINEL]) || for_all(a, set_logins);
    a->only_open_kinds = false;
    return ok && share_user(a, false) && for_all(a, accept_all) && for_all(a, set_logins);
}

static bool remove_passwords(struct apply *a, const struct step *step) {
    if (!share_user(a, true) || !for_all(a, accept_only)) return false;
    if (deployment_option(a->d, PROCESS_PROXY, "default-user")) proxies_await_users(a->c);
    stored_passwords_drop_former(a->machine.folder);
    memcpy(a->is_open, a->loses_password, sizeof(a->is_open));
    return !memchr(a->is_open, true, sizeof(a->is_open)) || for_all(a, set_logins);
}

void passwords_compare(struct apply *a) {
    struct differences found = {0};
    memset(a->is_open, 0, sizeof(a->is_open));
    memset(a->loses_password, 0, sizeof(a->loses_password));
    LAYOUT_FOR(p, &a->layout) {
        if (p->state == LAYOUT_LEAVES || !observed_of(a, p)->answers) continue;
        if (apply_reach(a, p)) compare_process(a, p, &found);
        process_require_link(a, p);
    }
    if (last_password(a, PROCESS_SERVER)) a->c->server_login.password = last_password(a, PROCESS_SERVER);
    bool opens = memchr(a->loses_password, true, sizeof(a->loses_password));
    a->passwords_match = !found.lacks && !found.has_surplus && !found.sends_other && !opens;
    a->c->deployment->sends_last_password |= a->passwords_match && a->obstacles.count == 0;
    local_proxies_compare(a, found.has_surplus || a->is_open[PROCESS_SERVER] || a->is_open[PROCESS_SENTINEL]);
    if (a->passwords_match) return;
    LAYOUT_FOR(p, &a->layout) {
        if (p->state != LAYOUT_LEAVES && observed_of(a, p)->answers) process_require_config_file(a, p);
    }
    if (found.lacks || found.has_surplus || found.sends_other)
        plan_add(a, STAGE_NEW_PASSWORDS, add_passwords, "%s",
                 memchr(a->is_open, true, sizeof(a->is_open))
                     ? "Require a password. Clients without it will be refused."
                 : found.lacks ? "Accept the new password too, and let all processes log in with it."
                               : "Make sure that all processes log in with the newest password.");
    if (opens)
        plan_add(a, STAGE_OLD_PASSWORDS, remove_passwords,
                 "Stop requiring a password where the file names none.")
            ->shrinks = true;
    else if (found.has_surplus)
        plan_add(a, STAGE_OLD_PASSWORDS, remove_passwords,
                 "Stop accepting passwords that are not in the password files. Clients that still send one "
                 "cannot connect again.");
}

/* A process that does not answer is no obstacle: it is the one that the record must warn later. But a
 * running proxy that has only revoked passwords would reject all its clients. */
void passwords_note(struct apply *a) {
    LAYOUT_FOR(p, &a->layout) {
        if (observed_of(a, p)->is_uncompared) return;
    }
    if (!a->passwords_match || a->applied.salt[0] == '\0' ||
        applied_files_has_later_passwords(&a->applied, a->d))
        return;
    if (applied_files_has_passwords(&a->applied, a->d) ||
        (apply_reach_sentinels(a) && applied_files_store_passwords(a->c, &a->applied, a->d) == STORE_DONE))
        stored_passwords_drop_former(a->machine.folder);
}
