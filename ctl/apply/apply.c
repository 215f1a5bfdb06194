/* The course of one run:
 *
 *      compare ─► show, refuse or ask ─► note the file in the record ─► run the steps ─► compare again ─► done
 *                                                                            ▲               │
 *                                                                            └─ steps remain ┘
 *
 * Every step follows from what the processes and the record show now. So a run needs no state, and a repeated
 * one does what is left. The note in the record makes a run with an earlier file stop before its next step.
 */
#include "ctl/apply/apply.h"
#include "common/base/json.h"
#include "common/base/mem.h"
#include "ctl/apply/loans.h"
#include "ctl/apply/options.h"
#include "ctl/apply/removals.h"
#include "ctl/deployment/access.h"
#include "ctl/deployment/capacity.h"
#include "ctl/deployment/digests.h"
#include "ctl/deployment/edits.h"
#include "ctl/deployment/existence.h"
#include "ctl/deployment/folder_changes.h"
#include "ctl/deployment/locate.h"
#include "ctl/deployment/machine_setup.h"
#include "ctl/deployment/placement.h"
#include "ctl/deployment/proxies.h"
#include "ctl/deployment/relocate.h"
#include "ctl/deployment/retire.h"
#include "ctl/deployment/transport.h"

#define HEALTH_MS 1000 /* the sentinels take a moment to see that a change has ended a problem */

static bool fetch_record(struct apply *a) {
    view_deinit(&a->view);
    a->view = (struct view){0};
    if (!apply_reach_sentinels(a)) return false;
    if (!view_fetch(&a->view, &a->c->link))
        return ctl_error(a->c, "the record cannot be read: %s", a->c->link.why);
    applied_files_read(&a->applied, &a->view.record);
    return a->view.record.group_count ||
           ctl_error(a->c, "the sentinels have no deployment yet; 'torc-ctl up' creates it");
}

static bool compare(struct apply *a) {
    plan_clear(a);
    if (!fetch_record(a)) return false;
    processes_survey(a);
    bool is_open = a->layout.awaited_host && a->machines_without_up.count && !a->options.no_local;
    if (is_open)
        plan_note(&a->notices,
                  "%s may be a machine's new address. What joins or leaves is known once it answers.",
                  a->layout.awaited_host);
    if (!is_open || a->c->dry_run) members_compare(a);
    sites_compare(a);
    passwords_compare(a);
    if (!options_compare(a)) return false;
    removals_judge(a);
    return true;
}

static bool compute_layout(struct apply *a, struct layout *out) {
    if (!locate_layout(&a->machine, out, &a->view.record)) return false;
    const char *host = relocate_due_host(&a->machine, out, &a->applied);
    return host == NULL || ctl_error(a->c,
                                     "the processes on %s have new addresses. Run 'torc-ctl up' with this "
                                     "file there, and repeat this command",
                                     host);
}

/* --- showing and asking --- */

static void report(const struct apply *a, const char *event, const char *prefix, const char *text) {
    ctl_say(a->c, "%s%s\n", prefix, text);
    if (a->c->json) ctl_print_event(event, text);
}

/* Whether the passwords change now, although the later steps have obstacles. */
static bool has_early_steps(const struct apply *a) {
    return !a->passwords_match && !a->c->dry_run && a->obstacles.count &&
           a->obstacles.count == a->needs_up.count;
}

static void show_plan(const struct apply *a) {
    if (a->step_count) ctl_say(a->c, "To match %s:\n", a->d->path);
    for (const struct step *step = a->steps; step < a->steps + a->step_count; step++) {
        struct json j = {0};
        ctl_say(a->c, "  %s\n", step->text.ptr);
        if (!a->c->json) continue;
        json_open(&j, NULL, '{');
        json_string(&j, "event", "difference");
        json_string(&j, "text", step->text.ptr);
        json_bool(&j, "shrinks", step->shrinks);
        json_close(&j, '}');
        json_print(&j);
    }
    for (size_t i = 0; i < a->notices.count; i++)
        report(a, "notice", "Notice: ", a->notices.items[i].bytes);
    if (has_early_steps(a))
        report(a, "notice", "Notice: ",
               "This run changes only the passwords. The other steps need 'torc-ctl up', which works "
               "afterwards.");
}

static bool has_no_obstacle(struct apply *a) {
    struct buf machines = {0};
    if (a->obstacles.count == 0) return true;
    for (size_t i = 0; i < a->obstacles.count; i++)
        report(a, "obstacle", "", a->obstacles.items[i].bytes);
    for (size_t i = 0; a->c->json && i < a->machines_without_up.count; i++)
        ctl_print_event("needs-up", a->machines_without_up.items[i].bytes);
    plan_print_list(&a->machines_without_up, &machines);
    if (machines.len)
        ctl_error(
            a->c,
            "run 'torc-ctl up' with this file on %s, and repeat this command. If a machine is gone for good, "
            "delete it from the file",
            buf_cstr(&machines));
    buf_deinit(&machines);
    return ctl_error(a->c, "repeat this command when that is resolved");
}

