/* MEMORY: what keys and the server take, and which keys stand out. */
#include "commands/command_ids.h"
#include "common/acl/rights.h"
#include "common/base/heap.h"
#include "common/base/mem.h"
#include "common/metrics/hot_keys.h"
#include "common/resp/resp_pairs.h"
#include "server/commands/support/help.h"
#include "server/keyspace/background/compactor.h"
#include "server/keyspace/big_keys_list.h"
#include "server/keyspace/reaper.h"
#include "server/keyspace/request/keys.h"
#include "server/keyspace/request/task.h"
#include "server/observe/info/memory_report.h"
#include "server/script/scripts.h"
#include "server/types/hash/hash_template.h"
#include "server/value/cold.h"
#include "server/value/value.h"
#include <stdio.h>

#define COUNT_DEFAULT 10
#define BIG_KEYS_ALL  (BIG_KEYS_PER_TYPE * VALUE_TYPES)

/* --- USAGE --- */

/* A key's share of its table's buckets. */
static size_t table_share(const struct database *db, struct slice key) {
    const struct table *t = &database_table(db, key)->table;
    return t->count ? table_bytes(t) / t->count : 0;
}

static void cmd_memory_usage(struct call *call) {
    int64_t samples = MEMORY_USAGE_SAMPLES;
    for (int i = 3; i < call->argc; i++) {
        if (!slice_is(call->argv[i], "samples") || i + 1 >= call->argc) {
            resp_error(call->reply, ERR_SYNTAX);
            return;
        }
        if (!call_int64(call, ++i, &samples)) return;
        if (samples < 0) {
            resp_error(call->reply, ERR_SYNTAX);
            return;
        }
    }
    const struct entry *e = key_read(call, 2, KEY_NO_TOUCH | KEY_NO_STATS);
    if (e == NULL) {
        resp_null(call->reply);
        return;
    }
    const struct keyspace_compressor *compressor = call->keyspace->compressor;
    size_t bytes = (entry_is_cold(e) ? cold_memory_usage : value_memory)(e, (size_t)samples) +
                   table_share(call->db, call->argv[2]);
    if (compressor) bytes += compressor->hidden_savings(compressor->owner, e);
    resp_int(call->reply, (int64_t)bytes);
}

/* --- STATS --- */

static void put_int(struct resp_writer *w, const char *name, uint64_t value, size_t *pairs) {
    resp_pair_int(w, name, (int64_t)value);
    ++*pairs;
}

static void put_double(struct resp_writer *w, const char *name, double value, size_t *pairs) {
    resp_bulk_cstr(w, name);
    resp_double(w, value);
    ++*pairs;
}

static void put_database(struct resp_writer *w, const struct database *db, size_t *pairs) {
    size_t inner = 0;
    char name[32];
    snprintf(name, sizeof(name), "db.%d", db->index);
    resp_bulk_cstr(w, name);
    resp_map(w, 3);
    struct tables_bytes tables = memory_tables_bytes(db);
    put_int(w, "overhead.hashtable.main", tables.buckets, &inner);
    put_int(w, "overhead.hashtable.expires", tables.deadlines, &inner);
    put_int(w, "overhead.hashtable.slot-to-keys", memory_slots_bytes(db), &inner);
    ++*pairs;
}

