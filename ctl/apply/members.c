/* Compares the record with the layout: shards, replicas, sentinels, and the settings of groups. The steps
 * are commands that an operator could type. */
#include "common/metrics/info_text.h"
#include "common/sites/zones.h"
#include "ctl/apply/plan.h"
#include "ctl/core/differences.h"
#include "ctl/core/identity.h"
#include <stdio.h>

#define NUMBER_MAX 16
#define WEIGHT_MIN 0.001 /* that --weights takes */

static const char *number_text(unsigned number, char out[NUMBER_MAX]) {
    snprintf(out, NUMBER_MAX, "%u", number);
    return out;
}

/* --- replicas --- */

/* A new member that lacks the others' users must not take over from them. */
static bool members_are_equal(struct apply *a, const struct record_group *g) {
    struct buf members = {0};
    struct findings found = {0};
    differences_list_members(g, &members);
    CTL_WAIT(w, &a->c->link, CTL_WAIT_BRIEF_MS) {
        findings_deinit(&found);
        differences_find(a->c, &(struct listed_group){.name = g->name, .members = buf_cstr(&members)}, NULL,
                         &found);
        if (found.problem_count == 0) break;
    }
    const struct finding *problem = findings_first(&found, FINDING_PROBLEM);
    bool ok =
        problem == NULL || ctl_error(a->c, "%s %s Then repeat this command", problem->text, problem->fix);
    findings_deinit(&found);
    buf_deinit(&members);
    return ok;
}

static bool run_words(struct apply *a, const char *command, const char *group, const char *address) {
    struct texts words = {0};
    words_add(&words, command, group, address, NULL);
    bool ok = apply_command(a, &words);
    texts_clear(&words);
    return ok;
}

/* An interrupted run may have left a new member that still copies the data. The primary may be another one
 * than when the plan was made. */
static bool remove_server(struct apply *a, const struct step *step) {
    const struct layout_process *p = step->process;
    const char *group = a->layout.groups[p->group].name, *id = NULL;
    struct view v;
    if (step->stage == STAGE_LEAVE && !members_await(a, group)) return false;
    bool known = view_fetch(&v, &a->c->link);
    bool is_member = known && process_is_recorded(a, &v.record, p, &id);
    bool is_primary = is_member && strcmp(record_group(&v.record, slice_of(group))->primary, id) == 0;
    bool may_leave = !is_member || step->stage != STAGE_LEAVE ||
                     members_are_equal(a, record_group(&v.record, slice_of(group)));
    view_deinit(&v);
    if (!may_leave) return false;
    if (!known) return ctl_error(a->c, "the record cannot be read: %s", a->c->link.why);
    if (is_primary && step->stage == STAGE_LEAVE && !successors_fit(a, p)) return false;
    if (is_primary && !run_words(a, "failover", group, NULL)) {
        if (observed_of(a, p)->answers) return false;
        return ctl_error(a->c,
                         "the primary of %s does not answer, and no replica has taken over. Do what "
                         "'torc-ctl status' advises, and repeat this command",
                         group);
    }
    return !is_member || run_words(a, "remove", group, ADDRESS_OF(p).text);
}

static bool has_answering_member(const struct apply *a, unsigned group) {
    LAYOUT_FOR(p, &a->layout) {
        if (p->kind == PROCESS_SERVER && p->group == group && observed_of(a, p)->answers &&
            process_is_recorded(a, &a->view.record, p, NULL))
            return true;
    }
    return false;
}

static void plan_removal(struct apply *a, const struct layout_process *p, const struct record_group *g,
                         bool is_primary) {
    bool answers = observed_of(a, p)->answers;
    if (answers && a->layout.groups[p->group].state == LAYOUT_LEAVES) return;
    bool has_too_many =
        g->member_count > a->d->replicas + 1 && !a->is_repeated; /* a move has one more meanwhile */
    struct step *step = plan_add(a, answers ? STAGE_LEAVE : STAGE_DROP_SILENT, remove_server,
                                 "Remove %s from %s.", ADDRESS_OF(p).text, a->layout.groups[p->group].name);
    step->process = p;
    step->removes = true;
    step->shrinks = has_too_many || !has_answering_member(a, p->group);
    if (is_primary)
        plan_note(&a->notices, "%s is a primary, and hands over its role before it leaves.",
                  ADDRESS_OF(p).text);
}

