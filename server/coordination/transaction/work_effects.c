/* Every journal record and event of the coordinator's commands passes through here. A record whose keys are
 * on one shard goes to that shard as it is. Any other is split as its command declares
 * (command_split_effect), because no server has all its keys.
 *
 * Events travel apart from the records, so they keep the names that the original command gave them. If their
 * positions are needed, those of the coordinator's own keys take the same way, because the unit would report
 * them only after the command or the trial. */
#include "common/base/panic.h"
#include "server/coordination/transaction/payload.h"
#include "server/coordination/transaction/stand_ins.h"
#include "server/coordination/transaction/work_int.h"
#include "server/exec/levels.h"
#include "server/keyspace/request/keys.h"
#include "server/memory/budget/budget.h"
#include "server/rdb/rdb_format.h"
#include "server/value/rdb_dump.h"
#include "server/value/type.h"
#include "server/value/value_commands.h"

/* --- where keys are --- */

struct database *work_borrowed_database(struct work_context *context, int number) {
    struct database **db = &context->borrowed[number];
    if (*db == NULL) *db = database_create_borrowed(context->keyspace, number);
    return *db;
}

struct database *work_home_of(const struct work *w, const struct work_key *key) {
    return key->part == OWN_PART ? keyspace_database(w->context->keyspace, key->id.db)
                                 : work_borrowed_database(w->context, key->id.db);
}

/* A key that the transaction names is not enough: the command that names it may run at its participant. */
static bool is_declared(const struct work_effects *fx, const struct work_key *key) {
    return key && (key->declared_by == fx->step || key->discovered);
}

/* A pattern of SORT may name its destination, of which only an excerpt is borrowed. Patterns read no lists.
 */
static bool lacks_content(const struct work *w, const struct work_key *key) {
    const struct entry *e = key->borrowed && !key->needs.whole ? work_value_of(w, key) : NULL;
    return e && entry_type(e) != VALUE_LIST;
}

static struct database *database_of(void *owner, struct database *db, struct slice name) {
    struct work *w = ((struct work_effects *)owner)->work;
    struct work_key *key = work_find_key(w, db->number, name);
    if (w->reads_by_pattern && (!is_declared(owner, key) || lacks_content(w, key)))
        work_miss_key(w, db->number, name);
    if (w->reads_by_pattern && key && key->is_remote) work_want_value(w, key);
    if (key) return work_home_of(w, key);
    bool stands_in = work_missed_keys(w) &&
                     !keyspace_serves_slot(db->keyspace, pins_slot(&db->keyspace->pins, db->number, name));
    return stands_in ? work_borrowed_database(w->context, db->number) : db;
}

static size_t full_length(void *owner, int db, struct slice name) {
    const struct work *w = ((struct work_effects *)owner)->work;
    const struct work_key *key = work_find_key(w, db, name);
    return key && key->is_remote && work_value_of(w, key) ? key->length : 0;
}

void work_limit_links(struct work *w, const char *older_shard) {
    w->older_shard = older_shard;
}

static bool may_make_link(const struct work *w, int db, const struct key_link *link) {
    const struct pins *pins = &w->context->keyspace->pins;
    if (w->older_shard == NULL || pins_slot(pins, db, link->from) == pins_slot(pins, db, link->to))
        return true;
    struct buf error = {0};
    buf_printf(&error,
               "UPGRADE Shard '%s' runs an older release, in which a compaction rule needs one slot. Upgrade "
               "its servers. Nothing was executed",
               w->older_shard);
    exec_trial_stop(w->context->exec, buf_cstr(&error));
    buf_deinit(&error);
    return false;
}

/* The command goes on after a miss, so that one attempt finds all its linked keys. */
static bool reach(void *owner, int db, const struct key_link *link) {
    struct work *w = ((struct work_effects *)owner)->work;
    struct work_key *key = work_find_key(w, db, link->to);
    if (!w->follows_links || !w->needs_trial || (w->rounds && w->site == NULL)) return false;
    if (link->need == LINK_NEW && !may_make_link(w, db, link)) return false;
    if (!is_declared(owner, key)) work_miss_key(w, db, link->to);
    if (key && w->rounds) work_call_reach(w, key, link->need);
    return true;
}

const struct entry *work_value_of(const struct work *w, const struct work_key *key) {
    return database_find(work_home_of(w, key), key->id.name,
                         hash_slice(&w->context->keyspace->secret, key->id.name))
        .entry;
}

/* --- events --- */

void work_put_event(struct buf *writes, const struct change *change, bool changed) {
    fields_put_number(writes, WRITE_EVENT);
    fields_put_number(writes, (uint64_t)change->db->number);
    fields_put_bytes(writes, change->key);
    fields_put_number(writes, change->class);
    fields_put_number(writes, changed);
    fields_put_bytes(writes, (struct slice){change->event, change->event ? strlen(change->event) + 1 : 0});
    fields_put_bytes(writes, change->subkeys);
}

