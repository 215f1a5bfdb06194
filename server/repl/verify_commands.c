/* The VERIFY command, which `torc-ctl verify` sends, and the link of repair.h. verify.c describes the runs.
 *
 * VERIFY REPAIR puts a key's current value, or its deletion, into the replication stream. It is then ordered
 * with all other writes, so it can undo none of them, and it changes nothing on a replica that was right. The
 * primary's own data and files are not touched. A large value cannot be serialised in one turn, so it is
 * declined; VERIFY RESYNC on the replica repairs those, and all that is not a key. */
#include "commands/command_ids.h"
#include "common/acl/rights.h"
#include "common/base/num.h"
#include "server/commands/support/help.h"
#include "server/keyspace/database.h"
#include "server/rdb/rdb_format.h"
#include "server/repl/repl.h"
#include "server/value/rdb_dump.h"
#include "server/value/value.h"
#include "server/value/value_commands.h"

#define REPAIR_BYTES_MAX ((size_t)1 << 20)
#define MEMORY_SAMPLES   16
#define RUN_ID_LEN       16
#define LISTED_DEFAULT   1000

/* Why nothing may be added to the stream now, or NULL. */
static const char *append_error(const struct repl *r) {
    const struct keyspace *ks = r->parts.keyspace;
    if (repl_is_replica(r)) return "ERR This server is a replica; send this to its primary";
    if (!r->stream.active) return "ERR This server has no replicas";
    if (ks->frozen || ks->paused || r->replicas.silent || r->failover.state != FAILOVER_NONE)
        return "TRYAGAIN Writes are paused, or a failover is under way";
    return NULL;
}

/* Returns false if it has replied with an error. */
static bool may_append(struct call *call) {
    const char *error = append_error(call->module);
    if (error) resp_error(call->reply, error);
    return error == NULL;
}

static void cmd_begin(struct call *call) {
    struct repl *r = call->module;
    struct buf marker = {0};
    if (!may_append(call)) return;
    if (call->argc > 3 ||
        !verify_make_marker(&r->verify, call->argc > 2 ? call->argv[2] : SLICE(""), &marker)) {
        resp_error(call->reply, ERR_SYNTAX);
    } else if (!verify_can_begin(&r->verify)) {
        resp_error(call->reply,
                   "TRYAGAIN A snapshot, a rewrite, a slot move or another verification is under way");
    } else {
        repl_stream_append_control(&r->stream, (struct slice[]){SLICE("PING"), buf_slice(&marker)}, 2);
        aof_note_point(r->parts.aof);
        verify_begin(&r->verify, buf_slice(&marker));
        resp_bulk(call->reply, marker.ptr + strlen(VERIFY_MARKER), RUN_ID_LEN);
    }
    buf_deinit(&marker);
}

static void append_value(struct repl_stream *stream, int db_index, const struct entry *e) {
    char digits[NUM_INT64_CHARS_MAX];
    struct slice deadline = {digits, num_format_int64(digits, entry_expires(e) ? entry_deadline(e) : 0)};
    struct buf payload = {0};
    dump_write(e, RDB_VERSION_SETS, false, &payload);
    const struct slice words[] = {SLICE("RESTORE"),    entry_key(e),     deadline,
                                  buf_slice(&payload), SLICE("REPLACE"), SLICE("ABSTTL")};
    /* RESTORE alone would keep a blessing that only the replica has, and older replicas lack BLESS CLEAR. */
    stream->sink.append(stream, -1, &SLICE("MULTI"), 1);
    stream->sink.append(stream, db_index, (struct slice[]){SLICE("UNLINK"), entry_key(e)}, 2);
    stream->sink.append(stream, db_index, words, 6);
    if (entry_is_blessed(e)) stream->sink.append(stream, db_index, BLESS_COMMAND("SET", entry_key(e)));
    stream->sink.append(stream, -1, &SLICE("EXEC"), 1);
    buf_deinit(&payload);
}

