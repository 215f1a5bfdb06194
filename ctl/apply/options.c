/* Compares each process's options with those that it is to have (wanted.h). How one changes depends on its
 * scope:
 *
 *      shared   `torc-ctl config set`, once for all servers
 *      own      on the process itself, which then writes its configuration file
 *      fixed    `up` writes the file on the process's machine, and the process restarts */
#include "ctl/apply/options.h"
#include "common/conf/conf_managed.h"
#include "common/metrics/info_text.h"
#include "common/service/restart_check.h"
#include "ctl/apply/outcome.h"
#include "ctl/apply/users.h"
#include "ctl/apply/wanted.h"
#include "ctl/core/colocation_pause.h"
#include "ctl/core/data_risk.h"
#include "ctl/deployment/edits.h"
#include "ctl/deployment/label.h"
#include "ctl/deployment/relocate.h"
#include "ctl/upgrade/rolling.h"
#include <stdio.h>

/* Options that are set with one command. */
struct changes {
    struct texts pairs; /* names and values */
    struct texts names;
    struct buf text;
    bool shrinks, loses_history;
    bool awaits_moves; /* DATA_RISK_UNTIL_MOVED */
};

struct comparison {
    struct wanted wanted;
    struct changes shared[2];        /* by whether they lower a limit or end persistence */
    struct texts restarts, machines; /* the last: other machines with processes to restart */
    struct texts risks;              /* of those restarts */
};

static void changes_add(struct changes *changes, const char *name, const char *value, const char *shown,
                        const char *before) {
    if (texts_find(&changes->names, slice_of(name))) return;
    words_add(&changes->names, name, NULL);
    words_add(&changes->pairs, name, value, NULL);
    buf_printf(&changes->text, "%s%s from '%s' to '%s'", changes->text.len ? ", " : "", name, before, shown);
}

static void changes_deinit(struct changes *changes) {
    texts_clear(&changes->pairs);
    texts_clear(&changes->names);
    buf_deinit(&changes->text);
}

static void add_pairs(struct step *step, const struct changes *changes) {
    step->shrinks = changes->shrinks;
    step->loses_history = changes->loses_history;
    for (size_t i = 0; i < changes->pairs.count; i++)
        words_add(&step->words, changes->pairs.items[i].bytes, NULL);
}

/* --- the steps --- */

static bool set_own_options(struct apply *a, const struct step *step) {
    if (!apply_reach(a, step->process)) return process_fail(a, step->process, "does not answer");
    return process_change(a, step->process, &step->words);
}

static bool set_after_moves(struct apply *a, const struct step *step) {
    return outcome_await_fit(a, step->process) &&
           (step->process ? set_own_options(a, step) : step_run_command(a, step));
}

static bool would_change_option(const struct apply *a, struct remote *p) {
    struct restart_verdict *v = &p->verdict;
    for (size_t i = 0; i < a->fixed_names.count; i++) {
        const struct text *name = &a->fixed_names.items[i];
        if (name->tag && v->label.len == 0 && v->next_label.len) return true;
        if (name->tag ? !labels_agree(buf_slice(&v->label), buf_slice(&v->next_label), name->bytes)
                      : restart_verdict_changes(v, name->bytes))
            return true;
    }
    return false;
}

/* A restart reads the configuration that `up` has written on the process's machine. */
static bool has_new_configurations(const struct apply *a, struct rolling *rolling) {
    ROLLING_FOR(p, rolling) {
        if (p->is_selected && !would_change_option(a, p))
            return ctl_error(
                a->c,
                "the configuration of %s lacks the change, so nothing was restarted. Run 'torc-ctl "
                "up' with this file on every machine, and repeat this command",
                p->title);
    }
    return true;
}

/* The deployment file's own options have steps of their own. */
static bool changes_includes(const struct apply *a) {
    return texts_find(&a->fixed_names, SLICE("include")) ||
           texts_find(&a->fixed_names, SLICE(CONF_LABEL_INCLUDED));
}

static bool accepts_risks(const struct apply *a) {
    for (unsigned i = 0; i < a->step_count; i++)
        if (a->steps[i].stage == STAGE_RESTART && a->steps[i].shrinks) return true;
    return a->options.shrink || a->options.revert || !changes_includes(a);
}

