/* The commands that change the catalog. Each change raises its version by one, and is journaled as Redis 8
 * replicates it, in a form such as _FT._CREATEIFNX. (RediSearch 8.0 crashes on the public names in a
 * replication stream.)
 *
 * Those forms succeed when there is nothing to do. They share the handlers, and are called lenient here.
 * Libraries match the error texts, in which even the case of "Index" matters. */
#include "commands/command_ids.h"
#include "common/base/unicode.h"
#include "server/commands/support/copied.h"
#include "server/keyspace/database.h"
#include "server/keyspace/disk/disk.h"
#include "server/keyspace/disk/room.h"
#include "server/keyspace/request/keys.h"
#include "server/search/catalog/state.h"
#include "server/search/commands/commands.h"
#include "server/search/commands/purge.h"
#include "server/search/index/index.h"
#include "server/search/query/access.h"
#include "server/types/json/path.h"

#define INDEXES_MAX    10000
#define ITEMS_MAX      250000
#define ITEM_BYTES_MAX (16 << 20)

#define ERR_NO_INDEX "Unknown index name"
#define ERR_RIGHTS "NOPERM User does not have the required permissions for all keys with the index's prefixes"

/* --- checks; one that fails has replied --- */

static bool is_lenient(const struct call *call) {
    return strchr(call->spec->name, '_') || (call->flags & CALL_REPLAYED);
}

static void reply_nothing_to_do(struct call *call, const char *error) {
    if (is_lenient(call))
        resp_ok(call->reply);
    else
        resp_error(call->reply, error);
}

static bool require(struct call *call, bool condition, const char *error) {
    if (!condition) resp_error(call->reply, error);
    return condition;
}

/* A definition that another server has accepted is kept in any case. */
static bool has_libraries(struct call *call, const struct search_schema *schema) {
    const char *error = search_schema_load_libraries(schema);
    return require(call, !error || (call->flags & CALL_REPLAYED), error);
}

static bool has_rights(const struct call *call, const struct search_schema *schema, bool deletes) {
    unsigned command = call->spec->id == CMD__FT_PURGE ? CMD_FT_DROPINDEX : call->spec->id;
    return search_rights_cover(
        search_rights(call->session->user, call->db->number, schema, command, call->argv[1]), schema,
        deletes);
}

/* For `count` more items, each of which repeats so many bytes of names. */
static bool has_room(struct call *call, size_t count, size_t name_bytes) {
    const struct search_catalog *c = call->module;
    bool fits = c->items.count + count <= ITEMS_MAX &&
                c->items.bytes + call_request_bytes(call) + count * name_bytes <= ITEM_BYTES_MAX;
    return require(
        call, fits || call_is_copied(call),
        "ERR search definitions are limited to 250000 indexes, aliases, synonyms and words, and to 16 MiB");
}

static struct search_definition *find(const struct call *call, int arg) {
    return search_catalog_find(call->module, call->db->number, call->argv[arg]);
}

static struct search_definition *open_index(struct call *call, int arg, const char *if_missing) {
    struct search_definition *d = find(call, arg);
    if (d == NULL) reply_nothing_to_do(call, if_missing);
    return d && require(call, has_rights(call, d->schema, false), ERR_RIGHTS) ? d : NULL;
}

/* --- the journal --- */

static void journal_as(struct call *call, const char *name) {
    struct buf argv = {0};
    struct slice first = slice_of(name);
    buf_append(&argv, &first, sizeof(first));
    buf_append(&argv, call->argv + 1, (size_t)(call->argc - 1) * sizeof(first));
    unit_journal(call, (const void *)argv.ptr, call->argc);
    buf_deinit(&argv);
}

/* Replicas, and the shards of an import, run the same first change and so derive the same origin. Without
 * cluster mode, servers of two deployments with the same first index may meet, so a proxy's change draws a
 * random one. */
static void choose_origin(struct call *call) {
    struct search_catalog *c = call->module;
    if (call->session->key_share == KEY_SHARE_UNKNOWN || c->ks->conf.slotted) {
        search_catalog_changed(c);
        c->version = search_version_first(search_catalog_digest(c));
        return;
    }
    struct buf empty = {0};
    c->version = search_version_first(rng_next(&c->ks->rng));
    search_items_dump(&(struct search_items){0}, c->version, &empty);
    state_journal(c->ks, &search_catalog_state, buf_slice(&empty));
    buf_deinit(&empty);
}

