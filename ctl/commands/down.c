/* `torc-ctl down`: stops this machine's part of a deployment, or with --all the whole of it.
 *
 *      proxies ─► (if all stop: pause writes, until the replicas have them) ─► replicas ─► primaries ─► sentinels
 *
 * In this order a whole deployment stops without a failover, and the sentinels record where each primary has
 * stopped. Servers get SHUTDOWN HALT, whose reply proves that they have saved, or says why they cannot. The
 * runner then stops what is left on this machine, such as a server that does not answer. */
#include "common/health/operations.h"
#include "common/health/takeover.h"
#include "common/metrics/info_text.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/down_handover.h"
#include "ctl/commands/down_warning.h"
#include "ctl/deployment/edits.h"
#include "ctl/deployment/folder_changes.h"
#include "ctl/deployment/includes.h"
#include "ctl/deployment/machine_setup.h"
#include "ctl/deployment/placed_snapshots.h"
#include "ctl/deployment/running.h"
#include <errno.h>
#include <unistd.h>

#define SAVE_MS  1800000 /* as long as the units allow */
#define PAUSE_MS "5000"  /* short and repeated, so that writes resume if this command is interrupted */
#define RENEW_MS 1000

struct down {
    struct ctl *c;
    struct machine machine;
    struct running running;
    bool is_all, is_forced;
    bool pauses_writes;
};

/* --- one point --- */

static void send_to_primaries(struct down *d, const char *subcommand, const char *ms) {
    RUNNING_FOR(p, &d->running) {
        if (d->pauses_writes && p->is_primary && p->state == RUNNING_ANSWERS && resp_client_is_up(&p->conn))
            resp_client_send(&p->conn, NULL, NULL, "CLIENT", subcommand, ms, "WRITE", NULL);
    }
}

static bool has_lagging_replica(const struct running *r) {
    RUNNING_FOR(primary, r) {
        RUNNING_FOR(p, r) {
            if (primary->is_primary && p->is_linked && p->offset < primary->offset &&
                strcmp(p->group, primary->group) == 0)
                return true;
        }
    }
    return false;
}

/* A replica that stays behind loses nothing: after the next start, its group waits for the primary. */
static void pause_writes(struct down *d) {
    d->pauses_writes = true;
    CTL_WAIT(w, &d->c->link, CTL_WAIT_BRIEF_MS) {
        send_to_primaries(d, "PAUSE", PAUSE_MS);
        running_ask_roles(&d->running);
        if (!has_lagging_replica(&d->running)) break;
    }
}

/* --- servers without persistence --- */

static bool file_has_persistence(const struct down *d) {
    struct local_process first;
    machine_process(&d->machine, PROCESS_SERVER, (uint16_t)d->machine.deployment->ports[PROCESS_SERVER],
                    &first);
    return includes_have_persistence(d->machine.deployment, first.folder);
}

/* Returns whether any data will not be saved. */
static bool name_caches(struct down *d) {
    bool any = false;
    running_ask_persistence(&d->running, false);
    RUNNING_FOR(p, &d->running) {
        if (!p->is_cache || file_has_persistence(d)) continue;
        ctl_say(d->c, "The server %s has no persistence, so its copy of %s is lost when it stops.\n",
                p->at.text, p->group[0] ? p->group : "the data");
        any = true;
    }
    return any;
}

/* An edit that turns persistence on must already hold for this stop. */
static bool make_caches_save(struct down *d) {
    if (!file_has_persistence(d)) return true;
    running_ask_persistence(&d->running, true);
    RUNNING_FOR(p, &d->running) {
        if (p->is_cache)
            return ctl_error(
                d->c,
                "the server %s runs without the persistence that the file asks for, and would lose "
                "its data, so nothing was stopped. Run 'torc-ctl apply' first",
                p->at.text);
    }
    return true;
}

/* --- halting --- */

static bool is_due(const struct running_process *p, enum process_kind kind, bool primaries) {
    return p->state == RUNNING_ANSWERS && p->kind == kind && p->is_primary == primaries;
}

static bool has_error_reply(const struct running_process *p) {
    return p->reply.len && p->reply.ptr[0] == '-';
}

static bool confirm_halt(struct down *d, struct running_process *p) {
    const char *again = d->is_all ? "'torc-ctl up' on each machine" : "'torc-ctl up'";
    if (has_error_reply(p))
        return ctl_error(
            d->c,
            "the server %s of %s cannot save its data (%s), so it keeps running with all of it. Make "
            "its folder writable, or make room there with 'torc-ctl reclaim'. Then repeat this command, or "
            "serve "
            "clients "
            "again with %s. If values cannot be read from disk, serve clients again, and delete or overwrite "
            "the keys that VERIFY DAMAGED lists",
            p->at.text, p->group, p->why, again);
    if (resp_client_is_up(&p->conn))
        return ctl_error(d->c, "the %s %s does not end; see its log", process_kind_name(p->kind), p->at.text);
    if (p->kind == PROCESS_SERVER && p->reply.len == 0)
        return ctl_error(
            d->c,
            "the server %s of %s has not confirmed that it has saved its data (%s). See its log, "
            "and repeat this command",
            p->at.text, p->group, p->why);
    p->state = RUNNING_HALTED;
    ctl_say(d->c, "Stopped the %s %s.\n", process_kind_name(p->kind), p->at.text);
    return true;
}

