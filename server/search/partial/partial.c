/* See partial.h. A shard keeps nothing between two of these commands, except for cursors and their listings.
 */
#include "server/search/partial/partial.h"
#include "commands/command_ids.h"
#include "common/search/merge.h"
#include "common/search/shard_state.h"
#include "server/cluster/cluster.h"
#include "server/cluster/homes.h"
#include "server/keyspace/database.h"
#include "server/keyspace/disk/room.h"
#include "server/keyspace/request/working.h"
#include "server/search/catalog/catalog.h"
#include "server/search/commands/commands.h"
#include "server/search/partial/handover.h"
#include "server/search/partial/listing_transfer.h"
#include "server/search/run/cursor_client.h"
#include "server/search/run/runner.h"
#include "server/search/schema/levels.h"

/* --- the gate --- */

static bool concerns_all_shards(const struct command_spec *spec) {
    return spec->route == ROUTE_ALL_SHARDS && spec->acl & ACL_SEARCH;
}

static bool is_gated(const struct command_spec *spec) {
    unsigned id = spec->id;
    return (concerns_all_shards(spec) && spec->flags & COMMAND_WRITE) || search_is_query(spec) ||
           id == CMD_FT_TAGVALS || id == CMD_FT_SPELLCHECK || id == CMD_FT_INFO;
}

/* The proxy merges the replies to its plain commands, and operators read FT.INFO of single shards. Without
 * cluster mode only the proxy knows of other shards, and server/script/run/shard_rules.c judges scripts. */
static struct exec_verdict admit(void *owner, struct call *call) {
    const struct session *s = call->session;
    bool is_plain = !(call->flags & (CALL_IN_EXEC | CALL_IN_SCRIPT)) && !(s->flags & SESSION_MULTI);
    if (is_plain && (s->key_share != KEY_SHARE_UNKNOWN || call->spec->id == CMD_FT_INFO)) return EXEC_PASS;
    bool reaches_coordinator = call->flags & CALL_IN_SCRIPT ? s->key_share != KEY_SHARE_UNKNOWN
                                                            : (s->flags & SESSION_COORDINATES) != 0;
    if (reaches_coordinator && !(call->spec->flags & COMMAND_WRITE)) return EXEC_PASS;
    if (keyspace_serves_all_slots(call->keyspace)) return EXEC_PASS;
    if (!is_plain)
        return exec_refusal("ERR this search command would cover only one of several shards. Send it outside "
                            "of scripts and MULTI");
    return exec_refusal(
        "ERR this search command would cover only one of several shards. Send it through torc-proxy");
}

/* --- carried commands --- */

static bool is_allowed(struct search_partial *p, struct call *call) {
    const char *error = exec_refused_right(p->exec, call);
    if (error) resp_error(call->reply, error);
    return error == NULL;
}

/* Makes a call of the words from argv[first] on. False: an error was replied. */
static bool unwrap(const struct call *call, int first, struct call *carried) {
    struct search_partial *p = call->module;
    const struct command_spec *spec =
        first < call->argc ? exec_find_command(p->exec, call->argv[first]) : NULL;
    bool fits =
        spec && concerns_all_shards(spec) && command_arity_ok(spec, call->argc - first) &&
        (call->spec->id == CMD__FT_CHANGE ? (spec->flags & COMMAND_WRITE) != 0 : search_is_query(spec));
    if (!fits) return call_fail(call, ERR_SYNTAX);
    *carried = *call;
    carried->spec = spec;
    carried->command_flags = spec->flags;
    carried->argv += first;
    carried->argc -= first;
    return is_allowed(p, carried);
}

/* --- _FT.CHANGE --- */

/* Unlike the catalog's digest, which release 0.3 shares, this needs no dump. */
static uint64_t brief_digest(const struct search_catalog *catalog) {
    return catalog->items.sum + catalog->version;
}