/* An older copy of the file that was edited looks like a new file. So --yes alone allows no step that
 * shrinks. An operator who reverts may need the history most, so --revert allows no step that loses it. */
static bool is_allowed(struct apply *a) {
    const struct step *shrinking = NULL;
    for (unsigned i = a->step_count; i-- > 0;)
        if (a->options.revert ? a->steps[i].loses_history : a->steps[i].shrinks) shrinking = &a->steps[i];
    if (applied_files_is_older(&a->applied, a->d) && !a->options.revert)
        return ctl_error(
            a->c,
            "%s was applied before, and another version after it, so nothing was changed. Copy the "
            "current version to this machine, or go back to this one with --revert",
            applied_files_age_of(&a->applied, a->d) == AGE_OLDER_FILE ? "this file" : "this password file");
    if (!has_early_steps(a) && !has_no_obstacle(a)) return false;
    if (shrinking && a->c->yes && !a->c->dry_run && !a->options.shrink)
        return ctl_error(
            a->c, "--yes alone does not cover this step, so nothing was changed: %s If %s, add --shrink",
            shrinking->text.ptr, a->options.revert ? "the history may be lost" : "this is the current file");
    if (a->downtime.count && !a->options.force && !a->c->dry_run)
        return ctl_error(a->c,
                         "%s, so its clients would wait or get errors during a restart. Nothing was changed. "
                         "Add a replica, or accept that with 'torc-ctl apply%s%s --force'",
                         a->downtime.items[0].bytes, a->options.revert ? " --revert" : "",
                         shrinking ? " --shrink" : "");
    return true;
}

/* --- running --- */

static bool is_superseded(struct apply *a) {
    return applied_files_is_older(&a->applied, a->d) &&
           !ctl_error(a->c, "another run has begun to apply another file, so this one stops");
}

/* The sentinel's copy of the record may lag, so the note is tried again while the change is harmless: the
 * same file, or the first note of a creation. */
static enum store_result store_applied_files(struct apply *a, bool is_applied) {
    enum store_result result = STORE_CHANGED;
    struct buf known = {0};
    buf_append_slice(&known, buf_slice(&a->applied.text));
    CTL_WAIT(w, &a->c->link, CTL_WAIT_BRIEF_MS) {
        a->applied.moves |= a->adds_shards;
        a->applied.has_aof_default = a->layout.has_aof_default;
        result = applied_files_store(a->c, &a->applied, a->d, a->knows_users ? &a->users : NULL, is_applied);
        if (result != STORE_CHANGED || !fetch_record(a)) break;
        bool is_of_creation = known.len == 0 && a->applied.files.count == 1 && !a->applied.is_unfinished;
        if (!is_of_creation && !slice_eq(buf_slice(&known), buf_slice(&a->applied.text)) &&
            applied_files_age_of(&a->applied, a->d) != AGE_LATEST)
            break;
    }
    buf_deinit(&known);
    return result;
}

static bool note_file(struct apply *a, bool is_applied) {
    if (!apply_reach_sentinels(a)) return false;
    switch (store_applied_files(a, is_applied)) {
    case STORE_DONE: return true;
    case STORE_UNSUPPORTED:
        if (is_applied)
            report(
                a, "notice", "Notice: ",
                "The sentinels run an older release, and cannot remember this file. Until they are upgraded, "
                "an older copy is not recognised, and an option that is deleted from the file keeps its "
                "value.");
        return true;
    case STORE_CHANGED: return ctl_error(a->c, "another file was applied meanwhile, so this run stops");
    case STORE_FAILED: break;
    }
    return ctl_error(a->c, "the sentinels cannot note the file: %s", a->c->link.why);
}

/* What is left to do after these stages shows only in a new comparison. */
static bool ends_round(const struct step *step) {
    return step->stage == STAGE_START || step->stage == STAGE_MIGRATION;
}

static bool run_round(struct apply *a, const struct texts *confirmed, struct texts *finished) {
    for (const struct step *step = a->steps; step < a->steps + a->step_count; step++) {
        if (a->obstacles.count && step->stage > STAGE_OLD_PASSWORDS) break;
        if (texts_find(finished, buf_slice(&step->text)) ||
            (step->stage == STAGE_RESTART && texts_find(finished, SLICE("restart")))) {
            show_plan(a);
            return ctl_error(a->c, "these differences remain after their steps have run");
        }
        if (step->shrinks && !texts_find(confirmed, buf_slice(&step->text)))
            return ctl_error(a->c, "the deployment has changed meanwhile; repeat this command");
        if (!fetch_record(a) || is_superseded(a)) return false;
        report(a, "step", "==> ", step->text.ptr);
        if (!step->run(a, step))
            return ctl_error(a->c, "this step has failed. Repeat the command to go on: %s", step->text.ptr);
        if (step->stage != STAGE_MIGRATION) words_add(finished, step->text.ptr, NULL);
        if (step->stage == STAGE_RESTART) words_add(finished, "restart", NULL);
        if (ends_round(step)) break;
    }
    return true;
}