static void count_change(struct call *call) {
    struct search_catalog *c = call->module;
    if (c->version == 0) choose_origin(call);
    c->version++;
    search_catalog_changed(c);
    key_changed_more(call, 1);
}

static void commit(struct call *call, const char *name) {
    count_change(call);
    journal_as(call, name);
}

/* --- indexes --- */

/* Only in new paths: release 0.3 has stored and journaled invalid ones. */
static bool check_patterns(const struct call *call, const struct search_schema *schema, struct buf *error) {
    if (!schema->on_json || is_lenient(call)) return true;
    const struct search_definition *old = find(call, 1);
    for (uint32_t i = old ? old->schema->field_count : 0; i < schema->field_count; i++)
        if (!json_path_check_patterns(schema->fields[i].path, error)) return false;
    return old || (json_path_check_patterns(schema->score_field, error) &&
                   json_path_check_patterns(schema->language_field, error) &&
                   json_path_check_patterns(schema->payload_field, error));
}

/* Takes the schema, or replies with the error if there is none. */
static void define(struct call *call, const struct search_schema *schema, struct buf *error,
                   const char *name) {
    if (schema == NULL || !check_patterns(call, schema, error)) {
        resp_error_slice(call->reply, buf_slice(error));
    } else if (require(call, has_rights(call, schema, schema->temporary_ms != 0), ERR_RIGHTS) &&
               has_room(call, 1, 0) && has_libraries(call, schema)) {
        struct search_definition *d =
            search_catalog_define(call->module, call->db->number, search_schema_retain(schema));
        if (schema->skips_initial_scan) search_index_skip_scan(d->index);
        if (!*d->catalog->loading) search_catalog_prepare(d);
        commit(call, name);
        resp_ok(call->reply);
    }
    search_schema_release(&schema);
    buf_deinit(error);
}

/* That includes the keys which SKIPINITIALSCAN leaves out: they too stay in memory once they are there. */
static bool is_covered(const void *search_schema, const struct entry *e) {
    const struct search_schema *schema = search_schema;
    return entry_type(e) == (schema->on_json ? VALUE_JSON : VALUE_HASH) &&
           search_schema_has_prefix_of(schema, entry_key(e));
}

bool search_creation_fits(const struct call *call) {
    if (!keyspace_has_cold_values(call->keyspace) || call->argc < 5 || call_is_copied(call)) return true;
    struct buf error = {0};
    const struct search_schema *schema = search_schema_parse(call->argv + 1, (size_t)call->argc - 1, &error);
    bool fits = schema == NULL || disk_index_fits(call->db, is_covered, schema);
    search_schema_release(&schema);
    buf_deinit(&error);
    return fits;
}

static void cmd_create(struct call *call) {
    const struct search_catalog *c = call->module;
    struct buf error = {0};
    if (call->argc < 5)
        call_error_arity(call);
    else if (find(call, 1))
        reply_nothing_to_do(call, "Index already exists");
    else if (require(call, c->count < INDEXES_MAX || call_is_copied(call),
                     "ERR a server has at most 10000 indexes") &&
             require(call, !call_decides_alone(call) || search_creation_fits(call), DISK_INDEX_ERROR))
        define(call, search_schema_parse(call->argv + 1, (size_t)call->argc - 1, &error), &error,
               "_FT._CREATEIFNX");
}

static void cmd_alter(struct call *call) {
    struct search_definition *d = open_index(call, 1, ERR_NO_INDEX);
    int at = 2 + slice_is(call->argv[2], "SKIPINITIALSCAN");
    if (d == NULL ||
        !require(call, at == 2 || is_lenient(call) || !d->schema->skips_initial_scan,
                 "ERR FT.ALTER would also index the keys that SKIPINITIALSCAN has left out. Omit the option "
                 "to allow that") ||
        !require(call, slice_is(call->argv[at], "SCHEMA"), "ALTER must be followed by SCHEMA") ||
        !require(call, slice_is(call->argv[at + 1], "ADD"), "Unknown action passed to ALTER SCHEMA") ||
        !require(call, at + 2 < call->argc, "No fields provided"))
        return;

    const struct slice *fields = call->argv + at + 2;
    size_t count = (size_t)(call->argc - at - 2);
    struct buf error = {0};
    if (is_lenient(call) &&
        search_schema_field(d->schema, fields[count > 2 && slice_is(fields[1], "AS") ? 2 : 0]))
        resp_ok(call->reply);
    else
        define(call, search_schema_restore(d->schema->stored, fields, count, &error), &error,
               "_FT._ALTERIFNX");
}

