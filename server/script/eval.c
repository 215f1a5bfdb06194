/* The script cache and the commands EVAL, EVALSHA and SCRIPT (see eval.h). Scripts are indexed by digest. A
 * small direct-mapped cache by text hash lets a repeated EVAL skip computing SHA-1. */
#include "server/script/eval.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/commands/declared_keys.h"
#include "server/commands/support/help.h"
#include "server/exec/connection_halt.h"
#include "server/keyspace/request/trial.h"
#include "server/keyspace/request/unit.h"
#include "server/persist/files/script_store.h"
#include "server/script/first_line.h"
#include "server/script/lib/libraries.h"
#include "server/script/lua/source.h"
#include "server/script/run/lib_redis.h"

#define CHANGES_NAME   "torc-script-change" /* followed by one of the next two */
#define CHANGE_EVAL    "eval "              /* and the text */
#define CHANGE_FLUSH   "flush"
#define FLUSH_MS       10000 /* within this time, a SCRIPT FLUSH has reached all shards or has failed */
#define CLOCK_SLACK_MS 2     /* two servers round their times differently */

static const char no_script[] = "NOSCRIPT No matching script. Please use EVAL.";

/* --- the VM --- */

static int open_redis(lua_State *L) {
    libraries_open(L);
    lib_redis_open(L, LIB_REDIS_EVAL);
    libraries_add_global(L, "redis");
    libraries_push_globals(L);
    libraries_alias_server(L);
    lua_pop(L, 1);
    return runner_push_slots(L);
}

static struct vm *vm_for(struct eval *e) {
    if (e->vm == NULL) e->vm = runner_create_vm(e->runner, open_redis);
    return e->vm;
}

/* --- the cache --- */

static size_t bytes_of(const struct eval_script *s) {
    return mem_good_size(sizeof(*s)) + mem_good_size(s->text.len + 1);
}

static void forget(struct eval *e, struct eval_script *s) {
    map_remove(&e->scripts, (struct slice){s->digest, SHA1_HEX_CHARS});
    struct eval_script **slot = &e->by_hash[s->hash % EVAL_CACHE_SLOTS];
    if (*slot == s) *slot = NULL;
    if (e->latest == s) e->latest = NULL;
    if (list_linked(&s->used)) {
        list_remove(&s->used);
        e->used_count--;
    }
    if (e->vm) luaL_unref(e->vm->L, LUA_REGISTRYINDEX, s->function);
    e->bytes -= bytes_of(s);
    mem_free((char *)s->text.ptr);
    mem_free_sized(s, sizeof(*s));
}

static void make_room(struct eval *e) {
    while (e->used_count >= EVAL_SCRIPTS_MAX) {
        forget(e, LIST_OWNER(e->used.next, struct eval_script, used));
        e->evicted++;
    }
}

struct compiling {
    struct slice text;
    int function;
};

static int compile(lua_State *L) {
    struct compiling *c = lua_touserdata(L, 1);
    if (source_load(L, c->text, "@user_script", true) != 0) return lua_error(L);
    c->function = luaL_ref(L, LUA_REGISTRYINDEX);
    return 0;
}

struct eval_script *eval_load(struct eval *e, struct slice text, bool keep, struct buf *error) {
    uint32_t flags;
    size_t shebang;
    char digest[SHA1_HEX_CHARS + 1];
    sha1_hex(text, digest);
    struct eval_script *s = map_get(&e->scripts, (struct slice){digest, SHA1_HEX_CHARS});
    uint64_t hash = hash_slice(&e->runner->parts.keyspace->secret, text);
    if (s == NULL) {
        if (!first_line_of_script(text, &flags, &shebang, error)) return NULL;
        struct vm *vm = vm_for(e);
        struct compiling c = {.text = {text.ptr + shebang, text.len - shebang}};
        bool compiled = vm && lua_cpcall(vm->L, compile, &c) == 0;
        if (vm) runner_note_load(e->runner, vm);
        if (!compiled) {
            const char *why = vm ? lua_tostring(vm->L, -1) : "not enough memory";
            buf_printf(error, "Error compiling script (new function): %s", why ? why : "?");
            if (vm) lua_settop(vm->L, VM_SLOTS);
            return NULL;
        }
        if (!keep) make_room(e);
        s = mem_zalloc(sizeof(*s));
        memcpy(s->digest, digest, sizeof(digest));
        s->text = (struct slice){mem_strndup(text.ptr, text.len), text.len};
        s->hash = hash;
        s->flags = flags;
        s->declares_keys = script_uses_only_declared_keys(c.text);
        s->function = c.function;
        list_init(&s->used);
        map_put(&e->scripts, (struct slice){s->digest, SHA1_HEX_CHARS}, s);
        e->bytes += bytes_of(s);
        e->additions++;
        if (!keep) {
            list_append(&e->used, &s->used);
            e->used_count++;
        }
    }
    if (keep && list_linked(&s->used)) {
        list_remove(&s->used);
        e->used_count--;
    }
    s->sent_ms = e->runner->parts.keyspace->now_ms;
    e->by_hash[hash % EVAL_CACHE_SLOTS] = s;
    return s;
}