/* Once steps have run, a process may be restarting. */
static bool compare_again(struct apply *a) {
    CTL_WAIT(w, &a->c->link, CTL_WAIT_BRIEF_MS) {
        if (!compare(a)) return false;
        if (a->obstacles.count == 0 || has_early_steps(a)) return true;
    }
    return has_no_obstacle(a);
}

static bool run_steps(struct apply *a) {
    struct texts confirmed = {0}, finished = {0};
    bool ok = true;
    for (unsigned i = 0; i < a->step_count; i++)
        words_add(&confirmed, a->steps[i].text.ptr, NULL);
    a->c->yes = a->c->is_step = true;
    while (ok && a->step_count)
        ok = run_round(a, &confirmed, &finished) && compare_again(a);
    a->c->is_step = false;
    texts_clear(&confirmed);
    texts_clear(&finished);
    return ok;
}

/* --- the end --- */

/* Some problems are not the file's to solve, such as an overdue backup. They are shown, and only those that
 * keep clients from being served fail the run. */
static bool is_serving(struct apply *a) {
    struct ctl *c = a->c;
    struct view v = {0};
    bool ok = members_await(a, NULL);
    CTL_WAIT(w, &c->link, HEALTH_MS) {
        if (!ok || (w.looks > 1 && !findings_are_acute(&v.findings))) break;
        view_deinit(&v);
        ok = (view_fetch(&v, &c->link) && view_check(&v, &c->link)) ||
             ctl_error(c, "the deployment's state cannot be read: %s", c->link.why);
    }
    if (ok) placement_accept(a->d, &v);
    for (unsigned i = 0; ok && i < v.findings.count; i++) {
        struct buf text = {0};
        buf_printf(&text, "%s %s", v.findings.all[i].text, v.findings.all[i].fix);
        if (v.findings.all[i].kind != FINDING_NOTICE) report(a, "problem", "Problem: ", buf_cstr(&text));
        buf_deinit(&text);
    }
    if (ok && findings_first(&v.findings, FINDING_NOT_SERVING))
        ok = ctl_error(c, "the deployment matches the file, but does not serve all clients");
    view_deinit(&v);
    return ok;
}

/* Writes this machine's configuration files for the new record, and stops what has left. */
static bool finish_here(struct apply *a) {
    struct layout now;
    struct machine *m = &a->machine;
    m->is_file_accepted = true;
    bool ok = compute_layout(a, &now) &&
              (!layout_has_changes(&now) ||
               ctl_error(a->c, "the deployment's members have changed meanwhile; repeat this command"));
    if (ok && m->index >= 0 && !a->options.no_local)
        ok = machine_start(m, &now) && existence_remember(m, buf_slice(&a->view.text)) &&
             retire_leftovers(m, &now, &a->view.record);
    layout_deinit(&now);
    return ok;
}

static void name_leftovers(const struct apply *a) {
    struct texts sentences = {0};
    LAYOUT_FOR(p, &a->layout) {
        if (p->state != LAYOUT_LEAVES) continue;
        if (p->machine < 0 && deployment_machine_at(a->d, p->host) >= 0)
            continue; /* another machine has its address */
        if (p->is_by_hand)
            plan_note(&sentences, "Stop the %s %s, which has left.", process_kind_name(p->kind),
                      ADDRESS_OF(p).text);
        else if (p->machine < 0)
            plan_note(&sentences, "%s has left. Stop its processes: 'torc-ctl down' there.", p->host);
        else if (p->machine != a->machine.index || a->options.no_local)
            plan_note(&sentences, "Run 'torc-ctl up' on %s, to stop the processes that have left.",
                      a->d->machines[p->machine].host);
    }
    for (unsigned i = 0; i < a->d->machine_count; i++) {
        const struct deployment_machine *m = &a->d->machines[i];
        if (!m->runs[PROCESS_PROXY] && proxies_find(a->c, i, a->view.record.deployment))
            plan_note(
                &sentences,
                "The proxy port still serves clients on %s, where the file has no proxy. If that is this "
                "deployment's proxy, stop it with 'torc-ctl up' and this file there%s.",
                m->host, m->by_hand_count ? ", unless you run it by hand" : "");
    }
    for (size_t i = 0; i < sentences.count; i++)
        report(a, "leftover", "", sentences.items[i].bytes);
    texts_clear(&sentences);
}

