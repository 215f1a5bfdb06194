/* What ACL answers about users without changing them: CAT, DRYRUN, GENPASS, GETUSER, HELP, LIST and USERS. */
#ifndef TORC_ACL_QUERIES_H
#define TORC_ACL_QUERIES_H

#include "common/acl/users.h"
#include "common/resp/resp_writer.h"

/* One of these subcommands, whose arity is right. All is borrowed for the call. */
void acl_run_query(const struct users *users, const struct command_spec *spec, const struct slice *argv,
                   int argc, struct resp_writer *w);

#endif