static bool restart(struct apply *a, const struct step *step) {
    struct rolling rolling = {.ctl = a->c, .accepts_problems = true, .accepts_downtime = a->options.force};
    rolling.accepts_risks = accepts_risks(a);
    rolling.accepts_less_memory = a->options.shrink || a->options.revert;
    rolling.proxy_login.password = deployment_password(a->d, PROCESS_PROXY);
    if (a->machine.index >= 0 && !a->options.no_local && !machine_start(&a->machine, &a->layout))
        return false;
    bool ok = rolling_open(&rolling, &step->words) && rolling_prepare(&rolling) &&
              has_new_configurations(a, &rolling) && rolling_run(&rolling);
    rolling_close(&rolling);
    ctl_resume_colocation(a->c);
    return ok;
}

/* The plan lacks the risks of an `include` that no configuration has yet. The trial shows them. */
bool options_try(struct apply *a) {
    struct machine *m = &a->machine;
    if (a->fixed_names.count == 0 || m->index < 0 || a->options.no_local) return true;
    m->refuses_risks = !accepts_risks(a);
    bool ok = edits_try(m, &a->layout);
    m->refuses_risks = false;
    return ok;
}

/* --- comparing --- */

/* The file's own words, unless it has several lines for the option. */
static const char *shown_value(const struct apply *a, enum process_kind kind, const char *name,
                               const char *value) {
    unsigned lines = 0;
    for (unsigned i = 0; i < a->d->options[kind].count; i++)
        lines += strcmp(a->d->options[kind].all[i].name, name) == 0;
    return lines == 1 ? deployment_option(a->d, kind, name) : value;
}

/* What `memory` and `maxdisk` give a server depends on its machine. A maxdisk that was deleted is not shared
 * either, because release 0.3.0 could not take that entry after a rollback. */
static bool is_share(const struct apply *a, const char *name) {
    return strcmp(name, "maxdisk") == 0 ? deployment_option(a->d, PROCESS_SERVER, name) == NULL
                                        : deployment_divides(a->d, name);
}

/* A shared value also reaches the servers that it is not compared on, whose included files may differ.
 * Afterwards a->link is connected to `current` again. */
static enum data_risk risk_of_sharing(struct apply *a, const struct layout_process *current,
                                      const struct wanted *w, const char *name, const char *value) {
    enum data_risk highest = DATA_RISK_NONE;
    struct buf before = {0};
    LAYOUT_FOR(p, &a->layout) {
        if (p->kind != PROCESS_SERVER || p->state == LAYOUT_LEAVES || !observed_of(a, p)->answers) continue;
        if (apply_reach(a, p) && process_get_option(a, p, name, &before)) {
            enum data_risk risk = outcome_risk(a, p, w, name, value, buf_cstr(&before));
            if (risk > highest) highest = risk;
        }
        process_require_link(a, p);
    }
    buf_deinit(&before);
    apply_reach(a, current);
    return highest;
}

static bool is_planned_for_all(const struct comparison *found, const char *name) {
    return texts_find(&found->shared[false].names, slice_of(name)) ||
           texts_find(&found->shared[true].names, slice_of(name));
}

static bool withdraw(struct apply *a, const struct step *step) {
    return (apply_reach(a, step->process) &&
            ctl_is_ok(&a->link, ctl_command_despite(&a->link, ERROR_TRYAGAIN, &step->words))) ||
           process_fail(a, step->process, "cannot change the shared options");
}

/* A value that was set for all servers would replace the server's share at its next start. */
static void plan_withdrawal(struct apply *a, const struct layout_process *p, const char *name,
                            const char *share) {
    char field[32];
    if (p->state != LAYOUT_STAYS) return;
    for (const struct step *s = a->steps; s < a->steps + a->step_count; s++)
        if (s->run == withdraw && texts_find(&s->words, slice_of(name))) return;
    snprintf(field, sizeof(field), "shared_%s", name);
    struct slice info = ctl_reply_bytes(ctl_command(&a->link, "INFO", "persistence", NULL));
    if (!info_text_has(info, field) || info_text_is(info, field, share)) return;
    struct step *step = plan_add(a, STAGE_SHARED_OPTIONS, withdraw,
                                 "Withdraw the %s that was set for all servers, because it overrides '%s'.",
                                 name, strcmp(name, "maxmemory") == 0 ? "memory" : name);
    step->process = p;
    words_add(&step->words, "GUARD", "SHARE", "CONFIG", "UNSET", name, NULL);
}