/* A sentinel that was removed keeps answering, so one that leaves is asked only if no voter stays. */
static void list_sentinels(const struct layout *l, struct buf *out) {
    LAYOUT_FOR(p, l) {
        if (p->kind == PROCESS_SENTINEL && p->state == LAYOUT_STAYS)
            buf_printf(out, "%s%s", out->len ? "," : "", ADDRESS_OF(p).text);
    }
    if (out->len == 0) layout_print_sentinels(l, out);
}

/* Without a record, the last one that this machine has seen tells where to look for the cause. */
static bool fetch_first_record(struct apply *a) {
    char error[sizeof(a->c->error)];
    struct record seen = {0};
    struct buf ignored = {0};
    if (fetch_record(a)) return true;
    memcpy(error, a->c->error, sizeof(error));
    a->c->error[0] = '\0';
    access_recall(a->link.io, a->machine.folder, &seen);
    if (layout_compute(&a->layout, a->d, &seen, &ignored)) transport_check(&a->machine, &a->layout);
    record_deinit(&seen);
    buf_deinit(&ignored);
    return ctl_error(a->c, "%s", error);
}

bool apply_open(struct apply *a, struct ctl *c, const struct apply_options *options) {
    *a = (struct apply){.c = c,
                        .d = c->deployment,
                        .options = *options,
                        .given_sentinels = c->sentinels,
                        .given_passwords = {c->link.login.password, c->server_login.password}};
    ctl_server_link_init(c, &a->link);
    if (!machine_init(&a->machine, a->c) ||
        !(a->options.no_local || folder_changes_check(&a->machine, false)) || !fetch_first_record(a) ||
        !compute_layout(a, &a->layout) ||
        !edits_check(&a->machine,
                     &(struct edits){.way = EDITS_BY_APPLY, .layout = &a->layout, .applied = &a->applied}))
        return false;
    a->must_rewrite = a->applied.is_unfinished;
    a->is_repeated = a->applied.is_unfinished && applied_files_age_of(&a->applied, a->d) == AGE_LATEST;
    a->has_new_file = a->applied.is_unfinished || applied_files_age_of_file(&a->applied, a->d) != AGE_LATEST;
    a->observed = mem_zalloc(a->layout.process_count * sizeof(*a->observed));
    list_sentinels(&a->layout, &a->sentinels);
    (void)buf_cstr(&a->sentinels);
    c->sentinels = a->sentinels.ptr;
    return compare(a);
}

void apply_close(struct apply *a) {
    a->c->sentinels = a->given_sentinels;
    a->c->link.login.password = a->given_passwords[0];
    a->c->server_login.password = a->given_passwords[1];
    buf_deinit(&a->sentinels);
    plan_clear(a);
    applied_files_deinit(&a->applied);
    view_deinit(&a->view);
    layout_deinit(&a->layout);
    mem_free(a->observed);
    ctl_link_deinit(&a->link);
}

/* Waiting for the members can take long, and a process may have restarted with other settings meanwhile. */
static bool still_matches(struct apply *a) {
    if (!compare_again(a)) return false;
    if (a->step_count == 0) return true;
    show_plan(a);
    return ctl_error(a->c, "the deployment has changed meanwhile; repeat this command");
}

/* Otherwise the first change of the record would wait for its whole timeout. */
static bool await_majority(struct apply *a) {
    CTL_WAIT(w, &a->c->link, CTL_WAIT_BRIEF_MS) {
        if (a->c->lacks_majority && !apply_reach_sentinels(a)) return false;
        if (!a->c->lacks_majority) return true;
    }
    return ctl_error(a->c, "nothing was changed");
}

static int run(struct apply *a) {
    struct ctl *c = a->c;
    show_plan(a);
    capacity_warn_everywhere(&a->machine, &a->layout);
    if (!is_allowed(a) || !(c->dry_run || await_majority(a))) return 1;
    bool differs = a->step_count > 0;
    if (differs && !ctl_confirm(c)) return ctl_declined(c);
    if (c->dry_run) return ctl_done(c, "The deployment matches the file.");
    if (differs && !(options_try(a) && note_file(a, false) && run_steps(a) && !is_superseded(a))) return 1;
    if (!finish_here(a) || !note_file(a, true)) return 1;
    if (a->machine.index >= 0) digests_save(c->link.io, a->machine.folder);
    name_leftovers(a);
    if (!is_serving(a)) return 1;
    loans_await(a, 0);
    if (differs && !still_matches(a)) return 1;
    return ctl_done(c,
                    differs ? "Done. The deployment matches the file." : "The deployment matches the file.");
}

int apply_file(struct ctl *c, const struct apply_options *options) {
    struct apply a;
    int code = apply_open(&a, c, options) ? run(&a) : 1;
    if (code && c->error[0]) ctl_fail("apply", c->error);
    apply_close(&a);
    return code;
}