static bool ports_are_closed(struct down *d) {
    CTL_WAIT(w, &d->c->link, CTL_WAIT_MS) {
        const struct running_process *p = running_find_survivor(&d->running);
        if (p == NULL) break;
        if (ctl_wait_is_last(&w))
            return ctl_error(
                d->c, "the %s %s had stopped, but its port is not closed. Run 'torc-ctl down' on its machine",
                process_kind_name(p->kind), p->at.text);
    }
    return true;
}

static bool halt(struct down *d, enum process_kind kind, bool primaries) {
    bool ok = true;
    RUNNING_FOR(p, &d->running) {
        if (is_due(p, kind, primaries)) running_send(p, "SHUTDOWN", "HALT", NULL);
    }
    CTL_WAIT(w, &d->c->link, kind == PROCESS_SERVER ? SAVE_MS : CTL_WAIT_MS) {
        const struct running_process *p = d->running.first;
        while (p && !(is_due(p, kind, primaries) && resp_client_is_up(&p->conn) && !has_error_reply(p)))
            p = p->next;
        if (p == NULL) break;
        if (!primaries && ctl_wait_every(&w, RENEW_MS)) send_to_primaries(d, "PAUSE", PAUSE_MS);
        if (ctl_wait_tells(&w))
            ctl_say(d->c, "Waiting for %s to %s.\n", p->at.text,
                    kind == PROCESS_SERVER ? "save its data" : "end");
    }
    RUNNING_FOR(p, &d->running) {
        if (is_due(p, kind, primaries)) ok &= confirm_halt(d, p);
    }
    return ok && (!d->is_all || ports_are_closed(d));
}

/* A primary tells the sentinels where it has stopped only after it has confirmed the halt. */
static void await_exits(struct down *d) {
    struct local_process local;
    RUNNING_FOR(p, &d->running) {
        if (p->state != RUNNING_HALTED || !p->is_primary || !p->is_local) continue;
        machine_process(&d->machine, p->kind, p->at.port, &local);
        CTL_WAIT(w, &d->c->link, CTL_WAIT_BRIEF_MS) {
            if (!d->machine.runner->is_running(&d->machine, &local)) break;
        }
    }
}

static bool halt_servers(struct down *d) {
    const struct machine *m = &d->machine;
    if (d->is_all || (m->index >= 0 && m->deployment->machine_count == 1)) pause_writes(d);
    if (halt(d, PROCESS_SERVER, false) && halt(d, PROCESS_SERVER, true)) {
        await_exits(d);
        return true;
    }
    send_to_primaries(d, "UNPAUSE", NULL);
    running_ask_roles(&d->running); /* which waits until that has arrived */
    return false;
}

/* A process cannot end while one of its writes hangs, not even by SIGKILL. The proxy stays, and serves on. */
static bool disks_work(struct down *d) {
    running_ask_roles(&d->running);
    RUNNING_FOR(p, &d->running) {
        struct slice info = buf_slice(&p->reply), folder = info_text_field(info, "data_folder");
        if (p->state == RUNNING_ANSWERS && takeover_read(info).obstacle == TAKEOVER_DISK)
            return ctl_error(
                d->c,
                "nothing was stopped, because the disk of %.*s hangs, so the server %s can neither save "
                "nor end. Repair the disk and repeat this command, or turn that machine off. "
                "'torc-ctl status' shows whether it still has a primary",
                (int)folder.len, folder.ptr, p->at.text);
    }
    return true;
}

static bool stop(struct down *d) {
    machine_note_included_limits(&d->machine);
    if (!make_caches_save(d) || (!d->is_all && !down_hand_over(&d->running, d->is_forced))) return false;
    if (!d->is_forced && !disks_work(d)) return false;
    if (!d->is_all && !d->is_forced) down_warn(&d->running);
    bool ok = machine_stop_kind(&d->machine, PROCESS_PROXY) && halt(d, PROCESS_PROXY, false) &&
              halt_servers(d) && (!d->is_all || halt(d, PROCESS_SENTINEL, false)) &&
              machine_stop(&d->machine);
    if (ok) placed_snapshots_note(&d->machine);
    return ok;
}

/* A stopping primary hands over whatever runs on it, so the operator is asked here. Returns whether any does.
 */
static bool name_operations(const struct down *d) {
    bool any = false;
    RUNNING_FOR(p, &d->running) {
        const char *noun = operations_ended_by_handover(p->operations);
        if (noun == NULL || p->state != RUNNING_ANSWERS) continue;
        ctl_say(d->c, "WARNING: %s is running on %s, and stopping %s would end it with incomplete data.\n",
                noun, p->group, p->at.text);
        any = true;
    }
    return any;
}