static struct eval_script *find_text(const struct eval *e, struct slice text) {
    uint64_t hash = hash_slice(&e->runner->parts.keyspace->secret, text);
    struct eval_script *s = e->by_hash[hash % EVAL_CACHE_SLOTS];
    return s && s->hash == hash && slice_eq(s->text, text) ? s : NULL;
}

static struct eval_script *find_digest(const struct eval *e, struct slice digest) {
    char lower[SHA1_HEX_CHARS];
    if (digest.len != SHA1_HEX_CHARS) return NULL;
    struct eval_script *s = map_get(&e->scripts, digest);
    if (likely(s != NULL)) return s;
    for (int i = 0; i < SHA1_HEX_CHARS; i++)
        lower[i] =
            digest.ptr[i] >= 'A' && digest.ptr[i] <= 'Z' ? (char)(digest.ptr[i] | 0x20) : digest.ptr[i];
    return map_get(&e->scripts, (struct slice){lower, SHA1_HEX_CHARS});
}

/* Clients mostly call the same script again. */
static struct eval_script *find_called_digest(struct eval *e, struct slice digest) {
    if (!e->latest || digest.len != SHA1_HEX_CHARS ||
        memcmp(e->latest->digest, digest.ptr, SHA1_HEX_CHARS) != 0)
        e->latest = find_digest(e, digest);
    return e->latest;
}

static const struct eval_script *find_digest_of(const struct eval *e, struct slice text) {
    char digest[SHA1_HEX_CHARS + 1];
    sha1_hex(text, digest);
    return map_get(&e->scripts, (struct slice){digest, SHA1_HEX_CHARS});
}

bool eval_declares_keys(const struct eval *e, struct slice name, bool is_text) {
    const struct eval_script *s = is_text ? find_text(e, name) : find_digest(e, name);
    return s ? s->declares_keys : is_text && script_uses_only_declared_keys(name);
}

bool eval_is_loaded(const struct eval_script *s) {
    return s && !list_linked(&s->used);
}

static void touch(struct eval *e, struct eval_script *s) {
    if (eval_is_loaded(s)) return;
    list_remove(&s->used);
    list_append(&e->used, &s->used);
}

const struct eval_script *eval_use(struct eval *e, struct slice digest) {
    struct eval_script *s = find_digest(e, digest);
    if (s) touch(e, s);
    return s;
}

static bool by_text(const struct call *call) {
    return call->spec->id == CMD_EVAL || call->spec->id == CMD_EVAL_RO;
}

/* Finds the call's script. The gates need its flags before the command runs, so the result is remembered and
 * the lookup happens once. */
static struct eval_script *find(struct eval *e, const struct call *call) {
    struct slice name = call->argv[1];
    if (e->found_by == name.ptr && e->found) return e->found;
    e->found = by_text(call) ? find_text(e, name) : find_called_digest(e, name);
    e->found_by = name.ptr;
    return e->found;
}

uint64_t eval_command_flags(struct eval *e, const struct call *call) {
    struct buf ignored = {0};
    uint32_t flags = SCRIPT_UNDECLARED;
    size_t len;
    e->found = NULL;
    const struct eval_script *s = find(e, call);
    if (s)
        flags = s->flags;
    else if (by_text(call) && !first_line_of_script(call->argv[1], &flags, &len, &ignored))
        flags = SCRIPT_UNDECLARED; /* the command itself reports the error */
    buf_deinit(&ignored);
    return script_command_flags(call->spec->flags, flags);
}

