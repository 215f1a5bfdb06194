/* `torc-ctl up`: starts this machine's part of a deployment.
 *
 * `up` checks the passwords, starts the processes that have a folder here, and then repeats one step until
 * clients are served. What a step does depends on what it finds:
 *
 *      a record, and a majority      start what the layout has, stop what it lacks, let empty sentinels join
 *      any other trace of a record   start what the last known layout has, and wait for the sentinels
 *      none, but a note of one       start nothing more: the folders are lost, or the other machines are down
 *      none                          start the first layout, and create it once all its processes answer
 *
 * It never changes a record that exists; `apply` does. */
#include "common/base/num.h"
#include "ctl/attach/attachment.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/up_create.h"
#include "ctl/commands/up_wait.h"
#include "ctl/deployment/access.h"
#include "ctl/deployment/all_cores.h"
#include "ctl/deployment/applied_files.h"
#include "ctl/deployment/capacity.h"
#include "ctl/deployment/children.h"
#include "ctl/deployment/edits.h"
#include "ctl/deployment/folder_changes.h"
#include "ctl/deployment/locate.h"
#include "ctl/deployment/machine_setup.h"
#include "ctl/deployment/ownership.h"
#include "ctl/deployment/placed_snapshots.h"
#include "ctl/deployment/relocate.h"
#include "ctl/deployment/retire.h"
#include "ctl/deployment/units.h"
#include "ctl/deployment/up_passwords.h"
#include <stdio.h>
#include <unistd.h>

#define REACH_MS 1000

static bool compute(struct up *u, struct layout *l, const struct record *r) {
    layout_deinit(l);
    return locate_layout(&u->machine, l, r);
}

static bool start_layout(struct up *u) {
    struct machine *m = &u->machine;
    return locate_remember(m, &u->layout) && machine_start(m, &u->layout);
}

static bool start_once(struct up *u) {
    if (u->has_started) return true;
    return u->has_started = start_layout(u);
}

/* Asks which processes answer, and which record they have. */
static void look_around(struct up *u) {
    existence_ask(&u->found, &u->machine, &u->layout);
    applied_files_read(&u->applied, &u->found.view.record);
}

/* A sentinel without a record finds the others, or rebuilds their record, through a server that has one. */
static void introduce_sentinels(struct up *u, const char *group, const char *server, int64_t quorum) {
    struct ctl *c = u->c;
    char digits[NUM_INT64_CHARS_MAX + 1];
    snprintf(digits, sizeof(digits), "%lld", (long long)quorum);
    LAYOUT_FOR(p, &u->layout) {
        struct view v = {0};
        if (p->kind == PROCESS_SENTINEL && !p->is_by_hand && machine_has(&u->machine, p) &&
            ctl_link_reach(&c->link, ADDRESS_OF(p).text, REACH_MS) && view_fetch(&v, &c->link) &&
            v.record.group_count == 0)
            ctl_send_with_address(c, "MONITOR", group, server, digits); /* a repetition is refused */
        view_deinit(&v);
    }
}

static void introduce_to_record(struct up *u) {
    const struct record *r = &u->found.view.record;
    struct ctl_link link;
    ctl_server_link_init(u->c, &link);
    LAYOUT_FOR(p, &u->layout) {
        if (!p->is_primary || p->state == LAYOUT_JOINS ||
            !ctl_link_reach(&link, ADDRESS_OF(p).text, REACH_MS))
            continue;
        const struct record_group *g = &r->groups[p->group];
        introduce_sentinels(u, g->name, ADDRESS_OF(p).text,
                            record_setting_number(g, "quorum", r->sentinel_count / 2 + 1));
        break;
    }
    ctl_link_deinit(&link);
}

/* --- a deployment that runs --- */

static enum step follow_record(struct up *u) {
    const struct view *v = &u->found.view;
    struct machine *m = &u->machine;
    if (u->c->deployment_id && v->record.deployment && v->record.deployment != u->c->deployment_id) {
        ctl_error(u->c,
                  "the sentinel at %s has another deployment than the one that %s/" ACCESS_RECORD_NAME
                  " remembers; see 'Two deployments' in docs/operations/failures.md",
                  u->found.sentinel.text, m->folder);
        return STEP_FAILED;
    }
    if (u->followed_version != v->record.version) {
        bool may_retire = u->found.has_majority && !applied_files_is_older(&u->applied, m->deployment);
        if (!compute(u, &u->layout, &v->record) || !relocate_note_ports(m, &u->layout, &u->applied) ||
            !start_layout(u) || !existence_remember(m, buf_slice(&v->text)) ||
            (may_retire && !retire_leftovers(m, &u->layout, &v->record)))
            return STEP_FAILED;
        u->followed_version = u->found.has_majority && !u->layout.is_provisional ? v->record.version : 0;
    }
    const struct layout_process *moved = relocate_announce(m, &u->layout);
    if (moved && u->found.has_majority)
        return up_waits(u, STEP_WAITS, "Waiting for the sentinels to record the new addresses on %s.",
                        moved->host);
    introduce_to_record(u);
    return u->found.has_majority ? up_await_service(u) : up_wait_for_majority(u);
}