static void cmd_change(struct call *call) {
    struct search_partial *p = call->module;
    bool follows = slice_is(call->argv[1], "follow"), by_digest = follows || slice_is(call->argv[1], "lead");
    bool runs = by_digest || slice_is(call->argv[1], "run");
    struct call carried;
    int64_t expected = 0;
    if (!runs && !slice_is(call->argv[1], "check")) {
        resp_error(call->reply, ERR_SYNTAX);
        return;
    }
    if (!unwrap(call, runs ? 3 : 2, &carried) || (runs && !call_int64(call, 2, &expected))) return;

    const char *error = exec_ask_hook(p->exec, &carried, HOOK_MAXMEMORY);
    if (error == NULL && !runs && carried.spec->id == CMD_FT_CREATE && !search_creation_fits(&carried))
        error = DISK_INDEX_ERROR;
    bool leads = !cluster_enabled(p->cluster) || keyspace_serves_slot(call->keyspace, 0);
    if (error) {
        resp_error(call->reply, error);
    } else if (!runs) { /* a server that lacks the level says OK, by which the proxy knows it */
        unsigned level = search_command_level(carried.spec, carried.argv, carried.argc);
        if (level > FEATURE_LEVEL_MODULES)
            resp_int(call->reply, level);
        else
            resp_ok(call->reply);
    } else if (by_digest && (!(leads || follows) || brief_digest(p->catalog) != (uint64_t)expected)) {
        resp_null(call->reply);
    } else if (!by_digest && (!leads || p->catalog->version < (uint64_t)expected)) {
        resp_error(call->reply, "TRYAGAIN another server orders the changes of search definitions now");
    } else {
        *call = carried; /* so the journal and the logs get the client's command */
        exec_run_handler(p->exec, call);
    }
}

/* --- _FT.PARTIAL --- */

static bool shows_frozen_slots(const struct keyspace *ks) {
    if (ks->slots_moving == NULL) return false;
    unsigned first = slot_set_next(&ks->slots_leaving, 0);
    return first < SLOTS_COUNT && !slot_is_hidden(ks->slots_hidden, first);
}

static bool may_cover(const struct search_schema *schema, int db, const struct pins *pins,
                      const struct pin *pin) {
    if (pin->db != PIN_NO_DB || pins_has_database(pins, db)) return pin->db == db;
    for (const struct slice *prefix = schema->prefixes; prefix < schema->prefixes + schema->prefix_count;
         prefix++) {
        size_t len = prefix->len < pin->prefix_len ? prefix->len : pin->prefix_len;
        if (len == 0 || memcmp(prefix->ptr, pin->name, len) == 0) return true;
    }
    return false;
}

enum index_home { INDEX_ANYWHERE, INDEX_AT_HOME, INDEX_ABROAD };

/* Whether the index may cover confined keys, and if so, whether any of them belong to this server's site. */
static enum index_home home_of(struct search_partial *p, int db, struct slice index) {
    const struct cluster_homes *homes = cluster_homes(p->cluster);
    const struct pins *pins = &homes->confinement.pins;
    const struct search_definition *definition =
        pins->count ? search_catalog_find(p->catalog, db, index) : NULL;
    enum index_home home = INDEX_ANYWHERE;
    for (const struct pin *pin = pins->all; definition && pin < pins->all + pins->count; pin++) {
        const char *site = confinement_site(&homes->confinement, pin);
        if (site[0] == '\0' || !may_cover(definition->schema, db, pins, pin)) continue;
        if (strcmp(site, homes->site) == 0) return INDEX_AT_HOME;
        home = INDEX_ABROAD;
    }
    return home;
}