static bool take_change(void *owner, const struct change *change, bool changed) {
    struct work_effects *fx = owner;
    struct work_key *key = work_find_key(fx->work, change->db->number, change->key);
    if (key == NULL) return false;
    key->changed |= changed;
    if (key->part == OWN_PART && fx->work->context->position == NULL) return false;
    if (key->part != OWN_PART && fx->step->rehearsed) return true;
    work_put_position(fx->work, key->part);
    work_put_event(&fx->work->shards[key->part].part.writes, change, changed);
    return true;
}

/* --- the effect on one key --- */

void work_put_command(struct buf *writes, const struct command_words *command) {
    /* The vote vouches only for the databases of keys, and a channel needs none. */
    fields_put_number(writes, command->spec->flags & COMMAND_PUBSUB ? 0 : (uint64_t)command->db);
    fields_put_bytes(writes, slice_of(command->spec->name));
    fields_put_number(writes, (uint64_t)command->argc);
    for (int i = 0; i < command->argc; i++)
        fields_put_bytes(writes, command->argv[i]);
}

static void put_replacement(struct buf *writes, struct txn_key key, const struct entry *e,
                            struct slice payload) {
    fields_put_number(writes, WRITE_PUT);
    fields_put_number(writes, (uint64_t)key.db);
    fields_put_bytes(writes, key.name);
    fields_put_number(writes, (uint64_t)entry_deadline(e));
    fields_put_number(writes, entry_access(e));
    fields_put_number(writes, value_form_of(e));
    fields_put_bytes(writes, payload);
}

/* Some commands journal their result as a SET, which would give it another encoding. */
void work_put_record(struct buf *writes, const struct command_words *record, struct txn_key key,
                     const struct entry *e) {
    if (e && record->spec->across->loses_encoding && value_form_of(e) != FORM_USUAL) {
        struct buf payload = {0};
        dump_write(e, RDB_VERSION_SETS, false, &payload);
        put_replacement(writes, key, e, buf_slice(&payload));
        buf_deinit(&payload);
        return;
    }
    fields_put_number(writes, WRITE_REPLAY);
    work_put_command(writes, record);
}

static void put_record(struct work *w, const struct work_key *key, const struct slice *argv, int argc) {
    if (key->part == OWN_PART)
        unit_journal_before(w->context->keyspace, work_home_of(w, key), argv, argc);
    else
        work_put_record(&w->shards[key->part].part.writes,
                        &(struct command_words){command_lookup_words(argv, argc), argv, argc, key->id.db},
                        key->id, NULL);
}

static void put_payload(struct work *w, const struct work_key *key, const struct entry *e,
                        struct slice payload) {
    if (key->part == OWN_PART)
        work_journal_payload(w->context->keyspace, key->id, entry_deadline(e), payload);
    else
        put_replacement(&w->shards[key->part].part.writes, key->id, e, payload);
}

struct own_key {
    struct work *work;
    const struct work_key *key;
};

static void put_own_record(void *owner, const struct slice *argv, int argc) {
    const struct own_key *own = owner;
    put_record(own->work, own->key, argv, argc);
}

static void put_value(struct work *w, const struct work_key *key) {
    const struct entry *e = work_value_of(w, key);
    if (e == NULL) {
        put_record(w, key, (struct slice[]){SLICE("UNLINK"), key->id.name}, 2);
    } else if (key->part == OWN_PART && type_of(e)->commands.set) {
        struct command_writer commands = {.emit = put_own_record, .owner = &(struct own_key){w, key}};
        value_put_replacement(&commands, e);
        command_writer_deinit(&commands);
    } else if (key->payload.len) {
        put_payload(w, key, e, key->payload);
    } else {
        struct buf payload = {0};
        dump_write(e, RDB_VERSION_SETS, false, &payload);
        put_payload(w, key, e, buf_slice(&payload));
        buf_deinit(&payload);
    }
    if (e && entry_is_blessed(e)) put_record(w, key, BLESS_COMMAND("SET", key->id.name));
}

/* --- records --- */

/* What the keys of one record have in common. */
struct record {
    struct work_effects *effects;
    struct command_words words;
    struct work_key *first, *second;
    bool spans, stores;
};

static void each_key(struct record *r, void (*visit)(void *record, const struct key_use *use)) {
    command_each_key(&r->words, r->effects->work->context->keyspace->conf.databases, visit, r);
}

static struct work_key *key_of(const struct record *r, const struct key_use *use) {
    return work_find_key(r->effects->work, use->db, r->words.argv[use->arg]);
}