static bool deletes_by_default(const struct command_spec *spec) {
    return spec->id == CMD_FT_DROP || spec->id == CMD_FT__DROPIFX || spec->id == CMD__FT__DROPIFX ||
           spec->id == CMD__FT_PURGE;
}

static bool may_delete(const struct command_spec *spec) {
    return deletes_by_default(spec) || spec->id == CMD_FT_DROPINDEX || spec->id == CMD_FT__DROPINDEXIFX ||
           spec->id == CMD__FT__DROPINDEXIFX;
}

enum drop_mode { DROP_INVALID, DROP_KEEPS, DROP_DELETES };

static enum drop_mode drop_mode(const struct call *call, const struct search_definition *d) {
    bool deletes = deletes_by_default(call->spec);
    if (call->argc > 3) return DROP_INVALID;
    if (call->argc == 3 && call->argv[2].len) { /* redis-py sends an empty argument for "no option" */
        if (slice_is(call->argv[2], "_FORCEKEEPDOCS")) return DROP_KEEPS;
        if (!slice_is(call->argv[2], deletes ? "KEEPDOCS" : "DD")) return DROP_INVALID;
        return deletes ? DROP_KEEPS : DROP_DELETES;
    }
    return deletes || d->schema->temporary_ms ? DROP_DELETES : DROP_KEEPS;
}

static void cmd_drop(struct call *call) {
    struct search_definition *d = open_index(call, 1, "Unknown Index name");
    if (d == NULL) return;
    enum drop_mode mode = drop_mode(call, d);
    if (!require(call, mode != DROP_INVALID, "Unknown argument")) return;
    /* Other shards may take the removal of a TEMPORARY index for its expiry. */
    if (!require(call, has_rights(call, d->schema, mode == DROP_DELETES || d->schema->temporary_ms),
                 ERR_RIGHTS))
        return;
    if (mode == DROP_DELETES && !search_purge_all(d)) {
        const char *error = search_index_disk_error(d->index);
        resp_error(call->reply,
                   error ? error
                         : "TRYAGAIN Documents of the index are locked, or are moving to another shard");
        return;
    }

    unit_journal_none(call);
    if (call->spec->id != CMD__FT_PURGE) {
        search_journal_drop(d);
        search_catalog_drop(call->module, d, false);
        count_change(call);
    }
    resp_ok(call->reply);
}

struct search_definition *search_index_to_purge(const struct search_catalog *c, const struct call *call) {
    struct search_definition *d =
        may_delete(call->spec) ? search_catalog_find(c, call->db->number, call->argv[1]) : NULL;
    return d && drop_mode(call, d) == DROP_DELETES && has_rights(call, d->schema, true) ? d : NULL;
}

/* It is the last of the holds, so it deletes only when the command itself would be allowed to. */
static struct exec_verdict purge_ahead(void *catalog, struct call *call) {
    struct search_catalog *c = catalog;
    struct search_definition *d =
        call->flags & (CALL_PROBE | CALL_IN_EXEC) ? NULL : search_index_to_purge(c, call);
    if (d == NULL) return EXEC_PASS;
    struct budget budget = search_catalog_budget(c);
    enum search_purge_state state;
    do
        state = search_purge_step(d);
    while (state == SEARCH_PURGE_MORE && budget_allows(&budget));
    if (state == SEARCH_PURGE_READY) return EXEC_PASS;
    c->holds_purge = true;
    if (state == SEARCH_PURGE_BLOCKED) c->purge_blocked_ms = c->ks->now_ms;
    return EXEC_HOLD;
}

struct exec_hook search_purge_hook(struct search_catalog *catalog) {
    return (struct exec_hook){
        .rank = HOOK_SEARCH_PURGE, .owner = catalog, .admit = purge_ahead, .commands = may_delete};
}

/* --- aliases --- */

