/* Hashes: setting, getting and deleting single fields.
 *
 * A hash that loses its last field goes with it; a command that sets one makes the hash. What HINCRBYFLOAT
 * makes is journaled as it came out, with HSET, so that a replay does no arithmetic of its own. */
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "server/commands/support/journal.h"
#include "server/keyspace/request/keys.h"
#include "server/keyspace/request/unit.h"
#include "server/types/hash/commands/hash_arguments.h"
#include "server/types/hash/commands/hash_common.h"
#include "server/types/hash/hash_deadlines.h"
#include <math.h>

/* Fields that had deadlines may have lost them. */
static void changed_to(struct key_ref *ref, struct entry *e, int64_t next_deadline) {
    key_moved(ref, e);
    if (unlikely(next_deadline != ENTRY_NO_DEADLINE)) key_traits_changed(ref, hash_traits(next_deadline));
}

static size_t store_new(struct call *call, struct key_ref *ref, const struct slice *pairs, size_t count) {
    struct hash_rules rules = keyspace_hash_rules(call->keyspace);
    struct entry *e = hash_create(ref->name, pairs, count, &rules);
    size_t created = hash_count(e);
    key_store(call, ref, e);
    return created;
}

size_t hash_set_fields(struct call *call, struct key_ref *ref, const struct slice *pairs, size_t count) {
    struct entry *e = key_entry(ref);
    if (e == NULL) return store_new(call, ref, pairs, count);
    struct hash_rules rules = keyspace_hash_rules(call->keyspace);
    size_t created = 0;
    int64_t next = hash_next_deadline(e);
    changed_to(ref, hash_set(e, pairs, count, &rules, &created), next);
    return created;
}

void hash_update_field(struct call *call, struct key_ref *ref, const struct slice pair[2]) {
    struct entry *e = key_entry(ref);
    if (e == NULL) {
        store_new(call, ref, pair, 1);
        return;
    }
    struct hash_rules rules = keyspace_hash_rules(call->keyspace);
    int64_t next = hash_next_deadline(e);
    changed_to(ref, hash_update(e, pair, &rules), next);
}

static bool set_all(struct call *call, size_t *created) {
    if (call->argc % 2) return call_fail_arity(call);
    struct key_ref ref;
    if (!key_open_typed(call, 1, VALUE_HASH, &ref)) return false;
    size_t count = (size_t)(call->argc - 2) / 2;
    *created = hash_set_fields(call, &ref, call->argv + 2, count);
    unit_subkeys(&call->keyspace->unit, call->argv + 2, count, 2);
    key_changed_by(call, &ref, NOTIFY_HASH, "hset", count);
    return true;
}

static void cmd_hset(struct call *call) {
    size_t created;
    if (set_all(call, &created)) resp_int(call->reply, (int64_t)created);
}

static void cmd_hmset(struct call *call) {
    size_t created;
    if (set_all(call, &created)) resp_ok(call->reply);
}

bool hash_has_field(const struct entry *e, struct slice field) {
    char scratch[LISTPACK_INT_CHARS];
    struct slice value;
    return e && hash_get(e, field, scratch, &value);
}

/* A field that was not there may have been due and waited to be deleted: then whoever replays the command
 * still has it. HSET does not mind. */
static void journal_new_field(struct call *call, const struct entry *e, const struct slice pair[2]) {
    if (likely(!entry_elements_expire(e))) return;
    unit_journal(call, (struct slice[]){SLICE("HSET"), call->argv[1], pair[0], pair[1]}, 4);
}

/* The change of the field argv[2] is done. */
static void field_changed(struct call *call, struct key_ref *ref, const char *event) {
    unit_subkey(&call->keyspace->unit, call->argv[2]);
    key_changed(call, ref, NOTIFY_HASH, event);
}

static void cmd_hsetnx(struct call *call) {
    struct key_ref ref;
    if (!key_open_typed(call, 1, VALUE_HASH, &ref)) return;

    if (hash_has_field(key_entry(&ref), call->argv[2])) {
        resp_int(call->reply, 0);
        return;
    }

    hash_set_fields(call, &ref, call->argv + 2, 1);
    field_changed(call, &ref, "hset");
    journal_new_field(call, key_entry(&ref), call->argv + 2);

    resp_int(call->reply, 1);
}

