/* Requests that wait until something below them has room again, while all others go on: a snapshot whose
 * buffers are full holds the writes that would put more into them, a journal that is behind its disk all of
 * them.
 *
 *      dispatch ─► passes all other checks ─► a key is held? ─► SESSION_PAUSED, the request stays undone
 *      no longer active ─► sessions resume in the order in which they were held, and are parsed again
 *
 * Asked by key, and of writes alone: reads are held only where nobody may be told anything (server/guard),
 * and in slots that are changing their owner (`holds_command`). A transaction is held as a whole, before its
 * EXEC. What waited for a key is not held when it is served: its owner has no bytes of it any more to parse
 * again. Under `holds_command` it stays blocked instead.
 */
#include "common/commands/keys.h"
#include "server/exec/exec_int.h"
#include "server/keyspace/request/waiting.h"
#include "server/keyspace/request/watch.h"

#define KEPT (SESSION_REPLICA | SESSION_PRIMARY)

void exec_add_hold(struct exec *x, struct exec_hold *hold) {
    list_init(&hold->sessions);
    hold->next = x->holds;
    x->holds = hold;
    /* Its owner may still be setting up, so nothing is asked yet: everything counts as active meanwhile. */
    x->holding = x->gates_closed = true;
    x->active_gates = (1u << x->gate_count) - 1;
}

bool hold_active(const struct exec *x) {
    for (const struct exec_hold *hold = x->holds; hold; hold = hold->next)
        if (hold->active(hold->owner)) return true;
    return false;
}

static bool holds_keys(const struct exec_hold *hold, const struct database *db,
                       const struct command_spec *spec, const struct slice *argv, int argc) {
    struct key_refs keys;
    bool held = false;
    key_refs_init(&keys);
    if (command_keys(spec, argv, argc, &keys) == KEYS_OK)
        for (int i = 0; i < keys.count && !held; i++)
            held = hold->holds(hold->owner, db, argv[keys.refs[i].pos]);
    key_refs_deinit(&keys);
    return held;
}

static bool holds_call(const struct exec_hold *hold, const struct call *call) {
    const struct session *s = call->session;
    if (call->spec->id != CMD_EXEC) return holds_keys(hold, call->db, call->spec, call->argv, call->argc);
    for (size_t i = 0; i < session_multi_count(s); i++) {
        const struct slice *argv;
        int argc;
        const struct command_spec *spec = session_multi_at(s, i, &argv, &argc);
        if ((spec->flags & COMMAND_WRITE) && holds_keys(hold, call->db, spec, argv, argc)) return true;
    }
    return false;
}

struct watch_check {
    const struct exec_hold *hold;
    struct keyspace *keyspace;
};

static bool holds_watched_key(const void *owner, int db_index, struct slice name) {
    const struct watch_check *check = owner;
    return check->hold->holds_command(check->hold->owner, keyspace_database(check->keyspace, db_index),
                                      command_by_id(CMD_WATCH), (struct slice[]){SLICE("WATCH"), name}, 2);
}

/* EXEC also depends on its watched keys, which their next owner may have changed already. */
static bool holds_commands_of(const struct exec_hold *hold, const struct call *call) {
    const struct session *s = call->session;
    if (call->spec->id != CMD_EXEC)
        return hold->holds_command(hold->owner, call->db, call->spec, call->argv, call->argc);
    for (size_t i = 0; i < session_multi_count(s); i++) {
        const struct slice *argv;
        int argc;
        const struct command_spec *spec = session_multi_at(s, i, &argv, &argc);
        if (hold->holds_command(hold->owner, call->db, spec, argv, argc)) return true;
    }
    return !(s->flags & SESSION_DIRTY_CAS) &&
           watch_any(s, holds_watched_key, &(struct watch_check){hold, call->keyspace});
}

static bool applies(const struct exec_hold *hold, const struct call *call) {
    if (hold->holds_call) return hold->holds_call(hold->owner, call);
    if (hold->holds_command) return holds_commands_of(hold, call);
    if (!call_touches_data(call)) return false;
    return hold->holds == NULL || ((call->command_flags & COMMAND_WRITE) && holds_call(hold, call));
}

struct exec_hold *hold_of(const struct exec *x, const struct call *call) {
    if (call->session->flags & KEPT) return NULL;
    if (call->flags & (CALL_IN_EXEC | CALL_REPLAYED | CALL_AGAIN)) return NULL;
    for (struct exec_hold *hold = x->holds; hold; hold = hold->next)
        if (hold->active(hold->owner) && applies(hold, call)) return hold;
    return NULL;
}

bool hold_skips_blocked(struct exec *x, const struct call *call) {
    for (struct exec_hold *hold = x->holds; hold; hold = hold->next)
        if ((hold->holds_command || hold->holds_call) && hold->active(hold->owner) && applies(hold, call))
            return hold->skipped_blocked = true;
    return false;
}

bool exec_holds_all(const struct exec *x) {
    for (const struct exec_hold *hold = x->holds; hold; hold = hold->next)
        if (!hold->holds && !hold->holds_command && !hold->holds_call && hold->active(hold->owner))
            return true;
    return false;
}

static bool holds_write(const struct exec_hold *hold, const struct database *db, struct slice key) {
    if (hold->holds_command == NULL) return hold->holds == NULL || hold->holds(hold->owner, db, key);
    return hold->holds_command(hold->owner, db, command_by_id(CMD_DEL), (struct slice[]){SLICE("DEL"), key},
                               2);
}

bool exec_holds_key(const struct exec *x, const struct database *db, struct slice key) {
    for (const struct exec_hold *hold = x->holds; hold; hold = hold->next)
        if (!hold->holds_call && hold->active(hold->owner) && holds_write(hold, db, key)) return true;
    return false;
}

void hold_session(struct exec_hold *hold, struct session *s) {
    s->flags |= SESSION_PAUSED;
    list_append(&hold->sessions, &s->paused);
}

void exec_resume_held(struct session *s) {
    if (!(s->flags & SESSION_PAUSED)) return;
    list_remove(&s->paused);
    s->flags &= ~(uint32_t)SESSION_PAUSED;
    if (s->ops && s->ops->resume) s->ops->resume(s);
}

static void release(struct exec *x, struct exec_hold *hold) {
    LIST_FOR(at, next, &hold->sessions) {
        exec_resume_held(LIST_OWNER(at, struct session, paused));
    }
    if (hold->skipped_blocked) waiting_all_changed(x->keyspace);
    hold->skipped_blocked = false;
}

void hold_end_if_over(struct exec *x) {
    for (struct exec_hold *hold = x->holds; hold; hold = hold->next)
        if ((!list_empty(&hold->sessions) || hold->skipped_blocked) && !hold->active(hold->owner))
            release(x, hold);
}

void exec_remove_hold(struct exec *x, struct exec_hold *hold) {
    struct exec_hold **at = &x->holds;
    while (*at != hold)
        at = &(*at)->next;
    *at = hold->next;
    release(x, hold);
}
