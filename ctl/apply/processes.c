/* Talks to the processes of the layout, one at a time. While a password changes, each may accept another
 * line of the password file, so every connection tries them all. */
#include "common/metrics/info_text.h"
#include "common/sites/standby.h"
#include "ctl/apply/plan.h"
#include "ctl/deployment/existence.h"
#include "ctl/deployment/retire.h"
#include "ctl/deployment/stored_passwords.h"
#include <errno.h>

#define HOW_TO_CHANGE                                                                                        \
    "Copy the current password files to all machines. If that does not help, run 'torc-ctl down', and then " \
    "'torc-ctl up', "

/* --- connections --- */

static size_t candidate_count(const struct apply *a, enum process_kind kind) {
    return a->d->passwords[kind].count + 1 + a->d->former_passwords[kind].count;
}

/* The file's passwords, the one of the command line, which may be NULL, and this machine's former ones. */
static char *candidate(const struct apply *a, enum process_kind kind, size_t index) {
    const struct texts *passwords = &a->d->passwords[kind];
    if (index > passwords->count)
        return a->d->former_passwords[kind].items[index - passwords->count - 1].bytes;
    return index < passwords->count ? passwords->items[index].bytes
                                    : a->given_passwords[kind != PROCESS_SENTINEL];
}

bool apply_reach_sentinels(struct apply *a) {
    struct ctl *c = a->c;
    for (size_t i = 0; i < candidate_count(a, PROCESS_SENTINEL); i++) {
        c->link.login.password = candidate(a, PROCESS_SENTINEL, i);
        if (ctl_connect_sentinel(c)) return true;
        if (!c->link.login_rejected) break;
    }
    if (c->link.login_rejected)
        return ctl_error(
            c, "the sentinels accept no password that %s names. " HOW_TO_CHANGE "on all machines together",
            a->d->path);
    return ctl_error(c, "no sentinel answers: %s (tried %s). 'torc-ctl up' starts a deployment", c->link.why,
                     c->sentinels);
}

struct address process_address(const struct apply *a, const struct layout_process *p) {
    bool is_own_proxy = p->kind == PROCESS_PROXY && !p->is_by_hand && p->machine == a->machine.index;
    return is_own_proxy ? machine_address(&a->machine, p) : ADDRESS_OF(p);
}

/* A proxy shows and changes its logins and addresses only after a second AUTH, with one of those logins. */
static void add_internal_login(struct apply *a, const struct layout_process *proxy) {
    static const char *const options[] = {[PROCESS_SERVER] = "server-password",
                                          [PROCESS_SENTINEL] = "sentinel-password"};
    struct buf value = {0};
    for (enum process_kind kind = PROCESS_SERVER; kind <= PROCESS_SENTINEL; kind++)
        for (size_t i = 0; i < candidate_count(a, kind); i++) {
            if (candidate(a, kind, i) == NULL) continue;
            if (!process_get_option(a, proxy, options[kind], &value) || value.len) break;
            ctl_command(&a->link, "AUTH", candidate(a, kind, i), NULL);
        }
    buf_deinit(&value);
}

bool apply_reach(struct apply *a, const struct layout_process *p) {
    for (size_t i = 0; i < candidate_count(a, p->kind); i++) {
        a->link.login = (struct resp_credentials){.password = candidate(a, p->kind, i)};
        if (ctl_link_reach(&a->link, process_address(a, p).text, CTL_GIVE_UP_MS)) {
            if (p->kind == PROCESS_PROXY) add_internal_login(a, p);
            return true;
        }
        if (!a->link.login_rejected) break;
    }
    return false;
}

bool process_fail(struct apply *a, const struct layout_process *p, const char *what) {
    return ctl_error(a->c, "the %s %s %s: %s", process_kind_name(p->kind), ADDRESS_OF(p).text, what,
                     a->link.why);
}

/* --- the survey --- */

static bool is_at(const struct apply *a, const struct layout_process *p, const char *host, uint16_t port) {
    return port == p->port && (strcmp(host, p->host) == 0 ||
                               (p->machine >= 0 && deployment_machine_at(a->d, host) == p->machine));
}