static void set_alias(struct call *call, bool replaces) {
    static const char no_index[] = "Unknown index name (or name is an alias itself)";
    struct search_catalog *c = call->module;
    const struct search_definition *old = find(call, 1), *d = open_index(call, 2, no_index);
    if (d == NULL || !require(call, slice_eq(d->schema->name, call->argv[2]), no_index)) return;
    if (old && slice_eq(old->schema->name, call->argv[1])) {
        reply_nothing_to_do(call, "Alias conflicts with an existing index name");
    } else if (old && !replaces) {
        reply_nothing_to_do(call, "Alias already exists");
    } else if (require(call, !old || has_rights(call, old->schema, false), ERR_RIGHTS) &&
               has_room(call, !old, 0)) {
        search_items_put(
            &c->items, (struct search_item){d->db, SEARCH_ITEM_ALIAS, call->argv[1], .value = call->argv[2]});
        commit(call, "_FT.ALIASUPDATE");
        resp_ok(call->reply);
    }
}

static void cmd_aliasadd(struct call *call) {
    set_alias(call, false);
}

static void cmd_aliasupdate(struct call *call) {
    set_alias(call, true);
}

static void cmd_aliasdel(struct call *call) {
    struct search_catalog *c = call->module;
    struct search_item alias = {call->db->number, SEARCH_ITEM_ALIAS, .name = call->argv[1]};
    if (!search_items_find(&c->items, alias)) {
        reply_nothing_to_do(call, "Alias does not exist");
    } else if (open_index(call, 1, ERR_NO_INDEX)) {
        search_items_remove(&c->items, alias, NULL, NULL);
        commit(call, "_FT._ALIASDELIFX");
        resp_ok(call->reply);
    }
}

/* --- synonyms and dictionaries --- */

static void cmd_synupdate(struct call *call) {
    struct search_catalog *c = call->module;
    struct search_definition *d = open_index(call, 1, ERR_NO_INDEX);
    bool skips = slice_is(call->argv[3], "SKIPINITIALSCAN");
    if (d == NULL || !has_room(call, (size_t)call->argc - 3, d->schema->name.len + call->argv[2].len)) return;

    struct search_items batch = {0};
    struct buf term = {0};
    for (int i = 3 + skips; i < call->argc; i++) {
        buf_clear(&term);
        unicode_append_lower(&term, call->argv[i]);
        search_items_append(&batch, (struct search_item){d->db, SEARCH_ITEM_SYNONYM, d->schema->name,
                                                         buf_slice(&term), .group = call->argv[2]});
    }
    buf_deinit(&term);
    search_catalog_fold_synonyms(c, &batch);
    if (search_items_merge(&c->items, &batch)) commit(call, "_FT.SYNUPDATE");
    resp_ok(call->reply);
}

static struct search_item word_at(const struct call *call, int arg) {
    return (struct search_item){0, SEARCH_ITEM_WORD, call->argv[1], .term = call->argv[arg]};
}

static void cmd_dictadd(struct call *call) {
    struct search_catalog *c = call->module;
    struct search_items batch = {0};
    if (!has_room(call, (size_t)call->argc - 2, call->argv[1].len)) return;
    for (int i = 2; i < call->argc; i++)
        if (call->argv[i].len) search_items_append(&batch, word_at(call, i));
    size_t added = search_items_merge(&c->items, &batch);
    if (added) commit(call, "_FT.DICTADD");
    resp_int(call->reply, (int64_t)added);
}

static bool is_listed(const void *words, const struct search_item *item) {
    return map_get(words, item->term) != NULL;
}

static void cmd_dictdel(struct call *call) {
    struct search_catalog *c = call->module;
    struct search_item pattern = word_at(call, 2);
    struct map words;
    map_init(&words, hash_slice(&c->ks->secret, pattern.name));
    for (int i = 2; i < call->argc; i++)
        map_put(&words, call->argv[i], call);
    if (words.count > 1) pattern.term.ptr = NULL; /* one pass over the dictionary */
    size_t removed = search_items_remove(&c->items, pattern, is_listed, &words);
    map_deinit(&words);
    if (removed) commit(call, "_FT.DICTDEL");
    resp_int(call->reply, (int64_t)removed);
}

/* --- the catalog of another shard --- */

static void journal_creation(void *ks, int db, const struct slice *argv, int argc) {
    unit_journal_before(ks, keyspace_database(ks, db), argv, argc);
}

/* For the index that a proxy is creating. One that arrives in another way skips nothing, since the keys may
 * be younger than it is. So replicas get this index as a command, and then the right version. */