/* --- init and deinit --- */

void eval_init(struct eval *e, struct runner *runner) {
    *e = (struct eval){.runner = runner};
    map_init(&e->scripts, rng_next(&runner->parts.keyspace->rng));
    list_init(&e->used);
    debugger_init(&e->debugger, runner, open_redis);
}

void eval_flush(struct eval *e) {
    struct slice digest;
    void *script;
    runner_destroy_vm(e->runner, &e->vm); /* first, so that the scripts need not be unreferenced one by one */
    for (size_t cursor = 0; map_next(&e->scripts, &cursor, &digest, &script);)
        forget(e, script);
    map_deinit(&e->scripts);
    map_init(&e->scripts, e->scripts.seed);
    e->found = NULL;
}

void eval_deinit(struct eval *e) {
    if (e->runner == NULL) return;
    eval_flush(e);
    map_deinit(&e->scripts);
    debugger_deinit(&e->debugger);
}

/* --- replicas --- */

/* Returns whether any replica takes it. */
static bool send_to_replicas(const struct eval *e, const char *head, struct slice text) {
    struct keyspace *ks = e->runner->parts.keyspace;
    if (e->replicates == NULL || !e->replicates(e->replicates_owner) || ks->frozen) return false;
    struct buf message = {0};
    buf_append_str(&message, head);
    buf_append_slice(&message, text);
    const struct slice words[] = {SLICE("PING"), buf_slice(&message)};
    unit_route(ks, false, true);
    unit_journal_before(ks, keyspace_database(ks, 0), words, 2);
    unit_route(ks, true, true);
    buf_deinit(&message);
    return true;
}

static void note_replicated(void *eval, int64_t unused, const struct slice *digest, int count) {
    struct eval *e = eval;
    struct eval_script *s = find_digest(e, *digest);
    if (s) s->replicated_at = e->additions;
}

/* A trial that is undone drops the message. */
static void replicate(struct eval *e, const struct eval_script *s) {
    struct trial *trial = e->runner->parts.keyspace->trial;
    struct slice digest = {s->digest, SHA1_HEX_CHARS};
    if (!send_to_replicas(e, eval_is_loaded(s) ? SCRIPT_MESSAGE : CHANGES_NAME " " CHANGE_EVAL, s->text))
        return;
    if (trial)
        trial_defer(trial, note_replicated, e, 0, &digest, 1);
    else
        note_replicated(e, 0, &digest, 1);
}

/* A proxy hides a failover from its clients, which therefore do not send their scripts again. Replicas do not
 * see the uses of a script, so it is repeated before newer ones can evict it there. */
static void replicate_use(struct eval *e, struct eval_script *s) {
    if (likely(s->replicated_at) &&
        (eval_is_loaded(s) || e->additions - s->replicated_at < EVAL_SCRIPTS_MAX / 2))
        return;
    replicate(e, s);
}

/* --- commands --- */

static struct eval_script *find_or_load(struct eval *e, struct call *call, bool debugged) {
    struct eval_script *s = find(e, call);
    e->found = NULL;
    if (s) return s;
    if (!by_text(call)) { /* a proxy fetches the script from another shard, and sends the request again */
        if (!exec_halt(call)) resp_error(call->reply, no_script);
        return NULL;
    }
    struct buf error = {0};
    s = eval_load(e, call->argv[1], false, &error);
    if (s == NULL) {
        if (debugged) debugger_end(&e->debugger);
        resp_errorf(call->reply, "ERR %s", buf_cstr(&error));
    }
    buf_deinit(&error);
    return s;
}