void hash_reply_field(struct call *call, const struct entry *e, struct slice field) {
    char scratch[LISTPACK_INT_CHARS];
    struct slice value;
    if (e && hash_get(e, field, scratch, &value))
        resp_bulk_slice(call->reply, value);
    else
        resp_null(call->reply);
}

static void cmd_hget(struct call *call) {
    const struct entry *e;
    if (!key_read_typed(call, 1, VALUE_HASH, &e)) return;

    hash_reply_field(call, e, call->argv[2]);
}

static void cmd_hmget(struct call *call) {
    const struct entry *e;
    if (!key_read_typed(call, 1, VALUE_HASH, &e)) return;

    size_t left = (size_t)call->argc - 2;
    const struct slice *fields = call->argv + 2;
    resp_array(call->reply, left);
    while (left > 0) {
        struct hash_group group;
        size_t n = left < HASH_GROUP ? left : HASH_GROUP;
        if (e) hash_get_group(e, fields, n, &group);
        for (size_t i = 0; i < n; i++) {
            if (e && group.value[i].ptr)
                resp_bulk_slice(call->reply, group.value[i]);
            else
                resp_null(call->reply);
        }
        fields += n;
        left -= n;
    }
}

static void cmd_hlen(struct call *call) {
    const struct entry *e;
    if (!key_read_typed(call, 1, VALUE_HASH, &e)) return;

    /* Only a server that is deleting the due fields may count those that it has not reached yet. */
    size_t count = e == NULL ? 0
                   : keyspace_deletes_expired(call->keyspace) || !entry_elements_expire(e)
                       ? type_of(e)->length(e)
                       : hash_count_exact(e);
    resp_int(call->reply, (int64_t)count);
}

static void cmd_hstrlen(struct call *call) {
    const struct entry *e;
    if (!key_read_typed(call, 1, VALUE_HASH, &e)) return;

    char scratch[LISTPACK_INT_CHARS];
    struct slice value = {NULL, 0};
    if (e) hash_get(e, call->argv[2], scratch, &value);
    resp_int(call->reply, (int64_t)value.len);
}

static void cmd_hexists(struct call *call) {
    const struct entry *e;
    if (!key_read_typed(call, 1, VALUE_HASH, &e)) return;

    resp_int(call->reply, hash_has_field(e, call->argv[2]));
}

/* Deletes fields one by one, and journals those that were there: others may be due and wait to be deleted,
 * and keep the key as long as they do. With `replies`, each value is replied first. */
static struct entry *delete_each(struct call *call, struct entry *e, struct hash_fields fields, bool replies,
                                 size_t *deleted) {
    struct journal_elements journal = {.call = call, .name = SLICE("HDEL"), .key = call->argv[1]};
    /* A replica keeps the primary's spelling of HDEL, from which the history learns whether the fields have
     * expired. */
    if (call->keyspace->follows && slice_is(call->argv[0], "hdel")) journal.name = call->argv[0];
    for (size_t i = 0; i < fields.count; i++) {
        size_t before = *deleted;
        if (replies) hash_reply_field(call, e, fields.field[i]);
        e = hash_delete(e, &fields.field[i], 1, deleted);
        if (*deleted == before) continue;
        journal_element(&journal, fields.field[i]);
        unit_subkey(&call->keyspace->unit, fields.field[i]);
    }
    journal_elements_end(&journal);
    return e;
}

/* Of an opened hash; returns how many were there. */
static size_t delete_fields(struct call *call, struct key_ref *ref, struct hash_fields fields, bool replies) {
    size_t deleted = 0;
    struct entry *e = key_entry(ref);
    int64_t next = hash_next_deadline(e);
    if (replies || entry_elements_expire(e) || unlikely(call->keyspace->unit.wanted & NOTIFY_SUBKEYS))
        e = delete_each(call, e, fields, replies, &deleted);
    else
        e = hash_delete(e, fields.field, fields.count, &deleted);
    changed_to(ref, e, next);
    if (deleted > 0) key_lost(call, ref, NOTIFY_HASH, "hdel", deleted, hash_count(e) == 0);
    return deleted;
}

static void cmd_hdel(struct call *call) {
    struct key_ref ref;
    if (!key_open_typed(call, 1, VALUE_HASH, &ref)) return;

    struct hash_fields fields = {call->argv + 2, (size_t)call->argc - 2};
    resp_int(call->reply, key_entry(&ref) ? (int64_t)delete_fields(call, &ref, fields, false) : 0);
}