static void plan_own(struct apply *a, const struct layout_process *p, enum stage stage, struct changes *own) {
    if (own->names.count == 0) return;
    struct step *step =
        plan_add(a, stage, own->awaits_moves ? set_after_moves : set_own_options, "On the %s %s, change %s.",
                 process_kind_name(p->kind), ADDRESS_OF(p).text, own->text.ptr);
    step->process = p;
    if (p->kind == PROCESS_SENTINEL)
        words_add(&step->words, "SENTINEL", "OPTIONS", "SET", NULL);
    else
        words_add(&step->words, "CONFIG", "SET", NULL);
    add_pairs(step, own);
    process_require_config_file(a, p);
    changes_deinit(own);
}

static void plan_shared(struct apply *a, enum stage stage, struct changes *shared) {
    if (shared->names.count == 0) return;
    struct step *step = plan_add(a, stage, shared->awaits_moves ? set_after_moves : step_run_command,
                                 "On all servers, change %s.", shared->text.ptr);
    words_add(&step->words, "config", "set", NULL);
    add_pairs(step, shared);
    changes_deinit(shared);
}

/* Earlier steps may give the group a replica to spare. Then the restart itself decides. */
static void note_downtime(struct apply *a, const struct layout_process *p) {
    const char *id;
    if (p->kind != PROCESS_SERVER || !process_is_recorded(a, &a->view.record, p, &id)) return;
    const struct record_group *g = record_group_of(&a->view.record, slice_of(id));
    bool gains = a->d->acks < record_acks(g);
    LAYOUT_FOR(other, &a->layout) {
        gains |= other->kind == PROCESS_SERVER && other->group == p->group && other->state == LAYOUT_JOINS;
    }
    const char *reason = gains ? NULL : rolling_downtime_reason(&a->link, g, record_member(g, slice_of(id)));
    if (reason) plan_note(&a->downtime, "%s %s", g->name, reason);
}

static void note_fixed(struct apply *a, struct comparison *found, const struct layout_process *p,
                       const char *name, bool is_hidden) {
    struct address address = ADDRESS_OF(p);
    if (p->is_by_hand) {
        plan_note(&a->obstacles,
                  "The %s %s was started by hand, and its option '%s' differs. Change it in its own "
                  "configuration file, and restart it.",
                  process_kind_name(p->kind), address.text, name);
    } else if (p->kind == PROCESS_SERVER && !process_is_recorded(a, &a->view.record, p, NULL)) {
        plan_await_up(
            a,
            "The new server %s was started with another '%s'. Run 'torc-ctl down' and 'torc-ctl up' with "
            "this file on its machine.",
            address.text, name);
    } else {
        if (!texts_find(&a->fixed_names, slice_of(name)))
            texts_add(&a->fixed_names, slice_of(name), is_hidden);
        plan_note(&found->restarts, "%s", process_address(a, p).text);
        note_downtime(a, p);
        if (found->wanted.verdict.risks.len)
            plan_note(&found->risks, "%s", buf_cstr(&found->wanted.verdict.risks));
        if (p->machine != a->machine.index || a->options.no_local)
            plan_note(&found->machines, "%s", a->d->machines[p->machine].host);
    }
}

static bool has_renames_of(const struct restart_verdict *v, const struct deployment_options *options) {
    struct buf lines = {0}, checksum = {0};
    for (unsigned i = 0; i < options->count; i++)
        if (strcmp(options->all[i].name, "rename-command") == 0) render_line(&options->all[i], &lines);
    restart_check_print_renames(buf_slice(&lines), &checksum);
    bool has = slice_eq(buf_slice(&checksum), buf_slice(&v->renames));
    buf_deinit(&lines);
    buf_deinit(&checksum);
    return has;
}

/* A process has no label if it was started by hand, or with a configuration of release 0.3.0. If the file has
 * been edited, only a restart proves that it has the option. */
static void compare_unlabelled(struct apply *a, struct comparison *found, const struct layout_process *p,
                               const char *name) {
    const struct restart_verdict *v = &found->wanted.verdict;
    bool is_known = v->tells_labels && strcmp(name, "rename-command") == 0;
    if (is_known ? has_renames_of(v, &a->d->options[p->kind]) : !a->has_new_file) return;
    if (v->tells_labels)
        note_fixed(a, found, p, name, true);
    else if (v->running[0])
        plan_note(&a->obstacles,
                  "A %s of release %s does not tell its option '%s'. Run 'torc-ctl upgrade' first.",
                  process_kind_name(p->kind), v->running, name);
    else
        plan_note(
            &a->notices,
            "The %s option '%s' cannot be compared. A change takes effect when 'torc-ctl up' has run on "
            "a machine and its processes restart.",
            process_kind_name(p->kind), name);
}

