/* "Ready" means that the comparison of `apply` finds nothing to do, has seen every process, and that the data
 * is whole and fits into memory and disk. */
#include "ctl/commands/up_report.h"
#include "common/health/operations.h"
#include "common/io/io_file.h"
#include "common/memory/fits.h"
#include "common/memory/space.h"
#include "common/protocol/errors.h"
#include "ctl/apply/apply.h"
#include "ctl/apply/loans.h"
#include "ctl/apply/users.h"
#include "ctl/deployment/all_cores.h"
#include "ctl/deployment/capacity.h"
#include "ctl/deployment/digests.h"
#include <fcntl.h>

/* A migration goes on by itself. */
static bool has_differences(const struct apply *a) {
    for (unsigned i = 0; i < a->step_count; i++)
        if (a->steps[i].stage != STAGE_MIGRATION) return true;
    return false;
}

/* Other machines may be starting, and the last steps of a creation take a moment to show. A restarted
 * sentinel may show later passwords only now: the next step of `up` then refuses or resets them. */
static bool may_pass(const struct apply *a) {
    if (a->has_silent_member || applied_files_has_later_passwords(&a->applied, a->d)) return true;
    return a->step_count &&
           (a->applied.text.len == 0 || applied_files_age_of(&a->applied, a->d) == AGE_LATEST);
}

/* A file without replicas has accepted that nothing is redundant. */
static bool is_shown(const struct up_report *r, const struct finding *f) {
    const struct record_group *g = record_group(&r->view->record, slice_of(f->group));
    if (f->kind == FINDING_NOTICE) return g && record_setting(g, RECORD_POSSIBLE_LOSS);
    if (g && g->member_count == 1 && error_is(slice_of(f->text), ERROR_FOUND_NO_REPLICA))
        return r->machine->deployment->replicas != 0;
    return r->machine->deployment->replicas || f->kind == FINDING_NOT_SERVING ||
           f->kind == FINDING_CAPACITY ||
           (f->kind == FINDING_PROBLEM && (g || r->view->record.sentinel_count > 1));
}

static void warn_of_values_in_memory(const struct machine *m) {
    const char *option = deployment_option(m->deployment, PROCESS_SERVER, "maxdisk");
    if (m->deployment->maxdisk_bytes == 0 && (option == NULL || strtoull(option, NULL, 10) == 0)) return;
    struct io *io = m->ctl->link.io;
    const char *folder = m->disk_dir ? m->disk_dir : m->folder;
    int fd = io_disk_open(io, folder, O_PATH | O_CLOEXEC, 0);
    if (fd < 0) return;
    if (io_disk_is_memory(io, fd))
        ctl_say(m->ctl,
                "Warning: %s is in memory (tmpfs or ramfs), so cold values fill the machine's memory. Set "
                "'disk-dir' to a folder on a disk.\n",
                folder);
    io_disk_close(io, fd);
}

static void say_warnings(const struct up_report *r, const struct applied_files *applied) {
    const struct ctl *c = r->machine->ctl;
    const struct findings *found = &r->view->findings;
    if (c->deployment->replicas == 0) ctl_say(c, "The file asks for no replicas, so there is no failover.\n");
    for (const struct finding *f = found->all; f < found->all + found->count; f++)
        if (is_shown(r, f)) ctl_say(c, "%s%s%s\n", f->text, f->fix[0] ? "\n  " : "", f->fix);
    warn_of_values_in_memory(r->machine);
    if (r->machine->index < 0)
        ctl_say(c, "%s does not list this machine. If it has left, 'torc-ctl down' stops its processes.\n",
                c->deployment->path);
    if (applied_files_is_older(applied, c->deployment))
        ctl_say(c,
                "A later version of %s has been applied. This machine's processes now "
                "start with the older settings; unless you mean to go back, copy the later version here and "
                "repeat this command.\n",
                c->deployment->path);
}

static void say_due(const struct ctl *c, const char *prefix, const char *event, const char *text) {
    ctl_say(c, "%s%s\n", prefix, text);
    if (c->json) ctl_print_event(event, text);
}

/* Asks the primaries, because the sentinels and a borrower's limit follow only some seconds after a start. */
static bool check_data(struct apply *a) {
    struct memory_facts machine = {0};
    LAYOUT_FOR(p, &a->layout) {
        if (!p->is_primary || !apply_reach(a, p)) continue;
        struct slice info = ctl_reply_bytes(ctl_command(&a->link, "INFO", NULL));
        struct operation_mark mark;
        if (operation_mark_read(info, &mark) && !(operations_running(info) >> mark.what & 1)) {
            plan_note(
                &a->notices,
                "The data is incomplete, because %s was interrupted. 'torc-ctl status' says how to go on.",
                operation_kinds[mark.what].noun);
            return false;
        }
        struct memory_facts f = memory_facts_read(info);
        if (p->machine != a->machine.index || f.machine_limit == 0) continue;
        memory_facts_add(&machine, &f);
        machine.limit = f.policy == MEMORY_EVICTS_NOTHING ? f.machine_limit : 0;
        if (f.machine_disk_capacity)
            machine.disk_room = bytes_above(f.machine_disk_capacity, machine.disk_used);
    }
    if (fits(&machine, (struct memory_need){0}, FITS_WRITE)) return true;
    plan_note(&a->notices, "This machine's servers use more than its 'memory', so they will refuse "
                           "writes. Raise it in the file, or delete keys.");
    return false;
}