static void cmd_memory_stats(struct call *call) {
    struct system *sys = call->module;
    struct resp_writer *w = call->reply;
    struct memory_report r;
    memory_report(sys, &r);
    struct scripts_memory scripts;
    scripts_memory(sys->scripts, &scripts);
    struct resp_deferred map = resp_deferred(w);
    size_t n = 0;
    put_int(w, "peak.allocated", r.peak, &n);
    put_int(w, "total.allocated", r.used, &n);
    put_int(w, "startup.allocated", r.startup, &n);
    put_int(w, "replication.backlog", r.backlog, &n);
    put_int(w, "replica.fullsync.buffer", r.sync_buffer, &n);
    put_int(w, "clients.slaves", r.clients_replicas, &n);
    put_int(w, "clients.normal", r.clients_normal, &n);
    put_int(w, "cluster.links", r.cluster_links, &n);
    put_int(w, "aof.buffer", r.aof_buffer, &n);
    put_int(w, "lua.caches", scripts.eval_scripts, &n);
    put_int(w, "functions.caches", scripts.function_libraries, &n);
    put_int(w, "script.VMs", scripts.eval_vm + scripts.function_vm, &n);
    put_int(w, "hash.templates", hash_templates_bytes(call->keyspace->hash_templates), &n);
    for (int i = 0; i < call->keyspace->conf.databases; i++) {
        const struct database *db = call->keyspace->databases[i];
        if (db && database_count(db)) put_database(w, db, &n);
    }
    put_int(w, "overhead.total", r.overhead, &n);
    put_int(w, "keys.count", r.keys, &n);
    put_int(w, "keys.bytes-per-key", r.keys ? (r.used - r.startup) / r.keys : 0, &n);
    put_int(w, "dataset.bytes", r.dataset, &n);
    put_double(w, "dataset.percentage", r.dataset_percent, &n);
    put_double(w, "peak.percentage", r.peak_percent, &n);
    put_int(w, "allocator.allocated", r.heap.allocated, &n);
    put_int(w, "allocator.active", r.heap.active, &n);
    put_int(w, "allocator.resident", r.heap.resident, &n);
    put_int(w, "allocator.muzzy", r.heap.muzzy, &n);
    put_double(w, "allocator-fragmentation.ratio", r.frag_ratio, &n);
    put_int(w, "allocator-fragmentation.bytes", (uint64_t)r.frag_bytes, &n);
    put_double(w, "allocator-rss.ratio", r.rss_ratio, &n);
    put_int(w, "allocator-rss.bytes", (uint64_t)r.rss_bytes, &n);
    put_double(w, "rss-overhead.ratio", r.rss_overhead_ratio, &n);
    put_int(w, "rss-overhead.bytes", (uint64_t)r.rss_overhead_bytes, &n);
    put_double(w, "fragmentation", r.fragmentation, &n);
    put_int(w, "fragmentation.bytes", (uint64_t)r.fragmentation_bytes, &n);
    resp_deferred_fill(w, map, RESP_MAP, n);
}

/* --- texts --- */

static void reply_text(struct call *call, struct buf *text) {
    resp_verbatim(call->reply, text->ptr ? text->ptr : "", text->len, "txt");
    buf_deinit(text);
}

static void cmd_memory_doctor(struct call *call) {
    struct buf text = {0};
    memory_doctor(call->module, &text);
    reply_text(call, &text);
}

static void append_text(void *arg, const char *text) {
    buf_append_str(arg, text);
}

static void cmd_memory_malloc_stats(struct call *call) {
    struct buf text = {0};
    mem_allocator_report(append_text, &text);
    if (text.len == 0) buf_append_str(&text, "Stats not supported for the current allocator");
    reply_text(call, &text);
}

/* --- PURGE --- */

struct purge_task {
    struct task task;
    struct compactor *compactor;
    struct memory_sample *sample;
    size_t freed_goal; /* reaper_freed, once all that was deleted before the command is freed */
    bool releasing;
};

static void purge_free(struct task *task, struct keyspace *ks) {
    mem_free(LIST_OWNER(task, struct purge_task, task));
}

/* Waits for the reaper, takes back what that has freed, and releases the idle slabs one run at a time. */
static bool purge_step(struct task *task, struct keyspace *ks) {
    struct purge_task *p = LIST_OWNER(task, struct purge_task, task);
    bool reaped = reaper_freed(ks->reaper) >= p->freed_goal;
    if (slab_pool_upkeep_step(p->compactor->pool) || !reaped) return false;
    if (!p->releasing) {
        compactor_purge(p->compactor);
        heap_age(0); /* a helper releases the pages that are ready for growth */
        p->releasing = true;
        return false;
    }
    mem_purge();
    p->sample->valid_until_us = 0;
    resp_ok(&task->session->reply);
    purge_free(task, ks);
    return true;
}

static void cmd_memory_purge(struct call *call) {
    struct system *sys = call->module;
    const struct reaper *reaper = call->keyspace->reaper;
    if ((call->flags & CALL_IN_EXEC) ||
        (call->session->flags & (SESSION_INTERNAL | SESSION_REPLY_OFF | SESSION_REPLY_SKIP))) {
        compactor_purge(sys->compactor); /* it cannot wait: the slabs follow in the background */
        mem_purge();
        sys->memory_sample.valid_until_us = 0;
        resp_ok(call->reply);
        return;
    }
    struct purge_task *p = mem_alloc(sizeof(*p));
    *p = (struct purge_task){.task = {.step = purge_step, .cancel = purge_free},
                             .compactor = sys->compactor,
                             .sample = &sys->memory_sample,
                             .freed_goal = reaper_freed(reaper) + reaper_pending(reaper)};
    task_take_over(call, &p->task);
}

