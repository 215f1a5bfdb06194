/* The coordinator goes through the commands in their order. It checks the user's rights for each, runs the
 * steps whose place is here, and appends the others to the writes of their participants. */
#include "common/base/panic.h"
#include "common/commands/exec_conditions.h"
#include "common/resp/resp_reply.h"
#include "server/commands/families.h"
#include "server/coordination/transaction/work_int.h"
#include "server/keyspace/request/keys.h"
#include "server/keyspace/request/working.h"

/* A borrowed key that is due must expire once: here, before a command at its participant meets it. */
static void expire_borrowed_keys(struct work *w, const struct work_step *step) {
    for (size_t i = 0; i < step->use_count; i++) {
        const struct work_key *key = work_key_of(w, step, i);
        if (!key->borrowed || key->is_remote) continue;
        struct call call;
        work_prepare_call(w->context, &call, &step->words);
        key_read_name(&call, keyspace_database(call.keyspace, key->id.db), key->id.name,
                      KEY_NO_TOUCH | KEY_NO_STATS);
    }
}

static void send_step(struct work *w, const struct work_step *step) {
    expire_borrowed_keys(w, step);
    struct buf *writes = &w->shards[step->part].part.writes;
    must(!step->spans); /* or its shard would lack some of its keys */
    work_put_position(w, step->part);
    fields_put_number(writes, WRITE_RUN);
    fields_put_number(writes, w->proto);
    fields_put_number(writes, w->no_touch);
    work_put_command(writes, &step->words);
    if (w->rounds) work_note_sent(w, &step->words);
}

bool work_runs_commands_at(const struct work *w, size_t part) {
    for (size_t i = 0; i < w->step_count; i++)
        if (w->steps[i].part == part) return true;
    return false;
}

bool work_only_copies_from(const struct work *w, size_t part) {
    if (w->scripts || w->needs_trial || work_runs_commands_at(w, part)) return false;
    for (const struct work_use *use = w->uses; use < w->uses + w->use_count; use++) {
        const struct work_key *key = &w->keys[use->key];
        if (key->part == part && (use->use.writes || !key->must_copy)) return false;
    }
    return true;
}

static void run_step(struct work_effects *fx, struct work_step *step) {
    struct work *w = fx->work;
    struct buf *replies = &w->shards[OWN_PART].replies;
    struct call call;
    for (size_t i = 0; i < step->use_count; i++) {
        struct work_key *key = work_key_of(w, step, i);
        must(key->part == OWN_PART || key->borrowed);
        key->declared_by = step;
        if (w->scripts && !w->read_only && key->part == OWN_PART)
            exec_inner_wrote(&w->context->inner, key->id.name);
    }
    if (w->context->position) ++*w->context->position;
    fx->hooks.has_result = step->has_result;
    fx->hooks.result = step->result;
    work_prepare_call(w->context, &call, &step->words);
    if (!w->is_exec)
        call.command_flags |= COMMAND_SKIP_SLOWLOG; /* the request is logged when it is answered */
    fx->hooks.seed = w->rounds ? rng_next(&fx->seeds) : 0;
    if (work_is_script(call.spec))
        exec_inner_run(&w->context->inner, &call);
    else
        work_call(w, &w->context->inner, &call);
    if (!fx->hooks.has_result) step->result = NULL; /* the handler has taken it */
    step->reply_at = replies->len;
    resp_writer_move(call.reply, replies);
    step->reply_len = replies->len - step->reply_at;
}

static bool would_fail(struct work *w, const struct work_step *step) {
    const struct command_helpers *helpers = data_command_helpers(step->words.spec->id);
    struct call call;
    must(helpers->would_fail != NULL);
    work_prepare_call(w->context, &call, &step->words);
    bool fails = helpers->would_fail(&call);
    resp_writer_deinit(call.reply);
    return fails;
}

/* If a step would fail, only the first such one runs, for its error. */
static void check_steps(struct work_effects *fx, const struct work_command *c) {
    struct work_step *steps = &fx->work->steps[c->first_step];
    for (size_t failing = 0; failing < c->step_count; failing++) {
        fx->step = &steps[failing];
        if (!would_fail(fx->work, fx->step)) continue;
        for (size_t i = 0; i < c->step_count; i++)
            steps[i].skipped = i != failing;
        break;
    }
    unit_end(fx->work->context->keyspace, NULL); /* a key may have expired */
}