static void note_key(void *owner, const struct key_use *use) {
    struct record *r = owner;
    struct work_key *key = key_of(r, use);
    r->spans |= key == NULL && work_missed_keys(r->effects->work);
    if (key == NULL) return;
    if (r->first == NULL)
        r->first = key;
    else if (r->second == NULL)
        r->second = key;
    r->stores |= use->stores;
    r->spans |= key->part != r->first->part;
}

static void forget_payload(void *owner, const struct key_use *use) {
    struct work_key *key = key_of(owner, use);
    if (key && use->writes && use->need->kind != NEED_DEADLINE) key->payload = (struct slice){0};
}

/* A payload that is known follows its value, so that the value need not be written again. */
static void update_payloads(struct record *r) {
    const struct work_effects *fx = r->effects;
    struct slice source = r->first->payload;
    each_key(r, forget_payload);
    if (r->words.spec->across->copies_value && r->second) r->second->payload = source;
    if (fx->step->has_result && r->words.spec == fx->step->words.spec)
        r->first->payload = buf_slice(&fx->step->result_payload);
}

static void forget_change(void *owner, const struct key_use *use) {
    struct work_key *key = key_of(owner, use);
    if (key) key->changed = false;
}

static void take_split_record(void *owner, int db, const struct slice *argv, int argc) {
    struct work *w = ((struct record *)owner)->effects->work;
    const struct work_key *key = work_find_key(w, db, argv[1]);
    must(key != NULL || work_missed_keys(w));
    if (key) put_record(w, key, argv, argc);
}

static void take_split_value(void *owner, int db, struct slice name) {
    const struct record *r = owner;
    struct work *w = r->effects->work;
    struct work_key *key = work_find_key(w, db, name);
    if (key == NULL || !key->changed) return;
    /* Only `effect values` vouches that the value is no excerpt. */
    must(r->words.spec->across->effect == EFFECT_VALUES || work_value_of(w, key) == NULL);
    key->changed = false;
    put_value(w, key);
}

static void split(struct record *r) {
    r->effects->splitting = true;
    unit_split_record(r->effects->work->context->keyspace, &r->words,
                      &(struct effect_sink){r, take_split_record, take_split_value});
    r->effects->splitting = false;
}

static void forward(const struct record *r) {
    struct work *w = r->effects->work;
    const struct entry *e = r->words.spec->across->loses_encoding ? work_value_of(w, r->first) : NULL;
    work_put_record(&w->shards[r->first->part].part.writes, &r->words, r->first->id, e);
}

/* The writes of a run that has failed matter only to its later questions. */
static bool take_record(void *owner, int db_index, const struct slice *argv, int argc) {
    struct work_effects *fx = owner;
    const struct trial *trial = fx->work->context->keyspace->trial;
    if (trial && trial->failed && fx->work->rounds == NULL) return true;
    const struct command_spec *spec = command_lookup_words(argv, argc);
    if (spec == NULL || fx->splitting) return false;
    struct record r = {.effects = fx, .words = {spec, argv, argc, db_index}};
    each_key(&r, note_key);
    if (r.first == NULL) return false;
    update_payloads(&r);
    if (r.spans)
        split(&r);
    else if (r.first->part != OWN_PART && !fx->step->rehearsed)
        forward(&r);
    each_key(&r, forget_change);
    return r.spans || r.first->part != OWN_PART;
}

/* --- scripts --- */

struct key_check {
    struct work_effects *effects;
    const struct call *call;
    bool has_own_key;
};

/* Without a trial, the text of each script has proved that this cannot fail. */
static void check_declared(void *owner, const struct key_use *use) {
    struct key_check *check = owner;
    struct work *w = check->effects->work;
    struct slice name = check->call->argv[use->arg];
    struct work_key *key = work_find_key(w, use->db, name);
    if (is_declared(check->effects, key)) {
        check->effects->look_ahead.named += !key->was_named;
        key->was_named = true;
        if (w->missed.count == 0) w->discovery.reached = check->effects->look_ahead.named;
        check->has_own_key |= key->part == OWN_PART;
        return;
    }
    if (w->needs_trial)
        work_miss_key(w, use->db, name);
    else if (check->effects->refusal.len == 0)
        buf_append_str(&check->effects->refusal, "ERR undeclared key: pass all keys of this script in KEYS");
}

static const char *stop_trial(const struct work *w, const char *error) {
    if (w->needs_trial) exec_trial_stop(w->context->exec, error);
    return error;
}

