/* See connection_halt.h. A redirected request of one slot needs no halt, because the later ones of that slot
 * are redirected too. */
#include "server/exec/connection_halt.h"
#include "common/commands/keys.h"
#include "common/protocol/errors.h"
#include "common/protocol/verbs.h"
#include "server/exec/exec_int.h"
#include "server/keyspace/database.h"

bool exec_halt(struct call *call) {
    struct session *s = call->session;
    if (!exec_may_halt(s) || call->flags & (CALL_IN_EXEC | CALL_IN_SCRIPT)) return false;
    multi_discard(call->keyspace, s);
    resp_raw(call->reply, PUSH_HALT, strlen(PUSH_HALT));
    s->flags |= SESSION_HALTED;
    return true;
}

void exec_skip_halted(struct session *s, const struct slice *argv, int argc) {
    if (!verb_is(argv, argc, VERB_RESUME) || !slice_is(argv[0], "client")) return;
    s->flags &= ~(uint64_t)SESSION_HALTED;
    resp_ok(&s->reply);
}

/* --- refusals that halt --- */

/* Whether the command has a key outside *slot, which the first key sets if it is negative. With pins any
 * second key counts, because the proxy may not know the newest pin. */
static bool leaves_slot(const struct database *db, const struct command_spec *spec, const struct slice *argv,
                        int argc, int *slot) {
    struct key_refs keys;
    bool leaves = false;
    key_refs_init(&keys);
    if (command_keys_options(spec, argv, argc, KEYS_WITH_NOT_KEYS, &keys) == KEYS_OK)
        for (int i = 0; i < keys.count && !leaves; i++) {
            int its = (int)slots_of_key(argv[keys.refs[i].pos]);
            leaves = *slot >= 0 && (its != *slot || db->pins->count);
            *slot = its;
        }
    key_refs_deinit(&keys);
    return leaves;
}

static bool may_span_slots(const struct call *call) {
    const struct session *s = call->session;
    int slot = -1;
    if (!(s->flags & SESSION_MULTI)) return leaves_slot(call->db, call->spec, call->argv, call->argc, &slot);
    if (s->key_share == KEY_SHARE_UNKNOWN) return false;
    if (call->spec->id != CMD_EXEC || s->flags & SESSION_DIRTY_EXEC) return true; /* some keys are unknown */
    for (size_t i = 0; i < session_multi_count(s); i++) {
        const struct slice *argv;
        int argc;
        const struct command_spec *spec = session_multi_at(s, i, &argv, &argc);
        if (leaves_slot(call->db, spec, argv, argc, &slot)) return true;
    }
    return call->argc > 1 && leaves_slot(call->db, call->spec, call->argv, call->argc, &slot);
}

bool exec_halt_instead_of(struct call *call, const char *error) {
    if (!exec_may_halt(call->session)) return false;
    struct slice text = slice_of(error);
    bool is_resent =
        error_is(text, ERROR_MOVED) || error_is(text, ERROR_CROSSSLOT) || error_is(text, ERROR_READONLY);
    return is_resent && may_span_slots(call) && exec_halt(call);
}