/* The rights may have changed since the command was accepted. */
static bool is_refused(struct work *w, struct work_command *c) {
    struct buf *replies = &w->shards[OWN_PART].replies;
    struct call call;
    c->refusal_len = 0;
    if (likely(!(w->context->session.flags & SESSION_RESTRICTED))) return false;
    work_prepare_call(w->context, &call, &c->words);
    const char *error = exec_refused_right(w->context->exec, &call);
    if (error == NULL) return false;
    resp_error(call.reply, error);
    exec_inner_refused(&w->context->inner, &call, call.reply->error_code);
    c->refusal_at = replies->len;
    resp_writer_move(call.reply, replies);
    c->refusal_len = replies->len - c->refusal_at;
    return true;
}

/* The rights to its key were checked with those to EXEC. */
static void check_condition(struct work_effects *fx, const struct work_command *c) {
    struct work *w = fx->work;
    struct work_step *step = &w->steps[c->first_step];
    struct buf *replies = &w->shards[OWN_PART].replies;
    fx->step = step;
    run_step(fx, step);
    struct slice reply = {replies->ptr + step->reply_at, step->reply_len};
    struct resp_token found = resp_first_token(reply);
    bool matches = c->words.spec->id == CMD_EXISTS
                       ? found.count > 0
                       : found.type == '$' && reply.ptr[1] != '-' && slice_eq(found.text, c->words.argv[2]);
    if (found.type == '-')
        buf_printf(&w->unmet, "-" EXEC_ABORTED "%.*s", (int)reply.len - 1, reply.ptr + 1);
    else if (matches == c->is_negated)
        buf_append_str(&w->unmet, w->proto == 3 ? "_\r\n" : "*-1\r\n");
    replies->len = step->reply_at;
}

static void execute_command(struct work_effects *fx, struct work_command *c) {
    struct work *w = fx->work;
    struct work_step *steps = &w->steps[c->first_step];
    if (steps->is_condition) {
        if (w->unmet.len == 0) check_condition(fx, c);
        return;
    }
    bool refused = c->cancelled || w->unmet.len || is_refused(w, c);
    for (size_t i = 0; i < c->step_count; i++)
        steps[i].skipped = refused;
    if (!refused && work_is_checked(c)) check_steps(fx, c);
    for (size_t i = 0; i < c->step_count; i++) {
        fx->step = &steps[i];
        if (steps[i].skipped) continue;
        bool rehearses = steps[i].rehearsed && !work_key_of(w, &steps[i], 0)->is_remote;
        if (steps[i].part == OWN_PART || rehearses) run_step(fx, &steps[i]);
        if (steps[i].part != OWN_PART) send_step(w, &steps[i]);
    }
}

/* All shards must see the same keys expire, and give relative TTLs the same deadline. */
static void send_time(struct work *w, int64_t now_ms) {
    for (size_t i = OWN_PART + 1; i < w->shard_count; i++) {
        struct work_part *part = &w->shards[i].part;
        fields_put_number(&part->writes, WRITE_TIME);
        fields_put_number(&part->writes, (uint64_t)now_ms);
    }
}

void work_execute(struct work *w, const struct session *client) {
    struct keyspace *ks = w->context->keyspace;
    struct session *s = &w->context->session;
    struct work_effects effects;
    must(ks->unit.in_exec && (w->ready || !w->borrows) && ks->borrowed == NULL);
    s->user = client->user;
    s->flags = SESSION_INTERNAL | (client->flags & SESSION_RESTRICTED) | (w->no_touch ? SESSION_NO_TOUCH : 0);
    s->marks_errors = client->marks_errors && !w->is_exec;
    s->reply.proto = w->proto;
    int64_t now_ms = ks->now_ms;
    if (w->now_ms) ks->now_ms = w->now_ms; /* the same keys must be due as for the results that are ready */
    send_time(w, ks->now_ms);

    work_effects_begin(&effects, w);
    struct rng rng = ks->rng;
    if (w->searches) work_rounds_begin(w);
    if (w->rounds) work_rounds_begin_run(w);
    bool is_on_trial = w->needs_trial || w->rounds || work_may_load_values(w);
    if (is_on_trial) {
        exec_trial_begin(w->context->exec);
        ks->rng = w->draws;
    }
    bool widened = keyspace_widen_room(ks, !w->read_only);
    for (size_t i = 0; i < w->command_count && !(ks->trial && ks->trial->stopped); i++)
        execute_command(&effects, &w->commands[i]);
    keyspace_restore_room(ks, widened);
    work_effects_end(&effects);
    if (is_on_trial) ks->rng = rng;
    w->undone = is_on_trial && !exec_trial_end(w->context->exec);
    if (!w->undone) work_report_own_events(w);

    ks->now_ms = now_ms;
    s->user = NULL;
    work_hand_over_waits(s, w->read_only ? &w->waits : NULL); /* a commit waits until all is safe anyway */
    if (w->undone) {
        work_unload(w);
        return;
    }
    must(!work_has_questions(w));
    work_drop_values(w);
    work_rounds_end(w);
}