static void cmd_eval(struct call *call) {
    struct eval *e = call->module;
    int64_t keys;
    if (debugger_rejects(call)) return;
    if (!by_text(call) && call->argv[1].len != SHA1_HEX_CHARS) {
        resp_error(call->reply, no_script);
        return;
    }
    if (!call_int64(call, 2, &keys)) return;
    if (keys > call->argc - 3) {
        resp_error(call->reply, "ERR Number of keys can't be greater than number of args");
        return;
    }
    if (keys < 0) {
        resp_error(call->reply, "ERR Number of keys can't be negative");
        return;
    }
    bool debugged = (by_text(call) || find(e, call)) && debugger_takes(&e->debugger, call);
    struct eval_script *s = find_or_load(e, call, debugged);
    if (s == NULL) return;
    touch(e, s);
    if (by_text(call)) s->sent_ms = call->keyspace->now_ms;
    if (call->session->key_share != KEY_SHARE_UNKNOWN || call->keyspace->borrowed) replicate_use(e, s);
    char name[SHA1_HEX_CHARS + 1];
    memcpy(name, s->digest, sizeof(name));
    struct script_request request = {.vm = e->vm,
                                     .function = s->function,
                                     .name = name,
                                     .flags = s->flags,
                                     .eval = true,
                                     .declares_keys = s->declares_keys,
                                     .read_only = call->spec->flags & COMMAND_READONLY,
                                     .first_key = 3,
                                     .key_count = (int)keys};
    if (unlikely(debugged)) debugger_begin(&e->debugger, e->vm, s->text);
    run_script(e->runner, call, &request);
}

/* Writes the command only to the append-only file: a Redis replica does not expect it. */
static void keep_in_file(struct keyspace *ks, struct database *db, const struct slice *argv, int argc) {
    /* So that this extra record does not cause a MULTI in the replication stream. */
    unit_hold(ks);
    unit_route(ks, true, false);
    unit_journal_before(ks, db, argv, argc);
    unit_route(ks, true, true);
}

static void cmd_script_load(struct call *call) {
    struct buf error = {0};
    struct eval *e = call->module;
    /* An EXEC that was undone leaves the script loaded, but not recorded. */
    bool kept = !(call->flags & CALL_IN_EXEC) && eval_is_loaded(find_digest_of(e, call->argv[2]));
    struct eval_script *s = eval_load(e, call->argv[2], true, &error);
    if (s && !kept) keep_in_file(call->keyspace, call->db, call->argv, call->argc);
    if (s && (!kept || s->replicated_at == 0)) replicate(e, s);
    if (s)
        resp_bulk(call->reply, s->digest, SHA1_HEX_CHARS);
    else
        resp_errorf(call->reply, "ERR %s", buf_cstr(&error));
    buf_deinit(&error);
}

static void cmd_script_exists(struct call *call) {
    const struct eval *e = call->module;
    resp_array(call->reply, (size_t)call->argc - 2);
    for (int i = 2; i < call->argc; i++)
        resp_int(call->reply, find_digest(e, call->argv[i]) != NULL);
}

/* SCRIPT SHOW. The proxy uses it to copy a script to servers that lack it. */
static void cmd_script_show(struct call *call) {
    const struct eval_script *s = find_digest(call->module, call->argv[2]);
    if (s)
        resp_bulk_slice(call->reply, s->text);
    else
        resp_error(call->reply, no_script);
}

static void flush(struct eval *e, const struct slice *argv, int argc) {
    struct keyspace *ks = e->runner->parts.keyspace;
    if (e->scripts.count) keep_in_file(ks, keyspace_database(ks, 0), argv, argc);
    eval_flush(e);
    e->flushed_ms = ks->now_ms;
}

