/* Hashes: deadlines of single fields. HEXPIRE, HTTL, HPERSIST and their relatives, HGETEX and HSETEX.
 *
 * The journal gets effects, in the commands that every server with such deadlines has: HSET, HPEXPIREAT and
 * HPERSIST with the fields that changed, or HDEL when the time had passed already. A replayed command never
 * deletes a field for its time: the primary, or the rest of the journal, says when it goes. */
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "server/keyspace/request/unit.h"
#include "server/types/hash/commands/hash_arguments.h"
#include "server/types/hash/commands/hash_common.h"
#include "server/types/hash/hash_deadlines.h"

/* What HEXPIRE and HPERSIST reply for a field. */
enum outcome { NO_FIELD = -2, NO_DEADLINE = -1, UNMET = 0, DONE = 1, DELETED = 2 };

/* --- journal --- */

/* The record that the journal gets: some words, then the fields that changed. Others may have been due and
 * wait to be deleted: whoever replays the command still has those. */
#define RECORD_HEAD_MAX 6
struct record {
    struct slice *argv; /* owned */
    int head, argc;
    bool counted; /* the last word before the fields says how many there are */
};

static void record_word(struct record *r, struct slice word) {
    r->argv[r->argc++] = word;
}

static void record_open(struct record *r, struct call *call, struct slice name, size_t fields_max) {
    *r = (struct record){.argv = mem_alloc((RECORD_HEAD_MAX + fields_max) * sizeof(*r->argv))};
    record_word(r, name);
    record_word(r, call->argv[1]);
    r->head = r->argc;
}

static void record_count(struct record *r) {
    record_word(r, SLICE("FIELDS"));
    record_word(r, SLICE("0")); /* until it is known */
    r->head = r->argc;
    r->counted = true;
}

/* Returns how many fields changed; without any there is no record. */
static size_t record_close(struct record *r, struct call *call) {
    char digits[NUM_INT64_CHARS_MAX];
    size_t changed = (size_t)(r->argc - r->head);
    if (r->counted) r->argv[r->head - 1] = (struct slice){digits, num_format_uint64(digits, changed)};
    if (changed) unit_journal(call, r->argv, r->argc);
    mem_free(r->argv);
    return changed;
}

/* --- changing --- */

/* A field without a deadline counts as one that dies never, later than any other. */
static bool conditions_hold(const struct hash_request *r, int64_t current) {
    if (current == ENTRY_NO_DEADLINE) return !(r->conditions & (HASH_XX | HASH_GT));
    if (r->conditions & HASH_GT) return r->deadline_ms > current;
    if (r->conditions & HASH_LT) return r->deadline_ms < current;
    return !(r->conditions & HASH_NX);
}

static bool has_passed(const struct call *call, int64_t deadline_ms) {
    return deadline_ms != ENTRY_NO_DEADLINE && deadline_ms <= call->now_ms &&
           call->keyspace->expire_on_access;
}

static enum outcome change_one(struct call *call, struct key_ref *ref, const struct hash_request *r,
                               struct slice field) {
    int64_t current;
    if (!key_entry(ref) || !hash_deadline(key_entry(ref), field, &current)) return NO_FIELD;
    if (r->deadline_ms == ENTRY_NO_DEADLINE && current == ENTRY_NO_DEADLINE) return NO_DEADLINE;
    if (!conditions_hold(r, current)) return UNMET;
    if (has_passed(call, r->deadline_ms)) {
        size_t deleted = 0;
        key_moved(ref, hash_delete(key_entry(ref), &field, 1, &deleted));
        return DELETED;
    }
    struct hash_rules rules = keyspace_hash_rules(call->keyspace);
    key_moved(ref, hash_set_deadline(key_entry(ref), field, r->deadline_ms, &rules));
    return DONE;
}

/* Which command changes deadlines decides what is replied for each field. */
enum answer { ANSWER_OUTCOME, ANSWER_VALUE, ANSWER_NOTHING /* HSETEX: values stand between the fields */ };

