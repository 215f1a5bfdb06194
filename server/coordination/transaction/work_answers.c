/* A participant answers the questions of a round (work_rounds.c). It runs them on trial, among the writes
 * that the transaction has for it so far, and undoes everything in the same turn. So it keeps nothing but its
 * lock, and neither a snapshot nor a client can see a write that is not committed. */
#include "common/base/budget.h"
#include "common/commands/key_search.h"
#include "server/coordination/transaction/work_int.h"
#include "server/keyspace/request/keys.h"
#include "server/value/value.h"

/* After its first answer, it goes on for a time that follows the size of the questions. The others may come
 * from wrong guesses, and be slow for that reason. */
#define AHEAD_US           2000
#define AHEAD_BYTES_PER_US 2
#define LOADING_US 500000 /* once it has read from disk, because each further round repeats such reads */

#define INVALID_ERROR "ERR A shard cannot read the calls of this transaction. Do all run the same release?"

struct answering {
    struct work_context *context;
    uint64_t bytes_max;
    bool records; /* the effects of the running command are wanted */
    uint64_t event_count;
    enum link_need link_need; /* of the running command */
    struct slice
        destination; /* of the running selection, which is another shard's key; else its ptr is NULL */
    uint32_t stored_class;
    const char *stored_event;
    struct buf effects, argv, answer;
};

/* --- effects --- */

static struct database *database_of(void *answering, struct database *db, struct slice name) {
    const struct answering *a = answering;
    return a->destination.ptr && slice_eq(name, a->destination)
               ? work_borrowed_database(a->context, db->number)
               : db;
}

/* An answer may depend only on the keys that its call names. */
static bool reach(void *answering, int db, const struct key_link *link) {
    ((struct answering *)answering)->link_need = link->need;
    return false;
}

static bool take_record(void *answering, int db, const struct slice *argv, int argc) {
    struct answering *a = answering;
    struct command_words record = {command_lookup_words(argv, argc), argv, argc, db};
    if (!a->records || !work_is_data_command(&record)) return true;
    struct txn_key key = {db, argv[1]};
    work_put_record(&a->effects, &record, key, work_peek(a->context->keyspace, key));
    return true;
}

static bool take_change(void *answering, const struct change *change, bool changed) {
    struct answering *a = answering;
    if (a->records) work_put_event(&a->effects, change, changed);
    a->event_count += a->records;
    if (changed && change->event) {
        a->stored_class = change->class;
        a->stored_event = change->event;
    }
    return true;
}

/* --- questions. These return NULL, or the error. --- */

static const char *apply_writes(struct answering *a, struct slice bytes) {
    struct work_writes *writes = work_writes_open(a->context, bytes);
    struct buf replies = {0};
    enum work_progress progress;
    while ((progress = work_writes_step(writes)) == WORK_AGAIN)
        continue;
    const char *error = progress == WORK_DONE ? work_writes_apply(writes, &replies) : INVALID_ERROR;
    work_writes_destroy(&writes);
    buf_deinit(&replies);
    return error;
}

static bool is_search(const struct command_words *c) {
    return c->spec && command_arity_ok(c->spec, c->argc) &&
           (command_searches_keys(c->spec) || c->spec->id == CMD_CLUSTERSCAN ||
            c->spec->id == CMD__FT_PARTIAL);
}

static void put_selection(struct answering *a, int db_number) {
    struct keyspace *ks = a->context->keyspace;
    struct database *db = work_borrowed_database(a->context, db_number);
    const struct entry *e = database_find(db, a->destination, hash_slice(&ks->secret, a->destination)).entry;
    fields_put_number(&a->answer, a->stored_class);
    fields_put_bytes(&a->answer, (struct slice){a->stored_event, strlen(a->stored_event) + 1});
    work_write_value(e, &a->answer);
    if (e) key_drop(ks, db, a->destination);
    a->destination.ptr = NULL;
}

/* A read only hides a locked key that is due. The replay of a command such as SUNIONSTORE would find it. */
static void delete_if_due(void *running, const struct key_use *use) {
    const struct call *call = running;
    struct keyspace *ks = call->keyspace;
    struct slice name = call->argv[use->arg];
    const struct entry *e = work_peek(ks, (struct txn_key){use->db, name});
    if (e == NULL || !value_has_expired(e, ks->now_ms)) return;
    struct key_ref ref;
    key_open_at(ks, keyspace_database(ks, use->db), name, hash_slice(&ks->secret, name), &ref);
    unit_end(ks, NULL);
}