static bool has_no_strays(struct down *d) {
    RUNNING_FOR(p, &d->running) {
        if (p->is_stray && (p->state == RUNNING_ANSWERS || p->state == RUNNING_REFUSES))
            return ctl_error(
                d->c,
                "a %s keeps running at %s, because it is not among the processes of %s. If you have "
                "edited 'folder', take that back. Repeat this command as the user who ran 'torc-ctl up'. "
                "If its folder was deleted, do not kill it; see docs/operations/failures.md",
                process_kind_name(p->kind), p->at.text, d->machine.folder);
    }
    return true;
}

/* --- the whole deployment --- */

static bool all_can_halt(struct down *d) {
    RUNNING_FOR(p, &d->running) {
        if (p->is_by_hand && (p->state == RUNNING_ANSWERS || p->state == RUNNING_REFUSES))
            return ctl_error(d->c, "the %s %s is run by hand. Stop it yourself first; nothing was stopped",
                             process_kind_name(p->kind), p->at.text);
        if (p->state == RUNNING_REFUSES && !p->is_local)
            return ctl_error(
                d->c,
                "the %s %s cannot be stopped from here (%s), so nothing was stopped. That needs its "
                "password, and a release after 0.3.0. Run 'torc-ctl down' on each machine instead",
                process_kind_name(p->kind), p->at.text, p->why);
    }
    return true;
}

static unsigned name_unreachable(struct down *d) {
    unsigned count = 0;
    RUNNING_FOR(p, &d->running) {
        if (p->state != RUNNING_SILENT || p->is_local || (p->is_stray && d->running.has_conf)) continue;
        ctl_say(d->c, "The %s %s cannot be reached (%s), and may keep running.\n", process_kind_name(p->kind),
                p->at.text, p->why);
        count++;
    }
    return count;
}

static bool all_were_reached(struct down *d) {
    return name_unreachable(d) == 0 ||
           ctl_error(d->c,
                     "all processes have stopped but those that cannot be reached. Run 'torc-ctl down' on "
                     "their machines");
}

static int stop_deployment(struct down *d) {
    struct ctl *c = d->c;
    if (!running_add_others(&d->running) || !has_no_strays(d) || !all_can_halt(d))
        return ctl_fail("down", c->error);
    RUNNING_FOR(p, &d->running) {
        if (p->state == RUNNING_ABSENT && !p->is_stray)
            ctl_say(c, "No %s listens at %s.\n", process_kind_name(p->kind), p->at.text);
    }
    name_unreachable(d);
    name_operations(d);
    ctl_say(c, "All processes on all machines will stop, and no client will be served.%s\n",
            name_caches(d) ? "" : " The data stays.");
    if (!ctl_confirm(c)) return ctl_declined(c);
    if (!stop(d) || !all_were_reached(d)) return ctl_fail("down", c->error);
    return ctl_done(c, "The deployment has stopped. To start it again, run 'torc-ctl up' on each machine.");
}

/* --- the command --- */

/* A rolling restart must not begin with a file that keeps this machine down. Returns whether this one would.
 */
static bool name_refused_edits(struct down *d) {
    if (d->is_forced || d->running.first == NULL || edits_check_restart(&d->machine)) return false;
    ctl_say(
        d->c,
        "WARNING: this machine could not start again beside the others, because 'torc-ctl up' would refuse "
        "the edited file: %s.\nGo on only if this machine is to stay down, or if all machines are to stop.\n",
        d->c->error);
    d->c->error[0] = '\0';
    return true;
}

static int stop_machine(struct down *d) {
    bool stays_down = name_refused_edits(d);
    if ((name_operations(d) || stays_down) && !ctl_confirm(d->c)) return ctl_declined(d->c);
    bool has_caches = name_caches(d);
    if (!stop(d) || !running_add_own(&d->running) || !has_no_strays(d)) return ctl_fail("down", d->c->error);
    if (has_caches)
        ctl_say(d->c, "This machine's processes have stopped");
    else if (machine_has_folders(&d->machine))
        ctl_say(d->c, "This machine's processes have stopped. Their data stays in %s", d->machine.folder);
    else
        ctl_say(d->c, "No process has a folder in %s, so nothing was stopped", d->machine.folder);
    return ctl_done(d->c, ".");
}

int ctl_down(struct ctl *c, int count, char **words) {
    struct down d = {.c = c};
    struct machine *m = &d.machine;
    const struct ctl_option options[] = {
        {"--all", .flag = &d.is_all}, {"--force", .flag = &d.is_forced}, {0}};
    if (!ctl_take_options(options, &count, words) || count) return CTL_USAGE;
    if (!machine_init(m, c)) return ctl_fail("down", c->error);
    if (!d.is_all && !machine_is_known(m)) return ctl_fail("this machine is unknown", c->error);
    if (access(m->folder, R_OK | X_OK) != 0 && errno != ENOENT) return ctl_fail(m->folder, strerror(errno));
    if (!folder_changes_follow(m)) return ctl_fail("down", c->error);
    running_init(&d.running, m);
    int code = d.is_all ? stop_deployment(&d) : stop_machine(&d);
    running_deinit(&d.running);
    return code;
}