/* Gives the fields of an opened key, which may be absent, the request's deadline or takes theirs away. */
static void change_deadlines(struct call *call, struct key_ref *ref, const struct hash_request *r,
                             enum answer answer) {
    bool persists = r->deadline_ms == ENTRY_NO_DEADLINE, deletes = has_passed(call, r->deadline_ms);
    int64_t next = key_entry(ref) ? hash_next_deadline(key_entry(ref)) : ENTRY_NO_DEADLINE;
    char time[NUM_INT64_CHARS_MAX];
    struct record record;
    record_open(&record, call,
                slice_of(persists  ? "HPERSIST"
                         : deletes ? "HDEL"
                                   : "HPEXPIREAT"),
                r->fields.count);
    if (!persists && !deletes) {
        record_word(&record, (struct slice){time, num_format_int64(time, r->deadline_ms)});
        if (r->condition_arg) record_word(&record, call->argv[r->condition_arg]); /* Redis takes only one */
    }
    if (!deletes) record_count(&record);

    if (answer != ANSWER_NOTHING) resp_array(call->reply, r->fields.count);
    for (size_t i = 0; i < r->fields.count; i++) {
        struct slice field = r->fields.field[answer == ANSWER_NOTHING ? 2 * i : i];
        if (answer == ANSWER_VALUE) hash_reply_field(call, key_entry(ref), field);
        enum outcome outcome = change_one(call, ref, r, field);
        if (answer == ANSWER_OUTCOME) resp_int(call->reply, outcome);
        if (outcome > UNMET) record_word(&record, field);
        /* HSETEX names the same fields in both of its events, repeated ones too. */
        if (outcome > UNMET || answer == ANSWER_NOTHING) unit_subkey(&call->keyspace->unit, field);
    }

    size_t changed = record_close(&record, call);
    if (changed == 0) return;
    key_traits_changed(ref, hash_traits(next));
    if (deletes)
        key_lost(call, ref, NOTIFY_HASH, "hdel", changed, hash_count(key_entry(ref)) == 0);
    else
        key_changed_by(call, ref, NOTIFY_HASH, persists ? "hpersist" : "hexpire", changed);
}

static bool parse_request(struct call *call, struct hash_request *out) {
    switch (call->spec->id) {
    case CMD_HEXPIRE: return hash_parse_hexpire(call, EXPIRY_EX, out);
    case CMD_HEXPIREAT: return hash_parse_hexpire(call, EXPIRY_EXAT, out);
    case CMD_HPEXPIRE: return hash_parse_hexpire(call, EXPIRY_PX, out);
    case CMD_HPEXPIREAT: return hash_parse_hexpire(call, EXPIRY_PXAT, out);
    default: return hash_parse_hgetex(call, out);
    }
}

bool hash_gets_first_deadline(const struct call *call, const struct entry *e) {
    if (entry_type(e) != VALUE_HASH) return false;
    struct hash_request r;
    struct resp_writer unheard;
    struct call probe = *call;
    resp_writer_init(&unheard, call->reply->pool);
    probe.reply = &unheard;
    bool sets = parse_request(&probe, &r) && r.deadline_ms != ENTRY_NO_DEADLINE &&
                !has_passed(call, r.deadline_ms) && conditions_hold(&r, ENTRY_NO_DEADLINE);
    resp_writer_deinit(&unheard);
    for (size_t i = 0; sets && i < r.fields.count; i++)
        if (hash_has_field(e, r.fields.field[i])) return true;
    return false;
}

static void cmd_hexpire(struct call *call) {
    struct key_ref ref;
    struct hash_request request;
    if (!key_open_typed(call, 1, VALUE_HASH, &ref) || !parse_request(call, &request)) return;

    change_deadlines(call, &ref, &request, ANSWER_OUTCOME);
}

static void cmd_hpersist(struct call *call) {
    struct key_ref ref;
    struct hash_request request = {.deadline_ms = ENTRY_NO_DEADLINE};
    if (!key_open_typed(call, 1, VALUE_HASH, &ref) || !hash_parse_fields(call, &request.fields)) return;

    change_deadlines(call, &ref, &request, ANSWER_OUTCOME);
}

static void cmd_hgetex(struct call *call) {
    struct key_ref ref;
    struct hash_request request;
    if (!key_open_typed(call, 1, VALUE_HASH, &ref) || !hash_parse_hgetex(call, &request)) return;

    if (request.expiry != EXPIRY_NONE) {
        change_deadlines(call, &ref, &request, ANSWER_VALUE);
        return;
    }
    resp_array(call->reply, request.fields.count);
    for (size_t i = 0; i < request.fields.count; i++)
        hash_reply_field(call, key_entry(&ref), request.fields.field[i]);
}