static void cmd_hgetdel(struct call *call) {
    struct key_ref ref;
    struct hash_fields fields;
    if (!key_open_typed(call, 1, VALUE_HASH, &ref) || !hash_parse_fields(call, &fields)) return;

    resp_array(call->reply, fields.count);
    if (key_entry(&ref)) {
        delete_fields(call, &ref, fields, true);
        return;
    }
    for (size_t i = 0; i < fields.count; i++)
        resp_null(call->reply);
}

/* --- increments --- */

static void cmd_hincrby(struct call *call) {
    int64_t by, value = 0;
    if (!call_int64(call, 3, &by)) return;
    struct key_ref ref;
    if (!key_open_typed(call, 1, VALUE_HASH, &ref)) return;

    char digits[LISTPACK_INT_CHARS];
    struct slice current;
    bool found = key_entry(&ref) && hash_get(key_entry(&ref), call->argv[2], digits, &current);
    if (found && !num_parse_int64(current.ptr, current.len, &value)) {
        resp_error(call->reply, "ERR hash value is not an integer");
        return;
    }
    if (__builtin_add_overflow(value, by, &value)) {
        resp_error(call->reply, "ERR increment or decrement would overflow");
        return;
    }

    struct slice pair[2] = {call->argv[2], {digits, num_format_int64(digits, value)}};
    hash_update_field(call, &ref, pair);
    field_changed(call, &ref, "hincrby");
    if (!found) journal_new_field(call, key_entry(&ref), pair);

    resp_int(call->reply, value);
}

void hash_journal_deadline(struct call *call, const struct entry *e, struct slice field) {
    int64_t when;
    if (likely(!hash_deadline(e, field, &when) || when == ENTRY_NO_DEADLINE)) return;
    char digits[NUM_INT64_CHARS_MAX];
    struct slice record[6] = {SLICE("HPEXPIREAT"), call->argv[1], {digits, num_format_int64(digits, when)},
                              SLICE("FIELDS"),     SLICE("1"),    field};
    unit_journal(call, record, 6);
}

static void cmd_hincrbyfloat(struct call *call) {
    long double by, value = 0;
    if (!call_long_double(call, 3, &by)) return;
    if (isnan(by) || isinf(by)) {
        resp_error(call->reply, "ERR value is NaN or Infinity");
        return;
    }
    struct key_ref ref;
    if (!key_open_typed(call, 1, VALUE_HASH, &ref)) return;

    char digits[LISTPACK_INT_CHARS];
    struct slice current;
    if (key_entry(&ref) && hash_get(key_entry(&ref), call->argv[2], digits, &current) &&
        !num_parse_long_double(current.ptr, current.len, &value)) {
        resp_error(call->reply, "ERR hash value is not a float");
        return;
    }
    value += by;
    if (isnan(value) || isinf(value)) {
        resp_error(call->reply, "ERR increment would produce NaN or Infinity");
        return;
    }

    char text[NUM_LONG_DOUBLE_CHARS_MAX];
    struct slice set[4] = {
        SLICE("HSET"), call->argv[1], call->argv[2], {text, num_format_long_double(text, value)}};
    hash_update_field(call, &ref, set + 2);
    field_changed(call, &ref, "hincrbyfloat");
    unit_journal(call, set, 4);
    hash_journal_deadline(call, key_entry(&ref), call->argv[2]);

    resp_bulk_slice(call->reply, set[3]);
}

const struct command_binding hash_bindings[] = {
    {CMD_HSET, cmd_hset},       {CMD_HMSET, cmd_hmset},     {CMD_HSETNX, cmd_hsetnx},
    {CMD_HGET, cmd_hget},       {CMD_HMGET, cmd_hmget},     {CMD_HLEN, cmd_hlen},
    {CMD_HSTRLEN, cmd_hstrlen}, {CMD_HEXISTS, cmd_hexists}, {CMD_HDEL, cmd_hdel},
    {CMD_HGETDEL, cmd_hgetdel}, {CMD_HINCRBY, cmd_hincrby}, {CMD_HINCRBYFLOAT, cmd_hincrbyfloat},
    COMMAND_BINDINGS_END,
};