/* A server that has no member to copy from is added too, because only a member can be promoted by force. */
static bool add_server(struct apply *a, const struct step *step) {
    const struct layout_process *p = step->process;
    const struct record_group *g = record_group(&a->view.record, slice_of(a->layout.groups[p->group].name));
    if (g == NULL || has_answering_member(a, p->group)) return step_run_command(a, step);
    if (!ctl_send_with_address(a->c, "ADD", g->name, ADDRESS_OF(p).text, NULL))
        return ctl_error(a->c, "%s", a->c->link.why);
    return ctl_error(
        a->c,
        "no server with the data of %s answers, so %s cannot copy it. Run 'torc-ctl up' on %s. If that "
        "machine is gone for good, the data is lost, and 'torc-ctl failover %s --force' goes on without it. "
        "Then repeat this command",
        g->name, ADDRESS_OF(p).text, record_primary(g)->host, g->name);
}

/* A primary leaves last, so that its successor is a member that stays. */
static void compare_replicas(struct apply *a, unsigned group, const struct record_group *g) {
    const struct layout_process *leaving_primary = NULL;
    LAYOUT_FOR(p, &a->layout) {
        const char *id;
        if (p->kind != PROCESS_SERVER || p->group != group) continue;
        bool is_member = process_is_recorded(a, &a->view.record, p, &id);
        if (p->state != LAYOUT_LEAVES && !is_member) {
            struct step *step =
                plan_add(a, STAGE_JOIN, add_server, "Add %s to %s.", ADDRESS_OF(p).text, g->name);
            step->process = p;
            words_add(&step->words, "add", g->name, ADDRESS_OF(p).text, NULL);
        } else if (p->state == LAYOUT_LEAVES && is_member && strcmp(id, g->primary) == 0) {
            leaving_primary = p;
        } else if (p->state == LAYOUT_LEAVES && is_member) {
            plan_removal(a, p, g, false);
        }
    }
    if (leaving_primary) plan_removal(a, leaving_primary, g, true);
}

/* --- settings of groups --- */

static bool will_vote(const struct apply *a, const struct layout_process *p) {
    return p->kind == PROCESS_SENTINEL && p->state != LAYOUT_LEAVES &&
           !deployment_is_in_site(&a->d->machines[p->machine], a->view.record.standby);
}

/* A sentinel that is joining publishes the quorum that `up` gave it, so each one is told the new quorum. */
static bool set_group_setting(struct apply *a, const struct step *step) {
    struct ctl_link *l = &a->c->link;
    const struct text *group = &step->words.items[2], *name = group + 1, *value = group + 2;
    LAYOUT_FOR(p, &a->layout) {
        if (strcmp(name->bytes, "quorum") == 0 && will_vote(a, p) && observed_of(a, p)->answers &&
            apply_reach(a, p))
            ctl_command_texts(&a->link, &step->words, 0);
    }
    if (!ctl_is_ok(l, ctl_command_texts(l, &step->words, 0))) return ctl_error(a->c, "%s", l->why);
    CTL_WAIT(w, l, CTL_WAIT_MS) {
        struct view v;
        const struct record_group *g = view_fetch(&v, l) ? record_group(&v.record, text_slice(group)) : NULL;
        const char *recorded = g ? record_setting(g, name->bytes) : NULL;
        bool is_set = recorded && strcmp(recorded, value->bytes) == 0;
        view_deinit(&v);
        if (is_set) return true;
    }
    return ctl_error(a->c, "the sentinels have not agreed on it; see 'torc-ctl status'");
}

