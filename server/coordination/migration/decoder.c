/* Commands of the copy stream run as those of a primary do on its replica: no gate applies, and a due key
 * still exists, because only the source expires keys. Keys in bulk are inserted directly.
 *
 * The journal gets ordinary commands only (SET and RESTORE for the keys in bulk), so any replica and any
 * release that reads the append-only file understands it.
 *
 * The stream is untrusted input. It may change keys of the moving slots and load code, and nothing else. */
#include "server/coordination/migration/decoder.h"
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "common/commands/keys.h"
#include "server/coordination/migration/copy_state.h"
#include "server/coordination/migration/copy_stream.h"
#include "server/exec/replay_values.h"
#include "server/keyspace/access.h"
#include "server/keyspace/arrival.h"
#include "server/keyspace/request/ttl_cache.h"
#include "server/keyspace/request/unit.h"
#include "server/keyspace/state/inherited_watches.h"
#include "server/memory/budget/budget.h"
#include "server/rdb/rdb_format.h"
#include "server/value/value_commands.h"
#include <stdarg.h>
#include <stdio.h>

static __attribute__((format(printf, 2, 3))) bool fail(struct decoder *d, const char *format, ...) {
    va_list args;
    va_start(args, format);
    vsnprintf(d->error, sizeof(d->error), format, args);
    va_end(args);
    return false;
}

/* --- keys in bulk --- */

static void journal_command(void *decoder, const struct slice *argv, int argc) {
    const struct decoder *d = decoder;
    unit_journal_before(d->db->keyspace, d->db, argv, argc);
}

static bool on_key(void *owner, const struct rdb_key *key, struct rdb_in *in) {
    struct decoder *d = owner;
    struct keyspace *ks = d->parts->keyspace;
    struct slice name = entry_key(key->entry);
    uint64_t hash = hash_slice(&ks->secret, name);
    bool belongs = d->takes ? d->takes(d->owner, d->db, name) : database_slot(d->db, name) == d->slot;
    if (!belongs || database_find(d->db, name, hash).entry) {
        value_free(key->entry);
        return rdb_fail(in, "a key comes twice, or belongs to another slot");
    }
    access_init_entry(ks, key->entry);
    access_set(ks, key->entry, key->idle_s, key->frequency);
    if (unit_is_propagated(&ks->unit))
        value_put_replacement(&(struct command_writer){.emit = journal_command, .owner = d}, key->entry);
    if (entry_is_blessed(key->entry) && unit_is_propagated(&ks->unit))
        journal_command(d, BLESS_COMMAND("SET", name));
    d->plain_bytes += value_memory(key->entry, 1);
    keyspace_arrive(d->db, hash, ENTRY_ABSENT, key->entry, ARRIVAL_LOADED);
    ks->dirty++;
    d->keys++;
    return true;
}

static bool on_database(void *owner, uint64_t index, struct rdb_in *in) {
    return rdb_fail(in, "it selects a database");
}

static bool on_function(void *owner, struct slice library, struct rdb_in *in) {
    return rdb_fail(in, "it holds a function library");
}

/* The digest notices the missing key. */
static void on_empty_key(void *owner, struct slice key) {}

static void on_aux(void *owner, struct slice name, struct slice value) {}

static bool parse_number(struct slice word, uint64_t max, uint64_t *out) {
    return num_parse_uint64(word.ptr, word.len, out) && *out <= max;
}

static bool apply_keys(struct decoder *d, const struct slice *argv) {
    uint64_t db, slot, count;
    if (!parse_number(argv[1], INT32_MAX, &db) || !parse_number(argv[2], SLOTS_COUNT - 1, &slot) ||
        !parse_number(argv[3], UINT32_MAX, &count) || !(d->takes || slot_set_has(d->slots, (unsigned)slot)))
        return fail(d, "the source sent keys of a slot that does not move");
    d->db = keyspace_database(d->parts->keyspace, (int64_t)db);
    if (d->db == NULL) return fail(d, "the target has no database %d: raise `databases`", (int)db);
    d->slot = (unsigned)slot;
    if (d->takes == NULL)
        table_reserve(&slot_index_open(d->db->slots, d->slot, &d->parts->keyspace->secret)->table, count);
    struct rdb_in in;
    enum rdb_status status;
    rdb_in_init(&in, argv[4], RDB_ENDLESS);
    do {
        status = rdb_records_step(&d->records, &in, SIZE_MAX);
    } while (status == RDB_AGAIN);
    if (status == RDB_SHORT && in.at == in.end && !d->records.in_value) return true;
    return fail(d, "the target cannot read the keys of slot %u: %s", d->slot,
                status == RDB_BAD ? in.error : "a record is incomplete");
}

