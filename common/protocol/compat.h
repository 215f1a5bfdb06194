/* The file of compatibility: messages of Redis and of Torc's releases that only their wording tells apart.
 * Each gets a code here, followed by its glob patterns. A new error gets a code in errors.h instead.
 *
 * Released processes read these words too, so they must not change. The comment of a row names a file that
 * sends its first pattern, and utils/protocol checks that it still does. */
#ifndef TORC_PROTOCOL_COMPAT_H
#define TORC_PROTOCOL_COMPAT_H

/* clang-format off */
#define COMPAT_ERRORS(X) \
    /* --- the peer lacks a feature --- */ \
    X(UNKNOWN, "ERR unknown*")                                       /* common/commands/describe.c */ \
    X(UNKNOWN_COMMAND, "ERR unknown command*")                       /* common/commands/describe.c */ \
    X(UNKNOWN_SUBCOMMAND, "ERR unknown subcommand*")                 /* sentinel/commands/sentinel.c */ \
    X(UNKNOWN_OPTION, "ERR Unknown option*")                         /* common/conf/conf_command.c */ \
    X(UNKNOWN_GUARD, "ERR unknown command 'GUARD'*") \
    X(UNKNOWN_HPTTL, "ERR unknown command 'HPTTL'*") \
    X(ARITY, "ERR wrong number of arguments*")                       /* sentinel/commands/sentinel.c */ \
    X(CANNOT_RESTART, "*syntax error*", "*does not pass on*") \
    X(NO_CLUSTER, "ERR This instance has cluster support disabled*") /* server/cluster/commands.c */ \
    X(NO_TRANSACTIONS, "ERR Transactions across shards need a server*") /* server/coordination/transaction/stuck.c */ \
    /* --- logins and rights --- */ \
    X(NO_PASSWORD, "*without any password configured*", "*no password is set*") /* common/connection/login.c */ \
    X(NO_ACL_FILE, "*not configured*")                               /* common/acl/registry_commands.c */ \
    X(NOT_PERMITTED, "ERR operation not permitted*") \
    X(COMMAND_DENIED, "NOPERM *command*") \
    /* --- servers --- */ \
    X(NO_KEY, "ERR no such key*")                                    /* server/keyspace/request/call.h */ \
    X(NO_LIBRARY, "ERR Library not found*")                          /* server/script/function_commands.c */ \
    X(NO_CURSOR, "Cursor *")                                         /* common/search/cursors.c */ \
    X(SAVING, "ERR Background save already in progress*")            /* server/persist/commands.c */ \
    X(DEMOTED, "UNBLOCKED force unblock*")                           /* server/repl/repl.c */ \
    X(UNBLOCKED, "UNBLOCKED client unblocked*")                      /* server/exec/blocking.c */ \
    X(AWAITS_ROLE, "MASTERDOWN this server holds*")                  /* server/coordination/guard/readiness.c */ \
    X(SLOT_UNSERVED, "CLUSTERDOWN Hash slot not served*")            /* server/cluster/gate.c */ \
    X(SLOTS_UNCOVERED, "CLUSTERDOWN The cluster is down*")           /* server/cluster/gate.c */ \
    X(UNREACHED, "CLUSTERDOWN Shard * cannot be reached: *")         /* server/coordination/transaction/links.c */ \
    X(SEVERAL_SLOTS, "CROSSSLOT Keys in request don't hash to the same slot*") /* server/cluster/gate.c */ \
    X(SEVERAL_SHARDS, "CROSSSLOT Keys in request belong to different shards") /* server/cluster/cluster.h */ \
    X(TOO_LARGE_TO_CROSS, "ERR values too large to cross*")          /* server/coordination/transaction/work_int.h */ \
    X(LOCKED, "TRYAGAIN A key is locked by a transaction*")          /* server/coordination/transaction/lock_queue.h */ \
    X(EXEC_REFUSED, "EXECABORT Transaction discarded because of: *") /* server/exec/exec.c */ \
    X(EXEC_DIRTY, "EXECABORT Transaction discarded because of previous errors*") /* server/exec/multi.c */ \
    /* A script was refused by a server without VERB_SCRIPT_ERRORS: Redis, Valkey or Torc 0.2.0. */ \
    X(SCRIPT_NOT_RUN, "*. Nothing was executed", "READONLY You can't write against a read only *", \
      "READONLY Can not run script with write flag on readonly replica", \
      "READONLY this server is not the primary", \
      "READONLY this server is no longer the primary, and its data may be out of date", \
      "NOSCRIPT No matching script. Please use EVAL.", "NOSCRIPT No matching script.", \
      "ERR values too large to cross shards (transaction-max-bytes). Give the keys a common {tag}, *", \
      "CROSSSLOT Keys in request belong to different shards", \
      "CROSSSLOT Keys in request don't hash to the same slot") \
    /* --- proxies and sentinels --- */ \
    X(REPLY_LOST, "ERR shard '*")                                    /* proxy/servers/backend.h */ \
    X(MAY_HAVE_RUN, "*may have happened*")                           /* proxy/servers/backend.h */ \
    X(NOT_MONITORED, "*No such master*")                             /* sentinel/commands/sentinel.c */ \
    X(GROUP_EXISTS, "*Duplicate*")                                   /* sentinel/watch/settings.c */ \
    X(INVALID_SETTING, "*Invalid argument*")                         /* sentinel/commands/sentinel.c */ \
    X(NOT_KNOWN_YET, "*is not known yet*")                           /* sentinel/record/changes.c */ \
    X(HISTORY_CHANGED, "*has changed meanwhile*")                    /* sentinel/record/changes.c */ \
    X(AT_STANDBY, "*is at the standby site*")                        /* sentinel/control/membership.c */ \
    X(GROUP_NOT_READY, "*at the moment*", "*to follow the primary*") /* sentinel/control/standby.c */ \
    /* --- findings of SENTINEL HEALTH --- */ \
    X(FOUND_NO_REPLICA, "*if its primary fails, no failover is possible.") /* sentinel/health/servers.c */ \
    X(FOUND_FEW_SENTINELS, "*At least three are needed*")            /* sentinel/health/voters.c */ \
    X(FOUND_FULL, "*has reached maxmemory, and refuses writes.")     /* common/health/refusals.c */ \
    /* --- reasons in the reports of servers, and in the record's plan --- */ \
    X(OPERATION_RUNNING, "* is running*")                            /* server/coordination/migration/migration.c */ \
    X(PIN_FETCHING, "fetches the keys")                              /* common/record/pin_change.h */ \
    X(PLAN_YIELDED, "an automatic move gives way to other operations") /* sentinel/record/colocation_changes.h */
/* clang-format on */

/* What precedes the number of a rejected line, and its details, in the output of a program's --check. */
#define COMPAT_CHECK_LINE   "at line "
#define COMPAT_CHECK_ORIGIN "standard input:"

#endif