static const char *run_call(struct answering *a, struct fields in, bool selects) {
    struct session *s = &a->context->session;
    struct command_words words;
    struct call call;
    rng_seed(&a->context->keyspace->rng, fields_number(&in, UINT64_MAX));
    s->reply.proto = fields_number(&in, 3) == 3 ? 3 : 2;
    s->flags = SESSION_INTERNAL | (fields_number(&in, 1) ? SESSION_NO_TOUCH : 0);
    bool is_of_script = fields_number(&in, 1);
    work_read_command(a->context, &in, &a->argv, &words);
    if (in.damaged || !(work_is_data_command(&words) || is_search(&words))) return INVALID_ERROR;
    if (selects && !needs_only_selection(words.spec)) return INVALID_ERROR;
    const char *error =
        is_search(&words) ? work_search_take_user(a->context, in) : work_load_values(a->context, &words);
    if (error) return error;

    work_prepare_call(a->context, &call, &words);
    if (is_of_script) call.flags |= CALL_IN_SCRIPT;
    s->reply.limit_mb = (uint16_t)((a->bytes_max >> 20) + 1);
    buf_clear(&a->effects);
    a->event_count = 0;
    a->link_need = LINK_NONE;
    a->stored_event = "";
    a->records = !selects && !is_search(&words);
    if (selects) a->destination = words.argv[1];
    if (a->records && (words.spec->flags & COMMAND_WRITE))
        command_each_key(&words, call.keyspace->conf.databases, delete_if_due, &call);
    exec_inner_run(&a->context->inner, &call);
    a->records = false;
    s->user = NULL;
    s->flags &= ~(uint64_t)SESSION_RESTRICTED;

    bool fits = !resp_writer_overflowed(&s->reply);
    if (fits) {
        fields_put_number(&a->answer, resp_writer_bytes(&s->reply));
        resp_writer_move(&s->reply, &a->answer);
    }
    if (selects) {
        put_selection(a, words.db);
    } else {
        fields_put_number(&a->answer, a->link_need);
        fields_put_number(&a->answer, a->event_count);
        if (a->effects.len) buf_append_slice(&a->answer, buf_slice(&a->effects));
    }
    resp_writer_deinit(&s->reply);
    return fits && a->answer.len <= a->bytes_max ? NULL : WORK_TOO_LARGE;
}

static const char *supply_excerpt(struct answering *a, struct slice request) {
    struct work_supply *supply = work_supply_begin(a->context, request);
    const char *error = NULL;
    while (work_supply_step(supply, &a->answer, &error) == WORK_AGAIN)
        continue;
    if (error == NULL) fields_put_number(&a->answer, work_supply_length(supply));
    work_supply_destroy(&supply);
    return error;
}

static const char *take_question(struct answering *a, struct fields *in) {
    uint64_t kind = fields_number(in, UINT8_MAX);
    struct slice body = fields_bytes(in);
    buf_clear(&a->answer);
    switch (in->damaged ? 0 : kind) {
    case QUESTION_WRITES: return apply_writes(a, body);
    case QUESTION_CALL:
    case QUESTION_SELECTION: return run_call(a, (struct fields){.rest = body}, kind == QUESTION_SELECTION);
    case QUESTION_EXCERPT: return supply_excerpt(a, body);
    default: return INVALID_ERROR;
    }
}

/* An error behind the first answer is left for the round in which its question comes first. */
static const char *answer_all(struct answering *a, struct fields in, bool measured, struct buf *answers) {
    const char *error = NULL;
    size_t bytes = in.rest.len;
    while (error == NULL && a->answer.len == 0)
        error = take_question(a, &in);
    if (error) return error;
    struct budget budget = budget_for(measured, AHEAD_US + (int64_t)(bytes / AHEAD_BYTES_PER_US));
    struct budget loading = budget_for(measured, LOADING_US);
    do {
        if (a->answer.len) fields_put_bytes(answers, buf_slice(&a->answer));
    } while (in.rest.len && answers->len < a->bytes_max &&
             (budget_allows(&budget) || (a->context->loaded_bytes && budget_allows(&loading))) &&
             take_question(a, &in) == NULL);
    return NULL;
}

const char *work_answer(struct work_context *context, struct slice questions, bool measured,
                        struct buf *answers) {
    struct keyspace *ks = context->keyspace;
    struct fields in = {.rest = questions};
    int64_t now_ms = ks->now_ms, time_ms = (int64_t)fields_number(&in, INT64_MAX);
    struct answering a = {context, .bytes_max = fields_number(&in, INT32_MAX)};
    struct borrowed_keys hooks = {&a, .database_of = database_of, .reach = reach, .take_record = take_record,
                                  .take_change = take_change};
    work_unit_begin(context);
    exec_trial_begin(context->exec);
    unit_set_borrowed(ks, &hooks);
    struct rng rng = ks->rng;
    ks->now_ms = time_ms;

    const char *error = answer_all(&a, in, measured, answers);

    unit_set_borrowed(ks, NULL);
    exec_trial_stop(context->exec, "");
    exec_trial_end(context->exec);
    ks->now_ms = now_ms;
    ks->rng = rng;
    work_unit_end(context);
    buf_deinit(&a.effects);
    buf_deinit(&a.argv);
    buf_deinit(&a.answer);
    return error;
}
