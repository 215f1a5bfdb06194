/* A start gives each process the passwords of the files. That is refused if it would revive a revoked
 * password, drop the last one or one that was set at run time, or cut the process off from those that run. */
#include "ctl/deployment/up_passwords.h"
#include "ctl/deployment/acl_file.h"
#include "ctl/deployment/applied_files.h"
#include "ctl/deployment/image.h"
#include "ctl/deployment/stored_passwords.h"

#define REACH_MS 1000

/* How a process's configuration differs from the password files. */
struct change {
    struct local_process local;
    bool exists, is_running, was_at_run_time;
    bool was_open;     /* it has no password */
    bool rejects_all;  /* of the files' logins */
    bool gains, loses; /* the files let in a login that it rejects, or lack one of its passwords */
};

static struct change change_of(struct machine *m, const struct layout_process *p) {
    const struct texts *wanted = &m->deployment->passwords[p->kind];
    struct stored_passwords stored;
    struct change change = {0};
    if (m->index < 0 || p->is_by_hand || !machine_has(m, p)) return change;
    machine_process(m, p->kind, p->port, &change.local);
    change.exists = stored_passwords_read(&stored, m->ctl->link.io, change.local.folder, p->kind);
    const struct acl_user *user = stored.users.list[0];
    size_t accepted = 0, count = deployment_distinct_passwords(wanted);
    for (size_t i = 0; i < count; i++)
        accepted += acl_user_accepts(user, text_slice(&wanted->items[i]));
    change.was_at_run_time = stored.has_changed_at_run_time;
    change.was_open = change.exists && user->any_password;
    change.gains = !user->any_password && (accepted < count || count == 0);
    change.rejects_all = change.gains && accepted == 0;
    change.loses = user->passwords.count > accepted;
    change.is_running = change.exists && m->runner->is_running(m, &change.local);
    stored_passwords_deinit(&stored);
    return change;
}

/* --- refusals --- */

static const char *how_to_reset(void) {
    return image_is_in_use()
               ? "stop the deployment's containers, and start each with --reset-passwords added to its "
                 "command"
               : "run 'torc-ctl down' on all machines, and then 'torc-ctl up --reset-passwords' on each";
}

static bool fail_outdated(struct machine *m) {
    return ctl_error(
        m->ctl,
        "the deployment's passwords have been changed, and the password files that %s names are "
        "outdated. Copy the current ones to this machine, and repeat this command. To go back to "
        "the earlier passwords instead, %s",
        m->deployment->path, how_to_reset());
}

static bool fail_mismatch(struct machine *m) {
    return ctl_error(
        m->ctl,
        "the password files must match those of the running processes. If the files are new, %s. "
        "If they are outdated, copy the current ones to this machine",
        image_is_in_use() ? "stop all containers of the deployment, and then start each with the new files"
                          : "run 'torc-ctl apply' while all machines are up, and start a stopped one with "
                            "the former files. Or else run 'torc-ctl down' on all machines, and then "
                            "'torc-ctl up' on each");
}

static bool accepts(struct machine *m, const char *address, char *password, bool *rejects) {
    struct ctl_link link;
    ctl_link_init_like(&link, &m->ctl->link);
    link.login = (struct resp_credentials){.password = password};
    bool is_accepted = ctl_link_reach(&link, address, REACH_MS);
    if (rejects) *rejects = link.login_rejected;
    ctl_link_deinit(&link);
    return is_accepted;
}

static bool logs_in_with_files(const struct machine *m, const struct existence *found) {
    const char *const used[] = {[PROCESS_SERVER] = m->ctl->server_login.password,
                                [PROCESS_SENTINEL] = m->ctl->link.login.password};
    for (enum process_kind kind = PROCESS_SERVER; kind <= PROCESS_SENTINEL; kind++)
        if (used[kind] && texts_find(&m->deployment->former_passwords[kind], slice_of(used[kind])))
            return false;
    return found->view.record.group_count || !found->login_rejected;
}

/* `is_unedited`: the password files are those that were applied last. */
static bool may_change(struct machine *m, const struct change *change, const struct existence *found,
                       bool is_unedited, bool resets) {
    enum process_kind kind = change->local.kind;
    if (resets && change->is_running && (change->gains || change->loses))
        return ctl_error(m->ctl, "%s runs with other passwords. To reset them, %s", change->local.name,
                         how_to_reset());
    if (!resets && is_unedited && change->was_at_run_time && change->gains)
        return ctl_error(
            m->ctl,
            "the password of %s was changed at run time, and this command would drop it. To keep it, put it "
            "into a file, name that as %spassword-file in %s, and repeat this command. To drop it, %s",
            change->local.name,
            kind == PROCESS_PROXY      ? "proxy-"
            : kind == PROCESS_SENTINEL ? "sentinel-"
                                       : "",
            m->deployment->path,
            change->is_running ? "run 'torc-ctl down', and then 'torc-ctl up --reset-passwords'"
                               : "run 'torc-ctl up --reset-passwords'");
    if (change->is_running && change->rejects_all && kind != PROCESS_PROXY && logs_in_with_files(m, found))
        return ctl_error(
            m->ctl, "%s still runs with an earlier password. Run 'torc-ctl down', and then 'torc-ctl up'",
            change->local.name);
    /* Running processes without a password send none. A new sentinel would begin to join, and then block
     * every change of the record. */
    bool is_new_sentinel = kind == PROCESS_SENTINEL && !change->exists;
    bool gets_first = (change->was_open || is_new_sentinel) && !change->is_running && kind != PROCESS_PROXY &&
                      m->deployment->passwords[kind].count;
    return !(gets_first && found->view.record.group_count && accepts(m, found->sentinel.text, NULL, NULL)) ||
           fail_mismatch(m);
}