static void reply_state(struct search_partial *p, struct call *call, bool is_brief) {
    const struct keyspace *ks = call->keyspace;
    struct search_shard_state state = {.flags = ks->follows ? SEARCH_SHARD_REPLICA : 0,
                                       .version = p->catalog->version,
                                       .digest = brief_digest(p->catalog)};
    state.flags |= SEARCH_SHARD_STREAMS;
    if (!is_brief) {
        state.bytes = search_catalog_dump(p->catalog).len;
        state.digest = search_catalog_digest(p->catalog);
        state.items = p->catalog->items_digest;
    }
    if (cluster_enabled(p->cluster)) {
        state.slots = cluster_shown_digest(p->cluster);
        state.flags |= SEARCH_SHARD_IN_CLUSTER;
        if (!slot_is_hidden(ks->slots_hidden, 0)) state.flags |= SEARCH_SHARD_HAS_SLOT_0;
        if (shows_frozen_slots(ks)) state.flags |= SEARCH_SHARD_FROZEN;
    }
    if (call->argc == 2) {
        state.subject = state.digest;
    } else {
        struct search_definition *definition =
            search_catalog_find(p->catalog, call->db->number, call->argv[2]);
        if (definition) state.subject = search_catalog_index_digest(p->catalog, definition);
        if (definition && definition->schema->temporary_ms) state.flags |= SEARCH_SHARD_TEMPORARY;
        if (home_of(p, call->db->number, call->argv[2]) == INDEX_AT_HOME)
            state.flags |= SEARCH_SHARD_CONFINES;
    }
    search_shard_state_write(&state, call->reply);
}

static void reply_catalog(struct search_partial *p, struct call *call) {
    struct call sync = *call;
    sync.spec = command_by_id(CMD__FT_SYNC);
    if (is_allowed(p, &sync)) resp_bulk_slice(call->reply, search_catalog_dump(p->catalog));
}

static void run_query(struct search_partial *p, struct call *call, bool is_legacy) {
    struct call carried;
    int first = is_legacy ? 3 : 5;
    if (!unwrap(call, first, &carried)) return;
    struct search_part part = {carried.spec->id, first, call->argv[first - 1],
                               slice_is(call->argv[first - 2], "long"), .is_legacy = is_legacy};
    if (!is_legacy && call->argv[2].len && !search_batch_request_read(&part.batch, call->argv[2]))
        resp_error(call->reply, ERR_SYNTAX);
    else
        search_runner_reply_part(p->runner, call, &part);
}

static void open_cursor(struct search_partial *p, struct call *call) {
    struct call carried;
    struct buf error = {0};
    if (!unwrap(call, 3, &carried)) return;
    if (home_of(p, call->db->number, carried.argv[1]) == INDEX_ABROAD) {
        /* With this code, the proxy chooses a shard anew. */
        resp_error(call->reply, "TRYAGAIN this shard cannot hold the cursor, because keys of the index must "
                                "stay in another site");
        return;
    }
    enum search_command command =
        carried.spec->id == CMD_FT_HYBRID ? SEARCH_COMMAND_HYBRID : SEARCH_COMMAND_AGGREGATE;
    struct search_request *request =
        search_request_parse(command, carried.argv + 1, (size_t)carried.argc - 1, &error);
    struct search_cursor_client client = search_cursor_client_of(p->catalog, call);
    bool was_wide = search_cursor_narrow_room(call);
    if (!request)
        resp_error_slice(call->reply, buf_slice(&error));
    else if (slice_is(call->argv[1], "cursor"))
        search_cursors_import(&client, request, call->argv[2], call->reply);
    else if (search_cursors_put(&client, request, call->argv[2], call->reply))
        resp_ok(call->reply);
    keyspace_widen_room(call->keyspace, was_wide);
    search_request_destroy(&request);
    buf_deinit(&error);
}

static void take_cursor(struct search_partial *p, struct call *call) {
    struct search_cursor_client client = search_cursor_client_of(p->catalog, call);
    struct slice words[] = {SLICE("FT.CURSOR"), SLICE("READ"), call->argv[3], call->argv[2]};
    struct call read = *call;
    struct buf parcel = {0};
    int64_t id;
    read.spec = command_by_id(CMD_FT_CURSOR_READ);
    read.argv = words;
    if (!is_allowed(p, &read) || !call_int64(call, 2, &id) ||
        !search_cursors_take(&client, id, &parcel, call->reply))
        return;
    if (home_of(p, client.db, call->argv[3]) == INDEX_ANYWHERE)
        resp_bulk_slice(call->reply, buf_slice(&parcel));
    else
        resp_error(call->reply, SEARCH_STREAM_CONFINED);
    buf_deinit(&parcel);
}

