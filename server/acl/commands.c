/* The ACL command. WHOAMI needs the session and is answered here; the registry runs all other subcommands. */
#include "server/acl/acl_int.h"

static void cmd_whoami(struct call *call) {
    resp_bulk_cstr(call->reply, acl_name_of(call->session));
}

static void run(struct acl *acl, struct call *call) {
    acl_registry_run(&acl->registry, &(struct acl_request){.spec = call->spec,
                                                           .argv = call->argv,
                                                           .argc = call->argc,
                                                           .db = call->session->db_index,
                                                           .reply = call->reply,
                                                           .now_ms = call->now_ms,
                                                           .by = call});
}

static void cmd_acl(struct call *call) {
    run(call->module, call);
}

void acl_run_change(struct acl *acl, struct call *call) {
    run(acl, call);
    acl->version++;
}

static void cmd_change(struct call *call) {
    struct acl *acl = call->module;
    acl_run_change(acl, call);
    if (call->spec->id == CMD_ACL_LOAD && acl->loaded) acl->loaded(acl->loaded_owner);
}

const struct command_binding acl_bindings[] = {
    {CMD_ACL_CAT, cmd_acl},       {CMD_ACL_DELUSER, cmd_change}, {CMD_ACL_DRYRUN, cmd_acl},
    {CMD_ACL_GENPASS, cmd_acl},   {CMD_ACL_GETUSER, cmd_acl},    {CMD_ACL_HELP, cmd_acl},
    {CMD_ACL_LIST, cmd_acl},      {CMD_ACL_LOAD, cmd_change},    {CMD_ACL_LOG, cmd_acl},
    {CMD_ACL_SAVE, cmd_acl},      {CMD_ACL_SETUSER, cmd_change}, {CMD_ACL_USERS, cmd_acl},
    {CMD_ACL_WHOAMI, cmd_whoami}, {CMD_ACL_DELROLE, cmd_change}, {CMD_ACL_DIGEST, cmd_acl},
    {CMD_ACL_GETROLE, cmd_acl},   {CMD_ACL_ROLES, cmd_acl},      {CMD_ACL_SETROLE, cmd_change},
    COMMAND_BINDINGS_END,
};