/* --- a deployment that does not run --- */

static enum step await_rebuild(struct up *u) {
    if (!start_once(u)) return STEP_FAILED;
    introduce_sentinels(u, u->found.group, u->found.witness.text, u->c->deployment->sentinels / 2 + 1);
    if (u->found.missing.len) return up_wait_for_missing(u);
    return up_waits(u, STEP_WAITS, "Waiting for the sentinels to get the record from the servers.");
}

static enum step refuse_creation(struct up *u) {
    u->is_lost = true;
    up_waits(
        u, STEP_WAITS_FOR_OTHERS,
        "This deployment has existed, as %s shows, but no process that answers has its record. Start the "
        "other machines, or bring back the folder %s. Only if all data is lost, run 'torc-ctl up --new' on "
        "each "
        "machine, and restore a backup.",
        buf_cstr(&u->note), u->machine.folder);
    if (u->c->deployment->machine_count > 1) return STEP_WAITS_FOR_OTHERS;
    ctl_error(u->c, "the deployment is not created a second time");
    return STEP_FAILED;
}

static enum step create_when_complete(struct up *u) {
    if (!u->has_started) return start_once(u) ? STEP_WAITS : STEP_FAILED;
    if (u->found.missing.len) return up_wait_for_missing(u);
    return up_create(&u->machine, &u->first) ? STEP_WAITS : STEP_FAILED;
}

/* The groups may be serving clients already, so a failure must not end their processes. */
static enum step complete_settings(struct up *u) {
    enum step step = create_when_complete(u);
    if (step != STEP_FAILED) return step;
    u->leaves_creation = true;
    u->c->error[0] = '\0';
    return STEP_WAITS;
}

/* Processes that are run by hand belong to a deployment that exists, and so does a machine that has left the
 * file. */
static bool may_create(const struct up *u) {
    for (unsigned i = 0; i < u->c->deployment->machine_count; i++)
        if (u->c->deployment->machines[i].by_hand_count) return false;
    return u->note.len == 0 && u->machine.index >= 0;
}

static enum step take_step(struct up *u) {
    struct machine *m = &u->machine;
    look_around(u);
    bool has_record = u->found.view.record.group_count > 0,
         has_trace = has_record || u->found.witness.text[0];
    u->is_lost = false;
    if (!up_passwords_follow(m, &u->layout, &u->found, u->resets_passwords, u->stays)) return STEP_FAILED;
    if (may_create(u)) {
        if (has_trace && up_is_being_created(m, &u->first))
            return up_waits(u, STEP_WAITS, "Another machine is creating the deployment.");
        if (!has_trace || existence_is_unfinished(&u->found, m->deployment, &u->first))
            return create_when_complete(u);
        if (has_record && !u->leaves_creation && up_was_creating(m, &u->found.view.record))
            return complete_settings(u);
    }
    if (has_trace) return has_record ? follow_record(u) : await_rebuild(u);
    if (u->note.len) return refuse_creation(u);
    return up_waits(u, STEP_WAITS_FOR_OTHERS, "Waiting for a sentinel that has the deployment's record.");
}

/* --- the commands --- */

struct up_options {
    struct all_cores_options all_cores;
    char *timeout;
    bool foreground, detach, is_new, resets_passwords;
};

static bool open_file(struct up *u, const struct all_cores_options *options) {
    struct ctl *c = u->c;
    const char *file = access_find_file(c);
    struct buf path = {0};
    u->is_all_cores =
        c->file == NULL && (options->folder || file == NULL || strcmp(file, DEPLOYMENT_LOCAL_PATH) == 0);
    if (!u->is_all_cores &&
        (options->folder || options->port || options->shards || options->replicas || options->password_file))
        return ctl_error(c,
                         "%s describes the deployment, so --folder, --port, --shards, --replicas and "
                         "--password-file do not apply",
                         file);
    if (u->is_all_cores && options->folder == NULL && !access_trusts(c, DEPLOYMENT_LOCAL_PATH)) return false;
    if (file == NULL && options->folder == NULL && attachment_exists())
        return ctl_error(c, "this machine has a local proxy, which 'torc-ctl attach' starts. To run a "
                            "deployment beside it, name a folder with --folder");
    if (u->is_all_cores && c->dry_run)
        return ctl_error(c, "--dry-run checks a deployment file; name it with -f");
    bool ok = (!u->is_all_cores || all_cores_write_file(c, options, &path)) &&
              access_open(c, u->is_all_cores ? buf_cstr(&path) : file);
    buf_deinit(&path);
    return ok;
}

static bool read_folder(struct up *u, bool is_new) {
    struct record seen = {0};
    buf_clear(&u->note);
    if (!is_new && existence_is_remembered(&u->machine, &u->note))
        access_recall(u->c->link.io, u->machine.folder, &seen);
    u->c->deployment_id = seen.deployment;
    bool ok = compute(u, &u->first, NULL) && compute(u, &u->layout, &seen);
    record_deinit(&seen);
    return ok;
}