static void plan_setting(struct apply *a, const struct record_group *g, const char *name, unsigned value) {
    char text[NUMBER_MAX];
    struct step *step =
        plan_add(a, STAGE_LOWER_ACKS, set_group_setting, "Set %s of %s to %u.", name, g->name, value);
    words_add(&step->words, "SENTINEL", "SET", g->name, name, number_text(value, text), NULL);
}

static void compare_acks(struct apply *a, const struct record_group *g, enum acks_from from) {
    const struct deployment *d = a->d;
    enum acks_from present = record_acks_from(g);
    if (g->acks == d->acks && g->coming == 0 && present == from) return;
    char number[NUMBER_MAX];
    bool weakens = d->acks < record_acks(g) || from < present;
    if (weakens && from > present)
        from = present; /* the zones may not be set yet, so a later round demands them */
    struct step *step = plan_add(a, weakens ? STAGE_LOWER_ACKS : STAGE_RAISE_ACKS, step_run_command,
                                 "Let writes to %s wait for %u of its replicas%s.", g->name, d->acks,
                                 from == ACKS_OTHER_SITE    ? " in other sites"
                                 : from == ACKS_OTHER_ZONE  ? " in other zones"
                                 : present != ACKS_ANYWHERE ? " in any zone"
                                                            : "");
    words_add(&step->words, "acks", g->name, number_text(d->acks, number), zones_demand_flag(from), NULL);
    step->shrinks = weakens;
}

static void compare_settings(struct apply *a, const struct record_group *g,
                             const struct layout_group *wanted) {
    unsigned majority = a->d->sentinels / 2 + 1;
    if (a->d->down_after_ms && record_setting_number(g, "down-after-milliseconds", 0) != a->d->down_after_ms)
        plan_setting(a, g, "down-after-milliseconds", a->d->down_after_ms);
    unsigned present =
        a->view.record.sentinel_count + (a->d->standby ? 0 : a->view.record.standby_sentinel_count);
    if (present > a->d->sentinels && record_setting_number(g, "quorum", 0) > majority)
        plan_setting(a, g, "quorum", majority);
    compare_acks(a, g, deployment_acks_from(a->d, &wanted->home));
}

/* --- shards --- */

/* Keeps slots away from the shards that leave after this one. */
static void add_weights(const struct apply *a, struct step *step, unsigned group) {
    struct buf weights = {0};
    for (unsigned i = group + 1; i < a->layout.group_count; i++)
        if (a->layout.groups[i].state == LAYOUT_LEAVES &&
            record_group(&a->view.record, slice_of(a->layout.groups[i].name)))
            buf_printf(&weights, "%s%s=0", weights.len ? "," : "", a->layout.groups[i].name);
    if (weights.len) words_add(&step->words, "--weights", buf_cstr(&weights), NULL);
    buf_deinit(&weights);
}

/* A new shard has the memory only for its final share. So the present shards keep the slots of the shards
 * that join after this one. */
static void add_final_weight(const struct apply *a, struct step *step, unsigned group) {
    const struct record *r = &a->view.record;
    struct buf weight = {0};
    unsigned givers = 0, later = 0;
    for (unsigned i = 0; i < r->group_count; i++)
        givers += r->groups[i].slots > SLOTS_COUNT / a->d->shards + 1;
    for (unsigned i = group + 1; i < a->layout.group_count; i++)
        later += a->layout.groups[i].state == LAYOUT_JOINS;
    if (givers == 0 || later == 0) return;
    double share = (double)givers / (givers + later);
    buf_printf(&weight, "%s=%.9f", a->layout.groups[group].name, share < WEIGHT_MIN ? WEIGHT_MIN : share);
    words_add(&step->words, "--weights", buf_cstr(&weight), NULL);
    buf_deinit(&weight);
}

