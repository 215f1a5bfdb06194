/* Commands on keys whatever they hold: deleting, renaming, copying, moving, and whole databases. */
#include "commands/command_ids.h"
#include "server/commands/families.h"
#include "server/commands/support/copied.h"
#include "server/commands/support/journal.h"
#include "server/keyspace/access.h"
#include "server/keyspace/disk/room.h"
#include "server/keyspace/feed.h"
#include "server/keyspace/request/keys.h"
#include "server/keyspace/request/sliced.h"
#include "server/keyspace/request/trial.h"
#include "server/keyspace/state/registry.h"
#include "server/value/value.h"
#include "server/value/value_commands.h"

#define RANDOM_DRAWS_MAX 1000

#define ERR_DB_RANGE "ERR DB index is out of range"
#define ERR_SAME_KEY "ERR source and destination objects are the same"

/* --- existence --- */

/* DEL and UNLINK: large values are freed elsewhere in either. */
static void cmd_del(struct call *call) {
    int64_t deleted = 0;
    for (int i = 1; i < call->argc; i++) {
        struct key_ref ref;
        key_open(call, i, &ref);
        if (key_entry(&ref) == NULL) continue;
        key_delete(call, &ref);
        key_changed(call, &ref, NOTIFY_GENERIC, "del");
        deleted++;
    }
    resp_int(call->reply, deleted);
}

static void cmd_exists(struct call *call) {
    int64_t there = 0;
    for (int i = 1; i < call->argc; i++)
        there += key_read(call, i, KEY_NO_TOUCH) != NULL;
    resp_int(call->reply, there);
}

static void cmd_touch(struct call *call) {
    int64_t there = 0;
    uint64_t no_touch = call->session->flags & SESSION_NO_TOUCH; /* TOUCH means it all the same */
    call->session->flags &= ~(uint64_t)SESSION_NO_TOUCH;
    for (int i = 1; i < call->argc; i++)
        there += key_read(call, i, KEY_TOUCH) != NULL;
    call->session->flags |= no_touch;
    resp_int(call->reply, there);
}

static void cmd_type(struct call *call) {
    const struct entry *e = key_read(call, 1, KEY_NO_TOUCH);
    resp_simple(call->reply, e ? value_type_name(e) : "none");
}

/* Due keys that are drawn go, so that even among many of them one that is alive is found soon. */
static void cmd_randomkey(struct call *call) {
    const struct entry *e = database_random(call->db);
    for (int draws = 1; e && key_met_due(call, e); draws++)
        e = draws < RANDOM_DRAWS_MAX ? database_random(call->db) : NULL;
    if (e)
        resp_bulk_slice(call->reply, entry_key(e));
    else
        resp_null(call->reply);
}

static void cmd_dbsize(struct call *call) {
    resp_int(call->reply, (int64_t)database_shown_count(call->db));
}

/* --- renaming, copying, moving --- */

/* What store_anew found at the key, for the events that follow the command's own. */
struct replaced {
    bool existed;
    enum value_type type;
};

/* Stores over whatever was there: the old key goes and another one comes, so that `new` is told either way,
 * and the entry keeps what is known of its own use, and its blessing.
 *
 * The command may reach another shard as a RESTORE, which would keep the old key's blessing. So the end of
 * that gets a record of its own. */
static struct replaced store_anew(struct call *call, struct key_ref *to, struct entry *entry) {
    struct replaced old = {.existed = key_entry(to) != NULL};
    if (old.existed) old.type = entry_type(key_entry(to));
    uint32_t access = entry_access(entry);
    bool unblesses = old.existed && entry_is_blessed(key_entry(to)) && !entry_is_blessed(entry);
    if (unblesses) unit_journal_before(call->keyspace, to->db, BLESS_COMMAND("CLEAR", to->name));
    key_store(call, to, entry);
    if (unblesses) key_set_blessed(to, false);
    if (call->keyspace->trial) trial_note_stored(call->keyspace->trial, to->db, to->name);
    entry_set_access(entry, access);
    if (old.existed) unit_event(call->keyspace, to->db, to->name, NOTIFY_NEW, "new");
    return old;
}

