/* See linked_keys.h. */
#include "server/exec/linked_keys.h"
#include "commands/command_ids.h"
#include "server/exec/connection_halt.h"
#include "server/exec/exec_int.h"
#include "server/exec/trials.h"
#include "server/keyspace/database.h"
#include "server/keyspace/databases.h"
#include "server/keyspace/request/borrowed.h"
#include "server/value/type.h"

#define SHOWN_MAX 128 /* bytes of a key in an error */

/* --- looking ahead --- */

static bool new_keys_get_links(const struct keyspace *ks) {
    for (unsigned type = 0; type < VALUE_TYPES; type++) {
        const struct type_table *t = type_tables[type];
        if (t && t->links.are_default && t->links.are_default(ks->conf.type_options[type])) return true;
    }
    return false;
}

enum link_span linked_keys_span(struct keyspace *ks, int db_number, struct slice name) {
    const struct database *db = keyspace_database(ks, db_number);
    const struct entry *e = database_find(db, name, hash_slice(&ks->secret, name)).entry;
    if (new_keys_get_links(ks)) return LINKS_ANYWHERE;
    if (e == NULL || !value_has_links(e)) return LINKS_NONE;
    const struct link_ops *links = &type_of(e)->links;
    unsigned slot = database_slot(db, name);
    struct slice other = links->source(e);
    bool leaves = ks->pins_changing || (other.ptr && database_slot(db, other) != slot);
    for (size_t i = 0; !leaves && links->destination(e, i, &other); i++)
        leaves = database_slot(db, other) != slot;
    return leaves ? LINKS_ANYWHERE : LINKS_IN_SLOT;
}

/* RENAME takes links to another slot, and a command with two key lines makes a link. */
bool linked_keys_may_leave_slot(const struct command_spec *spec, enum link_span span) {
    if (spec->across->unnamed == UNNAMED_BACKLINKS) return span != LINKS_NONE;
    return spec->across->unnamed == UNNAMED_LINKED && (span == LINKS_ANYWHERE || spec->key_spec_count > 1);
}

struct survey {
    struct keyspace *keyspace;
    struct command_words words;
    bool has_restored; /* an earlier command may have brought any links */
    bool leaves;
};

static void survey_key(void *survey, const struct key_use *use) {
    struct survey *s = survey;
    s->leaves = s->leaves || s->has_restored ||
                linked_keys_may_leave_slot(s->words.spec,
                                           linked_keys_span(s->keyspace, use->db, s->words.argv[use->arg]));
}

static void survey_command(struct survey *s) {
    s->has_restored |= s->words.spec->id == CMD_RESTORE;
    if (command_follows_links(s->words.spec))
        command_each_key(&s->words, s->keyspace->conf.databases, survey_key, s);
}

bool linked_keys_request_may_leave_slot(const struct call *call) {
    struct survey s = {call->keyspace, .words = {call->spec, call->argv, call->argc, call->db->number}};
    survey_command(&s);
    for (size_t i = 0; call->spec->id == CMD_EXEC && i < session_multi_count(call->session); i++) {
        s.words.spec = session_multi_at(call->session, i, &s.words.argv, &s.words.argc);
        survey_command(&s);
    }
    return s.leaves;
}

/* --- reaching --- */

void exec_set_coordinator(struct exec *x, bool (*coordinate)(void *owner, struct call *call), void *owner) {
    x->trials.coordinate = coordinate;
    x->trials.coordinator = owner;
}

static void put_keys(struct buf *text, const struct key_link *link) {
    buf_append_quoted(text, link->from.ptr, link->from.len < SHOWN_MAX ? link->from.len : SHOWN_MAX);
    buf_append_str(text, " and ");
    buf_append_quoted(text, link->to.ptr, link->to.len < SHOWN_MAX ? link->to.len : SHOWN_MAX);
}

/* Servers without cluster mode have no transactions between them. If the command names both keys, the
 * proxy has found both here, which is enough unless a pool copies them. Other links must hold under every
 * map.
 */
static bool may_link_without_cluster(const struct exec *x, struct call *call, const struct key_link *link) {
    const struct session *client = x->running ? x->running : call->session;
    if (call->spec->key_spec_count > 1 && !exec_proxy_has_copies(x, client)) return true;
    if (exec_proxy_keeps_together(x, client, call->db->number, link->from, link->to)) return true;
    struct buf text = {0};
    buf_append_str(&text, "ERR TSDB: without cluster mode, a compaction rule needs ");
    put_keys(&text, link);
    buf_append_str(&text, " to stay on one server. Give both the same hash tag");
    resp_error_slice(call->reply, buf_slice(&text));
    buf_deinit(&text);
    return false;
}

/* The request has waited for the locks and moves of its own slot. */
static bool is_within_reach(const struct database *db, const struct key_link *link) {
    const struct keyspace *ks = db->keyspace;
    unsigned slot = database_slot(db, link->to);
    if (keyspace_key_awaits_pin(ks, db->number, link->to)) return false;
    return slot == database_slot(db, link->from) ||
           (keyspace_serves_slot(ks, slot) && !keyspace_key_is_locked(ks, db->number, link->to));
}

static void refuse(struct exec *x, struct call *call, const struct key_link *link) {
    const struct keyspace *ks = call->keyspace;
    bool is_on_trial = ks->trial && !ks->trial->is_optional && ks->borrowed == NULL;
    struct buf text = {0};
    /* A script could return the error as its own, and would then run twice. */
    buf_append_str(&text, is_on_trial || !(call->flags & CALL_IN_EXEC) ? TRIAL_NOT_LOCAL : "ERR ");
    buf_append_str(&text, "A compaction rule links ");
    put_keys(&text, link);
    buf_append_str(&text, ", which is on another shard or locked. Send the command by itself to the primary, "
                          "or run: torc-ctl pin ");
    pin_print_for_both(call->db->number, link->from, link->to, &text);
    if (is_on_trial) exec_trial_stop(x, buf_cstr(&text));
    resp_error_slice(call->reply, buf_slice(&text));
    buf_deinit(&text);
}

/* A named request has its receipt already, so the proxy must send it again. */
static bool hand_on(struct exec *x, struct call *call) {
    if (exec_halt(call)) return true;
    if ((call->flags & CALL_IN_EXEC) || (call->session->flags & SESSION_NAMED)) return false;
    return x->trials.coordinate && x->trials.coordinate(x->trials.coordinator, call);
}

bool linked_keys_reach(void *exec, struct call *call, const struct key_link *link) {
    const struct borrowed_keys *borrowed = call->keyspace->borrowed;
    if (call->flags & CALL_REPLAYED) return true;
    if (!call->keyspace->conf.slotted)
        return link->need != LINK_NEW || may_link_without_cluster(exec, call, link);
    if (borrowed ? borrowed->reach(borrowed->owner, call->db->number, link) : is_within_reach(call->db, link))
        return true;
    if (!hand_on(exec, call)) refuse(exec, call, link);
    return false;
}
