/* A command that moves one element becomes a removal and an addition, so a long queue costs no more than a
 * short one. For all other commands, each key that they may have changed is sent whole:
 *
 *      LMOVE a b LEFT RIGHT    ─►  LPOP a              RPUSH b <element>
 *      SMOVE a b m             ─►  SREM a m            SADD b m
 *      RENAME a b              ─►  UNLINK a            RESTORE b <deadline> <value> REPLACE ABSTTL
 *      SUNIONSTORE c a b       ─►  RESTORE c … */
#include "server/migration/effects.h"
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/commands/keys.h"
#include "server/keyspace/database.h"
#include "server/persist/dump.h"
#include "server/rdb/rdb_format.h"
#include "server/types/list/list.h"

struct splitter {
    struct keyspace *keyspace;
    int db_index;
    const struct effects_sink *sink;
};

bool effects_span_slots(const struct database *db, const struct command_spec *spec, const struct slice *argv,
                        int argc) {
    if (likely(command_key_single(spec) > 0)) return false;
    if (spec->id == CMD_SORT) return true; /* its patterns may name keys of any slot */
    struct key_refs keys;
    bool spans = false;
    key_refs_init(&keys);
    command_keys(spec, argv, argc, &keys);
    for (int i = 1; i < keys.count && !spans; i++)
        spans = database_slot(db, argv[keys.refs[i].pos]) != database_slot(db, argv[keys.refs[0].pos]);
    key_refs_deinit(&keys);
    return spans;
}

static unsigned slot_of(const struct splitter *s, struct slice key) {
    return database_slot(keyspace_database(s->keyspace, s->db_index), key);
}

static bool is_wanted(const struct splitter *s, struct slice key) {
    return s->sink->wants(s->sink->owner, slot_of(s, key));
}

/* argv[1] is the key. */
static void put(const struct splitter *s, const struct slice *argv, int argc) {
    if (is_wanted(s, argv[1])) s->sink->take(s->sink->owner, slot_of(s, argv[1]), s->db_index, argv, argc);
}

static const struct entry *find(const struct splitter *s, struct slice key) {
    const struct database *db = keyspace_database(s->keyspace, s->db_index);
    return database_find(db, key, hash_slice(&s->keyspace->secret, key)).entry;
}

static void put_whole_key(const struct splitter *s, struct slice key) {
    if (!is_wanted(s, key)) return;
    const struct entry *e = find(s, key);
    if (e == NULL) {
        put(s, (struct slice[]){SLICE("UNLINK"), key}, 2);
        return;
    }
    char digits[NUM_INT64_CHARS_MAX];
    struct slice deadline = {digits, num_format_int64(digits, entry_expires(e) ? entry_deadline(e) : 0)};
    struct buf value = {0};
    dump_write(e, RDB_VERSION_SETS, false, &value);
    put(s,
        (struct slice[]){SLICE("RESTORE"), key, deadline, buf_slice(&value), SLICE("REPLACE"),
                         SLICE("ABSTTL")},
        6);
    buf_deinit(&value);
}

static bool copy_element(void *out, struct slice element) {
    buf_append_slice(out, element);
    return true;
}

static void put_list_move(const struct splitter *s, const struct slice *argv, bool from_left, bool to_left) {
    put(s, (struct slice[]){from_left ? SLICE("LPOP") : SLICE("RPOP"), argv[1]}, 2);
    if (!is_wanted(s, argv[2])) return;
    const struct entry *list = find(s, argv[2]);
    struct buf element = {0};
    must(list != NULL);
    list_range(list, to_left ? 0 : list_count(list) - 1, 1, false, copy_element, &element);
    put(s,
        (struct slice[]){
            to_left ? SLICE("LPUSH") : SLICE("RPUSH"), argv[2], {buf_cstr(&element), element.len}},
        3);
    buf_deinit(&element);
}

static int copy_destination(const struct slice *argv, int argc, int db_index) {
    int64_t index = db_index;
    for (int i = 3; i + 1 < argc; i++)
        if (slice_is(argv[i], "db")) num_parse_int64(argv[i + 1].ptr, argv[i + 1].len, &index);
    return (int)index;
}

static void put_changed_keys(const struct splitter *s, const struct command_spec *spec,
                             const struct slice *argv, int argc) {
    struct key_refs keys;
    key_refs_init(&keys);
    command_keys(spec, argv, argc, &keys);
    for (int i = 0; i < keys.count; i++)
        if (!(keys.refs[i].flags & KEY_RO)) put_whole_key(s, argv[keys.refs[i].pos]);
    key_refs_deinit(&keys);
}

void effects_split(struct keyspace *ks, int db_index, const struct command_spec *spec,
                   const struct slice *argv, int argc, const struct effects_sink *sink) {
    struct splitter s = {ks, db_index, sink};
    switch (spec->id) {
    case CMD_LMOVE: put_list_move(&s, argv, slice_is(argv[3], "left"), slice_is(argv[4], "left")); break;
    case CMD_RPOPLPUSH: put_list_move(&s, argv, false, true); break;
    case CMD_SMOVE:
        put(&s, (struct slice[]){SLICE("SREM"), argv[1], argv[3]}, 3);
        put(&s, (struct slice[]){SLICE("SADD"), argv[2], argv[3]}, 3);
        break;
    case CMD_COPY:
        s.db_index = copy_destination(argv, argc, db_index);
        put_whole_key(&s, argv[2]);
        break;
    default: put_changed_keys(&s, spec, argv, argc);
    }
}
