/* SCAN and KEYS.
 *
 * KEYS over many keys would hold everybody up, so it runs as a task: a few buckets per slice, replies
 * gathered in a writer of its own, the answer when all is seen. The table is pinned meanwhile (it may grow,
 * not shrink), so no key is met twice. Inside EXEC, and for few keys, it runs to completion. */
#include "server/commands/scan.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/kernels/glob.h"
#include "server/keyspace/request/keys.h"
#include "server/keyspace/request/task.h"
#include "server/value/value.h"

#define KEYS_AT_ONCE_MAX   5000 /* keys that KEYS looks at without giving the loop back */
#define SCAN_BUCKETS_EACH  10   /* SCAN gives up after so many empty steps per element asked for */
#define KEYS_STEPS         8    /* of the cursor in one slice, so that their cache misses overlap */
#define KEY_PREFETCH_BYTES 31   /* of an entry: its header and a short key */

/* --- SCAN --- */

static void find(void *arg, void *item) {
    struct scan_found *f = arg;
    if (f->count == f->cap) {
        f->cap = f->cap ? f->cap * 2 : 128;
        f->entries = mem_realloc(f->entries, f->cap * sizeof(*f->entries));
    }
    prefetch(item);
    prefetch((const char *)item + KEY_PREFETCH_BYTES);
    f->entries[f->count++] = item;
}

static bool wanted(const struct scan_options *options, const struct entry *e, int64_t now_ms) {
    if (options->type.ptr && !slice_is(options->type, value_type_name(e))) return false;
    return !value_has_expired(e, now_ms) && scan_matches(options, entry_key(e));
}

uint64_t scan_find_keys(struct call *call, const struct scan_options *options, uint64_t cursor,
                        unsigned end_slot, struct scan_found *found) {
    size_t steps =
        options->count < SIZE_MAX / SCAN_BUCKETS_EACH ? options->count * SCAN_BUCKETS_EACH : SIZE_MAX;
    *found = (struct scan_found){0};
    do {
        cursor = database_scan(call->db, cursor, find, found);
    } while (cursor && cursor % SLOTS_COUNT < end_slot && found->count < options->count && --steps);
    return cursor;
}

void scan_answer_keys(struct call *call, const struct scan_options *options, struct scan_found *found) {
    /* The matches move to the front, in their order. */
    size_t matches = 0;
    for (size_t i = 0; i < found->count; i++) {
        struct entry *e = found->entries[i];
        if (!wanted(options, e, call->now_ms)) continue;
        found->entries[i] = found->entries[matches];
        found->entries[matches++] = e;
    }
    resp_array(call->reply, matches);
    for (size_t i = 0; i < matches; i++)
        resp_bulk_slice(call->reply, entry_key(found->entries[i]));
    for (size_t i = matches; i < found->count; i++)
        key_met_due(call, found->entries[i]);
    mem_free(found->entries);
}

static void cmd_scan(struct call *call) {
    uint64_t cursor;
    struct scan_options options;
    struct scan_found found;
    if (!scan_parse_cursor(call, 1, &cursor) || !scan_parse_options(call, 2, &options)) return;
    scan_answer_cursor(call, scan_find_keys(call, &options, cursor, SLOTS_COUNT, &found));
    scan_answer_keys(call, &options, &found);
}

/* --- KEYS --- */

struct keys_task {
    struct task task;
    struct keytable *tables; /* of the database as it was when KEYS came; SWAPDB does not matter */
    uint32_t table_count, table;
    const uint64_t *hidden; /* slots that are not shown; the keyspace's */
    uint64_t cursor;
    uint32_t generation; /* of the table under way, once it is pinned */
    bool pinned, all;
    int64_t now_ms;
    size_t count;
    struct scan_found batch; /* the entries of one slice */
    struct resp_writer found;
    struct slice pattern; /* owned */
};

static void keys_visit(struct keys_task *k, const struct entry *e) {
    struct slice key = entry_key(e);
    if (value_has_expired(e, k->now_ms)) return;
    if (!k->all && !glob_match(k->pattern.ptr, k->pattern.len, key.ptr, key.len, false)) return;
    resp_bulk_slice(&k->found, key);
    k->count++;
}

/* Turns to the next table that has keys to show; false: there is none. */
static bool keys_pin_next(struct keys_task *k) {
    for (; k->table < k->table_count; k->table++) {
        struct keytable *kt = &k->tables[k->table];
        if (kt->table.count == 0 || slot_is_hidden(k->hidden, k->table)) continue;
        kt->table.pins++;
        k->generation = kt->generation;
        k->cursor = 0;
        return k->pinned = true;
    }
    return false;
}

/* Some steps of the cursor, each of which sees a bucket or two. A table that was emptied meanwhile is
 * through. */
static void keys_walk(struct keys_task *k) {
    struct keytable *kt = &k->tables[k->table];
    if (kt->generation == k->generation) {
        unsigned steps = KEYS_STEPS;
        k->batch.count = 0;
        do
            k->cursor = table_scan(&kt->table, k->cursor, find, &k->batch);
        while (k->cursor && --steps);
        for (size_t i = 0; i < k->batch.count; i++)
            keys_visit(k, k->batch.entries[i]);
        if (k->cursor) return;
        kt->table.pins--;
    }
    k->pinned = false;
    k->table++;
}

static void keys_free(struct keys_task *k) {
    if (k->pinned && k->tables[k->table].generation == k->generation) k->tables[k->table].table.pins--;
    resp_writer_deinit(&k->found);
    mem_free(k->batch.entries);
    mem_free((char *)k->pattern.ptr);
    mem_free(k);
}

static bool keys_step(struct task *task, struct keyspace *ks) {
    struct keys_task *k = LIST_OWNER(task, struct keys_task, task);
    k->now_ms = ks->now_ms;
    if (k->pinned || keys_pin_next(k)) {
        keys_walk(k);
        return false;
    }
    struct resp_writer *reply = &task->session->reply;
    resp_array(reply, k->count);
    resp_writer_splice(reply, &k->found);
    keys_free(k);
    return true;
}

static void keys_cancel(struct task *task, struct keyspace *ks) {
    keys_free(LIST_OWNER(task, struct keys_task, task));
}

static void cmd_keys(struct call *call) {
    struct slice pattern = call->argv[1];
    if (call->session->flags & (SESSION_REPLY_OFF | SESSION_REPLY_SKIP)) { /* CLIENT REPLY: nobody listens */
        resp_array(call->reply, 0);
        return;
    }
    struct keys_task *k = mem_zalloc(sizeof(*k));
    k->task = (struct task){.step = keys_step, .cancel = keys_cancel};
    k->tables = call->db->tables;
    k->table_count = call->db->table_count;
    k->hidden = call->keyspace->slots_hidden;
    k->all = slice_eq(pattern, SLICE("*"));
    k->pattern = (struct slice){mem_strndup(pattern.ptr, pattern.len), pattern.len};
    resp_writer_init(&k->found, call->reply->pool);
    k->found.proto = call->reply->proto;

    bool to_the_end = (call->flags & CALL_IN_EXEC) || (call->session->flags & SESSION_INTERNAL);
    if (database_count(call->db) > KEYS_AT_ONCE_MAX && !to_the_end) {
        task_start(call->keyspace, &k->task, call->session);
        return;
    }
    k->task.session = call->session;
    while (!keys_step(&k->task, call->keyspace)) {
    }
}

const struct command_binding scan_bindings[] = {
    {CMD_SCAN, cmd_scan}, {CMD_KEYS, cmd_keys}, COMMAND_BINDINGS_END};