static const char *refusal(void *owner, const struct call *call) {
    struct work_effects *fx = owner;
    const struct keyspace *ks = call->keyspace;
    struct command_words words = {call->spec, call->argv, call->argc, call->db->number};
    const char *error = needs_refusal(&words);
    if (error) return stop_trial(fx->work, error);
    if (!work_has_room_for(fx->work, &words))
        return stop_trial(fx->work, "UPGRADE The writes of this script may be too large for a shard that "
                                    "runs an older release. Upgrade its servers");
    struct key_check check = {fx, .call = call};
    buf_clear(&fx->refusal);
    const struct work *w = fx->work;
    unsigned level = w->lowest_shard ? call_write_level(call, NULL, NULL) : FEATURE_LEVEL_BASE;
    if (level > w->lowest_level)
        buf_printf(&fx->refusal, WORK_LEVEL_ERROR, level, w->lowest_shard, w->lowest_level);
    else
        command_each_key(&words, ks->conf.databases, check_declared, &check);
    error = check.has_own_key && ks->trial ? work_load_values(w->context, &words) : NULL;
    if (error) exec_trial_stop(w->context->exec, error);
    return fx->refusal.len ? buf_cstr(&fx->refusal) : NULL;
}

static bool moves_data(void *owner, const struct call *call) {
    struct record r = {.effects = owner, .words = {call->spec, call->argv, call->argc, call->db->number}};
    if (!(call->spec->flags & COMMAND_WRITE) || (call->spec->flags & COMMAND_DENYOOM)) return false;
    each_key(&r, note_key);
    return r.spans && r.stores &&
           (r.effects->work->script_use < MEMORY_MOVES || memory_use_is_gated(call->keyspace, MEMORY_MOVES));
}

static void run(void *owner, struct exec_inner *inner, struct call *call) {
    struct work_effects *fx = owner;
    work_call(fx->work, inner, call);
    size_t bytes = resp_writer_bytes(call->reply);
    if (bytes > fx->look_ahead.longest_reply) fx->look_ahead.longest_reply = bytes;
    if (bytes > fx->work->longest_reply) fx->work->longest_reply = bytes;
    work_look_ahead(fx->work, &fx->look_ahead, call);
}

static bool extend_look_ahead(void *owner) {
    struct work_effects *fx = owner;
    return work_extend_look_ahead(fx->work, &fx->look_ahead);
}

static void give_up(void *owner, const char *error) {
    struct work *w = ((struct work_effects *)owner)->work;
    must(w->context->keyspace->trial->failed);
    exec_trial_stop(w->context->exec, "");
    w->error = error;
    w->wants_more = true; /* so work_add_missed_keys reports it */
}

static bool want_all_values(void *owner) {
    struct work *w = ((struct work_effects *)owner)->work;
    bool lacks_values = false;
    for (struct work_key *key = w->keys; key < w->keys + w->key_count; key++) {
        if (key->stays) work_want_value(w, key);
        lacks_values |= key->stays;
    }
    if (lacks_values) exec_trial_stop(w->context->exec, "");
    return lacks_values;
}

/* --- begin and end --- */

void work_effects_begin(struct work_effects *fx, struct work *w) {
    struct keyspace *ks = w->context->keyspace;
    *fx = (struct work_effects){.work = w,
                                .seeds = w->draws,
                                .hooks = {.owner = fx,
                                          .database_of = database_of,
                                          .full_length = full_length,
                                          .reach = reach,
                                          .take_record = take_record,
                                          .take_change = take_change,
                                          .refusal = refusal,
                                          .moves_data = moves_data,
                                          .run = run,
                                          .want_all_values = want_all_values,
                                          .extend_look_ahead = extend_look_ahead,
                                          .give_up = give_up,
                                          .owner_is_full = w->script_use < MEMORY_GROWS}};
    if (!w->borrows && !w->scripts && !w->needs_trial) return;
    w->spare_bytes = (int64_t)ks->budget->machine_bytes - ks->account->used;
    for (size_t i = 0; i < w->key_count; i++) {
        struct work_key *key = &w->keys[i];
        if (key->entry)
            keyspace_arrive(work_home_of(w, key), hash_slice(&ks->secret, key->id.name), ENTRY_ABSENT,
                            key->entry, ARRIVAL_MOVED);
        key->entry = NULL;
        key->was_named = false;
    }
    map_init(&fx->look_ahead.examples, w->by_name.seed);
    unit_set_borrowed(ks, &fx->hooks);
}

void work_effects_end(struct work_effects *fx) {
    struct work *w = fx->work;
    struct keyspace *ks = w->context->keyspace;
    if (ks->borrowed == NULL) return;
    unit_set_borrowed(ks, NULL);
    for (size_t i = 0; i < w->key_count; i++) {
        const struct work_key *key = &w->keys[i];
        if (key->part != OWN_PART && work_value_of(w, key)) key_drop(ks, work_home_of(w, key), key->id.name);
    }
    work_drop_stand_ins(w);
    stand_ins_deinit(&fx->look_ahead.examples);
    buf_deinit(&fx->refusal);
}