/* Included files may differ from machine to machine, so each process compares its own. */
static void compare_included(struct apply *a, struct comparison *found, const struct layout_process *p) {
    struct restart_verdict *v = &found->wanted.verdict;
    if (!v->tells_labels || strncmp(v->installed, "0.3.", 4) == 0)
        plan_note(&a->notices,
                  "A %s of release 0.3.0, or one that was started by hand, does not tell whether "
                  "its included files were edited.",
                  process_kind_name(p->kind));
    else if (v->objection.len)
        plan_note(&a->obstacles, "The %s %s %s", process_kind_name(p->kind), ADDRESS_OF(p).text,
                  buf_cstr(&v->objection));
    else if (v->label.len == 0 ||
             !labels_agree(buf_slice(&v->label), buf_slice(&v->next_label), CONF_LABEL_INCLUDED))
        note_fixed(a, found, p, CONF_LABEL_INCLUDED, true);
}

static void compare_hidden(struct apply *a, struct comparison *found, const struct layout_process *p) {
    const struct wanted *w = &found->wanted;
    struct slice loaded = buf_slice(&w->verdict.label);
    struct buf label = {0};
    label_print(&a->d->options[p->kind], &label);
    for (size_t i = 0; i < w->hidden.count; i++) {
        const char *name = w->hidden.items[i].bytes;
        if (p->kind == PROCESS_SERVER && (strcmp(name, "user") == 0 || strcmp(name, "role") == 0))
            continue; /* see users.c */
        if (strcmp(name, CONF_LABEL_INCLUDED) == 0) continue;
        if (loaded.len == 0)
            compare_unlabelled(a, found, p, name);
        else if (!labels_agree(loaded, buf_slice(&label), name))
            note_fixed(a, found, p, name, true);
    }
    buf_deinit(&label);
}

/* This machine's folders have been compared with the layout. */
static void compare_ports(struct apply *a, const struct restart_verdict *v, const struct layout_process *p) {
    const char *host = a->d->machines[p->machine].host;
    if (p->machine == a->machine.index || !v->tells_labels ||
        !relocate_is_due_at(a->d, &a->layout, &a->applied, p, buf_slice(&v->next_label)))
        return;
    plan_await_up(a, "The processes on %s have other ports than this file gives them.", host);
    plan_note(&a->machines_without_up, "%s", host);
}

/* A higher share is needed before keys move, even if the machine ends up with less. */
static bool is_higher_share(const struct apply *a, const char *name, const char *value, const char *before) {
    return is_share(a, name) && strtoull(before, NULL, 10) &&
           strtoull(value, NULL, 10) > strtoull(before, NULL, 10);
}

static void compare_process(struct apply *a, struct comparison *found, const struct layout_process *p) {
    const struct wanted *w = &found->wanted;
    const char *kind = process_kind_name(p->kind);
    struct changes own[2] = {0};
    struct buf actual = {0};
    struct address address = ADDRESS_OF(p);
    if (p->kind == PROCESS_SERVER) outcome_expect_limits(a, p, w);
    for (size_t i = 0; i < w->names.count; i++) {
        const char *name = w->names.items[i].bytes, *value = w->values.items[i].bytes;
        enum scope scope = is_share(a, name) ? SCOPE_OWN : w->names.items[i].tag;
        if (p->kind == PROCESS_SERVER && is_share(a, name)) plan_withdrawal(a, p, name, value);
        if (!process_get_option(a, p, name, &actual)) {
            if (a->link.up)
                plan_note(&a->obstacles, "The %s %s does not tell its option '%s'. Upgrade it first.", kind,
                          address.text, name);
        } else if (strcmp(buf_cstr(&actual), value) == 0) {
            continue;
        } else if (scope == SCOPE_FIXED) {
            note_fixed(a, found, p, name, false);
        } else if (scope == SCOPE_OWN || !is_planned_for_all(found, name)) {
            enum data_risk risk = scope == SCOPE_SHARED
                                      ? risk_of_sharing(a, p, w, name, value)
                                      : outcome_risk(a, p, w, name, value, buf_cstr(&actual));
            bool is_late = risk != DATA_RISK_NONE && !is_higher_share(a, name, value, buf_cstr(&actual));
            struct changes *changes = scope == SCOPE_SHARED ? &found->shared[is_late] : &own[is_late];
            changes_add(changes, name, value, shown_value(a, p->kind, name, value), buf_cstr(&actual));
            changes->shrinks |= risk == DATA_RISK_LOSS;
            changes->loses_history |= risk == DATA_RISK_LOSS && strcmp(name, "history") == 0;
            changes->awaits_moves |= risk == DATA_RISK_UNTIL_MOVED;
        }
    }
    plan_own(a, p, STAGE_OWN_OPTIONS, &own[false]);
    plan_own(a, p, STAGE_LESS_MEMORY, &own[true]);
    compare_hidden(a, found, p);
    if (deployment_option(a->d, p->kind, "include")) compare_included(a, found, p);
    compare_ports(a, &w->verdict, p);
    buf_deinit(&actual);
}