bool process_is_recorded(const struct apply *a, const struct record *r, const struct layout_process *p,
                         const char **id) {
    const struct record_group *g =
        p->kind == PROCESS_SERVER ? record_group(r, slice_of(a->layout.groups[p->group].name)) : NULL;
    const char *found = NULL;
    for (unsigned i = 0; g && i < g->member_count; i++)
        if (is_at(a, p, g->members[i].host, g->members[i].port)) found = g->members[i].id;
    const struct record_sentinel *s;
    for (unsigned i = 0; p->kind == PROCESS_SENTINEL && (s = standby_any_sentinel(r, i)); i++)
        if (is_at(a, p, s->host, s->port)) found = s->id;
    if (id) *id = found;
    return found != NULL;
}

static bool start_here(struct apply *a, const struct step *step) {
    return stored_passwords_keep_former(a->c, a->machine.folder) && machine_start(&a->machine, &a->layout);
}

static bool rewrite(struct apply *a, const struct layout_process *p) {
    const struct buf *reply = p->kind == PROCESS_SENTINEL
                                  ? ctl_command(&a->link, "SENTINEL", "FLUSHCONFIG", NULL)
                                  : ctl_command(&a->link, "CONFIG", "REWRITE", NULL);
    return ctl_is_ok(&a->link, reply) || process_fail(a, p, "cannot write its configuration file");
}

static bool rewrite_all(struct apply *a, const struct step *step) {
    LAYOUT_FOR(p, &a->layout) {
        if (p->state == LAYOUT_LEAVES || !observed_of(a, p)->has_config_file) continue;
        if (!(apply_reach(a, p) ? rewrite(a, p) : process_fail(a, p, "does not answer"))) return false;
    }
    a->must_rewrite = false;
    return true;
}

static bool runs_here(struct apply *a, const struct layout_process *p) {
    struct local_process local;
    machine_process(&a->machine, p->kind, p->port, &local);
    return a->machine.runner->is_running(&a->machine, &local);
}

/* No record lists a proxy. It may run behind a broken network, unless its machine refuses the connection. */
static bool may_run(const struct apply *a, const struct layout_process *p) {
    if (p->kind != PROCESS_PROXY) return process_is_recorded(a, &a->view.record, p, NULL);
    return !strstr(a->link.why, strerror(ECONNREFUSED));
}

static void note_silence(struct apply *a, const struct layout_process *p, struct texts *to_start) {
    const char *kind = process_kind_name(p->kind);
    struct address address = ADDRESS_OF(p);
    observed_of(a, p)->is_uncompared = a->link.login_rejected;
    if (a->link.login_rejected)
        plan_note(&a->obstacles,
                  "The %s %s accepts no password that the file names. " HOW_TO_CHANGE "on its machine.", kind,
                  address.text);
    else if (p->is_by_hand)
        plan_note(&a->obstacles,
                  "The %s %s does not answer (%s). Start it, since the file lists it under by-hand.", kind,
                  address.text, a->link.why);
    else if (p->machine == a->machine.index && a->link.timed_out && runs_here(a, p)) {
        a->has_silent_member = true;
        plan_note(&a->obstacles,
                  "The %s %s runs, but does not answer (%s). If that lasts, run 'torc-ctl down', and then "
                  "'torc-ctl up'.",
                  kind, address.text, a->link.why);
    } else if (p->machine == a->machine.index && !a->options.no_local)
        plan_note(to_start, "the %s %s", kind, address.text);
    else if (p->kind == PROCESS_PROXY && strcmp(machine_address(&a->machine, p).host, p->host) != 0) {
        observed_of(a, p)->is_uncompared = true;
        plan_note(&a->notices,
                  "The option 'bind' hides the proxy on %s from this machine. Only 'up' and 'apply' there "
                  "compare it.",
                  p->host);
    } else {
        a->has_silent_member |= p->state == LAYOUT_STAYS;
        if (a->link.timed_out || may_run(a, p))
            plan_note(&a->obstacles, "The %s %s does not answer (%s).", kind, address.text, a->link.why);
        else /* the process does not run, so it misses no change */
            plan_await_up(a, "The %s %s does not answer (%s).", kind, address.text, a->link.why);
        plan_note(&a->machines_without_up, "%s", a->d->machines[p->machine].host);
    }
}

