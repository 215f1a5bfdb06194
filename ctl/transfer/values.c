/* A small value is one RESTORE. A large one is built by many short commands (server/value/value_commands.h),
 * so that no server stalls, and gets its TTL last. */
#include "ctl/transfer/values.h"
#include "common/base/panic.h"
#include "common/base/printable.h"
#include "ctl/transfer/name_savings.h"
#include "server/search/schema/items.h"
#include "server/value/rdb_dump.h"
#include "server/value/value_commands.h"
#include "server/value/value_digest.h"

#define SMALL_BYTES_MAX ((size_t)128 << 10) /* of a value in memory */

bool values_is_small(const struct entry *e) {
    return value_memory(e, 0) <= SMALL_BYTES_MAX;
}

static void ignore_element(void *owner, struct slice element) {}

struct entry *values_copy_without_due(const struct entry *e, struct slice name, int64_t now_ms) {
    struct expiry_step step = {.now_ms = now_ms, .exact = true, .effort = SIZE_MAX, .gone = ignore_element};
    if (value_has_expired(e, now_ms)) return NULL;
    struct entry *copy = value_copy(e, name, ENTRY_NO_DEADLINE);
    return value_may_be_due(copy, now_ms) ? type_of(copy)->expiry.expire(copy, &step) : copy;
}

uint64_t values_digest(const struct entry *e) {
    struct value_digest digest = {.across_products = true};
    value_digest_add(&digest, e);
    return value_digest_end(&digest, 0, SLICE(""), entry_type(e), ENTRY_NO_DEADLINE);
}

/* Without cluster mode, it refuses to part a key from one that it writes to, and names the pin that helps. */
static bool check_links(const struct shards *to, const struct rdb_key *key) {
    const struct link_ops *links = &type_of(key->entry)->links;
    struct slice name = entry_key(key->entry), other;
    for (size_t i = 0; links->destination && links->destination(key->entry, i, &other); i++) {
        unsigned slot = pins_slot(&to->pins, key->db_index, name),
                 its = pins_slot(&to->pins, key->db_index, other);
        if (to->all->cluster_mode || to->owner[slot] == to->owner[its]) continue;
        struct buf pin = {0};
        pin_print_for_both(key->db_index, name, other, &pin);
        ctl_error(to->ctl,
                  "the key '%s' has a rule that writes to '%s', so both need one slot. First run: "
                  "torc-ctl pin %s",
                  PRINTABLE(name), PRINTABLE(other), buf_cstr(&pin));
        buf_deinit(&pin);
        return false;
    }
    return true;
}

/* 0 would mean no deadline to RESTORE. */
static int64_t deadline_of(const struct entry *e) {
    return !entry_expires(e) ? 0 : entry_deadline(e) > 0 ? entry_deadline(e) : 1;
}

bool values_send_small(struct writer *w, const struct rdb_key *key, bool replaces,
                       const struct writer_listener *listener) {
    struct buf payload = {0};
    struct slice name = entry_key(key->entry);
    char deadline[NUM_INT64_CHARS_MAX], use[NUM_INT64_CHARS_MAX];
    dump_write(key->entry, w->payload_version, false, &payload);
    struct slice argv[8] = {SLICE("RESTORE"), name, command_number(deadline, deadline_of(key->entry)),
                            buf_slice(&payload), SLICE("ABSTTL")};
    unsigned argc = 5;
    if (replaces) argv[argc++] = SLICE("REPLACE");
    if (key->idle_s >= 0 || key->frequency >= 0) {
        argv[argc++] = slice_of(key->idle_s >= 0 ? "IDLETIME" : "FREQ");
        argv[argc++] = command_number(use, key->idle_s >= 0 ? key->idle_s : key->frequency);
    }
    bool ok = writer_ask(w, key->db_index, name, listener, argv, argc);
    buf_deinit(&payload);
    return ok;
}

struct large_key {
    struct writer *writer;
    int db;
    struct slice name;
    bool ok;
};

static void send_command(void *owner, const struct slice *argv, int argc) {
    struct large_key *k = owner;
    must(argc > 1 && slice_eq(argv[1], k->name)); /* a piece changes no other key */
    k->ok = k->ok && writer_send(k->writer, k->db, argv[1], argv, (unsigned)argc);
}

static bool send_value(void *owner, const struct rdb_key *key) {
    struct entry *e = key->entry;
    const struct writer *w = owner;
    if (!check_links(w->to, key)) return false;
    if (values_is_small(e)) return values_send_small(owner, key, true, NULL);
    struct large_key large = {owner, key->db_index, entry_key(e), true};
    struct command_writer commands = {.emit = send_command, .owner = &large};
    COMMAND_PUT(&commands, SLICE("UNLINK"), entry_key(e));
    value_take_apart(&commands, e);
    if (entry_expires(e)) command_put_deadline(&commands, deadline_of(e));
    command_writer_deinit(&commands);
    return large.ok;
}

static bool accept_missing_key(void *owner, unsigned shard, uint64_t note, struct slice reply) {
    return reply.ptr[0] != '-' || resp_is_error(reply, ERROR_NO_KEY);
}

bool values_bless(struct writer *w, int db, struct slice name) {
    return writer_ask(w, db, name, &(struct writer_listener){w, accept_missing_key, 0},
                      BLESS_COMMAND("SET", name));
}

static bool send_key(void *writer, const struct rdb_key *key) {
    return send_value(writer, key) &&
           (!entry_is_blessed(key->entry) || values_bless(writer, key->db_index, entry_key(key->entry)));
}

static bool send_function(void *owner, struct slice library) {
    return writer_send_to_all(owner, WRITER_ANY_DB,
                              WORDS(SLICE("FUNCTION"), SLICE("LOAD"), SLICE("REPLACE"), library));
}

static bool note_refused_script(void *ctl, unsigned shard, uint64_t note, struct slice reply) {
    if (!resp_is_error(reply, ERROR_ERR) && !resp_is_error(reply, ERROR_NOPERM)) return false;
    if (shard == 0)
        ctl_say(ctl, "Note: a cached script is left out: %.*s\n", slice_shown(reply) - 3, reply.ptr + 1);
    return true;
}

/* Clients load a script again when it is missing, so one that the target refuses stops nothing. */
static bool send_script(void *owner, struct slice text) {
    struct writer *w = owner;
    const struct slice argv[] = {SLICE("SCRIPT"), SLICE("LOAD"), text};
    return writer_ask_all(w, WRITER_ANY_DB, &(struct writer_listener){w->to->ctl, note_refused_script, 0},
                          argv, 3);
}

static void send_definition(void *writer, int db, const struct slice *argv, int argc) {
    (void)writer_send_to_all(writer, db, argv, (unsigned)argc); /* the writer keeps the error */
}

static bool send_search(void *writer, struct slice dump) {
    struct search_items items = {0};
    search_items_load(&items, dump, NULL, NULL);
    search_items_rebuild(&items, send_definition, writer);
    search_items_deinit(&items);
    return writer_drain(writer);
}

static bool send_template(void *owner, struct slice text) {
    struct writer *w = owner;
    return !name_savings_apply(w->to) ||
           writer_send_to_all(w, WRITER_ANY_DB,
                              WORDS(SLICE("TRANSFER"), SLICE("IMPORT"), SLICE("TEMPLATE"), text));
}

struct key_sink values_sink(struct writer *w) {
    return (struct key_sink){.owner = w,
                             .key = send_key,
                             .function = send_function,
                             .script = send_script,
                             .search = send_search,
                             .template = send_template};
}