static void plan_restart(struct apply *a, const struct comparison *found) {
    struct buf names = {0}, addresses = {0}, machines = {0};
    plan_print_list(&a->fixed_names, &names);
    plan_print_list(&found->restarts, &addresses);
    plan_print_list(&found->machines, &machines);
    struct step *step = plan_add(a, STAGE_RESTART, restart, "Restart %s, one at a time, to change %s.",
                                 buf_cstr(&addresses), buf_cstr(&names));
    texts_copy(&step->words, &found->restarts);
    step->shrinks = found->risks.count && changes_includes(a);
    for (size_t i = 0; step->shrinks && i < found->risks.count; i++) {
        plan_note(&a->notices, "A server would start with " DATA_RISK_TEXT " (%s).",
                  found->risks.items[i].bytes);
        step->loses_history |= strstr(found->risks.items[i].bytes, "history") != NULL;
    }
    if (machines.len)
        plan_note(
            &a->notices,
            "A restart reads what 'torc-ctl up' has written. So 'up' must have run with this file on %s.",
            buf_cstr(&machines));
    buf_deinit(&names);
    buf_deinit(&addresses);
    buf_deinit(&machines);
}

/* The proxy does not inherit it: a limit that suits a server's few connections would refuse applications. */
static void explain_maxclients(struct apply *a) {
    if (deployment_option(a->d, PROCESS_SERVER, "maxclients") &&
        !deployment_option(a->d, PROCESS_PROXY, "maxclients"))
        plan_note(&a->notices,
                  "'maxclients' under 'options' holds only for the servers. Applications connect "
                  "to the proxy, so set their limit under 'proxy-options'.");
}

/* Each process reads its files for the comparison, so every process on a machine with a hung disk would cost
 * a timeout. */
static void pass_over_hung_disks(struct apply *a) {
    LAYOUT_FOR(p, &a->layout) {
        if (p->is_by_hand || p->state == LAYOUT_LEAVES || !observed_of(a, p)->disk_hangs) continue;
        plan_note(&a->obstacles, "The processes on %s cannot be compared while the disk of %s hangs.",
                  p->host, ADDRESS_OF(p).text);
        LAYOUT_FOR(other, &a->layout) {
            if (other->machine == p->machine && !other->is_by_hand && other->state != LAYOUT_LEAVES)
                *observed_of(a, other) = (struct observed){.is_uncompared = true};
        }
    }
}

bool options_compare(struct apply *a) {
    struct comparison found = {0};
    bool ok = true;
    outcome_survey(a);
    pass_over_hung_disks(a);
    explain_maxclients(a);
    LAYOUT_FOR(p, &a->layout) {
        if (!ok || p->state == LAYOUT_LEAVES || !observed_of(a, p)->answers) continue;
        if (apply_reach(a, p)) {
            ok = wanted_compute(&found.wanted, a, p);
            if (ok) compare_process(a, &found, p);
        }
        process_require_link(a, p);
    }
    plan_shared(a, STAGE_SHARED_OPTIONS, &found.shared[false]);
    plan_shared(a, STAGE_LESS_MEMORY, &found.shared[true]);
    if (ok) file_users_compare(a);
    if (found.restarts.count) plan_restart(a, &found);
    wanted_deinit(&found.wanted);
    texts_clear(&found.restarts);
    texts_clear(&found.machines);
    texts_clear(&found.risks);
    return ok;
}