/* Only another server may act for other users, so this needs a right that every masteruser has. */
static bool may_hand_over(struct search_partial *p, const struct call *call) {
    struct call sync = *call;
    sync.spec = command_by_id(CMD_PSYNC);
    return is_allowed(p, &sync);
}

static void adopt_listing(struct search_partial *p, struct call *call) {
    if (!may_hand_over(p, call)) return;
    if (search_listing_receive(p->runner, p->cluster, call->argv[2], slice_is(call->argv[3], "last")))
        resp_ok(call->reply);
    else
        resp_error(call->reply, "ERR this server cannot use the listing");
}

static void adopt_cursor(struct search_partial *p, struct call *call) {
    struct search_cursor_client client = search_cursor_client_of(p->catalog, call);
    struct search_request request = {.index = call->argv[5]};
    client.sends_more = slice_is(call->argv[3], "more");
    client.user = call->argv[4];
    if (may_hand_over(p, call) && call_int64(call, 6, &request.cursor.idle_ms) &&
        search_cursors_put(&client, &request, call->argv[2], call->reply))
        resp_ok(call->reply);
}

static void forget_listing(struct search_partial *p, struct call *call) {
    int64_t id;
    if (!call_int64(call, 2, &id)) return;
    search_listings_forget(&p->runner->listings,
                           search_listing_name(search_cursor_client_of(p->catalog, call).user, id));
    resp_ok(call->reply);
}

/* SWAPDB itself reports wrong numbers. */
static void check_swap(struct search_partial *p, struct call *call) {
    struct call swap = *call;
    int64_t first, second;
    swap.spec = command_by_id(CMD_SWAPDB);
    swap.argv++;
    swap.argc--;
    if (!is_allowed(p, &swap) || !call_int64(call, 2, &first) || !call_int64(call, 3, &second)) return;
    struct database *a = keyspace_database(call->keyspace, first),
                    *b = keyspace_database(call->keyspace, second);
    if (cluster_is_moving(p->cluster) || call->keyspace->pins_changing)
        resp_error(call->reply, "TRYAGAIN Keys are moving between shards. Nothing was swapped");
    else if (a && b && !disk_swap_fits(a, b))
        resp_error(call->reply, DISK_INDEX_ERROR);
    else
        resp_ok(call->reply);
}

static void cmd_partial(struct call *call) {
    struct search_partial *p = call->module;
    struct slice word = call->argv[1];
    if (slice_is(word, "state") && call->argc <= 3)
        reply_state(p, call, false);
    else if (slice_is(word, "brief") && call->argc == 2)
        reply_state(p, call, true);
    else if (slice_is(word, "query"))
        run_query(p, call, false);
    else if (slice_is(word, "short") || slice_is(word, "long"))
        run_query(p, call, true);
    else if (slice_is(word, "cursor") || slice_is(word, "put"))
        open_cursor(p, call);
    else if (slice_is(word, "take") && call->argc == 4)
        take_cursor(p, call);
    else if (slice_is(word, "adopt") && call->argc == 7)
        adopt_cursor(p, call);
    else if (slice_is(word, "listing") && call->argc == 4)
        adopt_listing(p, call);
    else if (slice_is(word, "leaving") && call->argc == 2)
        resp_int(call->reply, search_handover_is_running(p->handover));
    else if (slice_is(word, "forget") && call->argc == 3)
        forget_listing(p, call);
    else if (slice_is(word, "catalog") && call->argc == 2)
        reply_catalog(p, call);
    else if (slice_is(word, "swapdb") && call->argc == 4)
        check_swap(p, call);
    else
        resp_error(call->reply, ERR_SYNTAX);
}

static void bind_commands(void *self, struct exec *exec) {
    static const struct command_binding bindings[] = {
        {CMD__FT_PARTIAL, cmd_partial}, {CMD__FT_CHANGE, cmd_change}, COMMAND_BINDINGS_END};
    struct search_partial *p = self;
    exec_bind(exec, bindings, p);
    if (cluster_enabled(p->cluster))
        exec_add_hook(exec, &(struct exec_hook){HOOK_SEARCH_SHARD, p, .admit = admit, .commands = is_gated});
}

const struct module search_partial_module = {.bind = bind_commands};