static void cmd_repair(struct call *call) {
    struct repl *r = call->module;
    struct keyspace *ks = call->keyspace;
    int64_t db_index;
    if (!call_int64_range(call, 2, 0, INT32_MAX, &db_index, NULL) || !may_append(call)) return;
    const struct database *db = keyspace_database(ks, db_index);
    const struct entry *e = db ? database_find(db, call->argv[3], call_hash(call, 3)).entry : NULL;
    if (db == NULL || (e && value_memory(e, MEMORY_SAMPLES) > REPAIR_BYTES_MAX)) {
        resp_int(call->reply, 0);
        return;
    }
    if (e)
        append_value(&r->stream, db->index, e);
    else
        r->stream.sink.append(&r->stream, db->index, (struct slice[]){SLICE("UNLINK"), call->argv[3]}, 2);
    aof_note_point(r->parts.aof);
    resp_int(call->reply, 1);
}

static void cmd_resync(struct call *call) {
    struct repl *r = call->module;
    if (!repl_is_replica(r)) {
        resp_error(call->reply, "ERR This server is no replica");
        return;
    }
    r->uplink.resync_wanted = true;
    if (r->uplink.state == UPLINK_UP)
        uplink_drop(&r->uplink, "This replica differs from its primary, and was told to sync again.");
    resp_ok(call->reply);
}

static struct verify *verify_of(const struct call *call) {
    return &((struct repl *)call->module)->verify;
}

static void cmd_status(struct call *call) {
    verify_reply_status(verify_of(call), call);
}

static void cmd_leaves(struct call *call) {
    verify_reply_leaves(verify_of(call), call);
}

static void cmd_keys(struct call *call) {
    verify_reply_keys(verify_of(call), call);
}

static void cmd_record(struct call *call) {
    verify_record(verify_of(call), call);
}

/* --- values that cannot be read from disk --- */

static void cmd_damaged(struct call *call) {
    const struct disk *d = call->keyspace->disk;
    int64_t most = LISTED_DEFAULT, count = 0;
    struct located key;
    void *item;
    if (call->argc > 3) {
        resp_error(call->reply, ERR_SYNTAX);
        return;
    }
    if (call->session->flags & SESSION_RESTRICTED && !rights_read_all_keys(call->session->user)) {
        resp_error(call->reply, "NOPERM VERIFY DAMAGED needs the permission to read all keys");
        return;
    }
    if (call->argc == 3 && !call_int64_range(call, 2, 1, INT32_MAX, &most, NULL)) return;
    for (size_t at = 0; d && count < most && map_next(&d->damaged, &at, &(struct slice){0}, &item);)
        count += damage_locate(d, item, &key);
    resp_array(call->reply, (size_t)count);
    for (size_t at = 0; count && map_next(&d->damaged, &at, &(struct slice){0}, &item);) {
        const struct damage *damage = item;
        if (!damage_locate(d, damage, &key)) continue;
        resp_array(call->reply, 3);
        resp_int(call->reply, key.db->number);
        resp_bulk_slice(call->reply, entry_key(damage->cold));
        resp_bulk_slice(call->reply, slice_of(damage->reason));
        count--;
    }
}

/* Redis and earlier releases would only ignore a message. */
static bool can_send_repair(void *owner) {
    const struct repl *r = owner;
    if (repl_is_replica(r)) return r->uplink.state == UPLINK_UP;
    LIST_EACH(const struct replica, replica, &r->replicas.all, link) {
        if (replica_is_online_server(replica) && replica->level >= FEATURE_LEVEL_EXTENDED)
            return append_error(r) == NULL;
    }
    return false;
}

static void send_repair(void *owner, struct slice message) {
    struct repl *r = owner;
    if (repl_is_replica(r)) {
        uplink_send_repair(&r->uplink, message);
        return;
    }
    repl_stream_append_control(&r->stream, (struct slice[]){SLICE("PING"), message}, 2);
    aof_note_point(r->parts.aof);
}

static bool is_faithful(void *owner) {
    return !repl_may_differ(owner);
}

const struct repair_ops repl_repair_ops = {can_send_repair, send_repair, is_faithful};

const struct command_binding verify_bindings[] = {
    {CMD_VERIFY_DAMAGED, cmd_damaged}, {CMD_VERIFY_BEGIN, cmd_begin},
    {CMD_VERIFY_STATUS, cmd_status},   {CMD_VERIFY_LEAVES, cmd_leaves},
    {CMD_VERIFY_KEYS, cmd_keys},       {CMD_VERIFY_REPAIR, cmd_repair},
    {CMD_VERIFY_RESYNC, cmd_resync},   {CMD_VERIFY_RECORD, cmd_record},
    {CMD_VERIFY_HELP, cmd_help},       COMMAND_BINDINGS_END};