/* True if the key was renamed, or has that name already; otherwise the reply was written. */
static bool rename_key(struct call *call, bool only_new) {
    struct key_ref from, to;
    key_open(call, 1, &from);
    if (key_entry(&from) == NULL) {
        resp_error(call->reply, ERR_NO_KEY);
        return false;
    }
    if (slice_eq(call->argv[1], call->argv[2])) {
        if (only_new) resp_int(call->reply, 0);
        return !only_new;
    }
    key_open(call, 2, &to);
    if (key_entry(&to) && only_new) {
        resp_int(call->reply, 0);
        return false;
    }
    const struct type_commands *type = data_type_commands(entry_type(key_entry(&from)));
    if (type->before_rename && !type->before_rename(call, key_entry(&from), to.name)) return false;
    key_open(call, 1, &from); /* opening the other may have deleted it, being due, and moved this one */
    struct entry *e = entry_rename(key_take(call, &from, to.db), call->argv[2]);
    key_open(call, 2, &to);
    struct replaced old = store_anew(call, &to, e);
    key_changed(call, &from, NOTIFY_GENERIC, "rename_from");
    unit_changed_too(call->keyspace, call->db, to.name, NOTIFY_GENERIC, "rename_to");
    if (old.existed) key_overwritten(call, &to, old.type, entry_type(e));
    return true;
}

static void cmd_rename(struct call *call) {
    if (rename_key(call, false)) resp_ok(call->reply);
}

static void cmd_renamenx(struct call *call) {
    if (rename_key(call, true)) resp_int(call->reply, 1);
}

/* The database that argv[arg] names; NULL: the error was replied. */
static struct database *database_arg(struct call *call, int arg) {
    int64_t index;
    if (!call_int64_range(call, arg, INT32_MIN, INT32_MAX, &index, NULL)) return NULL;
    struct database *db = keyspace_database(call->keyspace, index);
    if (db == NULL) resp_error(call->reply, ERR_DB_RANGE);
    return db;
}

static void cmd_copy(struct call *call) {
    struct database *to_db = call->db;
    bool replace = false;
    for (int i = 3; i < call->argc; i++) {
        if (slice_is(call->argv[i], "replace")) {
            replace = true;
        } else if (slice_is(call->argv[i], "db") && i + 1 < call->argc) {
            to_db = database_arg(call, ++i);
            if (to_db == NULL) return;
        } else {
            resp_error(call->reply, ERR_SYNTAX);
            return;
        }
    }
    if (to_db == call->db && slice_eq(call->argv[1], call->argv[2])) {
        resp_error(call->reply, ERR_SAME_KEY);
        return;
    }
    const struct entry *from = key_read(call, 1, KEY_TOUCH);
    if (from == NULL) {
        resp_int(call->reply, 0);
        return;
    }
    struct entry *copy = NULL;
    if (pace_is_on() && (replace || !key_read_name(call, to_db, call->argv[2], KEY_NO_TOUCH | KEY_NO_STATS)))
        copy = value_copy(from, call->argv[2], entry_deadline(from));
    if (!sliced_commit(copy)) return;

    struct key_ref to;
    key_open_name(call, to_db, call->argv[2], &to); /* which leaves the other entry where it is */
    if (key_entry(&to) && !replace) {
        if (copy) key_free_detached(call->keyspace, copy);
        resp_int(call->reply, 0);
        return;
    }
    if (copy == NULL) copy = value_copy(from, call->argv[2], entry_deadline(from));
    call->keyspace->wrote_beyond_redis |= type_of(copy)->redis_refuses_copy;
    access_init_entry(call->keyspace, copy);
    struct replaced old = store_anew(call, &to, copy);
    key_changed(call, &to, NOTIFY_GENERIC, "copy_to");
    if (old.existed) key_overwritten(call, &to, old.type, entry_type(copy));
    resp_int(call->reply, 1);
}