static void skip_scan(struct search_catalog *c, struct slice name, uint64_t last_old_id) {
    bool has_any = false;
    for (size_t i = 0; i < c->count; i++) {
        const struct search_definition *d = c->definitions[i];
        if (d->id <= last_old_id || !d->schema->skips_initial_scan || !slice_eq(d->schema->name, name))
            continue;
        struct search_item *item =
            &(struct search_item){d->db, SEARCH_ITEM_INDEX, .value = d->schema->stored};
        search_index_skip_scan(d->index);
        search_journal_drop(d);
        search_items_rebuild(&(struct search_items){&item, .count = 1}, journal_creation, c->ks);
        has_any = true;
    }
    if (has_any) state_journal(c->ks, &search_catalog_state, search_catalog_dump(c));
}

static void cmd_sync(struct call *call) {
    struct search_catalog *c = call->module;
    struct search_items items = {0};
    struct buf error = {0};
    uint64_t version;
    struct query_rights rights = {call->session->user, RIGHTS_ALL_DATABASES, call->spec->id,
                                  .plain_command = CMD_DEL};
    if (!require(call, rights_query_prefix(&rights, SLICE(""), true), ERR_RIGHTS)) return;
    if (!require(call, call->argc <= 3, ERR_SYNTAX)) return;
    bool resets = slice_is(call->argv[1], "RESET");
    struct slice dump = resets ? SLICE("0") : call->argv[1];
    if (!search_items_load(&items, dump, &version, &error)) {
        resp_errorf(call->reply, "ERR %s", buf_cstr(&error));
        buf_deinit(&error);
        return;
    }

    if (resets || search_catalog_is_behind(c, dump)) {
        /* The version alone travels as a message, which replicas of any feature level accept. */
        if (search_items_equal(&items, &c->items)) {
            state_journal(c->ks, &search_catalog_state, dump);
        } else {
            journal_as(call, "_FT.SYNC");
            c->ks->wrote_beyond_redis = true;
            key_changed_more(call, 1);
        }
        uint64_t last_old_id = c->last_id;
        search_catalog_replace(c, &items, version, !*c->loading && !c->ks->follows);
        if (call->argc == 3 && !(call->flags & CALL_REPLAYED)) skip_scan(c, call->argv[2], last_old_id);
    }
    search_items_deinit(&items);
    resp_ok(call->reply);
}

const struct command_binding search_definition_bindings[] = {
    {CMD_FT_CREATE, cmd_create},
    {CMD_FT__CREATEIFNX, cmd_create},
    {CMD__FT__CREATEIFNX, cmd_create},
    {CMD_FT_ALTER, cmd_alter},
    {CMD_FT__ALTERIFNX, cmd_alter},
    {CMD__FT__ALTERIFNX, cmd_alter},
    {CMD_FT_DROP, cmd_drop},
    {CMD_FT__DROPIFX, cmd_drop},
    {CMD__FT__DROPIFX, cmd_drop},
    {CMD_FT_DROPINDEX, cmd_drop},
    {CMD_FT__DROPINDEXIFX, cmd_drop},
    {CMD__FT__DROPINDEXIFX, cmd_drop},
    {CMD__FT_PURGE, cmd_drop},
    {CMD_FT_ALIASADD, cmd_aliasadd},
    {CMD_FT__ALIASADDIFNX, cmd_aliasadd},
    {CMD__FT__ALIASADDIFNX, cmd_aliasadd},
    {CMD_FT_ALIASDEL, cmd_aliasdel},
    {CMD_FT__ALIASDELIFX, cmd_aliasdel},
    {CMD__FT__ALIASDELIFX, cmd_aliasdel},
    {CMD_FT_ALIASUPDATE, cmd_aliasupdate},
    {CMD__FT_ALIASUPDATE, cmd_aliasupdate},
    {CMD_FT_SYNUPDATE, cmd_synupdate},
    {CMD__FT_SYNUPDATE, cmd_synupdate},
    {CMD_FT_DICTADD, cmd_dictadd},
    {CMD__FT_DICTADD, cmd_dictadd},
    {CMD_FT_DICTDEL, cmd_dictdel},
    {CMD__FT_DICTDEL, cmd_dictdel},
    {CMD__FT_SYNC, cmd_sync},
    COMMAND_BINDINGS_END,
};