/* Joining a group discards a server's keys. They are copies if a primary has their writes, or if the server
 * has missed its removal, and so has taken no others. A new shard takes only empty servers. */
static void check_newcomer(struct apply *a, const struct layout_process *p, bool is_ours) {
    const struct record *r = &a->view.record;
    const struct record_group *g = record_group(r, slice_of(a->layout.groups[p->group].name));
    struct address at = ADDRESS_OF(p);
    const struct record_group *original =
        retire_find_original(a->c, r, ctl_reply_bytes(ctl_command(&a->link, "INFO", "replication", NULL)));
    if (g && (is_ours || original)) return;
    if (original)
        plan_note(&a->obstacles,
                  "The server %s was removed from %s, and has a copy of its keys. Run 'torc-ctl add %s %s'.",
                  at.text, original->name, original->name, at.text);
    else if (g)
        plan_note(&a->obstacles,
                  "The server %s is to join, but it holds keys that no primary is proved to have. Keep a "
                  "snapshot of them if they are needed. Then run 'torc-ctl add %s %s', which replaces them.",
                  at.text, g->name, at.text);
    else
        plan_note(&a->obstacles,
                  "The server %s is to join, but it holds keys. Run FLUSHALL there if they are not needed.",
                  at.text);
}

static bool has_keys(struct apply *a) {
    return info_text_lists_databases(ctl_reply_bytes(ctl_command(&a->link, "INFO", "keyspace", NULL)));
}

/* The sentinels learn of it a moment later. With a standby site, the takeover reports what it has lost. */
static void note_lost_keys(struct apply *a, const struct layout_process *p) {
    if (a->view.record.standby[0] || a->has_lost_keys) return;
    struct slice info = ctl_reply_bytes(ctl_command(&a->link, "INFO", "cluster", NULL));
    a->has_lost_keys = info_text_int(info, "transaction_findings") > 0;
    if (a->has_lost_keys)
        plan_note(&a->notices,
                  "%s may have lost keys. Repair those that 'torc-ctl transactions' names, then run "
                  "'torc-ctl transactions forget'.",
                  a->layout.groups[p->group].name);
}

/* Every server of Torc or Redis tells its port, unless the command is renamed or forbidden. */
static bool has_config_command(struct apply *a, const struct layout_process *p) {
    const struct buf *reply = ctl_command(&a->link, "CONFIG", "GET", "port", NULL);
    if (reply == NULL || !(ctl_is_error(reply, ERROR_ERR) || ctl_is_error(reply, ERROR_NOPERM))) return true;
    plan_note(
        &a->obstacles,
        "A %s refuses the command CONFIG, so its options and passwords can be neither compared nor changed. "
        "Delete the 'rename-command' or the rule that hides CONFIG from the file, and run 'torc-ctl down' "
        "and "
        "'torc-ctl up' on each machine in turn. To keep applications from CONFIG, give them a user with the "
        "rule -config.",
        process_kind_name(p->kind));
    return false;
}

/* Returns 0 if the process belongs to none. A sentinel is not asked, since it may be joining by itself. */
static uint64_t ask_deployment_id(struct apply *a, const struct layout_process *p) {
    struct buf field = {0};
    if (p->kind == PROCESS_SENTINEL) return 0;
    if (p->kind == PROCESS_PROXY)
        return record_parse_deployment(info_text_field(
            ctl_reply_bytes(ctl_command(&a->link, "INFO", "shards", NULL)), "proxy_deployment"));
    struct slice status = ctl_reply_bytes(ctl_command(&a->link, "GUARD", "STATUS", NULL));
    uint64_t id = record_parse_deployment(slice_of(ctl_field(status, "deployment", &field)));
    if (id != a->view.record.deployment && ctl_field(status, "member-id", &field)[0] == '\0')
        id = 0; /* it was removed there */
    buf_deinit(&field);
    return id;
}