static bool begin_drop(struct decoder *d, struct slice word) {
    uint64_t slot;
    if (!parse_number(word, SLOTS_COUNT - 1, &slot) || d->takes || !slot_set_has(d->slots, (unsigned)slot))
        return fail(d, "the source took back a slot that does not move");
    d->drop = (struct slot_drop){0};
    d->drop_slots = (struct slot_set){0};
    slot_set_add(&d->drop_slots, (unsigned)slot);
    d->dropping = true;
    return true;
}

/* --- commands --- */

static bool run(struct decoder *d, const struct slice *argv, int argc) {
    struct resp_writer *reply = &d->session.reply;
    struct keyspace *ks = d->parts->keyspace;
    struct resp_mark mark = resp_mark(reply);
    uint32_t errors = reply->error_count;
    ks->expire_on_access = false;
    exec_one(d->parts->exec, &d->session, argv, argc, CALL_REPLAYED);
    ks->expire_on_access = true;
    if (reply->error_count == errors) {
        resp_truncate(reply, mark);
        return true;
    }
    struct buf text = {0};
    resp_writer_move(reply, &text);
    const char *error = buf_cstr(&text);
    fail(d, "%s failed on the target: %.*s",
         d->session.last_command ? d->session.last_command->name : "a command", (int)strcspn(error, "\r"),
         error);
    buf_deinit(&text);
    return false;
}

static bool takes_keys(const struct decoder *d, const struct command_spec *spec, const struct slice *argv,
                       int argc) {
    struct key_refs keys;
    key_refs_init(&keys);
    bool takes = command_keys(spec, argv, argc, &keys) == KEYS_OK;
    for (int i = 0; i < keys.count && takes; i++)
        takes = d->takes(d->owner, d->session.db, argv[keys.refs[i].pos]);
    key_refs_deinit(&keys);
    return takes;
}

static bool stays_in_slots(const struct decoder *d, const struct command_spec *spec, const struct slice *argv,
                           int argc) {
    int slot = cluster_slot_of(d->session.db, spec, argv, argc);
    if (d->takes) return slot >= 0 && takes_keys(d, spec, argv, argc);
    if (slot < 0 || !slot_set_has(d->slots, (unsigned)slot)) return false;
    if (command_key_single(spec) > 0) return true;
    struct key_refs keys;
    bool stays = true;
    key_refs_init(&keys);
    command_keys(spec, argv, argc, &keys);
    for (int i = 0; i < keys.count; i++)
        stays &= database_slot(d->session.db, argv[keys.refs[i].pos]) == slot;
    key_refs_deinit(&keys);
    return stays;
}

static bool is_allowed(const struct decoder *d, const struct slice *argv, int argc) {
    const struct command_spec *spec = copy_stream_command(argv, argc);
    if (spec == NULL) return false;
    return spec->id == CMD_SELECT || (copy_stream_carries(spec) && stays_in_slots(d, spec, argv, argc));
}

/* --- state that is not keys --- */

static bool apply_state(struct decoder *d, const struct state_entry *entry, struct slice text) {
    const struct state_kind *kind = entry->kind;
    if (kind->accepts && !kind->accepts(entry->owner, text, d->is_new_shard)) return true;
    struct slice argv[STATE_WORDS_MAX];
    struct buf room = {0};
    int argc = state_command(kind, text, argv, &room);
    if (argc == 0) state_load(entry, text);
    bool applied = argc == 0 || run(d, argv, argc);
    buf_deinit(&room);
    return applied;
}

/* --- the stream --- */