/* A server learns of a full disk only when a write fails, and the sentinels learn of that later still. */
static bool check_disks(struct apply *a) {
    LAYOUT_FOR(p, &a->layout) {
        struct local_process local;
        struct space s = {.next_file = 1};
        if (p->kind != PROCESS_SERVER || p->is_by_hand || !machine_has(&a->machine, p) || !apply_reach(a, p))
            continue;
        bool refuses_writes = ctl_is_error(ctl_command(&a->link, "PING", NULL), ERROR_MISCONF);
        struct slice info = ctl_reply_bytes(ctl_command(&a->link, "INFO", "persistence", NULL));
        machine_process(&a->machine, p->kind, p->port, &local);
        space_read_next(&info, &s);
        s.free = capacity_free_bytes(local.folder);
        if (!refuses_writes && !space_is_exhausted(&s)) continue;
        plan_note(&a->notices, "The server %s %s. " FIX_FULL_DISK, ADDRESS_OF(p).text,
                  refuses_writes ? "cannot save its data, and refuses writes"
                                 : "has no room for its next snapshot or rewrite, so writes will fail");
        return false;
    }
    return true;
}

static void say_differences(const struct apply *a) {
    struct ctl *c = a->c;
    struct buf text = {0};
    bool differs = has_differences(a), shrinks = false;
    if (differs) ctl_say(c, "The deployment differs from %s. These steps are due:\n", a->d->path);
    for (unsigned i = 0; differs && i < a->step_count; i++) {
        say_due(c, "  ", "difference", a->steps[i].text.ptr);
        shrinks |= a->steps[i].shrinks;
    }
    for (size_t i = 0; i < a->obstacles.count; i++)
        say_due(c, "", "obstacle", a->obstacles.items[i].bytes);
    for (size_t i = 0; i < a->notices.count; i++)
        say_due(c, "Notice: ", "notice", a->notices.items[i].bytes);
    plan_print_list(&a->machines_without_up, &text);
    if (text.len) ctl_say(c, "Run 'torc-ctl up' with this file on %s.\n", buf_cstr(&text));
    if (differs)
        ctl_say(c, "%s 'torc-ctl apply%s%s' to take these steps.%s\n",
                applied_files_is_older(&a->applied, a->d) ? "Only if you mean to go back, run"
                : a->obstacles.count                      ? "Then run"
                                                          : "Run",
                applied_files_is_older(&a->applied, a->d) ? " --revert"
                : shrinks                                 ? " --shrink"
                                                          : "",
                a->downtime.count ? " --force" : "",
                a->downtime.count ? " Clients will wait or get errors during the restarts." : "");
    buf_deinit(&text);
}

static void say_last_line(const struct up_report *r, bool is_ready) {
    struct ctl *c = r->machine->ctl;
    unsigned shards = r->view->record.group_count,
             suited = r->is_all_cores ? all_cores_shards(c->link.io, c->deployment->replicas) : shards;
    if (is_ready && suited != shards)
        ctl_say(c,
                "This machine's cores, memory and limit of open files suit %u shard%s. To change the number, "
                "edit %s and run "
                "'torc-ctl apply'.\n",
                suited, suited == 1 ? "" : "s", c->deployment->path);
    if (is_ready && r->is_all_cores && r->is_first_start && c->deployment->view_port == 0)
        ctl_say(c,
                "To watch the deployment, run 'torc-ctl top'. For a live view in the browser, add 'view: "
                "8379' under 'ports' in %s, and apply that file.\n",
                c->deployment->path);
    ctl_say(c, "%s %u shard%s", is_ready ? "Ready:" : "Meanwhile, clients are served by", shards,
            shards == 1 ? "" : "s");
    if (r->proxy) ctl_say(c, " at %s", machine_address(r->machine, r->proxy).text);
    if (is_ready && c->json) ctl_print_event("ready", NULL);
    ctl_done(c, ".");
}

bool up_report(const struct up_report *r) {
    struct ctl *c = r->machine->ctl;
    struct apply a;
    if (r->awaits_server && !r->is_last_step) return false;
    roll_call_set_deadline(c->link.roll_call, r->deadline_us);
    bool is_compared = apply_open(&a, c, &(struct apply_options){0});
    roll_call_set_deadline(c->link.roll_call, 0);
    bool is_late = r->deadline_us && io_now_us(c->link.io) >= r->deadline_us;
    bool is_ready = is_compared && !has_differences(&a) && a.obstacles.count == 0;
    if (is_ready && !is_late) capacity_warn_of_unlike_machines(r->machine, &a.layout);
    bool waits = !is_ready && r->may_wait && !is_late && (!is_compared || may_pass(&a));
    is_ready &= !r->awaits_server && !r->lacks_record;
    bool is_empty = is_compared && a.obstacles.count == 0 && !a.has_keys;
    if (is_ready) loans_await(&a, r->deadline_us);
    bool is_data_sound =
        is_ready && check_disks(&a) && check_data(&a) && !a.has_lost_keys && !r->lacks_memory;
    if (!waits) {
        if (is_compared) passwords_note(&a);
        if (is_compared) file_users_note(&a, is_ready);
        say_warnings(r, &a.applied);
        if (is_compared)
            say_differences(&a);
        else
            say_due(c, "The deployment cannot be compared with its file: ", "obstacle", c->error);
    }
    is_ready &= is_data_sound;
    c->error[0] = '\0';
    apply_close(&a);
    if (waits || r->awaits_server) return false;
    digests_save(c->link.io, r->machine->folder);
    if (is_empty) is_ready &= up_offer_import(r->machine, is_ready && r->is_first_start);
    say_last_line(r, is_ready);
    return true;
}
