/* BLESS: the flag that protects a key from eviction. It belongs to the key, so it outlasts a new value
 * (keyspace_arrive), and is in no payload of DUMP. */
#include "commands/command_ids.h"
#include "server/commands/scan.h"
#include "server/commands/support/help.h"
#include "server/keyspace/feed.h"
#include "server/keyspace/request/keys.h"

#define FLAG_ARG 3

static bool parse_flag(struct call *call) {
    return slice_is(call->argv[FLAG_ARG], "no-evict") || call_fail(call, ERR_SYNTAX);
}

static void cmd_set_or_clear(struct call *call) {
    bool blesses = call->spec->id == CMD_BLESS_SET;
    struct key_ref ref;
    if (!parse_flag(call)) return;
    key_open(call, 2, &ref);
    if (key_entry(&ref) == NULL) {
        resp_error(call->reply, ERR_NO_KEY);
        return;
    }
    bool changes = entry_is_blessed(key_entry(&ref)) != blesses;
    key_set_blessed(&ref, blesses);
    if (changes) key_changed(call, &ref, NOTIFY_GENERIC, blesses ? "bless" : "unbless");
    if (feed_is_on(call->keyspace)) feed_close_with_same_value(ref.db, ref.name);
    resp_int(call->reply, changes);
}

static void cmd_get(struct call *call) {
    const struct entry *e = key_read(call, 2, KEY_NO_TOUCH);
    if (e == NULL) {
        resp_error(call->reply, ERR_NO_KEY);
        return;
    }
    resp_array(call->reply, entry_is_blessed(e));
    if (entry_is_blessed(e)) resp_bulk_cstr(call->reply, "NO-EVICT");
}

static bool parse_count(struct call *call, int64_t *count) {
    for (int i = FLAG_ARG + 1; i < call->argc; i += 2) {
        if (i + 1 == call->argc || !slice_is(call->argv[i], "count")) return call_fail(call, ERR_SYNTAX);
        if (!call_int64_range(call, i + 1, 1, INT64_MAX, count, NULL)) return false;
    }
    return true;
}

static void cmd_scan(struct call *call) {
    uint64_t cursor;
    int64_t count = SCAN_BLESSED_COUNT;
    if (!scan_parse_cursor(call, 2, &cursor) || !parse_flag(call) || !parse_count(call, &count)) return;
    struct scan_options options = {.count = (size_t)count, .only_blessed = true};
    struct scan_found found;
    scan_answer_cursor(call, scan_find_keys(call, &options, cursor, SLOTS_COUNT, &found));
    scan_answer_keys(call, &options, &found);
}

const struct command_binding bless_bindings[] = {
    {CMD_BLESS_SET, cmd_set_or_clear}, {CMD_BLESS_CLEAR, cmd_set_or_clear}, {CMD_BLESS_GET, cmd_get},
    {CMD_BLESS_SCAN, cmd_scan},        {CMD_BLESS_HELP, cmd_help},          COMMAND_BINDINGS_END,
};
