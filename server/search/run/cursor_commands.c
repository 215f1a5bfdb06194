/* Connects the store of common/search/cursors.h to sessions, options and the loop. */
#include "server/search/run/cursor_commands.h"
#include "common/acl/user.h"
#include "server/commands/support/help.h"
#include "server/exec/exec.h"
#include "server/keyspace/keyspace.h"
#include "server/search/catalog/catalog.h"

struct search_cursor_client search_cursor_client_of(struct search_catalog *catalog,
                                                    const struct session *session) {
    return (struct search_cursor_client){
        .cursors = &catalog->cursors,
        .user = session->user ? slice_of(session->user->name) : SLICE("default"),
        .now_ms = catalog->ks->now_ms,
        .random = rng_next(&catalog->ks->rng),
        .idle_ms_max = catalog->options.cursor_idle_ms_max,
        .per_index_max = catalog->options.cursors_max,
    };
}

static void cmd_cursor(struct call *call) {
    struct search_cursor_client client = search_cursor_client_of(call->module, call->session);
    search_cursors_command(&client, call->argv + 1, (size_t)call->argc - 1, call->reply);
}

static void bind_commands(void *self, struct exec *exec) {
    static const struct command_binding bindings[] = {{CMD_FT_CURSOR_DEL, cmd_cursor},
                                                      {CMD_FT_CURSOR_HELP, cmd_help},
                                                      {CMD_FT_CURSOR_READ, cmd_cursor},
                                                      COMMAND_BINDINGS_END};
    exec_bind(exec, bindings, self);
}

static void expire_cursors(void *self, struct loop *loop) {
    struct search_catalog *catalog = self;
    search_cursors_expire(&catalog->cursors, catalog->ks->now_ms);
}

const struct module search_cursors_module = {.bind = bind_commands, .step[STAGE_SECOND] = expire_cursors};