/* add-shard also completes a group that an interrupted run has left without slots. */
static void plan_new_shard(struct apply *a, unsigned group) {
    const char *name = a->layout.groups[group].name;
    struct buf members = {0}, word = {0};
    char acks[NUMBER_MAX];
    layout_print_members(&a->layout, group, &members);
    buf_printf(&word, "%s=%s", name, buf_cstr(&members));
    struct step *step =
        plan_add(a, STAGE_SHARDS, step_run_command,
                 "Add the shard %s of %s, and move its share of the keys to it.", name, members.ptr);
    words_add(&step->words, "add-shard", buf_cstr(&word), "--acks", number_text(a->d->acks, acks), NULL);
    if (a->layout.groups[group].home.only) words_add(&step->words, "--any-zone", NULL);
    add_final_weight(a, step, group);
    a->adds_shards = true;
    buf_deinit(&members);
    buf_deinit(&word);
}

static void compare_groups(struct apply *a) {
    const struct record *r = &a->view.record;
    for (unsigned i = 0; i < a->layout.group_count; i++) {
        const struct layout_group *wanted = &a->layout.groups[i];
        const struct record_group *g = record_group(r, slice_of(wanted->name));
        if (g) compare_replicas(a, i, g);
        if (g && wanted->state != LAYOUT_LEAVES) compare_settings(a, g, wanted);
        bool lacks_slots = g && g->slots == 0 && r->owner && !record_is_moving(r, g->name);
        if (wanted->state != LAYOUT_LEAVES && (g == NULL || lacks_slots)) plan_new_shard(a, i);
        if (wanted->state != LAYOUT_LEAVES || g == NULL) continue;
        struct step *step = plan_add(a, STAGE_SHARDS, step_run_command,
                                     "Move the keys of %s to the other shards, and remove it.", g->name);
        words_add(&step->words, "remove-shard", g->name, NULL);
        add_weights(a, step, i);
        step->removes = true;
    }
}

static void compare_slots(struct apply *a) {
    const struct record *r = &a->view.record;
    bool is_moving = move_plan_is_active(&r->plan) && !move_plan_is_automatic(r->plan.id);
    bool was_cut_short = a->applied.moves &&
                         (r->plan.state == PLAN_FAILED || r->plan.state == PLAN_CANCELLED) &&
                         !move_plan_is_automatic(r->plan.id);
    if (is_moving)
        words_add(
            &plan_add(a, STAGE_MIGRATION, step_run_command, "Wait for the migration that is running.")->words,
            "watch", NULL);
    if (was_cut_short && !a->adds_shards)
        words_add(&plan_add(a, STAGE_LEAVE, step_run_command,
                            "Even out the slots, since the migration to a new shard was not finished.")
                       ->words,
                  "rebalance", NULL);
    if (r->owner == NULL && r->group_count > 1)
        plan_note(&a->obstacles, "The sentinels manage several groups that are no shards. One file describes "
                                 "one group or one cluster.");
    else if (r->owner == NULL && deployment_has_slots(a->d))
        plan_note(
            &a->obstacles,
            "%s is not in cluster mode. Add 'cluster-enabled: no' to the file's options, or follow 'From "
            "one group to a cluster' in docs/operations/scaling.md first.",
            r->groups[0].name);
    else if (r->owner && !deployment_has_slots(a->d))
        plan_note(&a->obstacles, "The servers are in cluster mode, which cannot be turned off. Remove "
                                 "'cluster-enabled' from the file's options.");
}

/* --- sentinels --- */

static bool await_joined(struct apply *a, const struct step *step) {
    struct ctl_link *l = &a->c->link;
    CTL_WAIT(w, l, CTL_WAIT_MS) {
        struct view v;
        bool has_joined = view_fetch(&v, l) && process_is_recorded(a, &v.record, step->process, NULL);
        view_deinit(&v);
        if (has_joined) return true;
    }
    return false;
}

/* A sentinel finds the others through a primary, and joins by itself. It refuses the command if `up` has sent
 * it. */