static void cmd_move(struct call *call) {
    bool replace = call->argc > 3;
    if (call->argc > 4 || (replace && !slice_is(call->argv[3], "replace"))) {
        resp_error(call->reply, ERR_SYNTAX);
        return;
    }
    struct database *to_db = database_arg(call, 2);
    if (to_db == NULL) return;
    if (to_db == call->db) {
        resp_error(call->reply, ERR_SAME_KEY);
        return;
    }
    struct key_ref from, to;
    key_open_name(call, to_db, call->argv[1], &to);
    key_open(call, 1, &from);
    if (key_entry(&from) == NULL || (key_entry(&to) && !replace)) {
        resp_int(call->reply, 0);
        return;
    }
    struct entry *e = key_take(call, &from, to.db);
    struct replaced old = store_anew(call, &to, e);
    if (replace) keyspace_note_level(call->keyspace, FEATURE_LEVEL_EXTENDED);
    key_changed(call, &from, NOTIFY_GENERIC, "move_from");
    unit_changed_too(call->keyspace, to_db, to.name, NOTIFY_GENERIC, "move_to");
    if (old.existed) key_overwritten(call, &to, old.type, entry_type(e));
    resp_int(call->reply, 1);
}

/* --- whole databases --- */

static void cmd_swapdb(struct call *call) {
    int64_t first, second;
    if (!call_int64_range(call, 1, INT32_MIN, INT32_MAX, &first, "ERR invalid first DB index")) return;
    if (!call_int64_range(call, 2, INT32_MIN, INT32_MAX, &second, "ERR invalid second DB index")) return;
    struct database *a = keyspace_database(call->keyspace, first),
                    *b = keyspace_database(call->keyspace, second);
    if (a == NULL || b == NULL) {
        resp_error(call->reply, ERR_DB_RANGE);
        return;
    }
    if (call_decides_alone(call) && !disk_swap_fits(a, b)) {
        resp_error(call->reply, DISK_INDEX_ERROR);
        return;
    }
    key_swap_databases(call->keyspace, a, b);
    if (feed_is_on(call->keyspace)) disk_note_lost_coverage(call->keyspace);
    key_changed_more(call, 1);
    resp_ok(call->reply);
}

/* FLUSHDB and FLUSHALL take SYNC or ASYNC; either way the tables are gone at once and freed by the reaper. */
static bool flush_arguments(struct call *call) {
    if (call->argc == 1) return true;
    if (call->argc == 2 && (slice_is(call->argv[1], "sync") || slice_is(call->argv[1], "async"))) return true;
    resp_error(call->reply, ERR_SYNTAX);
    return false;
}

/* Also when there was nothing to flush: a replica may differ. */
static void journal_flush(struct call *call) {
    struct slice argv[2] = {journal_name(call)};
    if (call->argc == 2) argv[1] = call->argv[1];
    unit_journal(call, argv, call->argc);
}

/* The proxy and torc-ctl flush all shards. */
static bool is_local_flush(const struct call *call) {
    const struct session *s = call->session;
    return s->key_share == KEY_SHARE_UNKNOWN && !(s->flags & SESSION_IMPORTS) &&
           !(call->flags & CALL_REPLAYED);
}

static void cmd_flushdb(struct call *call) {
    if (!flush_arguments(call)) return;
    state_flush(call->keyspace, call->db->number, is_local_flush(call));
    key_changed_more(call, key_flush_database(call->keyspace, call->db));
    journal_flush(call);
    resp_ok(call->reply);
}

static void cmd_flushall(struct call *call) {
    if (!flush_arguments(call)) return;
    struct keyspace *ks = call->keyspace;
    bool answered_later = ks->flushed && ks->flushed(ks->flushed_owner, call);
    if (call->session->flags & SESSION_HALTED) return;
    state_flush(ks, STATE_ALL_DATABASES, is_local_flush(call));
    key_changed_more(call, key_flush_all(ks));
    journal_flush(call);
    if (!answered_later) resp_ok(call->reply);
}

const struct command_binding generic_bindings[] = {
    {CMD_DEL, cmd_del},         {CMD_UNLINK, cmd_del},        {CMD_EXISTS, cmd_exists},
    {CMD_TOUCH, cmd_touch},     {CMD_TYPE, cmd_type},         {CMD_RANDOMKEY, cmd_randomkey},
    {CMD_DBSIZE, cmd_dbsize},   {CMD_RENAME, cmd_rename},     {CMD_RENAMENX, cmd_renamenx},
    {CMD_COPY, cmd_copy},       {CMD_MOVE, cmd_move},         {CMD_SWAPDB, cmd_swapdb},
    {CMD_FLUSHDB, cmd_flushdb}, {CMD_FLUSHALL, cmd_flushall}, COMMAND_BINDINGS_END,
};