/* `up` on a new machine finds the deployment only through the machines that the file lists. */
static void check_new_machines(struct apply *a) {
    if (a->machines_without_up.count == 0) return;
    LAYOUT_FOR(p, &a->layout) {
        if (p->machine >= 0 && (p->id[0] || observed_of(a, p)->answers)) return;
    }
    texts_clear(&a->machines_without_up);
    plan_note(&a->obstacles,
              "The file lists none of the deployment's machines, so a new machine would create a second, "
              "empty deployment. List the old and the new machines first; see " EXISTENCE_SEE_MOVING ".");
}

void processes_survey(struct apply *a) {
    struct texts to_start = {0};
    struct buf list = {0};
    LAYOUT_FOR(p, &a->layout) {
        bool is_recorded = process_is_recorded(a, &a->view.record, p, NULL);
        bool has_left = p->state == LAYOUT_LEAVES && !is_recorded;
        struct observed *o = observed_of(a, p);
        *o = (struct observed){.answers = !has_left && apply_reach(a, p)};
        if (!o->answers && p->state != LAYOUT_LEAVES) note_silence(a, p, &to_start);
        if (!o->answers) continue;
        uint64_t id = is_recorded ? 0 : ask_deployment_id(a, p);
        if (id && a->view.record.deployment && id != a->view.record.deployment) {
            *o = (struct observed){.is_uncompared = true};
            plan_note(&a->obstacles,
                      "%s runs another deployment, which shares no data with this one and cannot join it. "
                      "See " EXISTENCE_SEE_MOVING ".",
                      p->host);
            continue;
        }
        struct slice info = ctl_reply_bytes(ctl_command(&a->link, "INFO", "server", NULL));
        o->has_config_file = !info_text_has(info, "config_file") || info_text_field(info, "config_file").len;
        if (p->kind == PROCESS_SERVER && has_keys(a)) {
            a->has_keys = true;
            if (!is_recorded) check_newcomer(a, p, id != 0);
        }
        if (p->kind == PROCESS_SERVER && is_recorded) note_lost_keys(a, p);
        if (p->kind != PROCESS_SENTINEL && p->state != LAYOUT_LEAVES) o->answers = has_config_command(a, p);
        o->is_uncompared = !o->answers;
    }
    check_new_machines(a);
    plan_print_list(&to_start, &list);
    if (list.len) plan_add(a, STAGE_START, start_here, "Start %s on this machine.", buf_cstr(&list));
    if (a->must_rewrite)
        plan_add(a, STAGE_REWRITE, rewrite_all,
                 "Make sure that the changes of the unfinished run are in the configuration files.");
    buf_deinit(&list);
    texts_clear(&to_start);
}

/* --- options --- */

bool process_get_option(struct apply *a, const struct layout_process *p, const char *name, struct buf *out) {
    const struct buf *reply = p->kind == PROCESS_SENTINEL
                                  ? ctl_command(&a->link, "SENTINEL", "OPTIONS", "GET", name, NULL)
                                  : ctl_command(&a->link, "CONFIG", "GET", name, NULL);
    struct texts pair = {0};
    if (ctl_is_ok(&a->link, reply)) ctl_read_strings(reply, &pair);
    bool is_known = pair.count == 2;
    buf_clear(out);
    if (is_known) buf_append_slice(out, text_slice(&pair.items[1]));
    texts_clear(&pair);
    return is_known;
}

void process_require_link(struct apply *a, const struct layout_process *p) {
    if (a->link.up && !a->link.login_rejected && !a->link.timed_out) return;
    *observed_of(a, p) = (struct observed){.is_uncompared = true};
    plan_note(&a->obstacles, "The %s %s has stopped answering (%s).", process_kind_name(p->kind),
              ADDRESS_OF(p).text, a->link.why);
}

void process_require_config_file(struct apply *a, const struct layout_process *p) {
    if (!observed_of(a, p)->has_config_file)
        plan_note(
            &a->obstacles,
            "The %s %s has no configuration file, so a restart would undo the change. Start it with one.",
            process_kind_name(p->kind), ADDRESS_OF(p).text);
}

bool process_change(struct apply *a, const struct layout_process *p, const struct texts *words) {
    if (!ctl_is_ok(&a->link, ctl_command_texts(&a->link, words, 0)))
        return process_fail(a, p, "has not taken the change");
    return rewrite(a, p);
}