static void cmd_script_flush(struct call *call) {
    if (call->argc > 3 ||
        (call->argc == 3 && !slice_is(call->argv[2], "sync") && !slice_is(call->argv[2], "async"))) {
        resp_error(call->reply, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
        return;
    }
    flush(call->module, call->argv, call->argc);
    send_to_replicas(call->module, CHANGES_NAME " " CHANGE_FLUSH, SLICE(""));
    resp_ok(call->reply);
}

static void cmd_script_kill(struct call *call) {
    const struct eval *e = call->module;
    runner_kill(e->runner, call, true);
}

static void cmd_script_debug(struct call *call) {
    struct eval *e = call->module;
    debugger_switch(&e->debugger, call);
}

const struct command_binding eval_bindings[] = {
    {CMD_EVAL, cmd_eval},
    {CMD_EVAL_RO, cmd_eval},
    {CMD_EVALSHA, cmd_eval},
    {CMD_EVALSHA_RO, cmd_eval},
    {CMD_SCRIPT_LOAD, cmd_script_load},
    {CMD_SCRIPT_EXISTS, cmd_script_exists},
    {CMD_SCRIPT_SHOW, cmd_script_show},
    {CMD_SCRIPT_FLUSH, cmd_script_flush},
    {CMD_SCRIPT_KILL, cmd_script_kill},
    {CMD_SCRIPT_DEBUG, cmd_script_debug},
    {CMD_SCRIPT_HELP, cmd_help},
    COMMAND_BINDINGS_END,
};

/* --- scripts as state that is saved and copied --- */

static void each_script(const struct eval *e, bool loaded, state_visitor *visit, void *arg) {
    struct slice digest;
    void *script;
    for (size_t cursor = 0; map_next(&e->scripts, &cursor, &digest, &script);)
        if (eval_is_loaded(script) == loaded)
            visit(arg, loaded ? &eval_loaded_state : &eval_cached_state,
                  ((const struct eval_script *)script)->text);
}

static void each_loaded(void *eval, state_visitor *visit, void *arg) {
    each_script(eval, true, visit, arg);
}

static void each_cached(void *eval, state_visitor *visit, void *arg) {
    each_script(eval, false, visit, arg);
}

static struct eval_script *take_script(struct eval *e, struct slice text, bool loaded) {
    struct buf error = {0};
    struct eval_script *s = eval_load(e, text, loaded, &error);
    if (s == NULL)
        log_warning(e->runner->parts.log, "A script from the loaded data failed to compile: %s",
                    buf_cstr(&error));
    buf_deinit(&error);
    return s;
}

void eval_adopt(struct eval *e, struct slice text, bool loaded, int64_t age_ms) {
    int64_t now_ms = e->runner->parts.keyspace->now_ms, since_flush_ms = now_ms - e->flushed_ms;
    if (since_flush_ms >= 0 && since_flush_ms < FLUSH_MS && age_ms > since_flush_ms + CLOCK_SLACK_MS) return;
    struct eval_script *s = find_digest_of(e, text) ? NULL : take_script(e, text, loaded);
    if (s) s->sent_ms = now_ms - age_ms;
    e->found = NULL; /* it may have been evicted */
}

static void take_loaded(void *eval, struct slice text) {
    take_script(eval, text, true);
}

static void take_cached(void *eval, struct slice text) {
    take_script(eval, text, false);
}

static void replay_loaded(void *eval, struct slice text, bool from_primary) {
    struct eval *e = eval;
    struct keyspace *ks = e->runner->parts.keyspace;
    if (!eval_is_loaded(find_digest_of(e, text)) && take_script(e, text, true))
        keep_in_file(ks, keyspace_database(ks, 0), (struct slice[]){SLICE("SCRIPT"), SLICE("LOAD"), text}, 3);
}

static void replay_change(void *eval, struct slice change, bool from_primary) {
    size_t len = strlen(CHANGE_EVAL);
    if (slice_eq(change, SLICE(CHANGE_FLUSH))) {
        flush(eval, (struct slice[]){SLICE("SCRIPT"), SLICE("FLUSH")}, 2);
    } else if (change.len >= len && memcmp(change.ptr, CHANGE_EVAL, len) == 0) {
        struct eval_script *s = take_script(eval, (struct slice){change.ptr + len, change.len - len}, false);
        if (s) touch(eval, s);
    }
}

static void each_change(void *eval, state_visitor *visit, void *arg) {}

static void load_change(void *eval, struct slice text) {}

const struct state_kind eval_changes_state = {
    .name = CHANGES_NAME,
    .each = each_change,
    .load = load_change,
    .replay = replay_change,
};

const struct state_kind eval_loaded_state = {
    .name = SCRIPT_LOADED_AUX,
    .each = each_loaded,
    .load = take_loaded,
    .replay = replay_loaded,
    .command = {"SCRIPT", "LOAD"},
    .copy_record = "#script",
    .copy_suffix = "1",
};

const struct state_kind eval_cached_state = {
    .name = SCRIPT_EVAL_AUX,
    .each = each_cached,
    .load = take_cached,
    .copy_record = "#script",
    .copy_suffix = "0",
};
