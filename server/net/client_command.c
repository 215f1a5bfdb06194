/* The CLIENT command: its small subcommands. INFO, LIST and KILL are in client_list.c. */
#include "common/connection/added_fields.h"
#include "common/connection/client_args.h"
#include "common/io/io_shm.h"
#include "common/protocol/libraries.h"
#include "server/keyspace/request/block.h"
#include "server/net/commands.h"
#include "server/net/net_int.h"

void cmd_client_id(struct call *call) {
    resp_int(call->reply, (int64_t)call->session->id);
}

/* --- names --- */

void cmd_client_setname(struct call *call) {
    client_run_setname(client_names_of(client_of(call->session)), call->argv, call->reply);
}

void cmd_client_getname(struct call *call) {
    client_run_getname(client_names_shown(client_of(call->session)), call->reply);
}

void cmd_client_setinfo(struct call *call) {
    struct client_names *names = client_names_of(client_of(call->session));
    client_run_setinfo(names, call->argv, call->reply);
    _Static_assert(ADDED_FIELD_BITS == 3, "the width of session.misread_fields");
    call->session->misread_fields = names->misread_fields;
    if (!slice_is(call->argv[2], "lib-name") || !slice_is(call->argv[3], LIBRARY_OF_PROXY)) return;
    call->session->flags |= SESSION_PROXY;
    proxies_join(client_of(call->session), SLICE(""));
}

/* --- switches --- */

void cmd_client_reply(struct call *call) {
    struct session *s = call->session;
    enum reply_mode mode;
    if (!client_parse_reply(&mode, call->argv, call->reply)) return;
    if (mode == REPLY_MODE_ON) {
        s->flags &= ~(uint64_t)(SESSION_REPLY_OFF | SESSION_REPLY_SKIP_NEXT | SESSION_REPLY_SKIP);
        resp_ok(call->reply);
    } else if (!(s->flags & SESSION_REPLY_OFF)) {
        s->flags |= mode == REPLY_MODE_OFF ? SESSION_REPLY_OFF : SESSION_REPLY_SKIP_NEXT;
    }
}

void cmd_client_no_evict(struct call *call) {
    call->session->flags = client_run_switch(call->session->flags, SESSION_NO_EVICT, call->argv, call->reply);
}

void cmd_client_no_touch(struct call *call) {
    call->session->flags = client_run_switch(call->session->flags, SESSION_NO_TOUCH, call->argv, call->reply);
}

static void set_key_share(struct call *call, enum key_share share) {
    const struct net *net = call->module;
    call->session->key_share = share;
    if (!call->keyspace->conf.slotted) exec_set_proxy_pins(net->exec, call->session, call->argv[3]);
}

static void answer_memory_offer(struct call *call, bool may_accept) {
    bool shares = may_accept && call->session->ops == &client_session_ops &&
                  net_reserve_shm_descriptors(call->module) &&
                  io_shm_accept(&client_of(call->session)->stream);
    resp_simple(call->reply, shares ? VERB_SHARES_MEMORY : VERB_UNDERSTOOD);
}

/* This verb marks a proxy's shared connection, which may come with an offer of shared memory. */
static void allow_halts(struct call *call) {
    bool waits = slice_is(call->argv[3], VERB_HALT_WAITS);
    call->session->flags |= SESSION_MAY_HALT | (waits ? SESSION_HALTS_WAITS : 0);
    answer_memory_offer(call, waits);
}

/* Returns false if the verb does not apply here. Dispatch takes VERB_RESUME, and the verbs that name
 * requests, before any gate. */
static bool take_verb(struct call *call, enum verb verb) {
    const struct net *net = call->module;
    const struct net_parts *parts = &net->parts;
    if (call->flags & CALL_IN_EXEC && !verb_specs[verb].works_in_exec) return false;
    switch (verb) {
    case VERB_ONLY_SHARD: set_key_share(call, KEY_SHARE_ALL); break;
    case VERB_SHARD_BY_TAG: set_key_share(call, KEY_SHARE_BY_TAG); break;
    case VERB_SHARD_BY_NAME: set_key_share(call, KEY_SHARE_BY_NAME); break;
    case VERB_HALT: allow_halts(call); return true;
    case VERB_MEMORY: answer_memory_offer(call, io_shm_has_few_links(net->io)); return true;
    case VERB_PROXY:
        if (!net_session_is_client(call->session)) return false;
        proxies_join(client_of(call->session), call->argv[3]);
        break;
    case VERB_SCRIPT_ERRORS: call->session->marks_errors = true; break;
    default: return parts->take_verb && parts->take_verb(parts->verb_owner, verb, call);
    }
    resp_simple(call->reply, VERB_UNDERSTOOD);
    return true;
}

void cmd_client_capa(struct call *call) {
    for (enum verb verb = 0; verb < VERB_COUNT; verb++)
        if (verb_is(call->argv, call->argc, verb) && take_verb(call, verb)) return;
    call->session->flags =
        client_run_capa(call->session->flags, SESSION_REDIRECTS, call->argv, call->argc, call->reply);
}

void cmd_client_import_source(struct call *call) {
    if (keyspace_imports(call->keyspace) || slice_is(call->argv[2], "off"))
        call->session->flags =
            client_run_switch(call->session->flags, SESSION_IMPORTS, call->argv, call->reply);
    else
        resp_error(call->reply, "ERR Server is not in import mode");
}

/* --- UNBLOCK, PAUSE, UNPAUSE --- */

void cmd_client_unblock(struct call *call) {
    struct net *net = call->module;
    int64_t id;
    bool with_error;
    if (!client_parse_unblock(&id, &with_error, call->argv, call->argc, call->reply)) return;
    struct client *c = client_by_id(net, id);
    resp_int(call->reply, c && exec_unblock(net->exec, &c->session, with_error));
}

void cmd_client_pause(struct call *call) {
    const struct net *net = call->module;
    bool writes_only;
    int64_t until_ms;
    if (!client_parse_pause_mode(&writes_only, call->argv, call->argc, call->reply)) return;
    if (!call_block_milliseconds(call, 2, &until_ms)) return;
    exec_pause(net->exec, !writes_only, until_ms ? until_ms : call->now_ms);
    resp_ok(call->reply);
}

void cmd_client_unpause(struct call *call) {
    const struct net *net = call->module;
    exec_unpause(net->exec);
    resp_ok(call->reply);
}