static int show_layout(const struct up *u) {
    LAYOUT_FOR(p, &u->layout) {
        bool is_server = p->kind == PROCESS_SERVER;
        ctl_say(u->c, "%-8s %s%s%s%s\n",
                !is_server      ? process_kind_name(p->kind)
                : p->is_primary ? "primary"
                                : "replica",
                ADDRESS_OF(p).text, is_server ? " of " : "", is_server ? u->layout.groups[p->group].name : "",
                machine_has(&u->machine, p) ? ", on this machine" : "");
    }
    return ctl_done(u->c, "The file is valid. This is a dry run; nothing was started.");
}

/* -a looks as if it protected the deployment. REDISCLI_AUTH is often set for other servers. */
static bool sets_no_password(struct ctl *c) {
    const char *given = c->link.login.password;
    return given == NULL || given == getenv("REDISCLI_AUTH") ||
           deployment_password(c->deployment, PROCESS_SENTINEL) ||
           ctl_error(c,
                     "-a only logs in, and sets no password, so nothing was started. Write the password into "
                     "a file, and "
                     "name that with --password-file, or as 'password-file' in %s",
                     c->deployment->path);
}

static bool check_edits(struct up *u, enum edits_way way) {
    if (u->found.view.record.group_count == 0)
        applied_files_recall(&u->applied, u->c->link.io, u->machine.folder);
    struct edits edits = {.way = way,
                          .layout = &u->layout,
                          .applied = &u->applied,
                          .found = &u->found,
                          .resets_passwords = u->resets_passwords};
    return edits_check(&u->machine, &edits);
}

static int run_up(struct up *u, const struct up_options *options, int64_t timeout_ms) {
    struct machine *m = &u->machine;
    if (!open_file(u, &options->all_cores) ||
        (!u->c->dry_run && !machine_await_name(u->c, options->foreground, timeout_ms)) ||
        !machine_init(m, u->c) || !read_folder(u, options->is_new))
        return ctl_fail("up", u->c->error);
    bool uses_children = options->foreground || options->detach || u->is_all_cores;
    if (!uses_children && geteuid() == 0 && m->runner == &units_runner && !m->runner->prepare(m))
        return ctl_fail("up", u->c->error);
    capacity_warn_here(m, &u->layout);
    if (u->c->dry_run) return check_edits(u, EDITS_BY_APPLY) ? show_layout(u) : ctl_fail("up", u->c->error);
    if (!machine_is_known(m)) return ctl_fail("this machine is unknown", u->c->error);
    if (!folder_changes_check(m, options->is_new)) return ctl_fail("up", u->c->error);
    look_around(u);
    if (uses_children) m->runner = &children_runner;
    if (m->runner == &children_runner && !children_have_parent(m)) ownership_warn(u->c, m->folder);
    if (!sets_no_password(u->c) || !check_edits(u, EDITS_BY_START)) return ctl_fail("up", u->c->error);
    u->stays = options->foreground ||
               (m->runner == &children_runner && !options->detach && !children_have_parent(m));
    if ((options->is_new && !existence_forget(m)) || (u->stays && !children_stay_in_foreground(m)) ||
        !relocate_prepare(m, &u->layout, &u->applied) || !read_folder(u, options->is_new) ||
        !up_passwords_prepare(m, &u->layout, u->resets_passwords) || !placed_snapshots_keep(m) ||
        !machine_resume(m, &u->layout))
        return ctl_fail("up", u->c->error);
    return up_step_until_done(u, take_step, timeout_ms);
}

int ctl_up(struct ctl *c, int count, char **words) {
    struct up_options given = {0};
    const struct ctl_option options[] = {
        {"--foreground", .flag = &given.foreground},
        {"--detach", .flag = &given.detach},
        {"--new", .flag = &given.is_new},
        {"--reset-passwords", .flag = &given.resets_passwords},
        {"--timeout", .value = &given.timeout},
        {"--folder", .value = &given.all_cores.folder},
        {"--port", .value = &given.all_cores.port},
        {"--shards", .value = &given.all_cores.shards},
        {"--replicas", .value = &given.all_cores.replicas},
        {0},
    };
    int64_t timeout_s = 0;
    if (!ctl_take_options(options, &count, words) || count || (given.foreground && given.detach) ||
        (given.timeout && (!num_parse_int64(given.timeout, strlen(given.timeout), &timeout_s) ||
                           timeout_s < 1 || timeout_s > INT32_MAX)))
        return CTL_USAGE;
    struct up u = {.c = c, .resets_passwords = given.resets_passwords};
    given.all_cores.password_file = c->password_file;
    int code = run_up(&u, &given, timeout_s * 1000);
    layout_deinit(&u.first);
    layout_deinit(&u.layout);
    existence_deinit(&u.found);
    applied_files_deinit(&u.applied);
    buf_deinit(&u.note);
    buf_deinit(&u.waits_for);
    return code;
}