static bool apply(struct decoder *d, const struct slice *argv, int argc) {
    if (argc == 5 && slice_is(argv[0], COPY_KEYS)) return apply_keys(d, argv);
    if (argc == 2 && slice_is(argv[0], COPY_DROP)) return begin_drop(d, argv[1]);
    if (argc == 2 && slice_is(argv[0], COPY_WATCH)) {
        inherited_watches_import(d->parts->keyspace, argv[1]);
        return true;
    }
    const struct state_entry *state = copy_state_entry(d->parts->keyspace, argv, argc);
    if (argc == 2 && slice_is(argv[0], COPY_TTLS))
        state = state_of_aux(d->parts->keyspace, slice_of(ttl_cache_state.name));
    if (state) return apply_state(d, state, argv[1]);
    if (is_allowed(d, argv, argc)) return run(d, argv, argc);
    return fail(
        d, "the source sent '%.*s', which the target does not know or accept: do both run the same release?",
        argv[0].len < 32 ? (int)argv[0].len : 32, argv[0].ptr);
}

/* `end` is behind the command, in the input. */
static bool has_values(struct decoder *d, const struct resp_command *command, size_t end) {
    const char *error = replay_values_poll(&d->values, &d->session, command->argv, (int)command->argc,
                                           (struct slice){d->input.ptr + end, d->input.len - end});
    d->lacks_value = error != NULL;
    return error ? fail(d, "the target's disk has failed: %s", error) : d->values.reads == 0;
}

bool decoder_waits(const struct decoder *d) {
    return d->values.reads || budget_delays(d->parts->keyspace->budget, GROWTH_FETCH);
}

bool decoder_step(struct decoder *d) {
    if (d->starved || d->error[0] || decoder_waits(d)) return false;
    if (d->dropping) {
        d->dropping = slot_drop_step(&d->drop, d->parts->keyspace, &d->drop_slots);
        return true;
    }
    struct resp_command command;
    size_t consumed = 0;
    enum resp_result result =
        resp_parse(&d->parser, &d->arena, d->input.ptr + d->at, decoder_waiting(d), &consumed, &command);
    if (result == RESP_ERR) return fail(d, "the data from the source is damaged: %s", d->parser.error);
    bool waits = result == RESP_OK && !has_values(d, &command, d->at + consumed);
    bool applied = result == RESP_OK && !waits && apply(d, command.argv, (int)command.argc);
    resp_arena_reset(&d->arena);
    if (waits) return false; /* the command will be parsed again */
    d->at += consumed;
    d->applied += consumed;
    d->starved = result == RESP_MORE;
    if (d->starved) fetch_release(&d->values);
    return applied;
}

void decoder_add(struct decoder *d, struct slice bytes) {
    if (bytes.len == 0) return;
    if (d->at && d->at >= decoder_waiting(d)) {
        memmove(d->input.ptr, d->input.ptr + d->at, decoder_waiting(d));
        d->input.len -= d->at;
        d->at = 0;
    }
    buf_append_slice(&d->input, bytes);
    d->starved = false;
}

void decoder_init(struct decoder *d, const struct migration_parts *parts, const struct slot_set *slots,
                  bool is_new_shard) {
    *d = (struct decoder){.parts = parts, .slots = slots, .is_new_shard = is_new_shard, .starved = true};
    resp_parser_init(&d->parser);
    d->parser.bulk_len_max = INT64_MAX;
    resp_arena_init(&d->arena);
    session_init(&d->session, 0, keyspace_database(parts->keyspace, 0), parts->pool, NULL,
                 SESSION_PRIMARY | SESSION_INTERNAL);
    d->rules = keyspace_file_rules(parts->keyspace);
    d->sink = (struct rdb_sink){.owner = d,
                                .database = on_database,
                                .key = on_key,
                                .empty_key = on_empty_key,
                                .aux = on_aux,
                                .function = on_function};
    rdb_records_init(&d->records, &d->rules, &d->sink);
    d->records.version = RDB_VERSION_BLESSED; /* the records come without a file's header */
}

void decoder_select(struct decoder *d,
                    bool (*takes)(void *owner, const struct database *db, struct slice key), void *owner) {
    d->takes = takes;
    d->owner = owner;
}

void decoder_deinit(struct decoder *d) {
    rdb_records_deinit(&d->records);
    fetch_release(&d->values);
    exec_session_gone(d->parts->exec, &d->session);
    session_deinit(&d->session);
    resp_parser_deinit(&d->parser);
    resp_arena_deinit(&d->arena);
    buf_deinit(&d->input);
}