/* --- BIGKEYS, HOTKEYS --- */

/* "COUNT n", "READABLE" and, where `type` is not NULL, "TYPE t", in any order. *reader becomes the user whose
 * key patterns limit the reply, or NULL. */
static bool parse_options(struct call *call, int64_t *count, const struct acl_user **reader,
                          enum value_type *type) {
    *count = COUNT_DEFAULT;
    *reader = NULL;
    for (int i = 2; i < call->argc; i += 2) {
        bool has_value = i + 1 < call->argc;
        if (slice_is(call->argv[i], "readable")) {
            *reader = call->session->user;
            i--; /* it has no value */
        } else if (has_value && slice_is(call->argv[i], "count")) {
            if (!call_int64_range(call, i + 1, 1, INT64_MAX, count, "ERR COUNT should be greater than 0"))
                return false;
        } else if (has_value && type && slice_is(call->argv[i], "type")) {
            if (value_type_by_name(call->argv[i + 1], type)) continue;
            resp_errorf(call->reply, "ERR unknown type name '%.*s'", slice_shown(call->argv[i + 1]),
                        call->argv[i + 1].ptr);
            return false;
        } else {
            return call_fail(call, ERR_SYNTAX);
        }
    }
    return true;
}

static void put_key(struct resp_writer *w, struct slice name, int db_index, const char *type) {
    resp_map(w, 4);
    resp_pair_slice(w, "key", name);
    resp_pair_int(w, "db", db_index);
    resp_pair_cstr(w, "type", type);
}

static void cmd_memory_bigkeys(struct call *call) {
    struct big_key_found found[BIG_KEYS_ALL];
    enum value_type type = VALUE_TYPES;
    int64_t count;
    const struct acl_user *reader;
    if (!parse_options(call, &count, &reader, &type)) return;
    bool needs_all = !rights_read_all_keys(reader) || count > BIG_KEYS_ALL;
    size_t n = 0,
           listed = big_keys_list(call->keyspace, type, found, needs_all ? BIG_KEYS_ALL : (size_t)count);
    for (size_t i = 0; i < listed && n < (size_t)count; i++)
        if (rights_read_key(reader, found[i].name)) found[n++] = found[i];
    resp_array(call->reply, n);
    for (size_t i = 0; i < n; i++) {
        put_key(call->reply, found[i].name, found[i].db_index, type_tables[found[i].type]->name);
        resp_bulk_cstr(call->reply, "bytes");
        resp_int(call->reply, (int64_t)found[i].bytes);
    }
}

/* What the name holds now: it may have gone since it was used. */
static const char *type_now(struct keyspace *ks, const struct hot_key_found *f) {
    const struct database *db = ks->databases[f->db_index];
    const struct entry *e = database_find(db, f->name, hash_slice(&ks->secret, f->name)).entry;
    return e && !entry_due(e, ks->now_ms) ? value_type_name(e) : "none";
}

static void cmd_memory_hotkeys(struct call *call) {
    struct system *sys = call->module;
    struct hot_key_found found[HOT_KEYS_MAX];
    int64_t count;
    const struct acl_user *reader;
    if (!parse_options(call, &count, &reader, NULL)) return;
    size_t n = 0, listed = hot_keys_list(sys->hot_keys, call->now_ms, found, HOT_KEYS_MAX);
    for (size_t i = 0; i < listed && n < (size_t)count; i++)
        if (rights_read_key(reader, found[i].name)) found[n++] = found[i];
    resp_array(call->reply, n);
    for (size_t i = 0; i < n; i++) {
        put_key(call->reply, found[i].name, found[i].db_index, type_now(call->keyspace, &found[i]));
        resp_bulk_cstr(call->reply, "hits");
        resp_int(call->reply, (int64_t)found[i].uses);
    }
}

const struct command_binding memory_bindings[] = {
    {CMD_MEMORY_USAGE, cmd_memory_usage},
    {CMD_MEMORY_STATS, cmd_memory_stats},
    {CMD_MEMORY_DOCTOR, cmd_memory_doctor},
    {CMD_MEMORY_MALLOC_STATS, cmd_memory_malloc_stats},
    {CMD_MEMORY_PURGE, cmd_memory_purge},
    {CMD_MEMORY_BIGKEYS, cmd_memory_bigkeys},
    {CMD_MEMORY_HOTKEYS, cmd_memory_hotkeys},
    {CMD_MEMORY_HELP, cmd_help},
    COMMAND_BINDINGS_END,
};
