/* The commands DUMP and RESTORE. Their payload is that of server/value/rdb_dump.h. */
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "server/commands/support/journal.h"
#include "server/keyspace/access.h"
#include "server/keyspace/request/keys.h"
#include "server/keyspace/request/sliced.h"
#include "server/persist/migrate.h"
#include "server/persist/persist.h"
#include "server/rdb/rdb_format.h"
#include "server/value/rdb_dump.h"
#include "server/value/rdb_write.h"
#include "server/value/value_commands.h"

#define ERR_BUSY_KEY "BUSYKEY Target key name already exists."
#define ERR_TTL      "ERR Invalid TTL value, must be >= 0"
#define ERR_IDLE     "ERR Invalid IDLETIME value, must be >= 0"
#define ERR_FREQ     "ERR Invalid FREQ value, must be >= 0 and <= 255"
#define ERR_REFUSED  "ERR DUMP payload version or checksum are wrong"
#define ERR_DAMAGED  "ERR Bad data format"

static void append_part(void *writer, struct slice part) {
    resp_raw(writer, part.ptr, part.len);
}

/* One buffer for the payload would have to grow, and be copied, at once. */
static void dump_in_parts(struct call *call, const struct persist *p, const struct entry *e) {
    struct resp_writer parts;
    char digits[NUM_INT64_CHARS_MAX];
    resp_writer_init(&parts, call->reply->pool);
    dump_export_parts(e, p->conf.rdb_version, p->conf.rdb_compression,
                      rdb_reader_or(p->conf.rdb_reader, RDB_FOR_OLDER), append_part, &parts);
    resp_raw(call->reply, "$", 1);
    resp_raw(call->reply, digits, num_format_uint64(digits, resp_writer_bytes(&parts)));
    resp_raw(call->reply, "\r\n", 2);
    resp_writer_splice(call->reply, &parts);
    resp_raw(call->reply, "\r\n", 2);
}

static void cmd_dump(struct call *call) {
    const struct persist *p = call->module;
    const struct entry *e = key_read(call, 1, KEY_TOUCH);
    if (e == NULL) {
        resp_null(call->reply);
        return;
    }
    if (pace_is_on() && entry_has_pointer(e)) {
        dump_in_parts(call, p, e);
        return;
    }
    struct buf payload = {0};
    dump_export(e, p->conf.rdb_version, p->conf.rdb_compression,
                rdb_reader_or(p->conf.rdb_reader, RDB_FOR_OLDER), &payload);
    resp_bulk(call->reply, payload.ptr, payload.len);
    buf_deinit(&payload);
}

struct restore {
    bool replace, absolute;
    int64_t idle_s, frequency; /* -1: not given */
    int64_t ttl;               /* 0: none; later the deadline */
};

/* The options behind the payload; false: the error was replied. */
static bool restore_options(struct call *call, struct restore *r) {
    *r = (struct restore){.idle_s = -1, .frequency = -1};
    for (int i = 4; i < call->argc; i++) {
        bool more = i + 1 < call->argc;
        if (slice_is(call->argv[i], "replace")) {
            r->replace = true;
        } else if (slice_is(call->argv[i], "absttl")) {
            r->absolute = true;
        } else if (slice_is(call->argv[i], "idletime") && more && r->frequency == -1) {
            if (!call_int64(call, ++i, &r->idle_s)) return false;
            if (r->idle_s >= 0) continue;
            return call_fail(call, ERR_IDLE);
        } else if (slice_is(call->argv[i], "freq") && more && r->idle_s == -1) {
            if (!call_int64(call, ++i, &r->frequency)) return false;
            if (r->frequency >= 0 && r->frequency <= 255) continue;
            return call_fail(call, ERR_FREQ);
        } else {
            return call_fail(call, ERR_SYNTAX);
        }
    }
    return true;
}

/* Makes the time to live a deadline; false: it is none, which was replied. */
static bool restore_deadline(struct call *call, struct restore *r) {
    if (!call_int64(call, 2, &r->ttl)) return false;
    bool bad = r->ttl < 0;
    if (r->ttl && !r->absolute && !bad) bad = __builtin_add_overflow(r->ttl, call->now_ms, &r->ttl);
    if (bad) resp_error(call->reply, ERR_TTL);
    return !bad;
}

/* Zero stands for no checksum. Redis 8 replicates HIMPORT SET, and the keys of an imported slot, that way. */
static bool lacks_checksum(struct slice payload) {
    static const char zero[sizeof(uint64_t)];
    return payload.len >= RDB_FOOTER_LEN &&
           memcmp(payload.ptr + payload.len - sizeof(zero), zero, sizeof(zero)) == 0;
}

/* The value of argv[3]; NULL: the error was replied. */
static struct entry *restore_value(struct call *call) {
    struct persist *p = call->module;
    struct value_rules rules = keyspace_file_rules(call->keyspace);
    rules.mends = call->flags & CALL_REPLAYED; /* in a file it may be what Redis has served for long */
    struct entry *e = NULL;
    char reason[DUMP_REASON_CHARS];
    p->stats.payloads_checked++;
    bool unchecked = p->checksum_skipped || lacks_checksum(call->argv[3]);
    switch (dump_read(call->argv[3], call->argv[1], &rules, unchecked, &e, reason)) {
    case DUMP_OK: return e;
    case DUMP_REFUSED: resp_error(call->reply, ERR_REFUSED); return NULL;
    case DUMP_UNSUPPORTED: resp_errorf(call->reply, ERR_DAMAGED ": %s", reason); return NULL;
    case DUMP_DAMAGED: break;
    }
    if (p->log) log_warning(p->log, "A payload that came by RESTORE is refused: %s", reason);
    resp_error(call->reply, ERR_DAMAGED);
    return NULL;
}