static bool await_sentinel(struct apply *a, const struct step *step) {
    const struct record_group *g = a->view.record.groups;
    char port[NUMBER_MAX], quorum[NUMBER_MAX];
    struct identity found;
    if (apply_reach(a, step->process) &&
        identity_ask(&found, &a->link, ADDRESS_OF(step->process).text, true) &&
        record_is_forgotten(&a->view.record, found.id))
        return ctl_error(a->c,
                         "the sentinel %s was removed earlier, and can join only as a new one. On its "
                         "machine, run 'torc-ctl down', delete the folder sentinel-%u, and run 'torc-ctl up'",
                         found.address.text, step->process->port);
    if (apply_reach(a, step->process) && !process_is_recorded(a, &a->view.record, step->process, NULL))
        ctl_command(
            &a->link, "SENTINEL", "MONITOR", g->name, record_primary(g)->host,
            number_text(record_primary(g)->port, port),
            number_text((unsigned)record_setting_number(g, "quorum", a->d->sentinels / 2 + 1), quorum), NULL);
    return await_joined(a, step) ||
           ctl_error(a->c, "the sentinel on %s has not joined; see its log", step->process->host);
}

/* The others take a moment to form their new majority. Until then, the next step would choose the former
 * voter. */
static bool forget_sentinel(struct apply *a, const struct step *step) {
    struct ctl_link *l = &a->c->link;
    /* When a standby ends, its sentinels leave the record and join again. FORGET would miss one in between.
     */
    if (observed_of(a, step->process)->answers) await_joined(a, step);
    bool is_forgotten = ctl_is_ok(l, ctl_command_texts(l, &step->words, 0));
    LAYOUT_FOR(p, &a->layout) { /* the connected sentinel may be one that has just left */
        is_forgotten = is_forgotten || (will_vote(a, p) && apply_reach(a, p) &&
                                        ctl_is_ok(&a->link, ctl_command_texts(&a->link, &step->words, 0)));
    }
    if (!is_forgotten) return ctl_error(a->c, "%s", l->why);
    CTL_WAIT(w, l, CTL_WAIT_MS) {
        bool is_settled = true;
        LAYOUT_FOR(p, &a->layout) {
            if (!will_vote(a, p)) continue;
            struct view v = {0};
            is_settled = is_settled && apply_reach(a, p) && view_fetch(&v, &a->link) &&
                         !process_is_recorded(a, &v.record, step->process, NULL) &&
                         info_text_is(ctl_reply_bytes(ctl_command(&a->link, "INFO", "sentinel", NULL)),
                                      "sentinel_majority", "ok");
            view_deinit(&v);
        }
        if (is_settled) return true;
    }
    return ctl_error(a->c, "the remaining sentinels have no majority; see 'torc-ctl status'");
}

static void compare_sentinels(struct apply *a) {
    LAYOUT_FOR(p, &a->layout) {
        const char *id;
        if (p->kind != PROCESS_SENTINEL) continue;
        bool is_recorded = process_is_recorded(a, &a->view.record, p, &id);
        struct address address = ADDRESS_OF(p);
        if (p->state != LAYOUT_LEAVES && !is_recorded)
            plan_add(a, STAGE_JOIN, await_sentinel, "Add the sentinel %s.", address.text)->process = p;
        if (p->state != LAYOUT_LEAVES || !is_recorded) continue;
        struct step *step = plan_add(a, observed_of(a, p)->answers ? STAGE_LEAVE : STAGE_DROP_SILENT,
                                     forget_sentinel, "Remove the sentinel %s.", address.text);
        words_add(&step->words, "SENTINEL", "FORGET", id, NULL);
        step->process = p;
        /* A sentinel that only moves has a successor, which may have joined already. So what counts is how
         * many sentinels may fail, not how many there are. */
        unsigned kept = a->d->sentinels;
        step->removes = true;
        step->shrinks = kept < 3 || (a->view.record.sentinel_count - 1) / 2 > (kept - 1) / 2;
    }
}

void members_compare(struct apply *a) {
    a->adds_shards = false;
    compare_sentinels(a);
    compare_groups(a);
    compare_slots(a);
}