static bool keeps_a_password(struct machine *m, const struct change *change) {
    return !change->exists || change->was_open || !change->loses ||
           m->deployment->passwords[change->local.kind].count ||
           ctl_error(
               m->ctl,
               "%s has a password, but %s names none, so nothing was changed. To remove the password, %s%s",
               change->local.name, m->deployment->path,
               change->is_running ? "run 'torc-ctl apply --shrink' while all machines are up. Or else " : "",
               how_to_reset());
}

bool up_passwords_check(struct machine *m, const struct layout *l, const struct existence *found,
                        enum up_passwords_occasion occasion) {
    bool resets = occasion == UP_PASSWORDS_RESET;
    struct applied_files here = {0}, live = {0};
    const struct applied_files *current = found->view.record.group_count ? &live : &here;
    applied_files_recall(&here, m->ctl->link.io, m->folder);
    applied_files_read(&live, &found->view.record);
    bool ok = resets || !applied_files_has_later_passwords(current, m->deployment) || fail_outdated(m);
    bool is_applied = applied_files_has_passwords(current, m->deployment);
    m->ctl->deployment->sends_last_password = is_applied;
    LAYOUT_FOR(p, l) {
        struct change change = change_of(m, p);
        change.is_running &= occasion != UP_PASSWORDS_RESTART;
        ok = ok && may_change(m, &change, found, applied_files_has_passwords(&here, m->deployment), resets) &&
             (resets || is_applied || keeps_a_password(m, &change));
    }
    applied_files_deinit(&here);
    applied_files_deinit(&live);
    return ok && (logs_in_with_files(m, found) || fail_mismatch(m));
}

/* --- the start --- */

bool up_passwords_prepare(struct machine *m, const struct layout *l, bool resets) {
    LAYOUT_FOR(p, l) {
        struct change change = change_of(m, p);
        if (change.loses)
            ctl_say(m->ctl, "%s has a password that is in no password file, and drops it %s.\n",
                    change.local.name, change.is_running ? "at its next start" : "now");
        if (change.exists && (resets || change.gains || change.loses) &&
            !acl_file_set_passwords(m, &change.local))
            return false;
        /* See server/coordination/shared/default_user.h. */
        bool overrides_shared = resets || (change.loses && !change.gains);
        if (overrides_shared && p->kind == PROCESS_SERVER && change.exists && !change.is_running &&
            !((m->runner->prepare == NULL || m->runner->prepare(m)) &&
              machine_write(m, change.local.folder, "torc.passwords", SLICE(""))))
            return false;
    }
    return stored_passwords_keep_former(m->ctl, m->folder);
}

/* A server's shared user `default` overrides its configuration. */
static bool servers_accept(struct machine *m, const struct layout *l) {
    LAYOUT_FOR(p, l) {
        bool rejects = false;
        if (p->kind == PROCESS_SERVER && !p->is_by_hand && machine_has(m, p))
            accepts(m, ADDRESS_OF(p).text, m->ctl->server_login.password, &rejects);
        if (rejects)
            return ctl_error(
                m->ctl,
                "the server %s has another password than %s names, because its user default was changed at "
                "run time or is in an ACL file. Put that password into the password file. Or else %s",
                ADDRESS_OF(p).text, m->deployment->path, how_to_reset());
    }
    return true;
}

bool up_passwords_follow(struct machine *m, const struct layout *l, const struct existence *found,
                         bool resets, bool stays) {
    struct applied_files h = {0};
    applied_files_read(&h, &found->view.record);
    bool is_outdated = applied_files_has_later_passwords(&h, m->deployment);
    if (is_outdated && resets && found->has_majority &&
        ctl_link_reach(&m->ctl->link, found->sentinel.text, REACH_MS))
        (void)applied_files_store_passwords(m->ctl, &h, m->deployment); /* the next look shows a failure */
    applied_files_deinit(&h);
    if (is_outdated && !resets) {
        fail_outdated(m);
        /* A parent in the foreground stops its children after this failure. A request to stop would make it
         * kill this process before the error is printed, and exit with 0. */
        if (!stays) machine_stop(m);
        return false;
    }
    return !found->login_rejected ||
           (servers_accept(m, l) && (found->view.record.group_count || fail_mismatch(m)));
}