static void journal_payload(struct call *call, const struct restore *r, struct slice payload) {
    struct slice argv[16];
    char digits[NUM_INT64_CHARS_MAX];
    int argc = 0;
    argv[argc++] = SLICE("RESTORE");
    argv[argc++] = call->argv[1];
    argv[argc++] = (struct slice){digits, num_format_int64(digits, r->ttl)};
    argv[argc++] = payload;
    if (r->replace) argv[argc++] = SLICE("REPLACE");
    argv[argc++] = SLICE("ABSTTL");
    char number[NUM_INT64_CHARS_MAX];
    if (r->idle_s >= 0 || r->frequency >= 0) {
        bool idle = r->idle_s >= 0;
        argv[argc++] = idle ? SLICE("IDLETIME") : SLICE("FREQ");
        argv[argc++] = (struct slice){number, num_format_int64(number, idle ? r->idle_s : r->frequency)};
    }
    unit_journal(call, argv, argc);
}

static void journal_command(void *call, const struct slice *argv, int argc) {
    unit_journal(call, argv, argc);
}

static void journal_as_commands(struct call *call, const struct entry *e) {
    struct command_writer w = {.emit = journal_command, .owner = call};
    COMMAND_PUT(&w, SLICE("UNLINK"), call->argv[1]);
    value_put_pieces(&w, e);
    command_put_deadline(&w, entry_deadline(e));
    command_put_blessing(&w, entry_is_blessed(e));
    command_writer_deinit(&w);
}

/* A time to live that counts from now becomes a deadline. A payload that not all replicas can read is written
 * again in the lowest version. Redis and Valkey share no payload format for the deadlines of fields, so those
 * follow as commands. A value whose listpacks have two forms is sent as commands altogether. */
static void journal_restore(struct call *call, const struct restore *r, const struct entry *e) {
    if (call->keyspace->unit.journaled && rdb_has_two_forms(e)) {
        journal_as_commands(call, e);
        return;
    }
    if (dump_version(call->argv[3]) <= RDB_VERSION_SETS && !lacks_checksum(call->argv[3])) {
        if (r->ttl && !r->absolute) journal_payload(call, r, call->argv[3]);
        return;
    }
    if (!call->keyspace->unit.journaled) return;
    struct buf payload = {0};
    dump_write_without_deadlines(e, &payload);
    journal_payload(call, r, buf_slice(&payload));
    if (entry_elements_expire(e)) {
        struct command_writer w = {.emit = journal_command, .owner = call, .key = call->argv[1]};
        type_of(e)->commands.deadlines(&w, e);
        command_writer_deinit(&w);
    }
    buf_deinit(&payload);
}

static void note_restored(const struct call *call, const struct key_ref *ref) {
    const struct persist *p = call->module;
    uint64_t crc;
    memcpy(&crc, call->argv[3].ptr + call->argv[3].len - sizeof(crc), sizeof(crc));
    if (p->migrate) migrate_note_restored(p->migrate, ref->db, ref->name, crc);
}

/* Returns false if the error was replied. Without REPLACE, BUSYKEY may yet take precedence over that error.
 */
static bool read_ahead(struct call *call, struct restore r, struct entry **e) {
    struct resp_mark start = resp_mark(call->reply);
    *e = restore_deadline(call, &r) ? restore_value(call) : NULL;
    if (*e || r.replace) return *e != NULL;
    resp_truncate(call->reply, start);
    return true;
}

static void cmd_restore(struct call *call) {
    struct restore r;
    struct key_ref ref;
    if (!restore_options(call, &r)) return;

    struct entry *e = NULL;
    if (pace_is_on() && (r.replace || !key_read(call, 1, KEY_NO_TOUCH | KEY_NO_STATS)) &&
        !read_ahead(call, r, &e))
        return;
    if (!sliced_commit(e)) return;

    key_open(call, 1, &ref);
    bool is_busy = key_entry(&ref) && !r.replace;
    if (is_busy || !restore_deadline(call, &r)) {
        if (e) key_free_detached(call->keyspace, e);
        if (is_busy) resp_error(call->reply, ERR_BUSY_KEY);
        return;
    }
    if (e == NULL) e = restore_value(call);
    if (e == NULL) return;
    if (r.ttl && r.ttl <= call->now_ms && call->keyspace->expire_on_access) {
        key_free_detached(call->keyspace, e);
        delete_past_deadline(call, &ref, call->keyspace->conf.lazyfree_lazy_server_del);
        call->keyspace->stats.expired_keys++;
        resp_ok(call->reply);
        return;
    }

    if (r.ttl) e = entry_set_deadline(e, r.ttl);
    bool replaced = key_entry(&ref) != NULL;
    enum value_type old_type = entry_type(replaced ? key_entry(&ref) : e);
    key_store_as(call, &ref, e, ARRIVAL_COPIED);
    if (replaced) unit_event(call->keyspace, ref.db, ref.name, NOTIFY_NEW, "new");
    journal_restore(call, &r, e);
    note_restored(call, &ref);
    key_changed(call, &ref, NOTIFY_GENERIC, "restore");
    access_set(call->keyspace, e, r.idle_s, r.frequency); /* after the change, which LRM policies note */
    if (replaced) key_overwritten(call, &ref, old_type, entry_type(e));
    resp_ok(call->reply);
}

const struct command_binding dump_bindings[] = {
    {CMD_DUMP, cmd_dump},
    {CMD_RESTORE, cmd_restore},
    {CMD_RESTORE_ASKING, cmd_restore}, /* slots move whole (server/cluster): nothing to ask for */
    COMMAND_BINDINGS_END,
};