/* --- HSETEX --- */

static bool may_set(const struct entry *e, const struct hash_request *r) {
    if (r->conditions & (e ? HASH_NX : HASH_XX)) return false;
    if (!(r->conditions & (HASH_FNX | HASH_FXX))) return true;
    for (size_t i = 0; i < r->fields.count; i++)
        if (r->conditions & (hash_has_field(e, r->fields.field[2 * i]) ? HASH_FNX : HASH_FXX)) return false;
    return true;
}

static void journal_values(struct call *call, const struct entry *e, const struct hash_request *r) {
    if (!call->keyspace->unit.journaled) return;
    struct record record;
    record_open(&record, call, SLICE("HSET"), 2 * r->fields.count);
    for (size_t i = 0; i < 2 * r->fields.count; i++)
        record_word(&record, r->fields.field[i]);
    record_close(&record, call);
    for (size_t i = 0; r->expiry == EXPIRY_KEEP && i < r->fields.count; i++)
        hash_journal_deadline(call, e, r->fields.field[2 * i]);
}

static void cmd_hsetex(struct call *call) {
    struct key_ref ref;
    struct hash_request request;
    if (!hash_parse_hsetex(call, &request) || !key_open_typed(call, 1, VALUE_HASH, &ref)) return;
    if (!may_set(key_entry(&ref), &request)) {
        resp_int(call->reply, 0);
        return;
    }

    struct hash_fields pairs = request.fields;
    if (request.expiry == EXPIRY_KEEP)
        for (size_t i = 0; i < pairs.count; i++)
            hash_update_field(call, &ref, pairs.field + 2 * i);
    else
        hash_set_fields(call, &ref, pairs.field, pairs.count);
    unit_subkeys(&call->keyspace->unit, pairs.field, pairs.count, 2);
    key_changed_by(call, &ref, NOTIFY_HASH, "hset", pairs.count);
    journal_values(call, key_entry(&ref), &request);
    request.conditions = 0; /* they were about the values, not the deadlines */
    if (request.deadline_ms != ENTRY_NO_DEADLINE) change_deadlines(call, &ref, &request, ANSWER_NOTHING);

    resp_int(call->reply, 1);
}

/* --- asking --- */

/* From `base_ms` on, rounded up to the unit. */
static void ttl_generic(struct call *call, int64_t base_ms, int64_t unit_ms) {
    const struct entry *e;
    struct hash_fields fields;
    if (!key_read_typed(call, 1, VALUE_HASH, &e) || !hash_parse_fields(call, &fields)) return;

    resp_array(call->reply, fields.count);
    for (size_t i = 0; i < fields.count; i++) {
        int64_t when;
        bool found = e && hash_deadline(e, fields.field[i], &when);
        if (!found || when == ENTRY_NO_DEADLINE) {
            resp_int(call->reply, found ? NO_DEADLINE : NO_FIELD);
            continue;
        }
        int64_t left = when > base_ms ? when - base_ms : 0;
        resp_int(call->reply, left / unit_ms + (left % unit_ms != 0));
    }
}

static void cmd_httl(struct call *call) {
    ttl_generic(call, call->now_ms, 1000);
}
static void cmd_hpttl(struct call *call) {
    ttl_generic(call, call->now_ms, 1);
}
static void cmd_hexpiretime(struct call *call) {
    ttl_generic(call, 0, 1000);
}
static void cmd_hpexpiretime(struct call *call) {
    ttl_generic(call, 0, 1);
}

const struct command_binding hash_expire_bindings[] = {
    {CMD_HEXPIRE, cmd_hexpire},
    {CMD_HEXPIREAT, cmd_hexpire},
    {CMD_HPEXPIRE, cmd_hexpire},
    {CMD_HPEXPIREAT, cmd_hexpire},
    {CMD_HTTL, cmd_httl},
    {CMD_HPTTL, cmd_hpttl},
    {CMD_HEXPIRETIME, cmd_hexpiretime},
    {CMD_HPEXPIRETIME, cmd_hpexpiretime},
    {CMD_HPERSIST, cmd_hpersist},
    {CMD_HGETEX, cmd_hgetex},
    {CMD_HSETEX, cmd_hsetex},
    COMMAND_BINDINGS_END,
};
