/* See savings.h. tests/memory/test_savings.py fails for a command that is missing here. */
#include "server/exec/savings.h"
#include "commands/command_ids.h"
#include "server/keyspace/request/borrowed.h"
#include "server/types/hash/commands/hash_common.h"

/* `e` has ENC_COMPRESSED, and any type. */
typedef bool undoing_test(const struct call *call, const struct entry *e);

/* A full server compresses the changed document again, if it may. */
static bool change_unpacks(const struct call *call, const struct entry *e) {
    const struct keyspace_compressor *compressor = call->keyspace->compressor;
    return entry_type(e) == VALUE_JSON && !compressor->accepts(compressor->owner, e);
}

static undoing_test *test_of(const struct command_spec *spec, const struct slice *argv, int argc) {
    switch (spec->id) {
    case CMD_HEXPIRE:
    case CMD_HEXPIREAT:
    case CMD_HPEXPIRE:
    case CMD_HPEXPIREAT:
    case CMD_HGETEX: return hash_gets_first_deadline;
    case CMD_JSON_DEL:
    case CMD_JSON_FORGET:
    case CMD_JSON_CLEAR:
        return argc < 3 || slice_is(argv[2], "$") || slice_is(argv[2], ".") ? NULL : change_unpacks;
    case CMD_JSON_ARRPOP:
    case CMD_JSON_ARRTRIM:
    case CMD_JSON_TOGGLE:
    case CMD_JSON_NUMINCRBY:
    case CMD_JSON_NUMMULTBY:
    case CMD_JSON_NUMPOWBY: return change_unpacks;
    default: return NULL;
    }
}

bool savings_are_at_risk(const struct command_spec *spec, const struct slice *argv, int argc) {
    return test_of(spec, argv, argc) != NULL;
}

/* The entry of its first argument, if that saves memory. */
static const struct entry *saving_entry(const struct call *call) {
    const struct borrowed_keys *borrowed = call->keyspace->borrowed;
    struct slice key = call->argv[1];
    struct database *db = borrowed ? borrowed->database_of(borrowed->owner, call->db, key) : call->db;
    const struct entry *e = database_find(db, key, hash_slice(&call->keyspace->secret, key)).entry;
    return e && entry_encoding(e) == ENC_COMPRESSED ? e : NULL;
}

bool savings_are_undone(const struct call *call) {
    undoing_test *undoes = test_of(call->spec, call->argv, call->argc);
    const struct entry *e = undoes ? saving_entry(call) : NULL;
    return e && undoes(call, e);
}

bool savings_may_be_undone(const struct call *call) {
    if (!(call->spec->flags & COMMAND_DENYOOM)) return savings_are_undone(call);
    return call->spec->first_key == 1 && saving_entry(call);
}
